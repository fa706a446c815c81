//! Expressions over one row, for statements about one row: integers are computed as they are, all else by the arrays' code over a
//! batch of one.
//!
//! Invariant ONE1: a value is the one that the arrays' code gives. What would raise has none here: whoever asked runs the statement
//! the general way, which raises it in its place.

use super::evaluate_array;
use crate::Expr;
use crate::functions::Operator;
use crate::functions::compare::Comparison;
use crate::functions::{EvalContext, Volatility};
use orrery_base::Governor;
use orrery_base::time::Micros;
use orrery_types::SqlType;
use orrery_types::codec::RowView;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::encode;
use orrery_types::text::FormatSettings;

/// Nothing can cancel this path, so more work or memory than this is left to the general one.
const WORK_MAX: u64 = 4 << 20;
const MEMORY_BYTES_MAX: usize = 1 << 20;

/// What an expression looks at.
#[derive(Clone, Copy)]
pub struct OneRow<'a> {
    /// The row; there is none for the values of an INSERT.
    pub view: Option<RowView<'a>>,
    /// The types of its columns.
    pub types: &'a [SqlType],
    /// `$1…`, of the plan's types.
    pub params: &'a [Datum],
    /// When the transaction began, and what texts depend on.
    pub session_inputs: SessionInputs,
}

/// The session state that a value may depend on.
#[derive(Clone, Copy)]
pub struct SessionInputs {
    /// The transaction's start.
    pub transaction_start: Micros,
    /// The session's time zone, and how it reads and writes values.
    pub format: FormatSettings,
}

/// An expression, taken apart once.
#[derive(Debug)]
pub struct Single {
    node: Node,
    ty: SqlType,
}

type Operation = fn(i64, i64) -> Option<i64>;
type Holds = fn(&i64, &i64) -> bool;

#[derive(Debug)]
enum Node {
    Literal(Datum),
    Param(usize),
    Column(usize),
    /// An integer operator, whose result must fit its type.
    Integer(Operation, Box<[Node; 2]>, SqlType),
    /// An integer as another integer type.
    Resized(Box<Node>, SqlType),
    Compared(Holds, Box<[Node; 2]>),
    /// Anything else, over these columns of the row.
    Other(Expr, Vec<usize>),
}

impl Single {
    /// An expression over the columns of a table of `column_count`, whose value is to be of type `ty`. `None` when one row is not
    /// enough to know it (subqueries, sequences, volatile functions), or one may take long; and unless it `knows_time`, for all that
    /// depends on the session.
    pub fn new(expr: &Expr, ty: SqlType, column_count: usize, knows_time: bool) -> Option<Single> {
        let is_beyond = expr.any(&mut |part| match part {
            Expr::Subquery { .. } => true,
            Expr::Cast { .. } => !knows_time && !is_integer(part.ty()),
            Expr::Column { id, .. } => *id >= column_count,
            Expr::Call { function, .. } => match function.volatility {
                Volatility::Immutable => false,
                Volatility::Stable => !knows_time || function.needs_statement(),
                Volatility::Volatile => true,
            },
            _ => false,
        });
        let is_quick = !is_beyond && expr.rows_at_once().is_none();
        is_quick.then(|| Single { node: integer(expr).unwrap_or_else(|| other(expr)), ty })
    }

    /// Its value; `None`: only the general way can tell.
    pub fn value(&self, row: &OneRow<'_>) -> Option<Datum> {
        match &self.node {
            Node::Literal(value) => Some(value.clone()),
            Node::Param(index) => row.params.get(*index).cloned(),
            Node::Column(column) => {
                encode::decode_column(row.view.as_ref()?, *column, row.types[*column]).ok()
            }
            Node::Compared(holds, operands) => Some(match integers(operands, row)? {
                Some((left, right)) => Datum::Bool(holds(&left, &right)),
                None => Datum::Null,
            }),
            Node::Other(expr, columns) => by_arrays(expr, columns, self.ty, row),
            node => match (integer_value(node, row)?, self.ty) {
                (None, _) => Some(Datum::Null),
                (Some(value), SqlType::Int2) => i16::try_from(value).ok().map(Datum::Int2),
                (Some(value), SqlType::Int4) => i32::try_from(value).ok().map(Datum::Int4),
                (Some(value), SqlType::Int8) => Some(Datum::Int8(value)),
                _ => None,
            },
        }
    }
}

fn is_integer(ty: SqlType) -> bool {
    matches!(ty, SqlType::Int2 | SqlType::Int4 | SqlType::Int8)
}

/// An expression made of integers alone, or a comparison of such.
fn integer(expr: &Expr) -> Option<Node> {
    match expr {
        Expr::Literal { value, ty } if is_integer(*ty) => Some(Node::Literal(value.clone())),
        Expr::Param { index, ty } if is_integer(*ty) => Some(Node::Param(*index)),
        Expr::Column { id, ty } if is_integer(*ty) => Some(Node::Column(*id)),
        Expr::Cast { input, ty, .. } if is_integer(*ty) && is_integer(input.ty()) => {
            Some(Node::Resized(Box::new(integer(input)?), *ty))
        }
        Expr::Call { function, args, ty, .. } => {
            let [left, right] = args.as_slice() else { return None };
            if !is_integer(left.ty()) || left.ty() != right.ty() {
                return None;
            }
            let operands = || Some(Box::new([integer(left)?, integer(right)?]));
            let compute: Operation = match function.operator? {
                Operator::Add => i64::checked_add,
                Operator::Subtract => i64::checked_sub,
                Operator::Multiply => i64::checked_mul,
                Operator::Compare(comparison) => {
                    let holds: Holds = match comparison {
                        Comparison::Equal => i64::eq,
                        Comparison::NotEqual => i64::ne,
                        Comparison::Less => i64::lt,
                        Comparison::LessEqual => i64::le,
                        Comparison::Greater => i64::gt,
                        Comparison::GreaterEqual => i64::ge,
                    };
                    return Some(Node::Compared(holds, operands()?));
                }
                _ => return None,
            };
            is_integer(*ty).then_some(())?;
            Some(Node::Integer(compute, operands()?, *ty))
        }
        _ => None,
    }
}

/// The expression over just the columns that it reads.
fn other(expr: &Expr) -> Node {
    let mut columns = Vec::new();
    expr.each_column(&mut |id| {
        if !columns.contains(&id) {
            columns.push(id);
        }
    });
    fn renumber(expr: &mut Expr, columns: &[usize]) {
        if let Expr::Column { id, .. } = expr {
            *id = columns.iter().position(|it| it == id).unwrap_or(*id);
        }
        expr.children_mut(|child| renumber(child, columns));
    }
    let mut expr = expr.clone();
    renumber(&mut expr, &columns);
    Node::Other(expr, columns)
}

/// Both operands; the inner `None`: one is NULL.
fn integers(operands: &[Node; 2], row: &OneRow<'_>) -> Option<Option<(i64, i64)>> {
    let (left, right) = (integer_value(&operands[0], row)?, integer_value(&operands[1], row)?);
    Some(left.zip(right))
}

/// An integer; the inner `None` is NULL.
fn integer_value(node: &Node, row: &OneRow<'_>) -> Option<Option<i64>> {
    let of = |value: &Datum| match value {
        Datum::Null => Some(None),
        Datum::Int2(value) => Some(Some(i64::from(*value))),
        Datum::Int4(value) => Some(Some(i64::from(*value))),
        Datum::Int8(value) => Some(Some(*value)),
        _ => None,
    };
    match node {
        Node::Literal(value) => of(value),
        Node::Param(index) => of(row.params.get(*index)?),
        Node::Column(column) => {
            let view = row.view.as_ref()?;
            if view.is_null(*column) {
                return Some(None);
            }
            match row.types[*column] {
                SqlType::Int2 => Some(Some(i16::from_le_bytes(view.fixed(*column)).into())),
                SqlType::Int4 => Some(Some(i32::from_le_bytes(view.fixed(*column)).into())),
                SqlType::Int8 => Some(Some(i64::from_le_bytes(view.fixed(*column)))),
                _ => None,
            }
        }
        Node::Integer(operator, operands, ty) => match integers(operands, row)? {
            Some((left, right)) => fitting(operator(left, right)?, *ty).map(Some),
            None => Some(None),
        },
        Node::Resized(input, ty) => match integer_value(input, row)? {
            Some(value) => fitting(value, *ty).map(Some),
            None => Some(None),
        },
        Node::Compared(..) | Node::Other(..) => None,
    }
}

fn fitting(value: i64, ty: SqlType) -> Option<i64> {
    let fits = match ty {
        SqlType::Int2 => i16::try_from(value).is_ok(),
        SqlType::Int4 => i32::try_from(value).is_ok(),
        _ => true,
    };
    fits.then_some(value)
}

fn by_arrays(expr: &Expr, columns: &[usize], ty: SqlType, row: &OneRow<'_>) -> Option<Datum> {
    let column = |&column: &usize| {
        let value = encode::decode_column(row.view.as_ref()?, column, row.types[column]).ok()?;
        array_of([&value], row.types[column]).ok()
    };
    let columns = columns.iter().map(column).collect::<Option<Vec<_>>>()?;
    let SessionInputs { transaction_start, format } = row.session_inputs;
    // Nothing that is let in here asks when the statement began.
    let governor = Governor::bounded(WORK_MAX, MEMORY_BYTES_MAX);
    let constant = EvalContext::constant(transaction_start, transaction_start, format, &governor);
    let context = EvalContext { params: row.params, ..constant };
    let value = evaluate_array(expr, &columns, 1, &context).ok()?;
    datum_at(&*value, ty, 0).ok()
}
