//! Synthetic workloads from a seed: a schema with primary keys only, rows with skew and correlation, an endless stream of
//! statements with daily and weekly patterns, a drift, and the indexes that the stream wants (docs/guides/workloads.md).
//!
//! Invariants:
//! 1. Schema, seed and scale decide every byte, on every platform: all draws are integers.
//! 2. A row is a function of its number. So tables can agree with each other, and statements with tables, while nothing is kept.
//! 3. No statement of a stream fails when all before it ran, with or without the drift and the indexes.
//!
//! It runs nothing, and knows no engine.
//!
//! ```
//! use orrery_workload::{Schema, Workload};
//!
//! let workload = Workload::new(Schema::Shop, 7, 0.1)?;
//! let orders = workload.table("orders").expect("a shop has orders");
//! assert_eq!(workload.rows(orders).count(), 5_000);
//! for statement in workload.statements().take(3) {
//!     println!("{}: {}", statement.template, statement.text);
//! }
//! # Ok::<(), orrery_base::Error>(())
//! ```

mod calendar;
mod data;
mod draws;
mod schemas;
mod script;
mod stream;
mod value;
mod workload;

pub use calendar::START;
pub use data::Table;
pub use schemas::Schema;
pub use script::{Part, copy_line};
pub use stream::{Statement, Statements};
pub use value::Value;
pub use workload::Workload;
