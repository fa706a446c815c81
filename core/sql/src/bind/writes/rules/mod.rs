//! Rules. As in PostgreSQL, they rewrite a statement into several that run one after the other.
//!
//! - An action is joined with the *event's rows*: those that the statement would change, as `old` and `new`. For that the
//!   statement is bound once more inside the action, with its own user's rights. The rest of the action has those of the relation's owner.
//! - The statement keeps the rows that no conditional INSTEAD rule takes. An unconditional one leaves it none.
//! - An INSERT runs before its actions, and an UPDATE or a DELETE after them.

mod action;
mod rows;
mod sequence;

pub(crate) use action::{EVENT_ROWS, RuleEvent, returning_mut};
pub(crate) use sequence::RuleActions;

use super::DmlBinder;
use crate::bind::access::Actor;
use crate::bind::binder::Binder;
use crate::bind::logical::LogicalPlan;
use crate::bind::state::Level;
use crate::bind::system_columns::may_ask_for_keys;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{CommonTable, Name, Statement};
use orrery_types::catalog::rules::RewriteRule;
use orrery_types::catalog::triggers::Operation;
use orrery_types::catalog::{Catalog, Table};
use std::rc::Rc;
use std::sync::Arc;

/// How deep the actions of rules may fire other rules.
const DEPTH_MAX: usize = 16;

/// Why a change is bound.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Change,
    /// It ignores rules.
    Erase,
    /// Only its rows are wanted, for the action of a rule that names `old` or `new`, or not.
    EventRows {
        are_named: bool,
    },
}

/// A statement that fires rules, and the place where it is bound.
pub(crate) struct Origin {
    statement: Statement,
    /// The relation that has the rules.
    table: Arc<Table>,
    actor: Actor,
    views: Vec<u32>,
    /// Set if it is an action itself.
    event: Option<Rc<RuleEvent>>,
}

impl Origin {
    fn with(&self) -> &[CommonTable] {
        match &self.statement {
            Statement::Insert(insert) => &insert.with,
            Statement::Update(update) => &update.with,
            Statement::Delete(delete) => &delete.with,
            _ => &[],
        }
    }

    /// The relation that it names, and its alias.
    fn target(&self) -> (&Name, Option<&Name>) {
        match &self.statement {
            Statement::Insert(insert) => (&insert.table, insert.alias.as_ref()),
            Statement::Update(update) => (&update.table, update.alias.as_ref()),
            Statement::Delete(delete) => (&delete.table, delete.alias.as_ref()),
            _ => unreachable!("only INSERT, UPDATE and DELETE fire rules"),
        }
    }

    /// Binds a part of it from inside an action.
    fn bind<T>(&self, binder: &mut Binder<'_>, bind: impl FnOnce(&mut Binder<'_>) -> Result<T>) -> Result<T> {
        let of_action = std::mem::replace(&mut binder.shared.rule_event, self.event.clone());
        let bound = apart(binder, &self.actor, &self.views, bind);
        binder.shared.rule_event = of_action;
        bound
    }
}

/// Binds a text that sees nothing of the statement around it.
fn apart<T>(
    binder: &mut Binder<'_>,
    actor: &Actor,
    views: &[u32],
    bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
) -> Result<T> {
    bind(&mut Binder {
        actor,
        views,
        ctes: &mut Vec::new(),
        outer: &mut Vec::new(),
        hidden: &[],
        level: &mut Level::default(),
        targets: &mut Vec::new(),
        inlines_rows: false,
        ..binder.child()
    })
}

/// As in a view, the relations that a rule names are used with the owner's privileges, and `current_user` stays.
fn actor_in_rule(binder: &Binder<'_>, table: &Table) -> Actor {
    Actor { reader: binder.catalog.access.of(table.id.0).owner, ..binder.actor.clone() }
}

/// Errors: 0A000 if a foreign key's action would do this to a table with rules for it, which PostgreSQL fires there.
pub(crate) fn refuse_cascade(catalog: &Catalog, table: &Table, operation: Operation) -> Result<()> {
    match catalog.rules_for(table.id.0, operation).next() {
        Some(rule) => Err(Error::unsupported(format!(
            "a foreign key's action that fires rule \"{}\" on \"{}\"",
            rule.name, table.name
        ))),
        None => Ok(()),
    }
}

impl DmlBinder<'_, '_> {
    /// Errors: 0A000, as in PostgreSQL, if the relation has a rule for one of the operations.
    pub(super) fn refuse_rules(
        &self,
        table: &Table,
        operations: &[Operation],
        what: &str,
        at: u32,
    ) -> Result<()> {
        if operations.iter().any(|operation| self.catalog.rules_for(table.id.0, *operation).next().is_some())
        {
            return Err(Error::unsupported(format!("{what} on a relation with rules")).at(at));
        }
        Ok(())
    }

    /// Adds the actions of the rules that a statement fires. Errors: 42P17 for a rule that fires itself; 0A000.
    pub(super) fn with_rules(
        &mut self,
        mut plan: LogicalPlan,
        table: &Arc<Table>,
        operation: Operation,
        statement: impl FnOnce() -> Statement,
    ) -> Result<LogicalPlan> {
        let catalog = self.catalog;
        let rules: Vec<&RewriteRule> = catalog.rules_for(table.id.0, operation).collect();
        // A definition is rewritten when it runs.
        if rules.is_empty() || self.binder.reading.defines {
            return Ok(plan);
        }
        let origin = Rc::new(Origin {
            statement: statement(),
            table: table.clone(),
            actor: self.binder.actor.clone(),
            views: self.binder.views.to_vec(),
            event: self.binder.shared.rule_event.clone(),
        });
        let (&Name { at, .. }, _) = origin.target();
        if rules.iter().any(|rule| origin.views.contains(&rule.id)) {
            let message = format!("infinite recursion detected in rules for relation \"{}\"", table.name);
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        if origin.views.len() >= DEPTH_MAX {
            return Err(Error::new(
                SqlState::STATEMENT_TOO_COMPLEX,
                format!("rules are nested more than {DEPTH_MAX} deep"),
            ));
        }
        if plan.has_other_parts() {
            return Err(Error::unsupported("a data-modifying WITH together with rules").at(at));
        }
        let wants_returning = plan.fields().is_some() && rules.iter().any(|rule| rule.is_instead);
        let mut returning_count = 0;
        let mut all = RuleActions::new(operation, rules.iter().any(|rule| rule.replaces_statement()));
        for rule in rules {
            for stored in &rule.actions {
                // Rules that fire rules multiply, and each action is a plan.
                self.binder
                    .shared
                    .limits
                    .governor
                    .hold(size_of::<LogicalPlan>() * table.columns.len().max(16))?;
                let mut context = self.binder.part();
                context.shared.parameters.types.clone_from(&plan.param_types);
                context.shared.with.is_part = false;
                context.shared.keys.are_wanted |=
                    rule.definitions().any(|definition| may_ask_for_keys(definition.code()));
                context.reading = self.binder.reading;
                context.actor = actor_in_rule(self.binder, table);
                context.views = [&origin.views[..], &[rule.id]].concat();
                let bound =
                    action::bind_stored(&mut context.binder(), &origin, rule, stored, wants_returning);
                let (action, returns) = bound.map_err(|error| error.moved_to(None).at(at))?;
                returning_count += usize::from(returns);
                all.push(action, rule.is_instead);
            }
        }
        if wants_returning && returning_count != 1 {
            let verb = operation.name();
            let message = format!("cannot perform {verb} RETURNING on relation \"{}\"", table.name);
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint(format!(
                    "You need one unconditional ON {verb} DO INSTEAD rule with a RETURNING clause."
                ))
                .at(at));
        }
        all.attach_to(&mut plan);
        Ok(plan)
    }
}
