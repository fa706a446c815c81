//! The database as a node of a cluster (*preview*): `orrery.cluster`, and what must be forgotten when another node has written.

use crate::database::Inner;
use crate::observe::system_views::{Rows, int, opt, text};
use orrery_base::{Error, SqlState, TreeId};
use orrery_store::{MemberStatus, Observer};
use orrery_types::catalog::trees::SEQUENCE_VALUES;
use orrery_types::datum::Datum;
use std::sync::Weak;

/// Keeps the cached catalog and the reserved values of sequences true.
pub(crate) struct Caches(pub(crate) Weak<Inner>);

impl Observer for Caches {
    fn install(&self, trees: &[TreeId], install: &mut dyn FnMut()) {
        let is_of_schema = trees.iter().any(|tree| *tree < TreeId::FIRST_USER && *tree != SEQUENCE_VALUES);
        let db = self.0.upgrade();
        let change = db.as_ref().filter(|_| is_of_schema).map(|db| db.schema.begin_change());
        install();
        if let Some(change) = change {
            change.done();
        }
        if let Some(db) = db.filter(|_| trees.contains(&SEQUENCE_VALUES)) {
            db.sequences.forget_all();
        }
    }

    fn begin_leading(&self) {
        if let Some(db) = self.0.upgrade() {
            db.sequences.forget_all();
        }
    }
}

/// A row for each member; none without a cluster. How far the others are, only the leader knows.
pub(crate) fn rows(db: &Inner) -> Rows {
    let Some(status) = db.store.member().map(|it| it.status()) else { return Vec::new() };
    let row = |member: &MemberStatus| {
        let is_this = member.number == status.number;
        let role = match member.is_voter {
            true if status.leader == Some(member.number) => "leader",
            true => "follower",
            false => "learner",
        };
        let has = member.progress.map(|it| it.0).or(is_this.then_some(status.durable_index));
        vec![
            Datum::Int4(member.number.into()),
            text(&member.address),
            text(role),
            Datum::Bool(is_this),
            int(status.term),
            has.map_or(Datum::Null, int),
            has.map_or(Datum::Null, |it| int(status.commit_index.saturating_sub(it))),
            opt(member.progress.map(|it| it.1)),
        ]
    };
    status.members.iter().map(row).collect()
}

/// Says where to write, with a refusal on a node that does not lead.
pub(crate) fn with_leader(db: &Inner, error: Error) -> Error {
    let is_refusal = error.code() == SqlState::READ_ONLY_SQL_TRANSACTION && db.store.is_following();
    let Some(status) = db.store.member().filter(|_| is_refusal).map(|it| it.status()) else { return error };
    let leader = status.members.iter().find(|it| Some(it.number) == status.leader);
    let leader = leader
        .map_or("No leader is known.".to_owned(), |it| format!("Node {} leads ({}).", it.number, it.address));
    let hint = "Name all nodes when you connect, with target_session_attrs=read-write.";
    error.with_detail(format!("This is node {} of a cluster. {leader}", status.number)).with_hint(hint)
}
