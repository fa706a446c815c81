//! Making and opening a data file.
//!
//! A new file is: space, then the four superblock copies, then a sync. No page is written before, so a file whose creation
//! was cut holds nothing but zero bytes beside its superblock places, and may be made again.

use super::codec::PageCodec;
use super::free_space::{Bitmap, CHUNK_UNIT_COUNT, Extent, FreeSpace, superblock_extents};
use super::history::{self, HISTORY_LIST, History};
use super::merge::TreeRoot;
use super::page::{self, PageKind};
use super::pool::Pool;
use super::size::{Demand, Resizing};
use super::superblock::{self, Chosen, PLACES, Superblock};
use super::{PageStore, PageStoreOptions, State, StoreState};
use super::{inner::InnerView, leaf::LeafView};
use crate::cipher::{Cipher, Encryption};
use crate::pages::leaf::packed::Packing;
use orrery_base::disk::{DiskErrorKind, DiskOp, DiskReply, FileId};
use orrery_base::task::lock;
use orrery_base::{AlignedBuf, Cx, Error, PagePtr, Result, SqlState, TreeId, probe};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

/// Bytes of a new file.
pub(super) const FIRST_FILE_BYTES: u64 = 1 << 20;
/// Pages the pool holds at least: a path for each of a few readers, or loading one page could throw out the next.
const POOL_PAGES_MIN: u64 = 64;

/// The least budget of a pool.
pub fn pool_budget_min(unit_bytes: usize) -> u64 {
    POOL_PAGES_MIN * unit_bytes as u64
}

/// See [`PageStore::create`].
pub async fn create(cx: &Cx, options: PageStoreOptions, state: StoreState) -> Result<Arc<PageStore>> {
    if !superblock::is_unit_bytes(options.page_unit_bytes) {
        let message = format!("a page unit of {} bytes is not possible", options.page_unit_bytes);
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let len = file_len(cx).await?.unwrap_or(0);
    if len > 0 && !is_unfinished(cx, len).await? {
        let first = superblock::read_copy(cx, PLACES[0][0]).await?;
        return Err(match Superblock::decode(&first, 0) {
            Err(superblock::CopyFault::Empty | superblock::CopyFault::Foreign) => {
                superblock::not_a_database()
            }
            _ => Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "there is a data file already"),
        });
    }
    cx.disk(DiskOp::Allocate { file: FileId::Data, len: FIRST_FILE_BYTES, fill: false }).await?;
    let file_unit_count = FIRST_FILE_BYTES / options.page_unit_bytes as u64;
    let keyring = options.encryption.as_ref().map(Encryption::new_keyring);
    let first = Superblock {
        unit_bytes: options.page_unit_bytes,
        database_id: options.database_id,
        sequence: 1,
        parent_checksum: 0,
        generation: 0,
        meta: None,
        free_space: None,
        file_unit_count,
        state,
        erased_through: 0,
        object_epoch: 0,
        has_columns: false,
        has_objects: false,
        packing: Packing::None,
        keys: None,
    }
    .signed(keyring.as_ref());
    debug_assert_eq!(
        Superblock::decode(&first.encode(), 0).as_ref(),
        Ok(&first),
        "a new database can be opened"
    );
    let second =
        Superblock { sequence: 2, parent_checksum: first.checksum(), generation: 1, ..first.clone() }
            .signed(keyring.as_ref());
    for superblock in [&first, &second] {
        for at in PLACES[superblock.generation] {
            cx.write(FileId::Data, at, AlignedBuf::from(&superblock.encode()[..])).await?;
        }
    }
    cx.sync(FileId::Data).await?;
    let live = reserved(options.page_unit_bytes, file_unit_count);
    let free = FreeSpace::new(live, None, file_unit_count);
    let cipher = keyring.map(|it| Arc::new(Cipher::new(it, 1)));
    let codec = PageCodec {
        unit_bytes: options.page_unit_bytes,
        database_id: options.database_id,
        cipher,
        object_store: None,
    };
    let chosen = Chosen { newest: second, older: Some(first), damaged: vec![] };
    Ok(store(&options, codec, chosen, free, vec![], vec![]))
}

async fn file_len(cx: &Cx) -> Result<Option<u64>> {
    match cx.disk(DiskOp::Len { file: FileId::Data }).await {
        Ok(DiskReply::Len(len)) => Ok(Some(len)),
        Ok(_) => Err(Error::internal("the driver answered another question")),
        Err(error) if error.kind == DiskErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Whether a file is what a cut creation leaves.
async fn is_unfinished(cx: &Cx, len: u64) -> Result<bool> {
    if len > FIRST_FILE_BYTES {
        return Ok(false);
    }
    let bytes = cx.read(FileId::Data, 0, len as usize).await?;
    // A small file of somebody else's is none of ours to write over: a torn copy has bytes where a copy has them.
    let in_place = |at: u64| {
        PLACES.iter().flatten().any(|place| at >= *place && superblock::has_field((at - place) as usize))
    };
    let is_empty = bytes.iter().enumerate().all(|(at, byte)| *byte == 0 || in_place(at as u64))
        && PLACES
            .iter()
            .flatten()
            .all(|&at| superblock::may_be_torn(bytes.get(at as usize..).unwrap_or_default()));
    // The space is durable before the first copy is written: a shorter file with a copy in it was cut.
    let is_empty = is_empty && (len == FIRST_FILE_BYTES || bytes.iter().all(|&byte| byte == 0));
    let is_whole = |generation: usize, at: u64| {
        let at = at as usize;
        bytes
            .get(at..at + superblock::PLACE_BYTES as usize)
            .is_some_and(|copy| Superblock::decode(copy, generation).is_ok())
    };
    let any_whole = PLACES
        .iter()
        .enumerate()
        .any(|(generation, places)| places.iter().any(|&at| is_whole(generation, at)));
    if is_empty && !any_whole {
        probe!(cx.hooks(), "pages: an unfinished creation is begun again");
    }
    Ok(is_empty && !any_whole)
}

/// See [`PageStore::open`].
pub async fn open(
    cx: &Cx,
    options: PageStoreOptions,
    take_older: bool,
) -> Result<(Arc<PageStore>, StoreState)> {
    let len = file_len(cx).await?.filter(|&len| len > 0);
    let len = len.ok_or_else(|| Error::new(SqlState::UNDEFINED_FILE, "there is no database"))?;
    let copies = superblock::read_copies(cx).await?;
    let mut chosen = match superblock::choose(&copies) {
        // The first copy ever written is torn: nothing was in the file yet.
        Err(error)
            if [SqlState::DATA_CORRUPTED, SqlState::SYSTEM_ERROR].contains(&error.code())
                && is_unfinished(cx, len).await? =>
        {
            return Err(Error::new(
                SqlState::UNDEFINED_FILE,
                "there is no database: its creation never finished",
            ));
        }
        chosen => chosen?,
    };
    if !chosen.damaged.is_empty() {
        probe!(cx.hooks(), "pages: a damaged superblock copy at open");
    }
    if chosen.older.is_none() {
        probe!(cx.hooks(), "pages: only one superblock generation at open");
    }
    let codec = chosen.unlock(options.encryption.as_ref())?;
    let last_version = chosen.newest.sequence;
    if take_older {
        let older = chosen.older.take().ok_or_else(|| Error::corrupt("there is no older superblock"))?;
        chosen.newest = older;
    }
    let newest = chosen.newest.clone();
    let unit_bytes = newest.unit_bytes;
    let file_unit_count = len / unit_bytes as u64;
    let loader = Loader { cx, codec: codec.clone(), file_unit_count };
    let (mut live, free_space_extents) = loader.free_space(&newest).await?;
    if live.end() > file_unit_count {
        let message = format!("the data file was cut: it has {file_unit_count} page units of {}", live.end());
        return Err(Error::corrupt(message));
    }
    // A clean close gives the unused tail back (`give_tail_back`).
    live.truncate(file_unit_count);
    let roots = loader.roots(&newest).await?;
    let free = match &chosen.older {
        Some(older) => {
            let mut taken = loader.taken_by_older(older, cx).await?;
            taken.truncate(file_unit_count);
            FreeSpace::new(live, Some((newest.sequence, &taken)), file_unit_count)
        }
        None => FreeSpace::new(live, None, file_unit_count),
    };
    let state = newest.state.clone();
    let found_copies = copies_of(&copies, [Some(&newest), chosen.older.as_ref()]);
    let store = store(&options, codec, chosen, free, roots, free_space_extents);
    {
        let mut state = lock(&store.state);
        (state.last_version, state.found_copies) = (last_version, found_copies);
    }
    load_history(&store, cx).await?;
    Ok((store, state))
}

/// Where these superblocks were found, and their bytes. A place that holds something older is left as it is: it may be all that the disk has.
fn copies_of(copies: &[[Vec<u8>; 2]; 2], superblocks: [Option<&Superblock>; 2]) -> Vec<(u64, AlignedBuf)> {
    let encoded: Vec<Vec<u8>> = superblocks.into_iter().flatten().map(Superblock::encode).collect();
    let places = PLACES.iter().flatten().zip(copies.iter().flatten());
    let found = places.filter(|(_, copy)| encoded.contains(copy));
    found.map(|(&at, copy)| (at, AlignedBuf::from(&copy[..]))).collect()
}

/// Reads the history's list into the newest version.
async fn load_history(store: &Arc<PageStore>, cx: &Cx) -> Result<()> {
    let current = store.current();
    let Some(root) = current.root(HISTORY_LIST) else { return Ok(()) };
    let history = Arc::new(History::decode(&history::read_rows(store, cx, root).await?)?);
    let current = Arc::new(super::TreeVersion { history, ..(*current).clone() });
    let mut state = lock(&store.state);
    state.versions = vec![Arc::downgrade(&current)];
    state.current = current;
    Ok(())
}

fn pool(options: &PageStoreOptions, unit_bytes: usize) -> Pool {
    Pool::new(options.pool_budget_bytes.max(pool_budget_min(unit_bytes)), options.huge_pages)
}

fn store(
    options: &PageStoreOptions,
    codec: PageCodec,
    Chosen { newest, older, damaged: damaged_copies }: Chosen,
    free: FreeSpace,
    roots: Vec<(TreeId, TreeRoot)>,
    free_space_extents: Vec<Extent>,
) -> Arc<PageStore> {
    let unit_bytes = newest.unit_bytes;
    assert!(
        older.as_ref().is_none_or(|it| it.generation != newest.generation),
        "the two superblocks are of different generations"
    );
    debug_assert!(roots.is_sorted_by(|a, b| a.0 < b.0), "the meta tree was checked to be in order");
    let current = Arc::new(super::TreeVersion {
        sequence: newest.sequence,
        state: newest.state.clone(),
        roots,
        meta: newest.meta,
        free_space_extents,
        history: Arc::default(),
    });
    let state = State {
        versions: vec![Arc::downgrade(&current)],
        current,
        demand: Demand::new(free.file_unit_count()),
        free,
        last_version: newest.sequence,
        newest,
        is_newest_whole: false,
        older,
        found_copies: vec![],
    };
    Arc::new(PageStore {
        pool: Arc::new(pool(options, unit_bytes)),
        unit_bytes,
        codec: PageCodec { object_store: options.object_store.clone(), ..codec },
        damaged_copies,
        state: Mutex::new(state),
        resizing: Resizing::default(),
        layouts: Default::default(),
        is_writing: AtomicBool::new(false),
        is_poisoned: AtomicBool::new(false),
        is_suspect: AtomicBool::new(false),
    })
}

/// What a file without pages has taken.
fn reserved(unit_bytes: usize, unit_count: u64) -> Bitmap {
    let mut bitmap = Bitmap::new(unit_count);
    for extent in superblock_extents(unit_bytes) {
        bitmap.set(extent);
    }
    bitmap
}

/// Reads the pages that a superblock points to directly.
pub(super) struct Loader<'c> {
    pub cx: &'c Cx,
    pub codec: PageCodec,
    /// What the file has: nothing beyond it is read.
    pub file_unit_count: u64,
}

impl Loader<'_> {
    /// A verified page.
    pub async fn page(&self, ptr: &PagePtr) -> Result<AlignedBuf> {
        let mut page = self.codec.read_stored(self.cx, ptr, self.file_unit_count).await?;
        self.codec.decode(self.cx, &mut page, ptr)?;
        Ok(page)
    }

    /// Errors: XX001, disk errors.
    pub async fn page_of_kind(&self, ptr: &PagePtr, kind: PageKind) -> Result<AlignedBuf> {
        let page = self.page(ptr).await?;
        if page::kind_byte(&page) != kind as u8 {
            return Err(page::wrong_kind(ptr, &page));
        }
        Ok(page)
    }

    /// A superblock's bitmap, and the extents of its pages.
    pub async fn free_space(&self, superblock: &Superblock) -> Result<(Bitmap, Vec<Extent>)> {
        // What the superblock says of the file's size may be damage; what is beyond the end of the file is not kept anyway.
        let mut bitmap =
            reserved(self.codec.unit_bytes, superblock.file_unit_count.min(self.file_unit_count));
        let Some(root) = superblock.free_space else { return Ok((bitmap, vec![])) };
        let page = self.page_of_kind(&root, PageKind::FreeSpaceRoot).await?;
        let payload = page::payload(&page);
        if payload.len() < 8 || !(payload.len() - 8).is_multiple_of(page::PTR_BYTES) {
            return Err(page::damaged(&root, "its list of parts is cut".into()));
        }
        let unit_count = page::u64_at(payload, 0);
        let mut extents = vec![Extent::of(&root)];
        let chunks = &payload[8..];
        if (chunks.len() / page::PTR_BYTES) as u64 != unit_count.div_ceil(CHUNK_UNIT_COUNT) {
            return Err(page::damaged(&root, "its list of parts has another length than the file".into()));
        }
        if unit_count > superblock.file_unit_count {
            return Err(page::damaged(&root, format!("it covers {unit_count} units, more than the file")));
        }
        bitmap.grow(unit_count);
        for (index, bytes) in chunks.chunks(page::PTR_BYTES).enumerate() {
            let ptr = page::decode_ptr(bytes);
            let chunk = self.page_of_kind(&ptr, PageKind::FreeSpace).await?;
            if !bitmap.load_chunk(index as u64, page::payload(&chunk)) {
                return Err(page::damaged(&ptr, "it covers more than the file".into()));
            }
            extents.push(Extent::of(&ptr));
        }
        Ok((bitmap, extents))
    }

    /// Like `free_space` for the older generation, which must not be overwritten (I4) even when its own bitmap is
    /// damaged: then everything it may reach counts as taken.
    async fn taken_by_older(&self, older: &Superblock, cx: &Cx) -> Result<Bitmap> {
        match self.free_space(older).await {
            Ok((bitmap, _)) => Ok(bitmap),
            Err(error) if error.code() == SqlState::DATA_CORRUPTED => {
                probe!(cx.hooks(), "pages: the older generation's bitmap is damaged");
                let count = older.file_unit_count.min(self.file_unit_count);
                let mut all = Bitmap::new(count);
                all.set(Extent { start: 0, count });
                Ok(all)
            }
            Err(error) => Err(error),
        }
    }

    /// Decodes the meta tree.
    pub async fn roots(&self, superblock: &Superblock) -> Result<Vec<(TreeId, TreeRoot)>> {
        let Some(meta) = superblock.meta else { return Ok(vec![]) };
        let mut roots: Vec<(TreeId, TreeRoot)> = Vec::new();
        let mut stack = vec![(meta.ptr, meta.height)];
        let mut page_count = 0;
        while let Some((ptr, height)) = stack.pop() {
            page_count += 1;
            if page_count > self.file_unit_count {
                return Err(page::damaged(&ptr, "the meta tree has more pages than the file".into()));
            }
            if height == 0 {
                return Err(page::damaged(&ptr, "the meta tree has no such level".into()));
            }
            let kind = if height == 1 { PageKind::RowLeaf } else { PageKind::Inner };
            let page = self.page_of_kind(&ptr, kind).await?;
            if height > 1 {
                let inner = InnerView::new(&page);
                stack.extend((0..inner.len()).rev().map(|index| (inner.child(index), height - 1)));
                continue;
            }
            let leaf = LeafView::new(&page);
            for row in 0..leaf.len() {
                let mut key = Vec::with_capacity(4);
                leaf.key_into(row, &mut key);
                let tree = key.try_into().map(|key| TreeId(u32::from_be_bytes(key)));
                match (tree, TreeRoot::decode(leaf.raw_value(row).0)) {
                    (Ok(tree), Some(root)) => roots.push((tree, root)),
                    _ => return Err(page::damaged(&ptr, format!("entry {row} is no tree root"))),
                }
            }
        }
        match roots.len() as u64 == meta.entry_count && roots.is_sorted_by(|one, other| one.0 < other.0) {
            true => Ok(roots),
            false => Err(Error::corrupt("the meta tree is not what the superblock says")),
        }
    }
}
