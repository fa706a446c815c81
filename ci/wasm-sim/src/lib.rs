//! The simulator as a WASM module: a seed must have the same trace there as natively (L2), although words are half as long and no file,
//! clock or thread is near. `cargo xtask test` runs both and compares.
#![allow(unsafe_code, reason = "an exported symbol needs `#[unsafe(no_mangle)]`")]

use orrery_sim::{SeedOptions, run_seed};

/// Runs a seed; the hash of its trace, in which its outcome is the last line.
// SAFETY: no other symbol of this name is linked into the module.
#[unsafe(no_mangle)]
pub extern "C" fn orrery_trace_hash(seed: u64) -> u64 {
    run_seed(seed, &SeedOptions::default()).trace_hash
}
