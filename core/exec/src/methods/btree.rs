//! The B-tree method: one key for each row. Its scans are ordered, so the planner and both executors read it directly.

use super::{Entry, IndexAccess, IndexMethod, Tally};
use crate::entries::{delete_entry, put_entry, stored_entry};
use orrery_base::Result;
use orrery_types::catalog::{Index, Table};
use orrery_types::datum::Datum;
use orrery_types::encode;

pub(super) struct BTree;

impl IndexMethod for BTree {
    fn entry(&self, table: &Table, index: &Index, row: &[Datum], row_key: &[u8]) -> Result<Entry> {
        let mut bytes = Vec::new();
        encode::index_key(table, index, row, row_key, &mut bytes).map(|is_unique| Entry { bytes, is_unique })
    }

    fn locks_rows(&self) -> bool {
        false
    }

    fn replace(&self, at: IndexAccess<'_>, old: &[u8], new: &[u8], row_key: &[u8]) -> Result<()> {
        delete_entry(at.txn, at.tree(), old)?;
        put_entry(at.txn, at.tree(), new, row_key)
    }

    fn expect(&self, entry: &[u8], row_key: &[u8], tally: &mut Tally) -> Option<(Vec<u8>, Vec<u8>)> {
        tally.count += 1;
        let (key, value) = stored_entry(entry, row_key);
        Some((key.into_owned(), value.into_owned()))
    }
}
