//! Follows ON DELETE CASCADE through the history: ERASE also takes the rows that once referred to an erased one.

use super::Target;
use super::foreign::{converted, pick, related};
use crate::ExecContext;
use orrery_base::kv::{KeyRange, Period, RowVersion};
use orrery_base::{Cx, Error, Result, Timestamp, TreeId};
use orrery_plan::{Referrer, Relations};
use orrery_types::catalog::{Action, ForeignKey, Table};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, encode};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// Beyond so many rows, one scan of their table is cheaper than looking each up.
const LOOKUP_COUNT_MAX: usize = 100;
/// The values that one scan of a referenced table looks for take at most this much.
const SOUGHT_BYTES_MAX: usize = 16 << 20;
/// What each of them takes besides its own bytes.
const SOUGHT_ENTRY_BYTES: usize = 2 * size_of::<Vec<u8>>() + 4 * size_of::<(TreeId, Timestamp)>();

/// The rows with a past version that referred to one of `parents`, each with the end of its last such version.
pub async fn past_referrers(
    cx: &Cx,
    context: &ExecContext,
    relations: &Relations,
    parents: &BTreeMap<TreeId, BTreeSet<Vec<u8>>>,
) -> Result<BTreeMap<(TreeId, Vec<u8>), Timestamp>> {
    let mut found = BTreeMap::new();
    for parent in relations.tables.values() {
        let Some(keys) = parents.get(&parent.table.tree) else { continue };
        let mut known = Vec::new();
        for referrer in parent.referrers.iter().filter(|it| it.key.on_delete == Action::Cascade) {
            let child = &related(relations, referrer.table)?.table;
            let reference = Reference::of(child, &referrer.key);
            let place = known.iter().position(|(other, _)| *other == reference).unwrap_or(known.len());
            if place == known.len() {
                known.push((
                    reference,
                    referred_values(cx, context, (&parent.table, keys), child, referrer).await?,
                ));
            }
            let (_, referred) = &known[place];
            let (rows, columns) = (Target::new(context, child), &referrer.key.columns);
            each_version(cx, context, child, KeyRange::all(), &mut |version| {
                let overlaps = |it: &Range<Timestamp>| it.start < version.until && version.since < it.end;
                if version.until < Timestamp::MAX
                    && let Some(value) =
                        key_of(child, columns, &pick(&rows.decode(&version.value)?, columns))?
                    && referred.get(&value).is_some_and(|periods| periods.iter().any(overlaps))
                {
                    let until = found.entry((child.tree, version.key)).or_insert(version.until);
                    *until = version.until.max(*until);
                }
                Ok(())
            })
            .await?;
        }
    }
    Ok(found)
}

/// What a foreign key looks for in its target. The partitions of a table have the same, and share a scan of the target.
#[derive(PartialEq, Eq)]
struct Reference {
    target_columns: Vec<usize>,
    types: Vec<SqlType>,
}

impl Reference {
    fn of(child: &Table, key: &ForeignKey) -> Reference {
        let types = key.columns.iter().map(|&column| child.columns[column].ty).collect();
        Reference { target_columns: key.target_columns.clone(), types }
    }
}

/// The values that past rows refer to, each with the end of its last such row in each tree.
#[derive(Default)]
struct Sought {
    ends: BTreeMap<Vec<u8>, Vec<(TreeId, Timestamp)>>,
    byte_count: usize,
}

impl Sought {
    /// The rows of one tree are added in a run.
    fn add(&mut self, value: Vec<u8>, tree: TreeId, until: Timestamp) {
        let entry_bytes = value.len() + SOUGHT_ENTRY_BYTES;
        let ends = self.ends.entry(value).or_default();
        match ends.last_mut() {
            Some((last_tree, end)) if *last_tree == tree => *end = until.max(*end),
            _ => {
                ends.push((tree, until));
                self.byte_count += entry_bytes;
            }
        }
    }
}

/// For the tree of each child, the end of its last past version that refers to a row of which no version is left, as after a
/// partition was dropped. `parts` store the rows of `target`.
pub async fn last_orphan_ends(
    cx: &Cx,
    context: &ExecContext,
    children: &[(&Arc<Table>, &ForeignKey)],
    (target, parts): (&Table, &[Arc<Table>]),
) -> Result<BTreeMap<TreeId, Timestamp>> {
    let mut last_ends = BTreeMap::new();
    let mut open = children.to_vec();
    while let Some(&(model, model_key)) = open.first() {
        let reference = Reference::of(model, model_key);
        let alike =
            Vec::from_iter(open.extract_if(.., |(child, key)| Reference::of(child, key) == reference));
        let mut sought = Sought::default();
        for (child, key) in alike {
            let period = Period { from: context.txn.versions_since(child.tree)?, to: Timestamp::MAX };
            let mut versions = context.txn.versions(child.tree, KeyRange::all(), period)?;
            let rows = Target::new(context, child);
            while let batch = versions.next_batch(cx).await?
                && !batch.is_empty()
            {
                for version in batch.into_iter().filter(|version| version.until < Timestamp::MAX) {
                    let values = pick(&rows.decode(&version.value)?, &key.columns);
                    if let Some(value) = key_of(child, &key.columns, &values)? {
                        sought.add(value, child.tree, version.until);
                    }
                }
                if sought.byte_count >= SOUGHT_BYTES_MAX {
                    let full = std::mem::take(&mut sought);
                    record_orphans(cx, context, (model, model_key), (target, parts), full, &mut last_ends)
                        .await?;
                }
            }
        }
        record_orphans(cx, context, (model, model_key), (target, parts), sought, &mut last_ends).await?;
    }
    Ok(last_ends)
}

/// Scans the target's history, and raises `last_ends` for the values that it lacks.
async fn record_orphans(
    cx: &Cx,
    context: &ExecContext,
    (child, key): (&Arc<Table>, &ForeignKey),
    (target, parts): (&Table, &[Arc<Table>]),
    mut sought: Sought,
    last_ends: &mut BTreeMap<TreeId, Timestamp>,
) -> Result<()> {
    for part in parts {
        if sought.ends.is_empty() {
            break;
        }
        let columns = part.columns_like(target, &key.target_columns);
        let columns = columns.ok_or_else(|| Error::corrupt("a partition lacks a column of its table"))?;
        let rows = Target::new(context, part);
        each_version(cx, context, part, KeyRange::all(), &mut |version| {
            let values = pick(&rows.decode(&version.value)?, &columns);
            if let Some(values) = converted(&values, part, &columns, child, &key.columns)
                && let Some(value) = key_of(child, &key.columns, &values)?
            {
                sought.ends.remove(&value);
            }
            Ok(())
        })
        .await?;
    }
    for (tree, end) in sought.ends.into_values().flatten() {
        let last_end = last_ends.entry(tree).or_insert(end);
        *last_end = end.max(*last_end);
    }
    Ok(())
}

/// When the rows with these keys had which value. At another time, a value may have been another row's.
async fn referred_values(
    cx: &Cx,
    context: &ExecContext,
    (parent, keys): (&Arc<Table>, &BTreeSet<Vec<u8>>),
    child: &Table,
    Referrer { key, .. }: &Referrer,
) -> Result<BTreeMap<Vec<u8>, Vec<Range<Timestamp>>>> {
    let ranges = match keys.len() > LOOKUP_COUNT_MAX {
        true => vec![KeyRange::all()],
        false => keys.iter().map(|it| KeyRange::prefix(it)).collect(),
    };
    let (rows, mut periods) = (Target::new(context, parent), BTreeMap::<_, Vec<_>>::new());
    for range in ranges {
        each_version(cx, context, parent, range, &mut |version| {
            if keys.contains(&version.key)
                && let values = pick(&rows.decode(&version.value)?, &key.target_columns)
                && let Some(values) = converted(&values, parent, &key.target_columns, child, &key.columns)
                && let Some(value) = key_of(child, &key.columns, &values)?
            {
                periods.entry(value).or_default().push(version.since..version.until);
            }
            Ok(())
        })
        .await?;
    }
    Ok(periods)
}

async fn each_version(
    cx: &Cx,
    context: &ExecContext,
    table: &Table,
    range: KeyRange,
    visit: &mut (dyn FnMut(RowVersion) -> Result<()> + Send),
) -> Result<()> {
    let period = Period { from: context.txn.versions_since(table.tree)?, to: Timestamp::MAX };
    let mut versions = context.txn.versions(table.tree, range, period)?;
    loop {
        let batch = versions.next_batch(cx).await?;
        if batch.is_empty() {
            return Ok(());
        }
        batch.into_iter().try_for_each(&mut *visit)?;
    }
}

/// Bytes that are equal where the values are. A NULL refers to nothing.
fn key_of(table: &Table, columns: &[usize], values: &[Datum]) -> Result<Option<Vec<u8>>> {
    let mut key = Vec::new();
    for (value, &at) in values.iter().zip(columns) {
        encode::push_key(&mut key, value, table.columns[at].ty, false)?;
    }
    Ok((!values.iter().any(Datum::is_null)).then_some(key))
}
