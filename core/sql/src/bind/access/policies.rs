//! CREATE, ALTER and DROP POLICY, and what the names in a policy's text mean.

use crate::bind::access::Edit;
use crate::bind::binder::BindContext;
use crate::bind::state::Shared;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{Name, Objects, PolicyChange, PolicyClauses};
use orrery_types::catalog::access::{ObjectKind, Policy, Privileges, RoleId};
use orrery_types::catalog::{Catalog, Table, full_name, is_temporary};
use orrery_types::{SqlType, names};
use std::sync::Arc;

/// What the names of a condition mean, in order. While that stays the same, so does the condition.
pub(crate) struct Meaning {
    /// Relations and functions.
    objects: Vec<u32>,
    /// Columns: table and ordinal, if they are a table's, and type.
    columns: Vec<(Option<(u32, usize)>, SqlType)>,
    /// Where the columns' names stand.
    places: Vec<u32>,
}

impl Meaning {
    pub(crate) fn is_same(&self, other: &Meaning) -> bool {
        self.objects == other.objects && self.columns == other.columns
    }

    /// Its text with the new names of the columns that were renamed between two catalogs.
    pub(crate) fn with_renamed_columns(&self, text: &str, then: &Catalog, now: &Catalog) -> Result<String> {
        orrery_parse::replace_names(text, |at| {
            let (table, ordinal) = self.columns[self.places.iter().position(|it| *it == at)?].0?;
            let [old, new] = [then, now].map(|it| Some(&it.table_by_id(table)?.columns.get(ordinal)?.name));
            new.filter(|_| old != new).map(|it| names::quoted(it))
        })
    }

    /// Errors: those of binding.
    pub(crate) fn of(catalog: &Catalog, table: &Arc<Table>, policy: u32, text: &str) -> Result<Meaning> {
        let Shared { statement, resolved, rights, .. } = read(catalog, table, policy, text)?;
        let columns = rights.named.iter().map(|it| &statement.columns[it.0]);
        Ok(Meaning {
            places: rights.named.iter().map(|it| it.1).collect(),
            objects: resolved.in_from.iter().flatten().map(|it| it.id).collect(),
            columns: columns
                .map(|it| (it.origin.map(|(table, at)| (statement.tables[table].id.0, at)), it.ty))
                .collect(),
        })
    }
}

/// A policy's condition with their schemas at the names of all that is not in `public`. Errors: those of binding.
pub fn qualified_condition(catalog: &Catalog, table: &Arc<Table>, policy: u32, text: &str) -> Result<String> {
    let found = read(catalog, table, policy, text)?.resolved.in_from.unwrap_or_default();
    orrery_parse::replace_names(text, |at| {
        let object = catalog.object(found.iter().find(|it| it.at == at && !it.is_qualified)?.id)?;
        names::schema_of(object.name).map(|_| full_name(catalog, object.name))
    })
}

fn read(catalog: &Catalog, table: &Arc<Table>, policy: u32, text: &str) -> Result<Shared> {
    let mut context = BindContext::unchecked(catalog);
    (context.shared.resolved.columns, context.shared.resolved.in_from) = (Some(Vec::new()), Some(Vec::new()));
    context.reading.defines = true;
    context.views.push(policy);
    context.binder().policy_condition(table, &orrery_parse::expression(text)?)?;
    Ok(context.shared)
}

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
            if let Some((text, tree)) = given {
                binder.policy_condition(table, tree)?;
                *kept = Some(text.clone());
            } else if let Some(text) = kept {
                depends.extend(Meaning::of(self.catalog, table, policy.id, text)?.objects);
            }
        }
        depends.extend(binder.shared.resolved.relations.iter().map(|it| it.0));
        depends.sort();
        depends.dedup();
        let relations: Vec<&str> = depends.iter().filter_map(|id| self.catalog.relation_name(*id)).collect();
        // The text alone would not tell which is meant.
        if relations
            .iter()
            .any(|one| relations.iter().any(|other| one != other && names::last(one) == names::last(other)))
        {
            return Err(Error::unsupported("a policy that reads two relations of one name"));
        }
        if !is_temporary(&table.name) && relations.iter().any(|it| is_temporary(it)) {
            return Err(Error::unsupported("a policy that reads a temporary relation"));
        }
        Ok(Policy { depends, ..policy })
    }
}
