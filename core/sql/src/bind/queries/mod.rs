//! Queries: from their clauses to a logical plan.

pub(crate) mod common_tables;
pub(crate) mod declared;
mod duckdb;
pub(crate) mod files;
pub(crate) mod from;
pub(crate) mod from_functions;
mod gapfill;
pub(crate) mod group;
mod inspection;
pub(crate) mod locking;
mod qualifier;
pub(crate) mod query;
pub(crate) mod record;
pub(crate) mod recursive;
pub(crate) mod row_marks;
pub(crate) mod sampled;
pub(crate) mod scope;
pub(crate) mod select;
pub(crate) mod set_returning;
mod sort_keys;
mod tablefunc;
pub(crate) mod versions;
pub(crate) mod views;
