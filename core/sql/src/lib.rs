//! What SQL means: the binder, schema changes, the system catalog, EXPLAIN, ANALYZE and COPY, over the key-value traits of `orrery_base::kv`.
//! The dialect is PostgreSQL's. This crate knows no page, no log, no file and no session: `orrery-engine` wires it.
//!
//! Life of a SELECT:
//!
//! 1. [`orrery_parse::statements`] makes a syntax tree of the text.
//! 2. [`bind::bind`] resolves names and types under one catalog, with a position for every error: `Binder::query` takes WITH, set operations
//!    and LIMIT, `Binder::select` the clauses, `ExprBinder::expr` the expressions. That gives a [`orrery_plan::logical::Query`].
//! 3. [`orrery_plan::optimize::plan`] turns subqueries into joins (`unnest::statement`), moves conditions down (`rules::push_down`), prices
//!    candidates (`Planner::paths`) and writes the cheapest as a [`orrery_plan::Plan`] (`Planner::emit_output`), which the engine keeps.
//! 4. `orrery_exec::Query::open` begins a run, and each `Query::next` pulls a batch through the operators, which compute with
//!    [`orrery_expr::eval::evaluate`]. A plan of few rows runs as a [`orrery_exec::row::RowPlan`] instead.

pub mod analyze;
pub mod binary;
pub mod bind;
pub mod candidates;
pub mod copy;
pub mod ddl;
pub mod explain;
pub mod system;

pub use bind::maintain;
