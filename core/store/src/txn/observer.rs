//! Shows the keys of a sampled transaction to the engine.

use super::Txn;
use crate::commit::Access;
use orrery_base::TreeId;
use orrery_base::kv::KeyRange;

/// Hears of a transaction's reads and writes, and is dropped with it.
pub trait KeyObserver: Send + Sync {
    fn key(&self, tree: TreeId, key: &[u8], is_write: bool);
    fn range(&self, tree: TreeId, range: &KeyRange, is_write: bool);
}

impl Txn {
    /// The first observer stays.
    pub fn set_observer(&self, make: impl FnOnce() -> Box<dyn KeyObserver>) {
        self.observer.get_or_init(make);
    }

    #[inline]
    pub(super) fn observe(&self, what: &Access<'_>, is_write: bool) {
        match (self.observer.get(), what) {
            (Some(observer), Access::Key(tree, key)) => observer.key(*tree, key, is_write),
            (Some(observer), Access::Range(tree, range)) => observer.range(*tree, range, is_write),
            _ => {}
        }
    }
}
