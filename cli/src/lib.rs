//! The command `orrery`: the shell on a database file, and the verbs beside it. The binary and the Python package both run it.
//!
//! Exit status: 0 done, 1 an error (shown on standard error), 2 a command line that makes no sense. `sim` has its own.

mod args;
mod audit;
#[cfg(unix)]
mod cluster;
mod colours;
mod command;
#[cfg(unix)]
mod console;
mod copy_data;
mod db;
mod demo;
mod describe;
mod editor;
mod error;
mod export;
mod format;
mod import;
mod interrupt;
mod keys;
mod lists;
mod manual;
#[cfg(unix)]
mod mcp;
#[cfg(unix)]
mod migrate;
mod model;
mod output;
mod replay;
#[cfg(unix)]
mod restore;
#[cfg(unix)]
mod serve;
mod shell;
mod sim;
#[cfg(unix)]
mod simulate;
mod split;
mod sqlite_commands;
mod suggestions;
#[cfg(test)]
mod testing;
mod variables;
mod watch;
mod workload;

use std::ffi::OsString;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::process::ExitCode;
use std::sync::OnceLock;

use args::{Script, ShellArguments, Verb};
use db::{KeyValueAnswer, KeyValueVerb};
use error::{Result, ShellError};
use format::Format;
use interrupt::Interrupts;
use shell::{Flow, Shell};

const USAGE_STATUS: u8 = 2;
/// The simulator keeps 1–3 for what it found.
const SIM_USAGE_STATUS: u8 = 4;

/// The program that the command is part of.
pub struct Launcher {
    /// The program and the first arguments that start the command again.
    pub command: Vec<OsString>,
    /// Has the program's allocator keep a server within so many bytes.
    pub keep_memory_within: Option<fn(u64) -> io::Result<()>>,
}

static LAUNCHER: OnceLock<Launcher> = OnceLock::new();

fn launcher() -> &'static Launcher {
    LAUNCHER.get().expect("`run` has set it")
}

/// Runs a command line, whose first word is the program's name. It takes over the process's signals, so a process calls it once.
pub fn run(words: &[OsString], launcher: Launcher) -> ExitCode {
    LAUNCHER.get_or_init(|| launcher);
    let (arguments, scripts) = match args::parse(words.iter().cloned()) {
        Ok(parsed) => parsed,
        Err(error) => return usage(&error, words),
    };
    let result = match arguments.verb {
        Some(verb) => run_verb(verb),
        None => run_shell(&arguments.shell, &scripts).map(|()| ExitCode::SUCCESS),
    };
    match result {
        Ok(status) => status,
        Err(error) if error.is_broken_pipe() => ExitCode::SUCCESS,
        Err(ShellError::Reported) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Prints help, the version or what is wrong with the command line.
fn usage(error: &clap::Error, words: &[OsString]) -> ExitCode {
    // A closed output is no reason to say more.
    let _ = error.print();
    match error.use_stderr() {
        false => ExitCode::SUCCESS,
        true if words.get(1).is_some_and(|verb| verb == "sim") => ExitCode::from(SIM_USAGE_STATUS),
        true => ExitCode::from(USAGE_STATUS),
    }
}

fn run_verb(verb: Verb) -> Result<ExitCode> {
    match verb {
        Verb::Import(arguments) => run_import(&arguments).map(|()| ExitCode::SUCCESS),
        #[cfg(unix)]
        Verb::Console(arguments) => console::run(&arguments).map(|()| ExitCode::SUCCESS),
        Verb::Check { database, salvage: None } => run_check(&database),
        Verb::Check { database, salvage: Some(target) } => run_salvage(&database, &target),
        Verb::Backup { database, target } => Ok(list_copies(&db::backup(&database, &target)?)),
        #[cfg(unix)]
        Verb::Restore { data: Some(data), .. } if restore::has_running_node(&data) => {
            Err(db::from_database(restore::refused_by_node(&data)))
        }
        #[cfg(unix)]
        Verb::Restore { backup, data, database, name, to, timeline, old_key_file, shards, .. }
            if orrery_server::archive::is_archive(backup.as_ref()) =>
        {
            let lines = match data {
                Some(data) => restore::of_archive(
                    &backup,
                    &data,
                    restore::selection(database.as_deref(), name.as_deref(), shards),
                    name.as_deref(),
                    to.as_deref(),
                    timeline.as_deref(),
                    &old_key_file,
                ),
                None => orrery_server::archive::describe(backup.as_ref()),
            };
            print_lines(lines)
        }
        Verb::Restore {
            backup,
            data: Some(data),
            name,
            to: None,
            timeline: None,
            database: None,
            shards: false,
            ..
        } => Ok(list_copies(&db::restore(&backup, &data, name.as_deref())?)),
        Verb::Restore { backup, .. } => Err(ShellError::Usage(format!(
            "--shards, --timeline, --to, --database and --list are for an archive, and {backup} is none"
        ))),
        Verb::Export { database, to } => {
            export::of_database(&database, to.as_deref()).map(|()| ExitCode::SUCCESS)
        }
        #[cfg(unix)]
        Verb::Serve(arguments) => {
            serve::run(*arguments).map(|()| ExitCode::SUCCESS).map_err(db::from_database)
        }
        #[cfg(unix)]
        Verb::Cluster { verb } => {
            let said = cluster::run(&verb).map_err(db::from_database)?;
            io::stdout().write_all(said.as_bytes()).map_err(ShellError::io("could not write the output"))?;
            Ok(ExitCode::SUCCESS)
        }
        #[cfg(unix)]
        Verb::Mcp(arguments) => mcp::run(&arguments).map(|()| ExitCode::SUCCESS).map_err(db::from_database),
        #[cfg(unix)]
        Verb::Migrate(arguments) => {
            migrate::run(&arguments).map(|()| ExitCode::SUCCESS).map_err(db::from_database)
        }
        Verb::Encrypt { database } => print_lines(keys::encrypt(&database)),
        Verb::Decrypt { database } => print_lines(keys::decrypt(&database)),
        Verb::Key { verb } => print_lines(keys::run(verb)),
        Verb::Kv { database, verb } => run_key_value(&database, &verb),
        Verb::Audit { verb } => audit::run(&verb).map(|()| ExitCode::SUCCESS),
        Verb::Model { verb } => print_lines(Ok(vec![model::run(&verb)?])),
        Verb::Watch(arguments) => watch::run(&arguments).map(|()| ExitCode::SUCCESS),
        Verb::Workload(arguments) => workload::run(&arguments).map(|()| ExitCode::SUCCESS),
        Verb::Sim { seed, seeds, trace } => sim::run(seed, seeds, trace),
        #[cfg(unix)]
        Verb::Simulate(arguments) => simulate::run(&arguments),
        Verb::Replay(arguments) => replay::run(&arguments),
        Verb::Demo { database } => demo::run(database.as_deref()),
    }
}

fn run_import(arguments: &args::ImportArguments) -> Result<()> {
    let sqlite = import::sqlite::SqliteFile::named_by(arguments)?;
    let mut session = db::open(&arguments.database, true)?;
    let counts = match sqlite {
        Some(file) => file.import(session.as_mut())?,
        None => vec![(arguments.table.clone(), import::run(session.as_mut(), arguments)?)],
    };
    session.close()?;
    counts
        .iter()
        .try_for_each(|(table, count)| writeln!(io::stdout(), "{count} rows into {table}"))
        .map_err(ShellError::io("could not write the output"))
}

fn print_lines(lines: orrerydb::Result<Vec<String>>) -> Result<ExitCode> {
    let text = lines.map_err(db::from_database)?.join("\n");
    writeln!(io::stdout(), "{text}").map_err(ShellError::io("could not write the output"))?;
    Ok(ExitCode::SUCCESS)
}

fn list_copies(copies: &db::Copies) -> ExitCode {
    for (file, summary) in copies {
        println!("{}: {} rows, {} bytes", file.display(), summary.row_count, summary.file_bytes);
    }
    ExitCode::SUCCESS
}

fn run_check(database: &str) -> Result<ExitCode> {
    let (walked, findings) = db::check(database)?;
    for finding in &findings {
        println!("{finding}");
    }
    println!(
        "{database}: {} trees, {} entries, {} pages, {} free units: {} findings",
        walked.tree_count,
        walked.entry_count,
        walked.page_count,
        walked.free_unit_count,
        findings.len()
    );
    Ok(if findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Exits 0 when nothing is lost, 1 when something is.
fn run_salvage(database: &str, target: &str) -> Result<ExitCode> {
    let report = db::salvage(database, target)?;
    for line in &report.lines {
        println!("{line}");
    }
    for table in &report.tables {
        let indexes = if table.is_repaired() { ", indexes made anew" } else { "" };
        let lost = match table.lost_count {
            0 => String::new(),
            count => format!(", at least {count} lost"),
        };
        println!("table {}: {} rows{lost}{indexes}", table.table, table.row_count);
    }
    if report.other_row_count > 0 {
        println!("{} rows of no table", report.other_row_count);
    }
    let verdict = if report.has_losses { "something is lost" } else { "nothing is lost" };
    println!(
        "{target}: {} tables, {} commits of the log: {verdict}",
        report.tables.len(),
        report.commit_count
    );
    Ok(if report.has_losses { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn run_key_value(database: &str, verb: &KeyValueVerb) -> Result<ExitCode> {
    let answer = db::key_value(database, verb)?;
    let mut out = BufWriter::new(io::stdout().lock());
    let is_there = answer != KeyValueAnswer::No;
    write_answer(&mut out, verb, &answer).and_then(|()| out.flush()).map_err(ShellError::io("output"))?;
    Ok(if is_there { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// A value is written as it is, with a line end; an entry as `key<TAB>value`, control characters and backslashes escaped so
/// that it stays one line.
fn write_answer(out: &mut impl Write, verb: &KeyValueVerb, answer: &KeyValueAnswer) -> io::Result<()> {
    match answer {
        KeyValueAnswer::Value(value) => {
            out.write_all(value)?;
            out.write_all(b"\n")
        }
        KeyValueAnswer::Entries(entries) => {
            for (key, value) in entries {
                writeln!(out, "{}\t{}", one_line(key), one_line(value))?;
            }
            Ok(())
        }
        KeyValueAnswer::Yes if matches!(verb, KeyValueVerb::Exists { .. }) => out.write_all(b"true\n"),
        KeyValueAnswer::No if matches!(verb, KeyValueVerb::Exists { .. }) => out.write_all(b"false\n"),
        KeyValueAnswer::Yes | KeyValueAnswer::No => Ok(()),
    }
}

/// Bytes as text without line ends, tabs and other controls; what is not UTF-8 becomes `\xNN`.
fn one_line(bytes: &[u8]) -> String {
    let mut shown = String::new();
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\\' => shown.push_str("\\\\"),
                c if c.is_control() => shown.extend(c.escape_default()),
                c => shown.push(c),
            }
        }
        shown.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
    }
    shown
}

fn run_shell(arguments: &ShellArguments, scripts: &[Script]) -> Result<()> {
    let database = arguments.database.as_deref().expect("clap requires DB where there is no verb");
    args::refuse_mistyped_verb(database)?;
    let mut session = db::open_as_told(database, &arguments.options, arguments.read_only)?;
    let interrupts = Interrupts::install()?;
    let out = BufWriter::new(io::stdout());
    let format = if arguments.csv { Format::Csv } else { arguments.format };
    let mut shell = Shell::new(session.as_mut(), out, io::stderr(), format, interrupts);
    shell.name_database(database);
    if arguments.keep_going {
        shell.keep_going();
    }
    if arguments.quiet {
        shell.be_quiet();
    }
    shell.look().tuples_only = arguments.tuples_only;
    shell.look().is_unaligned = arguments.no_align;
    for setting in &arguments.variables {
        let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
        shell.set_variable(name, value);
    }
    if scripts.is_empty() && io::stdin().is_terminal() {
        talk(&mut shell, database)?;
    } else {
        let standard_input = [Script::File("-".into())];
        let scripts = if scripts.is_empty() { &standard_input } else { scripts };
        run_scripts(&mut shell, scripts, arguments.single_transaction)?;
    }
    let outcome = shell.end();
    drop(shell);
    session.close()?;
    outcome
}

/// `is_one`: all of them are one transaction.
fn run_scripts<W: Write, E: Write>(
    shell: &mut Shell<'_, W, E>,
    scripts: &[Script],
    is_one: bool,
) -> Result<()> {
    let (begin, commit) = (Script::Text("BEGIN".into()), Script::Text("COMMIT".into()));
    let (first, last) = if is_one { (Some(&begin), Some(&commit)) } else { (None, None) };
    for script in first.into_iter().chain(scripts).chain(last) {
        let flow = match script {
            Script::Text(text) => shell.run_script(&mut text.as_bytes(), "-c")?,
            Script::File(path) => shell.run_file(path)?,
        };
        if flow == Flow::Quit {
            break;
        }
    }
    Ok(())
}

fn talk<W: Write, E: Write>(shell: &mut Shell<'_, W, E>, database: &str) -> Result<()> {
    println!(
        "orrery {} on {database}. \\? or help for help, \\q or quit to leave.",
        env!("CARGO_PKG_VERSION")
    );
    shell.run_interactive(&mut editor::open()?)
}
