//! The switch: the last changes, the comparison of all tables and privileges, sequences, and the rest of the schema. Until its last commit
//! the migration can go on following. It blocks no writer at the source; it fails if it sees one.
//!
//! A rehearsal does the same beside the writers: it compares the rows as of a snapshot, and rolls the last transaction back.

use super::facts::Fact;
use super::follow::Until;
use super::privileges::{self, Change};
use super::rows::{self, Comparison};
use super::schema::{self, Stage, summary};
use super::settings::{self, Setting};
use super::sql::{Sql, attempt, literal, number, select};
use super::state::{Migration, about};
use super::tables::Following;
use super::words::words;
use super::{check, refused, roles, say};
use orrerydb::{Result, SqlState};
use std::collections::BTreeSet;
use std::time::Instant;

impl Migration<'_> {
    pub fn switch(&mut self) -> Result<()> {
        say(format_args!("switching: applying the last changes"));
        self.drain()?;
        self.compare_definitions()?;
        self.require_quiet_source()?;
        let mut differences = Vec::new();
        let mut stale = Vec::new();
        for oid in Vec::from_iter(self.tables.keys().copied()) {
            match self.verify(oid)? {
                Some(_) if self.tables[&oid].following != Following::All => stale.push(oid),
                difference => differences.extend(difference),
            }
        }
        self.copy(&stale)?;
        for oid in stale {
            differences.extend(self.verify(oid)?);
        }
        self.copy_large_objects()?;
        self.require_quiet_source()?;
        require_equal_rows(&differences)?;
        // The stream does not show the writes to a partition that has appeared meanwhile.
        self.load_tables()?;
        self.begin_last_transaction()?.iter().for_each(|note| say(format_args!("{note}")));
        self.target.run("UPDATE orrery_migrate.state SET is_switched = true")?;
        self.commit()
    }

    /// Errors: those that a switch would meet now.
    pub fn rehearse(&mut self, compares_rows: bool) -> Result<()> {
        say(format_args!("rehearsing the switch"));
        let begun = Instant::now();
        self.compare_definitions()?;
        let mut downtime = begun.elapsed();
        let mut differences = Vec::new();
        let oids = Vec::from_iter(self.tables.keys().copied().filter(|_| compares_rows));
        self.read_tables(&oids, |migration, snapshot, oid| {
            migration.follow(Until::Position(snapshot.position))?;
            let begun = Instant::now();
            let name = migration.tables[&oid].name.clone();
            let mut comparison = rows::compare(&mut snapshot.reader, &mut *migration.target, oid, &name)?;
            if matches!(comparison, Comparison::Different(_))
                && migration.tables[&oid].following != Following::All
            {
                migration.copy_table(snapshot, oid, "for the rehearsal")?;
                comparison = rows::compare(&mut snapshot.reader, &mut *migration.target, oid, &name)?;
            }
            if let Comparison::Different(difference) = comparison {
                differences.push(difference);
            }
            downtime += begun.elapsed();
            Ok(())
        })?;
        require_equal_rows(&differences)?;
        if compares_rows {
            downtime += self.copy_large_objects()?;
        }
        self.drain()?;
        let begun = Instant::now();
        let notes = self.begin_last_transaction()?;
        self.target.run("ROLLBACK")?;
        downtime += begun.elapsed();
        if !compares_rows {
            say(format_args!("rehearsed, without comparing the rows again"));
            return Ok(());
        }
        notes.iter().for_each(|note| say(format_args!("{note}")));
        Fact::Rehearsed.record(&mut *self.target, "")?;
        say(format_args!("rehearsed: the switch would succeed, in about {:.1} s", downtime.as_secs_f64()));
        Ok(())
    }

    /// Applies all that has committed so far.
    pub fn drain(&mut self) -> Result<()> {
        let end = self.source.mark()?;
        self.follow(Until::Position(end))
    }

    fn require_quiet_source(&mut self) -> Result<()> {
        let written = "SELECT relation FROM pg_locks JOIN pg_database d ON d.oid = database
            WHERE datname = current_database() AND locktype = 'relation' AND mode = 'RowExclusiveLock'";
        let mut has_writer = false;
        for oid in self.source.client.values(written)? {
            has_writer |= self.tables.contains_key(&number(&oid)?);
        }
        let change_count = self.change_count;
        self.drain()?;
        if !has_writer && self.change_count == change_count {
            return Ok(());
        }
        Err(refused("the source is still being written, so the switch was not made")
            .with_hint("Stop its writers, and run this command again."))
    }

    /// Describes the difference, if there is one.
    fn verify(&mut self, oid: u32) -> Result<Option<String>> {
        let name = &self.tables[&oid].name;
        match rows::compare(&mut self.source.client, &mut *self.target, oid, name)? {
            Comparison::Equal(checksum) => say(format_args!("verified {name}: {checksum}")),
            Comparison::Different(difference) => return Ok(Some(difference)),
        }
        Ok(None)
    }

    /// Looks for all that has changed since the check, other than rows.
    fn compare_definitions(&mut self) -> Result<()> {
        self.compare_schema()?;
        let accepted = Fact::AcceptedLoss.read(&mut *self.target)?;
        for loss in check::source_losses(&mut self.source)?.iter().filter(|loss| !accepted.contains(*loss)) {
            if !self.allows_losses {
                return Err(refused(format!("cannot be taken over: {loss}"))
                    .with_hint("--skip-unsupported leaves that out."));
            }
            say(format_args!("cannot be taken over: {loss}"));
        }
        let recorded = Fact::Setting.read(&mut *self.target)?;
        let current = BTreeSet::from_iter(settings::read(&mut self.source)?.iter().map(Setting::fact));
        for label in BTreeSet::from_iter(
            recorded.symmetric_difference(&current).filter_map(|fact| fact.split(" = ").next()),
        ) {
            say(format_args!(
                "note: {label} is not what the migration took over; set it in the target if it is meant to stay"
            ));
        }
        self.compare_privileges(&accepted)
    }

    fn compare_privileges(&mut self, accepted: &BTreeSet<String>) -> Result<()> {
        let target = &mut *self.target;
        let mut names = Fact::Role.read(target)?;
        names.extend(roles::read(&mut self.source.client)?.into_iter().map(|role| role.name));
        names.remove(&target.value("SELECT current_user")?);
        target.run("BEGIN; SET LOCAL search_path = ''")?;
        let mut differences = privileges::compare(&mut self.source, target, &names)?;
        target.run("COMMIT")?;
        differences.retain(|difference| !accepted.contains(&difference.text));
        let (tolerated, fatal): (Vec<_>, Vec<_>) =
            differences.into_iter().partition(|difference| match difference.change {
                Change::Gain => false,
                Change::Loss => self.allows_losses || self.is_of_earlier_release,
                Change::Admission => true,
            });
        privileges::describe(&tolerated).iter().for_each(|line| say(format_args!("note: {line}")));
        if fatal.is_empty() {
            return Ok(());
        }
        Err(refused("the target's privileges differ from the source's")
            .with_detail(privileges::describe(&fatal).join("\n"))
            .with_hint("Changes of roles are not followed. Make them in the target too."))
    }

    /// Sets the sequences and runs the remaining steps. It leaves the transaction open, and returns what the user should know.
    fn begin_last_transaction(&mut self) -> Result<Vec<String>> {
        let settings = settings::read(&mut self.source)?;
        self.target.run("BEGIN")?;
        // No rollback undoes `setval`, so a run that has been superseded must stop before it.
        self.save_position()?;
        self.set_sequences()?;
        let mut steps = self.pending_steps(Stage::Switch)?;
        // A refresh changes the transaction's settings.
        steps.sort_by_key(|[_, sql]| schema::refreshed_view(sql).is_some());
        let target = &mut *self.target;
        let mut notes = Vec::new();
        for [_, sql] in steps {
            let Some(error) = schema::attempt_step(target, &sql, &settings)? else { continue };
            let error = about(&summary(&sql), error);
            // The rows are the source's, so they stay even if they break a constraint that the source calls valid.
            let is_unvalidated = words(&sql).contains(&"VALIDATE")
                || error.code() == SqlState::FOREIGN_KEY_VIOLATION
                    && attempt(target, &format!("{sql} NOT VALID"))?.is_none();
            if is_unvalidated {
                notes.push(format!("note: a constraint becomes NOT VALID: {}", error.message()));
            } else if schema::refreshed_view(&sql).is_none() {
                return Err(error);
            } else if self.allows_losses {
                notes.push(format!("cannot be taken over: {}", error.message()));
            } else {
                return Err(error.with_hint("--skip-unsupported leaves the view unpopulated."));
            }
        }
        Ok(notes)
    }

    fn set_sequences(&mut self) -> Result<()> {
        let selected = self.source.scope()?.relations;
        let source = &mut self.source.client;
        for [oid, name] in select(source, "SELECT oid, oid::regclass FROM pg_class WHERE relkind = 'S'")? {
            // It may have been left out with its table.
            if !selected.contains(&number(&oid)?) || !self.target.has_relation(&name)? {
                continue;
            }
            for [value, is_called] in select(source, &format!("SELECT last_value, is_called FROM {name}"))? {
                self.target.run(&format!(
                    "SELECT pg_catalog.setval({}, {}::bigint, {})",
                    literal(&name),
                    literal(&value),
                    is_called == "t"
                ))?;
            }
        }
        Ok(())
    }
}

fn require_equal_rows(differences: &[String]) -> Result<()> {
    if differences.is_empty() {
        return Ok(());
    }
    Err(refused("the target differs from the source, so the switch was not made")
        .with_detail(differences.join("\n")))
}
