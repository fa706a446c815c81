//! Users' types: enums, domains and composite types; what a name means, what a cast to one does, and how enums compare.
//!
//! The values of an enum are its labels' texts, which are equal as texts are. Their order is the catalog's, so the binder writes it
//! into the plan: what is compared or sorted is a label's place.

use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::ddl::is_taken;
use crate::bind::queries::scope::{Scope, ScopeColumn, Source};
use crate::bind::stored::Place;
use crate::ddl::Ddl;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::extensions::Members;
use orrery_parse::ast::{self, Name, NewType, TypeName};
use orrery_types::catalog::{Check, Column, Definition, Domain, UserType, UserTypeKind};
use orrery_types::datum::Datum;
use orrery_types::text_backed::{Span, TextBacked, UserSpan};
use orrery_types::{SqlType, names};
use std::rc::Rc;
use std::sync::Arc;

/// What a type's name means.
pub(crate) struct Meant {
    pub(crate) ty: SqlType,
    /// Of a domain, which.
    pub(crate) domain: Option<Arc<UserType>>,
}

pub(crate) fn undefined(name: &Name) -> Error {
    let message = format!("type \"{}\" does not exist", name.text);
    Error::new(SqlState::UNDEFINED_OBJECT, message).at(name.at)
}

impl DdlBinder<'_, '_> {
    /// Errors: 42710, 42704, 42701, and those of a domain's expressions.
    pub(crate) fn create_type(&mut self, create: &ast::CreateType) -> Result<Ddl> {
        let ast::CreateType { name, kind } = create;
        let name = &self.names.new_name(name)?;
        if is_taken(self.catalog, &name.text) {
            let message = format!("type \"{}\" already exists", name.text);
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, message));
        }
        let kind = match kind {
            NewType::Range { subtype, multirange, is_in_byte_order } => {
                return self.create_range(name, subtype, multirange.as_ref(), *is_in_byte_order);
            }
            NewType::Enum(labels) => {
                let mut seen = std::collections::BTreeSet::new();
                for label in labels {
                    check_label(label)?;
                    if !seen.insert(label) {
                        let constraint = "pg_enum_typid_label_index";
                        let message =
                            format!("duplicate key value violates unique constraint \"{constraint}\"");
                        return Err(Error::new(SqlState::UNIQUE_VIOLATION, message));
                    }
                }
                UserTypeKind::Enum(labels.clone())
            }
            NewType::Composite(fields) => UserTypeKind::Composite(self.new_fields(fields)?),
            NewType::Domain { base, default, not_null, checks, collation } => {
                let Meant { ty, domain } = self.names.meant(base)?;
                if domain.as_ref().is_some_and(|it| self.catalog.is_array_of_domain(ty, it.id)) {
                    return Err(Error::unsupported("a domain over an array of a domain").at(name.at));
                }
                let mut new = Domain {
                    collation: crate::system::collations::of_new_domain(
                        self.catalog,
                        collation.as_deref(),
                        ty,
                        domain.as_ref().map(|parent| parent.id),
                    )?,
                    base: ty,
                    parent: domain.map(|it| it.id),
                    not_null: *not_null,
                    default: None,
                    checks: Vec::new(),
                };
                self.refuse_row_type(ty, name.at)?;
                new.default = match default {
                    Some(default) => Some(self.domain_default(&name.text, ty, default)?),
                    // The one of then: what becomes of the other domain's does not matter.
                    None => new.parent.and_then(|id| self.catalog.domains(id).pop()?.default.clone()),
                };
                for check in checks {
                    self.add_domain_check(&name.text, &mut new, check)?;
                }
                UserTypeKind::Domain(new)
            }
        };
        Ok(Ddl::CreateType(UserType { id: 0, name: name.text.clone(), kind }))
    }

    fn create_range(
        &self,
        name: &Name,
        subtype: &TypeName,
        multirange: Option<&Name>,
        is_in_byte_order: bool,
    ) -> Result<Ddl> {
        let Meant { ty, domain } = self.names.meant(subtype)?;
        let element = ty.base();
        if domain.is_some() || UserSpan::new(0, element).is_none() {
            return Err(Error::unsupported("a range type with this subtype").at(name.at));
        }
        if element == SqlType::Text && !is_in_byte_order && self.catalog.locale.rules.language.is_some() {
            return Err(Error::unsupported("a range of texts in a language's order")
                .with_hint("Add collation = \"C\" to compare its bounds by bytes.")
                .at(name.at));
        }
        let (prefix, own) = (names::prefix_of(&name.text), names::last(&name.text));
        let multirange = match multirange {
            Some(given) => self.names.new_name(given)?.text,
            None if own.contains("range") => {
                format!("{prefix}{}", names::cut(&own.replacen("range", "multirange", 1), 63))
            }
            None => format!("{prefix}{}_multirange", names::cut(own, 52)),
        };
        Ok(Ddl::CreateRange { name: name.text.clone(), multirange, element })
    }

    /// Errors: 2BP01 for an object that goes only with its extension or its range type.
    pub(crate) fn refuse_part(&self, id: u32) -> Result<()> {
        let whole = match (self.catalog.extension_of(id), self.catalog.types.get(&id).map(|it| &it.kind)) {
            (Some(extension), _) => format!("extension {}", extension.name),
            (_, Some(UserTypeKind::Backed(TextBacked::Multirange(Span::User(span))))) => {
                self.catalog.described(span.id())
            }
            _ => return Ok(()),
        };
        let message = format!("cannot drop {} because {whole} requires it", self.catalog.described(id));
        Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message))
    }

    fn new_fields(&self, fields: &[(Name, TypeName)]) -> Result<Vec<(String, SqlType, Option<u32>)>> {
        let mut new: Vec<(String, SqlType, Option<u32>)> = Vec::with_capacity(fields.len());
        for (name, ty) in fields {
            if new.iter().any(|it| it.0 == name.text) {
                let message = format!("column \"{}\" specified more than once", name.text);
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, message));
            }
            let Meant { ty, domain } = self.names.meant(ty)?;
            self.refuse_row_type(ty, name.at)?;
            new.push((name.text.clone(), ty, domain.map(|it| it.id)));
        }
        Ok(new)
    }

    /// Errors: 0A000 for a type whose values cannot be stored.
    pub(crate) fn refuse_row_type(&self, ty: SqlType, at: u32) -> Result<()> {
        match ty.element().unwrap_or(ty) {
            SqlType::TextBacked(TextBacked::Cstring) => Err(Error::new(
                SqlState::INVALID_TABLE_DEFINITION,
                "a column cannot have the pseudo-type cstring",
            )
            .at(at)),
            _ if ty.is_vector() => Err(Error::unsupported(format!("column of type {}", ty.name())).at(at)),
            SqlType::Record(id)
                if self
                    .catalog
                    .table_by_id(id)
                    .is_some_and(|it| !orrery_types::catalog::is_temporary(&it.name)) =>
            {
                Ok(())
            }
            SqlType::Record(id) if !self.catalog.types.contains_key(&id) => Err(Error::unsupported(
                "column of type record, or of the row type of a view or temporary table",
            )
            .at(at)),
            _ => Ok(()),
        }
    }

    /// A domain's DEFAULT as it is kept.
    pub(crate) fn domain_default(
        &mut self,
        name: &str,
        base: SqlType,
        (_, tree): &(String, ast::Expr),
    ) -> Result<Definition> {
        self.default(&Column::new(names::last(name), base), tree)
    }

    /// Adds a CHECK to a domain; its name. Errors: 42710, and those of the condition.
    pub(crate) fn add_domain_check(
        &mut self,
        name: &str,
        domain: &mut Domain,
        check: &ast::DomainCheck,
    ) -> Result<String> {
        let value = Expr::Literal { value: Datum::Null, ty: domain.base.layout() };
        self.binder.domain_check(domain, &check.expr, &value)?;
        let taken = |it: &str| domain.checks.iter().any(|known| known.name == it);
        let (own, message) = (names::last(name), "already exists");
        let given = match &check.name {
            Some(given) if taken(&given.text) => {
                let message = format!("constraint \"{}\" for domain \"{own}\" {message}", given.text);
                return Err(Error::new(SqlState::DUPLICATE_OBJECT, message));
            }
            Some(given) => given.text.clone(),
            None => crate::bind::free_name(own, &[], "check", taken),
        };
        let expression = self.binder.resolve_expression(&check.expr, Place::Domain(domain.base))?;
        domain.checks.push(Check::new(given.clone(), expression));
        Ok(given)
    }

    /// Errors: 42704, 42809.
    pub(crate) fn drop_types(
        &mut self,
        names: &[Name],
        if_exists: bool,
        domain: bool,
        cascade: bool,
    ) -> Result<Ddl> {
        let mut types: Vec<Arc<UserType>> = Vec::new();
        let mut notice = None;
        for name in names {
            match self.catalog.user_type(&self.names.stored(&name.text)) {
                Some(found) if domain && !matches!(found.kind, UserTypeKind::Domain(_)) => {
                    let message = format!("\"{}\" is not a domain", name.text);
                    return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                Some(found) => types.push(found.clone()),
                None if if_exists => {
                    notice = Some(format!("type \"{}\" does not exist, skipping", name.text));
                }
                None => return Err(undefined(&Name { at: 0, ..name.clone() })),
            }
        }
        types.iter().try_for_each(|it| self.refuse_part(it.id))?;
        Ok(match notice {
            Some(notice) if types.is_empty() => Ddl::Nothing(notice),
            _ => Ddl::DropTypes { types, domain, cascade },
        })
    }
}

pub(crate) fn check_label(label: &str) -> Result<()> {
    if label.len() <= 63 {
        return Ok(());
    }
    let message = format!("invalid enum label \"{label}\"");
    Err(Error::new(SqlState::INVALID_NAME, message).with_detail("Labels must be 63 bytes or less."))
}

/// A scope in which a domain's value is called `value`.
pub(crate) fn value_scope(id: usize, ty: SqlType) -> Rc<Scope> {
    let column =
        ScopeColumn { table: None, name: Rc::from("value"), id, ty, merged: false, source: Source::NAMED };
    Rc::new(Scope { columns: vec![column], ..Scope::default() })
}
