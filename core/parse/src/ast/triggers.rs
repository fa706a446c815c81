//! The syntax tree of statements about triggers.

use super::{Expr, Name};
use orrery_types::catalog::triggers::TriggerKind;

#[derive(Clone, Debug)]
pub enum TriggerChange {
    Create(Box<CreateTrigger>),
    Rename(Name),
    Comment(Option<String>),
    Drop { if_exists: bool },
}

#[derive(Clone, Debug)]
pub struct CreateTrigger {
    pub or_replace: bool,
    pub kind: TriggerKind,
    /// UPDATE OF
    pub columns: Vec<Name>,
    /// WHEN
    pub condition: Option<Expr>,
    pub function: Name,
}

impl TriggerChange {
    pub fn tag(&self) -> &'static str {
        match self {
            TriggerChange::Create(_) => "CREATE TRIGGER",
            TriggerChange::Rename(_) => "ALTER TRIGGER",
            TriggerChange::Comment(_) => "COMMENT",
            TriggerChange::Drop { .. } => "DROP TRIGGER",
        }
    }
}
