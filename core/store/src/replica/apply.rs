//! The replicated state machine: applies committed Raft entries to the store, in log order.
//!
//! A commit that this node proposed still has its write set and its locks in memory. Any other commit is
//! rebuilt from its log frames, a large one chunk by chunk as they are applied, so that its commit entry does
//! not hold up the entries and reads after it.

use super::Replicator;
use super::group::{Addresses, Applied};
use super::record::{Record, load, payload_of};
use super::{Replica, State, Topic};
use crate::commit::queue::Commit;
use crate::log::format::{ChunkHeader, CommitHeader, FrameKind};
use crate::log::rebuild::{Chunks, Rebuilt};
use crate::mem::view::Layer;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, TreeId, TxnId, probe};
use orrery_raft::Entry;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::task::Waker;

/// The applied state, apart from the rows. It changes only under the install lock.
#[derive(Default)]
pub(super) struct Machine {
    pub applied: Applied,
    /// The chunks of large transactions whose commit entry has not been applied yet.
    pub chunks: BTreeMap<TxnId, Unsealed>,
    /// Checkpoints record no later position than this, so the archive still finds its next entries after a
    /// restart.
    pub archived: Option<Applied>,
    /// A later state that replaces `archived` once the archive has reached it.
    pub next_archived: Option<Applied>,
    /// The apply task has taken entries and has not finished them.
    pub is_busy: bool,
}

/// The chunks of one transaction that has neither committed nor aborted.
pub(super) struct Unsealed {
    /// The applied state just before the first chunk.
    before: Applied,
    records: Vec<Record>,
    /// The write set of the first records, and how many those are.
    rebuilt: (Chunks, usize),
}

impl Machine {
    /// Returns the latest state from which the log can be replayed: the one before the oldest open chunk
    /// (REPL3).
    pub fn resumable(&self) -> &Applied {
        self.chunks.values().map(|it| &it.before).min_by_key(|it| it.index()).unwrap_or(&self.applied)
    }

    /// Moves `archived` forward, but not beyond `index`. If no position was held, a checkpoint may have passed
    /// `index` already, so the current position is held instead.
    pub fn retain_after(&mut self, index: u64) {
        let current = self.resumable().clone();
        if self.archived.is_none() || current.index() <= index {
            (self.archived, self.next_archived) = (Some(current), None);
            return;
        }
        if let Some(reached) = self.next_archived.take_if(|it| it.index() <= index) {
            self.archived = Some(reached);
        }
        self.next_archived.get_or_insert(current);
    }
}

/// The decoded payload of an entry.
enum Content<'a> {
    Chunk(TxnId),
    Commit(CommitHeader, &'a [u8]),
    Abort(TxnId),
    Members(Addresses),
    Nothing,
}

impl<'a> Content<'a> {
    /// Errors: XX001.
    fn of(entry: &Entry<Record>, bytes: &'a Bytes) -> Result<Content<'a>> {
        let (payload, malformed) =
            (payload_of(bytes), || Error::corrupt(format!("entry {} is malformed", entry.id.index)));
        Ok(match entry.payload.kind() {
            FrameKind::Chunk => Content::Chunk(ChunkHeader::decode(payload)?.0.txn),
            FrameKind::Commit => {
                CommitHeader::decode(payload).map(|(header, inline)| Content::Commit(header, inline))?
            }
            FrameKind::Abort => {
                Content::Abort(TxnId(u64::from_le_bytes(payload.try_into().map_err(|_| malformed())?)))
            }
            FrameKind::Membership if !payload.is_empty() => {
                Content::Members(Addresses::from_bytes(payload).ok_or_else(malformed)?)
            }
            _ => Content::Nothing,
        })
    }
}

impl State {
    pub(super) fn take_committed(&mut self) -> Option<Vec<Entry<Record>>> {
        let entries = self.committed.pop_front()?;
        assert!(!self.machine.is_busy, "one task applies entries");
        self.machine.is_busy = true;
        Some(entries)
    }

    fn record_applied(&mut self, entry: &Entry<Record>, content: Content<'_>) {
        let Machine { applied, chunks, .. } = &mut self.machine;
        assert_eq!(entry.id.index, applied.index() + 1, "entries are applied in log order, without gaps");
        if entry.id.term > applied.snapshot.last.term {
            // The leader that wrote those chunks is gone, so their transactions can never commit.
            chunks.clear();
        }
        let mut addresses = Addresses::new();
        match content {
            Content::Chunk(txn) => {
                let first =
                    || Unsealed { before: applied.clone(), records: Vec::new(), rebuilt: Default::default() };
                chunks.entry(txn).or_insert_with(first).records.push(entry.payload.clone());
            }
            Content::Commit(CommitHeader { txn, .. }, _) | Content::Abort(txn) => _ = chunks.remove(&txn),
            Content::Members(new) => addresses = new,
            Content::Nothing => {}
        }
        applied.snapshot.last = entry.id;
        applied.hash.add(entry);
        if let Some(change) = &entry.change {
            applied.change(entry.id, change, addresses);
            // A change that does not fit the membership is without effect, on every node alike.
            let _ = self.node.apply_change(entry.id, change);
            self.has_voted |= self.node.membership().is_voter(self.node.id());
        }
    }
}

impl Replicator<'_> {
    /// The background task that applies entries. Runs until the node halts.
    pub(super) async fn apply_entries(self, cx: &Cx, replica: &Replica) -> Result<()> {
        loop {
            let entries = replica.until(Topic::Apply, State::take_committed).await?;
            let mut done_count = 0;
            while let Err(error) = self.apply_from(cx, replica, &entries, &mut done_count, true).await {
                self.wait_to_retry(replica, Topic::Apply, error).await?;
            }
            self.end_applying(replica, &entries);
            self.store.nudge_housekeeping();
        }
    }

    /// During recovery, applies the entries that are known to be committed. Errors: XX001, disk errors.
    pub(super) async fn apply_recovered(self, cx: &Cx, replica: &Replica) -> Result<()> {
        replica.with(|_| ());
        while let Some(entries) = replica.with(State::take_committed) {
            self.apply_from(cx, replica, &entries, &mut 0, false).await?;
            self.end_applying(replica, &entries);
        }
        Ok(())
    }

    /// Waits before failed work is retried, and marks the node as stuck meanwhile. Returns the error if it is
    /// fatal.
    pub(super) async fn wait_to_retry(self, replica: &Replica, topic: Topic, error: Error) -> Result<()> {
        if self.is_fatal(replica, &error) {
            return Err(error);
        }
        lock(&replica.state).log.is_stuck = true;
        replica.pause(topic).await?;
        if matches!(topic, Topic::Apply) {
            lock(&replica.state).log.is_stuck = false;
        }
        Ok(())
    }

    async fn apply_from(
        self,
        cx: &Cx,
        replica: &Replica,
        entries: &[Entry<Record>],
        done_count: &mut usize,
        keeps_budget: bool,
    ) -> Result<()> {
        let entries = &entries[*done_count..];
        for (entry, bytes) in
            entries.iter().zip(load(cx, self.store.cipher(), entries.iter().map(|it| &it.payload)).await?)
        {
            let content = Content::of(entry, &bytes)?;
            // A committed proposal stays in the queue until it is applied or the node halts, even if
            // leadership is lost.
            let is_own = lock(&replica.state).proposed.front().is_some_and(|it| it.id == entry.id);
            let mut foreign = None;
            if let Content::Commit(header, inline) = &content
                && !is_own
                && header.timestamp > self.store.views.published()
            {
                if keeps_budget {
                    self.store.wait_for_memory(cx, 0).await?;
                }
                foreign = Some(self.rebuild(cx, replica, header, inline).await?);
            }
            // Recovery rebuilds at the commit, because the trees may hold that commit already.
            let chunked = match content {
                Content::Chunk(txn) if !is_own && keeps_budget => Some(txn),
                _ => None,
            };
            self.apply_one(replica, entry, content, foreign)?;
            *done_count += 1;
            if let Some(txn) = chunked {
                let rebuilt = self.rebuild_chunks(cx, replica, txn).await?;
                if let Some(unsealed) = lock(&replica.state).machine.chunks.get_mut(&txn) {
                    unsealed.rebuilt = rebuilt;
                }
            }
            cx.charge(bytes.0.len()).await?;
        }
        Ok(())
    }

    async fn rebuild(
        self,
        cx: &Cx,
        replica: &Replica,
        header: &CommitHeader,
        inline: &[u8],
    ) -> Result<Commit> {
        let (chunks, _) = self.rebuild_chunks(cx, replica, header.txn).await?;
        self.store.skip_txn_ids_through(header.txn)?;
        Ok(Rebuilt::of_commit(header, inline, Some(chunks))?.into_commit(header.timestamp))
    }

    /// Takes a transaction's write set, and adds the applied chunks that it lacks. After an error the next call
    /// starts over from the log.
    async fn rebuild_chunks(self, cx: &Cx, replica: &Replica, txn: TxnId) -> Result<(Chunks, usize)> {
        let take = |unsealed: &mut Unsealed| {
            let (chunks, done_count) = std::mem::take(&mut unsealed.rebuilt);
            (chunks, unsealed.records[done_count..].to_vec(), unsealed.records.len())
        };
        let (mut chunks, records, count) =
            lock(&replica.state).machine.chunks.get_mut(&txn).map(take).unwrap_or_default();
        for record in &records {
            let bytes = load(cx, self.store.cipher(), std::iter::once(record)).await?.remove(0);
            let (header, part) = ChunkHeader::decode(payload_of(&bytes))?;
            chunks.add(header.chunk_no, part)?;
            cx.charge(part.len()).await?;
            if chunks.rebuilt.is_large(self.store) {
                chunks.rebuilt.spill(self.store, cx).await?;
            }
        }
        Ok((chunks, count))
    }

    /// Installs one entry, and answers its proposer if that is on this node. Errors: the reason why the node
    /// has halted.
    fn apply_one(
        self,
        replica: &Replica,
        entry: &Entry<Record>,
        content: Content<'_>,
        foreign: Option<Commit>,
    ) -> Result<()> {
        let installing = lock(&self.store.install);
        let own = replica.with(|state| {
            state.halted.clone().map_or(Ok(()), Err)?;
            Ok::<_, Error>(state.proposed.pop_front_if(|it| it.id == entry.id))
        })?;
        assert!(own.is_none() || foreign.is_none(), "a commit is installed once");
        self.store.install_and_publish(own.as_ref().and_then(|it| it.item.commit.as_ref()));
        foreign.iter().for_each(|commit| self.install_foreign(replica, commit));
        replica.with(|state| state.record_applied(entry, content));
        drop(installing);
        own.and_then(|it| self.store.complete(it.item)).into_iter().for_each(Waker::wake);
        Ok(())
    }

    /// Installs and publishes a commit of another node. The caller holds the install lock.
    pub(super) fn install_foreign(self, replica: &Replica, commit: &Commit) {
        probe!(self.store.hooks, "replica: another's commit is installed");
        let mut install = || _ = self.store.install_and_publish([commit]);
        match replica.observer.get() {
            Some(observer) => {
                let layers = Layer::of_commit(&commit.writes, commit.timestamp);
                observer
                    .install(&layers.iter().flat_map(|it| it.trees()).collect::<Vec<TreeId>>(), &mut install);
            }
            None => install(),
        }
        let mut sequencer = lock(&self.store.sequencer);
        sequencer.last_timestamp = sequencer.last_timestamp.max(commit.timestamp);
        self.store.counters.commits.add(1);
    }

    fn end_applying(self, replica: &Replica, entries: &[Entry<Record>]) {
        replica.with(|state| {
            assert!(state.machine.is_busy, "entries were taken to be applied");
            state.node.record_applied(entries);
            state.machine.is_busy = false;
            let term = state.term();
            if state.halted.is_none() && self.has_taken_over(state) {
                probe!(self.store.hooks, "replica: a node begins to lead");
                replica.observer.get().inspect(|it| it.begin_leading());
                state.leader_term = Some(term);
                state.wake(Topic::Leadership);
                replica.first_writer.store(self.store.next_txn_id.load(Ordering::SeqCst), Ordering::SeqCst);
            }
            state.wake(Topic::Clients);
            if state.receiving.waits_for_applying {
                state.wake(Topic::Receive);
            }
        });
        self.fail_in_doubt(replica);
    }
}
