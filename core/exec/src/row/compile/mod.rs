//! Compiles a physical plan for the row executor. Every function here returns `None` for what only the batch executor should run.

mod expr;
mod query;
mod write;

use orrery_expr::Expr;
use orrery_plan::{Field, Plan, PlanNode, Statement};
use orrery_types::SqlType;

use super::expr::{Assignment, Node, RowExpr};
use super::frame::{Budget, Slot, UnreturnedValue};
use super::operator::RowOp;
use super::{ExecutorChoice, RowPlan};

/// Beyond these estimates, batches are faster.
const COST_MAX: f64 = 600.0;
const ROW_COUNT_MAX: f64 = 600.0;
/// A run recurses as deep as its plan and expressions are, on a stack that may be small.
const DEPTH_MAX: usize = 32;
const OPERATOR_COUNT_MAX: usize = 48;
const EXPRESSION_COUNT_MAX: usize = 4096;

const BUDGET: Budget = Budget { work: 1 << 13, bytes: 1 << 20, kernel_calls: usize::MAX };
const FORCED_BUDGET: Budget = Budget { work: 1 << 16, bytes: 4 << 20, kernel_calls: usize::MAX };
/// So many calls of kernels take as long as the batch executor needs to begin a query, or to build the operators of a subplan.
const QUERY_KERNEL_CALLS_MAX: usize = 48;
const SUBPLAN_KERNEL_CALLS_MAX: usize = 12;

/// An operator, and the registers of its columns.
type Compiled = (RowOp, Vec<Slot>);

/// What is being compiled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unit {
    Statement,
    /// A part of a plan that the batch executor runs. If it is the step of a recursion, it may read that recursion's working table.
    Subplan {
        working: Option<usize>,
    },
}

struct Compiler<'a> {
    plan: &'a Plan,
    unit: Unit,
    checks_estimates: bool,
    is_write: bool,
    /// The registers of the parameters that stand for columns of outer rows, the innermost last.
    outer: Vec<(usize, Slot)>,
    register_count: usize,
    operator_count: usize,
    expression_count: usize,
    depth: usize,
    calls_functions: bool,
    has_scans: bool,
}

pub(super) fn statement(statement: &Statement, choice: ExecutorChoice) -> Option<RowPlan> {
    let (plan, is_point) = (statement.source(), statement.is_point());
    let checks_estimates = choice == ExecutorChoice::Auto && !is_point;
    if choice == ExecutorChoice::Batch
        || plan.tables.iter().any(|it| it.is_maintained())
        || statement.members().is_some()
        || statement.target().is_some_and(|it| it.is_hypertable())
        || !super::triggers::are_supported(statement)
        || checks_estimates && plan.root.cost_estimate > COST_MAX
    {
        return None;
    }
    let is_write = statement.target().is_some();
    let mut compiler = Compiler { is_write, ..Compiler::new(plan, Unit::Statement, checks_estimates) };
    let rows = match statement {
        Statement::Query(_) => compiler.node(&plan.root, None),
        Statement::Insert(insert) => compiler.insert(insert),
        Statement::Update(update) => compiler.update(update),
        Statement::Delete(delete) => compiler.delete(delete),
        Statement::Merge(_) | Statement::With(_) => None,
    }?;
    let (rows, fields) = match statement.returning() {
        // A fallback would repeat the effect.
        Some(returning) if returning.exprs.iter().any(|it| it.any(&mut |it| it.has_effect())) => return None,
        Some(returning) => (compiler.project(rows, &returning.exprs)?, Some(&returning.fields[..])),
        None => (rows, (!is_write).then_some(&plan.root.fields[..])),
    };
    let only_inserts = matches!(statement, Statement::Insert(_)) && !compiler.has_scans;
    Some(RowPlan {
        unreturned: if only_inserts { UnreturnedValue::Hold } else { UnreturnedValue::Skip },
        takes_locks: is_write || plan.locks_rows(),
        has_triggers: statement.relations().is_some_and(|it| !it.triggers.is_empty()),
        is_point,
        ..compiler.finish(rows, fields, choice)
    })
}

/// Compiles a node of a plan, as [`Unit::Subplan`].
pub(super) fn subplan(
    plan: &Plan,
    node: &PlanNode,
    working: Option<usize>,
    choice: ExecutorChoice,
) -> Option<RowPlan> {
    let checks_estimates = choice == ExecutorChoice::Auto;
    if choice == ExecutorChoice::Batch
        || plan.tables.iter().any(|table| table.is_maintained())
        || checks_estimates && node.cost_estimate > COST_MAX
    {
        return None;
    }
    let mut compiler = Compiler::new(plan, Unit::Subplan { working }, checks_estimates);
    let rows = compiler.node(node, None)?;
    Some(compiler.finish(rows, Some(&node.fields), choice))
}

fn types_of(fields: &[Field]) -> impl Iterator<Item = SqlType> {
    fields.iter().map(|it| it.ty)
}

impl<'a> Compiler<'a> {
    fn new(plan: &'a Plan, unit: Unit, checks_estimates: bool) -> Self {
        Compiler {
            plan,
            unit,
            checks_estimates,
            is_write: false,
            outer: Vec::new(),
            register_count: 0,
            operator_count: 0,
            expression_count: 0,
            depth: 0,
            calls_functions: false,
            has_scans: false,
        }
    }

    /// A plan that gives these rows, and takes no locks.
    fn finish(mut self, rows: Compiled, fields: Option<&[Field]>, choice: ExecutorChoice) -> RowPlan {
        let (root, output) = self.convert(rows, types_of(fields.unwrap_or_default()));
        let budget = match self.unit {
            _ if choice == ExecutorChoice::Row => FORCED_BUDGET,
            Unit::Subplan { .. } => Budget { kernel_calls: SUBPLAN_KERNEL_CALLS_MAX, ..BUDGET },
            Unit::Statement if self.checks_estimates && !self.is_write && !self.plan.locks_rows() => {
                Budget { kernel_calls: QUERY_KERNEL_CALLS_MAX, ..BUDGET }
            }
            // Changes and locks cost far more in batches than their kernels save, and one row by its key gains nothing from a batch.
            Unit::Statement => BUDGET,
        };
        RowPlan {
            root,
            output,
            fields: fields.map(Into::into),
            register_count: self.register_count,
            budget,
            takes_locks: false,
            calls_functions: self.calls_functions,
            has_triggers: false,
            is_point: false,
            unreturned: UnreturnedValue::Skip,
            skipped_runs: 0.into(),
        }
    }

    fn slot(&mut self, ty: SqlType) -> Slot {
        self.register_count += 1;
        Slot { register: self.register_count - 1, ty }
    }

    fn slots(&mut self, types: impl Iterator<Item = SqlType>) -> Vec<Slot> {
        types.map(|ty| self.slot(ty)).collect()
    }

    fn nested<T>(&mut self, compile: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        if self.depth >= DEPTH_MAX
            || self.operator_count > OPERATOR_COUNT_MAX
            || self.expression_count > EXPRESSION_COUNT_MAX
        {
            return None;
        }
        self.depth += 1;
        let compiled = compile(self);
        self.depth -= 1;
        compiled
    }

    /// The values of expressions over each row.
    fn project<'e>(
        &mut self,
        (input, row): Compiled,
        exprs: impl IntoIterator<Item = &'e Expr>,
    ) -> Option<Compiled> {
        let values = exprs.into_iter().map(|it| self.expr(it, &row)).collect::<Option<_>>()?;
        Some(self.computed((input, row), values))
    }

    /// The first columns, in the form of these types.
    fn convert(&mut self, (input, row): Compiled, types: impl Iterator<Item = SqlType>) -> Compiled {
        let values = row.iter().zip(types).map(|(slot, ty)| RowExpr::of(*slot).into_type(ty)).collect();
        self.computed((input, row), values)
    }

    /// A column of the input keeps its register. A column of an outer row is copied, since an outer join may set the copy to NULL.
    fn computed(&mut self, (input, row): Compiled, values: Vec<RowExpr>) -> Compiled {
        let mut assignments: Vec<Assignment> = Vec::new();
        let place = |value: RowExpr| match value.node {
            Node::Register(register) if row.iter().any(|it| it.register == register) => {
                Slot { register, ty: value.ty }
            }
            _ => {
                let slot = self.slot(value.ty);
                assignments.push((slot, value));
                slot
            }
        };
        let slots = values.into_iter().map(place).collect();
        (if assignments.is_empty() { input } else { RowOp::Project(Box::new(input), assignments) }, slots)
    }
}
