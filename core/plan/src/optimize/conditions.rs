//! Recognises sargable predicates: those that compare a column with values that are the same for all rows.

use orrery_expr::Expr;
use orrery_expr::functions::compare::Comparison;
use orrery_expr::functions::{self, Operator, arrays, quantified};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

use crate::logical::ColumnId;
use crate::{KeyMatch, PatternKind};

static TRUE: Expr = Expr::Literal { value: Datum::Bool(true), ty: SqlType::Bool };
static FALSE: Expr = Expr::Literal { value: Datum::Bool(false), ty: SqlType::Bool };

/// A filter searches a longer list, and compares with each value of a shorter one.
const SHORT_LIST_LENGTH: usize = 8;

/// `column op value`, where the operator is not `<>`.
pub(super) struct Compared<'a> {
    pub(super) column: ColumnId,
    pub(super) comparison: Comparison,
    pub(super) value: &'a Expr,
    /// See [`ordered_column`].
    pub(super) is_exact: bool,
}

/// The column under a cast that keeps its order, and whether it does so exactly. A change of the clocks reorders local times a little.
pub(super) fn ordered_column(expr: &Expr) -> Option<(ColumnId, bool)> {
    use SqlType::{
        Char, Date, Decimal, Enum, Int2, Int4, Int8, Name, Numeric, Text, Timestamp, Timestamptz, Varchar,
    };
    let (input, to) = match expr {
        Expr::Column { id, .. } => return Some((*id, true)),
        Expr::Cast { input, ty, .. } => (&**input, *ty),
        Expr::Call { function, args, ty: Text, .. } if function.operator == Some(Operator::Retype) => {
            (&args[0], Text)
        }
        _ => return None,
    };
    let Expr::Column { id, ty: from } = input else { return None };
    match (from, to) {
        (Int2, Int4 | Int8)
        | (Int4, Int8)
        | (Int2 | Int4 | Int8 | Decimal { .. }, Numeric)
        | (Date, Timestamp)
        | (Text | Varchar(_) | Name | Enum(_), Text | Varchar(None))
        | (Char(_), Char(None)) => Some((*id, true)),
        (Date | Timestamp, Timestamptz) => Some((*id, false)),
        _ => None,
    }
}

pub(super) fn is_column(expr: &Expr, id: ColumnId) -> bool {
    ordered_column(expr) == Some((id, true))
}

pub(super) fn conjuncts_of(expr: &Expr) -> &[Expr] {
    if let Expr::And(parts) = expr { parts } else { std::slice::from_ref(expr) }
}

/// Whether a scan can compute it once, when it starts.
pub(super) fn is_stable(value: &Expr) -> bool {
    !value.has_columns() && !value.is_volatile() && !value.has_correlated()
}

/// Whether values of both types are ordered as keys of the first are.
fn have_one_order(column: SqlType, value: SqlType) -> bool {
    let plain = |ty: SqlType| match ty {
        SqlType::Enum(_) => SqlType::Text,
        SqlType::TextBacked(_) | SqlType::Array(_) | SqlType::Record(_) => ty,
        _ => ty.base(),
    };
    plain(column) == plain(value)
}

pub(super) fn compared(predicate: &Expr) -> Option<Compared<'_>> {
    let (a, comparison, b) = match predicate {
        Expr::Column { .. } => (predicate, Comparison::Equal, &TRUE),
        Expr::Not(inner) => (&**inner, Comparison::Equal, &FALSE),
        Expr::IsNotDistinct(a, b) => match &**b {
            Expr::Literal { value: Datum::Bool(true), .. } => return compared(a),
            Expr::Literal { value: Datum::Bool(false), .. } => (&**a, Comparison::Equal, &**b),
            _ => return None,
        },
        Expr::Call { function, args, .. } if args.len() == 2 => {
            (&args[0], function.comparison().filter(|it| *it != Comparison::NotEqual)?, &args[1])
        }
        _ => return None,
    };
    [(a, comparison, b), (b, comparison.turned(), a)].into_iter().find_map(|(side, comparison, value)| {
        let (column, is_exact) = ordered_column(side)?;
        (is_stable(value) && have_one_order(side.ty(), value.ty())).then_some(Compared {
            column,
            comparison,
            value,
            is_exact,
        })
    })
}

/// The value of `column = value`.
pub(super) fn equal_value(predicate: &Expr, id: ColumnId) -> Option<&Expr> {
    compared(predicate)
        .filter(|it| it.column == id && it.is_exact && it.comparison == Comparison::Equal)
        .map(|it| it.value)
}

/// The input and the array of `input = ANY (array)`, where the array is the same for all rows.
pub(super) fn equals_any(predicate: &Expr) -> Option<(&Expr, &Expr)> {
    let Expr::Call { function, args, .. } = predicate else { return None };
    (function.operator == Some(Operator::EqualsAny) && is_stable(&args[1])).then(|| (&args[0], &args[1]))
}

/// `column IN (constants)` or `column = ANY (array)`.
pub(super) fn membership(predicate: &Expr, id: ColumnId) -> Option<KeyMatch> {
    let is_key = |input: &Expr| {
        is_column(input, id)
            && (input.ty() == orrery_expr::functions::extensions::citext::CITEXT
                || !matches!(input.ty(), SqlType::TextBacked(_) | SqlType::Array(_) | SqlType::Record(_)))
    };
    if let Expr::InList { input, list } = predicate {
        return is_key(input)
            .then(|| KeyMatch::Constants(list.iter().filter(|it| !it.is_null()).cloned().collect()));
    }
    let (input, array) = equals_any(predicate)?;
    (is_key(input) && have_one_order(input.ty(), array.ty().element()?))
        .then(|| KeyMatch::Array(array.clone()))
}

/// `column LIKE pattern`, `column ~ pattern` or `starts_with(column, prefix)`.
pub(super) fn pattern(predicate: &Expr) -> Option<(ColumnId, PatternKind, &Expr)> {
    let Expr::Call { function, args, .. } = predicate else { return None };
    let kind = match function.operator? {
        Operator::Like => PatternKind::Like,
        Operator::Matches => PatternKind::Regex,
        Operator::StartsWith => PatternKind::Prefix,
        _ => return None,
    };
    let [input, pattern] = args.as_slice() else { return None };
    let (column, _) = ordered_column(input)?;
    (input.ty().base() == SqlType::Text && is_stable(pattern)).then_some((column, kind, pattern))
}

/// `a > x OR (a = x AND …)`, as in keyset pagination: its first comparison, and the conjuncts of the other arm.
pub(super) fn keyset(predicate: &Expr) -> Option<(Compared<'_>, &[Expr])> {
    let Expr::Or(arms) = predicate else { return None };
    let ([first, Expr::And(rest)] | [Expr::And(rest), first]) = arms.as_slice() else { return None };
    let first = compared(first)?;
    let is_tie = |it: Compared<'_>| {
        it.column == first.column && it.comparison == Comparison::Equal && it.value.same(first.value)
    };
    rest.iter().filter_map(compared).any(is_tie).then_some((first, rest))
}

/// A value in the representation of a key column, for an index join. An integer that does not fit becomes NULL, which matches nothing.
pub(super) fn as_key(value: &Expr, ty: SqlType) -> Option<Expr> {
    let from = value.ty();
    let (least, greatest): (i32, i32) = match (from, ty) {
        (SqlType::Int8, SqlType::Int4) => (i32::MIN, i32::MAX),
        (SqlType::Int8 | SqlType::Int4, SqlType::Int2) => (i16::MIN.into(), i16::MAX.into()),
        // A literal may have more digits than its type says.
        (_, SqlType::Decimal { .. }) if matches!(value, Expr::Literal { .. }) => return None,
        _ => return (have_one_order(ty, from) && from.arrow() == ty.arrow()).then(|| value.clone()),
    };
    let limit = |it: i32| Expr::Literal {
        value: if from == SqlType::Int8 { Datum::Int8(it.into()) } else { Datum::Int4(it) },
        ty: from,
    };
    let fits = Expr::And(vec![
        comparison(">=", value.clone(), limit(least))?,
        comparison("<=", value.clone(), limit(greatest))?,
    ]);
    let narrowed = Expr::Cast { input: Box::new(value.clone()), ty, explicit: false, position: 0 };
    Some(Expr::Case {
        branches: vec![(fits, narrowed)],
        otherwise: Box::new(Expr::Literal { value: Datum::Null, ty }),
        ty,
    })
}

/// `a op b`, of one type.
pub(super) fn comparison(op: &str, a: Expr, b: Expr) -> Option<Expr> {
    let ty = a.ty().base();
    let function = functions::scalars(op).iter().find(|it| it.args == [ty, ty])?;
    Some(Expr::Call { function, args: vec![a, b], ty: SqlType::Bool, position: 0 })
}

/// Rewrites each long `x = $1 OR x = $2 …` of a filter as `x = ANY (ARRAY[$1, $2 …])`, which takes a binary search for each row.
pub(super) fn search_long_lists(expr: &mut Expr) {
    match expr {
        Expr::Or(arms)
            if arms.len() > SHORT_LIST_LENGTH
                && let Some(search) = as_search(arms) =>
        {
            *expr = search
        }
        Expr::Or(_) | Expr::And(_) | Expr::Not(_) => expr.children_mut(search_long_lists),
        _ => {}
    }
}

fn as_search(arms: &[Expr]) -> Option<Expr> {
    let Expr::Call { function: equality, args: first, .. } = &arms[0] else { return None };
    let input = first.first().filter(|it| equality.is_equality() && !it.is_volatile())?;
    let ty = Some(input.ty().base()).filter(|ty| !ty.is_keyed() && equality.args == [*ty, *ty])?;
    let value = |arm: &Expr| match arm {
        Expr::Call { function, args, .. } if std::ptr::eq(*function, *equality) && args[0].same(input) => {
            (args[1].ty() == ty && is_stable(&args[1]) && !super::unnest::raises(&args[1]))
                .then(|| args[1].clone())
        }
        _ => None,
    };
    let args = arms.iter().map(value).collect::<Option<_>>()?;
    let array = Expr::Call { function: &arrays::CONSTRUCTOR, args, ty: ty.array()?, position: 0 };
    Some(Expr::Call {
        function: quantified::quantified("=", false)?,
        args: vec![input.clone(), array],
        ty: SqlType::Bool,
        position: 0,
    })
}
