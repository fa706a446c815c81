//! The join of a program. Each scanned row has at most one partner, which is found by its primary key.

use super::program::{Passed, Source};
use crate::Batch;
use crate::scan::column_type;
use crate::sort::interleave;
use orrery_base::Result;
use orrery_base::codec::Bytes;
use orrery_base::kv::{KeyRange, RowRef};
use orrery_expr::functions::EvalContext;
use orrery_expr::{Expr, eval};
use orrery_plan::JoinKind;
use orrery_types::columns::{datum_at, nulls_of};
use orrery_types::{SqlType, encode};
use std::ops::Bound;

pub(super) struct Join {
    pub inner: Source,
    /// The values of the inner table's primary key, over the scan's columns.
    pub keys: Vec<Expr>,
    /// A partner's key is in one of these, which are in order.
    pub ranges: Vec<KeyRange>,
    pub kind: JoinKind,
    /// What else must hold, over the columns of both tables.
    pub residual: Option<Expr>,
    /// The inner table's columns come first.
    pub is_flipped: bool,
}

impl Join {
    /// Returns `None` for a full join, since no scanned row leads to the inner rows without a partner.
    pub fn new(inner: Source, keys: Vec<Expr>, kind: JoinKind, residual: Option<Expr>) -> Option<Join> {
        let ranges = vec![KeyRange::all()];
        (kind != JoinKind::Full).then_some(Join { inner, keys, ranges, kind, residual, is_flipped: false })
    }

    /// The key of each row's partner, unless it cannot have one.
    pub fn keys_of(&self, rows: &Batch, context: &EvalContext<'_>) -> Result<Vec<Option<Vec<u8>>>> {
        let evaluate = |key| eval::evaluate_array(key, &rows.columns, rows.row_count, context);
        let columns = self.keys.iter().map(evaluate).collect::<Result<Vec<_>>>()?;
        let key_of = |row: usize| {
            let mut key = Vec::new();
            for (expr, column) in self.keys.iter().zip(&columns) {
                let value = datum_at(&**column, expr.ty(), row)?;
                if value.is_null() {
                    return Ok(None);
                }
                encode::push_key(&mut key, &value, expr.ty(), false)?;
            }
            Ok(self.is_in_ranges(&key).then_some(key))
        };
        (0..rows.row_count).map(key_of).collect()
    }

    fn is_in_ranges(&self, key: &[u8]) -> bool {
        let ends_before = |range: &KeyRange| match &range.end {
            Bound::Included(end) => **end < *key,
            Bound::Excluded(end) => **end <= *key,
            Bound::Unbounded => false,
        };
        self.ranges.get(self.ranges.partition_point(ends_before)).is_some_and(|range| range.contains(key))
    }

    /// Joins the rows that have passed the scan's filter. `found` has what is under the keys, by the places of the scanned rows.
    pub fn apply(
        &self,
        scanned: &Source,
        outer: Passed,
        found: &[Option<Bytes>],
        context: &EvalContext<'_>,
    ) -> Result<Passed> {
        let keys = self.keys_of(&outer.batch, context)?;
        let candidate = |(row, (key, place)): (usize, (&'_ Option<Vec<u8>>, &usize))| {
            Some((row, key.clone()?, found[*place].clone()?))
        };
        let candidates = Vec::from_iter(keys.iter().zip(&outer.places).enumerate().filter_map(candidate));
        let stored =
            candidates.iter().map(|(_, key, value)| RowRef { key_prefix: &[], key_suffix: key, value });
        let inner = self.inner.read(&Vec::from_iter(stored), context)?;
        // For each outer row, its partner's row in the inner batch.
        let mut partners = vec![None; outer.batch.row_count];
        for (inner_row, place) in inner.places.iter().enumerate() {
            let (outer_row, ..) = candidates[*place];
            partners[outer_row] = Some(inner_row);
        }
        let pairs =
            Pairs { join: self, outer_types: scanned.types(), outer: &outer.batch, inner: &inner.batch };
        if let Some(residual) = &self.residual {
            let paired = Vec::from_iter((0..partners.len()).filter(|row| partners[*row].is_some()));
            let both = pairs.batch(&paired, Some(&partners))?;
            let holds = eval::filter_mask(residual, &both.columns, both.row_count, context)?;
            paired
                .iter()
                .zip(holds.values())
                .filter(|(_, holds)| !holds)
                .for_each(|(row, _)| partners[*row] = None);
        }
        let is_given = |row: &usize| match self.kind {
            JoinKind::Inner | JoinKind::Semi => partners[*row].is_some(),
            JoinKind::Anti => partners[*row].is_none(),
            JoinKind::Left | JoinKind::Full => true,
        };
        let given = Vec::from_iter((0..partners.len()).filter(is_given));
        let gives_inner = !matches!(self.kind, JoinKind::Semi | JoinKind::Anti);
        let batch = pairs.batch(&given, gives_inner.then_some(&partners))?;
        Ok(Passed { batch, places: given.iter().map(|row| outer.places[*row]).collect() })
    }
}

/// The decoded rows of both sides.
struct Pairs<'a> {
    join: &'a Join,
    outer_types: Vec<SqlType>,
    outer: &'a Batch,
    inner: &'a Batch,
}

impl Pairs<'_> {
    /// Some outer rows. With `partners`, each has its partner's columns too, or NULLs.
    fn batch(&self, rows: &[usize], partners: Option<&[Option<usize>]>) -> Result<Batch> {
        let picks = Vec::from_iter(rows.iter().map(|row| (0, *row)));
        let mut columns = interleave(&[self.outer], &picks, &self.outer_types)?.columns;
        if let Some(partners) = partners {
            let types = self.join.inner.types();
            let nulls = Batch {
                columns: types.iter().map(|ty| nulls_of(*ty, 1)).collect::<Result<_>>()?,
                row_count: 1,
            };
            let picks =
                Vec::from_iter(rows.iter().map(|row| partners[*row].map_or((1, 0), |partner| (0, partner))));
            let at = if self.join.is_flipped { 0 } else { columns.len() };
            columns.splice(at..at, interleave(&[self.inner, &nulls], &picks, &types)?.columns);
        }
        Ok(Batch { columns, row_count: rows.len() })
    }
}

impl Source {
    fn types(&self) -> Vec<SqlType> {
        self.columns.iter().map(|ordinal| column_type(&self.table, *ordinal)).collect()
    }
}
