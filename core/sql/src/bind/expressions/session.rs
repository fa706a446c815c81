//! `current_user`, `current_schema` and the other functions that are constants for a session.

use crate::bind::definitions::schemas::is_schema;
use crate::bind::expressions::expr::ExprBinder;
use crate::bind::expressions::resolve::no_function;
use crate::bind::names::NameResolver;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Name};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;

impl ExprBinder<'_, '_> {
    /// `system_user` is no reserved word here: it means the function only where no column has that name. Errors: `error` for other names.
    pub(crate) fn system_user_or(&mut self, error: Error, table: Option<&Name>, name: &Name) -> Result<Expr> {
        if table.is_some() || name.text != "system_user" || error.code() != SqlState::UNDEFINED_COLUMN {
            return Err(error);
        }
        self.binder.written_call(&name.text, Vec::new(), name.at)
    }

    /// What says who and where the session is. Errors: 42883.
    pub(crate) fn session_call(&mut self, name: &Name, args: &[ast::Expr], at: u32) -> Result<Expr> {
        let mut bound = Vec::with_capacity(args.len());
        for arg in args {
            bound.push(self.expr(arg)?);
        }
        let types: Vec<SqlType> = bound.iter().map(Expr::ty).collect();
        self.binder
            .names()
            .session_value(&name.text, &bound)
            .ok_or_else(|| no_function(&name.text, &types, at))
    }
}

impl NameResolver<'_> {
    /// A schema of the system that comes first in `search_path`.
    fn first_of_path(&self) -> Option<String> {
        let first = self.access.actor.path.as_ref()?.iter().find(|name| is_schema(self.catalog, name))?;
        (first != "public" && self.catalog.schema(first).is_none()).then(|| first.clone())
    }

    fn session_value(&self, name: &str, args: &[Expr]) -> Option<Expr> {
        let path = || self.path().unwrap_or_else(|| vec![None]);
        let shown = |id: &Option<u32>| match id {
            Some(id) => self.catalog.schemas.get(id).cloned().unwrap_or_default(),
            None => "public".to_owned(),
        };
        let text = |text: String| Expr::Literal { value: Datum::Text(text.into()), ty: SqlType::Name };
        Some(match (name, args) {
            ("current_schema", []) => match (self.first_of_path(), path().first()) {
                (Some(system), _) => text(system),
                (None, Some(first)) => text(shown(first)),
                (None, None) => Expr::Literal { value: Datum::Null, ty: SqlType::Name },
            },
            ("current_schemas", [Expr::Literal { value: Datum::Bool(implicit), .. }]) => {
                let mut names: Vec<String> = Vec::new();
                if let (true, Some(prefix)) = (*implicit, &self.catalog.temporary) {
                    names.push(prefix.trim_matches('\0').to_owned());
                }
                if *implicit {
                    names.push("pg_catalog".to_owned());
                }
                names.extend(path().iter().map(shown));
                let items = names.into_iter().map(|name| Datum::Text(name.into())).collect();
                let value = Datum::Array(ArrayValue::of(SqlType::Name, items).into());
                Expr::Literal { value, ty: SqlType::Name.array()? }
            }
            ("current_database" | "current_catalog", []) => text(self.catalog.database_name().to_owned()),
            ("current_user" | "user" | "current_role", []) => {
                text(self.catalog.access.name_of(self.access.actor.user).to_owned())
            }
            ("session_user", []) => text(self.catalog.access.name_of(self.catalog.viewer.session).to_owned()),
            _ => return None,
        })
    }
}
