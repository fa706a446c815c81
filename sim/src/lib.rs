//! Deterministic simulation: one seed gives a virtual disk, a clock, a scheduler, faults and a workload, and
//! the same run every time. See docs/internals/simulation.md.
//!
//! [`run_seed`] is the entry point: `orrery-sim`, `orrery sim` and the injected bugs' runner all go through it.

mod archive;
mod canary;
pub mod check;
pub mod cluster;
#[cfg(test)]
mod creation_tests;
pub mod disk;
mod entropy;
pub mod everything;
pub mod history;
pub mod injure;
pub mod knobs;
pub mod network;
mod objects;
pub mod output;
pub mod parallel;
mod raft;
pub mod replay_file;
pub mod report;
pub mod seed;
pub mod shards;
pub mod simulator;
pub mod trace;
pub mod workload;

pub use canary::canary_lives;
pub use knobs::Workload;
pub use output::Output;
pub use report::{SeedOutcome, SeedReport, rerun_command};
pub use seed::{SeedOptions, Trouble, run_seed};
