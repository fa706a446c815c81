//! Users' types as catalog rows, and what keeps them from being dropped.

use super::alter::At;
use super::apply::Change;
use super::rewrite::validate;
use super::{TYPES, codec};
use crate::bind::Alter;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::Name;
use orrery_plan::Rule;
use orrery_types::SqlType;
use orrery_types::catalog::access::ObjectKind;
use orrery_types::catalog::{Table, UserType, UserTypeKind};
use orrery_types::names;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Change {
    /// Errors: 42710, 42P07.
    pub(super) fn create_type(&mut self, mut new: UserType) -> Result<()> {
        self.check_schema(&new.name)?;
        if self.catalog.is_taken(&new.name) {
            let message = format!("type \"{}\" already exists", new.name);
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, message));
        }
        new.id = self.new_object(ObjectKind::Type, &new.name)?;
        self.put_type(new)
    }

    /// Errors: 42704 when it is gone.
    pub(super) fn alter_type(&mut self, changed: UserType) -> Result<()> {
        let Some(old) = self.catalog.types.get(&changed.id).cloned() else {
            let message = format!("type \"{}\" does not exist", changed.name);
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, message));
        };
        // Values are kept with their labels, and without the names of their fields.
        let keeps_values = match (&old.kind, &changed.kind) {
            (UserTypeKind::Enum(before), UserTypeKind::Enum(now)) => {
                before.iter().all(|label| now.contains(label))
            }
            (UserTypeKind::Composite(before), UserTypeKind::Composite(now)) => {
                before.len() == now.len() && before.iter().zip(now).all(|(a, b)| (a.1, a.2) == (b.1, b.2))
            }
            _ => true,
        };
        let is_renamed = old.name != changed.name;
        if let Some(user) = self.user_of(&old, keeps_values).filter(|_| is_renamed || !keeps_values) {
            let shown = names::last(&old.name);
            let message = format!("cannot alter type \"{shown}\" because {user} uses it");
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        self.put_type(changed)
    }

    /// A domain that changes what it asks of values, or gives where none is given: the tables with columns of it are others then, and
    /// their rows are held against `checks`. Errors: 42704, 23514, 23502.
    pub(super) async fn alter_domain(
        &mut self,
        at: At<'_>,
        domain: UserType,
        columns: &[(Arc<Table>, Vec<usize>)],
        checks: &[String],
    ) -> Result<()> {
        self.alter_type(domain)?;
        for (table, ordinals) in columns {
            let table = Arc::new(self.current(table)?);
            for &ordinal in ordinals.iter().filter(|_| !checks.is_empty()) {
                for wanted in Alter::new(&self.catalog, &table).domain_checks(ordinal)? {
                    let Rule::Domain { constraint, .. } = &wanted.0 else { continue };
                    let is_null = constraint.is_none();
                    if !checks.iter().any(|it| Some(it) == constraint.as_ref() || is_null && it.is_empty()) {
                        continue;
                    }
                    let held = validate(at.cx, at.ctx, &table, &[], &[wanted]).await;
                    held.map_err(|error| match error.code() {
                        SqlState::CHECK_VIOLATION => is_violated(&table, ordinal, is_null),
                        _ => error,
                    })?;
                }
            }
            self.put_altered((*table).clone())?;
        }
        Ok(())
    }

    fn put_type(&mut self, ty: UserType) -> Result<()> {
        self.txn.put(TYPES, &ty.id.to_be_bytes(), &codec::encode_type(&ty))?;
        self.catalog.types.insert(ty.id, Arc::new(ty));
        Ok(())
    }

    /// Drops the views and columns with values of types about to go.
    pub(super) async fn drop_users(
        &mut self,
        at: At<'_>,
        types: &[Arc<UserType>],
        tables: &[Arc<Table>],
    ) -> Result<()> {
        let is_one = |ty: SqlType, domain: Option<u32>| types.iter().any(|it| it.is_of(ty, domain));
        let views = self.catalog.views.values().chain(self.catalog.materialized.values());
        let users = views.filter(|view| view.columns.iter().any(|column| is_one(column.ty, None)));
        let what: Vec<(u32, String)> = users.map(|view| (view.id, view.name.clone())).collect();
        let mut going = BTreeSet::from_iter(what.iter().map(|it| it.0));
        going.extend(self.dependents(&what, &going, true)?);
        self.remove_views(&going)?;
        let mut is_first = true;
        for table in tables.iter().filter(|table| !going.contains(&table.id.0)) {
            for (_, column) in table.visible().filter(|(_, column)| is_one(column.ty, column.domain)) {
                if !std::mem::take(&mut is_first) {
                    self.txn.begin_statement()?;
                }
                let table = Arc::new(self.current(table)?);
                let name = Name { text: column.name.clone(), at: 0 };
                self.drop_column(at, &table, &name, true, true).await?;
            }
        }
        Ok(())
    }

    /// Errors: 2BP01 when something is of one of them; with CASCADE, what is no column, view or function.
    pub(super) fn drop_types(&mut self, types: &[Arc<UserType>], domain: bool, cascade: bool) -> Result<()> {
        let word = if domain { "domain" } else { "type" };
        let going: Vec<(u32, &str)> = types.iter().map(|it| (it.id, it.name.as_str())).collect();
        self.drop_functions_of(word, &going, cascade)?;
        // They may be of each other.
        types.iter().for_each(|ty| drop(self.catalog.types.remove(&ty.id)));
        for ty in types {
            if let Some(user) = self.user_of(ty, false) {
                let message = format!("cannot drop type {} because other objects depend on it", ty.name);
                return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .with_detail(format!("{user} depends on {word} {}", ty.name))
                    .with_hint("Use DROP ... CASCADE to drop the dependent objects too."));
            }
            self.txn.delete(TYPES, &ty.id.to_be_bytes())?;
        }
        Ok(())
    }

    /// What is of this type, or, `by_name`, names it. Views are asked by their texts: a cast in one names the type.
    fn user_of(&self, ty: &UserType, by_name: bool) -> Option<String> {
        let is_it = |it: SqlType| !by_name && ty.is_of(it, None);
        let names_it = |text: &str| orrery_parse::has_name(text, names::last(&ty.name));
        for table in self.catalog.tables.values() {
            for (_, column) in table.visible() {
                let in_text =
                    [&column.default, &column.generated].into_iter().flatten().any(|it| names_it(it));
                if is_it(column.ty) || in_text || !by_name && column.domain == Some(ty.id) {
                    return Some(format!("column {} of table {}", column.name, table.name));
                }
            }
            let check = table.checks.iter().find(|it| names_it(&it.expression));
            if check.is_some()
                || table.indexes.iter().any(|it| it.predicate.as_ref().is_some_and(|it| names_it(it)))
            {
                return Some(format!("table {}", table.name));
            }
        }
        for view in self.catalog.views.values() {
            if names_it(&view.text) || view.columns.iter().any(|column| is_it(column.ty)) {
                return Some(format!("view {}", view.name));
            }
        }
        let uses = |other: &&Arc<UserType>| match &other.kind {
            UserTypeKind::Composite(fields) => {
                fields.iter().any(|(_, it, domain)| is_it(*it) || !by_name && *domain == Some(ty.id))
            }
            UserTypeKind::Domain(domain) => {
                let is_over = !by_name && domain.parent == Some(ty.id);
                is_it(domain.base) || is_over || domain.checks.iter().any(|it| names_it(&it.1))
            }
            UserTypeKind::Enum(_) => false,
        };
        let others = self.catalog.types.values().filter(|it| it.id != ty.id);
        others.into_iter().find(uses).map(|it| format!("type {}", it.name))
    }
}

fn is_violated(table: &Table, ordinal: usize, by_null: bool) -> Error {
    let (code, what) = match by_null {
        true => (SqlState::NOT_NULL_VIOLATION, "null values"),
        false => (SqlState::CHECK_VIOLATION, "values that violate the new constraint"),
    };
    let (column, table) = (&table.columns[ordinal].name, names::last(&table.name));
    Error::new(code, format!("column \"{column}\" of table \"{table}\" contains {what}"))
}
