//! `orrery.shard_advice` (`docs/operating/sharding.md`): shard keys under which the sampled transactions stay in one shard.
//!
//! Different values of a key count as different shards, so the share does not depend on how many shards there will be. As in schema
//! advice, only columns that the viewer may read are judged, and no value is quoted.

mod candidates;
mod groups;

use crate::state::statement_log::key_sample::{Footprint, KeySample};
use crate::statement::system_views::{ViewRows, int, opt, text};
use candidates::TableUse;
use groups::Member;
use orrery_base::kv::Transaction;
use orrery_base::{Cx, Result};
use orrery_sql::ddl::shards::{check_shardable, stored_scheme};
use orrery_types::catalog::{Catalog, Table, full_name, is_temporary};
use orrery_types::datum::Datum;
use orrery_types::names::quoted;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Fewer transactions are no evidence.
const VISIT_COUNT_MIN: usize = 10;
/// Keys are sought for this many of the busiest tables.
const TABLE_COUNT_MAX: usize = 64;
/// A table stays on every node up to this size and this share of writers.
const SMALL_BYTES: u64 = 64 << 20;
const WRITER_PERCENT_MAX: usize = 5;
/// With this share of scans over several values, ranges are worth their hot spots.
const RANGE_PERCENT_MIN: usize = 2;

/// Errors: 57014, those of reading.
pub(super) async fn rows(
    sample: &KeySample,
    cx: &Cx,
    catalog: &Catalog,
    txn: &dyn Transaction,
) -> Result<ViewRows> {
    let trees = BTreeSet::from_iter(
        catalog.tables.values().flat_map(|it| it.indexes.iter().map(|it| it.tree).chain([it.tree])),
    );
    let mut sample = sample.list(txn);
    // What is left of a transaction after a table was rewritten would look more local than it was.
    sample.retain(|it| it.trees.iter().all(|it| trees.contains(&it.tree)));
    let mut tables = Vec::new();
    for table in catalog.tables.values() {
        cx.charge(sample.len()).await?;
        tables.extend(
            Some(TableUse::new(table, &sample))
                .filter(|it| !it.visits.is_empty() && !is_temporary(&table.name)),
        );
    }
    tables.sort_by_key(|it| std::cmp::Reverse(it.visits.len()));
    let mut reasons = Vec::new();
    for (place, used) in tables.iter_mut().enumerate() {
        let reason = reason_to_stay(catalog, txn, used, place);
        if reason.is_none() {
            used.find_candidates(cx, catalog, txn).await?;
        }
        reasons.push(reason.unwrap_or_else(|| "no readable key spreads its transactions".into()));
    }
    let groups = groups::search(cx, &tables, sample.len()).await?;
    let proposal = Proposal { catalog, txn, sample: &sample, tables: &tables, groups: &groups };
    let mut rows = Vec::from_iter(
        groups.iter().flat_map(|group| group.iter().map(|it| proposal.sharded_row(group, it))),
    );
    for (used, reason) in
        tables.iter().zip(reasons).filter(|it| !groups.iter().any(|group| groups::has(group, it.0)))
    {
        rows.push(proposal.row(used, [None, None, Some(reason), None]));
    }
    Ok(rows)
}

fn reason_to_stay(
    catalog: &Catalog,
    txn: &dyn Transaction,
    used: &TableUse<'_>,
    place: usize,
) -> Option<String> {
    let (count, writer_count) = (used.visits.len(), used.visits.iter().filter(|it| it.writes()).count());
    if let Err(error) = check_shardable(catalog, used.table) {
        return Some(error.message().to_owned());
    } else if count < VISIT_COUNT_MIN || place >= TABLE_COUNT_MAX {
        return Some("too few sampled transactions use it".into());
    }
    let is_small = txn.estimated_byte_count(used.table.tree) <= SMALL_BYTES;
    (is_small && 100 * writer_count <= WRITER_PERCENT_MAX * count)
        .then(|| format!("it is small, and {writer_count} of its {count} transactions write to it"))
}

struct Proposal<'a> {
    catalog: &'a Catalog,
    txn: &'a dyn Transaction,
    sample: &'a [Arc<Footprint>],
    tables: &'a [TableUse<'a>],
    groups: &'a [Vec<Member<'a>>],
}

impl Proposal<'_> {
    fn row(
        &self,
        used: &TableUse<'_>,
        [key, parent, evidence, statement]: [Option<String>; 4],
    ) -> Vec<Datum> {
        let without = key.as_ref().map_or(Datum::Null, |_| self.share(Some(used.table)));
        let relation = text(self.catalog.shown_name(&used.table.name));
        vec![
            relation,
            opt(key),
            opt(parent),
            self.share(None),
            without,
            int(self.sample.len() as u64),
            opt(evidence),
            opt(statement),
        ]
    }

    /// Of the transactions that need at most one shard, and write to no table that every node has. `skipped` is such a table.
    fn share(&self, skipped: Option<&Table>) -> Datum {
        const SEVERAL: usize = 2;
        let mut shard_counts =
            Vec::from_iter(self.sample.iter().map(|it| if it.is_partial { SEVERAL } else { 0 }));
        let mut everywhere = Vec::from_iter(self.tables);
        for mut group in self.groups.iter().cloned() {
            group.retain(|it| skipped.is_none_or(|table| table.id != it.used.table.id));
            everywhere.retain(|it| !groups::has(&group, it));
            for (count, value) in shard_counts.iter_mut().zip(groups::values_of(&group, self.sample.len())) {
                *count += value.map_or(0, |it| it.map_or(SEVERAL, |_| 1));
            }
        }
        everywhere
            .iter()
            .flat_map(|it| &it.visits)
            .filter(|it| it.writes())
            .for_each(|it| shard_counts[it.transaction] = SEVERAL);
        let percent = 100 * shard_counts.iter().filter(|it| **it < SEVERAL).count() / self.sample.len();
        Datum::Float8(percent as f64 / 100.0)
    }

    fn sharded_row(&self, group: &[Member<'_>], member: &Member<'_>) -> Vec<Datum> {
        let (table, key, first) = (member.used.table, member.key, group[0].used.table);
        let columns =
            Vec::from_iter(key.columns.iter().map(|it| quoted(&table.columns[*it].name))).join(", ");
        let parent = (first.id != table.id).then_some(&first.name);
        let current = stored_scheme(self.txn, first)
            .filter(|it| it.widths == key.scheme.widths && !group[0].key.needs_new_primary_key);
        let has_ranges =
            group.iter().any(|it| 100 * it.key.range_count >= RANGE_PERCENT_MIN * it.used.visits.len());
        let method = if current.as_ref().map_or(!has_ranges, |it| it.is_hashed) { "HASH" } else { "RANGE" };
        let colocation =
            parent.map(|it| format!(" COLOCATE WITH {}", full_name(self.catalog, it))).unwrap_or_default();
        let mut statement = Some(format!(
            "ALTER TABLE {} SHARD BY {method} ({columns}){colocation}",
            full_name(self.catalog, &table.name)
        ));
        let mut evidence = evidence_of(member);
        if key.needs_new_primary_key {
            evidence += &format!("; first give it a primary key that begins with {columns}");
        } else if current.is_some() && current == stored_scheme(self.txn, table) {
            evidence += "; it is sharded in this way";
            statement = None;
        }
        self.row(
            member.used,
            [Some(columns), parent.map(|it| self.catalog.shown_name(it)), Some(evidence), statement],
        )
    }
}

fn evidence_of(member @ Member { used, key }: &Member<'_>) -> String {
    let ((value_count, hottest), local_count) = (member.spread(), key.values.iter().flatten().count());
    let mut evidence = format!(
        "{local_count} of its {} transactions touch one of {value_count} values, {hottest} % of them the most frequent",
        used.visits.len()
    );
    for index in &used.table.indexes {
        let is_local = index.kind.is_ordered()
            && index.columns.iter().take(key.columns.len()).map(|it| &it.ordinal).eq(&key.columns);
        let count = used.visits.iter().flat_map(|it| &it.trees).filter(|it| it.tree == index.tree).count();
        if !is_local && count > 0 {
            evidence += &format!(
                "; {count} use the index {}, which does not stay with its rows",
                orrery_types::names::last(&index.name)
            );
        }
    }
    evidence
}
