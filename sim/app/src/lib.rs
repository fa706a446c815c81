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
//! | `explain`, `timeline`, `coverage` | the report of a failure, and of a pass |
//! | `export` | a run as a script for PostgreSQL |
//! | `stage` | lets functions that block take turns, each on a thread |
//! | `gateway` | the sockets of drivers, and telling when their code has come to rest |

#![cfg_attr(
    target_family = "wasm",
    expect(dead_code, reason = "without sockets, drivers' runs are only replayed")
)]

mod coverage;
mod explain;
mod export;
#[cfg(not(target_family = "wasm"))]
mod gateway;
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

pub use coverage::Summary;
pub use options::Fault;
pub use replay::Replay;
pub use search::Failure;
#[cfg(not(target_family = "wasm"))]
pub use test::{Test, sleep};
pub use world::Table;

/// What the helpers of other languages are built on. No part of the interface.
#[doc(hidden)]
pub mod harness {
    #[cfg(not(target_family = "wasm"))]
    pub use crate::gateway::{Clients, Gateway};
    pub use crate::options::Options;
    pub use crate::run::{Ending, Problem, Run, Turn, Wake};
    pub use crate::script::split;
    pub use crate::search::{Next, Search};
    #[cfg(not(target_family = "wasm"))]
    pub use crate::stage::{STOPPED, Signal, Stage};
    pub use crate::world::Template;
}

/// The manual's Rust example.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/testing-your-application.md")]
struct Page;
