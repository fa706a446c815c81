//! In JSON an `oid` is a string, and a `regclass` or the like is its object's name, as it is in `format` and `concat`.
//! Below the binder both are only numbers.

use super::expr::Located;
use crate::bind::binder::Binder;
use orrery_base::Result;
use orrery_expr::Expr;
use orrery_types::{CastContext, Element, SqlType};

fn text_type(ty: SqlType) -> Option<SqlType> {
    match ty {
        SqlType::Reg(_) => Some(SqlType::Text),
        SqlType::Array(Element::OID | Element::OID_VECTOR) => SqlType::Text.array(),
        SqlType::Array(element) if element.reg().is_some() => SqlType::Text.array(),
        _ => None,
    }
}

impl Binder<'_> {
    /// If the function converts its arguments to JSON, casts such values among them, and among the fields of rows, to text.
    pub(super) fn json_arguments(&mut self, function: &str, args: Vec<Located>) -> Result<Vec<Located>> {
        let converts = matches!(
            function,
            "to_json"
                | "to_jsonb"
                | "row_to_json"
                | "array_to_json"
                | "json_build_object"
                | "jsonb_build_object"
                | "json_build_array"
                | "jsonb_build_array"
        );
        if !converts {
            return Ok(args);
        }
        args.into_iter().map(|(arg, at)| Ok((self.with_oids_as_text(arg)?, at))).collect()
    }

    /// If the function prints arguments of any type, casts those that print as names to text.
    pub(super) fn printed_arguments(
        &mut self,
        function: &str,
        mut args: Vec<Located>,
    ) -> Result<Vec<Located>> {
        let first = match function {
            "concat" | "array_to_string" => 0,
            "concat_ws" | "format" => 1,
            _ => return Ok(args),
        };
        for (arg, _) in args.iter_mut().skip(first) {
            if arg.ty().named_objects().is_none()
                && let Some(rows) = self.with_names(arg)?
            {
                *arg = rows;
            }
            if let Some(ty) = text_type(arg.ty()).filter(|_| arg.ty().named_objects().is_some()) {
                *arg = self.coerce(arg.clone(), ty, CastContext::Explicit, 0)?;
            }
        }
        Ok(args)
    }

    pub(super) fn with_oids_as_text(&mut self, mut value: Expr) -> Result<Expr> {
        if let Some(ty) = text_type(value.ty()) {
            return self.coerce(value, ty, CastContext::Explicit, 0);
        }
        let shape = matches!(value.ty(), SqlType::Record(_)).then(|| self.shape_of(&value)).flatten();
        let Some(shape) = shape
            .filter(|all| all.iter().any(|(_, ty)| text_type(*ty).is_some() && ty.named_objects().is_none()))
        else {
            return Ok(self.with_names(&value)?.unwrap_or(value));
        };
        self.shared.limits.check_copies(&value, shape.len() + 1, 0)?;
        let (shared, ty, mut fields) = (self.share(&mut value), SqlType::Record(0), Vec::new());
        for place in 0..shape.len() {
            let field = self.field_at(value.clone(), &shape, place, 0)?;
            fields.push(self.with_oids_as_text(field)?);
        }
        let row = self.make_row(shape.into_iter().map(|it| it.0).collect(), fields, 0, 0)?;
        let branches = vec![(Expr::IsNull(Box::new(value)), crate::bind::null(ty))];
        Ok(shared.within(Expr::Case { branches, otherwise: Box::new(row), ty }))
    }
}
