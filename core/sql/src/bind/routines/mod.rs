//! Functions that are run instead of being inlined, procedures and DO: their calls, and the statements inside them.

pub(crate) mod aggregates;
mod calls;
mod host;
pub(crate) mod inlining;
mod operators;
mod procedures;
mod resolver;
mod validation;
mod variables;

pub use host::host_function;
pub(crate) use procedures::check_kind;
pub use resolver::RoutineResolver;
pub(crate) use validation::language;

use orrery_parse::Parsed;
use orrery_parse::ast::{self, Statement};
use orrery_types::catalog::{Function, Language};

/// Whether no call of a function can be inlined.
pub(crate) fn is_run(function: &Function) -> bool {
    let reads = |query: &ast::Query| query.with.iter().all(|it| it.change.is_none());
    let is_query = |all: Vec<Parsed>| matches!(&all[..], [one] if matches!(&*one.statement, Statement::Query(query) if reads(query)));
    function.language != Language::Sql
        || function.is_procedure
        || function.returns_void()
        || !function.settings.is_empty()
        || !parsed_body(function).map_or(true, is_query)
}

pub(crate) use orrery_parse::stored::body as parsed_body;
