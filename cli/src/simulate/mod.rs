//! `orrery simulate`: ordinary programs as concurrent clients of a simulated database, which they reach through `DATABASE_URL`.

mod actor;
mod junit;
mod programs;

use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use orrerydb_testing::harness::{Clients, Gateway, Next, Options, Run, Search, Signal, Stage};
use orrerydb_testing::{Failure, Summary};
use serde_json::json;

use crate::db::from_database;
use crate::error::{Result, ShellError};
use actor::{Actor, Job};
use programs::Programs;

/// The engine runs on the actors' threads, and its unoptimised frames are large.
const STACK_BYTES: usize = 16 << 20;
const WATCH_PERIOD: Duration = Duration::from_millis(100);
/// A longer command is named after its last file.
const NAME_CHARS_MAX: usize = 32;

/// Arguments of `simulate`.
#[derive(clap::Args, Clone, Debug, PartialEq, Eq)]
pub struct SimulateArguments {
    /// What makes the schema, once for all seeds: SQL, a file of SQL, or a command
    #[arg(long, value_name = "WHAT")]
    migrate: Vec<String>,
    /// What runs before the clients in each run: SQL, a file of SQL, or a command
    #[arg(long, value_name = "WHAT")]
    setup: Vec<String>,
    /// A shell command that connects to $DATABASE_URL and exits; give one for each client
    #[arg(long, value_name = "COMMAND", required = true)]
    client: Vec<String>,
    /// What must hold afterwards: a query that returns true, a query for rows that must not exist, a file of such, or a command
    #[arg(long, value_name = "WHAT")]
    check: Vec<String>,
    /// How many seeds to run [default: 200, or as many as --seconds allows]
    #[arg(long, value_name = "COUNT")]
    seeds: Option<u64>,
    /// Run only this seed
    #[arg(long)]
    seed: Option<u64>,
    /// Start no seed after so much time; shrinking may take as long again
    #[arg(long)]
    seconds: Option<u64>,
    /// The faults to inject
    #[arg(long, value_delimiter = ',', value_parser = ["crash", "unknown_commit", "conflict", "disk_full", "failover"])]
    faults: Vec<String>,
    /// The most faults in one run
    #[arg(long, value_name = "COUNT", default_value_t = 2)]
    max_faults: usize,
    /// The most statements of all clients in one run
    #[arg(long, value_name = "COUNT", default_value_t = 2000)]
    max_statements: usize,
    /// The default isolation level
    #[arg(long, default_value = "read committed", value_parser = ["read committed", "repeatable read", "serializable"], ignore_case = true)]
    isolation: String,
    /// What READ COMMITTED does when a row has changed: recheck it as PostgreSQL does, or restart the statement
    #[arg(long, value_name = "RULE", default_value = "recheck", value_parser = ["recheck", "restart"])]
    on_changed_row: String,
    /// Errors of the database after which a client may exit with a failure
    #[arg(long, value_name = "SQLSTATE", value_delimiter = ',')]
    tolerate: Vec<String>,
    /// Give up if no program sends a statement or exits for so long; 0 waits for ever
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    timeout: u64,
    /// The test's name, in its failure file and its JUnit report
    #[arg(long, default_value = "simulate")]
    name: String,
    /// Where the failure file goes
    #[arg(long, value_name = "DIR", default_value = "orrery-failures")]
    failures: PathBuf,
    /// Write a JUnit report to this file
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
}

/// How a test ended, and what is said about it.
enum Outcome {
    Passed(String),
    Failed(String),
    /// It could not be finished.
    Broken(String),
}

/// Exits 1 if the test fails or cannot be finished.
///
/// # Errors
/// A file cannot be read or written, or an option makes no sense.
pub fn run(arguments: &SimulateArguments) -> Result<ExitCode> {
    let start = Instant::now();
    let outcome = match Test::new(arguments).and_then(|test| test.search()) {
        Ok(Ok(summary)) => Outcome::Passed(summary.to_string()),
        Ok(Err(failure)) => Outcome::Failed(save(arguments, &failure)),
        Err(error) => Outcome::Broken(error.to_string()),
    };
    match &outcome {
        Outcome::Passed(text) | Outcome::Failed(text) => {
            writeln!(io::stdout(), "{text}").map_err(ShellError::io("output"))?
        }
        Outcome::Broken(text) => eprintln!("{text}"),
    }
    if let Some(path) = &arguments.junit {
        write(path, &junit::report(&arguments.name, start.elapsed(), &outcome))
            .map_err(ShellError::io(path.display().to_string()))?;
    }
    Ok(if matches!(outcome, Outcome::Passed(_)) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

struct Test {
    options: Options,
    names: Vec<String>,
    migration: Vec<Job>,
    /// Those of each actor: the set-up, the clients, the check.
    jobs: Vec<Vec<Job>>,
    timeout: Option<Duration>,
    programs: Arc<Programs>,
}

impl Test {
    fn new(arguments: &SimulateArguments) -> Result<Test> {
        let options = json!({
            "clients": Vec::from_iter(arguments.client.iter().map(|command| client_name(command))),
            "seeds": arguments.seeds,
            "seed": arguments.seed,
            "seconds": arguments.seconds,
            "faults": arguments.faults,
            "max_faults": arguments.max_faults,
            "max_statements": arguments.max_statements,
            "isolation": arguments.isolation.to_lowercase(),
            "on_changed_row": arguments.on_changed_row,
            "tolerate": arguments.tolerate,
            "migrates": !arguments.migrate.is_empty(),
            "check_determinism": false,
        });
        let options = Options::from_json(&options.to_string()).map_err(from_database)?;
        let read = |texts: &[String]| texts.iter().map(|text| Job::read(text)).collect::<Result<Vec<_>>>();
        let mut jobs = vec![read(&arguments.setup)?];
        jobs.extend(arguments.client.iter().map(|command| vec![Job::Command(command.clone())]));
        jobs.push(read(&arguments.check)?);
        Ok(Test {
            names: options.actors(),
            options,
            migration: read(&arguments.migrate)?,
            jobs,
            timeout: (arguments.timeout > 0).then(|| Duration::from_secs(arguments.timeout)),
            programs: Programs::new()?,
        })
    }

    fn search(&self) -> Result<std::result::Result<Summary, Box<Failure>>> {
        let progress = if io::stderr().is_terminal() {
            indicatif::ProgressBar::new_spinner()
        } else {
            indicatif::ProgressBar::hidden()
        };
        let progress = progress.with_finish(indicatif::ProgressFinish::AndClear);
        let (mut search, mut last) = (Search::new(self.options.clone()), None);
        loop {
            let run = match search.advance(last) {
                Next::Run(run) => run,
                Next::End(verdict) => return Ok(verdict),
            };
            progress.set_message(match run.is_migration() {
                true => "migrating".to_owned(),
                false => format!("seed {}, run {}", run.seed(), run.number()),
            });
            last = self.perform(*run)?;
        }
    }

    /// Each run has new ports, so nothing that an earlier one has left behind can reach it.
    fn perform(&self, run: Run) -> Result<Option<Run>> {
        let (seed, is_migration) = (run.seed(), run.is_migration());
        let gateway = Gateway::new(Clients::Programs(self.jobs.len())).map_err(from_database)?;
        let stage = Stage::new(run, false);
        gateway.direct(&stage);
        self.programs.begin_run();
        std::thread::scope(|scope| {
            let mut spawned = self.jobs.iter().enumerate().map(|(index, jobs)| {
                let jobs = if is_migration { &self.migration } else { jobs };
                let is_check = index + 1 == self.jobs.len();
                let actor = Actor {
                    index,
                    seed,
                    is_check,
                    stage: &stage,
                    gateway: &gateway,
                    programs: &self.programs,
                };
                std::thread::Builder::new()
                    .stack_size(STACK_BYTES)
                    .spawn_scoped(scope, move || actor.act(jobs))
            });
            let watched = spawned
                .try_for_each(|thread| thread.map(drop).map_err(ShellError::io("starting a thread")))
                .and_then(|()| self.watch(&stage, &gateway, (!is_migration).then_some(seed)));
            // The actors' threads end only once their programs have.
            let run = stage.close();
            (0..self.jobs.len()).for_each(|actor| self.programs.stop(actor));
            watched.map(|()| run)
        })
    }

    /// `seed` is `None` during the migration.
    fn watch(&self, stage: &Stage, gateway: &Gateway, seed: Option<u64>) -> Result<()> {
        loop {
            match stage.watch(WATCH_PERIOD, self.timeout) {
                Signal::Over => return Ok(()),
                Signal::Stop(actor) => self.programs.stop(actor),
                Signal::Pending | Signal::Alarm(_) => gateway.check().map_err(from_database)?,
                Signal::Stalled(actor) => {
                    let who = seed.map_or("the migration".to_owned(), |seed| {
                        format!("at seed {seed}, {}", self.names[actor])
                    });
                    let seconds = self.timeout.unwrap_or_default().as_secs();
                    let paragraphs = [
                        format!(
                            "timeout: {who} has neither sent a statement nor exited for {seconds} s. A program must connect to \
                             $DATABASE_URL, and close its connections and exit when it is done. --timeout allows more time."
                        ),
                        stage.timeline(),
                        self.programs.output(actor),
                    ];
                    let message =
                        Vec::from_iter(paragraphs.into_iter().filter(|paragraph| !paragraph.is_empty()));
                    return Err(ShellError::Usage(message.join("\n\n")));
                }
            }
        }
    }
}

fn client_name(command: &str) -> String {
    if command.chars().count() <= NAME_CHARS_MAX {
        return command.to_owned();
    }
    let mut words = command.split_whitespace().map(Path::new);
    let file = words.clone().rfind(|word| word.is_file()).or_else(|| words.next()).and_then(Path::file_name);
    file.map_or("client".to_owned(), |name| name.to_string_lossy().into_owned())
}

/// Writes the failure's file, and returns its report with how to repeat it.
fn save(arguments: &SimulateArguments, failure: &Failure) -> String {
    let name = arguments.name.replace(|letter: char| !letter.is_alphanumeric() && letter != '_', "-");
    let path = arguments.failures.join(format!("{name}-{}.replay", failure.seed));
    let replay = match write(&path, &failure.file) {
        Ok(()) => format!("Replay: orrery replay {}", path.display()),
        Err(error) => format!("Could not write {}: {error}", path.display()),
    };
    format!("{failure}\n\nRepeat: add --seed {}\n{replay}", failure.seed)
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    std::fs::write(path, text)
}
