//! The source's schema as statements from `pg_dump`, each with the stage in which it runs.

use super::selection::Scope;
use super::settings::{self, Setting};
use super::source::Source;
use super::sql::{Sql, attempt, literal, number, select};
use super::tables::{self, Tables, USER_RELATIONS};
use super::words::words;
use crate::split::{Piece, Splitter};
use orrerydb::{Error, Result, SqlState};
use std::process::Command;

/// The numbers are stored in the target.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Before the rows. That includes primary keys, in whose order Orrery stores a table.
    Tables = 0,
    Indexes = 1,
    /// Once all tables have reached the same position.
    ForeignKeys = 2,
    /// What must not see single changes: triggers, rules, deferrable constraints and materialized views. Also the checks that
    /// old rows may fail, and default privileges, which would reach new partitions.
    Switch = 3,
}

pub struct Step {
    pub stage: Stage,
    pub sql: String,
    pub is_left_out: bool,
}

/// The selected tables and the steps, of one moment: partitions may come and go while they are read.
pub fn read_with_tables(source: &mut Source<'_>, postpones_checks: bool) -> Result<(Tables, Vec<Step>)> {
    loop {
        let scope = source.scope()?;
        let tables = tables::read(source)?;
        let steps = read(source, &scope, postpones_checks);
        if source.scope()? == scope {
            return Ok((tables, steps?));
        }
    }
}

pub fn refreshed_view(sql: &str) -> Option<&str> {
    sql.strip_prefix("REFRESH MATERIALIZED VIEW ")
}

/// As [`attempt`]. A materialized view is refreshed under its owner's settings and policies, which last until the transaction ends.
pub fn attempt_step(db: &mut dyn Sql, sql: &str, settings: &[Setting]) -> Result<Option<Error>> {
    if let Some(view) = refreshed_view(sql) {
        db.run("SET LOCAL search_path = ''; SET LOCAL row_security = on")?;
        let owner = db.value(&format!(
            "SELECT pg_get_userbyid(relowner) FROM pg_class WHERE oid = to_regclass({})",
            literal(view)
        ))?;
        for (name, value) in settings::of_role(settings, &owner) {
            // The check has reported a setting that Orrery refuses.
            attempt(
                db,
                &format!("SELECT pg_catalog.set_config({}, {}, true)", literal(name), literal(value)),
            )?;
        }
    }
    attempt(db, sql)
}

/// The beginning of a statement, for messages. It ends before the first string, which may be a foreign server's password.
pub fn summary(sql: &str) -> String {
    let words = Vec::from_iter(sql.split(['\'', '(']).next().unwrap_or_default().split_whitespace().take(10));
    words.join(" ")
}

/// In the order in which they run.
fn read(source: &mut Source<'_>, scope: &Scope, postpones_checks: bool) -> Result<Vec<Step>> {
    let mut steps =
        Vec::from_iter(dump(source, scope, "pre-data")?.into_iter().map(|sql| step(Stage::Tables, sql)));
    // UPDATE has no OVERRIDING SYSTEM VALUE.
    let identities = format!(
        "SELECT c.oid, format('ALTER TABLE %s ALTER COLUMN %I SET GENERATED', c.oid::regclass, attname)
        FROM {USER_RELATIONS} JOIN pg_attribute ON attrelid = c.oid WHERE attidentity = 'a' AND NOT attisdropped
        AND EXISTS (SELECT FROM pg_depend WHERE refobjid = c.oid AND refobjsubid = attnum AND deptype = 'i')"
    );
    for [oid, alter] in select(&mut source.client, &identities)? {
        if scope.relations.contains(&number(&oid)?) {
            steps.extend([
                step(Stage::Tables, format!("{alter} BY DEFAULT")),
                step(Stage::Switch, format!("{alter} ALWAYS")),
            ]);
        }
    }
    if postpones_checks {
        steps.extend(postponed_checks(source, scope)?);
    }
    for sql in dump(source, scope, "post-data")? {
        let next = step(stage_after_data(&sql), sql);
        // A check that is part of a cycle of dependencies comes after the data. Its postponed steps replace this one.
        let is_postponed =
            matches!(words(&next.sql)[..], ["ALTER", _, _, "ADD", "CONSTRAINT", _, "CHECK", ..])
                && steps.iter().any(|earlier| {
                    earlier.stage == Stage::Switch && words(&earlier.sql).starts_with(&words(&next.sql)[..6])
                });
        steps.extend((!is_postponed).then_some(next));
    }
    steps.sort_by_key(|step| step.stage);
    Ok(steps)
}

/// A check that depends on the time, a setting or a user's function may fail on a row that once passed it. So the target is without it
/// until the switch.
fn postponed_checks(source: &mut Source<'_>, scope: &Scope) -> Result<Vec<Step>> {
    // Only the expression's tree names the built-in functions that it calls. A new partition brings its own copy of its table's check.
    let query = format!(
        "SELECT conrelid, CASE conrelid WHEN 0 THEN contypid::regtype::text ELSE conrelid::regclass::text END, quote_ident(conname),
            CASE coninhcount WHEN 0 THEN pg_get_constraintdef(k.oid) END, obj_description(k.oid, 'pg_constraint')
        FROM pg_constraint k JOIN pg_namespace n ON n.oid = connamespace LEFT JOIN pg_class c ON c.oid = conrelid
        WHERE contype = 'c' AND convalidated AND (coninhcount = 0 OR relispartition) AND nspname !~ '^pg_' AND {}
        AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_type'::regclass AND objid = contypid AND deptype = 'e')
        AND (conbin::text ~ 'SQLVALUEFUNCTION|COERCEVIAIO' OR EXISTS (
            SELECT FROM regexp_matches(conbin::text, 'funcid ([0-9]+)', 'g') called JOIN pg_proc p ON p.oid = called[1]::oid
            WHERE provolatile <> 'i' OR pronamespace <> 'pg_catalog'::regnamespace AND probin IS NULL))
        ORDER BY coninhcount, k.oid",
        source.selection.schema_condition()
    );
    let mut steps = Vec::new();
    for [table, object, name, definition, comment] in select(&mut source.client, &query)? {
        let is_domain = table == "0";
        if !is_domain && !scope.relations.contains(&number(&table)?) {
            continue;
        }
        let alter = format!("ALTER {} {object}", if is_domain { "DOMAIN" } else { "TABLE" });
        steps.push(step(Stage::Tables, format!("{alter} DROP CONSTRAINT IF EXISTS {name}")));
        if !definition.is_empty() {
            steps.push(step(Stage::Switch, format!("{alter} ADD CONSTRAINT {name} {definition} NOT VALID")));
            steps.push(step(Stage::Switch, format!("{alter} VALIDATE CONSTRAINT {name}")));
        }
        if !comment.is_empty() {
            let kind = if is_domain { "DOMAIN " } else { "" };
            steps.push(step(
                Stage::Switch,
                format!("COMMENT ON CONSTRAINT {name} ON {kind}{object} IS {}", literal(&comment)),
            ));
        }
    }
    Ok(steps)
}

fn step(stage: Stage, sql: String) -> Step {
    Step { stage, sql, is_left_out: false }
}

fn stage_after_data(sql: &str) -> Stage {
    let words = words(sql);
    let has = |word: &str| words.contains(&word);
    if has("FOREIGN") && has("KEY") {
        Stage::ForeignKeys
    } else if ["TRIGGER", "RULE", "DEFERRABLE", "VALID", "REFRESH", "COMMENT", "PRIVILEGES"]
        .into_iter()
        .any(has)
    {
        Stage::Switch
    } else if has("PRIMARY") {
        Stage::Tables
    } else {
        Stage::Indexes
    }
}

fn dump(source: &mut Source<'_>, scope: &Scope, section: &str) -> Result<Vec<String>> {
    let mut command = Command::new(source.pg_dump);
    command.args([
        "--section",
        section,
        "--encoding=UTF8",
        "--no-password",
        "--no-blobs",
        "--no-tablespaces",
    ]);
    command
        .args(["--no-publications", "--no-subscriptions"])
        .args(&scope.dump_options)
        .env("PGTZ", "UTC")
        .env("PGOPTIONS", "-c standard_conforming_strings=on");
    source.address.pass_to(&mut command);
    let hint = "The schema is read with pg_dump, of the source's version or a later one. Install PostgreSQL's client programs, or give its path with --pg-dump.";
    let output = command.output().map_err(|error| {
        Error::new(SqlState::UNDEFINED_FILE, format!("could not run {}: {error}", source.pg_dump.display()))
            .with_hint(hint)
    })?;
    if !output.status.success() {
        // If the source has gone, that is the error, and it is worth a retry.
        source.client.run("SELECT 1")?;
        return Err(Error::new(SqlState::SYSTEM_ERROR, "pg_dump failed")
            .with_detail(String::from_utf8_lossy(&output.stderr).trim())
            .with_hint(hint));
    }
    let (mut splitter, mut statements) = (Splitter::default(), Vec::new());
    for line in String::from_utf8_lossy(&output.stdout).split_inclusive('\n') {
        if !(splitter.is_blank() && line.starts_with("--")) {
            splitter.push(line);
        }
        while let Some(piece) = splitter.next_piece() {
            // The target's session has its own settings.
            if let Piece::Statement { text, .. } = piece
                && !text.starts_with("SET ")
                && !text.starts_with("SELECT pg_catalog.set_config")
            {
                statements.push(text);
            }
        }
    }
    Ok(statements)
}
