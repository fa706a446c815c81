//! Properties of keys, rows, `numeric` and JSON over generated values. The seed is fixed, so every run tries the same cases, and a
//! failure is shrunk to a small one.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod json;
mod keys;
mod numeric;
mod rows;
mod values;

use proptest::test_runner::{Config, RngSeed};

fn config() -> Config {
    Config { cases: 400, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() }
}
