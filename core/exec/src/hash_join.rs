//! Hash join: a table of the right side, probed with the left. When the right side is over the budget, both sides are
//! parted into files by their keys' hashes and each pair of files is a join of its own, on the next level. On the last
//! level (keys nearly all equal) the build side is held whatever it takes.

mod index;
mod shared_out;

use super::Batch;
use super::filter::select;
use super::keys::KeyLayout;
use super::memory::Reservation;
use super::parallel::{Split, WAVE_COUNT_MAX, split_under};
use super::partition::{LEVEL_MAX, Partitions, Source, take};
use super::probe::{Matcher, Outer, empty, pair};
use super::query::{BoxOperator, Operator, Place, batch_bytes};
use super::reads::Read;
use super::row_widths::RowWidths;
use super::runtime_filters::KeySet;
use super::spill::SpillReader;
use arrow_array::{Array, ArrayRef, BooleanArray, NullArray, UInt32Array};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use index::JoinIndex;
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::task::SubTaskBody;
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_plan::JoinKind;
use orrery_types::SqlType;
use orrery_types::columns;
use orrery_types::kernels;
use std::collections::VecDeque;
use std::sync::Arc;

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
    /// The left side may be cut into morsels.
    pub is_left_piped: bool,
    /// The right side is read on several threads, and so may its table be built.
    pub is_right_parallel: bool,
    /// How the operator above reads the columns.
    pub reads: Vec<Read>,
}

/// No row: the end of a key's entries, or a left row without a match.
const NONE: u32 = u32::MAX;
/// A smaller table is built on one thread.
const PARALLEL_ROW_COUNT_MIN: usize = 32 << 10;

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
    /// What of its keys scans are told: places in the plan's list, and keys.
    tells: Vec<(usize, usize)>,
    /// They are told the left keys, not the right ones.
    is_reversed: bool,
    is_left_piped: bool,
    is_right_parallel: bool,
    /// The left side is asked first, so that no table is built if it is empty. Not with runtime filters that it has to wait for (RTF2).
    peeks: bool,
    peeked: VecDeque<Batch>,
    peeked_memory: Reservation,
    /// The columns that neither the condition nor the operator above reads. They are not copied.
    unread: Vec<usize>,
}

/// The right side in memory.
#[derive(Clone)]
struct Build {
    index: Arc<JoinIndex>,
    rows: Batch,
    widths: Arc<RowWidths>,
    /// FULL: which rows have a match, and the first not yet given if it has none.
    matched: Vec<bool>,
    alone: usize,
}

/// A left batch on its way.
struct Probe {
    outer: Outer,
    /// For each row, the entry of the index that comes next.
    rights: Vec<u32>,
    row: usize,
}

impl HashJoin {
    /// Joins `left` and `right`.
    pub fn new(left: BoxOperator, right: BoxOperator, spec: Spec, place: Place) -> Self {
        let (tells, is_reversed) = place.shared.runtime_filters.by_join(place.number);
        let mut unread = Vec::from_iter((0..spec.reads.len()).filter(|it| spec.reads[*it] == Read::Never));
        spec.residual.iter().for_each(|it| it.each_column(&mut |id| unread.retain(|it| *it != id)));
        // NULLs that stand in for a missing row must have the type of the others.
        let mut types = [&spec.left_types[..], &spec.right_types].concat();
        unread.iter().for_each(|it| types[*it] = SqlType::Unknown);
        HashJoin {
            unread,
            is_reversed,
            is_left_piped: spec.is_left_piped,
            is_right_parallel: spec.is_right_parallel,
            peeks: is_reversed || spec.is_left_smaller && spec.kind != JoinKind::Full && tells.is_empty(),
            peeked: VecDeque::new(),
            peeked_memory: place.reserve(),
            left: Source::Operator(left),
            right: Source::Operator(right),
            level: 0,
            left_keys: spec.left_keys,
            right_keys: spec.right_keys,
            matcher: Matcher {
                kind: spec.kind,
                condition: spec.residual,
                right_types: types.split_off(spec.left_types.len()),
                left_types: types,
            },
            build: None,
            probe: None,
            waiting: Vec::new(),
            reservation: place.reserve(),
            tells,
            place,
        }
    }

    /// Builds the table, which the morsels of the left side then share. A join that has spilled is not cut.
    async fn morsels(&mut self, cx: &Cx) -> Result<Option<Vec<BoxOperator>>> {
        if self.matcher.kind == JoinKind::Full || !self.peek(cx).await? || !self.open_build(cx).await? {
            return Ok(None);
        }
        let probing = |left, peeked| HashJoin {
            left,
            is_left_piped: false,
            is_right_parallel: false,
            right: Source::Empty,
            level: 0,
            left_keys: self.left_keys.clone(),
            right_keys: Vec::new(),
            matcher: self.matcher.clone(),
            build: self.build.clone(),
            probe: None,
            waiting: Vec::new(),
            reservation: self.place.reserve(),
            place: self.place.clone(),
            tells: Vec::new(),
            peeks: false,
            is_reversed: false,
            peeked,
            peeked_memory: self.place.reserve(),
            unread: self.unread.clone(),
        };
        match &mut self.left {
            Source::Operator(left) if self.peeked.is_empty() && self.is_left_piped => {
                split_under(cx, left, |it| probing(Source::Operator(it), VecDeque::new())).await
            }
            Source::Empty if self.level == 0 => {
                let len = self.peeked.len().div_ceil(WAVE_COUNT_MAX).max(1);
                let over = |rows: &[Batch]| {
                    Box::new(probing(Source::Empty, rows.iter().cloned().collect())) as BoxOperator
                };
                Ok(Some(std::mem::take(&mut self.peeked).make_contiguous().chunks(len).map(over).collect()))
            }
            _ => Ok(None),
        }
    }

    fn keeps_unmatched(&self) -> bool {
        matches!(self.matcher.kind, JoinKind::Left | JoinKind::Full | JoinKind::Anti)
    }

    async fn next_left(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let Some(batch) = self.peeked.pop_front() else { return self.left.next(cx).await };
        self.peeked_memory.set(self.peeked_memory.bytes().saturating_sub(batch_bytes(&batch)));
        Ok(Some(batch))
    }

    /// Reads the left side up to its first row. For reversed runtime filters it reads all, unless that takes a quarter of the memory.
    /// `false`: it has no row, so the join has ended.
    async fn peek(&mut self, cx: &Cx) -> Result<bool> {
        if !std::mem::take(&mut self.peeks) {
            return Ok(true);
        }
        let bytes_max = if self.is_reversed { self.place.shared.memory.budget_bytes() / 4 } else { 0 };
        self.tell(&[], &[])?;
        while self.peeked_memory.bytes() <= bytes_max {
            let Some(batch) = self.left.next(cx).await? else {
                self.left = Source::Empty;
                self.tell(&self.left_keys, &Vec::from_iter(&self.peeked))?;
                break;
            };
            if batch.row_count > 0 {
                self.peeked_memory.set(self.peeked_memory.bytes() + batch_bytes(&batch));
                self.peeked.push_back(batch);
            }
        }
        self.tells.clear();
        if self.peeked.is_empty() {
            self.right = Source::Empty;
        }
        Ok(!self.peeked.is_empty())
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if self.peeks && !self.peek(cx).await? {
            return Ok(None);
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
            self.tell(&[], &[])?;
            self.build = self.read_right(cx).await?;
            if self.level == 0 {
                self.tell(
                    &self.right_keys,
                    self.build.as_ref().map(|it| &it.rows).filter(|it| it.row_count > 0).as_slice(),
                )?;
            }
            if let Some(build) = &mut self.build {
                drop_unread(&mut build.rows, &self.unread, self.matcher.left_types.len());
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

    /// Tells scans on the other side the keys of these rows. Without any: that they are not known (RTF2).
    fn tell(&self, exprs: &[Expr], rows: &[&Batch]) -> Result<()> {
        for filters in self.tells.chunk_by(|a, b| a.1 == b.1) {
            let key = filters[0].1;
            let parts = rows.iter().map(|it| evaluate_all(&exprs[key..=key], it, &self.place));
            let parts = parts.collect::<Result<Vec<_>>>()?;
            let set = match &parts[..] {
                [] => None,
                [one] => KeySet::of(&one[0])?,
                _ => KeySet::of(&kernels::concat(&Vec::from_iter(parts.iter().map(|it| &*it[0])))?)?,
            };
            let set = set.map(Arc::new);
            filters.iter().for_each(|it| self.place.shared.runtime_filters.tell(it.0, set.clone()));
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
        let is_parallel = self.is_right_parallel && row_count >= PARALLEL_ROW_COUNT_MIN;
        let rows = match batches.is_empty() {
            true => empty(&self.matcher.right_types)?,
            false => concat(cx, batches, is_parallel).await?,
        };
        let index =
            JoinIndex::build(cx, self.layout()?, &rows, &self.right_keys, &self.place, is_parallel).await?;
        self.reservation.hold(bytes + index.memory_bytes())?;
        let matched = vec![false; if self.matcher.kind == JoinKind::Full { row_count } else { 0 }];
        Ok(Some(Build {
            index: Arc::new(index),
            widths: Arc::new(RowWidths::of(&rows)),
            rows,
            matched,
            alone: 0,
        }))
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

    fn begin_probe(&mut self, mut batch: Batch) -> Result<()> {
        let Some(build) = &self.build else {
            return Err(Error::internal("a join probed before it was built"));
        };
        let columns = evaluate_all(&self.left_keys, &batch, &self.place)?;
        let rights = build.index.first_entries(&columns, batch.row_count)?;
        drop_unread(&mut batch, &self.unread, 0);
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
                let (row, next) = build.index.entry(*right);
                bytes += self.outer.widths.get(self.row) + build.widths.get(row as usize);
                lefts.push(self.row as u32);
                rights.push(row);
                *right = next;
            }
            self.row += usize::from(*right == NONE);
        }
        (lefts, rights)
    }
}

/// `first`: the number of the batch's first column among those of the join.
fn drop_unread(batch: &mut Batch, unread: &[usize], first: usize) {
    for at in unread.iter().filter_map(|it| it.checked_sub(first)) {
        if let Some(column) = batch.columns.get_mut(at) {
            *column = Arc::new(NullArray::new(batch.row_count));
        }
    }
}

/// The batches as one, so that rows are taken from one array a column.
async fn concat(cx: &Cx, batches: Vec<Batch>, is_parallel: bool) -> Result<Batch> {
    let (row_count, column_count) =
        (batches.iter().map(|batch| batch.row_count).sum(), batches[0].columns.len());
    let mut parts: Vec<_> = batches.into_iter().map(|batch| batch.columns.into_iter()).collect();
    let by_column = Vec::from_iter(
        (0..column_count).map(|_| Vec::from_iter(parts.iter_mut().filter_map(Iterator::next))),
    );
    // The parts of a column are dropped as soon as it is whole.
    let whole = |arrays: Vec<ArrayRef>| kernels::concat(&Vec::from_iter(arrays.iter().map(|array| &**array)));
    let task =
        |arrays| -> SubTaskBody<ArrayRef> { Box::new(move |_| Box::pin(async move { whole(arrays) })) };
    let columns = match is_parallel {
        true => cx.join(by_column.into_iter().map(task).collect()).await?,
        false => by_column.into_iter().map(whole).collect::<Result<_>>()?,
    };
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
        let nulls = NullBuffer::new(BooleanBuffer::collect_bool(rows.len(), |at| rows[at] != NONE));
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
    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        Box::pin(self.morsels(cx))
    }

    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
