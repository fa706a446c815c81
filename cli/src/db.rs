//! The one place where the shell meets the database. Everything else in this package speaks of [`Session`] (and
//! `describe` of the plain values that describe a table).
//!
//! It deliberately holds no logic: it opens, passes statements on, and turns errors and values into text.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use orrerydb::{
    BackupSummary, CheckSummary, Connection, Database, Error, KeyValue, Options, Outcome, Rows,
    SalvageReport, SchemaScript, SqlType, TableDescription, Tag,
};

use crate::error::{Result, ShellError, SqlError};
use crate::format::{Column, Kind, RowSink};

/// Stops the statement that runs; callable from another thread at any time.
pub type Canceller = Arc<dyn Fn() + Send + Sync>;

/// An open session on a database.
pub trait Session {
    /// Runs one statement and hands its result to `sink`.
    ///
    /// # Errors
    /// What the statement or the output says; the session goes on.
    fn execute(&mut self, statement: &str, sink: &mut dyn RowSink) -> Result<()>;

    /// Runs a text that must be exactly one statement, and discards its result.
    ///
    /// # Errors
    /// The database's own.
    fn execute_one(&mut self, statement: &str) -> orrerydb::Result<()>;

    /// Runs `COPY … FROM stdin`; `next` gives the lines after it, with their ends, until `None`. Answers how many rows came.
    ///
    /// # Errors
    /// The first row that does not fit, or what `next` says.
    fn copy_in(&mut self, statement: &str, next: &mut dyn FnMut() -> Result<Option<Vec<u8>>>) -> Result<u64>;

    /// Folds the log into the file, without the upkeep that the statement CHECKPOINT adds.
    ///
    /// # Errors
    /// What writing says.
    fn checkpoint(&mut self) -> Result<()>;

    /// The statements that make the schema anew, and how rows travel; of the snapshot of the transaction that is open.
    ///
    /// # Errors
    /// The transaction has failed.
    fn schema_script(&mut self) -> Result<SchemaScript>;

    /// Whether the database holds pairs of the key-value interface, too.
    ///
    /// # Errors
    /// What reading says.
    fn has_pairs(&mut self) -> Result<bool>;

    /// The tables, by name.
    ///
    /// # Errors
    /// The transaction has failed.
    fn describe(&mut self) -> Result<Vec<TableDescription>>;

    /// Whether the transaction that is open has failed; `None` without one.
    fn transaction_status(&self) -> Option<bool>;

    /// What cancels the statement that runs next, from now on.
    fn canceller(&self) -> Canceller;

    /// Ends the session and closes the database.
    ///
    /// # Errors
    /// What the last writes say.
    fn close(self: Box<Self>) -> Result<()>;
}

/// Opens the database at `path` (`:memory:` for one without a file), making it if it is not there and `create` is set.
///
/// # Errors
/// Not a database, damaged, in use by another process, or not there.
pub fn open(path: &str, create: bool) -> Result<Box<dyn Session>> {
    open_with(path, if create { "" } else { "create=off" })
}

/// Opens the database at `path` as the words in `options` say, to read only if `read_only`, which goes beside whoever has
/// it open.
///
/// # Errors
/// As [`open`]; 22023 for a word that is no option.
pub fn open_as_told(path: &str, options: &[String], read_only: bool) -> Result<Box<dyn Session>> {
    let words = crate::keys::other_options(options);
    open_with(path, &if read_only { format!("{words} create=off read_only=on") } else { words })
}

fn key_for(path: &str) -> Result<Option<&'static orrerydb::Key>> {
    crate::keys::key_for(path).map_err(from_database)
}

fn open_with(path: &str, words: &str) -> Result<Box<dyn Session>> {
    let database = Database::open_with_words(path, words, key_for(path)?).map_err(from_database)?;
    let connection = database.connect();
    Ok(Box::new(Open { connection: Some(connection), database: Some(database) }))
}

/// A database with the shell's one connection to it.
struct Open {
    connection: Option<Connection>,
    database: Option<Database>,
}

impl Open {
    fn connection(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("the connection lives as long as the session")
    }
}

impl Session for Open {
    fn execute_one(&mut self, statement: &str) -> orrerydb::Result<()> {
        let statement = self.connection().prepare(statement)?;
        self.connection().execute_prepared(&statement, &[]).map(drop)
    }

    fn execute(&mut self, statement: &str, sink: &mut dyn RowSink) -> Result<()> {
        let connection = self.connection();
        for statement in connection.parse(statement).map_err(from_database)? {
            let outcome = run_statement(connection, &statement, sink);
            for notice in connection.take_notices().unwrap_or_default() {
                // The tag's own notices are printed with it.
                let of_tag = outcome.as_ref().ok().and_then(|it| it.as_ref()?.notice.as_ref());
                if !of_tag.is_some_and(|all| all.lines().any(|it| it.ends_with(notice.report.message()))) {
                    sink.raised(&notice);
                }
            }
            outcome?.map_or(Ok(()), |tag| done(&tag, sink))?;
        }
        Ok(())
    }

    fn copy_in(&mut self, statement: &str, next: &mut dyn FnMut() -> Result<Option<Vec<u8>>>) -> Result<u64> {
        let mut copy = self.connection().copy_in(statement).map_err(from_database)?;
        let mut piece = Vec::new();
        while let Some(line) = next()? {
            piece.extend_from_slice(&line);
            if piece.len() >= COPY_PIECE_BYTES {
                copy.write(&piece).map_err(from_database)?;
                piece.clear();
            }
        }
        copy.write(&piece).map_err(from_database)?;
        copy.finish().map_err(from_database)
    }

    fn schema_script(&mut self) -> Result<SchemaScript> {
        self.connection().schema_script().map_err(from_database)
    }

    fn checkpoint(&mut self) -> Result<()> {
        let database = self.database.as_ref().expect("the database lives as long as the session");
        database.checkpoint().map_err(from_database)
    }

    fn has_pairs(&mut self) -> Result<bool> {
        let database = self.database.as_ref().expect("the database lives as long as the session");
        Ok(!database.key_value().list(b"", 1).map_err(from_database)?.is_empty())
    }

    fn describe(&mut self) -> Result<Vec<TableDescription>> {
        self.connection().describe().map_err(from_database)
    }

    fn transaction_status(&self) -> Option<bool> {
        self.connection.as_ref().and_then(Connection::transaction_status)
    }

    fn canceller(&self) -> Canceller {
        let connection = self.connection.as_ref().expect("the connection lives as long as the session");
        let handle = connection.interrupt_handle_for_next();
        Arc::new(move || handle.interrupt())
    }

    fn close(mut self: Box<Self>) -> Result<()> {
        self.connection = None;
        match self.database.take() {
            Some(database) => database.close().map_err(from_database),
            None => Ok(()),
        }
    }
}

/// Bytes handed to COPY at once.
const COPY_PIECE_BYTES: usize = 256 << 10;

/// Returns the tag of a statement that has no rows to show.
fn run_statement(
    connection: &mut orrerydb::Connection,
    statement: &orrerydb::Statement,
    sink: &mut dyn RowSink,
) -> Result<Option<Tag>> {
    if statement.is_copy_out() {
        let mut copy = connection.copy_statement_out(statement).map_err(from_database)?;
        while let Some(bytes) = copy.read().map_err(from_database)? {
            sink.data(&bytes).map_err(ShellError::io("output"))?;
        }
        return Ok(None);
    }
    match connection.execute_statement(statement, &[]).map_err(from_database)? {
        Outcome::Done(tag) => Ok(Some(tag)),
        Outcome::Rows(rows) => show(rows, sink).map(|()| None),
    }
}

fn done(tag: &Tag, sink: &mut dyn RowSink) -> Result<()> {
    if let Some(notice) = &tag.notice {
        sink.notice(notice);
    }
    let text = tag.to_string();
    if text.is_empty() { Ok(()) } else { sink.tag(&text).map_err(ShellError::io("output")) }
}

fn show(mut rows: Rows<'_>, sink: &mut dyn RowSink) -> Result<()> {
    let output = || ShellError::io("output");
    let columns: Vec<Column> =
        rows.fields().iter().map(|field| Column { name: field.name.clone(), kind: kind(field.ty) }).collect();
    // What fails before its first row shows nothing but the error.
    let mut next = rows.next().transpose().map_err(from_database)?;
    sink.begin(&columns).map_err(output())?;
    while let Some(row) = next {
        let cells = (0..row.len()).map(|column| row.text(column)).collect::<orrerydb::Result<Vec<_>>>();
        let cells = cells.map_err(from_database)?;
        let cells: Vec<Option<&str>> = cells.iter().map(Option::as_deref).collect();
        sink.row(&cells).map_err(output())?;
        next = rows.next().transpose().map_err(from_database)?;
    }
    sink.end().map_err(output())
}

pub fn kind(ty: SqlType) -> Kind {
    match ty {
        SqlType::Bool => Kind::Boolean,
        ty if ty.is_numeric() => Kind::Number,
        ty if ty.is_dense_vector() => Kind::Vector,
        _ => Kind::Text,
    }
}

/// The database's error as the shell shows it.
/// An error of the database as the shell shows it.
pub fn from_database(error: Error) -> ShellError {
    ShellError::Sql(SqlError {
        code: error.code().to_string(),
        message: error.message().to_string(),
        position: error.position().map(|position| position as usize),
        detail: error.detail().map(str::to_string),
        hint: error.hint().map(str::to_string),
    })
}

/// Checks the whole database and answers what was walked, and one line a finding.
///
/// # Errors
/// When it cannot be opened at all.
pub fn check(path: &str) -> Result<(CheckSummary, Vec<String>)> {
    let options = Options { create: false, ..Options::default() };
    let database = Database::open_with_key(path, &options, key_for(path)?).map_err(from_database)?;
    let (summary, findings) = database.check().map_err(from_database)?;
    database.close().map_err(from_database)?;
    Ok((summary, findings.iter().map(ToString::to_string).collect()))
}

/// A copy that goes away with this value.
pub struct Copy(tempfile::TempDir);

impl Copy {
    /// The database file.
    pub fn path(&self) -> String {
        self.0.path().join("copy").display().to_string()
    }
}

/// A copy of the database at `path`, if another process has it open to write.
///
/// # Errors
/// As [`backup`].
pub fn copy_if_busy(path: &str) -> Result<Option<Copy>> {
    // What cannot be opened is told by who opens it in earnest.
    let Ok(file) = std::fs::File::open(path) else { return Ok(None) };
    if !matches!(file.try_lock(), Err(std::fs::TryLockError::WouldBlock)) {
        return Ok(None);
    }
    let copy = Copy(tempfile::tempdir().map_err(ShellError::io("a temporary folder"))?);
    backup(path, &copy.path())?;
    Ok(Some(copy))
}

/// Files that were made, and what each holds.
pub type Copies = Vec<(PathBuf, BackupSummary)>;

/// Copies the database or the data directory at `path` to `target`, beside whoever has it open.
///
/// # Errors
/// Not a database, damaged, not there; a file at `target`.
pub fn backup(path: &str, target: &str) -> Result<Copies> {
    if Path::new(path).is_dir() {
        return Database::backup_directory_with_key(path, target, key_for(path)?).map_err(from_database);
    }
    Ok(vec![(
        target.into(),
        Database::backup_file_with_key(path, target, key_for(path)?).map_err(from_database)?,
    )])
}

/// Copies a backup into the data directory `data`.
///
/// # Errors
/// Not a database, damaged, not there; a database of the name in `data`.
pub fn restore(backup: &str, data: &str, name: Option<&str>) -> Result<Copies> {
    Database::restore_with_key(backup, data, name, key_for(backup)?).map_err(from_database)
}

/// Writes what can be read of the damaged database at `path` into a new file at `target`.
///
/// # Errors
/// Not a database, nothing of it can be read, not there; a file at `target`.
pub fn salvage(path: &str, target: &str) -> Result<SalvageReport> {
    Database::salvage_with_key(path, target, key_for(path)?).map_err(from_database)
}

/// A key-value verb with its arguments.
#[derive(Clone, Debug, PartialEq, Eq, clap::Subcommand)]
pub enum KeyValueVerb {
    /// Store a value under a key
    Set {
        /// The key
        key: String,
        /// The value
        value: String,
    },
    /// Print the value of a key; status 1 if there is none
    Get {
        /// The key
        key: String,
    },
    /// Remove a key; status 1 if there is none
    Delete {
        /// The key
        key: String,
    },
    /// Say whether a key is there; status 1 if not
    Exists {
        /// The key
        key: String,
    },
    /// List keys and values in key order
    List {
        /// Only keys that begin with this
        #[arg(long, default_value = "")]
        prefix: String,
        /// At most so many
        #[arg(long)]
        limit: Option<u64>,
    },
}

/// What a key-value verb answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyValueAnswer {
    /// Done, or there.
    Yes,
    /// Not there.
    No,
    /// A value.
    Value(Vec<u8>),
    /// Keys with their values.
    Entries(Vec<(Vec<u8>, Vec<u8>)>),
}

/// Runs a key-value verb in a transaction of its own. Only `set` makes a database that is not there.
///
/// # Errors
/// What the database says.
pub fn key_value(path: &str, verb: &KeyValueVerb) -> Result<KeyValueAnswer> {
    let create = matches!(verb, KeyValueVerb::Set { .. });
    let options = Options { create, ..Options::default() };
    let database = Database::open_with_key(path, &options, key_for(path)?).map_err(from_database)?;
    let answer = run_verb(&database.key_value(), verb).map_err(from_database)?;
    database.close().map_err(from_database)?;
    Ok(answer)
}

fn run_verb(pairs: &KeyValue, verb: &KeyValueVerb) -> orrerydb::Result<KeyValueAnswer> {
    let yes_or_no = |is_there| if is_there { KeyValueAnswer::Yes } else { KeyValueAnswer::No };
    Ok(match verb {
        KeyValueVerb::Set { key, value } => {
            pairs.set(key.as_bytes(), value.as_bytes())?;
            KeyValueAnswer::Yes
        }
        KeyValueVerb::Get { key } => {
            pairs.get(key.as_bytes())?.map_or(KeyValueAnswer::No, KeyValueAnswer::Value)
        }
        KeyValueVerb::Delete { key } => yes_or_no(pairs.delete(key.as_bytes())?),
        KeyValueVerb::Exists { key } => yes_or_no(pairs.exists(key.as_bytes())?),
        KeyValueVerb::List { prefix, limit } => {
            let limit = limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
            KeyValueAnswer::Entries(pairs.list(prefix.as_bytes(), limit)?)
        }
    })
}
