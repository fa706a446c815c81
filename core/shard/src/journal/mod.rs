//! The journal: one log and one group commit for all replicas of a node.
//!
//! Each replica is a store with log files of its own, and syncing each of them for each commit would cost one
//! sync for each shard. So the journal stands between a replica's tasks and its disk. It keeps a small write
//! to a log file in memory and appends it to its own file, and it answers a sync of the log file once its own
//! file is synced. About every two seconds a *checkpoint* writes the kept writes to their files, syncs those,
//! and wipes the journal. After a crash the journal is replayed before any replica opens.
//!
//! A store sees the disk that [`orrery_base::disk`] promises. Large writes, and all writes while the journal is
//! full or failing, go to the file directly ([`direct`]).
//!
//! - JOURNAL1: a sync of a log file is answered only when each earlier write of that file is durable, in the
//!   journal or in the file.
//! - JOURNAL2: a generation of the journal is wiped only after its writes are durable in their files.
//! - JOURNAL3: bytes that the journal has a write for are changed only through the journal, until it is wiped.
//!   A replay would undo any other change. So removing a log file also wipes what the journal has of it, which
//!   erasure relies on.
//! - JOURNAL4: a replica's log files are durable before its data file is. So its folder is a consistent replica
//!   by itself, which lacks at most the last commits.

mod direct;
mod format;
mod recovery;
mod state;
mod tasks;

pub use format::JournaledWrite;
pub use recovery::JournalContents;

use crate::host::{Host, JOURNAL, Volume};
use crate::wait::{Monitor, Signal};
use orrery_base::disk::{DiskOp, DiskReply, FileId};
use orrery_base::task::{DiskFilter, IoRequest, Task};
use orrery_base::{Cx, SimHooks, injected_bug, probe};
use state::{State, SyncNeed, WaitingSync};
use std::sync::Arc;

pub(crate) struct Journal {
    host: Arc<dyn Host>,
    hooks: Arc<SimHooks>,
    state: Monitor<State>,
    /// Wakes the task that writes batches. It is raised for each commit, so it is apart from the state.
    has_batch: Signal,
}

/// The journal, as the tasks of one replica use it.
struct VolumeFilter {
    journal: Arc<Journal>,
    volume: Volume,
}

impl DiskFilter for VolumeFilter {
    fn filter(&self, request: IoRequest) -> Option<IoRequest> {
        self.journal.route(self.volume, request)
    }
}

impl Journal {
    /// `file_bytes` is the size of each of the two files. `random` must be another at each start.
    pub fn new(host: Arc<dyn Host>, hooks: Arc<SimHooks>, file_bytes: u64, random: u64) -> Arc<Journal> {
        // Nobody can guess the generation, so no user's row can pass for a batch.
        let state = Monitor::new(State::new(file_bytes, random >> 1));
        Arc::new(Journal { host, hooks, state, has_batch: Signal::default() })
    }

    /// Replays what the last process has left, and starts the journal's tasks.
    pub fn start(self: &Arc<Self>) {
        let journal = self.clone();
        // The journal's own volume may not exist yet.
        self.spawn(crate::host::METADATA, |_| async move { journal.open().await });
    }

    /// Whether the replay is over, so that replicas may be opened and removed.
    pub fn is_open(&self) -> bool {
        self.state.with(|state| state.is_open)
    }

    /// Whether a volume may have lost writes to damage in the journal.
    pub fn has_lost_writes_of(&self, volume: Volume) -> bool {
        self.state.with(|state| state.damaged.contains(&volume))
    }

    /// An earlier release would ignore the journal, so it is used only when no member runs one.
    pub fn set_enabled(&self, is_enabled: bool) {
        self.state.with(|state| state.is_enabled = is_enabled);
    }

    pub fn tick(&self) {
        self.state.notify(State::tick);
        self.wake_writer_if_needed();
    }

    /// Takes no more writes, and begins the last checkpoint.
    pub fn close(&self) {
        self.state.notify(State::close);
        self.has_batch.raise();
    }

    pub fn filter_for(self: &Arc<Self>, volume: Volume) -> Arc<dyn DiskFilter> {
        Arc::new(VolumeFilter { journal: self.clone(), volume })
    }

    /// Forgets a volume that is about to be removed. Returns `false` while a task still works in its files.
    pub fn forget(&self, volume: Volume) -> bool {
        self.state.with(|state| state.forget(volume))
    }

    /// Panics unless the journal's memory is consistent.
    pub fn verify(&self) {
        self.state.with(|state| state.verify());
    }

    /// Starts a task whose requests do not pass the journal.
    fn spawn<F: Future<Output = ()> + Send + 'static>(&self, volume: Volume, body: impl FnOnce(Cx) -> F) {
        self.host.spawn(volume, Task::new(self.hooks.clone(), body));
    }

    fn wake_writer_if_needed(&self) {
        if self.state.with(|state| state.has_due_batch()) {
            self.has_batch.raise();
        }
    }

    /// Takes a replica's request over, or returns it if the disk can perform it as it is.
    fn route(self: &Arc<Self>, volume: Volume, request: IoRequest) -> Option<IoRequest> {
        assert_ne!(volume, JOURNAL, "the journal's own requests are not filtered");
        let passes = match &request.op {
            DiskOp::Write { file: FileId::Log(file), offset, data } => {
                if self.state.with(|state| state.try_append(volume, *file, *offset, data)) {
                    let written = DiskReply::Written(data.len());
                    request.complete(Ok(written));
                    return None;
                }
                false
            }
            &DiskOp::Sync { file: FileId::Log(file) } => return self.sync_log(volume, file, request),
            DiskOp::Read { file: FileId::Log(file), .. } | DiskOp::Len { file: FileId::Log(file) } => {
                !self.state.with(|state| state.has_unwritten(volume, *file))
            }
            DiskOp::Sync { file: FileId::Data } | DiskOp::List => {
                self.state.with(|state| state.unsettled_files(volume).is_empty())
            }
            op => !matches!(op.file(), Some(FileId::Log(_))),
        };
        if passes {
            return Some(request);
        }
        self.perform_directly(volume, request);
        None
    }

    /// Upholds JOURNAL1.
    fn sync_log(self: &Arc<Self>, volume: Volume, file: u64, request: IoRequest) -> Option<IoRequest> {
        let unqueued = self.state.with(|state| match state.sync_need(volume, file) {
            SyncNeed::Journal { sequence } if !injected_bug!(self.hooks, ShardJournalAnswersEarly) => {
                state.waiting_syncs.push(WaitingSync { volume, sequence, request });
                None
            }
            need => Some((need, request)),
        });
        match unqueued {
            None => {
                probe!(self.hooks, "shards: a sync waits for the journal");
                self.has_batch.raise();
            }
            Some((SyncNeed::File, request)) => self.perform_directly(volume, request),
            Some((_, request)) => request.complete(Ok(DiskReply::Done)),
        }
        None
    }
}
