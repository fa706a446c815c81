//! Scores PostgreSQL's isolation specs: `cargo run --release -p orrery-tests --bin isolation -- [--suite DIR] [--failures]
//! [--least PERCENT] [FILE …]`. With `--least` the exit status is 1 when fewer interleavings are equal.
//!
//! `DIR` holds `specs` and `expected`; default: `../shared/corpora/postgres/isolation` beside the repository. Without it: "skipped" and
//! status 77. `--failures` prints what differs first in each interleaving that is not equal, and the statements of
//! setups that failed.

use orrery_tests::pg_isolation::score;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/corpora/postgres/isolation");
    let (mut failures, mut least, mut names) = (false, 0.0, Vec::new());
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--suite" => dir = args.next().map(PathBuf::from).unwrap_or_default(),
            "--least" => least = args.next().and_then(|it| it.parse().ok()).unwrap_or(100.0),
            "--failures" => failures = true,
            _ => names.push(arg),
        }
    }
    if !dir.exists() {
        println!("skipped: there is no {}", dir.display());
        return ExitCode::from(orrery_tests::SKIPPED_STATUS);
    }
    if names.is_empty() {
        names = orrery_tests::names_in(&dir.join("specs"));
    }
    let (mut counted, mut equal, mut whole) = (0, 0, 0);
    println!("{:<36} {:>8} {:>8}", "file", "counted", "equal");
    for name in &names {
        let score = match score::file(&dir, name) {
            Ok(score) => score,
            Err(error) => {
                eprintln!("{error}");
                return ExitCode::FAILURE;
            }
        };
        println!("{name:<36} {:>8} {:>8}", score.counted, score.equal);
        (counted, equal) = (counted + score.counted, equal + score.equal);
        whole += usize::from(score.counted == score.equal);
        if failures {
            score.refused.iter().for_each(|refused| println!("  setup: {refused}"));
            score.failures.iter().for_each(|(names, what)| println!("  {names}\n      {what}"));
        }
    }
    let percent = 100.0 * equal as f64 / counted.max(1) as f64;
    println!(
        "{:<36} {counted:>8} {equal:>8} {percent:>7.1} %, {whole} of {} files whole",
        "all",
        names.len()
    );
    if percent < least { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}
