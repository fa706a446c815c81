//! What was learned, in the file: the annex of checkpoints ([`orrery_store::CheckpointMetadata`]), in the tree [`TUNING`].
//!
//! | bytes | field |
//! |---|---|
//! | 0 | version: 1 |
//! | 1–8 | XXH3 of all that follows, little-endian |
//! | 9… | the switches; [`State`]; the corrections; the uses of indexes; a list of statements, each its text and its [`Record`], the least recently seen first |
//!
//! The fields are those of each type's `stored!` ([`orrery_base::codec`]). All of it can be learned again: bytes of another version, or
//! damaged ones, are passed over.

use super::switches::{Part, Switches};
use super::{State, Tuner};
use crate::database::Inner;
use crate::observe::statements::Record;
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_store::{CheckpointMetadata, Store};
use orrery_types::catalog::trees::TUNING;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const VERSION: u8 = 1;

/// How far what is in memory, and what is in the file, have come.
#[derive(Default)]
pub(super) struct Progress {
    /// Changes that must be written, whatever the switches say.
    demand_count: u64,
    /// That and [`crate::observe::statements::Statements::use_count`]: when a checkpoint last asked for the bytes, and when those that
    /// are durable were asked for.
    asked_at: (u64, u64),
    saved_at: (u64, u64),
}

impl Tuner {
    /// Takes in what the file has, and has checkpoints write it from now on.
    pub(crate) async fn open(self: &Arc<Self>, store: &Arc<Store>, cx: &Cx) {
        if let Ok(bytes) = store.read_checkpoint_metadata(cx, TUNING).await {
            self.restore(&bytes);
        }
        self.statements.set_clock(cx.now());
        lock(&self.progress).saved_at.1 = self.statements.use_count();
        store.set_checkpoint_metadata(self.clone());
    }

    /// A checkpoint, which takes along what was set. Of a database that is only read it lasts until that is closed. Errors: the disk's;
    /// what was set holds all the same, and the next checkpoint tries again.
    pub(crate) async fn save(db: &Inner, cx: &Cx) -> Result<()> {
        let demand = {
            let mut progress = lock(&db.tuner.progress);
            progress.demand_count += 1;
            progress.demand_count
        };
        if db.store.refuse_if_read_only().is_err() {
            return Ok(());
        }
        // One that is short of room leaves the annex out, and may make room for the next.
        for _ in 0..2 {
            db.store.checkpoint(cx).await?;
            if lock(&db.tuner.progress).saved_at.0 >= demand {
                return Ok(());
            }
        }
        Err(Error::new(SqlState::DISK_FULL, "there is no room on the disk for what self-tuning has decided"))
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut body = Vec::new();
        self.switches.load(Ordering::Relaxed).put(&mut body);
        self.state().put(&mut body);
        lock(&self.corrections).put(&mut body);
        lock(&self.index_uses).put(&mut body);
        let mut all = self.statements.list();
        all.sort_by_cached_key(|it| it.record().figures.last_seen);
        all.len().put(&mut body);
        for logged in all {
            logged.text.to_string().put(&mut body);
            logged.record().put(&mut body);
        }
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
        self.switches.store(switches, Ordering::Relaxed);
        *self.state() = state;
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
        let is_kept = Switches(self.switches.load(Ordering::Relaxed)).has(Part::Log);
        let (use_count, mut progress) = (self.statements.use_count(), lock(&self.progress));
        progress.asked_at = (progress.demand_count, use_count);
        let Progress { asked_at, saved_at, .. } = *progress;
        drop(progress);
        (asked_at.0 != saved_at.0 || is_kept && asked_at.1 != saved_at.1).then(|| self.to_bytes())
    }

    fn written(&self) {
        let mut progress = lock(&self.progress);
        progress.saved_at = progress.asked_at;
    }
}
