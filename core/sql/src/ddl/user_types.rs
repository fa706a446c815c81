//! Users' types as catalog rows.

use super::alter::At;
use super::change::Change;
use super::rewrite::validate;
use super::{TYPES, codec};
use crate::bind::Alter;
use orrery_base::{Error, Result, SqlState};
use orrery_plan::Rule;
use orrery_types::catalog::access::ObjectKind;
use orrery_types::catalog::{Definition, Node, Table, Use, UserType, UserTypeKind};
use orrery_types::names;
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
        // Changes that stored values can follow are made by `rewrite_type`.
        let keeps_values = match (&old.kind, &changed.kind) {
            (UserTypeKind::Enum(before), UserTypeKind::Enum(now)) => {
                before.iter().all(|label| now.contains(label))
            }
            (UserTypeKind::Composite(before), UserTypeKind::Composite(now)) => {
                before.len() == now.len() && before.iter().zip(now).all(|(a, b)| (a.1, a.2) == (b.1, b.2))
            }
            _ => true,
        };
        if !keeps_values && let Some(user) = self.user_of(&old, &changed) {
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

    pub(super) fn put_type(&mut self, ty: UserType) -> Result<()> {
        self.txn.put(TYPES, &ty.id.to_be_bytes(), &codec::encode_type(&ty))?;
        self.catalog.types.insert(ty.id, Arc::new(ty));
        Ok(())
    }

    /// What holds values of the type, or names them.
    fn user_of(&self, ty: &UserType, changed: &UserType) -> Option<String> {
        let lost = match (&ty.kind, &changed.kind) {
            (UserTypeKind::Enum(before), UserTypeKind::Enum(now)) => {
                before.iter().find(|it| !now.contains(it))
            }
            _ => None,
        };
        let holds = |definition: &Definition| {
            lost.is_some_and(|label| {
                definition.is_resolved() && definition.code().contains(&label.replace('\'', "''"))
            }) || definition.uses().any(|it| matches!(it, Use::Attribute { of, .. } if of == ty.id))
        };
        // A function whose signature has the type holds none.
        let is_user = |node: &Node| match self.catalog.functions.get(&node.object()) {
            Some(function) => {
                function.parameters.iter().flat_map(|it| &it.default).chain([&function.body]).any(holds)
            }
            None => node.object() != ty.id,
        };
        let user = self.dependents(&Node::Object(ty.id)).into_iter().find(is_user)?;
        Some(self.catalog.describe_node(&user))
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
