//! What keeps an eye on the worlds themselves: a world that never gives its thread back, and a canary: a world with a wrong row in it,
//! which the checkers must find.

use crate::knobs::Workload;
use crate::report::{SeedOutcome, SeedReport};
use crate::seed::{SeedOptions, run_seed};
use std::collections::BTreeMap;
use std::sync::mpsc::channel;
use std::time::Duration;

/// How long one world may take. From an endless loop in the core no scheduler of one thread comes back.
///
/// The clock is the wall's, so the slowest seed must end well within this on a slow and busy machine. A tuning world has real tables and
/// plans, and takes many times as long as the others.
fn patience(workload: Option<Workload>) -> Duration {
    Duration::from_secs(if workload == Some(Workload::Tuning) { 600 } else { 60 })
}

/// Runs a seed on a thread of its own, which is left behind if it never ends.
pub fn run_watched(seed: u64, options: &SeedOptions) -> SeedReport {
    let (sender, receiver) = channel();
    let its_options = options.clone();
    std::thread::spawn(move || {
        // Nobody listens any more when it took too long.
        drop(sender.send(run_seed(seed, &its_options)));
    });
    let patience = patience(options.workload);
    receiver.recv_timeout(patience).unwrap_or_else(|_| SeedReport {
        seed,
        trace_hash: 0,
        reached: BTreeMap::new(),
        outcome: SeedOutcome::Stuck(format!(
            "the world has not ended after {} s by the wall's clock",
            patience.as_secs()
        )),
        trace: Vec::new(),
        options: options.clone(),
    })
}

/// Whether the checkers let a wrong row pass: then what else they pass means nothing.
pub fn canary_lives() -> bool {
    let options = SeedOptions { canary: true, ..SeedOptions::default() };
    (0..3).all(|seed| run_watched(seed, &options).outcome == SeedOutcome::Pass)
}
