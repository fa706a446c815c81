//! Queries about one client's rows, each with the answer that the model gives.

use super::actor::Actor;
use super::features::Feature;
use super::model::{GROUP_COUNT, Holdings, Numbers, require_equal, times_of};
use crate::workload::erasure::MARKER;
use orrery_base::Result;
use orrery_engine::Session;

const ITEMS: &str = "SELECT id, t, grp, amount FROM items";

pub(super) struct Question {
    pub text: String,
    pub answer: Numbers,
    /// The feature that only this query observes.
    feature: Option<Feature>,
}

pub(super) fn owned_by(client: u64) -> String {
    let times = times_of(client);
    format!("t >= {} AND t < {}", times.start, times.end)
}

/// Together, the answers to these tell apart any two states of a client that differ.
pub(super) fn defining(actor: &Actor, client: u64, holdings: &Holdings) -> Vec<Question> {
    let own = owned_by(client);
    let question = |text, answer| Question { text, answer, feature: None };
    let mut questions =
        vec![question(format!("{ITEMS} WHERE {own} ORDER BY id"), holdings.rows(|_, _| true))];
    if actor.has(Feature::Erase) {
        let erased = holdings.erased.iter().map(|id| vec![*id]).collect();
        questions
            .push(question(format!("SELECT id FROM erased WHERE client = {client} ORDER BY id"), erased));
    }
    if actor.has(Feature::Cascade) {
        let notes = holdings
            .items
            .iter()
            .filter(|(_, item)| item.note_count > 0)
            .map(|(id, item)| vec![*id, item.time, item.note_count]);
        questions.push(question(
            format!("SELECT id, t, count(*) FROM notes WHERE {own} GROUP BY 1, 2 ORDER BY 1"),
            notes.collect(),
        ));
    }
    questions
}

/// All that the seed's features allow. `own` is the condition for the client's items, which row security may supply instead.
pub(super) fn all(actor: &mut Actor, client: u64, own: &str, holdings: &Holdings) -> Vec<Question> {
    let group = actor.rng.below(GROUP_COUNT);
    let ids = Vec::from_iter(holdings.items.keys().chain(&holdings.removed).copied().chain([0]));
    let wanted = *actor.rng.pick(&ids);
    let mut questions = defining(actor, client, holdings);
    let mut add = |feature: Option<Feature>, text, answer| {
        if feature.is_none_or(|feature| actor.has(feature)) {
            questions.push(Question { text, answer, feature });
        }
    };
    add(
        None,
        format!("SELECT grp, count(*), sum(amount) FROM items WHERE {own} GROUP BY 1 ORDER BY 1"),
        holdings.totals(),
    );
    add(None, format!("{ITEMS} WHERE mail = '{MARKER}{wanted}'"), holdings.rows(|id, _| id == wanted));
    add(
        Some(Feature::PartialIndex),
        format!("{ITEMS} WHERE grp = {group} AND amount > 2 AND {own} ORDER BY id"),
        holdings.rows(|_, item| item.group == group && item.amount > 2),
    );
    add(
        Some(Feature::Gin),
        format!("{ITEMS} WHERE tags @> ARRAY[{group}] AND {own} ORDER BY id"),
        holdings.rows(|_, item| item.group == group),
    );
    let mut amounts = Vec::from_iter(holdings.items.values().map(|item| vec![item.amount]));
    let total = amounts.concat().iter().sum::<u64>();
    amounts.sort();
    amounts.truncate(3);
    add(
        Some(Feature::VectorIndex),
        format!("SELECT amount FROM items WHERE {own} ORDER BY v <-> '[0,0]' LIMIT 3"),
        amounts,
    );
    add(
        Some(Feature::GeneratedColumn),
        format!("{ITEMS} WHERE shown = '{MARKER}' || id || '/' || amount AND {own} ORDER BY id"),
        holdings.rows(|_, _| true),
    );
    add(
        Some(Feature::Triggers),
        format!("SELECT sum(delta) FROM deltas WHERE {}", owned_by(client)),
        vec![vec![total + holdings.dropped_amount]],
    );
    add(
        Some(Feature::MaintainedView),
        format!("SELECT grp, n, total FROM totals WHERE owner = {client} ORDER BY 1"),
        holdings.totals(),
    );
    questions
}

impl Question {
    /// Errors: the query's; XX000 for a wrong answer.
    pub async fn ask(&self, actor: &Actor, session: &Session) -> Result<()> {
        require_equal(&self.text, &actor.numbers(session, &self.text).await?, &self.answer)?;
        self.feature.inspect(|feature| actor.note_use(*feature));
        Ok(())
    }
}

/// A session whose searches are exact, and which may prefer indexes however small the table is.
pub(super) async fn reading_session(actor: &mut Actor) -> Result<Session> {
    let session = actor.db.session();
    actor.run(&session, "SET ivfflat.probes = 1000").await?;
    if actor.rng.chance(1, 2) {
        actor.run(&session, "SET enable_seqscan = off").await?;
    }
    if actor.has(Feature::ResultCache) {
        actor.run(&session, "SET orrery.result_cache = always").await?;
    }
    Ok(session)
}
