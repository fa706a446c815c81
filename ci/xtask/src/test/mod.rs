//! `cargo xtask test`: the three tiers of checks. Each is a table of steps in its own file.
//!
//! | tier | command | needs | limit, cold on two cores |
//! |---|---|---|---|
//! | [`quick`] | `cargo xtask test` | Rust, a C compiler, git | 20 minutes |
//! | [`ci`] | `cargo xtask test --ci` | installs what it needs | 45 minutes with the first |
//! | [`full`] | `cargo xtask test --full [SLICE]` | the same | 40 minutes a slice |
//!
//! Counts are fixed, never seconds, so that a slow machine runs the same tests.

pub mod ci;
mod coverage;
mod full;
mod quick;
mod suite;

use crate::command::{Failure, Outcome};
use crate::step::{Step, run_all, run_named};

/// Runs what the arguments after `test` ask for.
pub fn run(arguments: &[&str]) -> Result<Outcome, Failure> {
    match arguments {
        [] => run_all(quick::STEPS, &[]),
        ["--ci"] => {
            quick::build()?;
            run_all(ci::STEPS, ci::BACKGROUND_STEPS)
        }
        ["--full"] => run_all(full::SLICES, &[]),
        ["--full", names @ ..] => run_named(&[full::SLICES], names),
        ["--list"] => {
            for (title, steps) in TIERS {
                let names: Vec<&str> = steps.iter().map(|step| step.name).collect();
                println!("{title}: {}", names.join(" "));
            }
            Ok(Outcome::Passed)
        }
        names => run_named(&TIERS.map(|(_, steps)| steps), names),
    }
}

const TIERS: [(&str, &[Step]); 4] = [
    ("test", quick::STEPS),
    ("test --ci", ci::STEPS),
    ("test --ci, in the background", ci::BACKGROUND_STEPS),
    ("test --full", full::SLICES),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_names_are_unique() {
        let names: Vec<&str> =
            TIERS.iter().flat_map(|(_, steps)| steps.iter().map(|step| step.name)).collect();
        assert_eq!(names.len(), names.iter().collect::<std::collections::BTreeSet<_>>().len(), "{names:?}");
    }
}
