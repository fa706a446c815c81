//! The interpreter of routines: PL/pgSQL, and SQL functions that are not inlined.
//!
//! It knows neither the binder nor the session. A [`Resolver`] gives it types and bound expressions, and a [`Host`] runs its statements.
//! An expression without a query in it is computed here, one value at a time (`scalar`).
//!
//! Invariant PLI1: whatever an [`Instance`] has bound is dropped when the catalog changes, also in the middle of a call.

mod control;
mod cursors;
mod direct;
mod errors;
mod fragments;
mod host;
mod instance;
mod integers;
mod jsonb_lookup;
mod query_loop;
mod results;
mod row_changes;
mod scalar;
mod statements;
mod variables;

pub use direct::Direct;
pub use host::{Host, Location, Output, QueryHandle, Resolver, RowSource, Statement};
pub use instance::Instance;
pub use row_changes::has_outdated_rows;
pub use variables::Type;
