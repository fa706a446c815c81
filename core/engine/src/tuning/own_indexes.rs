//! Which indexes are used, and what becomes of those that self-tuning made when they stand in a user's way: a key has a limit that a value
//! has not, and no statement may fail for an index that nobody asked for.

use super::Tuner;
use super::advisor::MEMORY_MICROS;
use super::decisions::{Decision, Standing, Undo};
use super::steering::Profile;
use crate::statement::bind::{Ready, written_tables};
use crate::statement::run::Running;
use crate::tools::export::create_index;
use orrery_base::stored;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result};
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_sql::bind::Bound;
use orrery_sql::candidates::is_own;
use orrery_sql::ddl::Ddl;
use orrery_types::catalog::{Catalog, Index, Table, full_name};
use orrery_types::names;
use std::sync::Arc;

/// Beyond so many, those that were not heard of for longest are forgotten: their trees are gone, most likely.
const USE_COUNT_MAX: usize = 20_000;

#[derive(Clone, Copy)]
pub(super) struct IndexUse {
    scans: u64,
    /// Statements that read its table without it since `since`: its last use, or when it was first seen.
    passed: u64,
    since: Micros,
}
stored!(IndexUse { scans, passed, since });

/// An index that is to go.
pub(super) struct Unused {
    pub(super) table: Arc<Table>,
    pub(super) index: Index,
    pub(super) question: Question,
    pub(super) reason: String,
}

impl Tuner {
    /// A plan is about to run, whoever's it is.
    pub(crate) fn record_uses(&self, profile: &Profile, now: Micros) {
        if profile.indexes.is_empty() {
            return;
        }
        let mut uses = lock(&self.index_uses);
        for (tree, is_read) in &profile.indexes {
            let known = uses.entry(tree.0).or_insert(IndexUse { scans: 0, passed: 0, since: now });
            match is_read {
                true => *known = IndexUse { scans: known.scans + 1, passed: 0, since: now },
                false => known.passed += 1,
            }
        }
        if uses.len() > USE_COUNT_MAX {
            let middle = orrery_learn::times::median(uses.values().map(|it| it.since));
            uses.retain(|_, it| it.since > middle);
        }
    }

    /// Statements that read an index.
    pub(crate) fn scan_count(&self, index: &Index) -> u64 {
        lock(&self.index_uses).get(&index.tree.0).map_or(0, |it| it.scans)
    }

    /// The indexes that no statement has read for so long. Those that hold a constraint, or that the check of a foreign key may
    /// read, are in use.
    pub(super) fn unused(&self, catalog: &Catalog, now: Micros, idle_micros_min: Micros) -> Vec<Unused> {
        let uses = lock(&self.index_uses).clone();
        let unused = |table: &Arc<Table>, index: &Index| {
            let serves_key =
                table.foreign_keys.iter().any(|key| key.columns.contains(&index.columns[0].ordinal));
            let is_part = !table.inheritance.parents.is_empty() && !is_own(index);
            let used = uses.get(&index.tree.0).filter(|_| !index.unique && !serves_key && !is_part)?;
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

    /// An index of its own has been dropped by this decision, and is not built again for a while.
    pub(super) fn record_drop(
        &self,
        catalog: &Catalog,
        (table, index): (&Table, &Index),
        decision: Decision,
    ) -> u64 {
        let (name, mut state) = (names::last(&index.name), self.state());
        state.trials.retain(|it| it.index != name);
        state.vetoes.retain(|_, until| *until >= decision.at);
        state.vetoes.insert(name.to_owned(), decision.at.saturating_add(MEMORY_MICROS));
        state.decisions.close_those_of(name, Standing::Undone);
        state.decisions.add(Decision {
            undo: Undo::Run(create_index(catalog, table, index), name.to_owned()),
            ..decision
        })
    }
}

pub(super) fn drop_statement(catalog: &Catalog, index: &Index) -> String {
    format!("DROP INDEX {}", full_name(catalog, &index.name))
}

fn span(seconds: u64) -> String {
    let units = [(86_400, "days"), (3600, "hours"), (60, "minutes")];
    let (size, unit) = units.into_iter().find(|it| seconds >= 2 * it.0).unwrap_or((1, "seconds"));
    format!("{} {unit}", seconds / size)
}

/// Self-tuning's own indexes on the tables that a statement writes, as far as their keys have no fixed length.
fn suspects(bound: &Bound) -> Vec<(&Arc<Table>, &Index)> {
    let is_variable = |table: &Table, index: &Index| {
        index
            .columns
            .iter()
            .any(|it| orrery_types::encode::physical_type(table.columns[it.ordinal].ty).width().is_none())
    };
    let mut tables = if matches!(bound, Bound::Ddl(_)) { Vec::new() } else { written_tables(bound) };
    tables.sort_by_key(|it| it.id);
    tables.dedup_by_key(|it| it.id);
    let all = tables.into_iter().flat_map(|table| table.indexes.iter().map(move |index| (table, index)));
    all.filter(|(table, index)| is_own(index) && is_variable(table, index)).collect()
}

/// Whether a statement may have failed for an index of self-tuning's.
pub(crate) fn is_in_the_way(error: &Error, bound: &Bound) -> bool {
    error.message() == orrery_store::KEY_TOO_LONG && !suspects(bound).is_empty()
}

/// Drops those in the statement's own transaction. Gives what to call when it has then succeeded. Errors: those of locks.
pub(crate) async fn make_way<'r>(
    running: &mut Running<'_>,
    ready: &'r Ready,
) -> Result<impl FnOnce(&Tuner) + use<'r>> {
    let suspects = suspects(&ready.bound);
    let ddl = Ddl::DropIndex(
        suspects.iter().map(|(table, index)| ((*table).clone(), index.name.clone())).collect(),
    );
    running.ddl(&ddl, ready).await?;
    let (now, catalog) = (running.cx.now(), &ready.catalog);
    Ok(move |tuner: &Tuner| {
        for (table, index) in suspects {
            let (subject, action) = (catalog.shown_name(&table.name), drop_statement(catalog, index));
            let decision =
                Decision::forced(now, &subject, action, "a value was too long for a key", Undo::Nothing);
            tuner.record_drop(catalog, (table, index), decision);
        }
    })
}

/// For a COPY whose rows have gone by, and cannot be had again.
pub(crate) fn hinted(error: Error, catalog: &Catalog, bound: &Bound) -> Error {
    if !is_in_the_way(&error, bound) {
        return error;
    }
    let drops: Vec<String> = suspects(bound).iter().map(|it| drop_statement(catalog, it.1)).collect();
    error.with_hint(format!("An index that self-tuning made may be the cause: {}", drops.join("; ")))
}
