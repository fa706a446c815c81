//! Reads stored definitions ([`Definition`]) and the SQL that system relations are written in.
//!
//! In both, a function that is called by name is built in, whatever users have defined since.

use super::parser::{self, Dialect};
use super::{Parsed, ast, statements_in};
use orrery_base::Result;
use orrery_types::catalog::Definition;

fn dialect(definition: &Definition, resolved: Dialect) -> Dialect {
    if definition.is_resolved() { resolved } else { Dialect::User }
}

/// A default, a check, an index expression or a policy's condition, to be bound.
pub fn expression(definition: &Definition) -> Result<ast::Expr> {
    parser::expression(definition.code(), dialect(definition, Dialect::Stored))
}

/// A view's query or a function's body, to be bound.
pub fn statements(definition: &Definition) -> Result<Vec<Parsed>> {
    statements_in(definition.code(), dialect(definition, Dialect::Stored), None)
}

/// As [`expression`], with its implicit casts, to be printed.
pub fn annotated_expression(definition: &Definition) -> Result<ast::Expr> {
    parser::expression(definition.code(), dialect(definition, Dialect::Annotated))
}

/// As [`statements`], with their implicit casts, to be printed.
pub fn annotated_statements(definition: &Definition) -> Result<Vec<Parsed>> {
    statements_in(definition.code(), dialect(definition, Dialect::Annotated), None)
}

/// SQL that is part of the system.
pub fn system_statements(text: &str) -> Result<Vec<Parsed>> {
    statements_in(text, Dialect::Stored, None)
}

/// Whether a built-in function, a keyword or an alias of this name stands in a definition.
pub fn has_name(definition: &Definition, name: &str) -> bool {
    super::has_name_in(definition.code(), definition.is_resolved(), name)
}

/// The statements of a function's body.
pub fn body(function: &orrery_types::catalog::Function) -> Result<Vec<Parsed>> {
    if function.is_built_in() { system_statements(function.body.code()) } else { statements(&function.body) }
}
