//! The simulator as a WASM module, which `wasm/js/testing.js` loads at its first use. It imports nothing, so nothing that it replays
//! can reach a file or the network.
//!
//! A seed must have the same trace here as natively (L2), although words are half as long. `cargo xtask test` runs both and compares.
#![allow(unsafe_code, reason = "an exported symbol needs `#[unsafe(no_mangle)]`")]

// Shared with the package's main module, so that values cross in the same way.
#[path = "../../../wasm/src/codec.rs"]
mod codec;
mod commands;

use orrery_sim::{SeedOptions, run_seed};
use std::cell::RefCell;

thread_local! {
    static STATE: RefCell<commands::State> = RefCell::default();
    static INPUT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static OUTPUT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Runs a seed; the hash of its trace, in which its outcome is the last line.
// SAFETY: no other symbol of this name is linked into the module.
#[unsafe(no_mangle)]
pub extern "C" fn orrery_trace_hash(seed: u64) -> u64 {
    run_seed(seed, &SeedOptions::default()).trace_hash
}

/// Space for a command of so many bytes.
// SAFETY: as above.
#[unsafe(no_mangle)]
pub extern "C" fn orrery_room(len: usize) -> *mut u8 {
    INPUT.with_borrow_mut(|input| {
        input.resize(len, 0);
        input.as_mut_ptr()
    })
}

/// Carries out the command in the first bytes of that space. A panic traps, and leaves its message as the answer.
// SAFETY: as above.
#[unsafe(no_mangle)]
pub extern "C" fn orrery_call(len: usize) {
    std::panic::set_hook(Box::new(|info| {
        OUTPUT.set(commands::refusal(&orrerydb::Error::internal(info.to_string())))
    }));
    OUTPUT.set(commands::refusal(&orrerydb::Error::internal("the simulator ran out of memory or stack")));
    let mut input = INPUT.take();
    input.truncate(len);
    OUTPUT.set(
        STATE.with_borrow_mut(|state| state.answer(&input)).unwrap_or_else(|error| commands::refusal(&error)),
    );
}

/// Where the answer is, until the next call.
// SAFETY: as above.
#[unsafe(no_mangle)]
pub extern "C" fn orrery_answer() -> *const u8 {
    OUTPUT.with_borrow(|output| output.as_ptr())
}
