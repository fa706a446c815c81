//! What must hold while no client works: after a recovery, a restore, or the end of the traffic.

use super::actor::Actor;
use super::features::Feature;
use super::model::{Account, CLIENT_COUNT, FIRST_ID, Holdings, Numbers, require_equal};
use super::questions;
use crate::workload::erasure::MARKER;
use orrery_base::time::Micros;
use orrery_base::{Error, Result};
use orrery_engine::Session;
use orrery_types::datum::Datum;

/// What goes on in the background gets so many pauses to finish, each longer than the one before. Some jobs retry only once a minute.
const WAIT_COUNT_MAX: u64 = 100;
const PAUSE_STEP_MICROS: Micros = 100_000;

/// A feature, and a query that has a row once the feature has had an effect.
const EFFECTS: [(Feature, &str); 4] = [
    (Feature::ColumnLayout, "SELECT 1 FROM orrery.layouts WHERE column_bytes > 0"),
    (Feature::Tiers, "SELECT 1 FROM orrery.tiers WHERE object_bytes > 0"),
    (Feature::ResultCache, "SELECT 1 FROM orrery.result_cache WHERE hits > 0"),
    (Feature::Tuning, "SELECT 1 FROM orrery.decisions"),
];

/// Returns once all erasures are done.
pub(super) async fn check_database(mut actor: Actor) -> Result<()> {
    let session = &questions::reading_session(&mut actor).await?;
    for name in actor.run(session, "SELECT gid FROM pg_prepared_xacts").await?.concat() {
        let Datum::Text(name) = name else {
            return Err(Error::internal("a prepared transaction has no name"));
        };
        actor.run(session, &format!("COMMIT PREPARED '{name}'")).await?;
    }
    for client in 0..CLIENT_COUNT {
        let holdings = settle(&actor, session, client).await?;
        for question in questions::all(&mut actor, client, &questions::owned_by(client), &holdings) {
            question.ask(&actor, session).await?;
        }
    }
    if let Some(finding) = actor.cx.run(actor.db.check()).await?.1.first() {
        return Err(Error::internal(finding.to_string()));
    }
    for (feature, query) in EFFECTS {
        if actor.has(feature) && !actor.run(session, query).await?.is_empty() {
            actor.note_use(feature);
        }
    }
    let mut outcome = Ok(());
    for wait_count in 1..=WAIT_COUNT_MAX {
        outcome = check_background(&actor, session).await;
        if outcome.is_ok() {
            break;
        }
        actor.pause(wait_count * PAUSE_STEP_MICROS).await;
    }
    outcome
}

/// Finds out whether a commit in doubt has happened. Its caller then checks that all of it has, or nothing.
async fn settle(actor: &Actor, session: &Session, client: u64) -> Result<Holdings> {
    let Account { mut committed, in_doubt } = actor.shared().accounts[client as usize].clone();
    if let Some(after) = in_doubt {
        let mut has_committed = true;
        for question in questions::defining(actor, client, &after) {
            has_committed &= actor.numbers(session, &question.text).await? == question.answer;
        }
        if has_committed {
            committed = after;
        } else {
            committed.moved = after.moved;
        }
    }
    actor.shared().accounts[client as usize] = Account { committed: committed.clone(), in_doubt: None };
    Ok(committed)
}

/// Errors: XX000 while a subscriber, an erasure or a job has not caught up.
async fn check_background(actor: &Actor, session: &Session) -> Result<()> {
    let accounts = actor.shared().accounts.clone();
    if actor.has(Feature::Stream) {
        let mut expected =
            Numbers::from_iter(accounts.iter().flat_map(|account| account.committed.rows(|_, _| true)));
        expected.sort();
        let mut copy = actor.shared().copies.table.rows();
        copy.retain(|row| row[0] >= FIRST_ID);
        require_equal("the change stream", &copy, &expected)?;
        actor.note_use(Feature::Stream);
    }
    if actor.has(Feature::LiveQuery) {
        let of_client = |(account, client): (&Account, u64)| {
            account.committed.totals().into_iter().map(move |row| [vec![client], row].concat())
        };
        require_equal(
            "the live query",
            &actor.shared().copies.totals.rows(),
            &accounts.iter().zip(0..).flat_map(of_client).collect(),
        )?;
        actor.note_use(Feature::LiveQuery);
    }
    if let Some(erasure) = actor
        .run(session, "SELECT state, waiting_for FROM orrery.erasures WHERE state <> 'done'")
        .await?
        .first()
    {
        return Err(Error::internal(format!("an erasure does not end: {erasure:?}")));
    }
    match actor.db.jobs().iter().find_map(|(name, status)| {
        Some((name, status.current_failure().filter(|_| status.failure_streak > 1)?))
    }) {
        Some((name, failure)) => {
            Err(Error::internal(format!("the job {name} keeps failing: {:?}", failure.error)))
        }
        None => Ok(()),
    }
}

/// Returns the id and the offset of a marker that must not be there.
pub(super) fn find_marker(bytes: &[u8], is_forbidden: impl Fn(u64) -> bool) -> Option<(u64, usize)> {
    memchr::memmem::find_iter(bytes, MARKER).find_map(|offset| {
        let digits = bytes[offset + MARKER.len()..].first_chunk::<6>()?;
        str::from_utf8(digits).ok()?.parse().ok().filter(|id| is_forbidden(*id)).map(|id| (id, offset))
    })
}
