//! The functions of PostgreSQL 16 to 18 that need the catalog: `array_sort`, `pg_input_is_valid` and `pg_input_error_info`.

use super::composite::{made_of, read_text};
use super::expr::{Located, negate};
use super::sql_json::constant;
use crate::bind::binder::Binder;
use crate::bind::definitions::user_types::Meant;
use crate::bind::null;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::input_checks::{ERROR_FIELDS, INPUT_ERROR, error_field};
use orrery_expr::functions::{self, SORT_BY_KEYS, enums};
use orrery_parse::ast::ExprKind;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::{CastContext, SqlType, names};

impl Binder<'_> {
    /// `None`: it is another function.
    pub(super) fn recent_call(&mut self, name: &str, args: &[Located], at: u32) -> Result<Option<Expr>> {
        match (name, args) {
            ("array_sort", _) => self.array_sort(args, at).map(Some),
            ("pg_input_is_valid" | "pg_input_error_info", [(text, at_text), (ty, _)]) => {
                let mut text = self.coerce(text.clone(), SqlType::Text, CastContext::Implicit, *at_text)?;
                let shared = self.share(&mut text);
                let mut fields = self.input_error(&text, ty, at)?;
                let result = if name == "pg_input_is_valid" {
                    let branches = vec![(Expr::IsNull(Box::new(text)), null(SqlType::Bool))];
                    let has_no_message = Expr::IsNull(Box::new(fields.swap_remove(0)));
                    Expr::Case { branches, otherwise: Box::new(has_no_message), ty: SqlType::Bool }
                } else {
                    self.make_row(ERROR_FIELDS.map(String::from).into(), fields, 0, at)?
                };
                Ok(Some(shared.within(result)))
            }
            _ => Ok(None),
        }
    }

    /// Enums and collations have their order from the catalog.
    fn array_sort(&mut self, args: &[Located], at: u32) -> Result<Expr> {
        let (function, mut args, ty) =
            self.resolved("array_sort", functions::scalars("array_sort"), args.to_vec(), at)?;
        if self.ranked(args[0].clone())?.same(&args[0]) {
            return self.folded_call(function, args, ty, at);
        }
        let shared = self.share(&mut args[0]);
        let keys = self.ranked(args[0].clone())?;
        debug_assert!(keys.ty().element().is_some(), "the keys of an array are an array");
        args.insert(0, keys);
        Ok(shared.within(Expr::Call { function: &SORT_BY_KEYS, args, ty, position: at }))
    }

    /// The [`ERROR_FIELDS`] of reading a text as the type that a constant names.
    fn input_error(&mut self, text: &Expr, type_name: &Expr, at: u32) -> Result<Vec<Expr>> {
        let Expr::Literal { value: Datum::Text(type_name), .. } = type_name else {
            return Err(Error::function_not_built(
                "a check of input for a type that is no constant".to_owned(),
            )
            .at(at));
        };
        let Meant { ty, domain } =
            self.type_written_as(type_name).map_err(|error| error.moved_to(Some(at)))?;
        let target = constant(input_target(self.catalog, ty, at)?);
        let mut violations = Vec::new();
        if let Some(domain) = domain {
            let value = read_text(self.catalog, text.clone(), ty.layout(), at)?;
            let value = self.coerce(value, ty, CastContext::Assignment, 0)?;
            for (test, constraint) in self.domain_tests(&value, domain.id, at)? {
                violations.push((
                    negate(test),
                    enums::violated(&names::last(&domain.name).into(), &constraint.into()),
                ));
            }
        }
        let of_reading = |place: usize| Expr::Call {
            function: &INPUT_ERROR,
            args: vec![text.clone(), target.clone(), constant(place as i32)],
            ty: SqlType::Text,
            position: at,
        };
        let field = |place: usize| {
            if violations.is_empty() {
                return of_reading(place);
            }
            // A domain's constraints are tested only on a value that could be read.
            let mut branches = vec![(negate(Expr::IsNull(Box::new(of_reading(0)))), of_reading(place))];
            for (violation, error) in &violations {
                branches.push((
                    violation.clone(),
                    Expr::Literal { value: error_field(error, place), ty: SqlType::Text },
                ));
            }
            Expr::Case { branches, otherwise: Box::new(null(SqlType::Text)), ty: SqlType::Text }
        };
        Ok((0..ERROR_FIELDS.len()).map(field).collect())
    }

    fn type_written_as(&self, name: &str) -> Result<Meant> {
        match orrery_parse::expression(&format!("NULL::{name}"))?.kind {
            ExprKind::Cast { input, ty } if matches!(input.kind, ExprKind::Null) => {
                Ok(Meant { ty, domain: None })
            }
            ExprKind::NamedCast { input, named } if matches!(input.kind, ExprKind::Null) => {
                self.names().named_type(&named)
            }
            _ => Err(Error::new(SqlState::SYNTAX_ERROR, format!("invalid type name \"{name}\""))),
        }
    }
}

/// Describes a type to a function that reads texts as its values and handles their errors. Errors: 0A000 for `regclass` and the like.
pub(super) fn input_target(catalog: &Catalog, ty: SqlType, at: u32) -> Result<Datum> {
    if ty.named_objects().is_some() {
        return Err(Error::unsupported(format!("type {} in this function", ty.base_name())).at(at));
    }
    made_of(catalog, ty, &mut 0).map_err(|error| error.at(at))
}
