//! The syntax tree of statements about rules.

use super::{Expr, Name, Statement};
use orrery_types::catalog::triggers::Operation;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub enum RuleChange {
    Create(Arc<CreateRule>),
    Rename(Name),
    Comment(Option<String>),
    Drop { if_exists: bool },
}

#[derive(Debug)]
pub struct CreateRule {
    pub or_replace: bool,
    pub operation: Operation,
    pub condition: Option<Expr>,
    pub is_instead: bool,
    /// Queries, changes of rows and NOTIFY.
    pub actions: Vec<Statement>,
}

impl RuleChange {
    pub fn tag(&self) -> &'static str {
        match self {
            RuleChange::Create(_) => "CREATE RULE",
            RuleChange::Rename(_) => "ALTER RULE",
            RuleChange::Comment(_) => "COMMENT",
            RuleChange::Drop { .. } => "DROP RULE",
        }
    }
}
