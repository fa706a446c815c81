//! Whole runs: a seed always gives the same one, and it does enough to find something.

use orrery_sim::{SeedOptions, canary_lives, run_seed};

#[test]
fn a_seed_is_one_run() {
    for seed in 0..12 {
        let run = |keep_trace| run_seed(seed, &SeedOptions { keep_trace, ..SeedOptions::default() });
        let (one, other) = (run(true), run(false));
        assert_eq!(one.trace_hash, other.trace_hash, "seed {seed}");
        assert_eq!(one.reached, other.reached, "seed {seed}");
        assert!(!one.trace.is_empty() && other.trace.is_empty());
    }
}

/// What a seed is (docs/simulation.md): at least three sessions, 500 operations, a crash with a recovery.
#[test]
fn a_seed_works_crashes_and_recovers() {
    for seed in 100..120 {
        let report = run_seed(seed, &SeedOptions::default());
        assert_eq!(report.exit_code(), 0, "{report}");
        let refused = report.reached.contains_key("sim: damage refused");
        assert!(refused || report.operation_count() >= 500, "{report}");
        assert!(report.crash_count() >= 1, "{report}");
        assert!(refused || report.recovery_count() >= 1, "{report}");
        assert!(report.to_string().ends_with(&format!("rerun: orrery sim --seed {seed}")));
    }
}

/// A run that cannot fail says nothing.
#[test]
fn the_canary_dies() {
    assert!(!canary_lives());
}

/// These crash while a commit that holds an advisory lock is queued, which can tie the store into a reference cycle.
#[test]
fn a_run_frees_its_stores() {
    for seed in [20, 36, 42, 51] {
        let report = run_seed(seed, &SeedOptions::default());
        assert!(!report.reached.contains_key("sim: runs that leaked a store"), "{report}");
    }
}
