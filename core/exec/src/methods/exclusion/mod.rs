//! The index of an exclusion constraint. An entry's key has the hash of the values compared with `=`, and the [`Interval`] of the first value
//! compared with `&&` or `-|-`. Its value has the values themselves, which decide (docs/internals/format.md).
//!
//! Invariant EXC1: before it looks for conflicts, a transaction locks the interval under that hash. Of two transactions with rows that
//! conflict, the second therefore waits for the first, and then sees its entry.

mod interval;
mod search;

use super::{Entry, Found, IndexAccess, IndexMethod, Search, Tally};
use crate::Shared;
use interval::Interval;
use orrery_base::error::Subject;
use orrery_base::hash::hash64;
use orrery_base::kv::{self, KeyRange, Lookup, ReadMode, RowLock, Wait, prefix_end};
use orrery_base::{BoxFuture, Error, Result, SqlState};
use orrery_types::catalog::{Index, IndexKind, Table};
use orrery_types::codec::RowLayout;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::{SqlType, encode, names};
use std::ops::Bound;

const HASH_BYTES: usize = 8;
/// The hash, the interval's level and its start. The row key follows.
const HEAD_BYTES: usize = HASH_BYTES + 9;

pub(super) struct Exclusion;

impl IndexMethod for Exclusion {
    fn validate(&self, table: &Table, index: &Index) -> Result<()> {
        let shape = Shape::of(table, index);
        for (operator, &ty) in shape.operators.iter().zip(&shape.types) {
            let method = index.kind.name();
            if ty == SqlType::Json
                || method == "gist" && matches!(ty, SqlType::Jsonb | SqlType::Array(_) | SqlType::Record(_))
            {
                return Err(orrery_expr::gin::no_class(ty, method));
            }
            let (state, problem) = match operator.as_str() {
                "=" => continue,
                "&&" | "-|-" if !interval::supports(operator, ty) => {
                    (SqlState::UNDEFINED_FUNCTION, "does not exist")
                }
                "<>" | "&&" | "-|-" if matches!(method, "gist" | "spgist") => continue,
                _ => (SqlState::WRONG_OBJECT_TYPE, "cannot be used in this exclusion constraint"),
            };
            return Err(Error::new(state, format!("operator {ty} {operator} {ty} {problem}")));
        }
        Ok(())
    }

    /// The head of the key, then the value.
    fn entry(&self, table: &Table, index: &Index, row: &[Datum], _: &[u8]) -> Result<Entry> {
        let (shape, values, mut bytes) = (Shape::of(table, index), values_of(index, row), Vec::new());
        let Some((hash, interval)) = shape.position(&values)? else { return Ok(Entry::default()) };
        encode::row(&shape.layout, &shape.types, &values, &mut bytes)?;
        Ok(Entry { bytes: [head(hash, interval.level(), interval.first), bytes].concat(), is_unique: false })
    }

    fn replace(&self, at: IndexAccess<'_>, old: &[u8], new: &[u8], row_key: &[u8]) -> Result<()> {
        stored(old, row_key).map_or(Ok(()), |(key, _)| at.txn.delete(at.tree(), &key))?;
        stored(new, row_key).map_or(Ok(()), |(key, value)| at.txn.put(at.tree(), &key, &value))
    }

    fn search<'a>(
        &self,
        at: IndexAccess<'a>,
        shared: &'a Shared,
        searches: &'a [Search],
    ) -> BoxFuture<'a, Result<Found>> {
        Box::pin(search::run(at, searches, shared.context.work_memory_bytes / 2))
    }

    fn expect(&self, entry: &[u8], row_key: &[u8], tally: &mut Tally) -> Option<(Vec<u8>, Vec<u8>)> {
        tally.count += 1;
        stored(entry, row_key)
    }
}

fn stored(entry: &[u8], row_key: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    entry.split_at_checked(HEAD_BYTES).map(|(head, value)| ([head, row_key].concat(), value.to_vec()))
}

fn head(hash: u64, level: u8, position: u64) -> Vec<u8> {
    [&hash.to_be_bytes()[..], &[level], &position.to_be_bytes()].concat()
}

/// A row's values in the index's columns, the predicate's included.
pub(crate) fn values_of(index: &Index, row: &[Datum]) -> Vec<Datum> {
    index.columns.iter().map(|it| row[it.ordinal].clone()).collect()
}

/// A constraint's key columns.
struct Shape<'a> {
    operators: &'a [String],
    types: Vec<SqlType>,
    layout: RowLayout,
}

impl<'a> Shape<'a> {
    fn of(table: &Table, index: &'a Index) -> Self {
        let operators =
            if let IndexKind::Exclusion { operators, .. } = &index.kind { &operators[..] } else { &[] };
        let types: Vec<SqlType> =
            index.columns.iter().take(operators.len()).map(|it| table.columns[it.ordinal].ty).collect();
        let layout =
            RowLayout::new(1, &types.iter().map(|it| encode::physical_type(*it)).collect::<Vec<_>>());
        Shape { operators, types, layout }
    }

    /// `None` for values that conflict with nothing.
    fn position(&self, values: &[Datum]) -> Result<Option<(u64, Interval)>> {
        if values.iter().any(Datum::is_null) {
            return Ok(None);
        }
        let (mut hash, mut first) = (0, None);
        for ((operator, &ty), value) in self.operators.iter().zip(&self.types).zip(values) {
            match operator.as_str() {
                "=" => hash = hash64(hash, &key(value, ty)?),
                "<>" => {}
                _ => match Interval::of(operator, value, ty)? {
                    Some(interval) => first = first.or(Some(interval)),
                    None => return Ok(None),
                },
            }
        }
        Ok(Some((hash, first.unwrap_or(Interval::ALL))))
    }

    /// Whether every operator holds, or `instead` for every column.
    fn holds(&self, instead: Option<&str>, a: &[Datum], b: &[Datum]) -> Result<bool> {
        for ((operator, &ty), (a, b)) in self.operators.iter().zip(&self.types).zip(a.iter().zip(b)) {
            let holds = match instead.unwrap_or(operator) {
                "=" => key(a, ty)? == key(b, ty)?,
                "<>" => key(a, ty)? != key(b, ty)?,
                operator => interval::holds(operator, a, b, ty)?,
            };
            if !holds {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn key(value: &Datum, ty: SqlType) -> Result<Vec<u8>> {
    let mut key = Vec::new();
    encode::push_key(&mut key, value, ty, false).map(|()| key)
}

/// The row whose values are checked.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Checked<'a> {
    /// The row with this key, which is being written.
    Row(&'a [u8]),
    /// Whichever row has them by now, if any.
    Deferred,
    /// A row of an index build, which has locked writers out.
    Built,
}

/// Returns 23P01 if another row conflicts with these values, and whether that row is newer than the snapshot.
pub(crate) async fn conflict(
    at: IndexAccess<'_>,
    values: &[Datum],
    checked: Checked<'_>,
) -> Result<Option<(Error, bool)>> {
    let shape = Shape::of(at.table, at.index);
    let Some((hash, interval)) = shape.position(values)? else { return Ok(None) };
    if checked != Checked::Built {
        lock_interval(at, hash, interval).await?;
    }
    let mut is_present = checked != Checked::Deferred;
    let mut found = None;
    let mut neighbours = Neighbours::new(at, hash, interval);
    while let Some((key, value)) = neighbours.next().await? {
        let other = encode::decode_row(&shape.layout, &shape.types, &value)?;
        if !is_present && shape.holds(Some("="), values, &other)? {
            is_present = true;
        } else if found.is_none()
            && checked != Checked::Row(row_key_of(&key))
            && shape.holds(None, values, &other)?
        {
            found = settled_conflict(at, &shape, values, &key).await?;
        }
        if let Some((other, is_newer)) = found.as_ref().filter(|_| is_present) {
            return Ok(Some((violation(at, values, other, checked), *is_newer)));
        }
    }
    Ok(None)
}

/// The values of all entries that a row with these values would conflict with.
pub(crate) async fn conflicting_entries(
    at: IndexAccess<'_>,
    values: &[Datum],
    mode: ReadMode,
) -> Result<Vec<Vec<Datum>>> {
    let shape = Shape::of(at.table, at.index);
    let mut found = Vec::new();
    let Some((hash, interval)) = shape.position(values)? else { return Ok(found) };
    let mut neighbours = Neighbours { mode, ..Neighbours::new(at, hash, interval) };
    while let Some((_, value)) = neighbours.next().await? {
        let other = encode::decode_row(&shape.layout, &shape.types, &value)?;
        if shape.holds(None, values, &other)? {
            found.push(other);
        }
    }
    Ok(found)
}

/// Reads the entries that may overlap an interval, in each level that has any.
struct Neighbours<'a> {
    at: IndexAccess<'a>,
    hash: u64,
    interval: Interval,
    next_level: u8,
    mode: ReadMode,
    entries: Option<super::Reader<'a>>,
}

impl<'a> Neighbours<'a> {
    fn new(at: IndexAccess<'a>, hash: u64, interval: Interval) -> Self {
        Neighbours { at, hash, interval, next_level: 0, mode: ReadMode::Current, entries: None }
    }

    async fn next(&mut self) -> Result<Option<(Vec<u8>, Vec<u8>)>> {
        let Neighbours { at, hash, interval, .. } = *self;
        loop {
            if let Some(entries) = &mut self.entries
                && let Some(entry) = entries.next().await?
            {
                at.cx.charge(256).await?;
                return Ok(Some(entry));
            }
            let later = KeyRange {
                start: Bound::Included(head(hash, self.next_level, 0)),
                end: prefix_end(&hash.to_be_bytes()),
            };
            let Some((first, _)) = at.first_in(later, self.mode, false).await? else { return Ok(None) };
            let level = *first
                .get(HASH_BYTES)
                .filter(|level| **level <= 64)
                .ok_or_else(|| Error::corrupt("an index entry cannot be read"))?;
            let start =
                Bound::Included(head(hash, level, interval.first.saturating_sub(interval::span(level))));
            self.entries = Some(
                at.read(KeyRange { start, end: prefix_end(&head(hash, level, interval.last)) }, self.mode)?,
            );
            self.next_level = level + 1;
        }
    }
}

fn row_key_of(key: &[u8]) -> &[u8] {
    key.get(HEAD_BYTES..).unwrap_or_default()
}

/// EXC1. An interval takes up to 250 locks, so a transaction that holds very many locks all intervals of the hash instead.
async fn lock_interval(at: IndexAccess<'_>, hash: u64, interval: Interval) -> Result<()> {
    let interval = if at.txn.has_many_locks() { Interval::ALL } else { interval };
    for (level, first, mode) in interval.locks() {
        let key = head(hash, level, first);
        if !at.txn.try_lock(at.tree(), &key, mode)? {
            at.txn.lock(at.cx, at.tree(), &key, mode, Wait::Block).await?;
        }
    }
    Ok(())
}

/// Waits for a transaction that is changing an entry, and returns its values if they still conflict.
async fn settled_conflict(
    at: IndexAccess<'_>,
    shape: &Shape<'_>,
    values: &[Datum],
    key: &[u8],
) -> Result<Option<(Vec<Datum>, bool)>> {
    at.txn.lock(at.cx, at.tree(), row_key_of(key), RowLock::KeyShare, Wait::Block).await?;
    let mut value = Vec::new();
    let found =
        kv::lookup(at.cx, at.txn, at.tree(), key, ReadMode::Current, &mut |it| value = it.to_vec()).await?;
    let Lookup::Found { newer } = found else { return Ok(None) };
    let other = encode::decode_row(&shape.layout, &shape.types, &value)?;
    Ok(shape.holds(None, values, &other)?.then_some((other, newer)))
}

fn violation(at: IndexAccess<'_>, values: &[Datum], other: &[Datum], checked: Checked<'_>) -> Error {
    let ordinals: Vec<usize> = at.index.columns.iter().take(other.len()).map(|it| it.ordinal).collect();
    let [own, other] =
        [values, other].map(|it| crate::dml::shown_key(&FormatSettings::default(), at.table, &ordinals, it));
    let (what, existing) = if checked == Checked::Built {
        ("could not create", "")
    } else {
        ("conflicting key value violates", "existing ")
    };
    Error::new(
        SqlState::EXCLUSION_VIOLATION,
        format!("{what} exclusion constraint \"{}\"", names::last(&at.index.name)),
    )
    .with_detail(format!("Key {own} conflicts with {existing}key {other}."))
    .about(Subject::Table, &at.table.name)
    .about(Subject::Constraint, &at.index.name)
}
