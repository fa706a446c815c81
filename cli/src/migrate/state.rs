//! A migration's progress, in the target's schema `orrery_migrate`.
//!
//! - MIGRATE1: progress commits in the same transaction as the work that it records.
//! - MIGRATE2: each such transaction updates the one row of `state`, and commits only if that still names its run. A new connection updates
//!   the row before it reads any progress, so it waits for a commit whose answer was lost, and a newer run shuts an older one out.

use super::check::Plan;
use super::client::random_token;
use super::schema::{Stage, summary};
use super::source::{Lsn, Source};
use super::sql::{Call, Sql, literal, number, select};
use super::tables::{self, Tables, schema_changed};
use super::{refused, say};
use orrerydb::{Error, Result, SqlState};
use std::collections::BTreeMap;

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
    /// Those that are taken over.
    pub tables: Tables,
    /// The position of the snapshot under which each was copied.
    pub copied_at: BTreeMap<u32, Lsn>,
}

pub fn exists(target: &mut dyn Sql) -> Result<bool> {
    Ok(target.value("SELECT to_regclass('orrery_migrate.state') IS NOT NULL")? == "t")
}

/// Creates the roles, the tables and the state at once. It comes before anything at the source, so that no slot is ever unrecorded.
pub fn create(target: &mut dyn Sql, plan: &Plan, source: &str) -> Result<()> {
    let (token, source) = (random_token()?, literal(source));
    target.run(&format!("BEGIN; {SCHEMA}; INSERT INTO orrery_migrate.state VALUES (1, 'orrery_migrate_{token}', {source}, '', '0/0', false)"))?;
    plan.role_statements.iter().try_for_each(|it| target.run(it))?;
    for (id, step) in plan.steps.iter().enumerate() {
        if step.stage == Stage::Tables && !step.is_left_out {
            target.run(&step.sql).map_err(|it| about(&summary(&step.sql), it))?;
        }
        let (stage, sql, is_done) =
            (step.stage as u8, literal(&step.sql), step.stage == Stage::Tables || step.is_left_out);
        target.run(&format!("INSERT INTO orrery_migrate.steps VALUES ({id}, {stage}, {sql}, {is_done})"))?;
    }
    for (oid, table) in &plan.tables {
        let (name, definition, is_left_out) =
            (literal(&table.name), literal(&table.definition()), plan.left_out_tables.contains(oid));
        target.run(&format!(
            "INSERT INTO orrery_migrate.tables VALUES ({oid}, {name}, {definition}, {is_left_out}, NULL)"
        ))?;
    }
    target.run("COMMIT")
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
        run: &'a str,
        is_first: bool,
    ) -> Result<Self> {
        if target.value("SELECT source FROM orrery_migrate.state")? != source.identity()? {
            return Err(refused("the target has a migration from another source"));
        }
        let claim = format!(
            "UPDATE orrery_migrate.state SET run = '{run}' WHERE {is_first} OR run = '{run}' RETURNING name, lsn, is_switched"
        );
        let [name, position, is_switched] = select(&mut *target, &claim)?.pop().ok_or_else(superseded)?;
        let (position, is_switched) = (Lsn::parse(&position)?, is_switched == "t");
        Ok(Migration {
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

    /// Errors: 55000 if the source's tables are not those that the migration began with.
    pub fn load_tables(&mut self) -> Result<()> {
        let mut current = tables::read(&mut self.source.client)?;
        for [oid, name, definition, is_left_out, copied_at] in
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
            if !copied_at.is_empty() {
                self.copied_at.insert(oid, Lsn::parse(&copied_at)?);
            }
        }
        current
            .values()
            .next()
            .map_or(Ok(()), |it| Err(schema_changed(format_args!("table {} is new", it.name))))
    }

    /// Errors: 55000 if anything in the source's schema differs from the recorded one.
    pub fn compare_schema(&mut self) -> Result<()> {
        use std::collections::BTreeSet;
        let recorded = BTreeSet::from_iter(self.target.values("SELECT statement FROM orrery_migrate.steps")?);
        let current =
            BTreeSet::from_iter(super::schema::read(&mut self.source)?.into_iter().map(|it| it.sql));
        recorded.symmetric_difference(&current).next().map_or(Ok(()), |it| Err(schema_changed(summary(it))))
    }

    /// Commits the open transaction with the position (MIGRATE1, MIGRATE2).
    pub fn commit(&mut self) -> Result<()> {
        let sql = "UPDATE orrery_migrate.state SET lsn = $1 WHERE id = 1 AND run = $2".to_owned();
        let params = vec![Some(self.position.to_string()), Some(self.run.to_owned())];
        if self.target.run_batch(&[Call { sql, params }])? != [1] {
            return Err(superseded());
        }
        self.target.run("COMMIT")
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
                // One of its tables is not followed fully, so the key is left to the switch.
                Err(error) if error.code() == SqlState::FOREIGN_KEY_VIOLATION => {
                    self.target.run("ROLLBACK")?
                }
                Err(error) => return Err(about(&summary(sql), error)),
            }
        }
        Ok(())
    }
}
