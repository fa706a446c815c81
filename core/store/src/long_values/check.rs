//! Finds the parts that no row refers to. Reading the rows checks the other half of LVAL1.

use orrery_base::kv::{Flow, KeyRange, Lookup, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::long_values::ColumnSet;
use orrery_base::{Cx, Result, TreeId};
use orrery_column::long_values::Head;

use super::PartKey;
use crate::Txn;

impl Txn {
    /// Calls `each` with the tree and the key of every such part in the snapshot. Errors: XX001, the disk's, those of `each`.
    pub async fn find_orphaned_parts(
        &self,
        cx: &Cx,
        table: TreeId,
        each: &mut (dyn FnMut(TreeId, &[u8]) -> Result<()> + Send),
    ) -> Result<()> {
        let Some(tree) = table.long_values() else { return Ok(()) };
        let mut scan = self.scan_here(tree, KeyRange::all(), ReadMode::Snapshot, false)?;
        let mut has_more = true;
        while has_more {
            let mut batch = Keys::default();
            has_more = scan.next_batch(cx, &mut batch).await?;
            for key in &batch.keys {
                if !self.is_referenced(cx, table, key).await? {
                    each(tree, key)?;
                }
            }
            if self.needs_spill() {
                self.spill_writes(cx).await?;
            }
        }
        Ok(())
    }

    async fn is_referenced(&self, cx: &Cx, table: TreeId, key: &[u8]) -> Result<bool> {
        let Some(part) = PartKey::decode(key) else { return Ok(false) };
        let mut is_referenced = false;
        let mut look = |stored: &[u8]| {
            let mut references =
                Head::of(stored).into_iter().flat_map(|head| head.references(ColumnSet::ALL));
            is_referenced = references
                .any(|reference| reference.ordinal == part.ordinal && part.number < reference.part_count());
        };
        while let Lookup::Missing(page) = self.read_stored(table, part.row, ReadMode::Snapshot, &mut look)? {
            self.load(cx, page).await?;
        }
        Ok(is_referenced)
    }
}

#[derive(Default)]
struct Keys {
    keys: Vec<Vec<u8>>,
}

impl RowSink for Keys {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.keys.extend(rows.iter().map(|row| [row.key_prefix, row.key_suffix].concat()));
        Ok(Flow::Full)
    }
}
