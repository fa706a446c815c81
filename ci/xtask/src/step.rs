//! A table of steps: each runs with its time printed, all run even when one failed, and a summary closes the run.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::bindings::target_folder;
use crate::command::{Failure, Outcome, Program, cargo, is_ci};

/// One row of the step table.
pub struct Step {
    /// Shown in the output and the summary.
    pub name: &'static str,
    /// Runs only with `--full`.
    pub is_slow: bool,
    /// It needs tools that are not Rust's, or files that are not ours, which may not be had, in CI either: then it is skipped, and the summary says so.
    pub may_lack_tools: bool,
    /// What it does.
    pub run: fn() -> Result<Outcome, Failure>,
}

/// One line of the summary.
struct Line {
    name: &'static str,
    took: Duration,
    result: Result<Outcome, Failure>,
}

impl Line {
    /// What follows the step's output.
    fn closing(&self) -> String {
        match &self.result {
            Ok(Outcome::Passed) => format!("== {}: passed in {:.1} s", self.name, self.took.as_secs_f64()),
            Ok(Outcome::Skipped(why)) => format!("== {}: skipped: {why}", self.name),
            Err(failure) => format!("== {}: FAILED: {failure}", self.name),
        }
    }
}

/// How the last line begins that xtask prints when what it was asked for was skipped.
pub const SKIPPED: &str = "skipped: ";

/// Runs the quick steps in order; with `full`, then the slow ones, side by side.
pub fn run_all(steps: &[Step], full: bool) -> Result<Outcome, Failure> {
    let (slow, quick): (Vec<&Step>, Vec<&Step>) = steps.iter().partition(|step| step.is_slow);
    let mut lines: Vec<Line> = quick.into_iter().map(run_here).collect();
    if full {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        lines.extend(side_by_side(&slow, cores, run_apart));
    }
    summarise(&lines)
}

/// Runs the step of this name, quick or slow.
pub fn run_one(steps: &[Step], name: &str) -> Result<Outcome, Failure> {
    let Some(step) = steps.iter().find(|step| step.name == name) else {
        let names: Vec<&str> = steps.iter().map(|step| step.name).collect();
        return Err(Failure::new(format!("there is no step {name:?}, only {names:?}")));
    };
    verdict((step.run)(), step.may_lack_tools, is_ci())
}

fn run_here(step: &Step) -> Line {
    println!("\n== {}", step.name);
    let start = Instant::now();
    let result = verdict((step.run)(), step.may_lack_tools, is_ci());
    let line = Line { name: step.name, took: start.elapsed(), result };
    println!("{}", line.closing());
    line
}

/// Most slow steps keep one core busy. Each lane takes the next step when its last has ended.
fn side_by_side(steps: &[&Step], lanes: usize, run: fn(&Step) -> Line) -> Vec<Line> {
    let next = AtomicUsize::new(0);
    let lane = || -> Vec<Line> {
        std::iter::from_fn(|| steps.get(next.fetch_add(1, Ordering::Relaxed))).map(|step| run(step)).collect()
    };
    std::thread::scope(|scope| {
        let lanes: Vec<_> = (0..lanes).map(|_| scope.spawn(lane)).collect();
        lanes.into_iter().flat_map(|lane| lane.join().expect("a lane only waits for programs")).collect()
    })
}

/// Runs a step as a process of its own that writes to a file, so that its output stands in one piece.
fn run_apart(step: &Step) -> Line {
    let log = target_folder().join(format!("step-{}.log", step.name.replace([',', ' '], "-")));
    println!("\n== {}: started, writes {}", step.name, log.display());
    let start = Instant::now();
    // By cargo: the file of this program has been replaced by the build of the tests.
    let xtask = cargo(&["run", "-q", "--locked", "--bin", "xtask", "--", "test", step.name]);
    let ended = xtask.logged_to(&log).and_then(Program::run);
    let output = String::from_utf8_lossy(&std::fs::read(&log).unwrap_or_default()).into_owned();
    let skipped = output.lines().last().and_then(|last| last.strip_prefix(SKIPPED));
    let result = ended.map(|passed| skipped.map_or(passed, |why| Outcome::Skipped(why.into())));
    let line = Line { name: step.name, took: start.elapsed(), result };
    println!("\n== {}\n{output}{}", step.name, line.closing());
    line
}

fn verdict(result: Result<Outcome, Failure>, may_lack_tools: bool, is_ci: bool) -> Result<Outcome, Failure> {
    match result {
        Ok(Outcome::Skipped(why)) if is_ci && !may_lack_tools => {
            Err(Failure::new(format!("skipped, which CI does not allow: {why}")))
        }
        Err(failure) if failure.is_of_tools && may_lack_tools => Ok(Outcome::Skipped(failure.to_string())),
        other => other,
    }
}

fn summarise(lines: &[Line]) -> Result<Outcome, Failure> {
    println!("\n== summary");
    for line in lines {
        let verdict = match &line.result {
            Ok(Outcome::Passed) => "passed".to_string(),
            Ok(Outcome::Skipped(why)) => format!("skipped: {why}"),
            Err(failure) => format!("FAILED: {failure}"),
        };
        println!("{:<20} {:>7.1} s  {verdict}", line.name, line.took.as_secs_f64());
    }
    let total: Duration = lines.iter().map(|line| line.took).sum();
    let failed: Vec<&str> = lines.iter().filter(|line| line.result.is_err()).map(|line| line.name).collect();
    let skipped = lines.iter().filter(|line| matches!(line.result, Ok(Outcome::Skipped(_)))).count();
    let passed = lines.len() - failed.len() - skipped;
    println!(
        "{passed} passed, {skipped} skipped, {} failed; the steps took {:.1} s",
        failed.len(),
        total.as_secs_f64()
    );
    match failed.is_empty() {
        true => Ok(Outcome::Passed),
        false => Err(Failure::new(format!("failed: {}", failed.join(", ")))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pass() -> Result<Outcome, Failure> {
        Ok(Outcome::Passed)
    }

    fn fail() -> Result<Outcome, Failure> {
        Err(Failure::new("it broke"))
    }

    #[test]
    fn one_failure_fails_the_run_and_names_the_step() {
        let steps = [
            Step { name: "good", is_slow: false, may_lack_tools: false, run: pass },
            Step { name: "bad", is_slow: false, may_lack_tools: false, run: fail },
            Step { name: "slow", is_slow: true, may_lack_tools: false, run: fail },
        ];
        let failure = run_all(&steps, false).unwrap_err();
        assert_eq!(failure.to_string(), "failed: bad");
        assert_eq!(run_one(&steps, "slow").unwrap_err().to_string(), "it broke");
        assert!(run_one(&steps, "none").unwrap_err().to_string().ends_with(r#"["good", "bad", "slow"]"#));
        assert_eq!(run_all(&steps[..1], false).unwrap(), Outcome::Passed);
    }

    #[test]
    fn lanes_run_each_step_once() {
        let step = |name, run| Step { name, is_slow: true, may_lack_tools: false, run };
        let steps = [step("a", pass), step("b", fail), step("c", pass)];
        let lines = side_by_side(&steps.each_ref(), 2, run_here);
        let mut ran: Vec<_> = lines.iter().map(|line| (line.name, line.result.is_ok())).collect();
        ran.sort_unstable();
        assert_eq!(ran, [("a", true), ("b", false), ("c", true)]);
    }

    #[test]
    fn a_skip_is_a_failure_on_ci_only() {
        let skip = || Ok(Outcome::Skipped("no tool".into()));
        assert!(verdict(skip(), false, true).is_err());
        assert!(verdict(skip(), false, false).is_ok());
        assert!(verdict(skip(), true, true).is_ok());
        let lacks = || Err(Failure::new("no way there").of_tools());
        assert!(matches!(verdict(lacks(), true, true), Ok(Outcome::Skipped(_))));
        assert!(verdict(lacks(), false, true).is_err());
        assert!(verdict(fail(), true, true).is_err());
    }
}
