//! CREATE, ALTER and DROP RULE.

use super::Edit;
use crate::bind::binder::BindContext;
use crate::bind::stored::Place;
use crate::bind::writes::rules::{RuleEvent, returning_mut};
use crate::bind::writes::triggers::relation_as_table;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{ChannelCommand, CreateRule, Name, Objects, RuleChange, Statement};
use orrery_types::catalog::access::{ObjectKind, RoleId};
use orrery_types::catalog::rules::{RewriteRule, RuleAction};
use orrery_types::catalog::triggers::Firing;
use orrery_types::catalog::{Table, is_temporary};
use std::sync::Arc;

impl<'c> Edit<'c> {
    pub(super) fn rule(&mut self, name: &Name, relation: &Name, change: &RuleChange) -> Result<()> {
        let outcome = self.change_rule(&name.text, relation, change);
        outcome.or_else(|error| self.skip_if(matches!(change, RuleChange::Drop { if_exists: true }), error))
    }

    fn change_rule(&mut self, name: &str, relation: &Name, change: &RuleChange) -> Result<()> {
        let id = self.objects(&Objects::Named(ObjectKind::Table, vec![relation.clone()]))?[0].id;
        let Some(table) = relation_as_table(self.catalog, id) else {
            return Err(Error::new(
                SqlState::WRONG_OBJECT_TYPE,
                format!("relation \"{}\" cannot have rules", relation.text),
            )
            .at(relation.at));
        };
        if self.catalog.materialized.contains_key(&id) || table.is_hypertable() {
            return Err(Error::unsupported("a rule on a materialized view or a hypertable").at(relation.at));
        }
        self.catalog.require_owner(id)?;
        let error = |code, name: &str, what| {
            Error::new(code, format!("rule \"{name}\" for relation \"{}\" {what}", table.name))
        };
        let mut all = self.access.of(id).rules.clone();
        let replaces = !matches!(change, RuleChange::Create(create) if !create.or_replace);
        let old = all.iter().position(|rule| replaces && rule.name == name).map(|place| all.remove(place));
        let new = match (change, old) {
            (RuleChange::Create(create), old) => Some(self.new_rule(&table, name, create, old)?),
            (_, None) => return Err(error(SqlState::UNDEFINED_OBJECT, name, "does not exist")),
            (RuleChange::Rename(to), Some(old)) => Some(RewriteRule { name: to.text.clone(), ..old }),
            (RuleChange::Comment(text), Some(old)) => {
                Some(RewriteRule { comment: text.clone().filter(|text| !text.is_empty()), ..old })
            }
            (RuleChange::Drop { .. }, _) => None,
        };
        if let Some(new) = new {
            if new.name == "_RETURN" {
                return Err(error(
                    SqlState::INVALID_OBJECT_DEFINITION,
                    &new.name,
                    "must be a rule ON SELECT",
                ));
            }
            match all.binary_search_by(|rule| rule.name.cmp(&new.name)) {
                Ok(_) => return Err(error(SqlState::DUPLICATE_OBJECT, &new.name, "already exists")),
                Err(place) => all.insert(place, new),
            }
        }
        self.redefined = vec![id];
        self.access.update(id, |security| security.rules = all);
        Ok(())
    }

    fn new_rule(
        &mut self,
        table: &Arc<Table>,
        name: &str,
        create: &CreateRule,
        old: Option<RewriteRule>,
    ) -> Result<RewriteRule> {
        let condition = create
            .condition
            .as_ref()
            .map(|tree| {
                let mut context = self.rule_context();
                let mut binder = context.binder();
                binder.check_rule_condition(table, create.operation, tree)?;
                binder.resolve_expression(tree, Place::Rule(table, create.operation))
            })
            .transpose()?;
        let rule = RewriteRule {
            id: old.as_ref().map_or_else(|| self.new_id(), |old| old.id),
            name: name.to_owned(),
            operation: create.operation,
            condition,
            is_instead: create.is_instead,
            actions: create
                .actions
                .iter()
                .map(|action| self.rule_action(table, create, action))
                .collect::<Result<_>>()?,
            firing: old.as_ref().map_or(Firing::Origin, |old| old.firing),
            comment: old.and_then(|old| old.comment),
        };
        let uses_temporary = rule
            .definitions()
            .flat_map(|definition| definition.objects())
            .any(|id| self.catalog.name_by_id(id).is_some_and(is_temporary));
        if uses_temporary && !is_temporary(&table.name) {
            return Err(Error::unsupported("a temporary object in the rule of a permanent relation"));
        }
        Ok(rule)
    }

    /// Privileges are checked when the rule fires. A dump grants them after it has created the rule.
    fn rule_context(&self) -> BindContext<'c> {
        let mut context = self.context();
        context.actor.is_checked = false;
        context.actor.reader = RoleId::BUILT_IN;
        context.reading.defines = true;
        context.reading.is_validation = true;
        context.shared.keys.are_wanted = true;
        context
    }

    fn rule_action(&self, table: &Arc<Table>, create: &CreateRule, action: &Statement) -> Result<RuleAction> {
        let invalid = |message: &str| Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        if let Statement::Channel(ChannelCommand::Notify { channel, payload }) = action {
            if create.condition.is_some() {
                return invalid(
                    "rules with WHERE conditions can only have SELECT, INSERT, UPDATE, or DELETE actions",
                );
            }
            return Ok(RuleAction::Notify { channel: channel.clone(), payload: payload.clone() });
        }
        let copy = |action: &Statement| {
            action.copy_of_rows().ok_or_else(|| Error::unsupported("this statement in a rule"))
        };
        let event = || RuleEvent::of_new_rule(table, create.operation);
        let plan = event().bind(&mut self.rule_context().binder(), copy(action)?)?;
        let mut action = copy(action)?;
        if let Some((_, types)) = plan.fields().filter(|_| returning_mut(&mut action).is_some()) {
            if !create.is_instead || create.condition.is_some() {
                return Err(Error::unsupported("RETURNING in a rule that is conditional or not INSTEAD"));
            }
            if !types
                .iter()
                .map(|returned| returned.ty.base())
                .eq(table.visible().map(|(_, column)| column.ty.base()))
            {
                return invalid("RETURNING list does not match the columns of the rule's relation");
            }
        }
        let mut context = self.rule_context();
        let binder = context.binder();
        let definition = binder.resolve_statements(vec![action], &|numbered, recorder| {
            let mut context = binder.recording(recorder);
            context.shared.keys.are_wanted = true;
            event().bind(&mut context.binder(), copy(numbered)?).map(drop)
        })?;
        Ok(RuleAction::Statement(definition))
    }
}
