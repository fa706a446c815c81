//! What was learned, in the file: the annex of checkpoints ([`orrery_store::Annex`]), in the tree [`TUNING`].
//!
//! | bytes | field |
//! |---|---|
//! | 0 | version: 1 |
//! | 1–8 | XXH3 of all that follows, little-endian |
//! | 9… | the switches; [`State`]; the corrections; the uses of indexes; a list of statements, each its text and its [`Record`], the least recently seen first |
//!
//! The fields are those of each type's `stored!` ([`orrery_learn::codec`]). All of it can be learned again: bytes of another version, or
//! damaged ones, are passed over.

use super::switches::{Part, Switches};
use super::{State, Tuner};
use crate::observe::statements::Record;
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::{Cx, TreeId};
use orrery_learn::codec::Stored;
use orrery_store::{Annex, Store};
use orrery_types::catalog::trees::TUNING;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const VERSION: u8 = 1;
/// In place of a count of uses: the next checkpoint writes, whatever the switches say.
const FORCED: u64 = u64::MAX;

impl Tuner {
    /// Takes in what the file has, and has checkpoints write it from now on.
    pub(crate) async fn open(self: &Arc<Self>, store: &Arc<Store>, cx: &Cx) {
        if let Ok(bytes) = store.read_annex(cx, TUNING).await {
            self.restore(&bytes);
        }
        self.statements.set_clock(cx.now());
        self.saved_at.store(self.statements.use_count(), Ordering::Relaxed);
        store.set_annex(self.clone());
    }

    pub(super) fn must_save(&self) {
        self.saved_at.store(FORCED, Ordering::Relaxed);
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

impl Annex for Tuner {
    fn tree(&self) -> TreeId {
        TUNING
    }

    fn changed_bytes(&self) -> Option<Vec<u8>> {
        let (saved_at, count) = (self.saved_at.load(Ordering::Relaxed), self.statements.use_count());
        let is_kept = Switches(self.switches.load(Ordering::Relaxed)).has(Part::Log);
        self.asked_at.store(count, Ordering::Relaxed);
        (saved_at == FORCED || is_kept && saved_at != count).then(|| self.to_bytes())
    }

    fn written(&self) {
        self.saved_at.store(self.asked_at.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}
