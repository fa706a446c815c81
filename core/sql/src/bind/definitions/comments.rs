//! COMMENT ON: what is meant.

use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::schemas::schema_to_change;
use crate::bind::queries::scope::no_table;
use crate::bind::system::system_view;
use crate::ddl::Ddl;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions;
use orrery_parse::ast::{self, Name};
use orrery_types::catalog::{Commented, CommentedPart, UserTypeKind};
use orrery_types::names;

impl DdlBinder<'_, '_> {
    /// Errors: 42P01, 42703, 42704, 3F000; 42809 for what is of another kind; 0A000 for the system's own.
    pub(crate) fn comment(&mut self, comment: &ast::Comment) -> Result<Ddl> {
        let ast::Comment { on, text } = comment;
        let whole = |object| Commented { object, part: CommentedPart::Whole };
        let on = match on {
            ast::Commented::Table(name) => {
                let found = self.catalog.table(&self.commented(name)?).map(|it| it.id.0);
                let found = found.filter(|id| !self.catalog.materialized.contains_key(id));
                whole(found.ok_or_else(|| wrong_kind(name, "a table"))?)
            }
            ast::Commented::View(name) => {
                let found = self.catalog.view(&self.commented(name)?).map(|it| it.id);
                whole(found.ok_or_else(|| wrong_kind(name, "a view"))?)
            }
            ast::Commented::Sequence(name) => {
                let found = self.catalog.sequence(&self.commented(name)?).map(|it| it.id);
                whole(found.ok_or_else(|| wrong_kind(name, "a sequence"))?)
            }
            ast::Commented::Index(name) => {
                let stored = self.commented(name)?;
                let mut tables = self.catalog.tables.values();
                let owner = tables.find(|table| {
                    table.primary_key_name.as_ref() == Some(&stored)
                        || table.index_names().any(|it| *it == stored)
                });
                let owner = owner.ok_or_else(|| wrong_kind(name, "an index"))?;
                Commented { object: owner.id.0, part: CommentedPart::Index(stored) }
            }
            ast::Commented::Publication(name) => whole(self.catalog.publication(&name.text)?.id),
            ast::Commented::Text(kind, name) => whole(self.names.text_object(*kind, name)?.id),
            ast::Commented::Type(name) => whole(self.commented_type(name, false)?),
            ast::Commented::Domain(name) => whole(self.commented_type(name, true)?),
            ast::Commented::Schema(name) if name.text == "public" => whole(0),
            ast::Commented::Schema(name) => whole(schema_to_change(self.catalog, name)?),
            ast::Commented::Column { of, column } => self.commented_column(of, column)?,
            ast::Commented::Constraint { name, table, of_domain: false } => {
                self.commented_constraint(name, table)?
            }
            ast::Commented::Constraint { name, table: domain, of_domain: true } => {
                let object = self.commented_type(domain, true)?;
                if !self
                    .catalog
                    .domains(object)
                    .pop()
                    .is_some_and(|it| it.checks.iter().any(|it| it.name == name.text))
                {
                    let domain = names::last(&domain.text);
                    let message = format!("constraint \"{}\" for domain {domain} does not exist", name.text);
                    return Err(Error::new(SqlState::UNDEFINED_OBJECT, message));
                }
                Commented { object, part: CommentedPart::Constraint(name.text.clone()) }
            }
            ast::Commented::Policy { name, table } => self.commented_policy(name, table)?,
            ast::Commented::Cast(types) => whole(self.named_cast(types)?.id),
            ast::Commented::Function(function) => self.commented_function(function)?,
            ast::Commented::MaterializedView(name) => {
                let found = self.catalog.table(&self.commented(name)?).map(|it| it.id.0);
                let found = found.filter(|id| self.catalog.materialized.contains_key(id));
                whole(found.ok_or_else(|| wrong_kind(name, "a materialized view"))?)
            }
        };
        Ok(Ddl::Comment(on, text.clone()))
    }

    /// The stored name of a relation. Errors: 42P01; 0A000 for one of the system's.
    fn commented(&self, name: &Name) -> Result<String> {
        if system_view(name).is_some() || self.names.catalog_view(name)?.is_some() {
            return Err(Error::unsupported("COMMENT ON a relation of the system").at(name.at));
        }
        let stored = self.names.stored(&name.text);
        if self.catalog.is_taken(&stored) && self.catalog.user_type(&stored).is_none() {
            return Ok(stored.into_owned());
        }
        Err(no_table(&Name { text: name.text.clone(), at: 0 }))
    }

    fn commented_type(&self, name: &Name, domain: bool) -> Result<u32> {
        match self.catalog.user_type(&self.names.stored(&name.text)) {
            Some(found) if domain && !matches!(found.kind, UserTypeKind::Domain(_)) => {
                Err(wrong_kind(name, "a domain"))
            }
            Some(found) => Ok(found.id),
            None if orrery_parse::expression(&format!("NULL::{}", names::last(&name.text)))
                .is_ok_and(|it| matches!(it.kind, ast::ExprKind::Cast { .. }))
                || self.catalog.is_taken(&self.names.stored(&name.text)) =>
            {
                Err(Error::unsupported("COMMENT ON TYPE of a type that no CREATE TYPE made").at(name.at))
            }
            None => {
                let message = format!("type \"{}\" does not exist", name.text);
                Err(Error::new(SqlState::UNDEFINED_OBJECT, message))
            }
        }
    }

    fn commented_column(&self, of: &Name, column: &Name) -> Result<Commented> {
        let missing = |relation: &str| {
            let relation = names::last(relation);
            let message = format!("column \"{}\" of relation \"{relation}\" does not exist", column.text);
            Error::new(SqlState::UNDEFINED_COLUMN, message)
        };
        let on = |object, ordinal: Option<usize>| {
            let ordinal = ordinal.ok_or_else(|| missing(&of.text))?;
            Ok(Commented { object, part: CommentedPart::Column(ordinal) })
        };
        if let Some(ty) = self.catalog.user_type(&self.names.stored(&of.text))
            && let UserTypeKind::Composite(fields) = &ty.kind
        {
            return on(ty.id, fields.iter().position(|it| it.0 == column.text));
        }
        let stored = self.commented(of)?;
        if let Some(table) = self.catalog.table(&stored) {
            return on(table.id.0, table.column(&column.text));
        }
        if let Some(view) = self.catalog.view(&stored) {
            return on(view.id, view.columns.iter().position(|it| it.name == column.text));
        }
        let is_sequence = self.catalog.sequence(&stored).is_some();
        let message = format!("cannot set comment on relation \"{}\"", names::last(&of.text));
        let detail = if is_sequence {
            "This operation is not supported for sequences."
        } else {
            "This operation is not supported for indexes."
        };
        Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).with_detail(detail))
    }

    /// A user's function, or one that is built in. Errors: 42883, 42725.
    fn commented_function(&mut self, function: &ast::FunctionName) -> Result<Commented> {
        let unknown = match self.names.function_to_change(function) {
            Ok(found) => return Ok(Commented { object: found.id, part: CommentedPart::Whole }),
            Err(error) => error,
        };
        let name = names::last(&function.name.text);
        let is_known = !functions::scalars(name).is_empty()
            || !functions::aggregates(name).is_empty()
            || functions::sets::is_set_function(name);
        if !is_known || matches!(function.kind, ast::RoutineKind::Procedure | ast::RoutineKind::Operator) {
            return Err(unknown);
        }
        let mut types = Vec::new();
        for arg in function.args.iter().flatten() {
            types.push(self.catalog.shown_type(self.names.value_type(&arg.ty)?));
        }
        let part = CommentedPart::Function(format!("{name}({})", types.join(",")));
        Ok(Commented { object: 0, part })
    }

    fn commented_policy(&self, name: &Name, of: &Name) -> Result<Commented> {
        let table = self.catalog.table(&self.commented(of)?);
        let found = table.and_then(|table| {
            let policies = &self.catalog.access.of(table.id.0).policies;
            let policy = policies.iter().find(|policy| policy.name == name.text)?;
            Some(Commented { object: table.id.0, part: CommentedPart::Policy(policy.id) })
        });
        found.ok_or_else(|| {
            let message =
                format!("policy \"{}\" for table \"{}\" does not exist", name.text, names::last(&of.text));
            Error::new(SqlState::UNDEFINED_OBJECT, message)
        })
    }

    fn commented_constraint(&self, name: &Name, of: &Name) -> Result<Commented> {
        let stored = self.commented(of)?;
        let missing = || {
            let table = names::last(&of.text);
            let message = format!("constraint \"{}\" for table \"{table}\" does not exist", name.text);
            Error::new(SqlState::UNDEFINED_OBJECT, message)
        };
        let table = self.catalog.table(&stored).ok_or_else(missing)?;
        let of_column = || super::not_null::name_of(table, super::not_null::named(table, &name.text)?);
        let stored =
            table.constraint_named(&name.text).map(str::to_owned).or_else(of_column).ok_or_else(missing)?;
        Ok(Commented { object: table.id.0, part: CommentedPart::Constraint(stored) })
    }
}

fn wrong_kind(name: &Name, kind: &str) -> Error {
    let message = format!("\"{}\" is not {kind}", names::last(&name.text));
    Error::new(SqlState::WRONG_OBJECT_TYPE, message)
}
