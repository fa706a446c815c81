//! `cargo xtask test`: the three tiers of checks. Each is a table of steps in its own file.
//!
//! | tier | command | needs | limit, cold on two cores |
//! |---|---|---|---|
//! | [`quick`] | `cargo xtask test` | Rust, a C compiler, git | 25 minutes |
//! | [`ci`] | `cargo xtask test --ci` | installs what it needs | 60 minutes with the first |
//! | [`full`] | `cargo xtask test --full [SLICE]` | the same | 40 minutes a slice |
//!
//! Counts are fixed, never seconds, so that a slow machine runs the same tests.

pub mod ci;
mod coverage;
mod full;
mod quick;
mod rotation;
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
        ["--rotation", day] => {
            let day = day.parse().map_err(|_| Failure::new(format!("{day} is not the number of a day")))?;
            println!("{}", serde_json::json!(rotation::slices_of(day)));
            Ok(Outcome::Passed)
        }
        ["--list"] => {
            for (title, steps) in TIERS {
                let names: Vec<&str> = steps.iter().map(|step| step.name).collect();
                println!("{title}: {}", names.join(" "));
            }
            Ok(Outcome::Passed)
        }
        ["--full", names @ ..] | names => run_named(&TIERS.map(|(_, steps)| steps), names),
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

    #[test]
    fn only_steps_are_listed_as_skippable() {
        for name in crate::step::skippable() {
            assert!(TIERS.iter().any(|(_, steps)| steps.iter().any(|step| step.name == name)), "{name}");
        }
    }
}
