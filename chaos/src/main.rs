//! The real server in trouble, judged by what its clients were told: see `docs/internals/simulation.md`.
//!
//! One workload ([`bank`]) is used by all scenarios but [`roles`].
//! In the simulated ones each seed runs twice, and both journals must be the same bytes.

mod bank;
mod client;
mod cluster;
#[cfg(madsim)]
mod in_madsim;
mod in_turmoil;
mod in_turmoil_cluster;
mod journal;
mod machine;
mod processes;
mod roles;

use clap::{Args, Parser};
use journal::Journal;
use std::process::ExitCode;

/// A finding, or nothing.
type Verdict<T = ()> = Result<T, String>;

/// The exit status when this machine or user cannot run a scenario; `cargo xtask test` reports its step as skipped.
const SKIPPED_STATUS: i32 = 77;

/// A simulated run of one seed.
type Simulation = fn(u64, Fsync, &Journal) -> Verdict;

/// Whether commits reach the disk.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fsync {
    On,
    /// The injected bug that proves the checker: acknowledged transfers must be reported as lost.
    Off,
}

impl Fsync {
    /// The options of a single server's database.
    fn options(self) -> &'static str {
        if self == Fsync::On { "" } else { "durability=none" }
    }
}

/// Ends the program: a part of the scenario cannot run here.
fn skip(why: impl std::fmt::Display) -> ! {
    println!("skipped: {why}");
    std::process::exit(SKIPPED_STATUS)
}

#[derive(Parser)]
#[command(about = "The server under bad networks, disks and kills")]
enum Scenario {
    /// Delays, cuts, half-open connections, restarts, power cuts and full disks, simulated
    Turmoil(Seeds),
    /// Three nodes under partitions, restarts, kills and power cuts, simulated
    TurmoilCluster(Seeds),
    /// A power cut at each disk request of a transaction that changes roles, simulated
    Roles(Seeds),
    /// Tasks in any order, clogged links and power cuts, simulated
    #[cfg(madsim)]
    Madsim(Seeds),
    /// A real process: kill -9, and a full disk where one can be mounted
    Processes {
        #[arg(long, default_value_t = 5)]
        kills: u64,
    },
    /// Three real processes as a cluster, in network namespaces of their own
    Cluster {
        #[arg(long, default_value_t = 1)]
        rounds: u64,
        /// Those of each round [default: all]
        #[arg(long, value_delimiter = ',')]
        faults: Vec<cluster::Fault>,
    },
    /// The server of `processes` and `cluster`
    #[command(hide = true)]
    Serve { config: String },
}

#[derive(Args)]
struct Seeds {
    /// The first seed
    #[arg(long, default_value_t = 0)]
    seed: u64,
    #[arg(long, default_value_t = 1)]
    seeds: u64,
    /// Print the journals
    #[arg(long)]
    trace: bool,
}

fn main() -> ExitCode {
    let verdict = match Scenario::parse() {
        Scenario::Turmoil(seeds) => simulate(in_turmoil::run, &seeds),
        Scenario::TurmoilCluster(seeds) => simulate(in_turmoil_cluster::run, &seeds),
        Scenario::Roles(Seeds { seed, seeds, .. }) => (seed..seed + seeds).try_for_each(roles::run),
        #[cfg(madsim)]
        Scenario::Madsim(seeds) => simulate(in_madsim::run, &seeds),
        Scenario::Processes { kills } => processes::run(kills),
        Scenario::Cluster { rounds, faults } => cluster::run(rounds, &faults),
        Scenario::Serve { config } => {
            config.parse().and_then(orrery_server::system::run).map_err(|it| it.to_string())
        }
    };
    verdict.inspect_err(|finding| eprintln!("{finding}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn simulate(sim: Simulation, &Seeds { seed, seeds, trace }: &Seeds) -> Verdict {
    // A simulated task that panics would end alone, and its client would take that for a cut.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    let mut tally = journal::Tally::default();
    for seed in seed..seed + seeds {
        let run = || Journal::of(|journal| sim(seed, Fsync::On, journal));
        let (verdict, text) = run();
        if trace {
            print!("{text}");
        }
        verdict.map_err(|finding| format!("seed {seed}: {finding}"))?;
        let (_, again) = run();
        if again != text {
            let first = text.lines().zip(again.lines()).find(|(one, other)| one != other);
            return Err(format!("seed {seed}: two runs have different journals, first in {first:?}"));
        }
        tally.add(&text);
    }
    println!("{seeds} seeds, each twice, no finding: {tally}");
    canary(sim)
}

/// A server that does not sync must be found out.
fn canary(sim: Simulation) -> Verdict {
    let mut findings =
        (0..20).filter_map(|seed| Journal::of(|journal| sim(seed, Fsync::Off, journal)).0.err());
    match findings.any(|finding| finding.contains(bank::LOST)) {
        true => Ok(()),
        false => Err("a server that does not sync its log was not found out".to_owned()),
    }
}
