//! A greedy search for groups of colocated tables. Each candidate key leads a trial group, which other tables join by the key that has the
//! same value in the same transactions. The best group is kept, and the search goes on with the remaining tables.

use super::candidates::{Candidate, KeyValue, TableUse};
use orrery_base::{Cx, Result};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A key does not spread the load if one value has more of its transactions.
const HOTTEST_PERCENT_MAX: usize = 75;
/// What a new primary key must gain, of the transactions that use the table.
const NEW_KEY_PERCENT: usize = 5;

#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub(super) used: &'a TableUse<'a>,
    pub(super) key: &'a Candidate,
}

impl Member<'_> {
    /// By the transaction's place in the sample.
    pub(super) fn values(&self) -> impl Iterator<Item = (usize, KeyValue)> {
        self.used.visits.iter().map(|it| it.transaction).zip(self.key.values.iter().copied())
    }

    /// How many values it has seen, and the percentage of the most frequent.
    pub(super) fn spread(&self) -> (usize, usize) {
        let mut counts = BTreeMap::<u64, usize>::new();
        self.key.values.iter().flatten().for_each(|it| *counts.entry(*it).or_default() += 1);
        (counts.len(), counts.values().max().map_or(100, |it| 100 * it / counts.values().sum::<usize>()))
    }

    /// In transactions.
    fn penalty(&self) -> usize {
        usize::from(self.key.needs_new_primary_key) * (self.used.visits.len() * NEW_KEY_PERCENT).div_ceil(100)
    }
}

/// Errors: 57014.
pub(super) async fn search<'a>(
    cx: &Cx,
    tables: &'a [TableUse<'a>],
    transaction_count: usize,
) -> Result<Vec<Vec<Member<'a>>>> {
    let mut left = Vec::from_iter(tables.iter().filter(|it| !it.candidates.is_empty()));
    let mut groups = Vec::new();
    loop {
        let leaders = Vec::from_iter(
            left.iter()
                .flat_map(|it| members(it))
                .filter(|it| it.key.may_lead && it.spread().1 <= HOTTEST_PERCENT_MAX),
        );
        let mut trials = Vec::new();
        for leader in leaders {
            cx.yield_now().await;
            cx.check_cancel()?;
            let group = grow(leader, &left, transaction_count);
            // Among equals, the key with more values can be split further.
            trials.push((
                (
                    score(&group, &left, transaction_count),
                    group.len(),
                    !leader.key.needs_new_primary_key,
                    leader.spread().0,
                ),
                group,
            ));
        }
        let Some((_, mut best)) = trials.into_iter().min_by_key(|it| Reverse(it.0)) else {
            return Ok(groups);
        };
        left.retain(|it| !has(&best, it));
        // The others are colocated with the first, so that should be the parent table.
        best.sort_by_key(|it| {
            (it.key.needs_new_primary_key, it.used.table.primary_key.len(), it.used.table.id)
        });
        groups.push(best);
    }
}

pub(super) fn has(group: &[Member<'_>], used: &TableUse<'_>) -> bool {
    group.iter().any(|it| it.used.table.id == used.table.id)
}

/// For each transaction, what it has touched of the group's key, if anything.
pub(super) fn values_of(group: &[Member<'_>], transaction_count: usize) -> Vec<Option<KeyValue>> {
    let mut values = vec![None; transaction_count];
    for (transaction, value) in group.iter().flat_map(Member::values) {
        let known = &mut values[transaction];
        *known = Some(value.filter(|_| known.is_none_or(|it| it == value)));
    }
    values
}

fn members<'a>(used: &'a TableUse<'a>) -> impl Iterator<Item = Member<'a>> {
    used.candidates.iter().map(move |key| Member { used, key })
}

fn grow<'a>(leader: Member<'a>, tables: &[&'a TableUse<'a>], transaction_count: usize) -> Vec<Member<'a>> {
    let mut group = vec![leader];
    loop {
        let (known, size) = (values_of(&group, transaction_count), group.len());
        let agreement = |member: Member<'a>| {
            let shared = || {
                member.values().filter_map(|(transaction, value)| Some(Some(known[transaction]??) == value))
            };
            let count = shared().filter(|it| *it).count();
            // A key of two values agrees with any other half of the time.
            (3 * count > 2 * shared().count()).then_some((count.checked_sub(member.penalty())?, member))
        };
        for used in tables {
            if !has(&group, used) {
                let fitting = members(used).filter(|it| it.key.scheme.widths == leader.key.scheme.widths);
                group.extend(fitting.filter_map(agreement).min_by_key(|it| Reverse(it.0)).map(|it| it.1));
            }
        }
        if group.len() == size {
            return group;
        }
    }
}

/// The transactions that touch one value of the group's key and none of the other tables, less the penalties.
fn score(group: &[Member<'_>], tables: &[&TableUse<'_>], transaction_count: usize) -> usize {
    let mut values = values_of(group, transaction_count);
    tables
        .iter()
        .filter(|it| !has(group, it))
        .flat_map(|it| &it.visits)
        .for_each(|it| values[it.transaction] = None);
    values.iter().flatten().flatten().count().saturating_sub(group.iter().map(Member::penalty).sum())
}
