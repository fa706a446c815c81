//! Adds the implicit casts that PostgreSQL prints: `'a'::text`, `(name)::text`, `(1)::numeric`.
//!
//! The binder makes more casts than PostgreSQL, which has operators for `integer` beside `bigint`, say. Only those are added that
//! PostgreSQL makes too, so that a printed definition means the same there.

use super::record::Recorder;
use orrery_expr::functions;
use orrery_parse::ast::{Callee, Expr, ExprKind, FunctionCall, Name, NamedType, TypeName};
use orrery_parse::walk;
use orrery_types::catalog::Ref;
use orrery_types::text_backed::TextBacked;
use orrery_types::{Reg, SqlType};

/// What an expression is an operand of.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Parent {
    Operator,
    Function,
    Aggregate,
    /// Its casts decide among the overloads that users add later.
    UsersFunction,
    /// CASE, COALESCE, ARRAY and the like, whose operands get one type.
    OneType,
    /// Only literals show their type.
    Other,
}

/// Gives a literal without a type the one that it got.
pub(super) fn literal(recorder: &Recorder, expr: &mut Expr) {
    operand(recorder, expr, Parent::Other);
}

pub(super) fn operands(recorder: &Recorder, expr: &mut Expr) {
    mark_extension_operator(recorder, expr);
    let parent = match &mut expr.kind {
        ExprKind::NamedCast { input, named } if named.is_array => return elements(input, &named.name),
        ExprKind::Cast { .. } | ExprKind::NamedCast { .. } | ExprKind::Coerced { .. } | ExprKind::Row(_) => {
            return;
        }
        ExprKind::Function(call) => return arguments(recorder, call),
        ExprKind::InList { input, list, .. } => return in_list(recorder, input, list),
        ExprKind::Unary { .. } | ExprKind::Binary { .. } | ExprKind::Like { .. } => Parent::Operator,
        ExprKind::Between { .. } | ExprKind::IsDistinct { .. } | ExprKind::NullIf(..) => Parent::Operator,
        ExprKind::QuantifiedArray { .. } | ExprKind::InSubquery { .. } => Parent::Operator,
        ExprKind::Case { otherwise, .. } => {
            if let (None, Some(&ty)) = (&otherwise, recorder.types.get(&expr.at)) {
                *otherwise = Some(Box::new(Expr { kind: ExprKind::Null, at: 0 }));
                otherwise.iter_mut().for_each(|it| coerce(it, ty.base_of_value()));
            }
            Parent::OneType
        }
        ExprKind::Coalesce(_) | ExprKind::Extreme { .. } | ExprKind::Array(_) => Parent::OneType,
        _ => Parent::Other,
    };
    walk::operands(expr).into_iter().for_each(|it| operand(recorder, it, parent));
}

/// Casts the operand that selects an extension's operator to its own type. By that the printer knows that the operator may need a schema.
fn mark_extension_operator(recorder: &Recorder, expr: &mut Expr) {
    let op = match &expr.kind {
        ExprKind::Unary { op, .. }
        | ExprKind::Binary { op, .. }
        | ExprKind::Quantified { op, .. }
        | ExprKind::QuantifiedArray { op, .. } => op.clone(),
        ExprKind::Like { .. } => "~~".to_owned(),
        ExprKind::Between { .. } | ExprKind::InList { .. } | ExprKind::InSubquery { .. } => "=".to_owned(),
        _ => return,
    };
    let operands = walk::operands(expr);
    // A cast to text is printed, so it is left out where a literal has one anyway.
    let has_literal = operands.iter().any(|it| matches!(it.kind, ExprKind::String(_)));
    for (place, operand) in operands.into_iter().take(2).enumerate() {
        let Some(&ty) = recorder.types.get(&operand.at) else { continue };
        let ty = ty.vector().map_or(ty, |it| it.0.ty());
        // A pattern is matched against folded texts.
        let keeps_type =
            recorder.casts.get(&operand.at).is_none_or(|it| *it == ty) || place == 0 && op.contains('~');
        if keeps_type
            && !(has_literal && ty == SqlType::Text)
            && functions::extensions::of_operator(&op, ty).is_some()
        {
            coerce(operand, ty);
        }
    }
}

/// The literals of `ARRAY[…]` that is cast to an array of a user's type.
fn elements(array: &mut Expr, element: &Name) {
    let (ExprKind::Array(items), Some(Ref::Object(id))) = (&mut array.kind, Ref::of(&element.text)) else {
        return;
    };
    items
        .iter_mut()
        .filter(|it| matches!(it.kind, ExprKind::String(_)))
        .for_each(|it| coerce(it, SqlType::Enum(id)));
}

pub(super) fn arguments(recorder: &Recorder, call: &mut FunctionCall) {
    let parent = match Ref::of(&call.name.text) {
        Some(_) => Parent::UsersFunction,
        None if !functions::aggregates(&call.name.text).is_empty() => Parent::Aggregate,
        None => Parent::Function,
    };
    // The field of EXTRACT and the form of NORMALIZE are written as words.
    let word = match call.name.text.as_str() {
        "extract" if call.callee == Callee::Syntax => Some(0),
        "normalize" | "is_normalized" if call.callee == Callee::Syntax => Some(1),
        "collate" => Some(1),
        // PostgreSQL takes a "char" there, and would refuse a text.
        "acldefault" => Some(0),
        _ => None,
    };
    for (_, arg) in call.args.iter_mut().enumerate().filter(|it| Some(it.0) != word) {
        operand(recorder, arg, parent);
    }
}

/// Beside a `varchar`, PostgreSQL takes the list for one of `varchar`, and compares texts.
fn in_list(recorder: &Recorder, input: &mut Expr, list: &mut [Expr]) {
    let is_string = |it: &Expr| matches!(it.kind, ExprKind::String(_));
    if let (Some(SqlType::Varchar(_)), true) = (recorder.types.get(&input.at), list.iter().all(is_string)) {
        let ty = if list.len() > 1 { SqlType::Varchar(None) } else { SqlType::Text };
        list.iter_mut().for_each(|it| coerce(it, ty));
        return coerce(input, SqlType::Text);
    }
    let parent = if list.len() > 1 { Parent::OneType } else { Parent::Operator };
    list.iter_mut().for_each(|it| operand(recorder, it, parent));
    operand(recorder, input, Parent::Operator);
}

fn operand(recorder: &Recorder, expr: &mut Expr, parent: Parent) {
    let (Some(from), Some(&to)) = (recorder.types.get(&expr.at), recorder.casts.get(&expr.at)) else {
        return named_object(recorder, expr);
    };
    let is_literal = matches!(expr.kind, ExprKind::String(_) | ExprKind::Null);
    if is_literal || is_shown(from.base_of_value(), to, parent) {
        coerce(expr, to);
    }
}

/// The argument of `nextval` and the like is not bound as an expression.
fn named_object(recorder: &Recorder, expr: &mut Expr) {
    if let (ExprKind::String(text), true) = (&expr.kind, recorder.meanings.contains_key(&expr.at))
        && !recorder.types.contains_key(&expr.at)
    {
        expr.kind = ExprKind::Regclass(text.clone());
    }
}

fn is_shown(from: SqlType, to: SqlType, parent: Parent) -> bool {
    use SqlType::{Char, Date, Float8, Int2, Int4, Int8, Numeric, Text, Timestamp, Timestamptz, Varchar};
    match (from, to, parent) {
        _ if from == to => false,
        (_, _, Parent::Other) | (SqlType::Record(_), _, _) => false,
        (_, _, Parent::UsersFunction) | (Varchar(_) | Char(_), Text, _) => true,
        (_, _, Parent::Aggregate) => false,
        (Int2 | Int4 | Int8, Numeric | Float8, _) | (Numeric, Float8, _) => true,
        (Int2 | Int4, Int4 | Int8, Parent::OneType) => true,
        (Date | Timestamp, Timestamp | Timestamptz, Parent::OneType | Parent::Function) => true,
        _ => false,
    }
}

fn coerce(expr: &mut Expr, to: SqlType) {
    let ty = match to.element().unwrap_or(to) {
        // These have no name that a cast could use.
        SqlType::Unknown | SqlType::Record(0) | SqlType::TextBacked(TextBacked::Bit(None)) => return,
        SqlType::Reg(Reg::Class) if to.element().is_none() && matches!(expr.kind, ExprKind::Regclass(_)) => {
            return;
        }
        SqlType::Enum(id) | SqlType::Record(id) => {
            let name = Name { text: Ref::Object(id).name(), at: 0 };
            let named = NamedType::new(name, to.element().is_some());
            TypeName { ty: SqlType::Unknown, named: Some(Box::new(named)) }
        }
        SqlType::Vector(..) => to.base().into(),
        _ => to.into(),
    };
    let input = Box::new(std::mem::replace(expr, Expr { kind: ExprKind::Null, at: 0 }));
    expr.kind = ExprKind::Coerced { input, ty };
}
