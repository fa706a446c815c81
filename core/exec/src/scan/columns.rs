//! Scans of column leaves. Rows are filtered by their codes first, and only the values that are then read are decoded (late materialisation).
//!
//! - SCAN1: it gives the rows that [`RowDecoder`] gives for the same keys, in the same order.

use super::predicates::{self, Conjunct, Test};
use super::{RowDecoder, decode};
use crate::Batch;
use crate::query::Cutoff;
use crate::reads::Read;
use crate::runtime_filters::KeySet;
use arrow_array::{ArrayRef, NullArray};
use orrery_base::Result;
use orrery_base::kv::{ColumnRun, RowChange, RowRef};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_column::{Block, Column, ROW_COUNT_MAX, Rows, count_kept, kept_rows};
use orrery_expr::functions::EvalContext;
use orrery_expr::{Expr, eval};
use orrery_plan::ROW_KEY;
use orrery_types::catalog::Table;
use orrery_types::codec::RowLayout;
use orrery_types::columns::{ColumnBuilder, array_of};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, kernels};
use std::sync::Arc;

/// See the module.
pub(super) struct ColumnScan {
    /// For rows that are newer than their leaf. It also has the scan's columns and its sets of keys.
    rows: RowDecoder,
    reads: Vec<Read>,
    /// The value of each column in rows from before it was added.
    missing: Vec<Datum>,
    conjuncts: Vec<Conjunct>,
    pub cutoff: Option<Cutoff>,
    leaf: Option<LeafPlan>,
    mask: Vec<u8>,
    selection: Vec<u16>,
    pub wanted_rows: usize,
}

/// How the leaf under work is read.
struct LeafPlan {
    id: (u64, u64),
    /// Whether its fields are the table's columns. If not, it was written with a wrong hint.
    fits: bool,
    tests: Vec<Test>,
    /// The conjuncts that no test decides.
    residual: Vec<usize>,
    /// Of the group keys that have a dictionary.
    domains: Vec<Option<ArrayRef>>,
}

/// A block, and its column for each output column that it stores.
struct Source<'a> {
    block: Block<'a>,
    columns: Vec<Option<Column<'a>>>,
}

impl ColumnScan {
    pub fn new(
        table: &Table,
        (ordinals, reads): (&[usize], &[Read]),
        (filter, sets): (Option<&Expr>, Vec<(usize, Arc<KeySet>)>),
        wanted_rows: usize,
        context: &EvalContext<'_>,
    ) -> Self {
        let mut rows = RowDecoder::new(table, ordinals.to_vec(), filter.cloned());
        rows.filter_by(sets);
        let stored = &table.columns[..rows.layout.column_count()];
        ColumnScan {
            missing: ordinals
                .iter()
                .map(|it| stored.get(*it).map_or(Datum::Null, |it| it.missing.clone()))
                .collect(),
            reads: (0..ordinals.len()).map(|id| reads.get(id).copied().unwrap_or(Read::AsValue)).collect(),
            conjuncts: predicates::conjuncts(filter, context),
            rows,
            cutoff: None,
            leaf: None,
            mask: Vec::new(),
            selection: Vec::new(),
            wanted_rows,
        }
    }

    /// Whether the zone maps in a fitting block's directory rule out all its rows. It then needs no column: the least value, which
    /// stands for one that was not read, fails the same test.
    pub fn rules_out(&self, directory: Block<'_>) -> bool {
        let of_joins = self.rows.sets.iter().map(|(id, set)| (*id, set.range()));
        self.conjuncts.iter().filter_map(Conjunct::range).chain(of_joins).any(|(id, wanted)| {
            let ordinal = Some(self.rows.columns[id]).filter(|ordinal| *ordinal < directory.field_count());
            let zone = ordinal.and_then(|ordinal| directory.column(ordinal).zone_map());
            zone.is_some_and(|zone| {
                i128::from(*zone.end()) < *wanted.start() || i128::from(*zone.start()) > *wanted.end()
            })
        })
    }

    /// The rows of a run that pass.
    pub fn read(&mut self, run: &ColumnRun<'_>, context: &EvalContext<'_>) -> Result<Batch> {
        let block = Block::new(run.block);
        let stored = |ordinal: &usize| (*ordinal < block.field_count()).then(|| block.column(*ordinal));
        let source = Source { block, columns: self.rows.columns.iter().map(stored).collect() };
        // The first runs of a scan are too short to pay for evaluating a dictionary.
        let is_short = self.wanted_rows < BATCH_ROW_COUNT;
        let mut leaf = match self.leaf.take().filter(|it| it.id == run.id) {
            Some(leaf) => leaf,
            None => self.plan(
                &source,
                run.id,
                if is_short { run.rows.len() } else { block.row_count() - run.rows.start },
                context,
            ),
        };
        let batch = match leaf.fits {
            true => self.read_fitting(&source, &mut leaf, run, context)?,
            false => self.read_as_rows(block, run, context)?,
        };
        self.leaf = (!is_short).then_some(leaf);
        // About a batch should pass. Few columns fit the processor's cache in longer ones.
        let is_narrow = self.reads.iter().filter(|it| **it != Read::Never).count() <= 2;
        let fitting =
            if is_narrow { ROW_COUNT_MAX } else { BATCH_ROW_COUNT * run.rows.len() / batch.row_count.max(1) };
        self.wanted_rows = (12 * self.wanted_rows)
            .min((fitting / BATCH_ROW_COUNT).clamp(1, 4).next_power_of_two() * BATCH_ROW_COUNT);
        Ok(batch)
    }

    fn plan(
        &mut self,
        source: &Source<'_>,
        id: (u64, u64),
        row_count: usize,
        context: &EvalContext<'_>,
    ) -> LeafPlan {
        let fits = fits(&self.rows.layout, source.block);
        let (mut tests, mut residual) = (Vec::new(), Vec::new());
        if fits {
            for (id, set) in &self.rows.sets {
                source.columns[*id].and_then(|it| predicates::add_range(*id, &it, set.range(), &mut tests));
            }
            for (at, conjunct) in self.conjuncts.iter_mut().enumerate() {
                if !tests.iter().any(|it| matches!(it, Test::Never))
                    && conjunct
                        .add_tests((&source.columns, &self.rows.types), row_count, context, &mut tests)
                        .is_none()
                {
                    residual.push(at);
                }
            }
            if let Some(Cutoff { column: id, values, keeps_nulls }) = &self.cutoff {
                let drops_nulls =
                    !keeps_nulls || tests.iter().any(|it| matches!(it, Test::Null(of, false) if of == id));
                let column = source.columns[*id].filter(|it| drops_nulls || it.validity().is_none());
                column.and_then(|it| predicates::add_range(*id, &it, values.clone(), &mut tests));
            }
        }
        if tests.iter().any(|it| matches!(it, Test::Never)) {
            tests = vec![Test::Never];
        }
        LeafPlan { id, fits, tests, residual, domains: vec![None; source.columns.len()] }
    }

    fn read_fitting(
        &mut self,
        source: &Source<'_>,
        leaf: &mut LeafPlan,
        run: &ColumnRun<'_>,
        context: &EvalContext<'_>,
    ) -> Result<Batch> {
        let mut selection = std::mem::take(&mut self.selection);
        let (row_count, is_selected) = self.select(source, leaf, run, &mut selection, context)?;
        let rows = if is_selected {
            Rows::Selected(&selection)
        } else {
            Rows::Range(run.rows.start..run.rows.start + row_count)
        };
        let has_new = run.changes.iter().any(|it| it.new.is_some());
        if row_count == 0 && !has_new {
            self.selection = selection;
            return Ok(Batch { columns: Vec::new(), row_count });
        }
        let mut columns = Vec::with_capacity(self.reads.len());
        for (id, read) in self.reads.iter().enumerate() {
            let has_dictionary = |it: &Column<'_>| {
                it.has_strings()
                    && it.shares_codes()
                    && !has_new
                    && row_count >= 64.max(it.code_max() as usize / 4)
            };
            let coded = source.columns[id].filter(|it| *read == Read::AsGroupKey && has_dictionary(it));
            if let (Some(column), None) = (coded, &leaf.domains[id]) {
                leaf.domains[id] = decode::domain(&column, self.rows.types[id]);
            }
            columns.push(match (read, coded.zip(leaf.domains[id].clone())) {
                (Read::Never, _) => Arc::new(NullArray::new(row_count)),
                (_, Some((column, domain))) => decode::dictionary(&column, domain, &rows)?,
                (_, None) => self.decode(source, id, &rows)?,
            });
        }
        let mut batch = Batch { columns, row_count };
        if has_new {
            batch = self.with_new_rows(batch, &rows, run.changes, context)?;
        }
        self.selection = selection;
        Ok(batch)
    }

    /// How many of the block's rows pass, and whether `selection` has them. If not, they are all, or nobody asks which.
    fn select(
        &mut self,
        source: &Source<'_>,
        leaf: &LeafPlan,
        run: &ColumnRun<'_>,
        selection: &mut Vec<u16>,
        context: &EvalContext<'_>,
    ) -> Result<(usize, bool)> {
        let (first, mut count) = (run.rows.start, run.rows.len());
        if matches!(leaf.tests[..], [Test::Never]) {
            return Ok((0, false));
        }
        let is_decided = leaf.residual.is_empty() && self.rows.sets.is_empty();
        if !leaf.tests.is_empty() || !run.changes.is_empty() {
            self.mask.clear();
            self.mask.resize(count, 1);
            run.changes.iter().filter(|it| it.replaces).for_each(|it| self.mask[it.row - first] = 0);
            leaf.tests.iter().for_each(|it| it.apply(&source.columns, first, &mut self.mask));
            count = count_kept(&self.mask);
        }
        if count == 0 || is_decided && self.reads.iter().all(|it| *it == Read::Never) {
            return Ok((count, false));
        }
        let mut is_selected = count < run.rows.len();
        if is_selected {
            kept_rows(&self.mask, first, selection);
        }
        for step in 0..self.rows.sets.len() + leaf.residual.len() {
            let rows = if is_selected { Rows::Selected(selection) } else { Rows::Range(run.rows.clone()) };
            let passes = match self.rows.sets.get(step) {
                _ if rows.is_empty() => break,
                Some((id, set)) => set.test(&self.decode(source, *id, &rows)?)?,
                None => {
                    let conjunct = &self.conjuncts[leaf.residual[step - self.rows.sets.len()]];
                    self.evaluate(source, &conjunct.expr, &rows, context)?
                }
            };
            count = passes.count_set_bits();
            if count < rows.len() {
                let mut kept = Vec::with_capacity(count);
                kept.extend(passes.set_indices().map(|at| rows.get(at) as u16));
                (*selection, is_selected) = (kept, true);
            }
        }
        Ok((count, is_selected))
    }

    fn evaluate(
        &self,
        source: &Source<'_>,
        filter: &Expr,
        rows: &Rows<'_>,
        context: &EvalContext<'_>,
    ) -> Result<arrow_buffer::BooleanBuffer> {
        let mut is_read = vec![false; self.reads.len()];
        filter.each_column(&mut |id| is_read[id] = true);
        let unread: ArrayRef = Arc::new(NullArray::new(rows.len()));
        let column = |id: usize| if is_read[id] { self.decode(source, id, rows) } else { Ok(unread.clone()) };
        let columns = (0..is_read.len()).map(column).collect::<Result<Vec<_>>>()?;
        Ok(eval::filter_mask(filter, &columns, rows.len(), context)?.into_parts().0)
    }

    fn decode(&self, source: &Source<'_>, id: usize, rows: &Rows<'_>) -> Result<ArrayRef> {
        if let Some(column) = &source.columns[id] {
            return decode::values(column, self.rows.types[id], rows);
        }
        if self.rows.columns[id] != ROW_KEY {
            return array_of(std::iter::repeat_n(&self.missing[id], rows.len()), self.rows.types[id]);
        }
        let (mut keys, mut key) = (ColumnBuilder::new(SqlType::Bytea, rows.len()), Vec::new());
        for at in 0..rows.len() {
            key.clear();
            source.block.key_into(rows.get(at), &mut key);
            keys.push_bytes(&key)?;
        }
        keys.finish()
    }

    /// Puts the newer rows that pass between those of the block.
    fn with_new_rows(
        &mut self,
        old: Batch,
        rows: &Rows<'_>,
        changes: &[RowChange<'_>],
        context: &EvalContext<'_>,
    ) -> Result<Batch> {
        let (places, values): (Vec<usize>, Vec<RowRef<'_>>) =
            changes.iter().filter_map(|it| Some((it.row, it.new?))).unzip();
        let passed = self.rows.push(&values, &|row, key| values[row].key_into(key), context)?;
        let new = self.rows.finish()?;
        let (mut runs, mut done) = (Vec::with_capacity(2 * new.row_count + 1), 0);
        for index in 0..new.row_count {
            let place = places[passed.as_ref().map_or(index, |it| it[index])];
            let before = match rows {
                Rows::Range(range) => (place - range.start).min(old.row_count),
                Rows::Selected(rows) => {
                    done + rows[done..].iter().take_while(|it| usize::from(**it) < place).count()
                }
            };
            runs.extend([(0, done..before), (1, index..index + 1)]);
            done = before;
        }
        runs.push((0, done..old.row_count));
        let row_count = old.row_count + new.row_count;
        let merged = |(id, read): (usize, &Read)| match read {
            Read::Never => Ok(Arc::new(NullArray::new(row_count)) as ArrayRef),
            _ => kernels::splice(&[&old.columns[id], &new.columns[id]], &runs),
        };
        Ok(Batch { columns: self.reads.iter().enumerate().map(merged).collect::<Result<_>>()?, row_count })
    }

    #[cold]
    fn read_as_rows(
        &mut self,
        block: Block<'_>,
        run: &ColumnRun<'_>,
        context: &EvalContext<'_>,
    ) -> Result<Batch> {
        let mut changes = run.changes.iter().peekable();
        for row in run.rows.start..=run.rows.end {
            let (mut rows, mut key, mut value) = (Vec::new(), Vec::new(), Vec::new());
            let mut is_kept = row < run.rows.end;
            while let Some(change) = changes.next_if(|it| it.row == row) {
                is_kept &= !change.replaces;
                rows.extend(change.new);
            }
            if is_kept {
                block.key_into(row, &mut key);
                block.value_into(row, &mut value);
                rows.push(RowRef { key_prefix: &[], key_suffix: &key, value: &value });
            }
            self.rows.push(&rows, &|row, key| rows[row].key_into(key), context)?;
        }
        self.rows.finish()
    }
}

/// Whether the block's fields are the table's columns. It looks only at the directory.
pub(super) fn fits(layout: &RowLayout, block: Block<'_>) -> bool {
    let head @ [_, _, low, high] = block.row_head();
    layout.is_or_extends(head)
        && usize::from(u16::from_le_bytes([low, high])) == block.field_count()
        && block
            .columns()
            .enumerate()
            .all(|(at, column)| column.field() == decode::field_of(layout.place(at).ty))
}
