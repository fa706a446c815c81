//! `orrery audit`: verifies a database's audit log, or writes it as JSON lines. Both only read.

use std::io::{self, BufWriter, Write};

use clap::Subcommand;
use orrerydb::{Error, SqlState};

use crate::db::{self, Session};
use crate::error::{Result, ShellError};
use crate::format::RowSink;

#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum AuditVerb {
    /// Check the hash chain, and print its newest hash
    Verify {
        /// The database file; another process may have it open
        #[arg(value_name = "DB")]
        database: String,
        /// A hash that an earlier run printed: the chain must still have it
        #[arg(long, value_parser = parse_hash)]
        hash: Option<String>,
        /// An option of the database; may be given more than once
        #[arg(short = 'o', long = "option", value_name = "NAME=VALUE")]
        options: Vec<String>,
    },
    /// Write the entries as JSON lines, the oldest first
    Export {
        /// The database file; another process may have it open
        #[arg(value_name = "DB")]
        database: String,
        /// Only the entries after the one with this id
        #[arg(long, value_name = "ID", default_value_t = 0)]
        after: u64,
        /// An option of the database; may be given more than once
        #[arg(short = 'o', long = "option", value_name = "NAME=VALUE")]
        options: Vec<String>,
    },
}

/// # Errors
/// What the database says; XX001 for a chain that is broken or lacks the hash.
pub fn run(verb: &AuditVerb) -> Result<()> {
    let (AuditVerb::Verify { database, options, .. } | AuditVerb::Export { database, options, .. }) = verb;
    let mut session = db::open_as_told(database, options, true)?;
    let mut out = Lines(BufWriter::new(io::stdout().lock()));
    let after = if let AuditVerb::Export { after, .. } = verb { *after } else { 0 };
    session.execute(&format!("SET orrery.audit_after = {after}; SET timezone = 'UTC'"), &mut out)?;
    let query = match verb {
        AuditVerb::Export { .. } => "SELECT /*+ builtin */ row_to_json(a) FROM orrery.audit a",
        AuditVerb::Verify { hash, .. } => {
            hash.iter().try_for_each(|it| require_hash(session.as_mut(), it))?;
            "SELECT /*+ builtin */ coalesce(entries || ' entries verified, up to id ' || last_id || ', hash ' || hash, 'the audit log is empty') FROM orrery.audit_chain"
        }
    };
    session.execute(query, &mut out)?;
    out.0.flush().map_err(ShellError::io("output"))?;
    session.close()
}

fn parse_hash(text: &str) -> std::result::Result<String, &'static str> {
    let is_hash = text.len() == 64 && text.bytes().all(|it| it.is_ascii_hexdigit());
    is_hash.then(|| text.to_ascii_lowercase()).ok_or("a hash is 64 hexadecimal digits")
}

fn require_hash(session: &mut dyn Session, hash: &str) -> Result<()> {
    let mut found = Lines(Vec::new());
    session.execute(
        &format!("SELECT /*+ builtin */ id FROM orrery.audit WHERE hash = '{hash}' LIMIT 1"),
        &mut found,
    )?;
    if found.0.is_empty() {
        let message =
            "the audit log does not have this hash: it was rewritten or cut short, or that entry has expired";
        return Err(db::from_database(Error::new(SqlState::DATA_CORRUPTED, message)));
    }
    Ok(())
}

/// Writes each value as a line.
struct Lines<W>(W);

impl<W: Write> RowSink for Lines<W> {
    fn row(&mut self, cells: &[Option<&str>]) -> io::Result<()> {
        cells.iter().flatten().try_for_each(|it| writeln!(self.0, "{it}"))
    }
}
