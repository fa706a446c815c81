//! Hash join: a table of the right side, probed with the left. When the right side is over the budget, both sides are
//! parted into files by their keys' hashes and each pair of files is a join of its own, on the next level. On the last
//! level (keys nearly all equal) the build side is held whatever it takes.

mod index;

use super::Batch;
use super::filter::select;
use super::keys::KeyLayout;
use super::memory::Reservation;
use super::partition::{LEVEL_MAX, Partitions, Source, take};
use super::probe::{Matcher, Outer, empty, pair};
use super::query::{BoxOperator, Operator, Place, batch_bytes};
use super::row_widths::RowWidths;
use super::runtime_filters::KeySet;
use super::spill::SpillReader;
use arrow_array::{Array, BooleanArray, UInt32Array};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use index::JoinIndex;
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_plan::JoinKind;
use orrery_types::SqlType;
use orrery_types::columns;
use orrery_types::kernels;

/// What to join.
pub struct Spec {
    /// Types of the left columns.
    pub left_types: Vec<SqlType>,
    /// Types of the right columns.
    pub right_types: Vec<SqlType>,
    /// Over left columns.
    pub left_keys: Vec<Expr>,
    /// Over right columns.
    pub right_keys: Vec<Expr>,
    /// Which rows it gives.
    pub kind: JoinKind,
    /// What else must hold.
    pub residual: Option<Expr>,
    /// The left side is expected to have fewer rows than the right.
    pub is_left_smaller: bool,
}

/// No row: the end of a chain, or a left row without a match.
const NONE: u32 = u32::MAX;

/// See the module.
pub struct HashJoin {
    left: Source,
    right: Source,
    level: u32,
    left_keys: Vec<Expr>,
    right_keys: Vec<Expr>,
    matcher: Matcher,
    build: Option<Build>,
    probe: Option<Probe>,
    /// Pairs of files that wait: left, right, level.
    waiting: Vec<(Option<SpillReader>, Option<SpillReader>, u32)>,
    reservation: Reservation,
    place: Place,
    /// What of its right keys scans are told: places in the plan's list, and keys.
    tells: Vec<(usize, usize)>,
    /// The left side is asked first, so that no table is built if it is empty. Not with runtime filters, which it has to wait for (RTF2).
    peeks: bool,
    peeked: Option<Batch>,
}

/// The right side in memory.
struct Build {
    index: JoinIndex,
    rows: Batch,
    widths: RowWidths,
    /// FULL: which rows have a match, and the first not yet given if it has none.
    matched: Vec<bool>,
    alone: usize,
}

/// A left batch on its way.
struct Probe {
    outer: Outer,
    /// For each row, the right row that comes next.
    rights: Vec<u32>,
    row: usize,
}

impl HashJoin {
    /// Joins `left` and `right`.
    pub fn new(left: BoxOperator, right: BoxOperator, spec: Spec, place: Place) -> Self {
        let tells = place.shared.runtime_filters.by_join(place.number);
        HashJoin {
            peeks: spec.is_left_smaller && spec.kind != JoinKind::Full && tells.is_empty(),
            peeked: None,
            left: Source::Operator(left),
            right: Source::Operator(right),
            level: 0,
            left_keys: spec.left_keys,
            right_keys: spec.right_keys,
            matcher: Matcher {
                kind: spec.kind,
                condition: spec.residual,
                left_types: spec.left_types,
                right_types: spec.right_types,
            },
            build: None,
            probe: None,
            waiting: Vec::new(),
            reservation: place.reserve(),
            tells,
            place,
        }
    }

    fn keeps_unmatched(&self) -> bool {
        matches!(self.matcher.kind, JoinKind::Left | JoinKind::Full | JoinKind::Anti)
    }

    async fn next_left(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if self.peeked.is_some() { Ok(self.peeked.take()) } else { self.left.next(cx).await }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        while self.peeks {
            let Some(batch) = self.left.next(cx).await? else {
                self.left = Source::Empty;
                return Ok(None);
            };
            (self.peeks, self.peeked) = (batch.row_count == 0, Some(batch));
        }
        loop {
            if self.build.is_none() && !self.open_build(cx).await? {
                return Ok(None);
            }
            if self.probe.is_none() {
                let Some(batch) = self.next_left(cx).await? else {
                    if let Some(alone) = self.right_only()? {
                        return Ok(Some(alone));
                    }
                    self.build = None;
                    self.reservation.set(0);
                    if !self.next_pair() {
                        return Ok(None);
                    }
                    continue;
                };
                if batch.row_count == 0 {
                    continue;
                }
                cx.charge(16 * batch.row_count).await?;
                self.begin_probe(batch)?;
            }
            if let Some(batch) = self.advance(cx).await? {
                cx.charge(batch_bytes(&batch)).await?;
                return Ok(Some(batch));
            }
        }
    }

    /// Makes the hash table, from this pair of sides or the first pair that has something to give. `false`: the end.
    async fn open_build(&mut self, cx: &Cx) -> Result<bool> {
        loop {
            self.tell(None)?;
            self.build = self.read_right(cx).await?;
            if self.level == 0 {
                self.tell(self.build.as_ref())?;
            }
            let gives =
                self.build.as_ref().is_some_and(|build| build.rows.row_count > 0 || self.keeps_unmatched());
            if gives {
                return Ok(true);
            }
            self.build = None;
            if !self.next_pair() {
                return Ok(false);
            }
        }
    }

    /// Tells scans on the left what keys there are; `None`: they are not known (RTF2).
    fn tell(&self, build: Option<&Build>) -> Result<()> {
        for &(at, key) in &self.tells {
            let keys = match build {
                Some(build) if build.rows.row_count > 0 => {
                    KeySet::of(&evaluate_all(&self.right_keys[key..=key], &build.rows, &self.place)?[0])?
                }
                _ => None,
            };
            self.place.shared.runtime_filters.tell(at, keys);
        }
        Ok(())
    }

    /// Turns to the next pair of files.
    fn next_pair(&mut self) -> bool {
        let Some((left, right, level)) = self.waiting.pop() else {
            (self.left, self.right) = (Source::Empty, Source::Empty);
            return false;
        };
        (self.left, self.right, self.level) = (left.into(), right.into(), level);
        true
    }

    fn layout(&self) -> Result<KeyLayout> {
        let types = |keys: &[Expr]| keys.iter().map(Expr::ty).collect::<Vec<_>>();
        KeyLayout::of_join(&types(&self.left_keys), &types(&self.right_keys))
    }

    /// Reads the right side; `None` when both sides went to files.
    async fn read_right(&mut self, cx: &Cx) -> Result<Option<Build>> {
        let mut batches: Vec<Batch> = Vec::new();
        let (mut bytes, mut row_count) = (0, 0);
        while let Some(batch) = self.right.next(cx).await? {
            cx.charge(batch_bytes(&batch)).await?;
            let batch = self.without_null_keys(batch)?;
            if batch.row_count == 0 {
                continue;
            }
            (bytes, row_count) = (bytes + batch_bytes(&batch), row_count + batch.row_count);
            batches.push(batch);
            if self.reservation.hold(bytes + index::ROW_BYTES * row_count)? && self.level < LEVEL_MAX {
                self.spill(cx, batches).await?;
                return Ok(None);
            }
        }
        let rows = if batches.is_empty() { empty(&self.matcher.right_types)? } else { concat(batches)? };
        let index = JoinIndex::build(cx, self.layout()?, &rows, &self.right_keys, &self.place).await?;
        self.reservation.hold(bytes + index.memory_bytes())?;
        let matched = vec![false; if self.matcher.kind == JoinKind::Full { row_count } else { 0 }];
        Ok(Some(Build { index, widths: RowWidths::of(&rows), rows, matched, alone: 0 }))
    }

    /// The rows of a right batch that can match. FULL gives the others too.
    fn without_null_keys(&self, batch: Batch) -> Result<Batch> {
        let keys = evaluate_all(&self.right_keys, &batch, &self.place)?;
        let nulls =
            keys.iter().fold(None, |all, it| NullBuffer::union(all.as_ref(), it.logical_nulls().as_ref()));
        match nulls.filter(|_| self.matcher.kind != JoinKind::Full) {
            Some(nulls) => select(&batch, &BooleanArray::new(nulls.into_inner(), None)),
            None => Ok(batch),
        }
    }

    /// Parts both sides into files.
    async fn spill(&mut self, cx: &Cx, batches: Vec<Batch>) -> Result<()> {
        let (layout, mut held) = (self.layout()?, batches.into_iter());
        let mut rights = Partitions::new(&self.place, self.level);
        loop {
            let batch = match held.next() {
                Some(batch) => batch,
                None => {
                    self.reservation.set(0);
                    let Some(batch) = self.right.next(cx).await? else { break };
                    self.without_null_keys(batch)?
                }
            };
            let keys =
                layout.encode(&evaluate_all(&self.right_keys, &batch, &self.place)?, batch.row_count)?;
            rights.write(cx, &batch, &keys.hashes, |_| true).await?;
        }
        let rights = rights.finish(cx).await?;
        let keeps_unmatched = self.keeps_unmatched();
        let mut lefts = Partitions::new(&self.place, self.level);
        while let Some(batch) = self.next_left(cx).await? {
            cx.charge(batch_bytes(&batch)).await?;
            let columns = evaluate_all(&self.left_keys, &batch, &self.place)?;
            let keys = layout.encode(&columns, batch.row_count)?;
            lefts.write(cx, &batch, &keys.hashes, |row| keeps_unmatched || !keys.is_null(row)).await?;
        }
        let lefts = lefts.finish(cx).await?;
        let level = self.level + 1;
        for (left, right) in lefts.into_iter().zip(rights) {
            let is_full = self.matcher.kind == JoinKind::Full;
            if left.is_some() && (right.is_some() || keeps_unmatched) || right.is_some() && is_full {
                self.waiting.push((left, right, level));
            }
        }
        (self.left, self.right) = (Source::Empty, Source::Empty);
        Ok(())
    }

    fn begin_probe(&mut self, batch: Batch) -> Result<()> {
        let Some(build) = &self.build else {
            return Err(Error::internal("a join probed before it was built"));
        };
        let columns = evaluate_all(&self.left_keys, &batch, &self.place)?;
        let rights = build.index.first_rows(&columns, batch.row_count)?;
        self.probe = Some(Probe { outer: Outer::new(batch), rights, row: 0 });
        Ok(())
    }

    /// FULL: the next rows of the table that no left row matched.
    fn right_only(&mut self) -> Result<Option<Batch>> {
        let Some(build) = self.build.as_mut().filter(|_| self.matcher.kind == JoinKind::Full) else {
            return Ok(None);
        };
        let mut rows = Vec::new();
        while build.alone < build.matched.len() && rows.len() < BATCH_ROW_COUNT {
            if !build.matched[build.alone] {
                rows.push(build.alone as u32);
            }
            build.alone += 1;
        }
        if rows.is_empty() {
            return Ok(None);
        }
        let right = build.take(rows, &self.matcher.right_types)?;
        self.matcher.right_only(right).map(Some)
    }

    /// Goes on with the left batch at hand; `None`: nothing to give just now.
    async fn advance(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let (Some(build), Some(probe)) = (&mut self.build, &mut self.probe) else { return Ok(None) };
        let plain = self.matcher.condition.is_none();
        if plain && matches!(self.matcher.kind, JoinKind::Semi | JoinKind::Anti) {
            let wanted = self.matcher.kind == JoinKind::Semi;
            let mask =
                BooleanBuffer::collect_bool(probe.rights.len(), |row| (probe.rights[row] != NONE) == wanted);
            let kept = select(&probe.outer.batch, &BooleanArray::new(mask, None))?;
            self.probe = None;
            return Ok((kept.row_count > 0).then_some(kept));
        }
        let is_full = self.matcher.kind == JoinKind::Full;
        let inline_nulls = plain && matches!(self.matcher.kind, JoinKind::Left | JoinKind::Full);
        let (left_rows, right_rows) = probe.pairs(build, inline_nulls);
        let is_done = probe.row == probe.outer.batch.row_count;
        let mut joined = None;
        if !left_rows.is_empty() {
            let right = build.take(right_rows.clone(), &self.matcher.right_types)?;
            joined = if plain {
                if is_full {
                    right_rows.iter().filter(|row| **row != NONE).for_each(|row| build.match_row(*row));
                }
                Some(pair(&probe.outer.batch, &left_rows, &right)?)
            } else {
                let mut matched = |pair: usize| build.match_row(right_rows[pair]);
                let place = &self.place;
                self.matcher.candidates(cx, &mut probe.outer, &left_rows, right, place, &mut matched).await?
            };
        } else if is_done {
            if !plain {
                joined = self.matcher.leftover(&probe.outer)?;
            }
            self.probe = None;
        }
        Ok(joined)
    }
}

impl Probe {
    /// The next pairs of left and right rows, about a batch of them. There may be none.
    fn pairs(&mut self, build: &Build, inline_nulls: bool) -> (Vec<u32>, Vec<u32>) {
        let rest = &self.rights[self.row..self.rights.len().min(self.row + BATCH_ROW_COUNT)];
        if !rest.is_empty()
            && build.index.is_unique()
            && build.widths.are_narrow()
            && self.outer.widths.are_narrow()
        {
            let (mut lefts, mut rights, mut count) = (vec![0; rest.len()], vec![0; rest.len()], 0);
            for (left, right) in (self.row as u32..).zip(rest) {
                (lefts[count], rights[count]) = (left, *right);
                count += usize::from(*right != NONE || inline_nulls);
            }
            self.row += rest.len();
            lefts.truncate(count);
            rights.truncate(count);
            return (lefts, rights);
        }
        let capacity = if rest.is_empty() { 0 } else { BATCH_ROW_COUNT };
        let (mut lefts, mut rights, mut bytes) =
            (Vec::with_capacity(capacity), Vec::with_capacity(capacity), 0);
        while self.row < self.rights.len() && lefts.len() < BATCH_ROW_COUNT && bytes < BATCH_BYTES {
            let right = &mut self.rights[self.row];
            if *right != NONE || inline_nulls {
                bytes += self.outer.widths.get(self.row) + build.widths.get(*right as usize);
                lefts.push(self.row as u32);
                rights.push(*right);
                *right = build.index.after(*right);
            }
            self.row += usize::from(*right == NONE);
        }
        (lefts, rights)
    }
}

/// The batches as one, so that rows are taken from one array a column.
fn concat(batches: Vec<Batch>) -> Result<Batch> {
    let (row_count, column_count) =
        (batches.iter().map(|batch| batch.row_count).sum(), batches[0].columns.len());
    let mut parts: Vec<_> = batches.into_iter().map(|batch| batch.columns.into_iter()).collect();
    let mut columns = Vec::with_capacity(column_count);
    for _ in 0..column_count {
        // The parts of a column are dropped as soon as it is whole.
        let arrays: Vec<_> = parts.iter_mut().filter_map(Iterator::next).collect();
        let refs: Vec<&dyn Array> = arrays.iter().map(|array| &**array).collect();
        columns.push(kernels::concat(&refs)?);
    }
    Ok(Batch { columns, row_count })
}

impl Build {
    fn match_row(&mut self, row: u32) {
        self.matched[row as usize] = true;
    }

    /// Right rows by number; [`NONE`] gives NULLs.
    fn take(&self, rows: Vec<u32>, types: &[SqlType]) -> Result<Batch> {
        let row_count = rows.len();
        if self.rows.row_count == 0 {
            let columns = types.iter().map(|&ty| columns::nulls_of(ty, row_count)).collect::<Result<_>>()?;
            return Ok(Batch { columns, row_count });
        }
        if !rows.contains(&NONE) {
            return take(&self.rows, &UInt32Array::from(rows));
        }
        let nulls = NullBuffer::from_iter(rows.iter().map(|&row| row != NONE));
        let rows: Vec<u32> = rows.into_iter().map(|row| if row == NONE { 0 } else { row }).collect();
        take(&self.rows, &UInt32Array::new(rows.into(), Some(nulls)))
    }
}

pub(super) fn evaluate_all(
    exprs: &[Expr],
    batch: &Batch,
    place: &Place,
) -> Result<Vec<arrow_array::ArrayRef>> {
    let context = place.eval();
    exprs.iter().map(|expr| eval::evaluate_array(expr, &batch.columns, batch.row_count, &context)).collect()
}

impl Operator for HashJoin {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
