//! Persists what self-tuning has learned, as checkpoint metadata ([`orrery_store::CheckpointMetadata`]) in
//! the tree [`TUNING`].
//!
//! | bytes | field |
//! |---|---|
//! | 0 | version: 1 |
//! | 1–8 | XXH3 of all that follows, little-endian |
//! | 9… | the switches; [`State`]; the corrections; the index usage; a list of statements, each its text and its [`Record`], the least recently seen first |
//! | then | the [`super::monitor::Monitor`], which files of earlier releases lack; its series have a form of their own (`monitor/series.rs`) |
//!
//! The fields are those of each type's `stored!` ([`orrery_base::codec`]). Bytes that are damaged or of
//! another version are ignored, and tuning starts again.

use super::{State, Tuner};
use crate::state::database::DatabaseState;
use crate::state::settings::tuning::{Feature, Switches};
use crate::state::statement_log::Record;
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_store::{CheckpointMetadata, Store};
use orrery_types::catalog::trees::TUNING;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const VERSION: u8 = 1;

/// Tracks whether the file is up to date with the state in memory.
#[derive(Default)]
pub(super) struct Progress {
    /// Counts the changes that must be saved even if the plan log is off.
    demand_count: u64,
    /// The state that a checkpoint last requested, and the state that is durable.
    asked_at: Version,
    saved_at: Version,
}

/// Identifies a state of self-tuning.
#[derive(Clone, Copy, Default)]
struct Version {
    demand_count: u64,
    /// [`crate::state::statement_log::StatementLog::use_count`]
    use_count: u64,
}

impl Tuner {
    /// Loads the saved state and registers for future checkpoints.
    pub(crate) async fn open(self: &Arc<Self>, store: &Arc<Store>, cx: &Cx) {
        if let Ok(bytes) = store.read_checkpoint_metadata(cx, TUNING).await {
            self.restore(&bytes);
        }
        self.statements.set_clock(cx.now());
        self.start_sampling(store, cx);
        lock(&self.progress).saved_at.use_count = self.statements.use_count();
        store.set_checkpoint_metadata(self.clone());
    }

    /// Runs a checkpoint to make the state durable. In a read-only database changes last until it closes.
    /// Errors: the disk's; the changes stay in effect, and the next checkpoint tries again.
    pub(super) async fn save(&self, db: &DatabaseState, cx: &Cx) -> Result<()> {
        let demand = {
            let mut progress = lock(&self.progress);
            progress.demand_count += 1;
            progress.demand_count
        };
        if db.store.refuse_if_read_only().is_err() {
            return Ok(());
        }
        // A checkpoint that is short of disk space omits the metadata, but may free space for the next one.
        for _ in 0..2 {
            db.store.checkpoint(cx).await?;
            if lock(&self.progress).saved_at.demand_count >= demand {
                return Ok(());
            }
        }
        Err(Error::new(SqlState::DISK_FULL, "there is no free disk space for self-tuning's state"))
    }

    fn to_bytes(&self) -> Vec<u8> {
        self.has_learned.store(false, Ordering::Relaxed);
        let mut body = Vec::new();
        self.switches.load(Ordering::Relaxed).put(&mut body);
        self.state().put(&mut body);
        lock(&self.corrections).put(&mut body);
        lock(&self.index_uses).put(&mut body);
        let mut all = self.statements.list();
        all.sort_by_cached_key(|it| it.record().counters.last_seen);
        all.len().put(&mut body);
        for logged in all {
            logged.text.to_string().put(&mut body);
            logged.record().put(&mut body);
        }
        self.monitor().put(&mut body);
        [&[VERSION], &hash64(0, &body).to_le_bytes()[..], &body].concat()
    }

    fn restore(&self, bytes: &[u8]) -> Option<()> {
        let (hash, mut body) = bytes.strip_prefix(&[VERSION])?.split_first_chunk()?;
        if hash64(0, body).to_le_bytes() != *hash {
            return None;
        }
        let input = &mut body;
        let (switches, state) = <(u8, State)>::take(input)?;
        let (corrections, index_uses) = Stored::take(input)?;
        let statements = <Vec<(String, Record)>>::take(input)?;
        self.switches.store(Switches::from_saved(switches).0, Ordering::Relaxed);
        *self.state() = state;
        *self.monitor() = Stored::take(input).unwrap_or_default();
        *lock(&self.corrections) = corrections;
        *lock(&self.index_uses) = index_uses;
        statements.into_iter().for_each(|(text, record)| self.statements.restore(&text, record));
        Some(())
    }
}

impl CheckpointMetadata for Tuner {
    fn tree(&self) -> TreeId {
        TUNING
    }

    fn changed_bytes(&self) -> Option<Vec<u8>> {
        let is_kept = Switches(self.switches.load(Ordering::Relaxed)).has(Feature::Log);
        let (use_count, mut progress) = (self.statements.use_count(), lock(&self.progress));
        progress.asked_at = Version { demand_count: progress.demand_count, use_count };
        let Progress { asked_at, saved_at, .. } = *progress;
        drop(progress);
        (asked_at.demand_count != saved_at.demand_count
            || is_kept && asked_at.use_count != saved_at.use_count)
            .then(|| self.to_bytes())
    }

    fn written(&self) {
        let mut progress = lock(&self.progress);
        progress.saved_at = progress.asked_at;
    }
}
