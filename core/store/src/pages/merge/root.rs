//! What the meta tree keeps of a tree, and freeing a whole tree.

use crate::pages::inner::InnerView;
use crate::pages::leaf::Leaf;
use crate::pages::page::{self, PTR_BYTES};
use crate::pages::superblock::MetaRoot;
use crate::pages::writer::PageWriter;
use orrery_base::{Error, PagePtr, Result, Timestamp};

/// A tree's root and counts, as the meta tree keeps them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TreeRoot {
    /// Its root page.
    pub ptr: PagePtr,
    /// Its levels; 1: the root is a leaf.
    pub height: u32,
    pub entry_count: u64,
    /// Units of its pages and long values.
    pub unit_count: u64,
    /// Units of its long values.
    pub overflow_unit_count: u64,
    /// Units of its column leaves.
    pub column_unit_count: u32,
    /// Not below any row's timestamp.
    pub timestamp_max: Timestamp,
}

/// Bytes of an encoded root.
pub const ROOT_BYTES: usize = 64;

impl TreeRoot {
    /// The value in the meta tree, little-endian: pointer 24, levels u32, units of column leaves u32, rows u64, units u64, overflow
    /// units u64, newest timestamp u64.
    pub fn encode(&self) -> [u8; ROOT_BYTES] {
        let mut bytes = [0; ROOT_BYTES];
        bytes[..PTR_BYTES].copy_from_slice(&page::encode_ptr(&self.ptr));
        bytes[24..28].copy_from_slice(&self.height.to_le_bytes());
        bytes[28..32].copy_from_slice(&self.column_unit_count.to_le_bytes());
        let numbers = [self.entry_count, self.unit_count, self.overflow_unit_count, self.timestamp_max.0];
        for (index, number) in numbers.into_iter().enumerate() {
            bytes[32 + index * 8..40 + index * 8].copy_from_slice(&number.to_le_bytes());
        }
        debug_assert_eq!(TreeRoot::decode(&bytes), Some(*self), "a reader finds the root that was written");
        bytes
    }

    /// Reads a value of the meta tree.
    pub fn decode(bytes: &[u8]) -> Option<TreeRoot> {
        let bytes: &[u8; ROOT_BYTES] = bytes.try_into().ok()?;
        Some(TreeRoot {
            ptr: page::decode_ptr(bytes),
            height: page::u32_at(bytes, 24),
            entry_count: page::u64_at(bytes, 32),
            unit_count: page::u64_at(bytes, 40),
            overflow_unit_count: page::u64_at(bytes, 48),
            column_unit_count: page::u32_at(bytes, 28),
            timestamp_max: Timestamp(page::u64_at(bytes, 56)),
        })
    }
}

impl MetaRoot {
    /// As that of any tree.
    pub fn root(self) -> TreeRoot {
        let MetaRoot { ptr, height, entry_count, unit_count } = self;
        TreeRoot {
            ptr,
            height,
            entry_count,
            unit_count,
            overflow_unit_count: 0,
            column_unit_count: 0,
            timestamp_max: Timestamp::ZERO,
        }
    }
}

/// Frees all pages of a dropped tree. Leaves are read only when long values hang from them.
pub async fn free_tree(writer: &mut PageWriter<'_>, root: TreeRoot) -> Result<()> {
    // A sweep removes its object.
    if crate::pages::objects::is_remote(&root.ptr) {
        return Ok(());
    }
    let store = writer.store();
    let mut stack = vec![(root.ptr, root.height - 1)];
    let mut unit_count = 0;
    while let Some((ptr, level)) = stack.pop() {
        writer.free(&ptr);
        unit_count += u64::from(ptr.unit_count);
        if level == 0 && root.overflow_unit_count == 0 {
            continue;
        }
        let page = store.read_page(writer.cx(), &ptr).await?;
        writer.cx().charge(page.len()).await?;
        if !page::is_at_level(&page, level) {
            return Err(page::wrong_kind(&ptr, &page));
        }
        if level > 0 {
            let view = InnerView::new(&page);
            stack.extend((0..view.len()).map(|index| (view.child(index), level - 1)));
            continue;
        }
        for (_, ptr, _) in Leaf::at(&ptr, &page)?.long_values() {
            unit_count += u64::from(ptr.unit_count);
            writer.free(&ptr);
        }
    }
    match unit_count == root.unit_count {
        true => Ok(()),
        false => Err(Error::corrupt(format!(
            "a dropped tree has {unit_count} units, its root says {}",
            root.unit_count
        ))),
    }
}
