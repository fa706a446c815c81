//! Joins two inputs that come sorted by their keys: both are read once, and no more is held of each than a batch.
//!
//! Invariant MJN1: of each key the right side has one row at most, or only whether there is one matters (`Op::EquiJoin`). So a left
//! row is done with the right one at hand, and a right row once the left keys are past it.

use super::Batch;
use super::hash_join::{Spec, evaluate_all};
use super::keys::{Bytes, SortForm, encode_sort};
use super::partition::take;
use super::probe::{Matcher, Outer};
use super::query::{BoxOperator, Operator, Place, batch_bytes};
use super::row_widths::RowWidths;
use arrow_array::{Array, ArrayRef, UInt32Array};
use arrow_buffer::NullBuffer;
use orrery_base::limits::BATCH_BYTES;
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_expr::Expr;
use orrery_expr::functions::Value;
use orrery_expr::functions::kernel::Arg;
use orrery_plan::JoinKind;
use std::cmp::Ordering;

/// See the module.
pub struct MergeJoin {
    left: BoxOperator,
    right: BoxOperator,
    left_keys: Vec<Expr>,
    right_keys: Vec<Expr>,
    forms: Vec<SortForm>,
    matcher: Matcher,
    outer: Option<(Outer, Sorted)>,
    /// The right batch at hand; `None` after the last.
    inner: Option<(Batch, Sorted)>,
    is_right_done: bool,
    place: Place,
}

/// The keys of a batch, which ascend, and the first row that is not done.
struct Sorted {
    keys: SortedKeys,
    /// Where a key column is NULL: that matches nothing.
    nulls: Option<NullBuffer>,
    row: usize,
    row_count: usize,
    /// Of the right side, whose rows may be repeated.
    widths: RowWidths,
}

enum SortedKeys {
    Integers(Vec<i64>),
    Bytes(Bytes),
}

impl MergeJoin {
    /// Joins `left` and `right`.
    pub fn new(left: BoxOperator, right: BoxOperator, spec: Spec, place: Place) -> Self {
        let form = |key: &Expr| SortForm { ty: key.ty(), descending: false, nulls_first: false };
        MergeJoin {
            left,
            right,
            forms: spec.left_keys.iter().map(form).collect(),
            left_keys: spec.left_keys,
            right_keys: spec.right_keys,
            matcher: Matcher {
                kind: spec.kind,
                condition: spec.residual,
                left_types: spec.left_types,
                right_types: spec.right_types,
            },
            outer: None,
            inner: None,
            is_right_done: false,
            place,
        }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            if self.inner.is_none() && !self.is_right_done {
                let right = read(cx, &mut self.right, &self.right_keys, &self.forms, &self.place).await?;
                self.inner = right.map(|(batch, keys)| {
                    let widths = RowWidths::of(&batch);
                    (batch, Sorted { widths, ..keys.without_nulls() })
                });
                self.is_right_done = self.inner.is_none();
            }
            if self.outer.is_none() {
                // Nothing is left that a left row could match.
                if self.is_right_done && matches!(self.matcher.kind, JoinKind::Inner | JoinKind::Semi) {
                    return Ok(None);
                }
                let left = read(cx, &mut self.left, &self.left_keys, &self.forms, &self.place).await?;
                let Some((batch, keys)) = left else { return Ok(None) };
                self.outer = Some((Outer::new(batch), keys));
            }
            let Some((outer, left)) = &mut self.outer else { continue };
            let Some((batch, right)) = &mut self.inner else {
                let rest = self.matcher.leftover(outer)?;
                self.outer = None;
                if rest.is_some() {
                    return Ok(rest);
                }
                continue;
            };
            let (left_rows, right_rows) = pairs(left, right)?;
            let mut joined = None;
            if !left_rows.is_empty() {
                // A semi or anti join without a condition does not look at the right row.
                let looks = self.matcher.kind.has_right() || self.matcher.condition.is_some();
                let rows = match looks {
                    true => take(batch, &UInt32Array::from(right_rows))?,
                    false => Batch { columns: Vec::new(), row_count: right_rows.len() },
                };
                let (place, mut ignored) = (&self.place, |_: usize| {});
                joined = self.matcher.candidates(cx, outer, &left_rows, rows, place, &mut ignored).await?;
            }
            if right.row == right.row_count {
                self.inner = None;
            } else if joined.is_none() && left.row == left.row_count {
                joined = self.matcher.leftover(outer)?;
                self.outer = None;
            }
            if let Some(joined) = joined {
                cx.charge(batch_bytes(&joined)).await?;
                return Ok(Some(joined));
            }
        }
    }
}

/// The next rows of a side that are any, with their keys.
async fn read(
    cx: &Cx,
    input: &mut BoxOperator,
    keys: &[Expr],
    forms: &[SortForm],
    place: &Place,
) -> Result<Option<(Batch, Sorted)>> {
    while let Some(batch) = input.next(cx).await? {
        cx.charge(16 * batch.row_count).await?;
        if batch.row_count > 0 {
            let columns = evaluate_all(keys, &batch, place)?;
            let sorted = Sorted::new(&columns, forms, batch.row_count)?;
            return Ok(Some((batch, sorted)));
        }
    }
    Ok(None)
}

impl Sorted {
    fn new(columns: &[ArrayRef], forms: &[SortForm], row_count: usize) -> Result<Self> {
        let mut nulls: Option<NullBuffer> = None;
        for column in columns {
            nulls = NullBuffer::union(nulls.as_ref(), column.logical_nulls().as_ref());
        }
        let nulls = nulls.filter(|nulls| nulls.null_count() > 0);
        let keys = match integers(columns)? {
            Some(integers) => SortedKeys::Integers(integers),
            None => SortedKeys::Bytes(encode_sort(columns, forms, row_count)?),
        };
        Ok(Sorted { keys, nulls, row: 0, row_count, widths: RowWidths::default() })
    }

    /// As the right side: rows with a NULL in a lone key come last, and match nothing.
    fn without_nulls(mut self) -> Self {
        if let (SortedKeys::Integers(_), Some(nulls)) = (&self.keys, &self.nulls) {
            self.row_count -= nulls.null_count();
        }
        self
    }

    fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }
}

/// A lone key of integers, as such.
fn integers(columns: &[ArrayRef]) -> Result<Option<Vec<i64>>> {
    let [column] = columns else { return Ok(None) };
    Ok(match Arg::new(&Value::Array(column.clone()))? {
        Arg::I16(values, _) => Some(values.iter().map(|&value| value.into()).collect()),
        Arg::I32(values, _) => Some(values.iter().map(|&value| value.into()).collect()),
        Arg::I64(values, _) => Some(values.to_vec()),
        Arg::Null => Some(vec![0; column.len()]),
        _ => None,
    })
}

/// The matches of the rows that are left, up to the end of either side or a batch's worth of bytes. Errors: XX000.
fn pairs(left: &mut Sorted, right: &mut Sorted) -> Result<(Vec<u32>, Vec<u32>)> {
    let (mut left_row, mut right_row) = (left.row, right.row);
    let (mut left_rows, mut right_rows) = (Vec::new(), Vec::new());
    let mut walk = |compare: &dyn Fn(usize, usize) -> Ordering| {
        let mut bytes = 0;
        while left_row < left.row_count && bytes < BATCH_BYTES {
            if left.is_null(left_row) {
                left_row += 1;
                continue;
            }
            while right_row < right.row_count && compare(left_row, right_row).is_gt() {
                right_row += 1;
            }
            if right_row == right.row_count {
                break;
            }
            if compare(left_row, right_row).is_eq() {
                left_rows.push(left_row as u32);
                right_rows.push(right_row as u32);
                bytes += right.widths.get(right_row);
            }
            left_row += 1;
        }
    };
    match (&left.keys, &right.keys) {
        (SortedKeys::Integers(a), SortedKeys::Integers(b)) => walk(&|left, right| a[left].cmp(&b[right])),
        (SortedKeys::Bytes(a), SortedKeys::Bytes(b)) => walk(&|left, right| a.row(left).cmp(b.row(right))),
        _ => return Err(Error::internal("a merge of keys of two forms")),
    }
    (left.row, right.row) = (left_row, right_row);
    Ok((left_rows, right_rows))
}

impl Operator for MergeJoin {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
