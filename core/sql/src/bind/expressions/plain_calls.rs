//! Calls of functions that give one value for each row, by their bound arguments.

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::type_name;
use crate::bind::expressions::expr::{ExprBinder, Located, location};
use crate::bind::expressions::resolve::no_function;
use orrery_base::Result;
use orrery_expr::Expr;
use orrery_expr::functions::{self, CastContext};
use orrery_parse::ast::{self, Name};
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType};

impl ExprBinder<'_, '_> {
    /// A call with VARIADIC before its last argument. Errors: 42804 when that is no array.
    pub(crate) fn spread_call(&mut self, name: &str, args: &[ast::Expr], at: u32) -> Result<Expr> {
        let mut bound = Vec::with_capacity(args.len());
        for arg in args {
            bound.push((self.expr(arg)?, location(arg)));
        }
        // A string may be an array where the function says of what.
        let has_fixed = |it: &&functions::Scalar| it.args.last().is_some_and(|ty| *ty != SqlType::ANY_ARRAY);
        let is_array = |ty: SqlType| match ty {
            SqlType::Unknown => functions::scalars(name).iter().any(has_fixed),
            _ => matches!(ty, SqlType::Array(_)),
        };
        if let Some((last, at)) = bound.last()
            && !is_array(last.ty())
        {
            return Err(functions::not_an_array().at(*at));
        }
        let types: Vec<SqlType> = bound.iter().map(|(arg, _)| arg.ty().base()).collect();
        self.binder.function(name, bound, at)?.ok_or_else(|| no_function(name, &types, at))
    }
}

impl Binder<'_> {
    /// `pg_typeof` gives a text, and a `regtype` where a number is wanted. Other values stay as they are.
    pub(super) fn type_as_number(&mut self, written: &ast::Expr, value: Expr) -> Result<Expr> {
        match &written.kind {
            ast::ExprKind::Function(call) if call.name.text == "pg_typeof" => {
                self.coerce(value, SqlType::Reg(Reg::Type), CastContext::Explicit, written.at)
            }
            _ => Ok(value),
        }
    }

    /// Errors: 42883, 42725, and those of the arguments' casts.
    pub(crate) fn plain_call(&mut self, name: &Name, mut bound: Vec<Located>, at: u32) -> Result<Expr> {
        let types: Vec<SqlType> = bound.iter().map(|(arg, _)| arg.ty().base()).collect();
        // `int4(x)`: a type's name is a cast.
        if let ([_], Some(ty)) = (bound.as_slice(), cast_function(&name.text))
            && !functions::scalars(&name.text).iter().any(|it| it.args == types)
            && !(matches!(types[0], SqlType::Record(_)) && ty.base() == SqlType::Text)
        {
            let (arg, at_arg) = bound.pop().expect("there is one");
            return self.coerce(arg, ty, CastContext::Explicit, at_arg);
        }
        if let ("pg_typeof", [(arg, _)]) = (name.text.as_str(), bound.as_slice()) {
            self.shared.parameters.record_shown(self.shared.parameters.untyped(arg));
        }
        if let ("pg_typeof", [(Expr::Literal { ty: SqlType::Unknown, .. }, _)]) =
            (name.text.as_str(), bound.as_slice())
        {
            return Ok(Expr::Literal { value: Datum::Text("unknown".into()), ty: SqlType::Text });
        }
        if let ("pg_typeof", [(arg, _)]) = (name.text.as_str(), bound.as_slice())
            && matches!(arg.ty(), SqlType::Char(_))
        {
            return Ok(Expr::Literal { value: Datum::Text("character".into()), ty: SqlType::Text });
        }
        if let ("pg_typeof", [(arg, _)]) = (name.text.as_str(), bound.as_slice())
            && let ty = arg.ty()
            && self.catalog.type_id(ty.element().unwrap_or(ty)).is_some()
        {
            let value = Datum::Text(type_name(self.catalog, ty).into());
            return Ok(Expr::Literal { value, ty: SqlType::Text });
        }
        if matches!(name.text.as_str(), "json_populate_record" | "jsonb_populate_record") && bound.len() == 2
        {
            let (fields, id) = self.populated_fields(&bound[0].0, &[], at)?;
            let (mut object, base) = (bound.pop().expect("two"), bound.pop().expect("two"));
            object.0 = self.json_argument(&name.text, object.clone())?;
            let no_object = Expr::IsNull(Box::new(object.0.clone()));
            let row = self.populated(base.clone(), object, &fields, id, at)?;
            if matches!(&no_object, Expr::IsNull(it) if matches!(**it, Expr::Literal { .. })) {
                return Ok(row);
            }
            let ty = row.ty();
            let base = self.coerce(base.0, ty, CastContext::Implicit, at)?;
            let branches = vec![(no_object, base)];
            return Ok(Expr::Case { branches, otherwise: Box::new(row), ty });
        }
        if let ("quote_literal" | "quote_nullable", [(arg, at)]) = (name.text.as_str(), bound.as_mut_slice())
            && arg.ty() != SqlType::Unknown
        {
            *arg = self.coerce(arg.clone(), SqlType::Text, CastContext::Explicit, *at)?;
        }
        if name.text == "age" && types == [SqlType::Int8] {
            return crate::bind::system_columns::age_of_xmin(&bound[0])
                .map_or_else(|| self.written_call("pg_xid_age", bound, at), Ok);
        }
        if name.text == "overlaps" && bound.len() == 4 {
            // A length in place of an end.
            for start in [0, 2] {
                if bound[start + 1].0.ty() == SqlType::Interval {
                    let sides = vec![bound[start].clone(), bound[start + 1].clone()];
                    bound[start + 1].0 = self.operator("+", sides, at)?;
                }
            }
            let types: Vec<SqlType> = bound.iter().map(|it| it.0.ty().base()).collect();
            return self.named_function(&name.text, bound, &types, at);
        }
        if let Some(call) = self.recent_call(&name.text, &bound, at)? {
            return Ok(call);
        }
        if let Some(call) = self.enum_function(&name.text, &bound, at)? {
            return Ok(call);
        }
        if let Some(call) = self.own_type_call(&name.text, &bound, at)? {
            return Ok(call);
        }
        if let ([_], Some(ty)) = (bound.as_slice(), type_without_function(&name.text)) {
            let (arg, at_arg) = bound.pop().expect("there is one");
            return self.coerce(arg, ty, CastContext::Explicit, at_arg);
        }
        self.named_function(&name.text, bound, &types, at)
    }
}

/// A further built-in type whose name, called with one argument, can only be a cast.
fn type_without_function(name: &str) -> Option<SqlType> {
    let text_backed = orrery_types::text_backed::TextBacked::named(name).map(SqlType::TextBacked);
    let reg = || Reg::NAMED.into_iter().map(SqlType::Reg).find(|ty| ty.base_name() == name);
    text_backed.or_else(reg).filter(|_| functions::scalars(name).is_empty())
}

/// Types that may be called like a function.
pub(crate) fn cast_function(name: &str) -> Option<SqlType> {
    Some(match name {
        "bool" => SqlType::Bool,
        "int2" => SqlType::Int2,
        "int4" => SqlType::Int4,
        "int8" => SqlType::Int8,
        "float4" => SqlType::Float4,
        "float8" => SqlType::Float8,
        "numeric" => SqlType::Numeric,
        "text" => SqlType::Text,
        "varchar" => SqlType::Varchar(None),
        "name" => SqlType::Name,
        "bytea" => SqlType::Bytea,
        "date" => SqlType::Date,
        "timestamp" => SqlType::Timestamp,
        "timestamptz" => SqlType::Timestamptz,
        "interval" => SqlType::Interval,
        "uuid" => SqlType::Uuid,
        "time" => SqlType::Time,
        "bpchar" => SqlType::Char(None),
        "json" => SqlType::Json,
        "jsonb" => SqlType::Jsonb,
        "inet" | "point" | "box" | "circle" | "polygon" | "xml" => {
            SqlType::TextBacked(orrery_types::text_backed::TextBacked::named(name)?)
        }
        _ => return None,
    })
}
