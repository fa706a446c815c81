//! The seeds of `tests/seeds/found.txt`, which once found a bug: one test each, named `kept_seed::WORKLOAD_SEED`.

use libtest_mimic::{Arguments, Trial};
use orrery_sim::{SeedOptions, SeedOutcome, Workload, run_seed};
use std::collections::BTreeSet;

fn main() {
    let text = include_str!("../../tests/seeds/found.txt");
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    let lines: BTreeSet<&str> = lines.filter(|line| !line.is_empty()).collect();
    assert!(!lines.is_empty());
    libtest_mimic::run(&Arguments::from_args(), lines.into_iter().map(trial).collect()).exit();
}

fn trial(line: &str) -> Trial {
    let (seed, name) = line.split_once(' ').expect("a seed and a workload");
    let (seed, name) = (seed.parse().expect("a seed"), name.trim());
    let workload = Some(Workload::named(name).expect("a workload"));
    Trial::test(format!("kept_seed::{name}_{seed}"), move || {
        let report = run_seed(seed, &SeedOptions { workload, ..SeedOptions::default() });
        if report.outcome == SeedOutcome::Pass { Ok(()) } else { Err(report.into()) }
    })
}
