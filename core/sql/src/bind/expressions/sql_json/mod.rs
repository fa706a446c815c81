//! SQL/JSON: IS JSON and the constructors here; aggregates, query functions and JSON_TABLE in the submodules.

mod aggregates;
mod queries;
mod table;

use super::coerce::{Category, category, type_name};
use super::expr::{ExprBinder, Located, location};
use super::logical_types::Typed;
use crate::bind::binder::{Binder, is_stable_cast};
use crate::bind::definitions::user_types::Meant;
use crate::bind::system::text;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::sql_json::{ARRAY, IS_JSON, OBJECT, PARSE_UNIQUE, SCALAR};
use orrery_expr::functions::{self, Scalar};
use orrery_parse::ast::{
    self, ConstructorKind, FunctionCall, JsonConstructor, JsonFormat, JsonOperand, JsonOutput, Name, SqlJson,
};
use orrery_types::datum::Datum;
use orrery_types::jsonpath::clauses::JsonKind;
use orrery_types::text_backed::TextBacked;
use orrery_types::{CastContext, SqlType};

impl ExprBinder<'_, '_> {
    /// `None`: the call is not one of SQL/JSON.
    pub(super) fn sql_json_call(&mut self, call: &FunctionCall, at: u32) -> Result<Option<Typed>> {
        let name = call.name.text.as_str();
        let misuse = || {
            Error::new(SqlState::SYNTAX_ERROR, format!("syntax error in {}()", name.to_ascii_uppercase()))
                .at(at)
        };
        let Some(json) = call.json.as_deref() else {
            // `json_object` is an ordinary function too.
            let needs_clauses = orrery_parse::is_sql_json_name(name) && functions::scalars(name).is_empty();
            return if needs_clauses { Err(misuse()) } else { Ok(None) };
        };
        if !call.within.is_empty()
            || (call.filter.is_some() || call.over.is_some()) && functions::aggregates(name).is_empty()
        {
            return Err(misuse());
        }
        Ok(Some(match json {
            SqlJson::Predicate { kind, unique_keys } => {
                self.json_predicate(&call.args[0], *kind, *unique_keys, at)?.into()
            }
            SqlJson::Constructor(constructor) => self.json_constructor(call, constructor, at)?,
            SqlJson::Query { input, query } => self.json_query(&call.args, input, query, at)?,
            SqlJson::Table { .. } => return Err(misuse()),
        }))
    }

    fn json_predicate(
        &mut self,
        input: &ast::Expr,
        kind: JsonKind,
        unique_keys: bool,
        at: u32,
    ) -> Result<Expr> {
        let value = self.expr(input)?;
        let value = self.binder.serialized((value, location(input)))?;
        if !is_json(value.ty()) && value.ty() != SqlType::Text {
            let ty = type_name(self.binder.catalog, value.ty());
            return Err(mismatch(format!("cannot use type {ty} in IS JSON predicate"), at));
        }
        self.binder.folded_call(
            &IS_JSON,
            vec![value, constant(kind as i32), Expr::bool(unique_keys)],
            SqlType::Bool,
            at,
        )
    }

    fn json_constructor(
        &mut self,
        call: &FunctionCall,
        constructor: &JsonConstructor,
        at: u32,
    ) -> Result<Typed> {
        let JsonConstructor { kind, operands, returning, .. } = constructor;
        let returned = returning.as_ref().map(|output| self.binder.json_output(output, at)).transpose()?;
        // Without RETURNING, the operands decide between json and jsonb.
        let is_binary = returned.as_ref().map(|meant| meant.ty == SqlType::Jsonb);
        let value = match kind {
            ConstructorKind::Parse if constructor.unique_keys => {
                let operand = self.json_operand(&call.args, operands[0])?;
                let text = self.binder.serialized(operand)?;
                if text.ty() != SqlType::Text {
                    return Err(mismatch("cannot use non-string types with WITH UNIQUE KEYS clause", at));
                }
                self.binder.folded_call(&PARSE_UNIQUE, vec![text], SqlType::Json, at)?
            }
            ConstructorKind::Parse => self.json_document(&call.args, operands[0], SqlType::Json)?,
            ConstructorKind::Serialize => {
                if returned.as_ref().is_some_and(|meant| !is_string(meant.ty)) {
                    return Err(mismatch("JSON_SERIALIZE() can only return a string type or bytea", at));
                }
                let json = self.json_document(&call.args, operands[0], SqlType::Json)?;
                self.binder.coerce(json, SqlType::Text, CastContext::Explicit, at)?
            }
            ConstructorKind::Scalar | ConstructorKind::Object | ConstructorKind::Array => {
                self.json_of_values(&call.args, constructor, is_binary, at)?
            }
            ConstructorKind::ArrayOfQuery => {
                self.bound_array_of_query(call, operands[0].format, is_binary, at)?
            }
            ConstructorKind::ObjectAgg | ConstructorKind::ArrayAgg => {
                self.json_aggregate(call, constructor, is_binary, at)?
            }
        };
        let Some(Meant { ty, domain }) = returned else { return Ok(value.into()) };
        let value = if ty == SqlType::Bytea {
            let text = self.binder.coerce(value, SqlType::Text, CastContext::Explicit, at)?;
            self.binder.recoded("convert_to", text, at)?
        } else {
            self.binder.coerce(value, ty, CastContext::Assignment, 0).map_err(|error| error.at(at))?
        };
        match domain {
            Some(domain) => {
                Ok(Typed { expr: self.binder.checked(value, &domain, at)?, domain: Some(domain.id) })
            }
            None => Ok(value.into()),
        }
    }

    fn json_of_values(
        &mut self,
        trees: &[ast::Expr],
        constructor: &JsonConstructor,
        is_binary: Option<bool>,
        at: u32,
    ) -> Result<Expr> {
        let (function, flags) = match constructor.kind {
            ConstructorKind::Object => (&OBJECT, vec![constructor.absent_on_null, constructor.unique_keys]),
            ConstructorKind::Array => (&ARRAY, vec![constructor.absent_on_null]),
            _ => (&SCALAR, Vec::new()),
        };
        let mut args = Vec::from_iter(flags.into_iter().map(Expr::bool));
        for operand in &constructor.operands {
            args.push(self.json_value(trees, *operand)?);
        }
        let has_jsonb =
            constructor.kind != ConstructorKind::Scalar && args.iter().any(|arg| arg.ty() == SqlType::Jsonb);
        let ty = if is_binary.unwrap_or(has_jsonb) { SqlType::Jsonb } else { SqlType::Json };
        let is_immutable = !args.iter().any(|arg| depends_on_settings(arg.ty()));
        self.binder.folded_call(function.pick(is_immutable), args, ty, at)
    }

    /// Errors: 42804 if its FORMAT does not go with its type.
    fn json_operand(&mut self, trees: &[ast::Expr], operand: JsonOperand) -> Result<Located> {
        let at = location(&trees[operand.index]);
        let value = self.expr(&trees[operand.index])?;
        let value = self.binder.known(value, at)?;
        check_format(value.ty(), operand.format, SqlState::DATATYPE_MISMATCH, at)?;
        Ok((value, at))
    }

    /// An operand that holds JSON, as `json` or `jsonb`.
    fn json_document(&mut self, trees: &[ast::Expr], operand: JsonOperand, ty: SqlType) -> Result<Expr> {
        let operand = self.json_operand(trees, operand)?;
        self.binder.parsed_json(operand, ty)
    }

    /// An operand that is converted as by `to_json`, unless FORMAT JSON says that it holds JSON.
    fn json_value(&mut self, trees: &[ast::Expr], operand: JsonOperand) -> Result<Expr> {
        let (value, at) = self.json_operand(trees, operand)?;
        if operand.format == JsonFormat::Unspecified || is_json(value.ty()) {
            self.binder.with_oids_as_text(value)
        } else {
            self.binder.parsed_json((value, at), SqlType::Json)
        }
    }
}

impl Binder<'_> {
    pub(super) fn folded_call(
        &mut self,
        function: &'static Scalar,
        args: Vec<Expr>,
        ty: SqlType,
        at: u32,
    ) -> Result<Expr> {
        self.fold(Expr::Call { function, args, ty, position: at })
    }

    /// Strings and bytes become `text`. Other types stay.
    fn serialized(&mut self, (value, at): Located) -> Result<Expr> {
        match value.ty() {
            SqlType::Bytea => self.recoded("convert_from", value, at),
            ty if is_string(ty) => self.coerce(value, SqlType::Text, CastContext::Explicit, at),
            _ => self.known(value, at),
        }
    }

    fn parsed_json(&mut self, (value, at): Located, ty: SqlType) -> Result<Expr> {
        let value = self.serialized((value, at))?;
        self.coerce(value, ty, CastContext::Explicit, at)
    }

    /// Converts between text and its bytes in UTF-8.
    fn recoded(&mut self, function: &str, value: Expr, at: u32) -> Result<Expr> {
        self.plain_call(&Name { text: function.to_owned(), at }, vec![(value, 0), (text("UTF8"), 0)], at)
    }

    fn json_output(&self, output: &JsonOutput, at: u32) -> Result<Meant> {
        let meant = self.names().meant(&output.ty)?;
        if matches!(meant.ty, SqlType::Record(0) | SqlType::Unknown) {
            return Err(Error::unsupported("returning a pseudo-type from an SQL/JSON function").at(at));
        }
        check_format(meant.ty, output.format, SqlState::FEATURE_NOT_SUPPORTED, at)?;
        Ok(meant)
    }
}

fn check_format(ty: SqlType, format: JsonFormat, code: SqlState, at: u32) -> Result<()> {
    let message = match format {
        JsonFormat::Utf8 if ty != SqlType::Bytea => "JSON ENCODING clause is only allowed for type bytea",
        JsonFormat::Json if !is_string(ty) && !is_json(ty) => {
            "cannot use non-string types with explicit FORMAT JSON clause"
        }
        _ => return Ok(()),
    };
    Err(Error::new(code, message).at(at))
}

fn is_json(ty: SqlType) -> bool {
    matches!(ty, SqlType::Json | SqlType::Jsonb)
}

/// Whether it is a string of characters or of bytes.
fn is_string(ty: SqlType) -> bool {
    ty == SqlType::Bytea || category(ty) == Category::String
}

/// Whether the session's zone or styles may decide how values of this type are read or written.
fn depends_on_settings(ty: SqlType) -> bool {
    match ty.element().unwrap_or(ty).base() {
        SqlType::Record(_) | SqlType::TextBacked(TextBacked::Timetz(_)) => true,
        SqlType::TextBacked(TextBacked::Range(span) | TextBacked::Multirange(span)) => {
            depends_on_settings(span.element())
        }
        plain => !is_stable_cast(SqlType::Text, plain),
    }
}

pub(super) fn constant(value: impl Into<Datum>) -> Expr {
    let value: Datum = value.into();
    Expr::Literal { ty: value.natural_type(), value }
}

fn mismatch(message: impl Into<String>, at: u32) -> Error {
    Error::new(SqlState::DATATYPE_MISMATCH, message).at(at)
}
