//! A table of steps: each runs with its time printed, all run even when one failed, and a summary closes the run.

use std::time::{Duration, Instant};

use crate::command::{Failure, Outcome, in_background, target_folder};

/// The steps that may be skipped, each with its reason.
const SKIPS: &str = include_str!("../../skips.txt");

/// One row of a table of steps.
pub struct Step {
    /// What the summary and the command line call it.
    pub name: &'static str,
    run: fn() -> Result<Outcome, Failure>,
}

impl Step {
    pub const fn new(name: &'static str, run: fn() -> Result<Outcome, Failure>) -> Step {
        Step { name, run }
    }
}

/// The names of the steps that may be skipped. A line without a reason allows nothing.
pub fn skippable() -> impl Iterator<Item = &'static str> {
    let rows = SKIPS.lines().filter(|line| !line.starts_with('#'));
    rows.filter_map(|row| row.trim().split_once(" | ")).map(|(name, _reason)| name)
}

/// One line of the summary.
struct Line {
    name: &'static str,
    took: Duration,
    result: Result<Outcome, Failure>,
}

impl std::fmt::Display for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:<16} {:>7.1} s  ", self.name, self.took.as_secs_f64())?;
        match &self.result {
            Ok(Outcome::Passed) => write!(f, "passed"),
            Ok(Outcome::Skipped(why)) => write!(f, "skipped: {why}"),
            Err(failure) => write!(f, "FAILED: {failure}"),
        }
    }
}

/// Runs `steps` in order, and `background` in order beside them.
pub fn run_all(steps: &[Step], background: &[Step]) -> Result<Outcome, Failure> {
    let start = Instant::now();
    let lines = std::thread::scope(|scope| {
        let lane = scope.spawn(|| background.iter().map(run_logged).collect::<Vec<_>>());
        let mut lines = run_in_order(&steps.iter().collect::<Vec<_>>());
        lines.extend(lane.join().expect("the lane only waits for programs"));
        lines
    });
    summarise(&lines, start)
}

/// Runs the steps of these names.
pub fn run_named(tables: &[&[Step]], names: &[&str]) -> Result<Outcome, Failure> {
    let all = || tables.iter().copied().flatten();
    let find = |name: &&str| {
        all().find(|step| step.name == *name).ok_or_else(|| {
            let known: Vec<&str> = all().map(|step| step.name).collect();
            Failure::new(format!("there is no step {name:?}; the steps are: {}", known.join(" ")))
        })
    };
    let (start, steps) = (Instant::now(), names.iter().map(find).collect::<Result<Vec<_>, _>>()?);
    summarise(&run_in_order(&steps), start)
}

fn run_in_order(steps: &[&Step]) -> Vec<Line> {
    let run = |(index, step): (usize, &&Step)| {
        println!("\n== {} ({} of {})", step.name, index + 1, steps.len());
        let line = timed(step, step.run);
        println!("== {line}");
        line
    };
    steps.iter().enumerate().map(run).collect()
}

/// The step writes to a file, which is printed at its end: so the output of two lanes does not mix.
fn run_logged(step: &Step) -> Line {
    let log = target_folder().join(format!("step-{}.log", step.name));
    let line = timed(step, || in_background(&log, step.run));
    let output = std::fs::read(&log).unwrap_or_default();
    println!("\n== {} (in the background)\n{}== {line}", step.name, String::from_utf8_lossy(&output));
    line
}

fn timed(step: &Step, run: impl FnOnce() -> Result<Outcome, Failure>) -> Line {
    let start = Instant::now();
    let result = match run() {
        Ok(Outcome::Skipped(why)) if !skippable().any(|name| name == step.name) => {
            Err(Failure::new(format!("skipped, which ci/skips.txt does not allow: {why}")))
        }
        other => other,
    };
    Line { name: step.name, took: start.elapsed(), result }
}

fn summarise(lines: &[Line], start: Instant) -> Result<Outcome, Failure> {
    println!("\n== summary, after {:.0} s", start.elapsed().as_secs_f64());
    lines.iter().for_each(|line| println!("{line}"));
    let failed: Vec<&str> = lines.iter().filter(|line| line.result.is_err()).map(|line| line.name).collect();
    let skipped = lines.iter().filter(|line| matches!(line.result, Ok(Outcome::Skipped(_)))).count();
    println!(
        "steps: {} passed, {} failed, {skipped} skipped",
        lines.len() - failed.len() - skipped,
        failed.len()
    );
    match failed.is_empty() {
        true => Ok(Outcome::Passed),
        false => Err(Failure::new(format!("failed; to run again: cargo xtask test {}", failed.join(" ")))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: Step = Step::new("good", || Ok(Outcome::Passed));
    const BAD: Step = Step::new("bad", || Err(Failure::new("it broke")));

    #[test]
    fn a_failure_in_either_lane_fails_the_run_and_names_the_step() {
        assert_eq!(run_all(&[GOOD], &[GOOD]).unwrap(), Outcome::Passed);
        for (steps, background) in [([BAD, GOOD], [GOOD]), ([GOOD, GOOD], [BAD])] {
            assert!(run_all(&steps, &background).unwrap_err().to_string().ends_with("test bad"));
        }
    }

    #[test]
    fn steps_are_found_by_name() {
        assert!(run_named(&[&[GOOD], &[BAD]], &["good"]).is_ok());
        assert!(run_named(&[&[GOOD], &[BAD]], &["good", "bad"]).is_err());
        assert!(run_named(&[&[GOOD], &[BAD]], &["none"]).unwrap_err().to_string().ends_with("good bad"));
    }

    #[test]
    fn a_skip_fails_unless_it_is_listed() {
        let skip = || Ok(Outcome::Skipped("no data".into()));
        assert!(run_all(&[Step::new("clients", skip)], &[]).is_err());
        assert!(run_all(&[Step::new("tpch", skip)], &[]).is_ok());
        assert!(run_all(&[Step::new("tpch", BAD.run)], &[]).is_err());
    }
}
