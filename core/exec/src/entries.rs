//! Writing index entries. An empty key stands for the entry that a row does not have in a sparse index
//! ([`orrery_types::encode::entry_key`]).

use orrery_base::kv::Transaction;
use orrery_base::{Result, TreeId};

pub(crate) fn put_entry(txn: &dyn Transaction, tree: TreeId, key: &[u8], row_key: &[u8]) -> Result<()> {
    if key.is_empty() { Ok(()) } else { txn.put(tree, key, row_key) }
}

pub(crate) fn delete_entry(txn: &dyn Transaction, tree: TreeId, key: &[u8]) -> Result<()> {
    if key.is_empty() { Ok(()) } else { txn.delete(tree, key) }
}
