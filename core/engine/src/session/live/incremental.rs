//! Keeps the result of a live query by the changes of its tables.

use super::result_list::Entry;
use orrery_base::Result;
use orrery_exec::incremental::{Deltas, Evaluator, Group, Groups, row_bytes};
use orrery_types::encode;
use std::collections::BTreeMap;

/// Rows of the result, with the number of copies that come or go.
pub(super) type Weights = BTreeMap<Entry, i64>;

/// Groups are finished so many at a time, and each is taken to hold this many bytes.
const GROUP_COUNT: usize = 4096;
const GROUP_BYTES: usize = 512;

/// The whole result. `groups` gets those of a query that has aggregates. `None`: it takes more than `bytes_max`.
pub(super) async fn all(
    evaluator: Evaluator<'_>,
    groups: &mut Groups,
    bytes_max: usize,
) -> Result<Option<Vec<Entry>>> {
    let (mut core, mut has_more, mut entries, mut byte_count) =
        (evaluator.open_core()?, true, Vec::new(), 0usize);
    groups.clear();
    while has_more {
        let some;
        (some, has_more) = evaluator.read_core(&mut core).await?;
        let mut weights = Weights::new();
        if evaluator.query.is_grouped {
            some.into_iter().try_for_each(|(key, it)| groups.entry(key).or_default().merge(&it).map(drop))?;
            add_rows(evaluator, groups.values().take_while(|_| !has_more).collect(), 1, &mut weights).await?;
        } else {
            add_rows(evaluator, some.values().collect(), 1, &mut weights).await?;
        }
        byte_count = byte_count.saturating_add(added_bytes(&weights));
        if byte_count.saturating_add(held_bytes(groups)) > bytes_max {
            return Ok(None);
        }
        entries.extend(
            weights.into_iter().flat_map(|(entry, count)| std::iter::repeat_n(entry, count as usize)),
        );
    }
    entries.sort();
    Ok(Some(entries))
}

/// The change of the result. After `None` or an error, only [`all`] can go on.
pub(super) async fn change(
    evaluator: Evaluator<'_>,
    groups: &mut Groups,
    deltas: &Deltas,
) -> Result<Option<Weights>> {
    let Some(changes) = evaluator.changes(deltas).await? else { return Ok(None) };
    let (mut weights, mut stale) = (Weights::new(), Groups::new());
    if !evaluator.query.is_grouped {
        return add_rows(evaluator, changes.values().collect(), 1, &mut weights)
            .await
            .map(|()| Some(weights));
    }
    add_rows(evaluator, changes.keys().filter_map(|it| groups.get(it)).collect(), -1, &mut weights).await?;
    for (key, change) in &changes {
        let group = groups.entry(key.clone()).or_default();
        if !group.merge(change)? {
            stale.insert(key.clone(), group.clone());
        } else if group.multiplicity(evaluator.query) == 0 {
            groups.remove(key);
        }
    }
    groups.extend(evaluator.recompute(stale).await?);
    add_rows(evaluator, changes.keys().filter_map(|it| groups.get(it)).collect(), 1, &mut weights)
        .await
        .map(|()| Some(weights))
}

pub(super) fn added_bytes(weights: &Weights) -> usize {
    let bytes = weights.iter().map(|(entry, count)| {
        entry.byte_count().saturating_mul(usize::try_from(*count.max(&0)).unwrap_or(usize::MAX))
    });
    bytes.fold(0, usize::saturating_add)
}

pub(super) fn held_bytes(groups: &Groups) -> usize {
    groups.len() * GROUP_BYTES
}

async fn add_rows(
    evaluator: Evaluator<'_>,
    groups: Vec<&Group>,
    sign: i64,
    weights: &mut Weights,
) -> Result<()> {
    let (query, mut order) = (evaluator.query, Vec::new());
    let (width, fields) = (query.fields.len(), &query.finish.root.fields);
    for groups in groups.chunks(GROUP_COUNT) {
        for (group, row) in groups.iter().zip(evaluator.finish(groups).await?) {
            let Some(row) = row else { continue };
            order.clear();
            for (at, key) in (width..).zip(&query.order) {
                order.push(u8::from(row[at].is_null() != key.nulls_first));
                encode::push_key(&mut order, &row[at], fields[at].ty, key.descending)?;
            }
            // Ties go by the first column, which is mostly a key. So an updated row keeps its place.
            row.first().map_or(Ok(()), |it| encode::push_key(&mut order, it, fields[0].ty, false))?;
            *weights.entry(Entry::new(&order, &row_bytes(&row[..width]))).or_default() +=
                sign * group.multiplicity(query);
        }
    }
    Ok(())
}
