//! What the crate's property tests share.

use proptest::test_runner::{Config, RngSeed};

/// The same cases on every machine, and no files of failures.
pub(crate) fn config() -> Config {
    Config { cases: 128, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() }
}
