//! Types and functions, in dependency order. A function whose body is a string is created without checking
//! it, so it can precede the tables that it reads, whose defaults and checks may call it.

use super::Script;
use super::syntax::{self, list, literal, name, path, type_name};
use orrery_base::Result;
use orrery_parse::calls_function;
use orrery_sql::bind::reads_relations;
use orrery_sql::system::function_definition;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Function, UserType, UserTypeKind, ValueType};
use std::sync::Arc;

enum Made<'c> {
    Type(&'c UserType),
    Function(&'c Arc<Function>),
}

impl Made<'_> {
    fn id(&self) -> u32 {
        match self {
            Made::Type(ty) => ty.id,
            Made::Function(function) => function.id,
        }
    }

    /// The ids of the types that it is made of.
    fn types(&self) -> Vec<u32> {
        let of = |ty: SqlType| match ty.element().unwrap_or(ty) {
            SqlType::Enum(id) | SqlType::Record(id) => Some(id),
            _ => None,
        };
        match self {
            Made::Type(ty) => match &ty.kind {
                UserTypeKind::Enum(_) => Vec::new(),
                UserTypeKind::Composite(fields) => fields.iter().filter_map(|it| it.2.or(of(it.1))).collect(),
                UserTypeKind::Domain(domain) => domain.parent.or(of(domain.base)).into_iter().collect(),
            },
            Made::Function(function) => {
                let all = function.parameters.iter().map(|it| it.ty).chain([function.result]);
                let named = |ty: ValueType| match ty {
                    ValueType::Domain(_, id) => Some(id),
                    ValueType::Plain(ty) => of(ty),
                    ValueType::Pseudo(_) => None,
                };
                all.filter_map(named).collect()
            }
        }
    }

    /// The texts in it that are looked at when it is made.
    fn texts(&self) -> Vec<&str> {
        match self {
            Made::Type(ty) => match &ty.kind {
                UserTypeKind::Domain(domain) => {
                    domain.checks.iter().map(|it| it.1.as_str()).chain(domain.default.as_deref()).collect()
                }
                _ => Vec::new(),
            },
            Made::Function(function) => {
                let defaults = function.parameters.iter().filter_map(|it| it.default.as_deref());
                defaults.chain(function.is_standard.then_some(function.body.as_str())).collect()
            }
        }
    }

    fn needs(&self, other: &Made<'_>) -> bool {
        let calls = |function: &Function| {
            let own = orrery_types::names::last(&function.name);
            self.texts().into_iter().any(|text| calls_function(text, own))
        };
        other.id() != self.id()
            && (self.types().contains(&other.id()) || matches!(other, Made::Function(it) if calls(it)))
    }
}

impl Script<'_> {
    /// Errors: what binding a function's text gives.
    pub(super) fn types_and_functions(&mut self) -> Result<()> {
        let catalog = self.catalog;
        let mut open: Vec<Made<'_>> = catalog.types.values().map(|it| Made::Type(it)).collect();
        for function in catalog.functions.values() {
            let takes_rows =
                Made::Function(function).types().iter().any(|id| !catalog.types.contains_key(id));
            match takes_rows || function.is_standard && reads_relations(catalog, function)? {
                true => self.late.push(function.clone()),
                false => open.push(Made::Function(function)),
            }
        }
        open.sort_by_key(Made::id);
        if !catalog.functions.is_empty() {
            self.out.before.push("SET check_function_bodies = off".to_owned());
        }
        while !open.is_empty() {
            let is_ready = |it: &Made<'_>| !open.iter().any(|other| it.needs(other));
            match open.remove(open.iter().position(is_ready).unwrap_or(0)) {
                Made::Type(ty) => {
                    self.made.insert(ty.name.clone());
                    self.out.before.push(type_statement(catalog, ty));
                    self.out.before.extend(without_default(catalog, ty));
                }
                Made::Function(function) => self.out.before.push(function_statement(catalog, function)),
            }
        }
        Ok(())
    }
}

pub(super) fn function_statement(catalog: &Catalog, function: &Function) -> String {
    function_definition(catalog, function).trim_end().to_owned()
}

/// A domain begins with the default of the one under it; this one has none.
fn without_default(catalog: &Catalog, ty: &UserType) -> Option<String> {
    let UserTypeKind::Domain(domain) = &ty.kind else { return None };
    let below = catalog.domains(domain.parent?).pop()?;
    let is_gone = domain.default.is_none() && below.default.is_some();
    is_gone.then(|| format!("ALTER DOMAIN {} DROP DEFAULT", path(catalog, &ty.name)))
}

fn type_statement(catalog: &Catalog, ty: &UserType) -> String {
    let shown = path(catalog, &ty.name);
    match &ty.kind {
        UserTypeKind::Enum(labels) => {
            let labels = labels.iter().map(|label| literal(label));
            format!("CREATE TYPE {shown} AS ENUM ({})", list(labels))
        }
        UserTypeKind::Composite(fields) => {
            let fields = fields.iter().map(|(field, ty, domain)| {
                let domain = domain.and_then(|id| catalog.types.get(&id));
                let ty = domain.map_or_else(|| type_name(catalog, *ty), |it| path(catalog, &it.name));
                format!("{} {ty}", name(field))
            });
            format!("CREATE TYPE {shown} AS ({})", list(fields))
        }
        UserTypeKind::Domain(domain) => {
            let parent = domain.parent.and_then(|id| catalog.types.get(&id));
            let base = parent.map_or_else(|| type_name(catalog, domain.base), |it| path(catalog, &it.name));
            let mut text = format!("CREATE DOMAIN {shown} AS {base}");
            if let Some(default) = &domain.default {
                text.push_str(&format!(" DEFAULT {}", syntax::stored(catalog, default)));
            }
            text.push_str(if domain.not_null { " NOT NULL" } else { "" });
            for (check, condition) in &domain.checks {
                text.push_str(&format!(" CONSTRAINT {} CHECK ({condition})", name(check)));
            }
            text
        }
    }
}
