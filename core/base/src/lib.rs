//! The words every other crate of the core speaks.
//!
//! Nothing here does I/O, reads a clock or draws entropy (L1, L2): this crate only names things. It holds the error
//! type with its SQLSTATE codes, ids and timestamps, the seeded generator and the one hash function, the task
//! machinery by which the core asks its driver for disk requests ([`task`], [`disk`]), the key-value traits at which
//! SQL meets the store ([`kv`]), and the hooks by which the simulator looks inside ([`sim_hooks`]).

pub mod buf;
pub mod codec;
pub mod disk;
pub mod error;
pub mod error_codes;
pub mod gauge;
pub mod governor;
pub mod hash;
pub mod ids;
pub mod jobs;
pub mod kv;
pub mod limits;
pub mod long_values;
pub mod prefetch;
pub mod resources;
pub mod rng;
pub mod sharding;
pub mod sim_hooks;
pub mod simd;
mod sync;
pub mod system_trees;
pub mod task;
pub mod time;

pub use buf::AlignedBuf;
pub use error::{Cause, Duty, Error, Result, SqlState, Subject, WARNING_PREFIX};
pub use governor::Governor;
pub use ids::{PageNo, PagePtr, TreeId, TxnId};
pub use sim_hooks::SimHooks;
pub use task::{BoxFuture, Cx};
pub use time::Timestamp;

// This crate has no code, and only fixes the features of dependencies.
#[cfg(not(target_arch = "wasm32"))]
use orrery_features as _;
