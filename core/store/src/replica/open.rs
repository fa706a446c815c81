//! Turns a database file into a cluster node, recovers a node's Raft state from its log, and turns a node
//! back into a plain file.

use super::Replicator;
use super::group::{ADDRESS_BYTES_MAX, Applied, GroupState, NodeNumber, new_id, number_of};
use super::health::Health;
use super::log_hash::LogHash;
use super::record::{LogOffset, Record};
use super::{Replica, State, apply, reads, write};
use crate::full_disk::Growth;
use crate::log::format::{BATCH_HEADER_BYTES, FRAME_HEADER_BYTES, Frame, FrameKind, frames};
use crate::log::read::ReadBatch;
use crate::observe::CheckpointReason;
use crate::options::StoreOptions;
use crate::pages::{LogPosition, StoreState};
use crate::store::Store;
use orrery_base::codec::Stored;
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, injected_bug, probe};
use orrery_raft::{Change, Config, Entry, EntryId, HardState, Membership, Node, Recovered, Snapshot};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// A store's role in a cluster (*preview*).
#[derive(Clone, Debug, Default)]
pub enum Cluster {
    /// Not a node. A node's file is opened read-only with every entry of its log applied, which may be more
    /// or less than the cluster committed.
    #[default]
    None,
    /// Converts a node's file into a plain one, with every entry of its log applied.
    Leave,
    /// A node. If the file is new, the node asks to be admitted.
    Node(NodeOptions),
}

/// See [`Cluster::Node`].
#[derive(Clone, Debug, Default)]
pub struct NodeOptions {
    pub number: NodeNumber,
    /// The node's network address, which only the driver interprets, with its [`super::Placement`].
    pub address: String,
    /// The nodes that it asks for admission.
    pub peers: Vec<NodeNumber>,
    /// A file that is not a node yet founds a new cluster, with the data that it has.
    pub is_first: bool,
    /// The id of the group that such a file founds or joins. By default a founder draws one, and any other node
    /// takes that of the group that admits it.
    pub group: Option<u64>,
    /// The minimum election timeout, if it is not 10 ticks.
    pub election_ticks: Option<u32>,
    /// The node retains its log for an archive from the start: see [`Store::tail`].
    pub is_archived: bool,
}

/// The Raft log and hard state, as recovery collects them from the local log.
pub(crate) struct RecoveredLog {
    kept: GroupState,
    entries: Vec<Entry<Record>>,
    log: write::Log,
    cache_bytes_max: u64,
}

impl RecoveredLog {
    /// Starts from a superblock's state. Returns `None` for a plain file. Errors: 55000 for another node's
    /// file, XX001.
    pub fn from_superblock(state: &StoreState, options: &mut StoreOptions) -> Result<Option<RecoveredLog>> {
        let Some(kept) = state.group.as_deref().map(GroupState::read).transpose()? else { return Ok(None) };
        match &options.cluster {
            Cluster::None => options.read_only = true,
            Cluster::Node(node) if node.number != number_of(kept.id) => {
                return Err(invalid_state(format!(
                    "the file is that of node {}, not of node {}",
                    number_of(kept.id),
                    node.number
                )));
            }
            Cluster::Node(_) | Cluster::Leave => {}
        }
        Ok(Some(RecoveredLog::new(kept, options)))
    }

    pub(super) fn new(kept: GroupState, options: &StoreOptions) -> RecoveredLog {
        RecoveredLog {
            kept,
            entries: Vec::new(),
            log: write::Log::default(),
            cache_bytes_max: options.entry_cache_bytes(),
        }
    }

    /// Errors: XX001.
    pub fn add(&mut self, batch: &ReadBatch) -> Result<()> {
        let header = &batch.header;
        let start = LogPosition {
            segment: batch.file,
            salt: header.salt,
            batch_no: header.batch_no,
            offset: header.offset,
            chain_checksum: header.previous,
        };
        let mut end = header.offset + BATCH_HEADER_BYTES as u64;
        for frame in frames(&batch.bytes) {
            let frame = frame?;
            let place =
                LogOffset { file: batch.file, batch: header.offset, offset: end + FRAME_HEADER_BYTES as u64 };
            end = place.offset + frame.payload.len() as u64;
            let added = match frame.kind {
                FrameKind::HardState => {
                    HardState::from_bytes(frame.payload).map(|it| self.add_hard_state(it))
                }
                kind if kind.is_entry() => self.add_entry(&frame, start, place),
                other => return Err(Error::unsupported(format!("a log frame of kind {other:?}"))),
            };
            added.ok_or_else(|| {
                Error::corrupt(format!("entry {} of the log is malformed, or follows a gap", frame.index))
            })?;
        }
        Ok(())
    }

    /// Keeps the later of the two hard states, because the superblock's may be newer than the log's.
    fn add_hard_state(&mut self, found: HardState) {
        let known = self.kept.hard_state;
        let later = if (found.term, found.vote.is_some()) > (known.term, known.vote.is_some()) {
            found
        } else {
            known
        };
        self.kept.hard_state = HardState { commit: known.commit.max(found.commit), ..later };
    }

    /// Adds an entry, which overwrites the one at its index and all after it (REPL2). Returns `None` if it is
    /// malformed.
    fn add_entry(&mut self, frame: &Frame<'_>, start: LogPosition, place: LogOffset) -> Option<()> {
        let before = frame.index.checked_sub(self.kept.applied.index() + 1);
        if before.is_some_and(|it| it > self.entries.len() as u64) || frame.index == 0 {
            return None;
        }
        self.entries.truncate(before.unwrap_or(0) as usize);
        self.log.places.record(frame.index, start);
        let mut payload = frame.payload;
        let change =
            if frame.kind == FrameKind::Membership { Some(Change::take(&mut payload)?) } else { None };
        if before.is_some() {
            let record = Record::new(frame.kind, payload);
            self.log.cache.add(&record, place, self.cache_bytes_max);
            self.entries.push(Entry {
                id: EntryId { term: frame.term, index: frame.index },
                change,
                payload: record,
            });
        }
        Some(())
    }
}

impl Store {
    /// The id of the group that the file belongs to, however it was opened.
    pub fn stored_group(&self) -> Option<u64> {
        GroupState::read(self.pages.newest_state().group.as_deref()?).ok().map(|it| it.cluster)
    }
}

impl Replicator<'_> {
    /// Restarts the node after recovery has read its log. Errors: XX001, disk errors.
    pub(crate) async fn resume_group(self, cx: &Cx, mut found: RecoveredLog) -> Result<()> {
        assert!(self.store.replica.get().is_none(), "a store is recovered once");
        let last = found.kept.applied.index() + found.entries.len() as u64;
        if found.kept.hard_state.commit > last {
            return Err(Error::corrupt(format!(
                "the log ends at entry {last}, and later ones were committed"
            )));
        }
        let Cluster::Node(options) = &self.store.options.cluster else {
            // Apply the whole log: entries that this node acknowledged may be committed without its
            // knowledge.
            found.kept.hard_state.commit = last;
            self.apply_recovered(cx, &self.new_replica(NodeOptions::default(), found)).await?;
            return if self.store.options.read_only {
                Ok(())
            } else {
                self.store.checkpoint_both(cx, CheckpointReason::Requested).await
            };
        };
        if injected_bug!(self.store.hooks, ReplicaRecoveryAppliesAll) {
            found.kept.hard_state.commit = last;
        }
        let replica = self.new_replica(options.clone(), found);
        let replica = self.store.replica.get_or_init(|| replica);
        self.apply_recovered(cx, replica).await?;
        // A snapshot, or the conversion into a node, may have reached only one of the two superblocks.
        self.store.write_both_generations(cx, false).await
    }

    /// Converts a plain store into a node if its options ask for that. Errors: 55000 if it has rows and is
    /// not the first node; disk errors.
    pub(crate) async fn enter_group(self, cx: &Cx) -> Result<()> {
        let Cluster::Node(options) = &self.store.options.cluster else { return Ok(()) };
        if self.store.shared().has_prepared_records(cx).await? {
            return Err(invalid_state(
                "finish the prepared transactions before the database joins a cluster".to_owned(),
            ));
        }
        if options.number == 0
            || options.address.len() > ADDRESS_BYTES_MAX
            || self.store.options.in_memory
            || self.store.options.read_only
        {
            let message = format!(
                "a node has a number from 1, an address of at most {ADDRESS_BYTES_MAX} bytes, and a file that it may write"
            );
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        if self.store.replica.get().is_some() {
            return Ok(());
        }
        if !options.is_first && self.store.views.published() > Timestamp::ZERO {
            return Err(invalid_state("the database has data of its own, and is no node of a cluster".to_owned())
                .with_hint("Make it the first node of a cluster, or put it away: a node that joins begins without a file."));
        }
        probe!(self.store.hooks, "replica: a file becomes a node");
        let mut rng = Rng::fork(self.store.options.seed, "node");
        let mut kept = GroupState { id: new_id(options.number, rng.next_u64()), ..GroupState::default() };
        kept.cluster = options.group.unwrap_or(0);
        if options.is_first {
            // Start as if entry 1 had been compacted, so that every other node begins with a snapshot of the
            // existing rows.
            let snapshot =
                Snapshot { last: EntryId { term: 1, index: 1 }, membership: Membership::of([kept.id]) };
            let addresses = [(kept.id, options.address.clone())].into();
            kept.applied = Applied { snapshot, addresses, hash: LogHash { origin: 1, sum: 0 } };
            kept.cluster = options.group.unwrap_or_else(|| rng.next_u64() | 1);
            kept.hard_state = HardState { term: 1, vote: None, commit: 1 };
        }
        // A node's superblock must never claim that there is no log.
        self.store.grow_log(cx, Growth::of(0)).await?;
        self.store
            .replica
            .get_or_init(|| self.new_replica(options.clone(), RecoveredLog::new(kept, &self.store.options)));
        self.store.checkpoint_both(cx, CheckpointReason::Requested).await
    }

    pub(super) fn new_replica(self, options: NodeOptions, found: RecoveredLog) -> Replica {
        let RecoveredLog {
            kept: GroupState { cluster, id, hard_state, applied, history_from },
            entries,
            mut log,
            ..
        } = found;
        self.store.history_from.store(history_from, Ordering::Relaxed);
        (log.places.end, log.hard_state) = (lock(&self.store.sequencer).installed, hard_state);
        let mut rng = Rng::fork(self.store.options.seed, "replica");
        let recovered = Recovered { hard_state, snapshot: applied.snapshot.clone(), entries };
        let mut config = Config::default();
        config.election_ticks = options.election_ticks.unwrap_or(config.election_ticks);
        let mut health = Health::default();
        health.election_ticks = config.election_ticks.into();
        let node = Node::new(id, config, recovered, self.store.hooks.clone(), Rng::new(rng.next_u64()));
        let mut state = State {
            // A node that has applied entries and is not a learner either votes or was removed.
            has_voted: applied.index() > 0 && !node.membership().learners.contains(&id),
            node,
            cluster,
            log,
            machine: apply::Machine {
                archived: options.is_archived.then(|| applied.clone()),
                applied,
                ..Default::default()
            },
            reads: reads::ReadRequests::new(rng.next_u64()),
            ticks: 0,
            halted: None,
            leader_term: None,
            full_disk_transfer_at: None,
            closed: Timestamp::ZERO,
            proposed: Default::default(),
            in_doubt: Default::default(),
            outgoing: Default::default(),
            committed: Default::default(),
            chunking: Default::default(),
            sending: Default::default(),
            receiving: Default::default(),
            repairing: Default::default(),
            fetches: Default::default(),
            controller: Default::default(),
            health,
            fence: EntryId::default(),
            last_leader: None,
            leader_change_count: 0,
            wakers: Default::default(),
        };
        (state.sending.id, state.fetches.asked.fetch) = (rng.next_u64(), rng.next_u64());
        Replica {
            options,
            state: Mutex::new(state),
            first_writer: AtomicU64::new(u64::MAX),
            checkpointed_batch: AtomicU64::new(0),
            observer: Default::default(),
            members_read_ranges: Default::default(),
        }
    }
}

/// SQLSTATE 55000.
pub(super) fn invalid_state(message: String) -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}
