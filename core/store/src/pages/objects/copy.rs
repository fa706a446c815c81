//! Copies a tree page by page, between the data file and objects. A page follows those that it points to, and changes only in its
//! pointers and its own address.

use super::Move;
use super::address::{ObjectId, byte_range};
use super::client::PART_BYTES;
use crate::pages::leaf::{Leaf, LeafView};
use crate::pages::merge::TreeRoot;
use crate::pages::page::{self, PTR_BYTES, PageKind};
use crate::pages::writer::PageWriter;
use crate::pages::{PageStore, Rewrite, TreeVersion, inner::InnerView};
use orrery_base::{AlignedBuf, Cx, Error, PagePtr, Result, SqlState, TreeId, probe};
use orrery_cipher::Sealer;
use std::collections::VecDeque;

/// An object is read in blocks of this size.
const BLOCK_BYTES: u64 = PART_BYTES / 4;
/// The walk reads a page before those that precede it, so it needs a block for each level.
const BLOCK_COUNT_MAX: usize = 4;

impl PageStore {
    /// Copies a tree into a new object, beside checkpoints. The result holds only while the tree is unchanged.
    /// Errors: 58030, 57014, XX001, and those of `may_go_on`.
    pub(crate) async fn upload(
        &self,
        cx: &Cx,
        (version, tree): (&TreeVersion, TreeId),
        (id, sealer): (ObjectId, Option<Sealer>),
        may_go_on: &(dyn Fn() -> Result<()> + Sync),
    ) -> Result<Rewrite> {
        let root = *version.root(tree).expect("only a tree with rows is uploaded");
        if root.unit_count > u32::MAX.into() {
            return Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                "the table is too large for one object",
            ));
        }
        let mut upload = Upload { store: self, cx, id, sealer, may_go_on, part: Vec::new(), part_count: 0 };
        let root = copy_tree(self, cx, root, &mut upload).await?;
        upload.flush().await?;
        Ok(Rewrite { moved: Some((tree, Move::ToObject(root))), ..Rewrite::default() })
    }
}

/// Copies a remote tree into the data file, where it can be read at once.
pub async fn download(writer: &mut PageWriter<'_>, root: TreeRoot) -> Result<TreeRoot> {
    probe!(writer.cx().hooks(), "tiers: a tree is downloaded");
    let was_pooled = std::mem::replace(&mut writer.is_pooled, false);
    let root = copy_tree(writer.store(), writer.cx(), root, writer).await?;
    writer.is_pooled = was_pooled;
    writer.finish().await.map(|()| root)
}

/// Checks every page of a tree against its pointer.
pub(super) async fn verify(store: &PageStore, cx: &Cx, root: TreeRoot) -> Result<()> {
    copy_tree(store, cx, root, &mut Discard).await.map(drop)
}

trait Target {
    /// Stores the page that was at `old`, and returns where it is now.
    fn store_page(&mut self, old: PagePtr, page: AlignedBuf) -> impl Future<Output = Result<PagePtr>> + Send;
}

struct Discard;

impl Target for Discard {
    async fn store_page(&mut self, old: PagePtr, _: AlignedBuf) -> Result<PagePtr> {
        Ok(old)
    }
}

impl Target for PageWriter<'_> {
    async fn store_page(&mut self, _: PagePtr, page: AlignedBuf) -> Result<PagePtr> {
        self.write_copy(page).await
    }
}

struct Upload<'a> {
    store: &'a PageStore,
    cx: &'a Cx,
    id: ObjectId,
    sealer: Option<Sealer>,
    may_go_on: &'a (dyn Fn() -> Result<()> + Sync),
    part: Vec<u8>,
    part_count: u64,
}

impl Upload<'_> {
    async fn flush(&mut self) -> Result<()> {
        (self.may_go_on)()?;
        self.store.objects().put_part(self.id, self.part_count, std::mem::take(&mut self.part)).await?;
        self.part_count += 1;
        Ok(())
    }
}

impl Target for Upload<'_> {
    async fn store_page(&mut self, old: PagePtr, mut page: AlignedBuf) -> Result<PagePtr> {
        let unit_bytes = self.store.unit_bytes;
        let first = (self.part_count * PART_BYTES + self.part.len() as u64) / unit_bytes as u64;
        let ptr = page::finish(&mut page, self.id.page_no(first as u32), old.unit_count, self.id.0);
        self.store.codec.encode(self.cx, &mut self.sealer, &mut page);
        for unit in page.chunks(unit_bytes) {
            if self.part.len() as u64 == PART_BYTES {
                self.flush().await?;
            }
            self.part.extend_from_slice(unit);
        }
        Ok(ptr)
    }
}

/// A page on the path of the walk.
struct Open {
    ptr: PagePtr,
    page: AlignedBuf,
    /// The offsets of the pointers that are still the old ones.
    pending: VecDeque<usize>,
}

async fn copy_tree(store: &PageStore, cx: &Cx, root: TreeRoot, target: &mut impl Target) -> Result<TreeRoot> {
    let mut source = Source { store, cx, blocks: VecDeque::new() };
    let level_at = |depth: usize| root.height.checked_sub(depth as u32 + 1);
    let (mut path, mut unit_count) = (vec![source.open(root.ptr, level_at(0)).await?], 0);
    while let Some(open) = path.pop().filter(|_| unit_count < root.unit_count) {
        if let Some(&at) = open.pending.front() {
            let child = source.open(page::decode_ptr(&open.page[at..]), level_at(path.len() + 1)).await?;
            path.extend([open, child]);
            continue;
        }
        cx.charge(open.page.len()).await?;
        let ptr = target.store_page(open.ptr, open.page).await?;
        unit_count += u64::from(ptr.unit_count);
        if let Some(parent) = path.last_mut() {
            let at = parent.pending.pop_front().expect("it led to this page");
            parent.page[at..at + PTR_BYTES].copy_from_slice(&page::encode_ptr(&ptr));
        } else if unit_count == root.unit_count {
            return Ok(TreeRoot { ptr, ..root });
        }
    }
    Err(Error::corrupt(format!("a tree does not have the {} units that its root says", root.unit_count)))
}

/// Reads pages in their stored form, without bringing them into the pool.
struct Source<'a> {
    store: &'a PageStore,
    cx: &'a Cx,
    /// By their offsets, the one used last at the end.
    blocks: VecDeque<(u64, AlignedBuf)>,
}

impl Source<'_> {
    /// A long value has no level.
    async fn open(&mut self, ptr: PagePtr, level: Option<u32>) -> Result<Open> {
        let mut page = match ObjectId::of(&ptr) {
            Some(id) => self.read_remote(id, &ptr).await?,
            None => self.store.codec.read_stored(self.cx, &ptr, self.store.file_unit_count()).await?,
        };
        self.store.codec.verify(self.cx, &mut page, &ptr)?;
        let is_long_value = page::kind_byte(&page) == PageKind::Overflow as u8;
        if !level.map_or(is_long_value, |it| page::is_at_level(&page, it)) {
            return Err(page::wrong_kind(&ptr, &page));
        }
        Ok(Open { ptr, pending: pointer_offsets(&page), page })
    }

    async fn read_remote(&mut self, id: ObjectId, ptr: &PagePtr) -> Result<AlignedBuf> {
        let (range, mut page) = (byte_range(ptr, self.store.unit_bytes), AlignedBuf::default());
        for start in (range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES)).map(|it| it * BLOCK_BYTES) {
            let known = self.blocks.iter().position(|it| it.0 == start);
            let block = match known.and_then(|at| self.blocks.remove(at)) {
                Some((_, block)) => block,
                None => self.store.objects().read(self.cx, id, start..start + BLOCK_BYTES).await?,
            };
            let within = |at: u64| at.saturating_sub(start).min(block.len() as u64) as usize;
            page.extend_from_slice(&block[within(range.start)..within(range.end)]);
            if self.blocks.len() == BLOCK_COUNT_MAX {
                self.blocks.pop_front();
            }
            self.blocks.push_back((start, block));
        }
        Ok(page)
    }
}

/// Where a page has pointers to others, in key order.
pub fn pointer_offsets(page: &[u8]) -> VecDeque<usize> {
    match page::kind_byte(page) {
        kind if kind == PageKind::RowLeaf as u8 => {
            let rows = LeafView::new(page);
            Leaf::Rows(rows)
                .long_values()
                .map(|it| rows.raw_value(it.0).0.as_ptr().addr() - page.as_ptr().addr())
                .collect()
        }
        kind if kind == PageKind::Inner as u8 => {
            let inner = InnerView::new(page);
            (0..inner.len()).map(|it| inner.child_offset(it)).collect()
        }
        _ => VecDeque::new(),
    }
}
