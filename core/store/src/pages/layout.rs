//! Which leaves of a tree hold rows, and which hold columns (`docs/concepts/storage.md`).
//!
//! Encoding a row costs about as much as [`SCANS_PER_REWRITE`] scans of it save. So under [`Layout::Auto`] scans earn *credit*, which pays for
//! rewriting column leaves that change, and a table's row leaves are converted once scans have wasted on them what that costs.
//! Likewise its column leaves become row leaves once reads by key have wasted more on them than scans have saved.
//!
//! - LAYOUT1: the layout changes no answer, and is not logged. Each node of a cluster chooses its own.

mod decisions;

pub use decisions::{LayoutCause, LayoutDecision};

use super::leaf::Leaf;
use super::merge::TreeRoot;
use super::{PageStore, RewriteCursor, Stale};
use orrery_base::task::lock;
use orrery_base::{Cx, TreeId};
use orrery_column::RowFormat;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

pub(crate) const SCANS_PER_REWRITE: u64 = 16;
/// Column leaves become row leaves once reads by key have fetched them so many times over.
const FETCHES_PER_CONVERSION: u64 = 2;
/// A scan of row leaves costs about as much as fetching their column leaves so often.
const FETCHES_PER_SCAN: u64 = 8;
/// A table gets column leaves by itself from so many rows on, or from so many bytes of them.
pub(super) const AUTO_ROW_COUNT_MIN: usize = 32 << 10;
pub(super) const AUTO_BYTES_MIN: usize = 4 << 20;
/// Nor if its rows are longer than this on average: a scan reads whole leaves, so it gains little, and a read by key loses much.
const AUTO_ROW_BYTES_MAX: usize = 512;
/// A row may be longer if its fields have no more than this on average: many short fields compress well.
const AUTO_FIELD_BYTES_MAX: usize = 16;
/// Fewer bytes of row leaves move to object storage as they are.
const OFFLOAD_BYTES_MIN: u64 = 256 << 10;
/// Credit beyond so many rewrites of the whole table is forgotten, so that it follows a change of the workload.
const CREDIT_REWRITE_COUNT_MAX: u64 = 4;

/// What a table's owner asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Layout {
    /// Leaf by leaf, from how the table is used.
    #[default]
    Auto,
    Row,
    Column,
}

impl Layout {
    const NAMES: [(Layout, &str); 3] =
        [(Layout::Auto, "auto"), (Layout::Row, "row"), (Layout::Column, "column")];

    pub fn named(name: &str) -> Option<Layout> {
        Layout::NAMES.iter().find(|it| it.1.eq_ignore_ascii_case(name)).map(|it| it.0)
    }

    pub fn name(self) -> &'static str {
        Layout::NAMES[self as usize].1
    }
}

/// What the store is told of a tree that may have column leaves.
#[derive(Clone, Debug)]
pub struct TreeLayout {
    pub layout: Layout,
    pub format: RowFormat,
    /// Whether its column leaves may be of format 11.
    pub may_chunk: bool,
}

pub type TreeLayouts = Arc<BTreeMap<TreeId, TreeLayout>>;

/// Knows the tables. It is asked by each checkpoint and spill. A tree that it leaves out keeps the kinds of leaves that it has.
pub trait LayoutSource: Send + Sync {
    fn layouts(&self) -> TreeLayouts;

    /// Whether every program that may open the file or get its log can read long values out of line.
    fn allows_long_values(&self) -> bool {
        true
    }
}

#[derive(Default)]
pub(super) struct Layouts {
    source: OnceLock<Arc<dyn LayoutSource>>,
    usage: Mutex<BTreeMap<TreeId, Usage>>,
    /// A conversion that goes on after the next checkpoint.
    unfinished: Mutex<Option<(Stale, RewriteCursor)>>,
    /// No leaf changes its kind, which might take more space.
    is_disk_full: AtomicBool,
    /// Reads by key call for a conversion, which does not wait for a checkpoint.
    is_conversion_due: AtomicBool,
    decisions: Mutex<VecDeque<LayoutDecision>>,
}

#[derive(Clone, Copy, Default)]
struct Usage {
    /// Rows that were scanned, less [`SCANS_PER_REWRITE`] for each that was encoded anew.
    credit: u64,
    /// Rows that were scanned in row leaves since the last conversion.
    scanned_as_rows: u64,
    /// The units outside of column leaves when the last conversion began. Some rows never fit a column leaf.
    tried_unit_count: u64,
    /// Rows that were scanned in column leaves since the last checkpoint.
    scanned_as_columns: u64,
    /// Units that reads by key and short scans fetched from the disk, less those that long scans read.
    missed_unit_count: u64,
    /// [`Layout::Auto`] acts as [`Layout::Row`].
    prefers_rows: bool,
}

/// [`PageStore::decide_layout`] for one tree and one input.
type Decide<'a> = &'a dyn Fn(LayoutCause, (&str, u64, u64)) -> bool;

impl Usage {
    fn is_scanned(&self, root: &TreeRoot) -> bool {
        self.scanned_as_rows / SCANS_PER_REWRITE >= root.entry_count
    }

    /// What is left of the misses after what scans have saved.
    fn net_misses(&self, root: &TreeRoot) -> u64 {
        let saved =
            self.scanned_as_columns.saturating_mul(FETCHES_PER_SCAN * u64::from(root.column_unit_count));
        self.missed_unit_count.saturating_sub(saved / root.entry_count.max(1))
    }

    fn weigh_misses(&mut self, root: &TreeRoot, decide: Decide<'_>) {
        let unit_count = u64::from(root.column_unit_count);
        self.missed_unit_count = self.net_misses(root);
        self.scanned_as_columns = 0;
        if unit_count == 0 {
            self.missed_unit_count = 0;
            self.prefers_rows &= !self.is_scanned(root);
        } else if decide(
            LayoutCause::Misses,
            ("missed_units", self.missed_unit_count, FETCHES_PER_CONVERSION * unit_count),
        ) {
            *self = Usage { prefers_rows: true, ..Usage::default() };
        }
    }
}

impl TreeLayout {
    /// Whether so many appended rows become column leaves.
    pub(crate) fn appends_columns(&self, row_count: usize, byte_count: usize) -> bool {
        let is_many = row_count >= AUTO_ROW_COUNT_MIN || byte_count >= 2 * AUTO_BYTES_MIN;
        let is_narrow = byte_count / row_count <= auto_row_bytes_max(&self.format);
        self.layout == Layout::Column || self.layout == Layout::Auto && is_many && is_narrow
    }

    /// Whether a conversion rewrites this leaf.
    pub(super) fn converts(&self, leaf: &Leaf<'_>) -> bool {
        match leaf {
            Leaf::Columns(_) => self.layout == Layout::Row,
            Leaf::Rows(rows) => {
                // A margin for the keys, so that no leaf is rewritten only to stay as it is.
                let value_bytes: usize = (0..rows.len()).map(|row| rows.raw_value(row).0.len()).sum();
                let is_narrow = value_bytes / rows.len() <= auto_row_bytes_max(&self.format) / 8 * 7;
                (self.layout == Layout::Column || self.layout == Layout::Auto && is_narrow)
                    && self.format.of_row(rows.raw_value(0).0).is_some()
            }
        }
    }

    fn needs_conversion(&self, root: &TreeRoot, usage: &Usage, unit_bytes: u64, decide: Decide<'_>) -> bool {
        let other_unit_count = other_unit_count(root);
        let is_scanned = usage.is_scanned(root);
        match self.layout {
            Layout::Row => root.column_unit_count > 0,
            // Inner pages are among the other units.
            Layout::Column => {
                let expected = usage.tried_unit_count + u64::from(root.column_unit_count.div_ceil(32));
                is_scanned || other_unit_count > expected + expected / 4
            }
            Layout::Auto => {
                let is_large = root.entry_count >= AUTO_ROW_COUNT_MIN as u64;
                let threshold = root.entry_count.saturating_mul(SCANS_PER_REWRITE);
                (is_large || other_unit_count * unit_bytes >= AUTO_BYTES_MIN as u64)
                    && decide(LayoutCause::Scans, ("scanned_rows", usage.scanned_as_rows, threshold))
            }
        }
    }
}

pub(super) fn auto_row_bytes_max(format: &RowFormat) -> usize {
    AUTO_ROW_BYTES_MAX.max(AUTO_FIELD_BYTES_MAX * format.field_count())
}

fn other_unit_count(root: &TreeRoot) -> u64 {
    root.unit_count.saturating_sub(root.overflow_unit_count).saturating_sub(root.column_unit_count.into())
}

impl PageStore {
    /// # Panics
    /// If there is one already.
    pub fn set_layout_source(&self, source: Arc<dyn LayoutSource>) {
        assert!(self.layouts.source.set(source).is_ok(), "a store has one source of layouts");
    }

    /// A scan that could have taken columns has read so many rows, and so many of them from row leaves.
    pub(crate) fn count_scan(&self, tree: TreeId, row_count: u64, as_rows_count: u64) {
        let mut all = lock(&self.layouts.usage);
        let usage = all.entry(tree).or_default();
        usage.credit = usage.credit.saturating_add(row_count);
        usage.scanned_as_rows = usage.scanned_as_rows.saturating_add(as_rows_count);
        usage.scanned_as_columns = usage.scanned_as_columns.saturating_add(row_count - as_rows_count);
    }

    /// A read of a few rows has needed so many units from the disk, in pages of more than one.
    #[cold]
    pub(crate) fn count_miss(&self, tree: TreeId, unit_count: u64) {
        let version = self.current();
        let Some(root) = version.root(tree).filter(|root| root.column_unit_count > 0) else { return };
        let mut all = lock(&self.layouts.usage);
        let usage = all.entry(tree).or_default();
        let is_enough = |usage: &Usage| {
            usage.net_misses(root) >= FETCHES_PER_CONVERSION * u64::from(root.column_unit_count)
        };
        // It asks only once, since the table's owner may insist on columns.
        let was_enough = is_enough(usage);
        usage.missed_unit_count = usage.missed_unit_count.saturating_add(unit_count);
        if is_enough(usage) && !was_enough {
            self.layouts.is_conversion_due.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn is_conversion_due(&self) -> bool {
        self.layouts.is_conversion_due.load(Ordering::Relaxed)
    }

    /// Whether scans have paid for encoding so many rows anew. If so, they are charged.
    pub(super) fn spend_credit(&self, cx: &Cx, tree: TreeId, row_count: usize) -> bool {
        let mut all = lock(&self.layouts.usage);
        let (usage, cost) = (all.entry(tree).or_default(), SCANS_PER_REWRITE * row_count as u64);
        let inputs = [("rewrite_cost", cost, usage.credit.saturating_add(1))];
        if self.decide_layout(cx, tree, LayoutCause::Rewrites, &inputs) {
            return false;
        }
        usage.credit -= cost;
        true
    }

    pub(crate) fn allows_long_values(&self) -> bool {
        self.layouts.source.get().is_none_or(|source| source.allows_long_values())
    }

    pub(crate) fn set_disk_full(&self, is_full: bool) {
        self.layouts.is_disk_full.store(is_full, Ordering::Relaxed);
    }

    pub(crate) fn tree_layouts(&self) -> TreeLayouts {
        let source = self.layouts.source.get().filter(|_| !self.layouts.is_disk_full.load(Ordering::Relaxed));
        let mut layouts = source.map(|it| it.layouts()).unwrap_or_default();
        for (tree, _) in lock(&self.layouts.usage).iter().filter(|it| it.1.prefers_rows) {
            if let Some(it) = Arc::make_mut(&mut layouts).get_mut(tree).filter(|it| it.layout == Layout::Auto)
            {
                it.layout = Layout::Row;
            }
        }
        layouts
    }

    /// The conversion that was left unfinished, or else one of the trees that need it now.
    pub(crate) fn next_conversion(&self, cx: &Cx) -> Option<(Stale, RewriteCursor)> {
        self.layouts.is_conversion_due.store(false, Ordering::Relaxed);
        if let Some(unfinished) = lock(&self.layouts.unfinished).take() {
            return Some(unfinished);
        }
        let version = self.current();
        let before = self.tree_layouts();
        lock(&self.layouts.usage).retain(|tree, usage| {
            if let Some(root) = version.root(*tree).filter(|_| !version.is_remote(*tree)) {
                let is_auto = before.get(tree).is_some_and(|it| it.layout == Layout::Auto);
                usage.weigh_misses(root, &|cause, input| {
                    is_auto && self.decide_layout(cx, *tree, cause, &[input])
                });
            }
            version.has_rows(*tree) && !version.is_remote(*tree)
        });
        let (layouts, mut stale) = (self.tree_layouts(), Stale::default());
        let mut all = lock(&self.layouts.usage);
        for (tree, root) in &version.roots {
            let Some(layout) = layouts.get(tree).filter(|_| !version.is_remote(*tree)) else { continue };
            let usage = all.entry(*tree).or_default();
            let credit_max = root.entry_count.saturating_mul(CREDIT_REWRITE_COUNT_MAX * SCANS_PER_REWRITE);
            usage.credit = usage.credit.min(credit_max);
            usage.tried_unit_count = usage.tried_unit_count.min(other_unit_count(root));
            if layout.needs_conversion(root, usage, self.unit_bytes as u64, &|cause, input| {
                self.decide_layout(cx, *tree, cause, &[input])
            }) {
                // `Auto` leaves out rows that `Column` converts.
                let tried_unit_count =
                    if layout.layout == Layout::Column { other_unit_count(root) } else { 0 };
                *usage = Usage { tried_unit_count, prefers_rows: usage.prefers_rows, ..Usage::default() };
                stale.layouts.insert(*tree, layout.clone());
            }
        }
        (!stale.layouts.is_empty()).then(|| (stale, RewriteCursor::default()))
    }

    /// The conversion of a tree that is about to move to object storage.
    pub(crate) fn last_conversion(&self, cx: &Cx, tree: TreeId) -> Option<Stale> {
        let (layout, root) = (self.tree_layouts().get(&tree)?.clone(), *self.current().root(tree)?);
        let inputs =
            [("row_leaf_bytes", other_unit_count(&root) * self.unit_bytes as u64, OFFLOAD_BYTES_MIN)];
        (layout.layout != Layout::Auto || self.decide_layout(cx, tree, LayoutCause::Offload, &inputs))
            .then(|| Stale { layouts: [(tree, layout)].into(), ..Stale::default() })
    }

    pub(crate) fn postpone_conversion(&self, conversion: (Stale, RewriteCursor)) {
        let (stale, _) = &conversion;
        let serves_reads = stale.layouts.values().any(|wanted| wanted.layout == Layout::Row);
        self.layouts.is_conversion_due.fetch_or(serves_reads, Ordering::Relaxed);
        *lock(&self.layouts.unfinished) = Some(conversion);
    }
}
