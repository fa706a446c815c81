//! Values that come from outside: parameters, and expressions evaluated once for a statement.

use super::{Batch, ExecContext, SubqueryResults};
use arrow_array::ArrayRef;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::eval::{constant, evaluate_array};
use orrery_expr::functions::{self, SequencePool};
use orrery_types::SqlType;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::parsing_size::parsing_bytes;
use orrery_types::text;

/// Evaluates an expression without columns and subqueries in a statement's context.
///
/// Errors: what its functions raise.
pub fn constant_in(context: &ExecContext, expr: &Expr) -> Result<Datum> {
    let (subqueries, sequences) = (SubqueryResults::none(), SequencePool::empty());
    constant(expr, &context.eval(&subqueries, &sequences))
}

/// Fits parameter values to the types that the statement gives them. Text fits every type, as a literal in quotes would.
///
/// Errors: 08P01-like 42P02 for a wrong number of values, 22P02 and the like for text that is no such value, 42804 for a
/// value that does not convert.
pub fn cast_params(context: &ExecContext, types: &[SqlType], params: &[Datum]) -> Result<Vec<Datum>> {
    if types.len() != params.len() {
        let message =
            format!("the statement has {} parameters, and {} values were given", types.len(), params.len());
        return Err(Error::new(SqlState::UNDEFINED_PARAMETER, message));
    }
    params.iter().zip(types).map(|(value, &ty)| cast_param(context, value, ty)).collect()
}

/// As [`cast_params`] for many rows of parameters in columns, `given` being their types.
///
/// Errors: those of [`cast_params`].
pub fn cast_param_columns(
    context: &ExecContext,
    types: &[SqlType],
    given: &[SqlType],
    params: &Batch,
) -> Result<Batch> {
    if types.len() != given.len() || given.len() != params.columns.len() {
        let message =
            format!("the statement has {} parameters, and {} columns were given", types.len(), given.len());
        return Err(Error::new(SqlState::UNDEFINED_PARAMETER, message));
    }
    let cast = |((column, &from), &ty): ((&ArrayRef, &SqlType), &SqlType)| {
        let is_unfit = matches!(
            ty,
            SqlType::Varchar(Some(_)) | SqlType::Name | SqlType::QuotedChar | SqlType::Decimal { .. }
        ) || ty.holds_vectors();
        if from == ty && !ty.holds_vectors()
            || ty == SqlType::Unknown
            || from.base() == ty.base() && from.arrow() == ty.arrow() && !is_unfit
        {
            return Ok(column.clone());
        }
        let is_text = from.base() == SqlType::Text && !matches!(ty.base(), SqlType::Text | SqlType::Unknown);
        if is_text || from == SqlType::Unknown || ty.holds_vectors() {
            let value = |row| cast_param(context, &datum_at(&**column, from, row)?, ty);
            let values: Vec<Datum> = (0..params.row_count).map(value).collect::<Result<_>>()?;
            return array_of(&values, ty);
        }
        let input = Box::new(Expr::Column { id: 0, ty: from });
        let (subqueries, sequences) = (SubqueryResults::none(), SequencePool::empty());
        let cast = Expr::Cast { input, ty, explicit: false, position: 0 };
        let column = std::slice::from_ref(column);
        evaluate_array(&cast, column, params.row_count, &context.eval(&subqueries, &sequences))
    };
    let columns = params.columns.iter().zip(given).zip(types).map(cast).collect::<Result<_>>()?;
    Ok(Batch { columns, row_count: params.row_count })
}

/// Holds a value against the type that its place gives it, where no operator takes the value's own: as a text of digits, it must be one of
/// that type. Errors: 22P02 when something of it would be lost.
pub fn check_exact(context: &ExecContext, value: &Datum, ty: SqlType) -> Result<()> {
    let from = value.natural_type();

    let is_text = |ty: SqlType| matches!(ty.base(), SqlType::Text | SqlType::Unknown);
    if is_text(from)
        || ty.holds_vectors()
        || is_text(ty)
        || from == ty.base()
        || functions::cast_context(ty, from).is_none()
    {
        return Ok(());
    }
    let cast = cast_param(context, value, ty)?;
    let back = Expr::Cast {
        input: Box::new(Expr::Literal { value: cast, ty }),
        ty: from,
        explicit: true,
        position: 0,
    };
    if constant_in(context, &back)? == *value {
        return Ok(());
    }
    let text = text::format(value, from, context.settings());
    let message = format!("invalid input syntax for type {}: \"{text}\"", ty.base_name());
    Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message))
}

fn cast_param(context: &ExecContext, value: &Datum, ty: SqlType) -> Result<Datum> {
    let (subqueries, sequences) = (SubqueryResults::none(), SequencePool::empty());
    cast_param_in(&context.eval(&subqueries, &sequences), value, ty)
}

/// One value of [`cast_params`].
pub fn cast_param_in(context: &functions::EvalContext<'_>, value: &Datum, ty: SqlType) -> Result<Datum> {
    let from = match value {
        Datum::Null => return Ok(Datum::Null),
        Datum::Text(text) if !matches!(ty.base(), SqlType::Text | SqlType::Unknown) => {
            context.governor.check_held(parsing_bytes(text.as_bytes(), ty))?;
            return text::parse_with(text, ty, context.settings());
        }
        _ if ty.holds_vectors() => return functions::vector_casts::from_parameter(value, ty),
        other => other.natural_type(),
    };
    if from == ty
        || ty == SqlType::Unknown
        || from == ty.base()
            && !matches!(
                ty,
                SqlType::Varchar(Some(_)) | SqlType::Name | SqlType::QuotedChar | SqlType::Decimal { .. }
            )
    {
        return Ok(value.clone());
    }
    let input = Expr::Literal { value: value.clone(), ty: from };
    constant(&Expr::Cast { input: Box::new(input), ty, explicit: false, position: 0 }, context)
}

/// Like [`constant_in`], for expressions that may have effects or call routines.
pub async fn values_in(cx: &orrery_base::Cx, context: &ExecContext, exprs: &[Expr]) -> Result<Vec<Datum>> {
    if !exprs.iter().any(Expr::has_correlated) {
        return exprs.iter().map(|it| constant_in(context, it)).collect();
    }
    crate::Query::open(orrery_plan::Plan::empty().into(), context.clone())
        .start(cx)
        .await?
        .values(cx, exprs)
        .await
}
