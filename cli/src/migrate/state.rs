//! A migration's progress, in the target's schema `orrery_migrate`.
//!
//! - MIGRATE1: progress commits in the same transaction as the work that it records.
//! - MIGRATE2: each such transaction updates the one row of `state`, and commits only if that still names its run. A new connection updates
//!   the row before it reads any progress, so it waits for a commit whose answer was lost, and a newer run shuts an older one out.

use super::check::Plan;
use super::client::random_token;
use super::facts::{self, Fact};
use super::schema::{self, Stage, Step, summary};
use super::selection::Selection;
use super::source::{Lsn, Source};
use super::sql::{Call, Sql, identifier, literal, number, select};
use super::tables::{self, Table, Tables, schema_changed};
use super::target::match_version;
use super::{MigrateArguments, database, refused, say, settings};
use orrerydb::{Error, Result, SqlState};
use std::collections::{BTreeMap, BTreeSet};

const SCHEMA: &str = "CREATE SCHEMA orrery_migrate;
    CREATE TABLE orrery_migrate.state (id int PRIMARY KEY, name text, source text, run text, lsn text, is_switched boolean);
    CREATE TABLE orrery_migrate.tables (id bigint PRIMARY KEY, name text, definition text, is_left_out boolean, copied_at text);
    CREATE TABLE orrery_migrate.steps (id int PRIMARY KEY, stage int, statement text, is_done boolean)";

/// A migration with a connection to each side.
pub struct Migration<'a> {
    pub source: Source<'a>,
    pub target: Box<dyn Sql>,
    /// Of its slot and publications.
    pub name: String,
    run: &'a str,
    /// The transactions that committed before it are applied. It is zero until the slot exists.
    pub position: Lsn,
    pub is_switched: bool,
    /// See [`Fact::EarlierRelease`].
    pub is_of_earlier_release: bool,
    pub allows_losses: bool,
    /// How many changes the source has sent since this connection was made.
    pub change_count: u64,
    /// Those that are taken over.
    pub tables: Tables,
    /// The position of the snapshot under which each was copied.
    pub copied_at: BTreeMap<u32, Lsn>,
}

pub fn exists(target: &mut dyn Sql) -> Result<bool> {
    target.has_relation("orrery_migrate.state")
}

/// Creates the roles, the tables and the state at once. It comes before anything at the source, so that no slot is ever unrecorded.
pub fn create(target: &mut dyn Sql, plan: &Plan, source: &str) -> Result<()> {
    if let Some(locale) = &plan.locale {
        database::set_locale(target, locale)?;
    }
    let (token, source) = (random_token()?, literal(source));
    target.run(&format!("BEGIN; {SCHEMA}; INSERT INTO orrery_migrate.state VALUES (1, 'orrery_migrate_{token}', {source}, '', '0/0', false)"))?;
    plan.role_statements.iter().try_for_each(|it| target.run(it))?;
    for (id, step) in plan.steps.iter().enumerate() {
        if step.stage == Stage::Tables && !step.is_left_out {
            target.run(&step.sql).map_err(|it| about(&summary(&step.sql), it))?;
        }
        record_step(target, id, step, step.stage == Stage::Tables || step.is_left_out)?;
    }
    plan.database_statements.iter().try_for_each(|statement| statement.run(target))?;
    plan.tables.iter().try_for_each(|(oid, table)| record_table(target, *oid, table))?;
    target.run(facts::CREATE)?;
    plan.facts.iter().try_for_each(|(fact, value)| fact.record(target, value))?;
    target.run("COMMIT")
}

pub fn record_step(target: &mut dyn Sql, id: usize, step: &Step, is_done: bool) -> Result<()> {
    target.run(&format!(
        "INSERT INTO orrery_migrate.steps VALUES ({id}, {}, {}, {is_done})",
        step.stage as u8,
        literal(&step.sql)
    ))
}

/// The table counts as left out unless the target has it by now.
pub fn record_table(target: &mut dyn Sql, oid: u32, table: &Table) -> Result<()> {
    let is_left_out = !target.has_relation(&table.name)?;
    target.run(&format!(
        "INSERT INTO orrery_migrate.tables VALUES ({oid}, {}, {}, {is_left_out}, NULL)",
        literal(&table.name),
        literal(&table.definition())
    ))
}

pub fn superseded() -> Error {
    refused("another run of orrery migrate has taken this migration over")
}

pub fn about(subject: &str, error: Error) -> Error {
    let named = Error::new(error.code(), format!("{subject}: {}", error.message()));
    error.detail().into_iter().fold(named, Error::with_detail)
}

impl<'a> Migration<'a> {
    /// MIGRATE2. Only a run's first connection takes the migration from another run.
    pub fn claim(
        mut source: Source<'a>,
        mut target: Box<dyn Sql>,
        arguments: &MigrateArguments,
        run: &'a str,
        is_first: bool,
    ) -> Result<Self> {
        if target.value("SELECT source FROM orrery_migrate.state")? != source.identity()? {
            return Err(refused("the target has a migration from another source"));
        }
        facts::upgrade(&mut *target)?;
        source.selection = Selection::read(&mut *target)?;
        source.left_out_oids = Fact::InaccessibleRelation.read(&mut *target)?;
        if arguments.selection != Selection::default()
            && arguments.selection.facts() != source.selection.facts()
        {
            return Err(refused("the migration began with another selection of schemas and tables")
                .with_hint("It remembers its selection, so leave these options out."));
        }
        let claim = format!(
            "UPDATE orrery_migrate.state SET run = '{run}' WHERE {is_first} OR run = '{run}' RETURNING name, lsn, is_switched"
        );
        let [name, position, is_switched] = select(&mut *target, &claim)?.pop().ok_or_else(superseded)?;
        let (position, is_switched) = (Lsn::parse(&position)?, is_switched == "t");
        if !arguments.abort {
            match_version(&mut *target, &source)?;
            // The functions of indexes and generated columns look names up as they do for the application.
            let owner = database::owner(&mut source.client)?;
            let path = settings::of_role(&settings::read(&mut source)?, &owner)["search_path"]
                .replace("\"$user\"", &identifier(&owner));
            target.run(&format!("SELECT set_config('search_path', {}, false)", literal(&path)))?;
        }
        Ok(Migration {
            is_of_earlier_release: Fact::EarlierRelease.holds(&mut *target)?,
            allows_losses: arguments.skip_unsupported,
            change_count: 0,
            source,
            target,
            name,
            run,
            position,
            is_switched,
            tables: Tables::new(),
            copied_at: BTreeMap::new(),
        })
    }

    /// Errors: 55000 if the source's tables are not the recorded ones.
    pub fn load_tables(&mut self) -> Result<()> {
        let mut current = tables::read(&mut self.source)?;
        self.tables.clear();
        self.load_copy_positions()?;
        for [oid, name, definition, is_left_out, _] in
            select(&mut *self.target, "TABLE orrery_migrate.tables")?
        {
            let oid = number(&oid)?;
            let table = current.remove(&oid).filter(|it| it.definition() == definition);
            if is_left_out != "t" {
                self.tables.insert(
                    oid,
                    table
                        .ok_or_else(|| schema_changed(format_args!("table {name} was altered or dropped")))?,
                );
            }
        }
        current
            .values()
            .next()
            .map_or(Ok(()), |it| Err(schema_changed(format_args!("table {} is new", it.name))))
    }

    pub fn load_copy_positions(&mut self) -> Result<()> {
        let copied = select(
            &mut *self.target,
            "SELECT id, copied_at FROM orrery_migrate.tables WHERE copied_at IS NOT NULL",
        )?;
        self.copied_at = copied
            .iter()
            .map(|[oid, position]| Ok((number(oid)?, Lsn::parse(position)?)))
            .collect::<Result<_>>()?;
        Ok(())
    }

    /// Errors: 55000 if anything in the source's schema differs from the recorded one.
    pub fn compare_schema(&mut self) -> Result<()> {
        let recorded = BTreeSet::from_iter(self.target.values("SELECT statement FROM orrery_migrate.steps")?);
        let (_, steps) = schema::read_with_tables(&mut self.source, !self.is_of_earlier_release)?;
        let current = BTreeSet::from_iter(steps.into_iter().map(|step| step.sql));
        recorded.symmetric_difference(&current).next().map_or(Ok(()), |it| Err(schema_changed(summary(it))))
    }

    /// Commits the open transaction with the position (MIGRATE1, MIGRATE2).
    pub fn commit(&mut self) -> Result<()> {
        self.save_position()?;
        self.target.run("COMMIT")
    }

    /// No other run can take over until the open transaction ends. Errors: 55000 if one has.
    pub fn save_position(&mut self) -> Result<()> {
        let sql = "UPDATE orrery_migrate.state SET lsn = $1 WHERE id = 1 AND run = $2".to_owned();
        let params = vec![Some(self.position.to_string()), Some(self.run.to_owned())];
        if self.target.run_batch(&[Call { sql, params }])? != [1] {
            return Err(superseded());
        }
        Ok(())
    }

    /// The ids and statements that have yet to run, up to this stage.
    pub fn pending_steps(&mut self, stage: Stage) -> Result<Vec<[String; 2]>> {
        select(
            &mut *self.target,
            &format!(
                "SELECT id, statement FROM orrery_migrate.steps WHERE NOT is_done AND stage <= {} ORDER BY id",
                stage as u8
            ),
        )
    }

    /// Runs each step in a transaction of its own.
    pub fn run_steps(&mut self, stage: Stage) -> Result<()> {
        let steps = self.pending_steps(stage)?;
        for (done, [id, sql]) in steps.iter().enumerate() {
            say(format_args!("building {} of {}: {}", done + 1, steps.len(), summary(sql)));
            self.target
                .run(&format!("BEGIN; UPDATE orrery_migrate.steps SET is_done = true WHERE id = {id}"))?;
            match self.target.run(sql) {
                Ok(()) => self.commit()?,
                // One of its tables is not followed fully, or the source has such rows too, so the key is left to the switch.
                Err(error) if error.code() == SqlState::FOREIGN_KEY_VIOLATION => {
                    self.target.run("ROLLBACK")?
                }
                Err(error) => return Err(about(&summary(sql), error)),
            }
        }
        Ok(())
    }
}
