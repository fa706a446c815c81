//! The canary: runs with one wrong row, which the checkers must find.

use crate::report::SeedOutcome;
use crate::seed::{SeedOptions, run_seed};

/// Whether the checkers let a wrong row pass. If they do, whatever else they pass means nothing.
pub fn canary_lives() -> bool {
    let options = SeedOptions { canary: true, ..SeedOptions::default() };
    (0..3).all(|seed| run_seed(seed, &options).outcome == SeedOutcome::Pass)
}
