//! `orrery-mutation [--seeds N] [--quick] [NAME]...`: injects each bug (or those named), runs seeds until a checker catches it, and prints
//! a table. Exit status: 0 when each was caught, 1 when one was not, 4 usage.

use orrery_base::sim_hooks::InjectedBug;
use orrery_mutation::{Finding, QUICK, QUICK_SEED_COUNT, run_until_caught};
use orrery_sim::{Output, parallel};
use std::ops::ControlFlow;
use std::process::ExitCode;

fn main() -> ExitCode {
    if !cfg!(debug_assertions) {
        return usage("a release build has no injected bugs: build with --profile checked");
    }
    let (mut seed_count_max, mut bugs) = (5_000, Vec::new());
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        if word == "--seeds" {
            let Some(count) = words.next().and_then(|text| text.parse().ok()) else {
                return usage("--seeds N");
            };
            seed_count_max = count;
        } else if word == "--quick" {
            seed_count_max = QUICK_SEED_COUNT;
            bugs.extend(QUICK);
        } else if let Some((bug, _, _)) = InjectedBug::ALL.iter().find(|(_, name, _)| *name == word) {
            bugs.push(*bug);
        } else {
            return usage(&format!("no injected bug is called {word:?}"));
        }
    }
    if bugs.is_empty() {
        bugs.extend(InjectedBug::ALL.iter().map(|(bug, _, _)| *bug));
    }
    // A caught panic is a finding like any other; its backtrace would only hide the table.
    std::panic::set_hook(Box::new(|_| {}));
    let (mut output, mut has_missed) = (Output::standard(), false);
    output.line(format_args!(
        "| injected bug | what it does | seeds to detect | caught as |\n|---|---|---|---|"
    ));
    let work = |index| run_until_caught(bugs[index as usize], seed_count_max);
    parallel::in_order(
        bugs.len() as u64,
        parallel::default_job_count(),
        work,
        |Finding { name, what, caught }| {
            match caught {
                Some((seeds, outcome)) => {
                    let message: String =
                        outcome.message().replace('|', "/").replace('\n', " ").chars().take(100).collect();
                    output.line(format_args!("| {name} | {what} | {seeds} | {message} |"));
                }
                None => {
                    has_missed = true;
                    output.line(format_args!("| {name} | {what} | not in {seed_count_max} | – |"));
                }
            }
            output.flush();
            ControlFlow::Continue(())
        },
    );
    ExitCode::from(output.end(u8::from(has_missed)))
}

fn usage(problem: &str) -> ExitCode {
    Output::standard().complain(format_args!(
        "orrery-mutation: {problem}\nusage: orrery-mutation [--seeds N] [--quick] [NAME]..."
    ));
    ExitCode::from(4)
}
