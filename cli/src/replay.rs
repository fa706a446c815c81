//! `orrery replay`: runs a failure file again, and answers queries at its steps.

use std::io::{self, BufRead, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use orrerydb_testing::Replay;

use crate::db::from_database;
use crate::error::{Result, ShellError};
use crate::format::{Column, Format, Kind, RowSink, Writer};

/// Arguments of `replay`.
#[derive(clap::Args, Clone, Debug, PartialEq, Eq)]
pub struct ReplayArguments {
    /// The file that a failing test or seed wrote
    file: PathBuf,
    /// Stop after this step; 0 is the end of the set-up
    #[arg(long, value_name = "N")]
    step: Option<usize>,
    /// Run a query there, and print only its rows
    #[arg(short, long, value_name = "SQL")]
    command: Vec<String>,
    /// Run queries in this client's open transaction
    #[arg(long, value_name = "NAME")]
    client: Option<String>,
    /// Go step by step: Enter for the next, a number to jump, or a query
    #[arg(short, long, conflicts_with = "command")]
    interactive: bool,
    /// Print a Python script that takes the same steps on a real PostgreSQL
    #[arg(long, conflicts_with_all = ["step", "command", "interactive"])]
    export: bool,
    /// How rows are printed
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// Give up if the replay, or a query, takes longer
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    timeout: u64,
}

/// Exits 1 if the trace hash is not the recorded one.
///
/// # Errors
/// The file is refused, a query fails, or the output does.
pub fn run(arguments: &ReplayArguments) -> Result<ExitCode> {
    let replay = within(arguments.timeout, || Replay::open(&arguments.file)).map_err(from_database)?;
    let step = checked(&replay, arguments.step.unwrap_or(replay.steps.len()))?;
    if arguments.export {
        say(&within(arguments.timeout, || replay.export()).map_err(from_database)?.trim_end())?;
    } else if arguments.interactive {
        walk(&replay, arguments)?;
    } else if !arguments.command.is_empty() {
        arguments.command.iter().try_for_each(|sql| query(&replay, arguments, step, sql))?;
    } else if arguments.step.is_some() {
        replay.steps[..step].iter().try_for_each(say)?;
    } else {
        say(&replay)?;
    }
    if replay.trace_hash != replay.recorded_hash {
        return Err(ShellError::Usage("the trace hash is not the recorded one".to_owned()));
    }
    Ok(ExitCode::SUCCESS)
}

fn walk(replay: &Replay, arguments: &ReplayArguments) -> Result<()> {
    let (mut step, last) = (arguments.step.unwrap_or(0), replay.steps.len());
    eprintln!("Enter: next step. A number: go there. SQL: query this step. q: quit.");
    let mut lines = io::stdin().lock().lines();
    loop {
        eprint!("step {step}/{last}> ");
        let Some(line) = lines.next().transpose().map_err(ShellError::io("input"))? else { return Ok(()) };
        let done = match (line.trim(), line.trim().parse()) {
            ("q" | "\\q", _) => return Ok(()),
            ("", _) if step == last => say(&replay.finding),
            ("", target) | (_, target @ Ok(_)) => {
                checked(replay, target.unwrap_or(step + 1)).and_then(|target| {
                    step = target;
                    replay.steps[..step].last().map_or(Ok(()), say)
                })
            }
            (sql, _) => query(replay, arguments, step, sql),
        };
        match done {
            Err(error @ ShellError::Io(..)) => return Err(error),
            Err(error) => eprintln!("{error}"),
            Ok(()) => {}
        }
    }
}

fn checked(replay: &Replay, step: usize) -> Result<usize> {
    match replay.steps.len() {
        last if step > last => Err(ShellError::Usage(format!("there is no step {step}: the last is {last}"))),
        _ => Ok(step),
    }
}

fn query(replay: &Replay, arguments: &ReplayArguments, step: usize, sql: &str) -> Result<()> {
    let table = within(arguments.timeout, || replay.query(step, arguments.client.as_deref(), sql))
        .map_err(from_database)?;
    let columns =
        Vec::from_iter(table.columns.iter().map(|name| Column { name: name.clone(), kind: Kind::Text }));
    let mut writer = Writer::new(io::stdout().lock(), arguments.format);
    let mut write = || {
        writer.begin(&columns)?;
        table
            .rows
            .iter()
            .try_for_each(|row| writer.row(&Vec::from_iter(row.iter().map(Option::as_deref))))?;
        writer.end()
    };
    write().map_err(ShellError::io("output"))
}

/// Ends the process if `work` takes too long. A replay has nothing outside its memory to clean up.
fn within<T>(seconds: u64, work: impl FnOnce() -> T) -> T {
    let (_running, ended) = mpsc::channel::<()>();
    std::thread::spawn(move || {
        if ended.recv_timeout(Duration::from_secs(seconds)) == Err(RecvTimeoutError::Timeout) {
            eprintln!("ERROR:  the replay takes more than {seconds} s; --timeout allows more");
            std::process::exit(1);
        }
    });
    work()
}

fn say(what: &impl std::fmt::Display) -> Result<()> {
    writeln!(io::stdout(), "{what}").map_err(ShellError::io("output"))
}
