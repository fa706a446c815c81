//! Statements of several parts: changes in WITH, and what follows them.

use super::Statement;

/// A statement after changes in WITH.
#[derive(Clone, Debug)]
pub struct With {
    /// Those whose rows `main` reads, run before it, in order, each once; none sees what the others do but through RETURNING.
    pub before: Vec<Change>,
    /// What follows them.
    pub main: Statement,
    /// The others, run after it.
    pub after: Vec<Change>,
    /// Whether two of all these change one table, or one locks rows that another changes.
    pub shares_tables: bool,
    /// Set if rules have made the parts. Then each is a statement of its own, which sees what the earlier ones did.
    pub rewritten: Option<Rewritten>,
}

/// What the client is told of a statement that rules have rewritten.
#[derive(Clone, Copy, Debug)]
pub struct Rewritten {
    pub operation: orrery_types::catalog::triggers::Operation,
    /// The place in [`Statement::parts`] of the one whose rows are counted.
    pub counted: Option<usize>,
}

/// INSERT, UPDATE or DELETE in WITH, or a volatile query that is used twice.
#[derive(Clone, Debug)]
pub struct Change {
    /// Its name in WITH.
    pub name: String,
    /// The working table that RETURNING's rows go into.
    pub working: usize,
    pub statement: Statement,
}
