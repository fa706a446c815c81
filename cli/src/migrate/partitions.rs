//! Follows the source's partitions. The stream says nothing of schema changes, so the recorded dump is compared with a new one.
//! A partition that differs in any way is dropped from the target, and created anew if the source has it. The load then publishes
//! and copies it like any other table.

use super::facts::Fact;
use super::schema::{self, Stage, Step, summary};
use super::source::Lsn;
use super::sql::{Sql, attempt, identifier, literal, number, select};
use super::state::{self, Migration, about};
use super::tables::{Following, Tables, schema_changed};
use super::words::{split, unquoted, words};
use super::{is_unsupported, say};
use orrerydb::Result;
use std::collections::{BTreeMap, BTreeSet};

/// A dump by object. All names are those of [`qualified`].
#[derive(Default)]
struct Outline {
    /// A table's statements include those on its indexes. What is in no schema has the empty name.
    statements: BTreeMap<String, BTreeSet<String>>,
    /// The table of each partition.
    parents: BTreeMap<String, String>,
}

impl Migration<'_> {
    /// Returns whether any partition had changed. Errors: 55000 if anything else in the schema has.
    pub fn follow_partitions(&mut self) -> Result<bool> {
        let (mut tables, steps) = schema::read_with_tables(&mut self.source, !self.is_of_earlier_release)?;
        let old = Outline::new(self.target.values("SELECT statement FROM orrery_migrate.steps ORDER BY id")?);
        let new = Outline::new(steps.iter().map(|step| step.sql.clone()));
        let changed = self.changed_partitions(&old, &new, &tables)?;
        if changed.is_empty() {
            return Ok(false);
        }
        let is_changed = |name: &str| qualified(name).is_some_and(|name| changed.contains(&name));
        let added = Tables::from_iter(tables.extract_if(.., |_, table| is_changed(&table.name)));
        self.tables = tables;
        self.load_copy_positions()?;
        // The stream may have rows for a default partition that fit only once another is gone.
        self.drop_partitions(&old, &changed)?;
        // Rows that have moved to a new partition must leave the default one first.
        if self.position != Lsn::default() {
            self.drain()?;
        }
        self.run_steps(Stage::Indexes)?;
        let wanted =
            BTreeSet::from_iter(changed.iter().filter_map(|name| new.statements.get(name)).flatten());
        let parents = BTreeSet::from_iter(changed.iter().filter_map(|name| new.parents.get(name)));
        self.target.run("BEGIN; SET LOCAL search_path = ''")?;
        parents.into_iter().try_for_each(|parent| self.clear_stale_default(parent))?;
        self.create_partitions(
            steps.into_iter().filter(|step| wanted.contains(&step.sql)).collect(),
            &added,
        )?;
        self.commit()?;
        for name in &changed {
            let verb = if new.statements.contains_key(name) { "created" } else { "dropped" };
            say(format_args!("partitions have changed: {verb} {name}"));
        }
        Ok(true)
    }

    fn changed_partitions(
        &mut self,
        old: &Outline,
        new: &Outline,
        tables: &Tables,
    ) -> Result<BTreeSet<String>> {
        let mut reasons = BTreeMap::new();
        // A table that was dropped and created again has the same statements.
        let recorded = "SELECT id, name, definition FROM orrery_migrate.tables";
        for [oid, name, definition] in select(&mut *self.target, recorded)? {
            if tables.get(&number(&oid)?).is_none_or(|table| table.definition() != definition) {
                reasons.insert(
                    qualified(&name).unwrap_or_default(),
                    format!("table {name} was altered or dropped"),
                );
            }
        }
        let none = BTreeSet::new();
        for name in old.statements.keys().chain(new.statements.keys()) {
            let [before, after] = [old, new].map(|outline| outline.statements.get(name).unwrap_or(&none));
            // Of a table's statements, CREATE TABLE tells most, and it sorts late.
            if let Some(sql) = before.symmetric_difference(after).max() {
                reasons.entry(name.clone()).or_insert_with(|| summary(sql));
            }
        }
        let former = Fact::FormerPartition.read(&mut *self.target)?;
        for (name, reason) in &reasons {
            if !(old.parents.contains_key(name) || new.parents.contains_key(name) || former.contains(name)) {
                return Err(schema_changed(reason));
            }
        }
        // Dropping a partition drops its own partitions.
        let descendants = old
            .parents
            .keys()
            .filter(|name| old.ancestors(name).any(|ancestor| reasons.contains_key(ancestor)));
        Ok(reasons.keys().chain(descendants).cloned().collect())
    }

    fn drop_partitions(&mut self, old: &Outline, names: &BTreeSet<String>) -> Result<()> {
        let target = &mut *self.target;
        target.run("BEGIN")?;
        postpone_foreign_keys(target, &names.iter().flat_map(|name| old.ancestors(name)).collect())?;
        for (name, statements) in old.statements.iter().filter(|(name, _)| names.contains(*name)) {
            target.run(&format!("DROP TABLE IF EXISTS {name}")).map_err(|error| about(name, error))?;
            let list = Vec::from_iter(statements.iter().map(|sql| literal(sql))).join(", ");
            target.run(&format!("DELETE FROM orrery_migrate.steps WHERE statement IN ({list})"))?;
            Fact::FormerPartition.record(target, name)?;
        }
        for [oid, name] in select(target, "SELECT id, name FROM orrery_migrate.tables")? {
            if qualified(&name).is_some_and(|name| names.contains(&name)) {
                target.run(&format!("DELETE FROM orrery_migrate.tables WHERE id = {oid}"))?;
            }
        }
        self.commit()
    }

    /// A default partition whose deletes are not followed may still have a new partition's rows. It is copied again.
    fn clear_stale_default(&mut self, parent: &str) -> Result<()> {
        let leaves = format!(
            "SELECT relid::oid FROM pg_partitioned_table, pg_partition_tree(partdefid) WHERE partrelid = to_regclass({})",
            literal(parent)
        );
        for oid in self.source.client.values(&leaves)? {
            let oid = number(&oid)?;
            if let Some(table) = self.tables.get(&oid)
                && table.following != Following::All
                && self.copied_at.contains_key(&oid)
            {
                self.target.run(&format!("DELETE FROM ONLY {}", table.name))?;
                self.forget_copy(oid)?;
            }
        }
        Ok(())
    }

    fn create_partitions(&mut self, mut steps: Vec<Step>, tables: &Tables) -> Result<()> {
        let target = &mut *self.target;
        // Attaching a table would create the indexes that it lacks, under other names than the source's.
        steps.sort_by_key(|step| (step.stage.max(Stage::Indexes), words(&step.sql).contains(&"ATTACH")));
        let first_id: usize =
            number(&target.value("SELECT coalesce(max(id), 0) + 1 FROM orrery_migrate.steps")?)?;
        for (id, step) in (first_id..).zip(&steps) {
            let runs_now = step.stage <= Stage::Indexes;
            if runs_now && let Some(error) = attempt(target, &step.sql)? {
                let error = about(&summary(&step.sql), error);
                if !(self.allows_losses && is_unsupported(&error)) {
                    return Err(error);
                }
                say(format_args!("cannot be taken over: {}", error.message()));
            }
            state::record_step(target, id, step, runs_now)?;
        }
        tables.iter().try_for_each(|(oid, table)| state::record_table(target, *oid, table))
    }
}

impl Outline {
    /// An index must come before the statements about it.
    fn new(statements: impl IntoIterator<Item = String>) -> Outline {
        let mut outline = Outline::default();
        let mut tables_by_index = BTreeMap::new();
        for sql in statements {
            let words = words(&sql);
            let mut subject = words.iter().copied().find_map(qualified).unwrap_or_default();
            match words[..] {
                ["ALTER", "TABLE", "ONLY", _, "ATTACH", "PARTITION", partition, ..] => {
                    let parent = std::mem::replace(&mut subject, qualified(partition).unwrap_or_default());
                    outline.parents.insert(subject.clone(), parent);
                }
                ["ALTER", "INDEX", _, "ATTACH", "PARTITION", index] => {
                    subject = qualified(index).unwrap_or_default()
                }
                ["CREATE", "INDEX", index, ..]
                | ["CREATE", "UNIQUE", "INDEX", index, ..]
                | [
                    "ALTER",
                    "TABLE",
                    "ONLY",
                    _,
                    "ADD",
                    "CONSTRAINT",
                    index,
                    "PRIMARY" | "UNIQUE" | "EXCLUDE",
                    ..,
                ] => {
                    let name = split(&subject, b".")
                        .first()
                        .and_then(|schema| qualified(&format!("{schema}.{index}")));
                    tables_by_index.extend(name.map(|name| (name, subject.clone())));
                }
                _ => {}
            }
            let subject = tables_by_index.get(&subject).cloned().unwrap_or(subject);
            outline.statements.entry(subject).or_default().insert(sql);
        }
        outline
    }

    fn ancestors(&self, name: &str) -> impl Iterator<Item = &String> {
        std::iter::successors(self.parents.get(name), |child| self.parents.get(*child))
    }
}

/// Drops the foreign keys to these tables, which would forbid dropping a partition. The load builds them again.
fn postpone_foreign_keys(target: &mut dyn Sql, referenced: &BTreeSet<&String>) -> Result<()> {
    let built = format!(
        "SELECT id, statement FROM orrery_migrate.steps WHERE is_done AND stage = {}",
        Stage::ForeignKeys as u8
    );
    for [id, sql] in select(target, &built)? {
        let words = words(&sql);
        let after = |keyword: &str| words.iter().copied().skip_while(|word| *word != keyword).nth(1);
        if after("REFERENCES").and_then(qualified).is_some_and(|name| referenced.contains(&name))
            && let Some(table) = words.iter().copied().find_map(qualified)
            && let Some(key) = after("CONSTRAINT")
            // A key that was left out counts as done too, and stays so.
            && attempt(target, &format!("ALTER TABLE {table} DROP CONSTRAINT {key}"))?.is_none()
        {
            target.run(&format!("UPDATE orrery_migrate.steps SET is_done = false WHERE id = {id}"))?;
        }
    }
    Ok(())
}

/// The schema and the object that a word names, both in quotes: versions differ in which names they quote.
fn qualified(word: &str) -> Option<String> {
    let [schema, name, ..] = split(word, b".")[..] else { return None };
    Some([schema, name].map(|part| identifier(&unquoted(part))).join("."))
}
