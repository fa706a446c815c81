//! Index usage statistics, and the indexes that self-tuning created.

use super::Tuner;
use super::advisor::MEMORY_MICROS;
use super::decisions::{Decision, DecisionState, Undo};
use crate::state::tuning_hooks::{Profile, TableIndex};

use crate::tools::export::create_index;
use orrery_base::stored;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_types::catalog::IndexColumn;
use orrery_types::catalog::{Catalog, Index, Table, full_name};
use orrery_types::names;
use std::sync::Arc;

/// Above this count the entries unused for longest are evicted, since their indexes were probably dropped.
const USE_COUNT_MAX: usize = 20_000;

#[derive(Clone, Copy)]
pub(super) struct IndexUse {
    scans: u64,
    /// How many statements read its table without using it since `since`, which is its last use or when it
    /// was first seen.
    passed: u64,
    since: Micros,
}
stored!(IndexUse { scans, passed, since });

/// An unused index, with the decision to drop it.
pub(super) struct Unused {
    pub(super) table: Arc<Table>,
    pub(super) index: Index,
    pub(super) question: Question,
    pub(super) reason: String,
}

impl Tuner {
    /// Records which indexes a plan that is about to run reads, and which it passes over.
    pub(super) fn count_index_uses(&self, profile: &Profile, run_count: u64, now: Micros) {
        if profile.indexes.is_empty() {
            return;
        }
        let mut uses = lock(&self.index_uses);
        for (tree, is_read) in &profile.indexes {
            let known = uses.entry(tree.0).or_insert(IndexUse { scans: 0, passed: 0, since: now });
            match is_read {
                true => *known = IndexUse { scans: known.scans + run_count, passed: 0, since: now },
                false => known.passed += run_count,
            }
        }
        if uses.len() > USE_COUNT_MAX {
            let middle = orrery_learn::times::median(uses.values().map(|it| it.since));
            uses.retain(|_, it| it.since > middle);
        }
    }

    /// How many statements have read an index.
    pub(super) fn index_scan_count(&self, index: &Index) -> u64 {
        lock(&self.index_uses).get(&index.tree.0).map_or(0, |it| it.scans)
    }

    /// Returns the indexes that no statement has read for `idle_micros_min`. An index that enforces a
    /// constraint or may serve a foreign-key check or a recurring job counts as used.
    pub(super) fn unused(&self, catalog: &Catalog, now: Micros, idle_micros_min: Micros) -> Vec<Unused> {
        let uses = lock(&self.index_uses).clone();
        let awaited = self.indexes_of_recurring_jobs(now);
        let unused = |table: &Arc<Table>, index: &Index| {
            let serves_key =
                table.foreign_keys.iter().any(|key| key.columns.contains(&index.columns[0].ordinal));
            let is_part = !table.inheritance.parents.is_empty() && !index.is_automatic();
            let used = uses.get(&index.tree.0).filter(|_| {
                !index.unique
                    && !index.is_constraint
                    && !serves_key
                    && !is_part
                    && !awaited.contains(names::last(&index.name))
                    && !table.indexes.iter().any(|own| replaces(table, index, own))
            })?;
            let idle_seconds = now.saturating_sub(used.since) / 1_000_000;
            let known = Facts::default().one("statements", used.passed).one("idle_seconds", idle_seconds);
            let alternatives = ["keep it".to_owned(), drop_statement(catalog, index)];
            let question = Question {
                rule: Rule::UnusedIndex,
                known: known.one("idle_seconds_min", idle_micros_min / 1_000_000),
                alternatives: alternatives.map(|name| Alternative::new(name, Facts::default())).into(),
            };
            let reason = format!(
                "none of the last {} statements on its table used it, in {}",
                used.passed,
                span(idle_seconds)
            );
            (question.answer() == 1).then(|| Unused {
                table: table.clone(),
                index: index.clone(),
                question,
                reason,
            })
        };
        let indexes =
            catalog.tables.values().flat_map(|table| table.indexes.iter().map(move |index| (table, index)));
        indexes.filter_map(|(table, index)| unused(table, index)).collect()
    }

    /// Records that an automatic index was dropped because it was in a statement's way.
    pub(super) fn record_forced_drop(
        &self,
        catalog: &Catalog,
        (table, index): TableIndex<'_>,
        reason: &str,
        now: Micros,
    ) {
        let (subject, action) = (catalog.shown_name(&table.name), drop_statement(catalog, index));
        let decision = Decision::forced(now, &subject, action, reason, Undo::Nothing);
        self.record_drop(catalog, (table, index), decision);
    }

    /// Records that an automatic index was dropped, and blocks rebuilding it for a while.
    pub(super) fn record_drop(
        &self,
        catalog: &Catalog,
        (table, index): (&Table, &Index),
        decision: Decision,
    ) -> u64 {
        let (name, mut state) = (names::last(&index.name), self.state());
        state.trials.retain(|it| it.index != name);
        state.blocked_indexes.retain(|_, until| *until >= decision.at);
        state.blocked_indexes.insert(name.to_owned(), decision.at.saturating_add(MEMORY_MICROS));
        state.decisions.close_those_of(name, DecisionState::Undone);
        state.decisions.add(Decision {
            undo: Undo::Run(create_index(catalog, table, index), name.to_owned()),
            ..decision
        })
    }
}

/// Whether an index does all that an automatic one does. If it is automatic too, it has more keys.
pub(super) fn replaces(table: &Table, index: &Index, own: &Index) -> bool {
    let is_same = |(key, own_key): (&IndexColumn, &IndexColumn)| {
        key.descending == own_key.descending && is_same_key(table, key, own_key)
    };
    let class = |index: &Index| index.declared.keys.first().and_then(|key| key.class.clone());
    let is_of_method = match own.kind.is_ordered() {
        true => index.kind.is_ordered(),
        false => index.kind == own.kind && class(index) == class(own),
    };
    own.is_automatic()
        && is_of_method
        && index.predicate == own.predicate
        && index.key_column_count() >= own.key_column_count() + usize::from(index.is_automatic())
        && index.columns.iter().zip(&own.columns[..own.key_column_count()]).all(is_same)
}

/// Whether two indexes have the same method and first key.
pub(super) fn begins_alike(table: &Table, index: &Index, other: &Index) -> bool {
    index.kind == other.kind && is_same_key(table, &index.columns[0], &other.columns[0])
}

fn is_same_key(table: &Table, key: &IndexColumn, other: &IndexColumn) -> bool {
    let expression = |key: &IndexColumn| {
        let column = &table.columns[key.ordinal];
        column.generated.as_ref().filter(|_| column.hidden)
    };
    key.ordinal == other.ordinal || expression(key).is_some() && expression(key) == expression(other)
}

pub(super) fn drop_statement(catalog: &Catalog, index: &Index) -> String {
    format!("DROP INDEX {}", full_name(catalog, &index.name))
}

/// A duration in words.
pub(super) fn span(seconds: u64) -> String {
    let units = [(86_400, "days"), (3600, "hours"), (60, "minutes")];
    let (size, unit) = units.into_iter().find(|it| seconds >= 2 * it.0).unwrap_or((1, "seconds"));
    format!("{} {unit}", seconds / size)
}
