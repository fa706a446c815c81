//! CREATE, ALTER and DROP POLICY.

use crate::bind::access::Edit;
use crate::bind::stored::Place;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{Name, Objects, PolicyChange, PolicyClauses};
use orrery_types::catalog::access::{ObjectKind, Policy, Privileges, RoleId};
use orrery_types::catalog::{Table, is_temporary};
use std::sync::Arc;

impl Edit<'_> {
    /// Errors: 42501, 42P01, 42809, 42704, 42710, and those of the conditions.
    pub(super) fn policy(&mut self, name: &Name, table: &Name, change: &PolicyChange) -> Result<()> {
        let outcome =
            self.policy_table(table).and_then(|table| self.change_policy(&table, &name.text, change));
        outcome.or_else(|error| self.skip_if(matches!(change, PolicyChange::Drop { if_exists: true }), error))
    }

    fn policy_table(&self, name: &Name) -> Result<Arc<Table>> {
        let id = self.objects(&Objects::Named(ObjectKind::Table, vec![name.clone()]))?[0].id;
        self.catalog.require_owner(id)?;
        let table = self.catalog.table_by_id(id).filter(|_| !self.catalog.materialized.contains_key(&id));
        table.cloned().ok_or_else(|| {
            Error::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", name.text))
        })
    }

    fn change_policy(&mut self, table: &Arc<Table>, name: &str, change: &PolicyChange) -> Result<()> {
        let error = |code, name: &str, what| {
            Error::new(code, format!("policy \"{name}\" for table \"{}\" {what}", table.name))
        };
        let mut all = self.access.of(table.id.0).policies.clone();
        let mut take = || match all.iter().position(|it| it.name == name) {
            Some(place) => Ok(all.remove(place)),
            None => Err(error(SqlState::UNDEFINED_OBJECT, name, "does not exist")),
        };
        let new = match change {
            PolicyChange::Create { is_permissive, command, clauses } => {
                let blank = Policy {
                    id: self.new_id(),
                    name: name.to_owned(),
                    command: *command,
                    is_permissive: *is_permissive,
                    roles: vec![RoleId::PUBLIC],
                    using: None,
                    check: None,
                    depends: Vec::new(),
                };
                Some(self.with_clauses(table, blank, clauses)?)
            }
            PolicyChange::Alter(clauses) => Some(self.with_clauses(table, take()?, clauses)?),
            PolicyChange::Rename(to) => Some(Policy { name: to.text.clone(), ..take()? }),
            PolicyChange::Drop { .. } => take().map(|_| None)?,
        };
        if let Some(new) = new {
            match all.binary_search_by(|it| it.name.cmp(&new.name)) {
                Ok(_) => return Err(error(SqlState::DUPLICATE_OBJECT, &new.name, "already exists")),
                Err(place) => all.insert(place, new),
            }
        }
        self.access.update(table.id.0, |it| it.policies = all);
        Ok(())
    }

    fn with_clauses(
        &self,
        table: &Arc<Table>,
        mut policy: Policy,
        clauses: &PolicyClauses,
    ) -> Result<Policy> {
        let refuse = |message| Err(Error::new(SqlState::SYNTAX_ERROR, message));
        match policy.command {
            Some(Privileges::SELECT | Privileges::DELETE) if clauses.check.is_some() => {
                return refuse("WITH CHECK cannot be applied to SELECT or DELETE");
            }
            Some(Privileges::INSERT) if clauses.using.is_some() => {
                return refuse("only WITH CHECK expression allowed for INSERT");
            }
            _ => {}
        }
        if let Some(roles) = &clauses.roles {
            let roles = self.grantees(roles)?;
            policy.roles = if roles.contains(&RoleId::PUBLIC) { vec![RoleId::PUBLIC] } else { roles };
        }
        let mut context = self.context();
        (context.actor.is_checked, context.reading.defines) = (false, true);
        let binder = &mut context.binder();
        let mut depends = Vec::new();
        for (kept, given) in [(&mut policy.using, &clauses.using), (&mut policy.check, &clauses.check)] {
            if let Some((_, tree)) = given {
                binder.policy_condition(table, tree, false)?;
                *kept = Some(binder.resolve_expression(tree, Place::Policy(table))?);
            }
            depends.extend(
                kept.iter()
                    .flat_map(|it| if it.is_resolved() { it.objects() } else { policy.depends.clone() }),
            );
        }
        depends.sort();
        depends.dedup();
        let relations: Vec<&str> = depends.iter().filter_map(|id| self.catalog.relation_name(*id)).collect();
        if !is_temporary(&table.name) && relations.iter().any(|it| is_temporary(it)) {
            return Err(Error::unsupported("a policy that reads a temporary relation"));
        }
        Ok(Policy { depends, ..policy })
    }
}
