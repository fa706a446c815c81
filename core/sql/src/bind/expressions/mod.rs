//! Expressions: names to columns, calls to functions, types to types.

pub(crate) mod aggregates;
pub(crate) mod array;
pub(crate) mod bodies;
pub(crate) mod calls;
pub(crate) mod coerce;
pub(super) mod collations;
pub(crate) mod comparable;
pub(crate) mod composite;
pub(crate) mod domains;
pub(crate) mod enums;
pub(crate) mod expr;
mod extensions;
pub(crate) mod lists;
pub(crate) mod names;
pub(crate) mod overloads;
pub(crate) mod params;
pub(crate) mod plain_calls;
pub(crate) mod resolve;
pub(crate) mod rewritten;
pub(crate) mod row;
pub(crate) mod sequences;
pub(crate) mod session;
pub(crate) mod sizes;
pub(crate) mod subquery;
pub(crate) mod text_backed;
mod text_search;
pub(crate) mod window;
