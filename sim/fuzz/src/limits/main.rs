//! `orrery-limits [--quick] [TEXT]`: makes each rule of the grammar deep and long, each function's arguments large and each operator's
//! rows wide, under a memory limit and a timeout. TEXT selects the cases that have it in their names; `--quick` takes every 40th
//! call of a function, and the smaller sizes.
//!
//! A statement may answer or fail. These are findings: the process dies or panics, XX000, memory far beyond the limit, and a statement
//! that goes on long after its timeout. Cases run in child processes, so that the run survives a death. Exit status: 1 for findings.

mod case;
mod functions;
mod grammar;
mod operators;

use case::Case;
use orrery_fuzz::memory::{self, Counting};
use std::io::{BufRead, BufReader};
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Child processes, each of which takes every so-many-th case.
const WORKER_COUNT: usize = 2;
/// The stack of a main thread, and of the server's threads.
const STACK_BYTES: usize = 8 << 20;
/// A statement whose timeout is a tenth of a second does not run for so many seconds.
const OVERDUE_SECONDS: u64 = 8;
const QUICK_OVERDUE_SECONDS: u64 = 120;

/// Seconds that the running statement has taken. They are counted, not measured: the process may be stopped for a while.
static SECONDS: AtomicU64 = AtomicU64::new(0);

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let is_quick = words.iter().any(|it| it == "--quick");
    let wanted = words.iter().find(|it| !it.starts_with("--")).cloned().unwrap_or_default();
    if let Some(first) = words.iter().find_map(|it| it.strip_prefix("--from=")?.parse().ok()) {
        let stack = std::thread::Builder::new().stack_size(STACK_BYTES);
        let worker = stack.spawn(move || work(first, &wanted, is_quick)).expect("a thread");
        let overdue = if is_quick { QUICK_OVERDUE_SECONDS } else { OVERDUE_SECONDS };
        std::thread::spawn(move || watch(overdue));
        return ExitCode::from(u8::from(worker.join().is_err()));
    }
    let words = &words;
    let (case_count, finding_count) = std::thread::scope(|scope| {
        let parents: Vec<_> =
            (0..WORKER_COUNT).map(|first| scope.spawn(move || supervise(first, words))).collect();
        let counts = parents.into_iter().map(|it| it.join().expect("a supervisor does not panic"));
        counts.fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1))
    });
    println!("{case_count} cases, {finding_count} findings");
    ExitCode::from(u8::from(finding_count > 0 || case_count == 0))
}

/// Runs a worker, and after its death another from the next case on. Returns the counts of cases and findings.
fn supervise(mut next: usize, words: &[String]) -> (usize, usize) {
    let (mut case_count, mut finding_count) = (0, 0);
    loop {
        let mut command = Command::new(std::env::current_exe().expect("the program's path"));
        command.args(words).arg(format!("--from={next}")).env("RUST_BACKTRACE", "0").stdout(Stdio::piped());
        let mut child = command.spawn().expect("a child process");
        let mut running = None;
        for line in BufReader::new(child.stdout.take().expect("a pipe")).lines().map_while(Result::ok) {
            match line.split_once(' ').map(|(number, rest)| (number.parse::<usize>(), rest)) {
                Some((Ok(number), name)) => {
                    (next, running) = (number + WORKER_COUNT, Some(name.to_owned()));
                    case_count += 1;
                }
                _ => {
                    println!("{}: {line}", running.as_deref().unwrap_or("before the first case"));
                    finding_count += 1;
                }
            }
        }
        let status = child.wait().expect("the child's end");
        if status.success() {
            return (case_count, finding_count);
        }
        let why = if status.code() == Some(2) { "no end".to_owned() } else { format!("died, {status}") };
        println!("{}: {why}", running.as_deref().unwrap_or("before the first case"));
        finding_count += 1;
        if running.is_none() {
            return (case_count, finding_count);
        }
    }
}

/// Prints each case's number and name before it runs, and a line for a finding.
fn work(first: usize, wanted: &str, is_quick: bool) {
    memory::cap(case::ABORT_BYTES);
    let calls = functions::cases().into_iter().step_by(if is_quick { 40 } else { 1 });
    let all = grammar::cases(is_quick).into_iter().chain(operators::cases()).chain(calls);
    let cases: Vec<Case> = all.filter(|it| it.name.contains(wanted)).collect();
    let mut runner = case::Runner::default();
    for (number, case) in cases.iter().enumerate().skip(first).step_by(WORKER_COUNT) {
        println!("{number} {}", case.name);
        if let Err(finding) = runner.run(case, &|| SECONDS.store(0, Ordering::Relaxed)) {
            println!("finding: {}", finding.replace('\n', " "));
        }
    }
}

fn watch(overdue_seconds: u64) {
    while SECONDS.fetch_add(1, Ordering::Relaxed) < overdue_seconds {
        std::thread::sleep(Duration::from_secs(1));
    }
    std::process::exit(2);
}
