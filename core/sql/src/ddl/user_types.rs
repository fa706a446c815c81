//! Users' types as catalog rows.

use super::alter::At;
use super::change::Change;
use super::rewrite::validate;
use super::{TYPES, codec};
use crate::bind::Alter;
use crate::system::collations::{INDEX_KEY, rules};
use orrery_base::{Error, Result, SqlState};
use orrery_plan::Rule;
use orrery_types::SqlType;
use orrery_types::catalog::access::ObjectKind;
use orrery_types::catalog::declared::COLLATIONS;
use orrery_types::catalog::locale::TextRules;
use orrery_types::catalog::{
    Catalog, CatalogFormat, Column, Definition, Node, Table, Use, UserType, UserTypeKind, ValueType,
};
use orrery_types::names;
use orrery_types::text_backed::{Span, TextBacked, UserSpan};
use std::sync::Arc;

impl Change {
    /// Errors: 42710, 42P07, 55000.
    pub(super) fn create_type(&mut self, mut new: UserType) -> Result<()> {
        if let UserTypeKind::Domain(domain) = &mut new.kind
            && let Some(name) = &domain.collation
            && let Err(refusal) = self.catalog.format.require(CatalogFormat::V12, "a collation of a domain")
        {
            if rules(&self.catalog, name)? != TextRules::default() {
                return Err(refusal);
            }
            // Earlier releases took a collation that changes nothing there, and did not keep it.
            domain.collation = None;
        }
        new.id = self.new_type_id(&new.name)?;
        self.put_type(new)
    }

    fn new_type_id(&mut self, name: &str) -> Result<u32> {
        self.check_schema(name)?;
        if self.catalog.is_taken(name) {
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, format!("type \"{name}\" already exists")));
        }
        self.new_object(ObjectKind::Type, name)
    }

    /// A range type and its multirange. Errors: 42710, 54000, 55000.
    pub(super) fn create_range(&mut self, name: String, multirange: String, element: SqlType) -> Result<()> {
        self.catalog.format.require_v4("a range type")?;
        let id = self.new_type_id(&name)?;
        let too_many = || {
            Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                "this database has made too many objects for a new range type",
            )
        };
        let span = Span::User(UserSpan::new(id, element).ok_or_else(too_many)?);
        self.put_type(UserType { id, name, kind: UserTypeKind::Backed(TextBacked::Range(span)) })?;
        self.create_type(UserType {
            id: 0,
            name: multirange,
            kind: UserTypeKind::Backed(TextBacked::Multirange(span)),
        })
    }

    /// An older member of the cluster could not read a row that names a newer built-in type, and would ignore a collation. Errors: 55000.
    pub(super) fn check_new_types(&self) -> Result<()> {
        if self.catalog.format < CatalogFormat::V12 {
            for id in self.txn.redefined() {
                super::recent_functions::check(&self.catalog, id)?;
            }
        }
        let Err(refusal) = self.catalog.format.require(CatalogFormat::V12, "this type or collation") else {
            return Ok(());
        };
        let (catalog, mut used) = (&self.catalog, Vec::new());
        let is_format_3 = catalog.format < CatalogFormat::V4;
        for id in self.txn.redefined() {
            let has_language = |it: &Column| {
                it.declared.collation.as_ref().is_some_and(|name| COLLATIONS.iter().all(|it| it.0 != name))
                    || it.generated.as_ref().is_some_and(|it| it.code().contains(INDEX_KEY))
            };
            if is_format_3
                && (catalog.table_by_id(id).is_some_and(|it| it.columns.iter().any(has_language))
                    || has_nested_type(catalog, id))
            {
                return Err(refusal);
            }
            let materialized = catalog.materialized.get(&id).map(|view| &view.query);
            let queries = catalog.view_by_id(id).map(|view| &view.query).into_iter().chain(materialized);
            let bodies = catalog.functions.get(&id).map(|function| &function.body);
            if queries.chain(bodies).any(orrery_parse::has_duckdb_forms) {
                catalog.format.require(CatalogFormat::V10, "QUALIFY or median in a definition")?;
            }
            used.extend(catalog.table_by_id(id).iter().flat_map(|it| &it.columns).map(Column::assigned));
            used.extend(catalog.view_by_id(id).iter().flat_map(|it| &it.columns).map(|it| it.ty));
            if let Some(function) = catalog.functions.get(&id) {
                used.extend(
                    function
                        .parameters
                        .iter()
                        .map(|it| it.ty)
                        .chain([function.result])
                        .filter_map(|it| it.plain()),
                );
            }
            match catalog.types.get(&id).map(|it| &it.kind) {
                Some(UserTypeKind::Composite(fields)) => used.extend(fields.iter().map(|it| it.1)),
                Some(UserTypeKind::Domain(domain)) => used.push(domain.base),
                _ => {}
            }
        }
        let is_new = |ty: &SqlType| matches!(ty.element().unwrap_or(*ty), SqlType::TextBacked(own) if own.needs_format_12() || is_format_3 && own.needs_format_4());
        if used.iter().any(|ty| {
            ty.named_objects().is_some() && catalog.format < CatalogFormat::V10
                || is_new(ty)
                || matches!(ty, SqlType::Typmod(typmod) if typmod.is_array())
        }) {
            Err(refusal)
        } else {
            Ok(())
        }
    }

    /// Stored rows of a table's type do not follow changes of its columns. This also keeps a table from containing itself. Errors: 0A000.
    pub(super) fn check_row_types(&self) -> Result<()> {
        let catalog = &self.catalog;
        for id in self.txn.redefined() {
            let Some(table) = catalog.table_by_id(id).and(self.before.table_by_id(id)) else { continue };
            if catalog.row_fields(id) == self.before.row_fields(id) {
                continue;
            }
            let is_row = |ty: SqlType| ty.element().unwrap_or(ty) == SqlType::Record(id);
            let holds_rows = |node: &Node| match node {
                Node::Column(of, _) => catalog.row_fields(*of).iter().any(|it| is_row(it.1)),
                _ => catalog.domains(node.object()).iter().any(|it| is_row(it.base)),
            };
            if let Some(user) = self.dependents(&Node::Object(id)).into_iter().find(holds_rows) {
                let message = format!(
                    "cannot alter table \"{}\" because {} uses its row type",
                    names::last(&table.name),
                    catalog.describe_node(&user)
                );
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
        }
        Ok(())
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

/// Whether an object declares an array of a domain, or stores rows of a table's type.
fn has_nested_type(catalog: &Catalog, id: u32) -> bool {
    if let Some(function) = catalog.functions.get(&id) {
        let mut types = function.parameters.iter().map(|it| it.ty).chain([function.result]);
        return types.any(|it| matches!(it, ValueType::Domain(ty, id) if catalog.is_array_of_domain(ty, id)));
    }
    let is_row = |ty: SqlType| matches!(ty.element().unwrap_or(ty), SqlType::Record(of) if catalog.table_by_id(of).is_some());
    let is_stored = catalog.table_by_id(id).is_some() || catalog.types.contains_key(&id);
    catalog.domains(id).iter().any(|it| is_row(it.base))
        || is_stored
            && catalog
                .row_fields(id)
                .iter()
                .any(|it| is_row(it.1) || it.2.is_some_and(|id| catalog.is_array_of_domain(it.1, id)))
}
