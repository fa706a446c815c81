//! The harness for Rust tests.

use crate::coverage::Summary;
use crate::options::{Fault, Level, OnChangedRow, Options};
use crate::run::{Ending, Problem};
use crate::script::SETUP;
use crate::search::{Failure, Next, Search};
use crate::stage::Stage;
use orrery_drivers::with_statement_stack;
use orrerydb::{Connection, Isolation, Result, SqlState};
use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, Once};
use std::thread;
use std::time::Duration;

/// The engine runs on the actors' threads, and the limits on nesting assume this much.
const STACK_BYTES: usize = 8 << 20;
const FAILURE_DIRECTORY: &str = "orrery-failures";

type Function<'a> = Box<dyn Fn(&mut Connection) -> Result<()> + Sync + 'a>;

thread_local! {
    static STAGE: RefCell<Option<Arc<Stage>>> = const { RefCell::new(None) };
    static PANIC: RefCell<Option<Problem>> = const { RefCell::new(None) };
}

/// A set-up, clients and an invariant. Each gets a connection, and fails by returning an error or by a panic.
#[must_use = "a test does nothing until `check` or `run`"]
pub struct Test<'a> {
    options: Options,
    /// One for each actor.
    functions: Vec<Function<'a>>,
}

impl<'a> Test<'a> {
    /// `setup` runs first in every run, on an empty database.
    pub fn new(setup: impl Fn(&mut Connection) -> Result<()> + Sync + 'a) -> Self {
        Test { options: Options::default(), functions: vec![Box::new(setup), Box::new(|_| Ok(()))] }
    }

    /// Adds a client. It must not hold a lock that another client takes while it runs a statement.
    pub fn client(mut self, name: &str, client: impl Fn(&mut Connection) -> Result<()> + Sync + 'a) -> Self {
        self.options.clients.push(name.to_owned());
        self.functions.insert(self.options.clients.len(), Box::new(client));
        self
    }

    /// Sets what runs after all clients have ended.
    pub fn invariant(mut self, invariant: impl Fn(&mut Connection) -> Result<()> + Sync + 'a) -> Self {
        self.functions[self.options.clients.len() + 1] = Box::new(invariant);
        self
    }

    /// Allows these faults. Default: none.
    pub fn faults(mut self, faults: &[Fault]) -> Self {
        self.options.faults = faults.to_vec();
        self
    }

    /// The most faults in one run. Default: 2.
    pub fn max_faults(mut self, count: usize) -> Self {
        self.options.max_faults = count;
        self
    }

    /// A run whose clients send more statements fails. Default: 2,000.
    pub fn max_statements(mut self, count: usize) -> Self {
        self.options.max_statements = count;
        self
    }

    /// How many seeds to run, unless `ORRERY_SEEDS` says. Default: 200.
    pub fn seeds(mut self, count: u64) -> Self {
        self.options.seeds = Some(count);
        self
    }

    /// Starts no seed after so much real time, unless `ORRERY_SECONDS` says. Without [`Test::seeds`], seeds run until then.
    pub fn time_budget(mut self, budget: Duration) -> Self {
        self.options.seconds = Some(budget.as_secs_f64());
        self
    }

    /// At READ COMMITTED, restarts a statement whose row has changed, where PostgreSQL rechecks only that row. Default: false.
    pub fn restart_on_changed_row(mut self, restarts: bool) -> Self {
        self.options.on_changed_row = if restarts { OnChangedRow::Restart } else { OnChangedRow::Recheck };
        self
    }

    /// Runs only this seed, as `ORRERY_SEED` does.
    pub fn seed(mut self, seed: u64) -> Self {
        self.options.seed = Some(seed);
        self
    }

    /// The default isolation level of all connections.
    pub fn isolation(mut self, isolation: Isolation) -> Self {
        self.options.isolation = match isolation {
            Isolation::ReadCommitted => Level::ReadCommitted,
            Isolation::RepeatableRead => Level::RepeatableRead,
            Isolation::Serializable => Level::Serializable,
        };
        self
    }

    /// Lets a client end with this error.
    pub fn tolerate(mut self, code: SqlState) -> Self {
        self.options.tolerate.push(code.to_string());
        self
    }

    /// Whether some seeds run twice and must do the same. Default: true.
    pub fn check_determinism(mut self, is_checked: bool) -> Self {
        self.options.check_determinism = is_checked;
        self
    }

    /// Runs the test. On a failure it writes the replay file into `orrery-failures`, or `ORRERY_FAILURES`, and panics with the report.
    #[track_caller]
    pub fn check(&self) -> Summary {
        let failure = match self.run() {
            Ok(summary) => {
                // The test runner shows it with `--nocapture`.
                eprintln!("{summary}");
                return summary;
            }
            Err(failure) => failure,
        };
        let directory = std::env::var("ORRERY_FAILURES").unwrap_or_else(|_| FAILURE_DIRECTORY.to_owned());
        let name = thread::current().name().unwrap_or("test").replace(|it: char| !it.is_alphanumeric(), "_");
        let path = format!("{directory}/{name}-{}.replay", failure.seed);
        let replay =
            match std::fs::create_dir_all(&directory).and_then(|()| std::fs::write(&path, &failure.file)) {
                Ok(()) => format!("Replay: orrery replay {path}"),
                Err(error) => format!("Could not write {path}: {error}"),
            };
        panic!("{failure}\n\nRepeat: ORRERY_SEED={}\n{replay}", failure.seed);
    }

    /// Runs the test, and returns a failure instead. Panics if it has no client or no seed.
    pub fn run(&self) -> Result<Summary, Box<Failure>> {
        let options = Options {
            seed: number("ORRERY_SEED").or(self.options.seed),
            seeds: number("ORRERY_SEEDS").or(self.options.seeds),
            seconds: number("ORRERY_SECONDS").or(self.options.seconds),
            ..self.options.clone()
        };
        options.validate().unwrap_or_else(|error| panic!("{error}"));
        capture_panics();
        let (mut search, mut last) = (Search::new(options), None);
        loop {
            let stage = match with_statement_stack(|| search.advance(last)) {
                Next::Run(run) => &Stage::new(*run, true),
                Next::End(verdict) => return verdict,
            };
            thread::scope(|scope| {
                for (actor, function) in self.functions.iter().enumerate() {
                    let thread = thread::Builder::new().stack_size(STACK_BYTES);
                    thread
                        .spawn_scoped(scope, move || with_statement_stack(|| act(stage, actor, function)))
                        .expect("a thread for each actor");
                }
            });
            last = with_statement_stack(|| stage.close());
        }
    }
}

/// Sleeps in simulated time within a [`Test`], and in real time elsewhere.
pub fn sleep(duration: Duration) {
    match STAGE.with_borrow(Clone::clone) {
        // It fails only on a thread that is unwinding already.
        Some(stage) => drop(stage.sleep(duration)),
        None => thread::sleep(duration),
    }
}

/// The value of an environment variable.
fn number<T: std::str::FromStr>(name: &str) -> Option<T> {
    Some(std::env::var(name).ok()?.parse().unwrap_or_else(|_| panic!("{name} is not a number")))
}

fn act(stage: &Arc<Stage>, actor: usize, function: &Function<'_>) {
    if !stage.enter(actor) {
        return;
    }
    STAGE.set(Some(stage.clone()));
    let mut connection = stage.database().connect();
    let ended = panic::catch_unwind(AssertUnwindSafe(|| {
        function(&mut connection).and_then(|()| if actor == SETUP { connection.commit() } else { Ok(()) })
    }));
    stage.finish(match ended {
        Ok(Ok(())) => Ending::Returned,
        Ok(Err(error)) => {
            let sqlstate = Some(error.code().to_string());
            Ending::Failed(Problem { site: String::new(), message: error.to_string(), sqlstate })
        }
        Err(_) => Ending::Failed(PANIC.take().unwrap_or_default()),
    });
    stage.leave();
}

/// Shrinking repeats a failed assertion many times, so the panics of actors are kept for the report instead of being printed.
fn capture_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !STAGE.try_with(|it| it.borrow().is_some()).unwrap_or(false) {
                return print(info);
            }
            let site = info.location().map(ToString::to_string).unwrap_or_default();
            let message = format!("{} ({site})", info.payload_as_str().unwrap_or("a panic"));
            PANIC.set(Some(Problem { site, message, sqlstate: None }));
        }));
    });
}
