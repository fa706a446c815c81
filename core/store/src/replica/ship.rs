//! What a leader sends from its disk: entries that have left memory, and snapshots.
//!
//! A snapshot is rows, not pages: each node checkpoints when it likes, so no two have the same pages. They are read from a snapshot of the
//! store, beside everything else, and one follower is served at a time.

use super::note::{Note, Piece};
use super::record::{Record, load};
use super::rows::AllRows;
use super::{Replica, State, Topic};
use crate::store::Store;
use orrery_base::limits::CHUNK_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, SqlState, buggify, probe};
use orrery_raft::{Body, Entry, Flow, Index, Message, NodeId, Role, Term};
use std::collections::VecDeque;
use std::sync::Arc;

/// Ticks without an answer after which a piece is sent again, and after which the shipment is given up.
const RESEND_TICKS: u64 = 10;
const PATIENCE_TICKS: u64 = 50;

#[derive(Default)]
pub(super) struct Shipping {
    /// Appends whose entries must be read first, and those behind them to the same follower. The first is being read.
    loads: VecDeque<Message<Record>>,
    /// Followers that need a snapshot.
    wanted: VecDeque<NodeId>,
    /// The last entry of the snapshot under way: the log behind it stays.
    pub index: Option<Index>,
    /// The id of the last shipment; how many of its pieces were taken; the tick of the last answer.
    pub id: u64,
    taken_count: u64,
    heard: u64,
}

/// One under way.
struct Shipment<'a> {
    replica: &'a Replica,
    to: NodeId,
    term: Term,
    sent_count: u64,
}

impl State {
    pub(super) fn must_wait_for_log(&self, to: NodeId, entries: &[Entry<Record>]) -> bool {
        self.shipping.loads.iter().any(|it| it.to == to)
            || entries.iter().any(|it| it.payload.bytes().is_none())
    }

    pub(super) fn queue_load(&mut self, message: Message<Record>) {
        self.shipping.loads.push_back(message);
        self.wake(Topic::Load);
    }

    pub(super) fn queue_shipment(&mut self, to: NodeId) {
        if !self.shipping.wanted.contains(&to) {
            self.shipping.wanted.push_back(to);
            self.wake(Topic::Ship);
        }
    }

    pub(super) fn record_pieces_taken(&mut self, shipment: u64, count: u64) {
        if shipment == self.shipping.id {
            (self.shipping.taken_count, self.shipping.heard) =
                (count.max(self.shipping.taken_count), self.ticks);
            self.wake(Topic::Ship);
        }
    }

    fn wants_snapshot(&self, id: NodeId, term: Term) -> bool {
        let waits =
            self.node.peers().progress().get(&id).is_some_and(|it| matches!(it.flow, Flow::Snapshot(_)));
        waits && self.node.role() == Role::Leader && self.term() == term
    }
}

impl Shipment<'_> {
    /// Waits until the piece is taken. `false`: the shipment is given up. Errors: why the node has halted.
    async fn send(&mut self, piece: Piece) -> Result<bool> {
        let (number, mut sent_at) = (self.sent_count, None);
        self.sent_count += 1;
        let look = |state: &mut State| {
            if sent_at.is_none() {
                state.shipping.heard = state.ticks;
            }
            if state.shipping.taken_count > number {
                return Some(true);
            }
            if !state.wants_snapshot(self.to, self.term)
                || state.ticks > state.shipping.heard + PATIENCE_TICKS
            {
                return Some(false);
            }
            if sent_at.is_none_or(|at| state.ticks >= at + RESEND_TICKS) {
                sent_at = Some(state.ticks);
                state.send(
                    self.to,
                    self.term,
                    Note::Piece { shipment: state.shipping.id, number, piece: piece.clone() },
                );
            }
            None
        };
        self.replica.until(Topic::Ship, look).await
    }
}

impl Store {
    /// Runs until the node halts.
    pub(super) async fn send_from_log(&self, cx: &Cx, replica: &Replica) -> Result<()> {
        loop {
            let message = replica.until(Topic::Load, |state| state.shipping.loads.front().cloned()).await?;
            let Body::Append { entries, .. } = &message.body else {
                unreachable!("only appends have entries")
            };
            let last = entries.last().map_or(0, |it| it.id.index);
            let loaded = load(cx, entries.iter().map(|it| &it.payload)).await;
            replica.with(|state| {
                state.shipping.loads.pop_front();
                match loaded.map(Vec::into_iter) {
                    Ok(mut bytes) => {
                        let Message { to, term, body, .. } =
                            message.map(|_| bytes.next().expect("all were loaded"));
                        state.send(to, term, Note::Raft { body });
                    }
                    // The log has rotted there, or was used again. The trees have what it said: a snapshot takes its place.
                    Err(error)
                        if matches!(error.code(), SqlState::DATA_CORRUPTED | SqlState::UNDEFINED_FILE) =>
                    {
                        probe!(self.hooks, "replica: entries for a follower are gone");
                        state.node.compact(last.min(state.machine.resumable().index()));
                    }
                    // As if it were lost on the way.
                    Err(_) => {}
                }
            });
        }
    }

    /// Runs until the node halts.
    pub(super) async fn ship_snapshots(self: &Arc<Self>, cx: &Cx, replica: &Replica) -> Result<()> {
        loop {
            let (to, term) = replica
                .until(Topic::Ship, |state| Some((state.shipping.wanted.pop_front()?, state.term())))
                .await?;
            let shipped = self.ship(cx, Shipment { replica, to, term, sent_count: 0 }).await;
            if shipped.as_ref().is_err_and(|it| self.is_fatal(replica, it)) {
                return shipped.map(drop);
            }
            replica.with(|state| {
                if state.term() == term {
                    // Whether it came of use, the follower's answer to the next append says.
                    state.node.report_snapshot(to, false);
                }
                state.shipping.index = None;
            });
        }
    }

    /// Errors: XX001, the disk's, why the node has halted.
    async fn ship(self: &Arc<Self>, cx: &Cx, mut shipment: Shipment<'_>) -> Result<()> {
        let (mut rows, applied) = {
            let _installing = lock(&self.install);
            let rows = AllRows::of(self)?;
            let mut state = lock(&shipment.replica.state);
            let applied = state.machine.resumable().clone();
            let shipping = &mut state.shipping;
            (shipping.id, shipping.taken_count, shipping.index) =
                (shipping.id.wrapping_add(1), 0, Some(applied.index()));
            (rows, applied)
        };
        let trees = rows.ranges.iter().map(|(tree, _)| tree.0).collect();
        if !applied.snapshot.membership.contains(shipment.to)
            || !shipment.send(Piece::Begin { trees }).await?
        {
            return Ok(());
        }
        let piece_bytes = if buggify!(self.hooks, "replica: small pieces") { 700 } else { CHUNK_BYTES_MAX };
        while let Some(bytes) = rows.next_bytes(cx, piece_bytes).await? {
            if !shipment.send(Piece::Rows { bytes }).await? {
                return Ok(());
            }
        }
        let timestamp = rows.timestamp().0;
        drop(rows);
        if shipment.send(Piece::End { timestamp, applied }).await? {
            probe!(self.hooks, "replica: a snapshot was shipped");
        }
        Ok(())
    }
}
