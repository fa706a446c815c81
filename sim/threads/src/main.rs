//! `orrery-threads [--runs N] [NAME]...`: the simulator has one thread, so the parts of the core where threads share memory without asking
//! it are run here, each small, in many orders of their steps (shuttle: sequentially consistent, as the orderings in these files ask for).
//!
//! - A model is right when it passes every order tried; a thread that waits for ever is found as a deadlock.
//! - Each model has wrong forms, which must be caught: that is how the models are checked.
//!
//! Exit status: 0 all is well, 1 something was found or a wrong form was not, 4 usage. A finding prints the schedule that has it again.

mod models;
mod parts;
mod sync;

use models::{MODELS, Model};
use orrery_base::{AlignedBuf, Error, Result, SimHooks, buggify, disk, governor, limits, time};
use parts::{mem, store, txn};
use shuttle::scheduler::{PctScheduler, RandomScheduler};
use shuttle::{Config, FailurePersistence, Runner};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

/// Orders tried of each model, unless the command line says otherwise.
const RUN_COUNT: usize = 20_000;
/// Of a wrong form: it is caught long before.
const WRONG_RUN_COUNT: usize = 20_000;
const SEED: u64 = 1;
/// Places at which a thread of lower priority gets its turn.
const CHANGE_COUNT: usize = 3;

fn main() -> ExitCode {
    let mut run_count = RUN_COUNT;
    let mut names = Vec::new();
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        let is_known = MODELS.iter().any(|model| model.name == word);
        match (word.as_str(), is_known) {
            ("--runs", _) => match words.next().and_then(|count| count.parse().ok()) {
                Some(count) => run_count = count,
                None => return usage(),
            },
            (_, true) => names.push(word),
            (_, false) => return usage(),
        }
    }
    let wanted =
        MODELS.iter().filter(|model| names.is_empty() || names.iter().any(|name| name == model.name));
    let failed = wanted.filter(|model| !holds(model, run_count)).count();
    ExitCode::from(u8::from(failed > 0))
}

fn usage() -> ExitCode {
    let names: Vec<&str> = MODELS.iter().map(|model| model.name).collect();
    eprintln!("usage: orrery-threads [--runs N] [{}]...", names.join("|"));
    ExitCode::from(4)
}

/// Runs a model, then its wrong forms.
fn holds(model: &Model, run_count: usize) -> bool {
    let is_right = passes(model, None, run_count);
    println!("{}: {run_count} orders, {}", model.name, if is_right { "all is well" } else { "WRONG" });
    // What a wrong form says when it is caught is no news.
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    let wrong_forms = model.wrong_forms.iter();
    let missed: Vec<&str> =
        wrong_forms.filter(|wrong| passes(model, Some(wrong), WRONG_RUN_COUNT)).copied().collect();
    std::panic::set_hook(hook);
    for wrong in &missed {
        println!("{}: NOT CAUGHT: {wrong}", model.name);
    }
    is_right && missed.is_empty()
}

/// Whether no order of so many is a finding. Half of them are drawn step by step; in the others a thread goes on until a few drawn places
/// (Burckhardt et al., "A randomized scheduler with probabilistic guarantees of finding bugs", 2010). They are the same in every run.
fn passes(model: &Model, wrong: Option<&'static str>, run_count: usize) -> bool {
    let run = model.run;
    let mut config = Config::new();
    config.silence_warnings = true;
    if wrong.is_some() {
        config.failure_persistence = FailurePersistence::None;
    }
    let by_priority = PctScheduler::new_from_seed(SEED, CHANGE_COUNT, run_count / 2);
    let by_step = RandomScheduler::new_from_seed(SEED, run_count / 2);
    let one = Runner::new(by_priority, config.clone());
    let other = Runner::new(by_step, config);
    catch_unwind(AssertUnwindSafe(|| {
        one.run(move || run(wrong));
        other.run(move || run(wrong));
    }))
    .is_ok()
}
