//! What the wire protocol does on a follower of the metadata group: it runs a statement there, or moves the transaction to the leader.

use super::clients::think;
use super::process::Running;
use crate::workload::tuning::query;
use orrery_base::task::lock;
use orrery_base::{Cause, Cx, Error, Result, SqlState};
use orrery_engine::{Need, RunKind, Session, SessionChanges};
use std::sync::{Arc, Mutex};

/// Runs a statement of a transaction that began on a follower. `false`: it needs the leader.
pub(super) async fn run_here(cx: &Cx, session: &Session, text: &str) -> Result<bool> {
    let (statements, mut has_caught_up) = (vec![session.prepare(text)?], false);
    let has_written = session.writes_on_follower();
    loop {
        match cx.run(session.need(statements.clone(), RunKind::Tentative)).await? {
            Need::Session => break,
            Need::Replica => {}
            Need::PrefersLeader | Need::Leader
                if cx.run(session.admit_to_shards(statements.clone(), RunKind::Tentative, true)).await? => {}
            Need::PrefersLeader | Need::Leader => return Ok(false),
        }
        if std::mem::replace(&mut has_caught_up, true) {
            break;
        }
        match has_written {
            true => cx.run(session.follow_leader()).await?,
            false => session.database().store().member().expect("it is a node").catch_up(cx).await?,
        }
    }
    let prepared = &statements[0];
    let is_tentative = prepared.may_need_restart();
    if is_tentative {
        session.begin_tentative();
    }
    match query(cx, session, text).await {
        Err(error) if is_tentative && error.is_caused_by(Cause::NeedsLeader) => {
            orrery_base::probe!(cx.hooks(), "shards: a routine needs the leader");
            prepared.record_need_for_leader();
            return session.undo_tentative().map(|()| false);
        }
        outcome => {
            session.end_tentative();
            outcome.map_err(|error| error.with_hint(text)).inspect_err(|_| session.fail_transaction())?;
        }
    }
    if session.is_in_implicit_block() {
        query(cx, session, "COMMIT").await?;
    }
    Ok(true)
}

/// A transaction on its way to the leader, with the statements that are left.
pub(super) struct Move {
    changes: SessionChanges,
    statements: Vec<String>,
    pause_micros: u64,
    outcome: Arc<Mutex<Result<()>>>,
}

/// Waits until the [`Move`] that it gives to `send` has run, or was dropped.
pub(super) async fn finish_on_leader(
    cx: &Cx,
    session: &Session,
    statements: &[&str],
    pause_micros: u64,
    send: impl FnOnce(Move),
) -> Result<()> {
    let moved =
        if session.writes_on_follower() { Some(cx.run(session.move_transaction()).await?) } else { None };
    let mut changes = SessionChanges::default();
    (changes.block, changes.moved) = (session.take_whole_block(), moved.as_ref().map(|it| it.state.clone()));
    let outcome = Arc::new(Mutex::new(Err(Error::new(
        SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
        "the leader was lost",
    ))));
    send(Move {
        changes,
        statements: statements.iter().map(ToString::to_string).collect(),
        pause_micros,
        outcome: outcome.clone(),
    });
    while Arc::strong_count(&outcome) > 1 {
        think(cx, 5_000).await;
    }
    lock(&outcome).clone()
}

impl Move {
    pub async fn run(self, cx: Cx, at: Running) {
        let session = at.engine.expect("SQL runs where there is an engine").session();
        let running = async {
            session.apply_changes(self.changes, &mut Default::default())?;
            for text in &self.statements {
                think(&cx, self.pause_micros).await;
                query(&cx, &session, text).await.map_err(|it| it.with_hint(text))?;
                if session.is_in_implicit_block() {
                    query(&cx, &session, "COMMIT").await?;
                }
            }
            Ok(())
        };
        let outcome = running.await;
        *lock(&self.outcome) = outcome;
    }
}
