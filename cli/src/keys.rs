//! The key of an encrypted database on the command line, and the verbs `encrypt`, `decrypt` and `key`.
//!
//! A passphrase is read from the terminal, never from an argument, which other users can see.

use clap::{Arg, ArgAction, ArgMatches, Command, Subcommand};
use orrerydb::{Database, Error, Key, KeyChange, KeySource, Result, SqlState};
#[cfg(unix)]
use rustix::termios::{self, LocalModes, OptionalActions};
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
#[cfg(unix)]
use std::{
    fs::File,
    io::{BufRead, BufReader, Write},
};

/// The verbs that open no database of the user's.
const KEYLESS_VERBS: [&str; 5] = ["demo", "replay", "sim", "simulate", "workload"];

/// What the command line says. A process has one command, and asks for its key once.
static GIVEN: OnceLock<Result<Option<Given>>> = OnceLock::new();
static KEY: OnceLock<Result<Option<Key>>> = OnceLock::new();

#[derive(Clone)]
enum Given {
    Source(KeySource),
    Passphrase,
}

#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum KeyVerb {
    /// Show the keys that open a database
    List {
        /// A database file or a data directory
        #[arg(value_name = "DB")]
        database: PathBuf,
    },
    /// Let another key or passphrase open it; without --new-key-file or --new-key-command, ask for a passphrase
    Add {
        /// A database file or a data directory
        #[arg(value_name = "DB")]
        database: PathBuf,
        /// The new key's name [default: key2, key3, …]
        name: Option<String>,
        /// A file that holds the new key
        #[arg(long, value_name = "FILE")]
        new_key_file: Option<PathBuf>,
        /// A shell command that prints the new key
        #[arg(long, value_name = "COMMAND", conflicts_with = "new_key_file")]
        new_key_command: Option<String>,
    },
    /// Remove a key; give one of those that remain
    Remove {
        /// A database file or a data directory
        #[arg(value_name = "DB")]
        database: PathBuf,
        /// The key's name; the first is named "default"
        name: String,
    },
    /// Encrypt everything again under a new data key
    Rotate {
        /// A database file or a data directory
        #[arg(value_name = "DB")]
        database: PathBuf,
    },
}

/// Gives a command and its verbs the arguments for a key.
pub fn with_arguments(command: Command) -> Command {
    let argument = |name: &'static str, help: &'static str| {
        Arg::new(name).long(name).help(help).help_heading("Encryption")
    };
    let has_options = command.get_arguments().any(|it| it.get_id() == "options");
    let option =
        argument("option", "key_file=FILE or key_command=COMMAND").short('o').value_name("NAME=VALUE");
    command
        .arg(argument("key-file", "A file that holds the database's key").value_name("FILE"))
        .arg(argument("key-command", "A shell command that prints the database's key").value_name("COMMAND"))
        .arg(argument("passphrase", "Ask for the database's passphrase").action(ArgAction::SetTrue))
        .args((!has_options).then_some(option.action(ArgAction::Append)))
        .mut_subcommands(
            |verb| if KEYLESS_VERBS.contains(&verb.get_name()) { verb } else { with_arguments(verb) },
        )
}

pub fn remember(matches: &ArgMatches) {
    GIVEN.get_or_init(|| given_in(matches));
}

/// The options that are not about the key, as one text.
pub fn other_options(options: &[String]) -> String {
    Vec::from_iter(
        options.iter().filter(|it| matches!(KeySource::of_option(it), Ok(None))).map(String::as_str),
    )
    .join(" ")
}

/// The key for the database at `path`. On a terminal, one that has a passphrase is asked for unbidden.
pub fn key_for(path: impl AsRef<Path>) -> Result<Option<&'static Key>> {
    let names = || Database::key_names(&path).unwrap_or_default();
    let read = || match GIVEN.get().cloned().unwrap_or(Ok(None))? {
        Some(Given::Source(source)) => source.read().map(Some),
        Some(Given::Passphrase) => ask("Passphrase: ", names().is_empty()).map(Some),
        None if io::stdin().is_terminal() && names().iter().any(|it| it.1) => {
            ask("Passphrase: ", false).map(Some)
        }
        None => Ok(None),
    };
    KEY.get_or_init(read).as_ref().map(Option::as_ref).map_err(Error::clone)
}

/// Whether the command line has a key.
#[cfg(unix)]
pub fn is_given() -> bool {
    !matches!(GIVEN.get(), None | Some(Ok(None)))
}

/// Returns the lines to print, as do the next two.
pub fn encrypt(path: &Path) -> Result<Vec<String>> {
    Database::key_names(path)?;
    Database::encrypt(path, &key_for(path)?.cloned().map_or_else(|| ask("New passphrase: ", true), Ok)?)?;
    Ok(vec![format!("{}: encrypted", path.display())])
}

pub fn decrypt(path: &Path) -> Result<Vec<String>> {
    Database::decrypt(path, needed_for(path)?).map(|()| vec![format!("{}: decrypted", path.display())])
}

pub fn run(verb: KeyVerb) -> Result<Vec<String>> {
    let (database, change, done) = match verb {
        KeyVerb::List { database } => {
            let line = |(name, is_passphrase)| {
                format!("{name}\t{}", if is_passphrase { "passphrase" } else { "key" })
            };
            return Ok(names_of(&database)?.into_iter().map(line).collect());
        }
        KeyVerb::Add { database, name, new_key_file, new_key_command } => {
            needed_for(&database)?;
            let names = names_of(&database)?;
            let unused = (2..).map(|it| format!("key{it}")).find(|name| names.iter().all(|it| it.0 != *name));
            let source = new_key_file.map(KeySource::File).or(new_key_command.map(KeySource::Command));
            let key = source.map_or_else(|| ask("New passphrase: ", true), |it| it.read())?;
            let name = name.or(unused).unwrap_or_default();
            (database, KeyChange::add(&name, &key), format!("added key \"{name}\""))
        }
        KeyVerb::Remove { database, name } => {
            (database, KeyChange::remove(&name), format!("removed key \"{name}\""))
        }
        KeyVerb::Rotate { database } => (database, KeyChange::rotate(), "rotated the data key".to_owned()),
    };
    let waiting = Database::change_keys_at(&database, needed_for(&database)?, &change)?;
    let remarks = waiting
        .iter()
        .map(|(file, reason)| format!("{}: retiring the old data key waits for {reason}", file.display()));
    Ok([format!("{}: {done}", database.display())].into_iter().chain(remarks).collect())
}

fn given_in(matches: &ArgMatches) -> Result<Option<Given>> {
    let mut given = Vec::new();
    for matches in std::iter::successors(Some(matches), |it| it.subcommand().map(|it| it.1)) {
        let values = |id| matches.try_get_many::<String>(id).ok().flatten().into_iter().flatten();
        given.extend(values("key-file").map(|it| Given::Source(KeySource::File(it.into()))));
        given.extend(values("key-command").map(|it| Given::Source(KeySource::Command(it.clone()))));
        given
            .extend(matches!(matches.try_get_one("passphrase"), Ok(Some(true))).then_some(Given::Passphrase));
        for option in values("options") {
            given.extend(KeySource::of_option(option)?.map(Given::Source));
        }
        for option in values("option") {
            let unknown = || {
                Error::new(
                    SqlState::INVALID_PARAMETER_VALUE,
                    "this command has only the options key_file and key_command",
                )
            };
            given.push(Given::Source(KeySource::of_option(option)?.ok_or_else(unknown)?));
        }
    }
    KeySource::only(given)
}

fn names_of(path: &Path) -> Result<Vec<(String, bool)>> {
    let plain = || {
        Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("{} is not encrypted", path.display()))
    };
    Some(Database::key_names(path)?).filter(|it| !it.is_empty()).ok_or_else(plain)
}

fn needed_for(path: &Path) -> Result<&'static Key> {
    names_of(path)?;
    key_for(path)?.ok_or_else(|| missing("this command needs the database's key".into()))
}

/// A new passphrase is asked for twice, because a typing error would lock its owner out.
fn ask(prompt: &str, is_new: bool) -> Result<Key> {
    let read = |prompt| {
        read_hidden(prompt)
            .map_err(|error| missing(format!("could not ask for a passphrase on the terminal: {error}")))
    };
    let passphrase = read(prompt)?;
    if is_new && read("Again: ")? != passphrase {
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "the passphrases differ"));
    }
    Key::from_passphrase(passphrase.trim_end_matches(['\r', '\n']))
}

#[cfg(windows)]
fn read_hidden(prompt: &str) -> io::Result<String> {
    rpassword::prompt_password(prompt)
}

#[cfg(unix)]
fn read_hidden(prompt: &str) -> io::Result<String> {
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    let usual = termios::tcgetattr(&terminal)?;
    let (mut hidden, mut line) = (usual.clone(), String::new());
    hidden.local_modes = (usual.local_modes - LocalModes::ECHO) | LocalModes::ECHONL;
    termios::tcsetattr(&terminal, OptionalActions::Now, &hidden)?;
    let read =
        terminal.write_all(prompt.as_bytes()).and_then(|()| BufReader::new(&terminal).read_line(&mut line));
    termios::tcsetattr(&terminal, OptionalActions::Now, &usual)?;
    read.map(|_| line)
}

fn missing(message: String) -> Error {
    Error::new(SqlState::ENCRYPTION_KEY_MISSING, message).with_hint("Give --key-file or --key-command.")
}
