//! Range scans: tree leaves with a patch list over them. A stretch of a leaf without newer entries is pushed straight
//! from the page; a newer entry replaces, removes or adds a row between stretches.
//!
//! No page is held between batches. A scan keeps its own hold on its snapshot, so it may outlive the statement that
//! made it. Where it comes to many deleted rows it asks the memtable for a gap ([`super::gap`]).

mod columns;

use super::Txn;
use super::gap::Progress;
use super::read::ReadPoint;
use crate::commit::Access;
use crate::mem::merge::{Patches, Sources};
use crate::mem::view::{View, range_tombstones};
use crate::mem::write_set::WriteSet;
use crate::pages::{CursorStep, LeafRows, LeafStep, LeafValue, PageStore, Pin, Reader, TreeCursor};
use crate::range_tombstone::{RangeTombstone, uncovered};
use crate::store::Store;
use orrery_base::kv::ScanStep;
use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink, SINK_ROW_COUNT_MAX, Scan};
use orrery_base::prefetch::Ahead;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, PagePtr, Result, Timestamp, TreeId, buggify, probe};
use std::cmp::Ordering;
use std::ops::Range;
use std::sync::atomic::Ordering::Acquire;
use std::sync::{Arc, Mutex};

/// Bytes of rows after which a step ends, whatever its sink wants: a small part of a poll's budget.
const STEP_BYTES_MAX: usize = 64 << 10;
/// A longer value is the last of its call to the sink.
const LONG_VALUE_BYTES: usize = 16 << 10;
/// Newer entries that a scan for very few rows reads at first.
const FIRST_ENTRY_COUNT: usize = 4;

/// See the file's head.
pub struct StoreScan {
    store: Arc<Store>,
    reader: Option<Reader>,
    timestamp: Timestamp,
    view: Arc<View>,
    /// How many layers this scan sees of the tree.
    depth: usize,
    own: Option<(Arc<Mutex<WriteSet>>, u32)>,
    range: KeyRange,
    reverse: bool,
    /// `None`: a drop or a range tombstone hides the tree.
    cursor: Option<TreeCursor>,
    /// What range tombstones leave of the range after the cursor's part, the next one last.
    later_parts: Vec<KeyRange>,
    patches: Patches,
    last_key: LastKey,
    has_begun: bool,
    is_done: bool,
    progress: Progress,
    scanned: Scanned,
    /// Space for the rows of a push, used again leaf after leaf.
    buffer: Rows<'static>,
}

/// Rows that went to a sink which takes columns, by the kind of their leaves.
#[derive(Default)]
struct Scanned {
    takes_columns: bool,
    is_query: bool,
    as_rows: u64,
    as_columns: u64,
    /// Newer entries among those.
    change_count: u64,
    /// Of the large pages that it had to load, whatever its sink.
    missed_unit_count: u64,
}

/// A shorter scan says nothing about the best layout.
const COUNTED_ROW_COUNT_MIN: u64 = 1024;

/// The last key of the tree that a scan has dealt with.
#[derive(Default)]
struct LastKey {
    bytes: Vec<u8>,
    is_known: bool,
}

impl LastKey {
    /// `done` rows of a leaf, at least one, are dealt with. Errors: XX001 when that leads back: a scan of such a tree might never end.
    fn record(&mut self, rows: &LeafRows<'_>, done: usize, reverse: bool) -> Result<()> {
        debug_assert!((1..=rows.len()).contains(&done), "the last key is one of the leaf");
        self.record_key(rows.prefix(), rows.suffix(done - 1), reverse)
    }

    fn record_key(&mut self, prefix: &[u8], suffix: &[u8], reverse: bool) -> Result<()> {
        if self.is_known {
            let (begin, end) = self.bytes.split_at(prefix.len().min(self.bytes.len()));
            let order = prefix.cmp(begin).then_with(|| suffix.cmp(end));
            if order == if reverse { Ordering::Greater } else { Ordering::Less } {
                return Err(Error::corrupt("the leaves of a tree are not in the order of their keys"));
            }
        }
        self.bytes.clear();
        self.bytes.extend_from_slice(prefix);
        self.bytes.extend_from_slice(suffix);
        self.is_known = true;
        Ok(())
    }
}

enum Step {
    /// The sink is full.
    Full,
    /// A leaf is done.
    Leaf,
    /// A page is missing.
    Load(PagePtr),
    /// All rows up to this key are deleted: the scan goes on after it.
    Gap(Vec<u8>),
    /// There is no more.
    End,
}

/// Why a stretch over one leaf and one window of patches ended.
#[derive(Clone, Copy, PartialEq)]
enum Stretch {
    LeafDone,
    WindowDone,
    Full,
    Load(PagePtr),
}

impl Txn {
    /// See [`orrery_base::kv::Transaction::scan`].
    pub(crate) fn scan_range(
        &self,
        tree: TreeId,
        range: KeyRange,
        mode: ReadMode,
        reverse: bool,
    ) -> Result<StoreScan> {
        self.check_open()?;
        self.record_read(mode, Access::Range(tree, &range))?;
        let (timestamp, view) = match mode {
            ReadMode::Current => {
                let current = self.store.views.snapshot();
                (current.timestamp, current.view)
            }
            ReadMode::Snapshot => {
                let reading = self.reading();
                let reading = reading.as_ref().ok_or_else(super::not_open)?;
                self.refuse_erased(&reading.view, reading.timestamp, tree)?;
                self.store.views.hold(reading.timestamp);
                (reading.timestamp, reading.view.clone())
            }
        };
        let has_own = self.has_writes.load(Acquire);
        let limit = self.own_limit(mode);
        let own = has_own.then(|| (self.writes.clone(), limit));
        let (mut depth, mut sees_tree) = view.depth(tree, timestamp);
        let mut tombstones = range_tombstones(&view.layers[..depth], tree, timestamp);
        if has_own {
            let writes = lock(&self.writes);
            if writes.is_dropped(tree, limit) {
                (depth, sees_tree) = (0, false);
            }
            for range in writes.deleted_ranges(tree, limit) {
                tombstones.insert(0, RangeTombstone { range: range.clone(), timestamp: Timestamp::MAX });
            }
        }
        let mut later_parts = Vec::new();
        let first_part = if sees_tree && !tombstones.is_empty() {
            later_parts = uncovered(tree, &range, &tombstones);
            if !reverse {
                later_parts.reverse();
            }
            later_parts.pop()
        } else {
            sees_tree.then(|| range.clone())
        };
        let cursor = first_part.map(|part| self.store.pages.cursor(view.tree.clone(), tree, part, reverse));
        let own = if sees_tree || depth > 0 { own } else { None };
        let mut patches = Patches::new(tree, range.clone(), reverse, timestamp).under(tombstones);
        if buggify!(self.store.hooks, "scan: small windows at first") {
            patches.begin_with(2);
        }
        Ok(StoreScan {
            reader: Some(self.store.take_reader()),
            store: self.store.clone(),
            timestamp,
            view,
            depth,
            own,
            patches,
            range,
            reverse,
            cursor,
            later_parts,
            last_key: LastKey::default(),
            has_begun: false,
            is_done: false,
            progress: Progress::default(),
            scanned: Scanned::default(),
            buffer: Rows::default(),
        })
    }
}

impl Scan for StoreScan {
    fn next_batch<'a>(&'a mut self, cx: &'a Cx, sink: &'a mut dyn RowSink) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            while !self.is_done {
                self.progress.byte_count = 0;
                let step = self.step(sink)?;
                match step {
                    Step::Full => return Ok(true),
                    Step::Leaf => {}
                    Step::Gap(last_key) => self.pass_gap(last_key),
                    Step::Load(page) => self.load(cx, page, sink).await?,
                    Step::End => self.is_done = true,
                }
                cx.charge(self.progress.byte_count).await?;
            }
            Ok(false)
        })
    }

    fn try_next(&mut self, sink: &mut dyn RowSink) -> Result<ScanStep> {
        if !std::mem::replace(&mut self.has_begun, true) && sink.wanted_rows() <= FIRST_ENTRY_COUNT {
            self.patches.begin_with(FIRST_ENTRY_COUNT);
        }
        self.progress.byte_count = 0;
        match self.step(sink)? {
            Step::Full | Step::Leaf => {}
            Step::Gap(last_key) => self.pass_gap(last_key),
            Step::Load(page) => return Ok(ScanStep::Missing(page)),
            Step::End => return Ok(ScanStep::End),
        }
        Ok(ScanStep::More)
    }

    fn restart(&mut self, prefix: &[u8]) -> bool {
        if self.reverse || !self.patches.tombstones().is_empty() {
            return false;
        }
        self.range.set_prefix(prefix);
        self.patches.restart(prefix);
        if let Some(cursor) = &mut self.cursor {
            cursor.restart(prefix);
        }
        // A gap must not grow over the rows between two prefixes.
        (self.last_key.is_known, self.is_done, self.progress) = (false, false, Progress::default());
        true
    }
}

impl Drop for StoreScan {
    fn drop(&mut self) {
        let Scanned { takes_columns, is_query, as_rows, as_columns, change_count, missed_unit_count } =
            self.scanned;
        if takes_columns && is_query && as_rows + as_columns >= COUNTED_ROW_COUNT_MIN {
            if change_count > 0 {
                self.store.count_merged(self.patches.tree(), change_count, as_columns);
            }
            self.store.pages.count_scan(self.patches.tree(), as_rows + as_columns, as_rows);
        } else if missed_unit_count > 0 && as_rows + as_columns < COUNTED_ROW_COUNT_MIN {
            self.store.pages.count_miss(self.patches.tree(), missed_unit_count);
            self.store.scrubber().consider_conversion();
        }
        if self.depth > 1
            && self.store.flusher().is_merge_due(&self.view)
            && !self.store.checkpointing.is_taken()
        {
            self.store.wake_housekeeping();
        }
        self.store.views.release(self.timestamp);
        if let Some(reader) = self.reader.take() {
            self.store.give_reader(reader);
        }
    }
}

impl StoreScan {
    pub(crate) fn view(&self) -> &View {
        &self.view
    }

    pub(crate) fn read_point(&self) -> ReadPoint {
        ReadPoint {
            view: self.view.clone(),
            at: self.timestamp,
            snapshot: self.timestamp,
            own: self.own.clone(),
        }
    }

    pub(crate) fn ignore_writes_from(&mut self, mark: u32) {
        if let Some((_, limit)) = &mut self.own {
            *limit = mark;
        }
    }

    async fn load(&mut self, cx: &Cx, page: PagePtr, sink: &mut dyn RowSink) -> Result<()> {
        let pages = &self.store.pages;
        if let Some(cursor) = self.cursor.as_mut().filter(|_| self.scanned.takes_columns)
            && Box::pin(pages.load_fields(cx, cursor, page, sink)).await?
        {
            return Ok(());
        }
        pages.load_for_scan(cx, self.cursor.as_mut(), page).await
    }

    /// Deals with one leaf, or with what follows the last one.
    fn step(&mut self, sink: &mut dyn RowSink) -> Result<Step> {
        // The reader is taken out so that the pin does not borrow all of `self`.
        let reader = self.reader.take().expect("a scan has its reader");
        let pin = reader.pin();
        self.scanned.takes_columns = !self.reverse && sink.wanted_column_rows() > 0;
        self.scanned.is_query = sink.is_query();
        let step = match &mut self.cursor {
            None => Ok(LeafStep::Rows(CursorStep::End)),
            Some(cursor) => cursor.next_of_any_kind(&self.store.pages, &pin, self.scanned.takes_columns),
        };
        let step = step.and_then(|step| match step {
            LeafStep::Columns(leaf) => self.push_columns(leaf, sink, &pin),
            LeafStep::Rows(CursorStep::Missing(page)) => {
                self.scanned.missed_unit_count += u64::from(page.unit_count) * u64::from(page.unit_count > 1);
                Ok(Step::Load(page))
            }
            LeafStep::Rows(CursorStep::End) if let Some(part) = self.later_parts.pop() => {
                let (version, tree) = (self.view.tree.clone(), self.patches.tree());
                self.cursor = Some(self.store.pages.cursor(version, tree, part, self.reverse));
                Ok(Step::Leaf)
            }
            LeafStep::Rows(CursorStep::End) => self.finish(sink, &pin),
            LeafStep::Rows(CursorStep::Leaf(rows)) if self.patches.is_done() => {
                self.push_leaves(rows, sink, &pin)
            }
            LeafStep::Rows(CursorStep::Leaf(rows)) => {
                let leaf = Leaf { rows, pages: &self.store.pages, pin: &pin };
                let mut done = 0;
                let step = overlay_leaf(
                    &mut self.patches,
                    &SourcesOf {
                        own: &self.own,
                        view: &self.view,
                        depth: self.depth,
                        at: self.timestamp,
                        pages: &self.store.pages,
                        pin: &pin,
                    },
                    leaf,
                    &mut done,
                    sink,
                    &mut self.progress,
                    &mut self.buffer,
                );
                self.after_leaf(&rows, done, step)
            }
        });
        drop(pin);
        self.reader = Some(reader);
        step
    }

    /// Pushes leaves that no newer entry covers, several together: the sink does its work a call, not a leaf.
    fn push_leaves<'p>(
        &mut self,
        first: LeafRows<'p>,
        sink: &mut dyn RowSink,
        pin: &'p Pin<'_>,
    ) -> Result<Step> {
        debug_assert!(self.patches.is_done(), "leaves go out unmerged only if nothing newer covers them");
        let mut out = Output::new(sink, std::mem::take(&mut self.buffer));
        let (mut rows, mut done) = (first, 0);
        let stretch = loop {
            out.ahead = rows.ahead();
            let stretch =
                push_rows(Leaf { rows, pages: &self.store.pages, pin }, &mut done, rows.len(), &mut out)?;
            out.end_leaf()?;
            let is_enough = out.is_full || out.byte_count >= STEP_BYTES_MAX;
            if stretch != Stretch::LeafDone || is_enough {
                break stretch;
            }
            self.last_key.record(&rows, done, self.reverse)?;
            let cursor = self.cursor.as_mut().expect("a leaf came from it");
            match cursor.next_of_any_kind(&self.store.pages, pin, self.scanned.takes_columns)? {
                LeafStep::Rows(CursorStep::Leaf(next)) => {
                    self.scanned.as_rows += done as u64;
                    (rows, done) = (next, 0);
                }
                // The next step comes to it again.
                LeafStep::Rows(CursorStep::Missing(_) | CursorStep::End) => break stretch,
                LeafStep::Columns(_) => {
                    cursor.set_back(0);
                    break stretch;
                }
            }
        };
        out.flush()?;
        let step = match stretch {
            _ if out.is_full => Step::Full,
            Stretch::Load(page) => Step::Load(page),
            _ => Step::Leaf,
        };
        self.progress.add(out.row_count, out.byte_count);
        self.buffer = out.rows.emptied();
        self.after_leaf(&rows, done, Ok(step))
    }

    /// Records how far the leaf was dealt with, and sets the cursor back where it was not.
    fn after_leaf(&mut self, rows: &LeafRows<'_>, done: usize, step: Result<Step>) -> Result<Step> {
        debug_assert!(done <= rows.len(), "a scan consumes only the rows of its leaf");
        self.scanned.as_rows += done as u64;
        if done > 0 {
            self.last_key.record(rows, done, self.reverse)?;
        }
        if done < rows.len() {
            self.cursor.as_mut().expect("a leaf came from it").set_back(done);
        }
        step
    }

    /// Goes on after a key up to which nothing is left.
    fn pass_gap(&mut self, last_key: Vec<u8>) {
        probe!(self.store.hooks, "scan: a gap was passed over");
        self.patches.continue_after(&last_key);
        if let Some(cursor) = &mut self.cursor {
            cursor.seek_after(&last_key);
        }
        self.last_key = LastKey { bytes: last_key, is_known: true };
    }

    /// Pushes the patches after the last leaf.
    fn finish(&mut self, sink: &mut dyn RowSink, pin: &Pin<'_>) -> Result<Step> {
        loop {
            let (own, view, pages) = (&self.own, &*self.view, &*self.store.pages);
            let sources = SourcesOf { own, view, depth: self.depth, at: self.timestamp, pages, pin };
            if let Some(step) = refill(&mut self.patches, &mut self.progress, &sources)? {
                return Ok(step);
            }
            if self.patches.peek().is_none() {
                return Ok(Step::End);
            }
            let mut out = Output::new(sink, std::mem::take(&mut self.buffer));
            let mut next = self.patches.peek();
            let mut taken = 0;
            while let Some(index) = next.filter(|_| !out.is_full) {
                if let Some(value) = self.patches.version(index).value {
                    out.push(&[], self.patches.key(index), value)?;
                }
                taken += 1;
                next = self.patches.after(index);
            }
            out.flush()?;
            let is_full = out.is_full;
            self.progress.add(out.row_count, out.byte_count);
            self.buffer = out.rows.emptied();
            (0..taken).for_each(|_| self.patches.advance());
            if is_full {
                return Ok(Step::Full);
            }
            if self.progress.byte_count > orrery_base::limits::POLL_BUDGET_BYTES as usize {
                return Ok(Step::Leaf);
            }
        }
    }
}

/// What the patches of a scan are read from.
pub(super) struct SourcesOf<'a> {
    pub(super) own: &'a Option<(Arc<Mutex<WriteSet>>, u32)>,
    pub(super) view: &'a View,
    depth: usize,
    pub(super) at: Timestamp,
    pages: &'a PageStore,
    pin: &'a Pin<'a>,
}

/// Answers a step that must be done first.
fn refill(patches: &mut Patches, progress: &mut Progress, from: &SourcesOf<'_>) -> Result<Option<Step>> {
    if !patches.wants_refill() {
        return Ok(None);
    }
    if let Some(last_key) = progress.find_gap(patches, from) {
        return Ok(Some(Step::Gap(last_key)));
    }
    let missing = read_window(patches, from)?;
    Ok(missing.map(Step::Load))
}

/// Answers a page that is missing.
fn read_window(patches: &mut Patches, from: &SourcesOf<'_>) -> Result<Option<PagePtr>> {
    let layers = &from.view.layers[..from.depth];
    match from.own {
        None => patches.refill(Sources { own: None, layers }, from.pages, from.pin),
        Some((writes, limit)) => {
            let mut writes = lock(writes);
            writes.put_in_order(patches.tree());
            patches.refill(Sources { own: Some((&writes, *limit)), layers }, from.pages, from.pin)
        }
    }
}

/// A leaf under work.
#[derive(Clone, Copy)]
struct Leaf<'p> {
    rows: LeafRows<'p>,
    pages: &'p PageStore,
    pin: &'p Pin<'p>,
}

fn overlay_leaf(
    patches: &mut Patches,
    sources: &SourcesOf<'_>,
    leaf: Leaf<'_>,
    next: &mut usize,
    sink: &mut dyn RowSink,
    progress: &mut Progress,
    buffer: &mut Rows<'static>,
) -> Result<Step> {
    loop {
        if let Some(step) = refill(patches, progress, sources)? {
            return Ok(step);
        }
        let mut out = Output::new(sink, std::mem::take(buffer));
        let mut taken = 0;
        let stretch = overlay_window(patches, &mut taken, leaf, next, &mut out);
        let flushed = out.flush();
        let is_full = out.is_full;
        progress.add(out.row_count, out.byte_count);
        *buffer = out.rows.emptied();
        (0..taken).for_each(|_| patches.advance());
        flushed?;
        match stretch? {
            Stretch::LeafDone if !is_full => return Ok(Step::Leaf),
            Stretch::WindowDone if !is_full => {}
            Stretch::Load(page) if !is_full => return Ok(Step::Load(page)),
            _ => return Ok(Step::Full),
        }
    }
}

/// Merges the rest of the leaf with the rest of the window. `next`: how many rows of the leaf are dealt with.
fn overlay_window<'a>(
    patches: &'a Patches,
    taken: &mut usize,
    leaf: Leaf<'a>,
    next: &mut usize,
    out: &mut Output<'a, '_>,
) -> Result<Stretch> {
    let mut patch = patches.peek();
    out.ahead = leaf.rows.ahead();
    loop {
        // Without a patch left in an unfinished window, nobody knows whether the next row has one.
        if patch.is_none() && patches.is_unfinished() {
            return Ok(Stretch::WindowDone);
        }
        let (until, replaces) = match patch {
            Some(index) => leaf.rows.position(patches.key(index)),
            None => (leaf.rows.len(), false),
        };
        let stretch = push_rows(leaf, next, until, out)?;
        if stretch != Stretch::LeafDone {
            return Ok(stretch);
        }
        let Some(index) = patch.filter(|_| replaces || until < leaf.rows.len()) else {
            return Ok(Stretch::LeafDone);
        };
        *next += usize::from(replaces);
        if let Some(value) = patches.version(index).value {
            out.push(&[], patches.key(index), value)?;
        }
        *taken += 1;
        patch = patches.after(index);
        if out.is_full {
            return Ok(Stretch::Full);
        }
    }
}

/// Pushes the leaf's rows up to `until` as they are.
fn push_rows<'a>(
    leaf: Leaf<'a>,
    next: &mut usize,
    until: usize,
    out: &mut Output<'a, '_>,
) -> Result<Stretch> {
    debug_assert!(until <= leaf.rows.len(), "a stretch ends inside its leaf");
    let prefix = leaf.rows.prefix();
    while *next < until {
        if out.is_full {
            return Ok(Stretch::Full);
        }
        if !out.wants_keys {
            let until = until.min(*next + out.free_count());
            let count = out.push_values(&leaf.rows, *next..until)?;
            *next += count;
            if count > 0 {
                continue;
            }
        }
        let value = match leaf.rows.value(*next) {
            LeafValue::Inline(value) => value,
            LeafValue::Overflow(page, len) => match leaf.pages.overflow(leaf.pin, page, len)? {
                Some(value) => value,
                None => return Ok(Stretch::Load(page)),
            },
        };
        out.push(prefix, leaf.rows.suffix(*next), value)?;
        *next += 1;
    }
    Ok(Stretch::LeafDone)
}

/// Rows on their way to a sink: with their keys in the one, without in the other.
#[derive(Default)]
struct Rows<'a> {
    rows: Vec<RowRef<'a>>,
    values: Vec<&'a [u8]>,
}

impl Rows<'_> {
    /// The space for them. Collecting an emptied vector into one of the same layout keeps its allocation.
    fn emptied(mut self) -> Rows<'static> {
        self.rows.clear();
        self.values.clear();
        let row = |_: RowRef<'_>| RowRef { key_prefix: &[], key_suffix: &[], value: &[] };
        Rows {
            rows: self.rows.into_iter().map(row).collect(),
            values: self.values.into_iter().map(|_| &[][..]).collect(),
        }
    }
}

/// Collects rows for the sink.
struct Output<'a, 's> {
    rows: Rows<'a>,
    sink: &'s mut dyn RowSink,
    is_full: bool,
    wants_keys: bool,
    wanted_bytes: usize,
    /// Rows of one call.
    wanted_rows: usize,
    /// Of the leaf after the one under work.
    ahead: Ahead,
    row_count: usize,
    byte_count: usize,
}

impl<'a, 's> Output<'a, 's> {
    fn new(sink: &'s mut dyn RowSink, buffer: Rows<'static>) -> Self {
        debug_assert!(
            buffer.rows.is_empty() && buffer.values.is_empty(),
            "no row of an earlier push is sent again"
        );
        let (wants_keys, wanted_bytes) = (sink.wants_keys(), sink.wanted_bytes());
        let wanted_rows = sink.wanted_rows().clamp(1, SINK_ROW_COUNT_MAX);
        Output {
            rows: buffer,
            sink,
            is_full: false,
            wants_keys,
            wanted_bytes,
            wanted_rows,
            ahead: Ahead::default(),
            row_count: 0,
            byte_count: 0,
        }
    }

    /// How many rows wait.
    #[inline]
    fn len(&self) -> usize {
        if self.wants_keys { self.rows.rows.len() } else { self.rows.values.len() }
    }

    /// How many rows it takes before the sink gets them; never none.
    #[inline]
    fn free_count(&self) -> usize {
        self.wanted_rows - self.len()
    }

    /// Pushes these rows of a leaf up to the first long one, no more than there is space for; answers how many. For sinks that want no
    /// keys.
    #[inline]
    fn push_values(&mut self, leaf: &LeafRows<'a>, which: Range<usize>) -> Result<usize> {
        debug_assert!(!self.wants_keys, "this sink needs keys with its values");
        debug_assert!(which.len() <= self.free_count(), "a batch keeps the sink's limit");
        let values = &mut self.rows.values;
        let before = values.len();
        leaf.inline_values(which, self.wanted_bytes, values, &mut self.ahead);
        let count = values.len() - before;
        self.byte_count += count * leaf.mean_row_bytes();
        self.row_count += count;
        self.flush_if_full()?;
        Ok(count)
    }

    #[inline]
    fn push(&mut self, key_prefix: &'a [u8], key_suffix: &'a [u8], value: &'a [u8]) -> Result<()> {
        match self.wants_keys {
            true => self.rows.rows.push(RowRef { key_prefix, key_suffix, value }),
            false => self.rows.values.push(value),
        }
        self.row_count += 1;
        self.byte_count += key_prefix.len() + key_suffix.len() + value.len();
        // The sink limits its batch in bytes, which it can do only between two calls.
        if value.len() > LONG_VALUE_BYTES { self.flush() } else { self.flush_if_full() }
    }

    /// After a leaf: hands over what is worth a call, so that the next leaf comes into the cache meanwhile.
    #[inline]
    fn end_leaf(&mut self) -> Result<()> {
        if 2 * self.len() >= self.wanted_rows { self.flush() } else { Ok(()) }
    }

    #[inline]
    fn flush_if_full(&mut self) -> Result<()> {
        if self.len() == self.wanted_rows { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        if self.len() > 0 {
            debug_assert!(self.len() <= self.wanted_rows, "the sink gets no more rows than it asked for");
            let Rows { rows, values } = &self.rows;
            let flow =
                if self.wants_keys { self.sink.rows(rows) } else { self.sink.values(values, self.ahead) };
            self.is_full |= flow? == Flow::Full;
            self.rows.rows.clear();
            self.rows.values.clear();
        }
        Ok(())
    }
}
