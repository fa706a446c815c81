//! Counts of the members of large sorted sets, by which a rank takes logarithmic time.
//!
//! They are kept in memory, since SQL may change scores and would leave a table of counts wrong. They belong to the queue's running
//! transaction (REDIS1), which adjusts them as it writes.
//!
//! - COUNTS1: they are used only while the queue's commits are the only ones to `redis.sorted_sets` since they were made, and only where
//!   all roles see the same rows and no trigger changes any.

mod blocks;

pub(crate) use blocks::{Blocks, Point};

use crate::DbKey;
use orrery_base::time::Micros;
use orrery_base::{Timestamp, TreeId};
use orrery_engine::{Session, TreeWatch};
use orrery_types::catalog::Catalog;
use orrery_types::names::stored_in;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// Beyond so many blocks, which stand for some hundred members each, all sets are forgotten.
const BLOCK_COUNT_MAX: usize = 1 << 18;
/// After another writer has made the counts useless, none are made for this time. Making them costs more than one rank without them.
const DISTURBED_MICROS: Micros = 1_000_000;

#[derive(Default)]
pub(crate) struct Counts {
    watched: Option<Watched>,
    sets: BTreeMap<DbKey, Blocks>,
    /// The running transaction has changed them, or made some from rows that it may have changed.
    is_uncommitted: bool,
    pub(crate) may_count_from: Micros,
    /// The last catalog that was looked at, and the table's tree if that allows counts.
    checked: (Weak<Catalog>, Option<TreeId>),
}

struct Watched {
    tree: TreeId,
    watch: Arc<TreeWatch>,
    /// The last write that the counts include.
    through: Timestamp,
}

impl Counts {
    /// Must precede the transaction's snapshot.
    pub(crate) fn begin(&mut self, session: &Session, catalog: &Arc<Catalog>, now: Micros) {
        if self.checked.0.as_ptr() != Arc::as_ptr(catalog) {
            self.checked = (Arc::downgrade(catalog), plain_tree(catalog));
        }
        let (_, tree) = self.checked;
        if self.is_valid() && self.watched.as_ref().map(|watched| watched.tree) == tree {
            return;
        }
        if !std::mem::take(&mut self.sets).is_empty() {
            self.may_count_from = now + DISTURBED_MICROS;
        }
        self.watched = tree.map(|tree| {
            let watch = session.watch_tree(tree);
            Watched { tree, through: watch.written_at(), watch }
        });
    }

    /// `committed_at` is `None` if the transaction has failed, or may have.
    pub(crate) fn end(&mut self, committed_at: Option<Timestamp>) {
        match (committed_at, &mut self.watched) {
            (Some(at), Some(watched)) if watched.watch.has_only(at, watched.through) => watched.through = at,
            (None, _) if self.is_uncommitted => self.sets.clear(),
            _ => {}
        }
        self.is_uncommitted = false;
    }

    /// COUNTS1. It must hold after the statements whose results are combined with the counts.
    pub(crate) fn is_valid(&self) -> bool {
        self.watched.as_ref().is_some_and(|watched| watched.watch.written_at() == watched.through)
    }

    pub(crate) fn has(&self, key: &DbKey) -> bool {
        self.sets.contains_key(key)
    }

    /// Takes a set's counts out, so that statements can run while they are in use.
    pub(crate) fn take(&mut self, key: &DbKey) -> Option<Blocks> {
        self.sets.remove(key)
    }

    pub(crate) fn put(&mut self, key: DbKey, blocks: Blocks, is_new: bool) {
        if is_new && self.sets.values().map(Blocks::len).sum::<usize>() > BLOCK_COUNT_MAX {
            self.sets.clear();
        }
        self.is_uncommitted = true;
        self.sets.insert(key, blocks);
    }

    /// The counts that a write to this set must adjust.
    pub(crate) fn of_written_set(&mut self, key: &DbKey) -> Option<&mut Blocks> {
        self.sets.get_mut(key).inspect(|_| self.is_uncommitted = true)
    }

    pub(crate) fn clear(&mut self) {
        self.sets.clear();
    }
}

fn plain_tree(catalog: &Catalog) -> Option<TreeId> {
    let schema = catalog.schema("redis")?;
    let table = catalog.table(&stored_in(schema, "sorted_sets"))?;
    let is_ours = |id| {
        catalog.relation_name(id).is_some_and(|name| orrery_types::names::schema_of(name) == Some(schema))
    };
    let has_triggers = catalog.triggers().any(|(id, _)| is_ours(id));
    (!has_triggers && !catalog.access.of(table.id.0).row_security && table.foreign_keys.is_empty())
        .then_some(table.tree)
}
