//! The synchronization primitives of the standard library. `sim/threads` compiles the files that import them
//! from here a second time, over a scheduler that explores thread interleavings.

pub use orrery_base::task::lock;
pub use std::sync::{Arc, Mutex, atomic};
