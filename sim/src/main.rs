//! `orrery-sim`: runs seeds and says what they found. Exit status: 0 pass, 1 wrong answer or lost data, 2 liveness,
//! 3 crash, 4 usage, or the output could not be written. A reader that leaves early ends the printing, not the run.

use orrery_base::hash::hash64;
use orrery_sim::replay_file::SeedFile;
use orrery_sim::{
    Output, SeedOptions, SeedReport, Trouble, Workload, canary_lives, parallel, rerun_command, run_seed,
};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::time::{Duration, Instant};

const USAGE: &str = "usage: orrery-sim [OPTION]...
  --seeds N          run N seeds (default 1)            --from S     beginning with S (default 0)
  --seed S           run this one                       --twice      each twice; the trace hashes must agree
  --seeds-file FILE  run the seeds listed in FILE       --trace      print the trace
  --ops N            no more operations than this       --without X  turn off: faults full damage buggify drops checkpoints latency clock
  --shrink           find a smaller run that fails      --probes F   fail if a probe listed in F is never reached
  --keep-going       do not stop at the first failure   --hashes     print each seed's trace hash, and nothing else
  --jobs N           threads (default: one a core); the results do not depend on it
  --workload W       `kv` or `sql`, whatever the seed says; `tuning`, where a database tunes itself;
                     `bookings`: GIN, GiST, BRIN, exclusion, two-phase commit; `vectors`; `columns`; `changes`; `erasure`; `forecasts`; `raft`, the consensus alone; `cluster`, whole nodes; `shards`;
                     `everything`, a random subset of all features
  --all-pairs        with `everything`: fail if a supported pair of features never ran together";

/// How often a long run says how far it is.
const PROGRESS_EVERY: Duration = Duration::from_secs(30);

fn main() -> ExitCode {
    match Arguments::parse(std::env::args().skip(1)) {
        Ok(arguments) => {
            let mut output = Output::standard();
            let code = run(&arguments, &mut output);
            ExitCode::from(output.end(code))
        }
        Err(problem) => {
            Output::standard().complain(format_args!("orrery-sim: {problem}\n{USAGE}"));
            ExitCode::from(4)
        }
    }
}

#[derive(Default)]
struct Arguments {
    /// The seeds that were named; without any, `count` seeds from `from` on.
    seeds: Vec<u64>,
    from: u64,
    count: u64,
    job_count: usize,
    twice: bool,
    trace: bool,
    hashes: bool,
    shrink: bool,
    keep_going: bool,
    op_count_max: Option<u64>,
    without: Vec<Trouble>,
    probes: Vec<String>,
    workload: Option<Workload>,
}

impl Arguments {
    fn parse(mut words: impl Iterator<Item = String>) -> Result<Arguments, String> {
        let mut arguments =
            Arguments { count: 1, job_count: parallel::default_job_count(), ..Arguments::default() };
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or(format!("{word} needs a value"));
            let number = |text: String| text.parse::<u64>().map_err(|_| format!("{text:?} is no number"));
            match word.as_str() {
                "--seeds" => arguments.count = number(value()?)?,
                "--from" => arguments.from = number(value()?)?,
                "--seed" => arguments.seeds.push(number(value()?)?),
                "--seeds-file" => arguments.seeds.extend(read_seeds(&value()?)?),
                "--ops" => arguments.op_count_max = Some(number(value()?)?),
                "--without" => arguments.without.push(trouble(&value()?)?),
                "--probes" => arguments.probes.extend(read_lines(&value()?)?),
                "--all-pairs" => {
                    arguments.probes.extend(orrery_sim::everything::supported_pairs().map(str::to_owned))
                }
                "--jobs" => arguments.job_count = number(value()?)?.clamp(1, 1024) as usize,
                "--workload" | "--door" => {
                    let name = value()?;
                    arguments.workload =
                        Some(Workload::named(&name).ok_or(format!("there is no workload {name:?}"))?);
                }
                "--twice" => arguments.twice = true,
                "--trace" => arguments.trace = true,
                "--hashes" => arguments.hashes = true,
                "--shrink" => arguments.shrink = true,
                "--keep-going" => arguments.keep_going = true,
                other => return Err(format!("unknown argument {other:?}")),
            }
        }
        if !arguments.seeds.is_empty() && (arguments.from, arguments.count) != (0, 1) {
            return Err("--seeds and --from do not go with --seed or --seeds-file".into());
        }
        if !arguments.seeds.is_empty() {
            arguments.count = arguments.seeds.len() as u64;
        }
        arguments.from.checked_add(arguments.count).ok_or("too many seeds")?;
        Ok(arguments)
    }

    fn seed(&self, index: u64) -> u64 {
        if self.seeds.is_empty() { self.from + index } else { self.seeds[index as usize] }
    }

    fn options(&self) -> SeedOptions {
        SeedOptions {
            keep_trace: self.trace,
            bug: None,
            workload: self.workload,
            op_count_max: self.op_count_max,
            without: self.without.clone(),
            canary: false,
        }
    }
}

fn read_lines(path: &str) -> Result<Vec<String>, String> {
    let text = std::fs::read_to_string(path).map_err(|error| format!("{path}: {error}"))?;
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim().to_owned());
    Ok(lines.filter(|line| !line.is_empty()).collect())
}

fn read_seeds(path: &str) -> Result<Vec<u64>, String> {
    let number = |line: &str| line.split(' ').next().unwrap_or_default().parse();
    let parse = |line: String| number(&line).map_err(|_| format!("{path}: {line:?} is no number"));
    read_lines(path)?.into_iter().map(parse).collect()
}

fn trouble(name: &str) -> Result<Trouble, String> {
    let found = Trouble::ALL.iter().find(|(_, known)| *known == name);
    found.map(|(trouble, _)| *trouble).ok_or(format!("nothing is called {name:?}"))
}

/// What the seeds so far came to.
struct Totals {
    start: Instant,
    count: u64,
    reached: BTreeMap<&'static str, u64>,
    /// Of all trace hashes, in order.
    hash: u64,
    exit_code: u8,
}

impl Totals {
    fn add(&mut self, report: &SeedReport, code: u8) {
        self.count += 1;
        self.hash = hash64(self.hash, &report.trace_hash.to_le_bytes());
        for (name, count) in &report.reached {
            *self.reached.entry(name).or_default() += count;
        }
        // A wrong answer is worse than a crash, whatever their numbers.
        self.exit_code =
            [1, 3, 2].into_iter().find(|kind| [self.exit_code, code].contains(kind)).unwrap_or(0);
    }
}

fn run(arguments: &Arguments, output: &mut Output) -> u8 {
    let start = Instant::now();
    let mut totals = Totals { start, count: 0, reached: BTreeMap::new(), hash: 0, exit_code: 0 };
    if arguments.count > 1 && canary_lives() {
        output.complain(format_args!("the checkers do not see a wrong row: what they pass means nothing"));
        return 1;
    }
    let (options, mut progress_at) = (arguments.options(), start + PROGRESS_EVERY);
    let work = |index| {
        let report = run_seed(arguments.seed(index), &options);
        let differs = arguments.twice && run_seed(report.seed, &options).trace_hash != report.trace_hash;
        (report, differs)
    };
    parallel::in_order(arguments.count, arguments.job_count, work, |(report, differs)| {
        let code = show(&report, differs, arguments, output);
        totals.add(&report, code);
        if Instant::now() >= progress_at {
            progress_at = Instant::now() + PROGRESS_EVERY;
            let (done, seconds) = (totals.count, start.elapsed().as_secs());
            output.complain(format_args!("{done} of {} seeds after {seconds} s", arguments.count));
        }
        if code == 0 || arguments.keep_going { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    summarise(arguments, &totals, output);
    let missed: Vec<_> =
        arguments.probes.iter().filter(|probe| !totals.reached.contains_key(probe.as_str())).collect();
    if totals.exit_code == 0 && !missed.is_empty() {
        output.complain(format_args!("never reached: {missed:?}"));
        return 1;
    }
    totals.exit_code
}

/// Prints what was asked of one seed, and returns its exit code. `differs`: its second run had another trace.
fn show(report: &SeedReport, differs: bool, arguments: &Arguments, output: &mut Output) -> u8 {
    let (seed, mut code) = (report.seed, report.outcome.exit_code());
    for line in &report.trace {
        output.line(format_args!("{line}"));
    }
    if code != 0 {
        explain(report, arguments, output);
    } else if differs {
        output.complain(format_args!(
            "seed {seed}: two runs differ; compare two outputs of `--seed {seed} --trace`"
        ));
        code = 1;
    }
    if arguments.hashes {
        output.line(format_args!("{seed} {:016x}", report.trace_hash));
    } else if arguments.count == 1 {
        output.line(format_args!("{report}"));
    }
    code
}

fn summarise(arguments: &Arguments, totals: &Totals, output: &mut Output) {
    if arguments.count == 1 || arguments.hashes {
        return;
    }
    for (name, count) in &totals.reached {
        output.line(format_args!("{count:>10}  {name}"));
    }
    let seconds = totals.start.elapsed().as_secs_f64();
    let each = seconds * 1e3 / totals.count.max(1) as f64;
    output.line(format_args!("trace hash of all {:016x}", totals.hash));
    output.line(format_args!("{} seeds in {seconds:.1} s, {each:.1} ms each", totals.count));
}

fn explain(report: &SeedReport, arguments: &Arguments, output: &mut Output) {
    output.complain(format_args!("seed {}: {}", report.seed, report.outcome));
    let commit = option_env!("ORRERY_COMMIT").map_or_else(commit, str::to_owned);
    output.complain(format_args!("commit {commit}"));
    output.complain(format_args!("rerun: {}", report.rerun_command()));
    let saved = if arguments.shrink {
        let smaller = shrink(report, arguments.options());
        output.complain(format_args!("shrunk: {}", rerun_command(report.seed, &smaller)));
        SeedFile::save(&run_seed(report.seed, &smaller))
    } else {
        SeedFile::save(report)
    };
    output.complain(format_args!("{saved}"));
}

/// What is checked out here, if anything is.
fn commit() -> String {
    let output = std::process::Command::new("git").args(["rev-parse", "--short", "HEAD"]).output();
    let hash = output.ok().filter(|output| output.status.success()).map(|output| output.stdout);
    hash.map_or_else(|| "unknown".into(), |hash| String::from_utf8_lossy(&hash).trim().to_owned())
}

/// Turns off what the failure does not need, and cuts its operations.
fn shrink(report: &SeedReport, mut options: SeedOptions) -> SeedOptions {
    let fails = |options: &SeedOptions| {
        run_seed(report.seed, options).outcome.exit_code() == report.outcome.exit_code()
    };
    for (trouble, _) in Trouble::ALL {
        let mut without = options.clone();
        without.without.push(*trouble);
        if !options.without.contains(trouble) && fails(&without) {
            options = without;
        }
    }
    let mut step = report.reached.get("sim: operations").copied().unwrap_or(0);
    let mut max = step;
    while step > 1 {
        step = step.div_ceil(2);
        let fewer = SeedOptions { op_count_max: Some(max.saturating_sub(step)), ..options.clone() };
        if fails(&fewer) {
            max = max.saturating_sub(step);
            options = fewer;
        }
    }
    options
}
