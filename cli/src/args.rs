//! The command line. `orrery DB …` is the shell; a verb in DB's place is something else (a database named like a verb
//! needs `./`).

use std::ffi::OsString;

use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::db::KeyValueVerb;
use crate::error::ShellError;
use crate::format::Format;

/// The whole command line.
#[derive(Debug, Parser)]
#[command(
    name = "orrery",
    version = concat!(env!("CARGO_PKG_VERSION"), " (", env!("ORRERY_COMMIT"), ")"),
    about = "A SQL database built like clockwork",
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
pub struct Arguments {
    /// What to do, if not the shell.
    #[command(subcommand)]
    pub verb: Option<Verb>,
    /// The shell's own arguments.
    #[command(flatten)]
    pub shell: ShellArguments,
}

/// Arguments of the shell.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct ShellArguments {
    /// The database file (made if it is not there), or :memory:
    #[arg(value_name = "DB", required = true)]
    pub database: Option<String>,
    /// Run this SQL and leave; may be given more than once, in order with -f
    #[arg(short = 'c', long = "command", value_name = "SQL")]
    pub commands: Vec<String>,
    /// Run this script and leave; may be given more than once, in order with -c
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub files: Vec<String>,
    /// How results are written
    #[arg(long, value_enum, default_value = "table")]
    pub format: Format,
    /// Go on after an error, as psql does; the exit status tells of it all the same
    #[arg(long)]
    pub keep_going: bool,
    /// Only read; another process may have the database open
    #[arg(long)]
    pub read_only: bool,
    /// Results as CSV
    #[arg(long)]
    pub csv: bool,
    /// Rows only: no names, no counts
    #[arg(short = 't', long)]
    pub tuples_only: bool,
    /// Values between bars instead of a table
    #[arg(short = 'A', long)]
    pub no_align: bool,
    /// Say nothing of statements without rows
    #[arg(short = 'q', long)]
    pub quiet: bool,
    /// All scripts in one transaction
    #[arg(short = '1', long)]
    pub single_transaction: bool,
    /// A variable for scripts, as \set makes it; may be given more than once
    #[arg(short = 'v', long = "set", value_name = "NAME=VALUE")]
    pub variables: Vec<String>,
    /// An option of the database, as `memory=512MB` or `durability=interval:10`; may be given more than once
    #[arg(short = 'o', long = "option", value_name = "NAME=VALUE")]
    pub options: Vec<String>,
}

/// The verbs.
#[derive(Clone, Debug, PartialEq, Subcommand)]
pub enum Verb {
    /// Serve the databases of a directory to PostgreSQL's clients
    #[cfg(unix)]
    Serve(Box<crate::serve::ServeArguments>),
    /// Found, inspect and change a cluster of servers (preview)
    #[cfg(unix)]
    Cluster {
        #[command(subcommand)]
        verb: crate::cluster::ClusterVerb,
    },
    /// Let an AI assistant read a database: the Model Context Protocol on standard input and output
    #[cfg(unix)]
    Mcp(crate::mcp::McpArguments),
    /// Take over a running PostgreSQL database: copy it, follow its changes, and switch
    #[cfg(unix)]
    Migrate(crate::migrate::MigrateArguments),
    /// Open the console on a database file, in a browser
    #[cfg(unix)]
    Console(crate::console::ConsoleArguments),
    /// Load a file into a table, or a whole SQLite database, in one transaction
    Import(ImportArguments),
    /// Print a table's changes, or a query's differences, as they are committed
    Watch(crate::watch::WatchArguments),
    /// Verify the audit log, or write it as JSON lines
    Audit {
        #[command(subcommand)]
        verb: crate::audit::AuditVerb,
    },
    /// Share what databases have learned about the time that plans take
    Model {
        #[command(subcommand)]
        verb: crate::model::ModelVerb,
    },
    /// Walk every page, index and free page, and say what is wrong where
    Check {
        /// Instead write what can be read of a damaged database into a new one, and say what is lost
        #[arg(long, value_name = "TARGET")]
        salvage: Option<String>,
        /// The database file
        #[arg(value_name = "DB")]
        database: String,
    },
    /// Copy what is committed into a new file, while others go on writing
    Backup {
        /// The database file, or a data directory with all its databases; another process may have them open
        #[arg(value_name = "DB")]
        database: String,
        /// The copy; there must be no file of this name
        #[arg(value_name = "TARGET")]
        target: String,
    },
    /// Check a backup and copy it into a data directory, served or not; replaces nothing
    Restore {
        /// A file that `backup` made, or a directory of them; or an archive (a directory or s3://BUCKET/PREFIX)
        backup: String,
        /// The data directory (made if it is not there)
        #[arg(long, value_name = "DIR", required_unless_present = "list")]
        data: Option<String>,
        /// Of an archive: only this database [default: all, with the roles]
        #[arg(long, value_name = "NAME")]
        database: Option<String>,
        /// Of an archive: list the databases and times that it has, and restore nothing
        #[arg(long, conflicts_with_all = ["data", "database", "name", "to"])]
        list: bool,
        /// The name of the database, if not that of the file
        #[arg(long = "as", value_name = "NAME")]
        name: Option<String>,
        /// Of an archive: what was committed until then, as "2026-03-01 14:05:00+01"; without a zone, UTC [default: all]
        #[arg(long, value_name = "TIME")]
        to: Option<String>,
        /// Of an archive: the timeline, as --list names it [default: that of the server which took over last]
        #[arg(long, value_name = "NAME", conflicts_with = "list")]
        timeline: Option<String>,
        /// Of an archive: a key that was removed since the time to restore
        #[arg(long, value_name = "FILE")]
        old_key_file: Vec<std::path::PathBuf>,
        /// Of a cluster's archive: leave the rows of shards there, for the new cluster to load once it has formed
        #[arg(long, conflicts_with_all = ["database", "list", "name", "old_key_file"])]
        shards: bool,
    },
    /// Encrypt a database that nobody has open
    Encrypt {
        /// A database file or a data directory
        #[arg(value_name = "DB")]
        database: std::path::PathBuf,
    },
    /// Decrypt a database that nobody has open
    Decrypt {
        /// A database file or a data directory
        #[arg(value_name = "DB")]
        database: std::path::PathBuf,
    },
    /// List, add, remove or rotate the keys of an encrypted database, also while it is served
    Key {
        #[command(subcommand)]
        verb: crate::keys::KeyVerb,
    },
    /// Write the database as a script of SQL that makes it anew, from one snapshot
    Export {
        /// The database file; another process may have it open
        #[arg(value_name = "DB")]
        database: String,
        /// A folder for the script (schema.sql) and a CSV file for each table (made if it is not there); else all of it goes to
        /// standard output, rows as COPY … FROM stdin
        #[arg(long, value_name = "DIR")]
        to: Option<String>,
    },
    /// Use the database as a key-value store
    Kv {
        /// The database file, or :memory:
        #[arg(value_name = "DB")]
        database: String,
        /// What to do
        #[command(subcommand)]
        verb: KeyValueVerb,
    },
    /// Run deterministic simulations; exits 0 pass, 1 wrong answer or lost data, 2 no progress, 3 crash, 4 usage
    Sim {
        /// The first seed
        #[arg(long)]
        seed: u64,
        /// How many consecutive seeds
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
        seeds: u64,
        /// Print every event
        #[arg(long)]
        trace: bool,
    },
    /// Run programs as concurrent clients of a simulated database, and find their transaction bugs
    #[cfg(unix)]
    Simulate(Box<crate::simulate::SimulateArguments>),
    /// Replay the file of a failed simulation, and query its state at any step
    Replay(crate::replay::ReplayArguments),
    /// Print a synthetic workload as a script: tables, skewed data, a stream of statements (preview)
    Workload(crate::workload::WorkloadArguments),
    /// Make a database from real data, query it, kill it in the middle of a write and recover
    Demo {
        /// Where to make the database (a temporary folder if not given); or `tuning`, to watch a database tune itself; or `week`, for a simulated week of forecasts and alerts
        #[arg(value_name = "DB")]
        database: Option<String>,
    },
}

/// Arguments of `import`.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportArguments {
    /// The database file (made if it is not there)
    #[arg(value_name = "DB")]
    pub database: String,
    /// The table; or, without FILE, a SQLite database to take over
    pub table: String,
    /// The file: CSV, TSV, JSON or JSON Lines (also as gzip or zstd), Parquet, Arrow or xlsx; - is standard input. Separator, encoding, line ends and names are recognised
    #[arg(value_name = "FILE")]
    pub file: Option<String>,
    /// A text that stands for NULL, beside the unquoted empty field
    #[arg(long, value_name = "TEXT")]
    pub null: Option<String>,
    /// Create the table, with types inferred from the whole file
    #[arg(long)]
    pub create: bool,
    /// The character between fields, or tab
    #[arg(long, value_name = "CHARACTER")]
    pub delimiter: Option<String>,
    /// What the file is written in, as windows-1252, latin1, utf-16 or shift_jis
    #[arg(long, value_name = "NAME")]
    pub encoding: Option<String>,
    /// Lines to leave out at the beginning
    #[arg(long, value_name = "LINES")]
    pub skip: Option<u64>,
    /// The first line names the columns, whatever it looks like
    #[arg(long, conflicts_with = "no_header")]
    pub header: bool,
    /// The first line is a row: fields go to the columns in order
    #[arg(long)]
    pub no_header: bool,
    /// What the file is; json is an array of objects, or JSON Lines
    #[arg(long, value_name = "FORMAT", value_parser = ["csv", "json", "jsonl"])]
    pub format: Option<String>,
    /// The character around fields, or none if quotes are ordinary text
    #[arg(long, value_name = "CHARACTER")]
    pub quote: Option<String>,
    /// The character before a quote inside quotes; with --quote none, before t, n and r
    #[arg(long, value_name = "CHARACTER")]
    pub escape: Option<String>,
    /// Leave out lines that begin with this character
    #[arg(long, value_name = "CHARACTER")]
    pub comment: Option<String>,
    /// Fill rows that have too few fields with NULL
    #[arg(long)]
    pub pad: bool,
    /// Numbers are written as 1.234,5
    #[arg(long)]
    pub decimal_comma: bool,
    /// The order of day, month and year in dates such as 03/04/2024
    #[arg(long, value_name = "ORDER", value_parser = ["dmy", "mdy", "ymd"], ignore_case = true)]
    pub date_order: Option<String>,
    /// The type of new columns of decimals: numeric is exact
    #[arg(long, value_name = "TYPE", value_parser = ["double", "numeric"], requires = "create")]
    pub decimals: Option<String>,
    /// The type of a new column, as zip=text or 'price=numeric(8,2)'; once for each column
    #[arg(long = "type", value_name = "COLUMN=TYPE", requires = "create")]
    pub types: Vec<String>,
    /// The sheet of an Excel workbook; the first one otherwise
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,
    /// Cut nanoseconds of a Parquet or Arrow file to microseconds, instead of failing
    #[arg(long)]
    pub truncate_nanoseconds: bool,
}

/// A piece of SQL named on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Script {
    /// The text of a `-c`.
    Text(String),
    /// The path of an `-f`.
    File(String),
}

/// Parses a command line, program name first.
///
/// # Errors
/// What clap says, help and version among it.
pub fn parse(
    arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> Result<(Arguments, Vec<Script>), clap::Error> {
    let matches = crate::keys::with_arguments(Arguments::command()).try_get_matches_from(arguments)?;
    crate::keys::remember(&matches);
    let parsed = Arguments::from_arg_matches(&matches)?;
    let scripts = scripts(&matches, &parsed.shell);
    Ok((parsed, scripts))
}

/// Letters that may be wrong, missing or too many in a mistyped verb.
const MISTYPED_MAX: usize = 2;

/// A database that is to be made gets any name, but not one that was meant to be a verb.
///
/// # Errors
/// There is no such file, and a verb is spelled nearly so.
pub fn refuse_mistyped_verb(database: &str) -> Result<(), ShellError> {
    let is_word = database.len() > 2 && database.chars().all(|c| c.is_ascii_lowercase());
    if !is_word || std::path::Path::new(database).exists() {
        return Ok(());
    }
    let command = Arguments::command();
    let distance = |verb: &str| strsim::damerau_levenshtein(verb, database);
    let near =
        command.get_subcommands().map(clap::Command::get_name).filter(|verb| distance(verb) <= MISTYPED_MAX);
    // "store" is a word of its own, and a likely name.
    let near = near.filter(|verb| verb.strip_prefix("re") != Some(database));
    // Of a short verb two letters are half of it.
    let near = near.filter(|verb| distance(verb) * 3 < verb.len()).min_by_key(|verb| distance(verb));
    near.map_or(Ok(()), |verb| {
        Err(ShellError::Usage(format!(
            "{database}: no such verb, and no such database. Did you mean \"{verb}\"? A new database of this name: ./{database}"
        )))
    })
}

/// `-c` and `-f` in the order in which they were given.
fn scripts(matches: &ArgMatches, shell: &ShellArguments) -> Vec<Script> {
    let indices = |id: &str| matches.indices_of(id).map(Iterator::collect::<Vec<_>>).unwrap_or_default();
    let texts = indices("commands").into_iter().zip(shell.commands.iter().cloned().map(Script::Text));
    let files = indices("files").into_iter().zip(shell.files.iter().cloned().map(Script::File));
    let mut ordered: Vec<(usize, Script)> = texts.chain(files).collect();
    ordered.sort_by_key(|(index, _)| *index);
    ordered.into_iter().map(|(_, script)| script).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_line(line: &str) -> Result<(Arguments, Vec<Script>), clap::Error> {
        parse(std::iter::once("orrery").chain(line.split(' ').filter(|word| !word.is_empty())))
    }

    #[test]
    fn the_definition_is_sound() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn the_shell() {
        let (arguments, scripts) = parse_line("a.db -c one -f two.sql -c three --format csv").unwrap();
        assert_eq!(arguments.shell.database.as_deref(), Some("a.db"));
        assert_eq!(arguments.shell.format, Format::Csv);
        let texts =
            [Script::Text("one".into()), Script::File("two.sql".into()), Script::Text("three".into())];
        assert_eq!(scripts, texts);
        assert!(arguments.verb.is_none());
        assert!(parse_line("").is_err());
        assert!(parse_line("a.db b.db").is_err());
        assert!(parse_line("a.db --format xml").is_err());
    }

    #[test]
    fn a_verb_wins_over_a_database_of_its_name() {
        assert!(matches!(parse_line("check a.db").unwrap().0.verb, Some(Verb::Check { .. })));
        assert_eq!(parse_line("./check").unwrap().0.shell.database.as_deref(), Some("./check"));
    }

    #[test]
    fn verbs() {
        let (arguments, _) = parse_line("import a.db t f.csv.gz --null NA --create").unwrap();
        let Some(Verb::Import(import)) = arguments.verb else { panic!("not an import") };
        assert_eq!((import.table.as_str(), import.null.as_deref(), import.create), ("t", Some("NA"), true));
        let (arguments, _) = parse_line("kv a.db list --prefix a --limit 3").unwrap();
        let verb = KeyValueVerb::List { prefix: "a".into(), limit: Some(3) };
        assert_eq!(arguments.verb, Some(Verb::Kv { database: "a.db".into(), verb }));
        assert_eq!(
            parse_line("sim --seed 7").unwrap().0.verb,
            Some(Verb::Sim { seed: 7, seeds: 1, trace: false })
        );
        assert_eq!(
            parse_line("export a.db --to dir").unwrap().0.verb,
            Some(Verb::Export { database: "a.db".into(), to: Some("dir".into()) })
        );
        assert_eq!(parse_line("demo").unwrap().0.verb, Some(Verb::Demo { database: None }));
        assert!(parse_line("sim").is_err());
        assert!(parse_line("kv a.db get").is_err());
    }
}
