//! Reads the leaves of a spilled tree as they are stored, for the log and for the checkpoint that adopts them.

use super::inner::InnerView;
use super::leaf::{Leaf, packed};
use super::{LoneTree, PageStore, page};
use crate::log::format::Operation;
use crate::pages::leaf::packed::Packing;
use orrery_base::{AlignedBuf, Cx, PagePtr, Result, TreeId};

impl LoneTree {
    /// Whether it has column leaves, and all of its values are in its leaves.
    pub(crate) fn is_columnar(&self) -> bool {
        self.root.column_unit_count > 0 && self.root.overflow_unit_count == 0
    }

    /// Its leaves in key order. Errors: XX001, disk errors.
    pub(crate) async fn leaves(&self, store: &PageStore, cx: &Cx) -> Result<Vec<PagePtr>> {
        let mut ptrs = vec![self.root.ptr];
        for level in (1..self.root.height).rev() {
            for ptr in std::mem::take(&mut ptrs) {
                let page = store.read_page(cx, &ptr).await?;
                if !page::is_at_level(&page, level) {
                    return Err(page::wrong_kind(&ptr, &page));
                }
                let inner = InnerView::new(&page);
                ptrs.extend((0..inner.len()).map(|it| inner.child(it)));
            }
        }
        Ok(ptrs)
    }
}

impl PageStore {
    /// A verified page from the disk. A packed leaf stays packed. Errors: XX001, disk errors.
    pub(super) async fn read_stored_page(&self, cx: &Cx, ptr: &PagePtr) -> Result<AlignedBuf> {
        let mut page = self.codec.read_stored(cx, ptr, self.file_unit_count()).await?;
        self.codec.verify(cx, &mut page, ptr).inspect_err(|_| self.set_suspect(true))?;
        Ok(page)
    }

    /// Gives the operations that put the rows of a leaf without long values. Errors: XX001, disk errors.
    pub(crate) async fn leaf_operations(
        &self,
        cx: &Cx,
        ptr: &PagePtr,
        mut each: impl FnMut(Operation<'_>),
    ) -> Result<()> {
        let page = self.read_stored_page(cx, ptr).await?;
        let tree = TreeId(page::tree_id(&page));
        if packed::packing(&page) == Packing::Whole {
            each(Operation::PutBlock { tree, packed: page::payload(&page) });
            return Ok(());
        }
        // Followers and archives read the log, so it has the form that all releases know.
        let page = packed::unpacked(&page, ptr)?.unwrap_or(page);
        match Leaf::at(ptr, &page)? {
            Leaf::Columns(leaf) => {
                each(Operation::PutBlock { tree, packed: &orrery_column::pack(leaf.block) })
            }
            leaf @ Leaf::Rows(rows) => {
                for row in 0..rows.len() {
                    let (value, is_long) = rows.raw_value(row);
                    assert!(!is_long, "the log has values, not pointers to them");
                    each(Operation::Put { tree, key: &leaf.key(row), value });
                }
            }
        }
        Ok(())
    }
}
