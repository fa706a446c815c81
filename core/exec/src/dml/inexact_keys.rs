//! Foreign keys whose values do not compare by their bytes ([`KeyComparison`]).
//!
//! PERIOD1: whoever checks a period first locks the other values of the key: a referring row shares the lock, and a referenced row that
//! has gone or shrunk takes it alone. So the later of the two sees what the earlier has committed.

use super::foreign::{converted, has_values, pick, referring};
use super::target::{Newest, Target};
use crate::ExecContext;
use crate::methods::{IndexAccess, exclusion};
use orrery_base::kv::{ReadMode, RowLock, Transaction, Wait};
use orrery_base::task::Cx;
use orrery_base::{Error, Result};
use orrery_expr::functions::collations::{Ties, key_of};
use orrery_types::catalog::{ForeignKey, Index, KeyComparison, Table};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::ranges::{self, Range};
use orrery_types::{SqlType, encode};
use std::sync::Arc;

/// The values as the referenced index has them.
pub(super) fn indexed_values(key: &ForeignKey, mut values: Vec<Datum>) -> Result<Vec<Datum>> {
    if let KeyComparison::Collated(languages) = &key.comparison {
        for (value, language) in values.iter_mut().zip(languages) {
            if let Some(language) = language {
                *value = key_of(value, language, Ties::Equal)?;
            }
        }
    }
    Ok(values)
}

/// Whether a row of the key's table refers to these values, or to a part of their period.
pub(super) fn refers_to(table: &Table, key: &ForeignKey, row: &[Datum], values: &[Datum]) -> Result<bool> {
    if key.comparison == KeyComparison::Exact {
        return Ok(has_values(table, row, &key.columns, values));
    }
    for (place, (&ordinal, value)) in key.columns.iter().zip(values).enumerate() {
        let matches = match &key.comparison {
            KeyComparison::Collated(languages) if let Some(language) = &languages[place] => {
                key_of(&row[ordinal], language, Ties::Equal)? == key_of(value, language, Ties::Equal)?
            }
            KeyComparison::Period if place + 1 == values.len() => {
                let ty = table.columns[ordinal].ty;
                let own = ranges_of(&row[ordinal], ty)?;
                ranges_of(value, ty)?.iter().any(|range| own.iter().any(|own| ranges::overlap(own, range)))
            }
            _ => has_values(table, row, &[ordinal], std::slice::from_ref(value)),
        };
        if !matches {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The keys of the rows of which [`refers_to`] holds. An index is searched by the columns that compare exactly.
pub(super) async fn referring_rows(
    cx: &Cx,
    target: &Target<'_>,
    key: &ForeignKey,
    values: &[Datum],
) -> Result<Vec<Vec<u8>>> {
    let is_exact = |place: &usize| match &key.comparison {
        KeyComparison::Exact => true,
        KeyComparison::Period => place + 1 < values.len(),
        KeyComparison::Collated(languages) => languages[*place].is_none(),
    };
    let places = Vec::from_iter((0..values.len()).filter(is_exact));
    let columns = Vec::from_iter(places.iter().map(|&place| key.columns[place]));
    let mut found = Vec::new();
    for row_key in referring(cx, target.context, target.table, &columns, &pick(values, &places)).await? {
        cx.charge(256).await?;
        if let Newest::Row(bytes, _) =
            target.newest(cx, target.table.tree, &row_key, ReadMode::Current).await?
            && refers_to(target.table, key, &target.decode(&bytes)?, values)?
        {
            found.push(row_key);
        }
    }
    Ok(found)
}

/// The referenced side of a key with a period.
pub(super) struct Periods<'a> {
    pub(super) context: &'a ExecContext,
    pub(super) table: &'a Arc<Table>,
    /// The referenced columns, of which the period is the last.
    pub(super) columns: &'a [usize],
}

impl Periods<'_> {
    /// Whether the rows of these partitions, or of the table itself, cover the period of a referring row.
    pub(super) async fn cover(&self, cx: &Cx, parts: &[Arc<Table>], values: &[Datum]) -> Result<bool> {
        if !self.table.is_partitioned() {
            return self.cover_alone(cx, values).await;
        }
        // The partition key is among the equal values, so one partition has all of the rows.
        for table in parts {
            let columns = table
                .columns_like(self.table, self.columns)
                .ok_or_else(|| Error::corrupt("a partition lacks a column of its table"))?;
            if (Periods { table, columns: &columns, ..*self }).cover_alone(cx, values).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a row of `child` has lost its cover, now that the row with the `old` values has gone or changed.
    pub(super) async fn leave_uncovered(
        &self,
        cx: &Cx,
        child: &Arc<Table>,
        key: &ForeignKey,
        old: &[Datum],
    ) -> Result<bool> {
        let Some(wanted) = converted(old, self.table, self.columns, child, &key.columns) else {
            return Ok(false);
        };
        self.lock(cx, old, RowLock::Update).await?;
        let target = Target::new(self.context, child);
        let mut referrers = super::referrers::Referrers::new(&target, key, &wanted, RowLock::KeyShare);
        while let Some(referrer) = referrers.next(cx).await? {
            let last = old.len() - 1;
            let values = [&old[..last], std::slice::from_ref(&referrer.row[key.columns[last]])].concat();
            if !self.cover_alone(cx, &values).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn cover_alone(&self, cx: &Cx, values: &[Datum]) -> Result<bool> {
        self.lock(cx, values, RowLock::KeyShare).await?;
        is_covered(cx, &*self.context.txn, self.table, self.columns, values, ReadMode::Current).await
    }

    /// PERIOD1.
    async fn lock(&self, cx: &Cx, values: &[Datum], mode: RowLock) -> Result<()> {
        let (index, places) = period_index(self.table, self.columns)?;
        let mut name = b"period".to_vec();
        for &place in &places[..places.len() - 1] {
            encode::push_key(&mut name, &values[place], self.table.columns[self.columns[place]].ty, false)?;
        }
        self.context.spill_writes(cx).await?;
        self.context.txn.lock(cx, index.tree, &name, mode, Wait::Block).await?;
        Ok(())
    }
}

/// Whether the rows that a table stores cover the period among these values of its referenced `columns`. It takes no lock.
pub(super) async fn is_covered(
    cx: &Cx,
    txn: &dyn Transaction,
    table: &Table,
    columns: &[usize],
    values: &[Datum],
    mode: ReadMode,
) -> Result<bool> {
    let (index, places) = period_index(table, columns)?;
    let values = pick(values, &places);
    let last = values.len() - 1;
    let ty = table.columns[columns[last]].ty;
    let mut present = Vec::new();
    for entry in exclusion::conflicting_entries(IndexAccess { cx, txn, table, index }, &values, mode).await? {
        present.extend(ranges_of(&entry[last], ty)?);
    }
    let present = ranges::joined(present);
    Ok(!present.is_empty()
        && ranges_of(&values[last], ty)?
            .iter()
            .all(|range| present.iter().any(|cover| ranges::contains(cover, range))))
}

/// The referenced index, and the place of each of its keys among `columns`.
fn period_index<'t>(table: &'t Table, columns: &[usize]) -> Result<(&'t Index, Vec<usize>)> {
    let places_of = |index: &Index| {
        let places = index
            .columns
            .iter()
            .map(|key| columns.iter().position(|&column| column == key.ordinal))
            .collect::<Option<Vec<_>>>()?;
        (places.len() == columns.len() && places.last() == Some(&(columns.len() - 1))).then_some(places)
    };
    let mut indexes = table.indexes.iter().filter(|index| index.declared.has_period && index.is_referable());
    indexes
        .find_map(|index| Some((index, places_of(index)?)))
        .ok_or_else(|| Error::internal("a foreign key without the key that it refers to"))
}

fn ranges_of(period: &Datum, ty: SqlType) -> Result<Vec<Range>> {
    match (period, ty) {
        (Datum::Null, _) => Ok(Vec::new()),
        (Datum::Text(text), SqlType::TextBacked(TextBacked::Range(span))) => {
            Ok(vec![ranges::stored(text, span)?])
        }
        (Datum::Text(text), SqlType::TextBacked(TextBacked::Multirange(span))) => {
            ranges::parse_many(text, span, FormatSettings::default())
        }
        _ => Err(Error::internal("a period that is no range")),
    }
}
