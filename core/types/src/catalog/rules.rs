//! The rules of CREATE RULE. Like triggers, they are stored in their relation's [`super::access::Security`].

use super::triggers::{Firing, Operation};
use super::{Catalog, Definition};

#[derive(Clone, Debug, PartialEq)]
pub struct RewriteRule {
    pub id: u32,
    pub name: String,
    pub operation: Operation,
    /// WHERE. Here and in the actions, the rows `old` and `new` go by those names.
    pub condition: Option<Definition>,
    pub is_instead: bool,
    pub actions: Vec<RuleAction>,
    pub firing: Firing,
    pub comment: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum RuleAction {
    /// A query, or a change of rows.
    Statement(Definition),
    Notify {
        channel: String,
        payload: String,
    },
}

impl RewriteRule {
    /// Whether the statement that fires it does not run at all.
    pub fn replaces_statement(&self) -> bool {
        self.is_instead && self.condition.is_none()
    }

    pub fn definitions(&self) -> impl Iterator<Item = &Definition> {
        self.condition.iter().chain(self.actions.iter().filter_map(|action| match action {
            RuleAction::Statement(definition) => Some(definition),
            RuleAction::Notify { .. } => None,
        }))
    }

    pub fn definitions_mut(&mut self) -> impl Iterator<Item = &mut Definition> {
        self.condition.iter_mut().chain(self.actions.iter_mut().filter_map(|action| match action {
            RuleAction::Statement(definition) => Some(definition),
            RuleAction::Notify { .. } => None,
        }))
    }
}

impl Catalog {
    /// The rules that an operation on a relation fires in the viewer's session, in the order of their names.
    pub fn rules_for(&self, relation: u32, operation: Operation) -> impl Iterator<Item = &RewriteRule> {
        let role = if self.viewer.is_replica { Firing::Replica } else { Firing::Origin };
        self.access.of(relation).rules.iter().filter(move |rule| {
            rule.operation == operation && (rule.firing == role || rule.firing == Firing::Always)
        })
    }

    /// All rules, each with its relation.
    pub fn rules(&self) -> impl Iterator<Item = (u32, &RewriteRule)> {
        let all = self
            .access
            .objects
            .iter()
            .flat_map(|(id, security)| security.rules.iter().map(|rule| (*id, rule)));
        all.filter(|(id, _)| self.relation_name(*id).is_some())
    }
}
