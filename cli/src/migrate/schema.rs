//! The source's schema as statements from `pg_dump`, each with the stage in which it runs.

use super::source::Source;
use super::sql::Sql;
use super::tables::USER_RELATIONS;
use crate::split::{Piece, Splitter, outside_quotes};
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
    /// What must not see single changes: triggers, deferrable constraints and materialized views.
    Switch = 3,
}

pub struct Step {
    pub stage: Stage,
    pub sql: String,
    pub is_left_out: bool,
}

/// In the order in which they run.
pub fn read(source: &mut Source<'_>) -> Result<Vec<Step>> {
    let step = |stage, sql| Step { stage, sql, is_left_out: false };
    let mut steps = Vec::from_iter(dump(source, "pre-data")?.into_iter().map(|it| step(Stage::Tables, it)));
    // UPDATE has no OVERRIDING SYSTEM VALUE.
    let identities = format!(
        "SELECT format('ALTER TABLE %s ALTER COLUMN %I SET GENERATED', c.oid::regclass, attname)
        FROM {USER_RELATIONS} JOIN pg_attribute ON attrelid = c.oid WHERE attidentity = 'a' AND NOT attisdropped
        AND EXISTS (SELECT FROM pg_depend WHERE refobjid = c.oid AND refobjsubid = attnum AND deptype = 'i')"
    );
    for alter in source.client.values(&identities)? {
        steps.extend([
            step(Stage::Tables, format!("{alter} BY DEFAULT")),
            step(Stage::Switch, format!("{alter} ALWAYS")),
        ]);
    }
    steps.extend(dump(source, "post-data")?.into_iter().map(|it| step(stage_after_data(&it), it)));
    steps.sort_by_key(|it| it.stage);
    Ok(steps)
}

/// The beginning of a statement, for messages. It ends before the first string, which may be a foreign server's password.
pub fn summary(sql: &str) -> String {
    let words = Vec::from_iter(sql.split(['\'', '(']).next().unwrap_or_default().split_whitespace().take(10));
    words.join(" ")
}

fn stage_after_data(sql: &str) -> Stage {
    // Outside quotes, only key words are in capitals.
    let bare = String::from_iter(outside_quotes(sql).map(|at| char::from(sql.as_bytes()[at])));
    let has = |word: &str| bare.split_ascii_whitespace().any(|it| it == word);
    if has("FOREIGN") && has("KEY") {
        Stage::ForeignKeys
    } else if ["TRIGGER", "DEFERRABLE", "REFRESH", "COMMENT"].into_iter().any(has) {
        Stage::Switch
    } else if has("PRIMARY") {
        Stage::Tables
    } else {
        Stage::Indexes
    }
}

fn dump(source: &mut Source<'_>, section: &str) -> Result<Vec<String>> {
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
