//! Newer entries over older ones: the patches that a scan lays over tree leaves, and the run that a checkpoint merges
//! into the trees.
//!
//! Sources are ranked, newest first; of several entries for one key the first rank counts. They are read in chunks
//! that are copied out, so no lock is held between chunks, and a chunk of one source never outruns the others: entries
//! count only up to the nearest end of an unfinished source.
//!
//! What a large transaction spilled is read from pages, through a [`MergeInput`] each. A page that is missing is an answer, as everywhere:
//! whoever reads loads it and asks again; what the other inputs have read stays.

mod ranges;
mod runs;

pub use runs::{AdoptedRun, MergedRun};

use super::frozen::FrozenWrites;
use super::spill::{MergeInput, SpilledPiece, Undone, visible_version};
use super::view::Layer;
use super::write_set::WriteSet;
use super::{KeyBounds, Version, bounds_of};
use crate::pages::{LongValue, PageStore, Pin};
use crate::range_tombstone::{RangeTombstone, deletions};
use orrery_base::kv::KeyRange;
use orrery_base::{PagePtr, Result, Timestamp, TreeId};
use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::Arc;

/// Entries of a source's first chunk; later chunks grow to [`CHUNK_COUNT_MAX`].
const CHUNK_COUNT_MIN: usize = 32;
const CHUNK_COUNT_MAX: usize = 1024;
const CHUNK_BYTES_MAX: usize = 1 << 20;
const TOMBSTONE: usize = usize::MAX;

#[derive(Clone, Copy, Debug)]
struct Patch {
    key_at: usize,
    key_len: usize,
    value_len: usize,
    timestamp: Timestamp,
    rank: usize,
    has_older: bool,
}

/// A sorted window of newer entries over a range of one tree.
pub struct Patches {
    tree: TreeId,
    range: KeyRange,
    reverse: bool,
    at: Timestamp,
    bytes: Vec<u8>,
    items: Vec<Patch>,
    next: usize,
    chunk_count: usize,
    /// Entries of the first window, and of the first one after a gap.
    first_chunk_count: usize,
    is_last: bool,
    /// The pieces among the sources, newest first.
    inputs: Vec<MergeInput>,
    /// Versions from inputs that newer ones of the window hide, in order.
    hidden: Vec<Patch>,
    /// Whether [`Patches::replaced`] will be asked.
    wants_older: bool,
    /// A long value read for an input.
    long: Option<LongValue>,
    /// The range tombstones of the sources, newest first.
    tombstones: Vec<RangeTombstone>,
}

/// What patches are read from, newest first.
#[derive(Clone, Copy)]
pub struct Sources<'a> {
    /// The own write set, with the number below which its writes count.
    pub own: Option<(&'a WriteSet, u32)>,
    /// The layers.
    pub layers: &'a [Arc<Layer>],
}

impl Patches {
    /// The entries of a range at `at`. Nothing is read yet.
    pub fn new(tree: TreeId, range: KeyRange, reverse: bool, at: Timestamp) -> Self {
        Patches {
            tree,
            range,
            reverse,
            at,
            bytes: Vec::new(),
            items: Vec::new(),
            next: 0,
            chunk_count: CHUNK_COUNT_MIN,
            first_chunk_count: CHUNK_COUNT_MIN,
            is_last: false,
            inputs: Vec::new(),
            hidden: Vec::new(),
            wants_older: false,
            long: None,
            tombstones: Vec::new(),
        }
    }

    #[must_use]
    pub fn with_older_versions(self) -> Self {
        Patches { wants_older: true, ..self }
    }

    /// Begins again with the keys that begin with `prefix`.
    pub fn restart(&mut self, prefix: &[u8]) {
        self.range.set_prefix(prefix);
        self.bytes.clear();
        self.items.clear();
        self.inputs.clear();
        self.hidden.clear();
        (self.next, self.chunk_count, self.is_last, self.long) = (0, self.first_chunk_count, false, None);
    }

    /// The tree.
    pub fn tree(&self) -> TreeId {
        self.tree
    }

    /// Whether it goes backwards.
    pub fn is_reverse(&self) -> bool {
        self.reverse
    }

    /// Whether the window is used up and another must be read by [`Patches::refill`].
    #[inline]
    pub fn wants_refill(&self) -> bool {
        self.next == self.items.len() && !self.is_last
    }

    /// The index of the next entry; `None` when the window is used up.
    #[inline]
    pub fn peek(&self) -> Option<usize> {
        (self.next < self.items.len()).then_some(self.next)
    }

    /// The entry after `index` in the window.
    #[inline]
    pub fn after(&self, index: usize) -> Option<usize> {
        (index + 1 < self.items.len()).then_some(index + 1)
    }

    /// The first and the last key of the window when it is used up and more may come; `None`: not yet, or range tombstones are read.
    pub fn used_up(&self) -> Option<(&[u8], &[u8])> {
        let is_used_up = self.wants_refill() && !self.items.is_empty() && self.tombstones.is_empty();
        is_used_up.then(|| (self.key(0), self.key(self.items.len() - 1)))
    }

    /// Goes on after `key`, in scan direction, when the window is used up.
    pub fn continue_after(&mut self, key: &[u8]) {
        debug_assert!(self.wants_refill(), "a gap is skipped only at the end of a window");
        // The next window opens them again, after the gap.
        self.inputs.clear();
        self.items.clear();
        (self.next, self.chunk_count) = (0, self.first_chunk_count);
        let from = Bound::Excluded(key.to_vec());
        if self.reverse { self.range.end = from } else { self.range.start = from }
    }

    /// Reads so few entries at first: for who wants the first row only, or to see many windows of a small table.
    pub fn begin_with(&mut self, entry_count: usize) {
        debug_assert!(
            entry_count > 0 && self.items.is_empty(),
            "the first window is not read yet, and can hold an entry"
        );
        (self.chunk_count, self.first_chunk_count) = (entry_count, entry_count);
    }

    /// Whether more may come after the window.
    #[inline]
    pub fn is_unfinished(&self) -> bool {
        !self.is_last
    }

    /// Whether there is no entry any more.
    #[inline]
    pub fn is_done(&self) -> bool {
        self.is_last && self.next == self.items.len()
    }

    /// Goes on to the next entry.
    #[inline]
    pub fn advance(&mut self) {
        debug_assert!(self.next < self.items.len(), "the window has an entry left");
        self.next += 1;
    }

    /// The key of entry `index` of the window.
    #[inline]
    pub fn key(&self, index: usize) -> &[u8] {
        let item = &self.items[index];
        &self.bytes[item.key_at..item.key_at + item.key_len]
    }

    /// The version of entry `index` of the window.
    #[inline]
    pub fn version(&self, index: usize) -> Version<'_> {
        self.version_of(&self.items[index])
    }

    #[inline]
    fn version_of(&self, item: &Patch) -> Version<'_> {
        let at = item.key_at + item.key_len;
        let value = (item.value_len != TOMBSTONE).then(|| &self.bytes[at..at + item.value_len]);
        Version { timestamp: item.timestamp, value, has_older: item.has_older }
    }

    /// Reads the next window. Afterwards it holds an entry, or there is none any more; or a page is missing, to be loaded
    /// before this is called again. Errors: XX001.
    pub fn refill(
        &mut self,
        sources: Sources<'_>,
        pages: &PageStore,
        pin: &Pin<'_>,
    ) -> Result<Option<PagePtr>> {
        while !self.refill_from_memory(sources)? {
            if let Some(page) = self.load(pages, pin)? {
                return Ok(Some(page));
            }
        }
        Ok(None)
    }

    /// As [`Patches::refill`], as far as it gets without pages; `false`: the inputs need some. Errors: XX001.
    fn refill_from_memory(&mut self, sources: Sources<'_>) -> Result<bool> {
        while self.wants_refill() {
            self.follow_pieces(sources);
            if self.inputs.iter().any(MergeInput::needs_io) {
                // A scan that saw the old window again would take it for one without rows, and record a gap.
                self.items.clear();
                self.next = 0;
                return Ok(false);
            }
            self.read_window(sources)?;
        }
        Ok(true)
    }

    /// The pages after the one that a starved input wants, where they are known.
    fn upcoming(&self, pages: &PageStore, pin: &Pin<'_>) -> Vec<PagePtr> {
        self.inputs
            .iter()
            .find(|input| input.needs_io())
            .map_or_else(Vec::new, |input| input.upcoming(pages, pin))
    }

    /// Reads a leaf for each input that has no row left. Answers a page that is missing. Errors: XX001.
    fn load(&mut self, pages: &PageStore, pin: &Pin<'_>) -> Result<Option<PagePtr>> {
        for input in &mut self.inputs {
            while input.needs_io() {
                if let Some(page) = input.fill(pages, pin, self.long.as_ref())? {
                    return Ok(Some(page));
                }
            }
        }
        Ok(None)
    }

    /// An input for each piece among the sources: own writes may have become one since the last window, and pieces go when
    /// they are rolled back.
    fn follow_pieces(&mut self, sources: Sources<'_>) {
        if self.inputs.is_empty() && !sources.has_pieces() {
            return;
        }
        let mut old = std::mem::take(&mut self.inputs);
        let pieces = sources.pieces(self.tree, self.at);
        self.inputs = pieces
            .map(|piece| match old.iter().position(|input| input.is_of(piece)) {
                Some(index) => old.swap_remove(index),
                None => MergeInput::new(piece.clone(), self.tree, self.range.clone(), self.reverse),
            })
            .collect();
    }

    fn read_window(&mut self, sources: Sources<'_>) -> Result<()> {
        debug_assert!(self.wants_refill(), "no unread entry is discarded");
        self.bytes.clear();
        self.items.clear();
        self.hidden.clear();
        self.next = 0;
        let mut window = Window { horizon: self.inputs_horizon(), filled_count: 0, rank: 0 };
        if let Some((writes, limit)) = sources.own {
            let (pieces, undone) = writes.pieces();
            let done = self.gather(window.rank, |tree, bounds, reverse, take| {
                writes.gather(tree, bounds, reverse, limit, &mut |key, value| take(key, Version::own(value)))
            });
            self.record(&mut window, done);
            if let Some(frozen) = writes.frozen() {
                let done = self.gather_frozen(window.rank, frozen, (limit, undone));
                self.record(&mut window, done);
            }
            for piece in pieces.iter().rev() {
                let visible = Visible::Writes { limit, undone, timestamp: Timestamp::MAX };
                self.gather_input(&mut window, piece, visible)?;
            }
        }
        for layer in sources.layers {
            if let Some(run) = layer.flushed() {
                self.gather_input(&mut window, &run.piece, Visible::Commits)?;
                continue;
            }
            if let Some((piece, undone, timestamp)) = layer.piece() {
                let visible = Visible::Writes { limit: u32::MAX, undone, timestamp };
                self.gather_input(&mut window, piece, visible)?;
                continue;
            }
            let at = self.at;
            let done = self.gather(window.rank, |tree, bounds, reverse, take| {
                layer.gather(tree, bounds, reverse, at, take)
            });
            self.record(&mut window, done);
        }
        if window.filled_count > 1 {
            self.merge();
        }
        self.end_window(window.horizon);
        if !self.tombstones.is_empty() {
            self.apply_tombstones();
        }
        debug_assert!(
            self.items.is_sorted_by(|a, b| self.order(a, b).is_lt()),
            "a window has each key once, in scan order"
        );
        Ok(())
    }

    /// Copies a chunk of a source in memory. Answers whether it has no more.
    fn gather(
        &mut self,
        rank: usize,
        read: impl FnOnce(TreeId, KeyBounds<'_>, bool, &mut dyn FnMut(&[u8], Version<'_>) -> bool) -> bool,
    ) -> bool {
        let Patches { tree, range, reverse, bytes, items, chunk_count, .. } = self;
        let bounds: KeyBounds<'_> = bounds_of(range);
        let (item_limit, byte_limit) = (items.len() + *chunk_count, bytes.len() + CHUNK_BYTES_MAX);
        let first = items.len();
        let mut take = |key: &[u8], version: Version<'_>| {
            if items.len() >= item_limit || (bytes.len() >= byte_limit && items.len() > first) {
                return false;
            }
            items.push(copied(bytes, rank, key, version));
            true
        };
        read(*tree, bounds, *reverse, &mut take)
    }

    fn gather_frozen(&mut self, rank: usize, frozen: &FrozenWrites, visible: (u32, &Undone)) -> bool {
        self.gather(rank, |tree, bounds, reverse, take| {
            frozen.gather(tree, bounds, reverse, visible, &mut |key, value| take(key, Version::own(value)))
        })
    }

    /// After a source in memory: how far it reaches, and where the next one ranks.
    fn record(&mut self, window: &mut Window, done: bool) {
        let has_some = self.items.last().is_some_and(|item| item.rank == window.rank);
        window.filled_count += usize::from(has_some);
        if !done {
            let last = *self.items.last().expect("an unfinished source gave at least one entry");
            let key = self.bytes[last.key_at..last.key_at + last.key_len].to_vec();
            self.bring_nearer(&mut window.horizon, key);
        }
        window.rank += 1;
    }

    /// Copies what a piece's input has. Errors: XX001.
    fn gather_input(
        &mut self,
        window: &mut Window,
        piece: &Arc<SpilledPiece>,
        visible: Visible<'_>,
    ) -> Result<()> {
        let rank = window.rank;
        window.rank += 1;
        let Some(index) = self.inputs.iter().position(|input| input.is_of(piece)) else { return Ok(()) };
        let Patches { bytes, items, inputs, reverse, at, wants_older, .. } = self;
        let input = &inputs[index];
        let (first, byte_limit) = (items.len(), bytes.len() + CHUNK_BYTES_MAX);
        // What is beyond the horizon would only be copied to be forgotten, for each window again.
        let is_near = |key: &[u8], horizon: &Option<Vec<u8>>| {
            horizon.as_ref().is_none_or(|it| in_direction(*reverse, key, it) != Ordering::Greater)
        };
        let mut taken = 0;
        while taken < input.len() && is_near(input.row(taken).0, &window.horizon) {
            if taken > 0 && bytes.len() >= byte_limit {
                // It is before the horizon.
                window.horizon = Some(input.row(taken - 1).0.to_vec());
                break;
            }
            let (key, versions) = input.row(taken);
            taken += 1;
            match visible {
                Visible::Writes { limit, undone, timestamp } => {
                    let value = visible_version(versions, limit, undone)?;
                    items.extend(value.map(|value| {
                        copied(bytes, rank, key, Version { timestamp, value, has_older: false })
                    }));
                }
                Visible::Commits => {
                    let seen = crate::pages::versions(versions)
                        .filter(|version| !matches!(version, Ok((timestamp, _)) if *timestamp > *at));
                    for (age, version) in seen.enumerate().take(if *wants_older { usize::MAX } else { 1 }) {
                        let (timestamp, value) = version?;
                        items.push(copied(bytes, rank, key, Version { timestamp, value, has_older: false }));
                        // An older version is hidden by the merge, like that of another source.
                        window.filled_count += usize::from(age > 0);
                    }
                }
            }
        }
        window.filled_count += usize::from(items.len() > first);
        Ok(())
    }

    /// Up to where the inputs have everything; `None`: to the end.
    fn inputs_horizon(&self) -> Option<Vec<u8>> {
        let last = |input: &MergeInput| {
            debug_assert!(!input.needs_io(), "every piece has shown its next key");
            let count = input.len().min(self.chunk_count);
            let is_all = count == input.len() && input.is_done();
            (!is_all).then(|| count - 1)
        };
        let ends = self.inputs.iter().filter_map(|input| last(input).map(|index| input.row(index).0));
        ends.min_by(|one, other| self.in_direction(one, other)).map(<[u8]>::to_vec)
    }

    fn bring_nearer(&self, horizon: &mut Option<Vec<u8>>, key: Vec<u8>) {
        if horizon.as_ref().is_none_or(|it| self.in_direction(&key, it) == Ordering::Less) {
            *horizon = Some(key);
        }
    }

    /// Keeps what is up to the horizon, and goes on after it.
    fn end_window(&mut self, horizon: Option<Vec<u8>>) {
        self.chunk_count = (self.chunk_count * 4).min(CHUNK_COUNT_MAX);
        self.is_last = horizon.is_none();
        let Some(horizon) = horizon else {
            self.inputs.clear();
            return;
        };
        let is_near = |it: &Patch| {
            let key = &self.bytes[it.key_at..it.key_at + it.key_len];
            self.in_direction(key, &horizon) != Ordering::Greater
        };
        let (keep, keep_hidden) = (self.items.partition_point(is_near), self.hidden.partition_point(is_near));
        self.items.truncate(keep);
        self.hidden.truncate(keep_hidden);
        let reverse = self.reverse;
        for input in &mut self.inputs {
            while input.len() > 0 && in_direction(reverse, input.row(0).0, &horizon) != Ordering::Greater {
                input.pop();
            }
        }
        let from = Bound::Excluded(horizon);
        if self.reverse { self.range.end = from } else { self.range.start = from }
    }

    fn in_direction(&self, one: &[u8], other: &[u8]) -> Ordering {
        in_direction(self.reverse, one, other)
    }

    /// Orders by key in scan direction.
    fn order(&self, a: &Patch, b: &Patch) -> Ordering {
        let key = |it: &Patch| &self.bytes[it.key_at..it.key_at + it.key_len];
        self.in_direction(key(a), key(b))
    }

    fn merge(&mut self) {
        let mut items = std::mem::take(&mut self.items);
        items.sort_by(|a, b| self.order(a, b).then(a.rank.cmp(&b.rank)));
        let mut hidden = Vec::new();
        let keeps_hidden = !self.inputs.is_empty();
        items.dedup_by(|b, a| {
            let is_older = self.order(a, b) == Ordering::Equal;
            a.has_older |= is_older;
            if is_older && keeps_hidden {
                hidden.push(*b);
            }
            is_older
        });
        (self.items, self.hidden) = (items, hidden);
    }

    /// Hands the versions that entry `index` replaced in the layers that the window was read from to `each`, newest first.
    pub fn replaced(&self, index: usize, layers: &[Arc<Layer>], each: &mut dyn FnMut(Version<'_>)) {
        debug_assert!(self.wants_older, "the window has all versions of flushed runs");
        // Of one commit's writes the last one counts.
        let mut last = self.version(index).timestamp;
        let mut give_once = |version: Version<'_>| {
            if version.timestamp < last {
                last = version.timestamp;
                each(version);
            }
        };
        let deleted = |timestamp| Version { timestamp, value: None, has_older: true };
        let mut deletions = deletions(&self.tombstones, self.key(index)).peekable();
        let mut give = |version: Version<'_>| {
            while let Some(timestamp) = deletions.next_if(|it| *it > version.timestamp) {
                give_once(deleted(timestamp));
            }
            give_once(version);
        };
        for (rank, layer) in layers.iter().enumerate() {
            match layer.on_disk() {
                Some(_) => self.hidden_versions(index, rank).for_each(&mut give),
                None => layer.versions(self.tree, self.key(index), self.at, &mut give),
            }
        }
        deletions.map(deleted).for_each(give_once);
    }

    /// What the source of this rank has for the key of entry `index`, when a newer source hides it.
    fn hidden_versions(&self, index: usize, rank: usize) -> impl Iterator<Item = Version<'_>> {
        let wanted = &self.items[index];
        let first = self.hidden.partition_point(|it| self.order(it, wanted) == Ordering::Less);
        let same = self.hidden[first..].iter().take_while(|it| self.order(it, wanted) == Ordering::Equal);
        same.filter(move |patch| patch.rank == rank).map(|patch| self.version_of(patch))
    }
}

fn in_direction(reverse: bool, one: &[u8], other: &[u8]) -> Ordering {
    if reverse { other.cmp(one) } else { one.cmp(other) }
}

/// A patch with its bytes copied.
fn copied(bytes: &mut Vec<u8>, rank: usize, key: &[u8], version: Version<'_>) -> Patch {
    let key_at = bytes.len();
    bytes.extend_from_slice(key);
    bytes.extend_from_slice(version.value.unwrap_or_default());
    let value_len = version.value.map_or(TOMBSTONE, <[u8]>::len);
    let (timestamp, has_older) = (version.timestamp, version.has_older);
    Patch { key_at, key_len: key.len(), value_len, timestamp, rank, has_older }
}

/// A window being read.
struct Window {
    /// The nearest end of an unfinished source.
    horizon: Option<Vec<u8>>,
    filled_count: usize,
    rank: usize,
}

/// Which versions of a piece count, and as of when.
#[derive(Clone, Copy)]
enum Visible<'a> {
    /// Of one transaction.
    Writes { limit: u32, undone: &'a Undone, timestamp: Timestamp },
    /// Of a flushed run.
    Commits,
}

impl<'a> Sources<'a> {
    fn has_pieces(&self) -> bool {
        self.own.is_some_and(|(writes, _)| !writes.pieces().0.is_empty())
            || self.layers.iter().any(|layer| layer.on_disk().is_some())
    }

    /// The pieces with rows of a tree that count at `at`, newest first.
    fn pieces(self, tree: TreeId, at: Timestamp) -> impl Iterator<Item = &'a Arc<SpilledPiece>> {
        let own = self.own.map_or(&[][..], |(writes, _)| writes.pieces().0);
        let layers = self.layers.iter().filter_map(move |layer| {
            let Some((piece, _, timestamp)) = layer.piece() else { return layer.on_disk() };
            (timestamp <= at && layer.dropped(tree, at).is_none()).then_some(piece)
        });
        own.iter().rev().chain(layers).filter(move |piece| piece.version().has_rows(tree))
    }
}
