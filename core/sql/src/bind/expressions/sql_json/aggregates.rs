//! The aggregates that make JSON. JSON_ARRAYAGG, JSON_OBJECTAGG and JSON_ARRAY of a query become `json_agg` and its relatives.

use super::{check_format, is_json};
use crate::bind::binder::Binder;
use crate::bind::expressions::expr::{ExprBinder, Located};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::{AggregateCall, Expr, Stage, SubqueryUse, functions};
use orrery_parse::ast::{
    self, Callee, ConstructorKind, ExprKind, FunctionCall, JsonConstructor, JsonFormat, JsonOperand, Name,
    SqlJson,
};
use orrery_plan::logical::Logical;
use orrery_types::datum::Datum;
use orrery_types::{CastContext, SqlType};

impl ExprBinder<'_, '_> {
    /// The aggregate depends on the value's type, which is known only once the call is being bound. So the clauses travel as three
    /// more arguments, which [`aggregate_of_clauses`] takes off again.
    pub(super) fn json_aggregate(
        &mut self,
        call: &FunctionCall,
        constructor: &JsonConstructor,
        is_binary: Option<bool>,
        at: u32,
    ) -> Result<Expr> {
        let values =
            constructor.operands.iter().map(|operand| formatted(&call.args[operand.index], operand.format));
        let clauses = [is_binary, Some(constructor.unique_keys), Some(constructor.absent_on_null)]
            .map(|clause| ast::Expr { kind: clause.map_or(ExprKind::Null, ExprKind::Bool), at: 0 });
        let call = FunctionCall { args: values.chain(clauses).collect(), json: None, ..call.clone() };
        let bound = match &call.over {
            Some(over) => self.window_call(&call, None, over, at)?,
            None => self.aggregate_call(&call, None, at)?,
        };
        Ok(bound.expr)
    }

    pub(super) fn bound_array_of_query(
        &mut self,
        call: &FunctionCall,
        format: JsonFormat,
        is_binary: Option<bool>,
        at: u32,
    ) -> Result<Expr> {
        let ExprKind::Subquery(query) = &call.args[0].kind else {
            return Err(Error::internal("JSON_ARRAY has lost its query"));
        };
        let whole = ast::Expr { kind: ExprKind::Function(Box::new(call.clone())), at };
        self.bound_once(&whole, |binder| binder.array_of_query(query, format, is_binary, at))
    }

    fn array_of_query(
        &mut self,
        query: &ast::Query,
        format: JsonFormat,
        is_binary: Option<bool>,
        at: u32,
    ) -> Result<Expr> {
        let (mut query, captured) = self.inner_query(query)?;
        let [output] = query.output[..] else {
            return Err(Error::new(SqlState::SYNTAX_ERROR, "subquery must return only one column").at(at));
        };
        let mut value = self.binder.column_expr(output);
        check_format(value.ty(), format, SqlState::DATATYPE_MISMATCH, at)?;
        if format != JsonFormat::Unspecified && !is_json(value.ty()) {
            value = self.binder.parsed_json((value, at), SqlType::Json)?;
        }
        let name = if is_binary.unwrap_or(value.ty() == SqlType::Jsonb) {
            "jsonb_agg_strict"
        } else {
            "json_agg_strict"
        };
        let (function, mut args, ty) = self.binder.aggregate(name, vec![(value, 0)], at)?;
        let order_by = self.order_of_rows(&query.root, &mut args)?;
        let call = AggregateCall {
            function,
            args,
            order_by,
            distinct: false,
            filter: None,
            ty,
            position: at,
            stage: Stage::Whole,
        };
        let id = self.binder.column(ty);
        query.root = Logical::Aggregate {
            input: Box::new(query.root),
            groups: Vec::new(),
            aggregates: vec![(id, call)],
        };
        query.output = vec![id];
        query.fields[0].ty = ty;
        let index = self.binder.subquery(query);
        Ok(Expr::Subquery { index, kind: SubqueryUse::Scalar, args: captured, ty, position: at })
    }
}

impl Binder<'_> {
    /// For an aggregate of JSON: the name of the one that computes it, its key as text, and its value as JSON. They are converted
    /// outside of the aggregate, which does not know the session's settings.
    pub(crate) fn as_json<'n>(
        &mut self,
        name: &'n str,
        mut args: Vec<Located>,
    ) -> Result<(&'n str, Vec<Located>)> {
        let name = aggregate_of_clauses(name, &mut args).unwrap_or(name);
        let convert = match functions::aggregates(name).first().map(|function| function.args) {
            Some(types @ [.., SqlType::Json]) if types.len() == args.len() => "to_json",
            Some(types @ [.., SqlType::Jsonb]) if types.len() == args.len() => "to_jsonb",
            _ => return Ok((name, args)),
        };
        let (value, at) = args.pop().expect("the aggregate takes a value");
        let name = match (name, value.ty()) {
            ("json_agg", SqlType::Array(_) | SqlType::Record(_)) => "json_agg array",
            ("json_agg_strict", SqlType::Array(_) | SqlType::Record(_)) => "json_agg_strict array",
            _ => name,
        };
        if let Some((key, at)) = args.pop() {
            let key = self.known(key, at)?;
            args.push((self.coerce(key, SqlType::Text, CastContext::Explicit, at)?, at));
        }
        let value = self.known(value, at)?;
        args.extend(self.function(convert, vec![(value, at)], at)?.map(|json| (json, at)));
        Ok((name, args))
    }
}

/// See [`ExprBinder::json_aggregate`]. `None`: the call is of another aggregate.
fn aggregate_of_clauses(name: &str, args: &mut Vec<Located>) -> Option<&'static str> {
    let stem = match name {
        "json_arrayagg" => "_agg",
        "json_objectagg" => "_object_agg",
        _ => return None,
    };
    let mut clause = || match args.pop()? {
        (Expr::Literal { value: Datum::Bool(flag), .. }, _) => Some(flag),
        _ => None,
    };
    let strict = if clause()? { "_strict" } else { "" };
    let unique = if clause()? { "_unique" } else { "" };
    let is_binary = clause();
    let (value, _) = args.last()?;
    let family = if is_binary.unwrap_or(value.ty() == SqlType::Jsonb) { "jsonb" } else { "json" };
    functions::aggregates(&format!("{family}{stem}{unique}{strict}")).first().map(|function| function.name)
}

/// Writes `value FORMAT JSON` as `JSON(value FORMAT JSON)`, which is an expression of its own.
fn formatted(value: &ast::Expr, format: JsonFormat) -> ast::Expr {
    if format == JsonFormat::Unspecified {
        return value.clone();
    }
    let parse = JsonConstructor::new(ConstructorKind::Parse, vec![JsonOperand { index: 0, format }]);
    let call = FunctionCall {
        callee: Callee::Syntax,
        json: Some(Box::new(SqlJson::Constructor(parse))),
        ..FunctionCall::plain(Name { text: "json".to_owned(), at: 0 }, vec![value.clone()])
    };
    ast::Expr { kind: ExprKind::Function(Box::new(call)), at: 0 }
}
