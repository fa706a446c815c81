//! A follower takes a snapshot in. It compares the rows that come with its own, and the difference becomes one commit that is in no
//! log: a checkpoint makes it durable, all or nothing. Until then the node is what it was, with its votes and its entries, and its
//! readers go on throughout.

use super::apply::{Machine, foreign_commit};
use super::group::Applied;
use super::note::{Note, Piece};
use super::rows::AllRows;
use super::{Replica, State, Topic};
use crate::commit::queue::Commit;
use crate::log::format::{Operation, first_operation};
use crate::log::rebuild::Rebuilt;
use crate::observe::CheckpointReason;
use crate::store::Store;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, Timestamp, TreeId, probe};
use orrery_raft::{Body, Message, NodeId, Term};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Ticks without a piece after which a shipment is forgotten: it holds a snapshot.
const PATIENCE_TICKS: u64 = 200;

#[derive(Default)]
pub(super) struct Receiving {
    /// The shipment under way, and how many of its pieces were taken.
    current: Option<(Sender, u64)>,
    next: Option<Piece>,
    /// A piece has come and is not taken yet.
    is_busy: bool,
    /// Raft has accepted it.
    staged: Option<(Commit, Applied)>,
    pub waits_for_applying: bool,
    /// The layers hold a snapshot that no superblock has.
    is_unlogged: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Sender {
    id: NodeId,
    term: Term,
    shipment: u64,
}

/// What must be done to the own rows so far.
struct Difference {
    own: AllRows,
    changes: Rebuilt,
    /// The beginning of a row that is not whole yet.
    rest: Vec<u8>,
}

impl State {
    pub(super) fn record_piece(&mut self, id: NodeId, term: Term, shipment: u64, number: u64, piece: Piece) {
        let (sender, receiving) = (Sender { id, term, shipment }, &mut self.receiving);
        let is_new = receiving.current.is_none_or(|it| it.0 != sender);
        if term < self.node.hard_state().term || is_new && (number > 0 || receiving.is_busy) {
            return;
        }
        if is_new {
            receiving.current = Some((sender, 0));
        }
        let count = receiving.current.map_or(0, |it| it.1);
        if number == count && !receiving.is_busy {
            (receiving.next, receiving.is_busy) = (Some(piece), true);
            self.wake(Topic::Receive);
        } else {
            // It is alive, and at work.
            self.send(id, term, Note::PiecesTaken { shipment, count });
        }
    }

    fn end_piece(&mut self, is_taken: bool) {
        self.receiving.is_busy = false;
        self.receiving.current =
            self.receiving.current.filter(|_| is_taken).map(|(sender, count)| (sender, count + 1));
        if let Some((Sender { id, term, shipment }, count)) = self.receiving.current {
            self.send(id, term, Note::PiecesTaken { shipment, count });
        }
    }

    /// Whether nothing will be installed unless a message comes.
    fn is_at_rest(&self) -> bool {
        self.machine.applied.index() == self.node.hard_state().commit && !self.machine.is_busy
    }
}

impl Replica {
    /// A checkpoint in parts needs a log to replay over them.
    pub fn has_unlogged_layers(&self) -> bool {
        lock(&self.state).receiving.is_unlogged
    }
}

impl Difference {
    fn begin(store: &Arc<Store>, trees: &[u32]) -> Result<Difference> {
        let (mut own, mut changes) = (AllRows::of(store)?, Rebuilt::default());
        let is_kept = |tree: &TreeId| trees.binary_search(&tree.0).is_ok();
        own.ranges
            .iter()
            .filter(|it| !is_kept(&it.0))
            .try_for_each(|&(tree, _)| changes.add(Operation::DropTree { tree }))?;
        own.ranges.retain(|it| is_kept(&it.0));
        Ok(Difference { own, changes, rest: Vec::new() })
    }

    async fn add(&mut self, store: &Store, cx: &Cx, bytes: &[u8]) -> Result<()> {
        let mut rest = std::mem::take(&mut self.rest);
        rest.extend_from_slice(bytes);
        let mut left = &rest[..];
        while let Some((put @ Operation::Put { tree, key, value }, behind)) = first_operation(left) {
            self.delete_before(store, cx, Some((tree, key))).await?;
            let own = self.own.next_if(cx, |it| it.tree == tree && it.key == key).await?;
            if own.is_none_or(|it| it.value != value) {
                self.change(store, cx, put).await?;
            }
            left = behind;
        }
        rest.drain(..rest.len() - left.len());
        self.rest = rest;
        Ok(())
    }

    /// `None`: all that are left.
    async fn delete_before(&mut self, store: &Store, cx: &Cx, end: Option<(TreeId, &[u8])>) -> Result<()> {
        while let Some(row) =
            self.own.next_if(cx, |it| end.is_none_or(|end| (it.tree, &it.key[..]) < end)).await?
        {
            self.change(store, cx, Operation::Delete { tree: row.tree, key: &row.key }).await?;
        }
        Ok(())
    }

    async fn change(&mut self, store: &Store, cx: &Cx, operation: Operation<'_>) -> Result<()> {
        self.changes.add(operation)?;
        if self.changes.is_large(store) {
            self.changes.spill(store, cx).await?;
        }
        self.changes.check_room()
    }
}

impl Store {
    /// Runs until the node halts.
    pub(super) async fn receive_snapshots(self: &Arc<Self>, cx: &Cx, replica: &Replica) -> Result<()> {
        let mut difference = None;
        loop {
            let end = lock(&replica.state).ticks + PATIENCE_TICKS;
            let look = |state: &mut State| match state.receiving.next.take() {
                None if state.ticks < end => None,
                None => state.receiving.current.take().map(|_| None),
                piece => Some(piece),
            };
            let Some(piece) = replica.until(Topic::Receive, look).await? else {
                difference = None;
                continue;
            };
            let taken = self.take_piece(cx, replica, piece, difference.take()).await;
            replica.with(|state| state.end_piece(taken.is_ok()));
            match taken {
                Ok(rest) => difference = rest,
                Err(error) if self.is_fatal(replica, &error) => return Err(error),
                Err(_) => probe!(self.hooks, "replica: a snapshot is dropped half way"),
            }
        }
    }

    async fn take_piece(
        self: &Arc<Self>,
        cx: &Cx,
        replica: &Replica,
        piece: Piece,
        difference: Option<Difference>,
    ) -> Result<Option<Difference>> {
        match (piece, difference) {
            (Piece::Begin { trees }, _) => {
                self.until_at_rest(replica, |_| ()).await?;
                Difference::begin(self, &trees).map(Some)
            }
            (Piece::Rows { bytes }, Some(mut difference)) => {
                difference.add(self, cx, &bytes.0).await?;
                Ok(Some(difference))
            }
            (Piece::End { timestamp, applied }, Some(mut difference)) if difference.rest.is_empty() => {
                difference.delete_before(self, cx, None).await?;
                let Difference { own, changes, .. } = difference;
                let base = own.timestamp();
                drop(own);
                self.offer(replica, (foreign_commit(changes, Timestamp(timestamp)), applied), base).await?;
                Ok(None)
            }
            _ => Err(Error::internal("the pieces of a snapshot are out of order")),
        }
    }

    /// Gives Raft the snapshot, if the rows that it was compared with are still the newest, and waits until it is durable or refused.
    async fn offer(&self, replica: &Replica, staged: (Commit, Applied), base: Timestamp) -> Result<()> {
        let offer = |state: &mut State| {
            let Some((Sender { id, term, .. }, _)) = state.receiving.current else { return };
            let snapshot = staged.1.snapshot.clone();
            if self.views.published() == base {
                let (last, before) = (snapshot.last, state.node.applied().last);
                let _ = state.node.step(Message {
                    from: id,
                    to: state.node.id(),
                    term,
                    body: Body::Snapshot { snapshot },
                });
                state.receiving.staged =
                    (state.node.applied().last == last && before != last).then_some(staged);
            }
        };
        self.until_at_rest(replica, offer).await?;
        self.release_orphans(replica);
        replica
            .until(Topic::Receive, |it| {
                (it.receiving.staged.is_none() && !it.receiving.is_unlogged).then_some(())
            })
            .await
    }

    async fn until_at_rest(&self, replica: &Replica, then: impl FnOnce(&mut State)) -> Result<()> {
        let mut then = Some(then);
        let look = |state: &mut State| {
            state.receiving.waits_for_applying = !state.is_at_rest();
            then.take_if(|_| state.is_at_rest()).map(|then| then(state))
        };
        replica.until(Topic::Receive, look).await
    }

    /// Installs what Raft has accepted, and makes it durable in both generations: the log behind the older one does not go on from it.
    pub(super) async fn install_snapshot(self: &Arc<Self>, cx: &Cx, replica: &Replica) -> Result<()> {
        {
            // A checkpoint under way is of the state before.
            let _guard = self.checkpointing.enter().await;
            let _installing = lock(&self.install);
            let (commit, applied) = replica.with(|state| {
                state.receiving.is_unlogged = true;
                state.receiving.staged.take().expect("Raft accepts only what was staged")
            });
            // This node's rows may be newer already (G3).
            if commit.timestamp > self.views.published() {
                self.history_from.store(commit.timestamp.0, Ordering::SeqCst);
                self.install_foreign(replica, &commit);
            }
            replica.with(|state| {
                state.machine = Machine { applied, ..Machine::default() };
                state.log.places.clear();
            });
        }
        while let Err(error) = self.checkpoint_both(cx, CheckpointReason::Layer).await {
            self.bear(replica, Topic::Write, error).await?;
        }
        probe!(self.hooks, "replica: a snapshot was installed");
        replica.with(|state| {
            state.receiving.is_unlogged = false;
            state.wake(Topic::Receive);
            state.wake(Topic::Clients);
        });
        Ok(())
    }
}
