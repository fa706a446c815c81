//! Tests an application's transactions under deterministic simulation. See docs/guides/testing-your-application.md.
//!
//! Rust tests use [`Test`] and [`Replay`]. The layers below them, from the lowest:
//!
//! | module | job |
//! |---|---|
//! | `host` | one node or three on the simulator's disks, clock and network |
//! | `world` | applies the steps of a `script` to it, and records what each gave. A replay needs no more |
//! | `run` | one run of the user's functions: chooses whose statement is next, and the faults |
//! | `search`, `shrink` | which runs are made: seeds, the determinism check, smaller failures |
//! | `explain`, `timeline` | the report |
//! | `stage` | lets functions that block take turns, each on a thread |

mod explain;
mod host;
mod options;
mod replay;
mod run;
mod script;
mod search;
mod shrink;
#[cfg(not(target_family = "wasm"))]
mod stage;
#[cfg(not(target_family = "wasm"))]
mod test;
mod timeline;
mod world;

pub use options::Fault;
pub use replay::Replay;
pub use search::{Failure, Summary};
#[cfg(not(target_family = "wasm"))]
pub use test::{Test, sleep};
pub use world::Table;

/// What the helpers of other languages are built on. No part of the interface.
#[doc(hidden)]
pub mod harness {
    pub use crate::options::Options;
    pub use crate::run::{Ending, Problem, Run, Turn, Wake};
    pub use crate::script::split;
    pub use crate::search::{Next, Search};
    #[cfg(not(target_family = "wasm"))]
    pub use crate::stage::{STOPPED, Stage};
}

/// The manual's Rust example.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/testing-your-application.md")]
struct Page;
