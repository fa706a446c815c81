//! ANALYZE: one pass over a table's rows, which counts them and keeps a uniform sample (Vitter's algorithm R, seeded by
//! the table, so that the same rows give the same statistics).
//!
//! From the sample, per column: the share of NULLs, the number of distinct values (Haas and Stokes' Duj1 estimator, as
//! PostgreSQL), the most common values, an equi-depth histogram of the others, and the correlation with key order. And for the columns
//! at the front of a key, the number of distinct tuples.

use orrery_base::kv::{KeyRange, ReadMode};
use orrery_base::rng::Rng;
use orrery_base::{Cx, Result};
use orrery_exec::ExecContext;
use orrery_exec::reservoir::Sample;
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::{ColumnGroup, ColumnStatistics, Table, TableStatistics};
use orrery_types::codec::{RowLayout, RowView};
use orrery_types::datum::Datum;
use orrery_types::encode;

/// Most common values kept, and buckets of the histogram.
const TARGET_COUNT: usize = 100;
/// Longer values take no part in most common values and histograms.
const VALUE_BYTES_MAX: usize = 1024;

/// Collects a table's statistics. Suspends on pages and budget. Errors: XX001 for damaged rows.
pub async fn analyze(
    cx: &Cx,
    context: &ExecContext,
    catalog: &Catalog,
    table: &Table,
) -> Result<TableStatistics> {
    let mut sample = Sample::new(Rng::fork(u64::from(table.id.0), "analyze"));
    let mut scan = context.txn.scan(table.tree, KeyRange::all(), ReadMode::Snapshot, false)?;
    while scan.next_batch(cx, &mut sample).await? {}
    sample.rows.sort_by_key(|row| row.0);
    let layout = complete(cx, context, catalog, table, &mut sample).await?;
    let mut columns = Vec::with_capacity(table.columns.len());
    for ordinal in 0..table.columns.len() {
        cx.charge(sample.rows.len() * 64).await?;
        columns.push(column(table, &layout, ordinal, &sample)?);
    }
    let mut groups: Vec<ColumnGroup> = Vec::new();
    for ordinals in key_fronts(table) {
        cx.charge(sample.rows.len() * 64).await?;
        if groups.iter().all(|it| it.columns != ordinals) {
            groups.push(group(table, &layout, ordinals, &sample)?);
        }
    }
    Ok(TableStatistics { row_count: sample.row_count, byte_count: sample.byte_count, columns, groups })
}

/// Columns that are together at the front of a key, two and more; each set ascending.
fn key_fronts(table: &Table) -> Vec<Vec<usize>> {
    let mut keys = vec![table.primary_key.clone()];
    keys.extend(
        table
            .indexes
            .iter()
            .filter(|it| it.kind.is_ordered())
            .map(|it| it.columns.iter().map(|column| column.ordinal).collect()),
    );
    let fronts = keys.iter().flat_map(|key| (2..=key.len()).map(|count| key[..count].to_vec()));
    let mut fronts: Vec<Vec<usize>> = fronts.collect();
    fronts.iter_mut().for_each(|front| front.sort());
    fronts
}

/// Counts the different tuples of some columns.
fn group(table: &Table, layout: &RowLayout, columns: Vec<usize>, sample: &Sample) -> Result<ColumnGroup> {
    let mut tuples: Vec<Vec<u8>> = Vec::with_capacity(sample.rows.len());
    'rows: for (_, row) in &sample.rows {
        let (view, mut tuple) = (RowView::new(layout, row)?, Vec::new());
        for &ordinal in &columns {
            let ty = table.columns[ordinal].ty;
            let value = encode::decode_column(&view, ordinal, ty)?;
            if value.is_null() {
                continue 'rows;
            }
            encode::push_key(&mut tuple, &value, ty, false)?;
        }
        tuples.push(tuple);
    }
    tuples.sort();
    let counts: Vec<usize> = tuples.chunk_by(|a, b| a == b).map(<[_]>::len).collect();
    let share = tuples.len() as f64 / sample.rows.len().max(1) as f64;
    let distinct_count = distinct(&counts, tuples.len(), sample.row_count as f64 * share);
    Ok(ColumnGroup { columns, distinct_count })
}

fn width(value: &Datum) -> usize {
    match value {
        Datum::Null => 0,
        Datum::Bool(_) => 1,
        Datum::Int2(_) => 2,
        Datum::Int4(_) | Datum::Float4(_) | Datum::Date(_) => 4,
        Datum::Int8(_) | Datum::Float8(_) | Datum::Timestamp(_) | Datum::Timestamptz(_) | Datum::Time(_) => 8,
        Datum::Numeric(_) | Datum::Interval(_) | Datum::Uuid(_) => 16,
        Datum::Text(text) | Datum::Jsonb(text) => text.len(),
        Datum::Array(array) => 16 + array.items.iter().map(width).sum::<usize>(),
        Datum::Record(record) => {
            16 + record.fields.iter().map(|field| 8 + width(&field.value)).sum::<usize>()
        }
        Datum::Bytea(bytes) => bytes.len(),
    }
}

/// A run of equal values in the sorted sample.
struct Group {
    value: Datum,
    count: usize,
}

fn column(table: &Table, layout: &RowLayout, ordinal: usize, sample: &Sample) -> Result<ColumnStatistics> {
    let ty = table.columns[ordinal].ty;
    let mut values = Vec::with_capacity(sample.rows.len());
    let mut bytes = 0;
    for (place, (_, row)) in sample.rows.iter().enumerate() {
        let value = encode::decode_column(&RowView::new(layout, row)?, ordinal, ty)?;
        if !value.is_null() {
            bytes += width(&value);
            values.push((value, place));
        }
    }
    let sampled = sample.rows.len();
    if values.is_empty() {
        let null_fraction = if sampled == 0 { 0.0 } else { 1.0 };
        return Ok(ColumnStatistics { null_fraction, ..ColumnStatistics::default() });
    }
    let mean_width_bytes = bytes as f64 / values.len() as f64;
    let places: Vec<usize> = values.iter().map(|value| value.1).collect();
    let values = sorted(values, ty)?;
    let correlation = correlation(&values, &places);
    let present = values.len();
    let groups = groups(values);
    let share = present as f64 / sampled as f64;
    let counts: Vec<usize> = groups.iter().map(|group| group.count).collect();
    let distinct_count = distinct(&counts, present, sample.row_count as f64 * share);
    let is_complete = sample.row_count == sampled as u64;
    let common = most_common(&groups, present, is_complete);
    let most_common =
        common.iter().map(|&at| (groups[at].value.clone(), groups[at].count as f64 / sampled as f64));
    Ok(ColumnStatistics {
        null_fraction: 1.0 - share,
        distinct_count,
        mean_width_bytes,
        most_common: most_common.collect(),
        // The sample is in the order of the bytes, which is not that of vectors.
        histogram: if ty.vector().is_some() { Vec::new() } else { histogram(&groups, &common) },
        correlation,
    })
}

/// Sorts values, which come with their places and in that order.
fn sorted(mut values: Vec<(Datum, usize)>, ty: SqlType) -> Result<Vec<(Datum, usize)>> {
    if ty != SqlType::Jsonb {
        values.sort_by(|(one, _), (other, _)| one.order(other));
        return Ok(values);
    }
    // Each comparison would parse two documents. A long one is only counted, so its text does for a key.
    let mut keyed = Vec::with_capacity(values.len());
    for (value, place) in values {
        let mut key = Vec::new();
        match long_document(&value) {
            Some(text) => key.extend_from_slice(text.as_bytes()),
            None => encode::push_key(&mut key, &value, ty, false)?,
        }
        keyed.push((key, (value, place)));
    }
    keyed.sort_by(|(one, _), (other, _)| one.cmp(other));
    Ok(keyed.into_iter().map(|(_, placed)| placed).collect())
}

fn long_document(value: &Datum) -> Option<&str> {
    match value {
        Datum::Jsonb(text) if text.len() > VALUE_BYTES_MAX => Some(text),
        _ => None,
    }
}

fn are_equal(one: &Datum, other: &Datum) -> bool {
    long_document(one) == long_document(other) && (long_document(one).is_some() || one.order(other).is_eq())
}

fn groups(sorted: Vec<(Datum, usize)>) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for (value, _) in sorted {
        match groups.last_mut() {
            Some(last) if are_equal(&last.value, &value) => last.count += 1,
            _ => groups.push(Group { value, count: 1 }),
        }
    }
    groups
}

/// Duj1: n·d / (n − f1 + f1·n/N), where f1 values were seen once in a sample of n out of N. `counts`: how often each was seen.
fn distinct(counts: &[usize], sampled: usize, total: f64) -> f64 {
    let once = counts.iter().filter(|count| **count == 1).count() as f64;
    let (seen, sampled) = (counts.len() as f64, sampled as f64);
    if total <= sampled {
        return seen;
    }
    let estimate = sampled * seen / (sampled - once + once * sampled / total);
    estimate.clamp(seen, total).round()
}

/// Which groups are worth keeping as most common values: all, when there are few and they were all seen; otherwise those
/// clearly more frequent than the average.
fn most_common(groups: &[Group], sampled: usize, is_complete: bool) -> Vec<usize> {
    let fits = |at: &usize| width(&groups[*at].value) <= VALUE_BYTES_MAX;
    let mut order: Vec<usize> = (0..groups.len()).filter(fits).collect();
    order.sort_by(|&a, &b| groups[b].count.cmp(&groups[a].count).then(a.cmp(&b)));
    let repeated = groups.iter().all(|group| group.count > 1);
    if groups.len() <= TARGET_COUNT && order.len() == groups.len() && (is_complete || repeated) {
        return order;
    }
    let least = (sampled as f64 / groups.len() as f64 * 1.25).max(2.0);
    order.retain(|&at| groups[at].count as f64 >= least);
    order.truncate(TARGET_COUNT);
    order
}

/// Bounds of buckets of equal population over the values that are not common; none when fewer than two values are left.
fn histogram(groups: &[Group], common: &[usize]) -> Vec<Datum> {
    let mut is_common = vec![false; groups.len()];
    common.iter().for_each(|&at| is_common[at] = true);
    let wanted = |at: &usize| !is_common[*at] && width(&groups[*at].value) <= VALUE_BYTES_MAX;
    let rest: Vec<usize> = (0..groups.len()).filter(wanted).collect();
    if rest.len() < 2 {
        return Vec::new();
    }
    let population: usize = rest.iter().map(|&at| groups[at].count).sum();
    let bucket_count = TARGET_COUNT.min(rest.len() - 1);
    let mut bounds = Vec::with_capacity(bucket_count + 1);
    let (mut group, mut before) = (0, 0);
    for bound in 0..=bucket_count {
        let wanted = bound * (population - 1) / bucket_count;
        while before + groups[rest[group]].count <= wanted {
            before += groups[rest[group]].count;
            group += 1;
        }
        bounds.push(groups[rest[group]].value.clone());
    }
    bounds
}

/// Pearson's correlation of a value's rank with its row's place in key order.
fn correlation(sorted: &[(Datum, usize)], places: &[usize]) -> f64 {
    let count = sorted.len() as f64;
    if sorted.len() < 2 {
        return 1.0;
    }
    let mut rank_of_place = std::collections::BTreeMap::new();
    places.iter().enumerate().for_each(|(rank, &place)| {
        rank_of_place.insert(place, rank as f64);
    });
    // Both are permutations of 0..n: their means and variances are known.
    let mean = (count - 1.0) / 2.0;
    let variance = (count * count - 1.0) / 12.0;
    let mut covariance = 0.0;
    for (rank, (_, place)) in sorted.iter().enumerate() {
        covariance += (rank as f64 - mean) * (rank_of_place[place] - mean);
    }
    (covariance / count / variance).clamp(-1.0, 1.0)
}

/// Encodes the sampled rows with all columns, the added and the virtual ones too, and returns that layout.
async fn complete(
    cx: &Cx,
    context: &ExecContext,
    catalog: &Catalog,
    table: &Table,
    sample: &mut Sample,
) -> Result<RowLayout> {
    let mut whole = table.clone();
    whole.columns.iter_mut().for_each(|it| it.is_virtual = false);
    let (stored, layout, types, old) =
        (encode::layout(table), encode::layout(&whole), encode::types(table), encode::OldRows::of(table));
    let (computed, has_virtual) =
        (crate::ddl::virtual_columns(catalog, table)?, table.columns.iter().any(|it| it.is_virtual));
    for (_, row) in sample.rows.iter_mut().filter(|it| has_virtual || !layout.fits(&it.1)) {
        cx.charge(row.len() + 256).await?;
        let values = old.decode(&stored, row)?;
        encode::row(&layout, &types, &computed.filled(&values, &context.governor)?, row)?;
    }
    Ok(layout)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grouped(values: &[i32]) -> Vec<Group> {
        let mut values: Vec<(Datum, usize)> = values.iter().map(|&v| (Datum::Int4(v), 0)).collect();
        values.sort_by(|a, b| a.0.order(&b.0));
        groups(values)
    }

    #[test]
    fn distinct_values_are_estimated() {
        let unique = vec![1; 100];
        assert_eq!(distinct(&unique, 100, 100.0), 100.0);
        // Nothing repeats in the sample: as many as rows.
        assert_eq!(distinct(&unique, 100, 1e6), 1e6);
        let few = vec![20; 5];
        assert_eq!(distinct(&few, 100, 1e6), 5.0);
    }

    #[test]
    fn common_values_and_the_histogram_share_the_column() {
        let values: Vec<i32> = (0..1000).map(|value| if value % 2 == 0 { 7 } else { value }).collect();
        let groups = grouped(&values);
        let common = most_common(&groups, 1000, false);
        assert_eq!(groups[common[0]].value, Datum::Int4(7));
        let bounds = histogram(&groups, &common);
        assert_eq!(bounds.len(), TARGET_COUNT + 1);
        assert_eq!((&bounds[0], &bounds[TARGET_COUNT]), (&Datum::Int4(1), &Datum::Int4(999)));
        assert!(bounds.windows(2).all(|pair| pair[0].order(&pair[1]).is_lt()));
    }

    #[test]
    fn correlation_has_its_signs() {
        let up: Vec<(Datum, usize)> = (0..50).map(|value| (Datum::Int4(value), value as usize)).collect();
        let down: Vec<(Datum, usize)> =
            (0..50).map(|value| (Datum::Int4(value), 49 - value as usize)).collect();
        let places: Vec<usize> = (0..50).collect();
        assert!((correlation(&up, &places) - 1.0).abs() < 1e-9);
        assert!((correlation(&down, &places) + 1.0).abs() < 1e-9);
    }
}
