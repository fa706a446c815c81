//! Expressions over registers. Control flow, comparisons, integer arithmetic and `||` are computed here; any other call goes to its kernel.

use orrery_base::Governor;
use orrery_expr::functions::EvalContext;
use orrery_expr::functions::compare::Comparison;
use orrery_expr::{Expr, eval};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

use super::cell::{Cell, fits};
use super::frame::{Frame, Slot, Step, Stop, require};
use super::operator::RowOp;

/// A kernel's call for one row costs about as much as scanning this many rows.
pub(super) const KERNEL_WORK: usize = 12;

pub(super) struct RowExpr {
    pub(super) node: Node,
    pub(super) ty: SqlType,
}

pub(super) enum Node {
    Cell(Cell),
    Register(usize),
    Literal(Datum),
    Param(usize),
    /// The same for all rows: computed when it is first needed, and kept in a register.
    Once(Slot, Box<RowExpr>),
    /// The same value in the form of another type, such as a `numeric` without its declared scale.
    Convert(Box<RowExpr>),
    /// A cast that keeps the cell if it fits: between integer types, or to `varchar`.
    Fit(Box<RowExpr>),
    Integer(fn(i64, i64) -> Option<i64>, Box<[RowExpr; 2]>),
    /// `||` of two texts.
    Concatenate(Box<[RowExpr; 2]>),
    /// An integer as text.
    Digits(Box<RowExpr>),
    Compare(Comparison, Box<[RowExpr; 2]>),
    /// AND or OR, with the value that decides it.
    Connective(Cell, Vec<RowExpr>),
    Not(Box<RowExpr>),
    IsNull(Box<RowExpr>),
    Case(Vec<(RowExpr, RowExpr)>, Box<RowExpr>),
    Coalesce(Vec<RowExpr>),
    /// The list is sorted, and has no NULL.
    InList(Box<RowExpr>, Vec<Datum>),
    NextValue(u32),
    /// An expression of the batch executor, whose parameters have these values.
    Kernel(Box<Expr>, Vec<RowExpr>),
    Exists(Box<RowOp>),
    Scalar(Box<RowOp>, Slot),
}

/// Computes a register.
pub(super) type Assignment = (Slot, RowExpr);

impl Frame<'_> {
    #[inline]
    pub(super) fn assign(&mut self, assignments: &[Assignment]) -> Step {
        for (slot, expr) in assignments {
            let cell = expr.eval(self)?;
            self.set(*slot, cell);
        }
        Ok(())
    }

    #[inline]
    pub(super) fn passes(&mut self, condition: &Option<RowExpr>) -> Step<bool> {
        condition.as_ref().map_or(Ok(true), |it| Ok(it.eval(self)? == Cell::TRUE))
    }

    /// Makes the current key of these values, so that equal values give equal keys. Returns whether one is NULL.
    pub(super) fn group_key(&mut self, slots: &[Slot]) -> Step<bool> {
        self.scratch.key.clear();
        for slot in slots {
            let cell = self.get(*slot);
            self.scratch.arena.push_key(&mut self.scratch.key, cell, slot.ty, false)?;
        }
        self.spend_bytes(self.scratch.key.len())?;
        Ok(slots.iter().any(|it| self.get(*it) == Cell::Null))
    }

    #[inline]
    pub(super) fn store(&mut self, value: &Datum, ty: SqlType) -> Step<Cell> {
        match value {
            Datum::Text(text) | Datum::Jsonb(text) => self.spend_bytes(text.len())?,
            Datum::Bytea(bytes) => self.spend_bytes(bytes.len())?,
            Datum::Array(array) => self.spend(array.items.len())?,
            _ => {}
        }
        Ok(self.scratch.arena.store(value, ty)?)
    }
}

impl RowExpr {
    #[inline]
    pub(super) fn eval(&self, frame: &mut Frame<'_>) -> Step<Cell> {
        match &self.node {
            Node::Cell(cell) => Ok(*cell),
            Node::Register(register) => Ok(frame.scratch.registers[*register]),
            Node::Param(index) => self.param(*index, frame),
            _ => self.compute(frame),
        }
    }

    pub(super) fn datum(&self, frame: &mut Frame<'_>) -> Step<Datum> {
        let cell = self.eval(frame)?;
        if let Cell::Bytes(span) = cell {
            frame.spend_bytes((span.end - span.start) as usize)?;
        }
        Ok(frame.scratch.arena.datum(cell, self.ty)?)
    }

    fn param(&self, index: usize, frame: &mut Frame<'_>) -> Step<Cell> {
        frame.store(frame.context.params.get(index).ok_or(Stop::Fallback)?, self.ty)
    }

    fn compute(&self, frame: &mut Frame<'_>) -> Step<Cell> {
        Ok(match &self.node {
            Node::Cell(_) | Node::Register(_) | Node::Param(_) => self.eval(frame)?,
            Node::Literal(value) => frame.store(value, self.ty)?,
            Node::Once(slot, expr) => {
                if frame.get(*slot) == Cell::Unset {
                    let cell = expr.eval(frame)?;
                    frame.set(*slot, cell);
                }
                frame.get(*slot)
            }
            Node::Convert(input) => input.datum(frame).and_then(|value| frame.store(&value, self.ty))?,
            Node::Fit(input) => input.eval(frame).and_then(|cell| fitting(cell, self.ty, frame))?,
            Node::Integer(operation, operands) => {
                match (operands[0].eval(frame)?, operands[1].eval(frame)?) {
                    (Cell::Word(a), Cell::Word(b)) => {
                        fitting(Cell::Word(operation(a, b).ok_or(Stop::Fallback)?), self.ty, frame)?
                    }
                    _ => Cell::Null,
                }
            }
            Node::Concatenate(operands) => match (operands[0].eval(frame)?, operands[1].eval(frame)?) {
                (Cell::Bytes(left), Cell::Bytes(right)) => {
                    frame.spend_bytes(left.len() + right.len())?;
                    Cell::Bytes(frame.scratch.arena.concatenate(left, right))
                }
                _ => Cell::Null,
            },
            Node::Digits(input) => match input.eval(frame)? {
                Cell::Word(word) => Cell::Bytes(frame.scratch.arena.push(word.to_string().as_bytes())),
                _ => Cell::Null,
            },
            Node::Compare(comparison, operands) => {
                let cells = [operands[0].eval(frame)?, operands[1].eval(frame)?];
                let order = frame.scratch.arena.compare(cells, [operands[0].ty, operands[1].ty])?;
                order.map_or(Cell::Null, |order| Cell::bool(comparison.holds(order)))
            }
            Node::Connective(deciding, operands) => connective(*deciding, operands, frame)?,
            Node::Not(input) => match input.eval(frame)? {
                Cell::Word(word) => Cell::bool(word == 0),
                _ => Cell::Null,
            },
            Node::IsNull(input) => Cell::bool(input.eval(frame)? == Cell::Null),
            Node::Case(branches, otherwise) => {
                for (condition, value) in branches {
                    if condition.eval(frame)? == Cell::TRUE {
                        return value.eval(frame);
                    }
                }
                otherwise.eval(frame)?
            }
            Node::Coalesce(args) => args
                .iter()
                .map(|it| it.eval(frame))
                .find(|it| *it != Ok(Cell::Null))
                .unwrap_or(Ok(Cell::Null))?,
            Node::InList(input, list) => match input.datum(frame)? {
                Datum::Null => Cell::Null,
                value => Cell::bool(list.binary_search_by(|it| it.order(&value)).is_ok()),
            },
            Node::NextValue(sequence) => Cell::Word(frame.next_value(*sequence, false)?),
            Node::Kernel(expr, args) => kernel(expr, args, frame)?,
            Node::Exists(rows) => Cell::bool(!rows.run(frame, &mut |_| Ok(false))?),
            Node::Scalar(rows, slot) => {
                let mut value = None;
                rows.run(frame, &mut |frame| {
                    require(value.replace(frame.get(*slot)).is_none()).map(|()| true)
                })?;
                value.unwrap_or(Cell::Null)
            }
        })
    }
}

fn fitting(cell: Cell, ty: SqlType, frame: &Frame<'_>) -> Step<Cell> {
    require(match (cell, ty) {
        (Cell::Word(word), _) => fits(word, ty),
        (Cell::Bytes(span), SqlType::Varchar(Some(limit))) => {
            let (bytes, limit) = (frame.scratch.arena.get(span), limit as usize);
            bytes.len() <= limit || std::str::from_utf8(bytes).is_ok_and(|it| it.chars().count() <= limit)
        }
        _ => true,
    })?;
    Ok(cell)
}

fn connective(deciding: Cell, operands: &[RowExpr], frame: &mut Frame<'_>) -> Step<Cell> {
    frame.spend(operands.len() / 8)?;
    let mut undecided = Cell::bool(deciding == Cell::FALSE);
    for operand in operands {
        match operand.eval(frame)? {
            cell if cell == deciding => return Ok(cell),
            Cell::Null => undecided = Cell::Null,
            _ => {}
        }
    }
    Ok(undecided)
}

#[inline(never)]
fn kernel(expr: &Expr, args: &[RowExpr], frame: &mut Frame<'_>) -> Step<Cell> {
    frame.spend_kernel_call()?;
    let params = args.iter().map(|it| it.datum(frame)).collect::<Step<Vec<_>>>()?;
    let governor = Governor::bounded(256 * frame.budget.work as u64, frame.budget.bytes);
    let at = frame.context;
    // No function that asks when the statement began is compiled.
    let constant = EvalContext::constant(at.transaction_start, at.transaction_start, *at.format, &governor);
    let value = eval::constant(expr, &EvalContext { params: &params, random: Some(at.random), ..constant })?;
    frame.spend(KERNEL_WORK)?;
    frame.spend_bytes(governor.spent() as usize)?;
    frame.store(&value, expr.ty())
}
