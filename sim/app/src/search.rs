//! Which runs a test makes: its seeds, some of them twice, and after a failure those that shrink it.
//!
//! The search is an `async fn` that awaits each run, so it reads as a loop although the harness of a language makes the runs.

use crate::coverage::{Coverage, Summary};
use crate::explain::explain;
use crate::options::Options;
use crate::run::{Plan, Purpose, Record, Run, Schedule};
use crate::script::{self, Head, Origin, SETUP};
use crate::shrink::{Shrunk, shrink};
use crate::timeline::{self, Timeline, counted};
use crate::world::{Template, trace_hash};
use orrery_base::BoxFuture;
use orrery_base::task::lock;
use serde::Serialize;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

/// One seed in so many runs twice, beside one that fails.
const REPEAT_EVERY: u64 = 20;

/// A failing test, shrunk. It prints as its report.
#[derive(Clone, Default, Serialize)]
#[non_exhaustive]
pub struct Failure {
    pub seed: u64,
    /// Its name, such as `lost update`, where it has one.
    pub anomaly: Option<&'static str>,
    pub clients: usize,
    /// Those of clients, BEGIN and COMMIT included.
    pub statements: usize,
    pub faults: usize,
    pub trace_hash: String,
    /// The timeline, the explanation and the remedy.
    pub report: String,
    /// The contents of the replay file.
    pub file: String,
    /// Which run is reported, so that a harness can add its exception.
    #[doc(hidden)]
    pub run: u64,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.report)
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.report)
    }
}

impl std::error::Error for Failure {}

type Verdict = Result<Summary, Box<Failure>>;

pub enum Next {
    Run(Box<Run>),
    End(Verdict),
}

impl Next {
    /// The verdict as `{"Ok": summary}` or `{"Err": failure}`.
    pub fn json(verdict: &Verdict) -> String {
        script::json_line(verdict)
    }
}

pub struct Search {
    runner: Arc<Runner>,
    work: BoxFuture<'static, Verdict>,
    run_count: u64,
}

impl Search {
    pub fn new(options: Options) -> Search {
        Search::with_template(options, None)
    }

    /// `template` is what an earlier search has made with the same migration, and with the same [`Options::needs_cluster`].
    pub fn with_template(options: Options, template: Option<Arc<Template>>) -> Search {
        let runner = Arc::new(Runner {
            // WebAssembly has no clock, and no budget either.
            start: options.seconds.map(|_| Instant::now()),
            options: options.into(),
            template: Mutex::new(template),
            plan: Mutex::default(),
            record: Mutex::default(),
        });
        Search { work: Box::pin(search(runner.clone())), runner, run_count: 0 }
    }

    pub fn template(&self) -> Option<Arc<Template>> {
        lock(&self.runner.template).clone()
    }

    /// Takes back the last run, which is over, and says what follows it. Not to be called after the end.
    pub fn advance(&mut self, last: Option<Run>) -> Next {
        *lock(&self.runner.record) = last.map(Run::into_record);
        if let Poll::Ready(verdict) = self.work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return Next::End(verdict);
        }
        self.run_count += 1;
        let plan = lock(&self.runner.plan).take().expect("the last run was handed back");
        Next::Run(Box::new(Run::new(self.run_count, self.runner.options.clone(), plan)))
    }
}

/// Passes plans to the harness, and records back.
pub(crate) struct Runner {
    options: Arc<Options>,
    start: Option<Instant>,
    template: Mutex<Option<Arc<Template>>>,
    plan: Mutex<Option<Plan>>,
    record: Mutex<Option<Record>>,
}

impl Runner {
    pub async fn run(&self, plan: Plan) -> Record {
        *lock(&self.plan) = Some(plan);
        std::future::poll_fn(|_| lock(&self.record).take().map_or(Poll::Pending, Poll::Ready)).await
    }

    /// Shrinking may take as long again as the time budget.
    pub fn is_overdue(&self) -> bool {
        self.has_spent(2.0)
    }

    fn has_spent(&self, budget_count: f64) -> bool {
        let budget = self.start.zip(self.options.seconds);
        budget.is_some_and(|(start, seconds)| start.elapsed().as_secs_f64() >= budget_count * seconds)
    }
}

async fn search(runner: Arc<Runner>) -> Verdict {
    let (options, actors) = (&runner.options, runner.options.actors());
    if options.migrates && lock(&runner.template).is_none() {
        let template = migrate(&runner).await?;
        *lock(&runner.template) = Some(Arc::new(template));
    }
    let (template, mut coverage) = (lock(&runner.template).clone(), Coverage::new(options));
    let seeds = options.seed.map_or(0..=options.seed_count() - 1, |seed| seed..=seed);
    for seed in seeds.clone() {
        let (isolation, on_changed_row) = (options.isolation, options.on_changed_row);
        let plan = Plan {
            purpose: Purpose::Test,
            origin: Origin { seed, is_cluster: options.needs_cluster(), isolation, on_changed_row },
            template: template.clone(),
            commit_limits: vec![usize::MAX; actors.len()],
            schedule: Schedule::Drawn { seed, fault_count_max: options.max_faults },
        };
        let mut record = runner.run(plan.clone()).await;
        if record.has_drivers() {
            // Drivers and pools do more on first use. A seed is to mean the same run, whether or not it is the first.
            if seed == *seeds.start() && record.finding.is_none() {
                record = runner.run(plan).await;
            }
        } else if options.check_determinism
            && (record.finding.is_some() || coverage.summary.seeds.is_multiple_of(REPEAT_EVERY))
        {
            let again = runner.run(plan).await;
            if let Some(finding) = difference(&record, &again, options) {
                return Err(misuse(&again, actors, "nondeterministic test", finding));
            }
        }
        if record.finding.is_some() {
            let size = size(&record);
            return Err(report(&shrink(&runner, record).await, &size, actors));
        }
        let is_last = seed == *seeds.end() || runner.has_spent(1.0);
        if is_last && coverage.summary.statements + record.statement_count() == 0 {
            let finding = "No client sent a statement to the simulated database, so nothing was tested.\n\
                Fix: let the clients use the connection or the URL that they are given.";
            return Err(misuse(&record, actors, "empty test", finding.to_owned()));
        }
        coverage.add(record);
        if is_last {
            break;
        }
    }
    Ok(coverage.into_summary())
}

async fn migrate(runner: &Runner) -> Result<Template, Box<Failure>> {
    let (mut actors, is_cluster) = (runner.options.actors(), runner.options.needs_cluster());
    actors[SETUP] = "migration".to_owned();
    let record = runner.run(Plan::solo(Purpose::Migration, actors.len(), is_cluster)).await;
    let template = match &record.finding {
        Some(finding) => Err(finding.problem.message.clone()),
        None => Template::new(is_cluster, record.events.iter().map(|event| event.step.clone()).collect())
            .map_err(|error| error.to_string()),
    };
    template.map_err(|why| {
        let report = format!("the migration failed: {why}");
        Box::new(Failure { seed: 0, report: report.clone(), ..failure(&record, actors, report) })
    })
}

/// Where two runs of one plan part.
fn difference(first: &Record, second: &Record, options: &Options) -> Option<String> {
    let (records, count) = ([first, second], first.events.len().max(second.events.len()));
    let step = |record: &Record, index: usize| {
        let step = record.events.get(index)?.step.clone();
        Some(if options.real_clock.is_some() { step.without_times() } else { step })
    };
    let (index, actors) = ((0..count).find(|at| step(first, *at) != step(second, *at)), options.actors());
    if index.is_none() && first.signature() == second.signature() {
        return None;
    }
    let [first, second] =
        records.map(|record| match (index.and_then(|at| record.events.get(at)), &record.finding) {
            (Some(event), _) => {
                format!("{}: {}", actors[event.step.actor], timeline::action(&event.step.action))
            }
            (None, Some(finding)) => format!("{} failed: {}", actors[finding.actor], finding.problem.message),
            (None, None) => "the test passed".to_owned(),
        });
    let note = if first == second { "  (on another connection, or in a part that is not shown)" } else { "" };
    Some(format!(
        "The same seed ran twice, and the test's code did different things:\n  first   {first}\n  second  {second}{note}\n\
         Fix: look for the real clock, unseeded random numbers, or state that outlives a run, and reset such state in the set-up. \
         If the difference is harmless, turn off the option check_determinism (JavaScript: checkDeterminism). \
         A seed may then not repeat, but its file will."
    ))
}

fn size(record: &Record) -> String {
    let (clients, statements) =
        (counted(record.client_count(), "client"), counted(record.statement_count(), "statement"));
    format!("{clients}, {statements}, {}", counted(record.choices.faults.len(), "fault"))
}

fn report(shrunk: &Shrunk, first_size: &str, actors: Vec<String>) -> Box<Failure> {
    let (record, (anomaly, finding)) = (&shrunk.record, explain(shrunk, &actors));
    let (seed, size) = (record.plan.origin.seed, size(record));
    let origin = if size == first_size { String::new() } else { format!(" (shrunk from {first_size})") };
    let steps =
        timeline::abridged(&Timeline::new(&record.events, &actors, &record.concurrent_actors()).lines());
    let gap = if steps.is_empty() { "" } else { "\n\n" };
    let report =
        format!("{} at seed {seed}: {size}{origin}{gap}{steps}\n\n{finding}", anomaly.unwrap_or("failure"));
    Box::new(Failure { anomaly, report, ..failure(record, actors, finding) })
}

fn misuse(record: &Record, actors: Vec<String>, name: &'static str, finding: String) -> Box<Failure> {
    let report = format!("{name} at seed {}\n\n{finding}", record.plan.origin.seed);
    Box::new(Failure { anomaly: Some(name), report, ..failure(record, actors, finding) })
}

fn failure(record: &Record, actors: Vec<String>, finding: String) -> Failure {
    let head = Head {
        origin: record.plan.origin,
        actors,
        trace_hash: trace_hash(&record.events),
        finding,
        concurrent: record.concurrent_actors(),
        migration: record.plan.template.as_ref().map(|template| template.steps.clone()),
    };
    Failure {
        seed: head.origin.seed,
        clients: record.client_count(),
        statements: record.statement_count(),
        faults: record.choices.faults.len(),
        file: script::write(&head, record.events.iter().map(|it| &it.step)),
        trace_hash: head.trace_hash,
        run: record.number,
        ..Failure::default()
    }
}
