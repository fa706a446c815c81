//! How a statement judges a row again that changed while it waited for its lock. PostgreSQL calls this EvalPlanQual.
//!
//! The locked tables give the newest versions of their rows. Every other relation is *pinned*: it gives the row that it gave before. With
//! one row of each, the tree below the lock is a list of [`Step`]s, whatever plan the optimizer has chosen for it. Subqueries still
//! read the statement's snapshot.

use crate::logical::{ColumnId, FIRST_SUBQUERY_ROWS, Logical, Query, RowMark, Statement};
use crate::{Field, JoinKind, Plan, ROW_KEY, optimize};
use orrery_base::{Error, Governor, Result};
use orrery_expr::Expr;
use orrery_expr::functions::Volatility;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use std::collections::BTreeSet;
use std::sync::Arc;

/// See the module.
#[derive(Clone, Debug)]
pub struct RowRecheck {
    pub steps: Vec<Step>,
    /// The columns of the rows that it takes and gives. The pinned ones that nobody else reads come last.
    pub layout: Vec<ColumnId>,
    /// See [`SourceColumns::partner_count`].
    pub partner_count: Option<ColumnId>,
    /// The statement and its parameter types, if a step has a subquery. Most statements never wait, so that is planned only when needed.
    unplanned: Option<Arc<(Statement, Vec<SqlType>)>>,
}

/// If a step fails, the row no longer qualifies.
#[derive(Clone, Debug)]
pub enum Step {
    /// Takes the newest version of the locked row with this number, and fails if it is gone. The ordinals are those of `table`, which
    /// may be a parent of the row's own.
    Load {
        mark: usize,
        table: Arc<Table>,
        columns: Vec<(usize, ColumnId)>,
    },
    Test(Formula),
    Compute(ColumnId, Formula),
    /// The nullable side of an outer join, with the join's conditions. If one of these steps fails, its columns become NULL.
    Outer {
        steps: Vec<Step>,
        columns: Vec<(ColumnId, SqlType)>,
    },
}

/// An expression of a step.
#[derive(Clone, Debug)]
pub struct Formula {
    pub expr: Expr,
    /// It may give another value although none of its columns has changed.
    pub is_volatile: bool,
}

/// The columns of a change's source that tell about its rows.
#[derive(Clone, Copy)]
pub struct SourceColumns {
    pub key: ColumnId,
    /// With FROM or USING: how many rows it was joined with. The source gives only one of them.
    pub partner_count: Option<ColumnId>,
}

/// Makes the rechecks of a statement, before the optimizer rewrites it.
pub struct RecheckBuilder<'a> {
    pub statement: &'a Statement,
    pub param_types: &'a [SqlType],
}

/// A walk over the tree below a lock.
struct Walk<'a> {
    statement: &'a Statement,
    /// The locked tables, each with the column of its rows' keys.
    marks: &'a [(&'a Arc<Table>, ColumnId)],
    /// The columns so far whose values depend on a locked row.
    dependent: BTreeSet<ColumnId>,
}

impl RecheckBuilder<'_> {
    /// For the source of UPDATE, DELETE or MERGE, which gives the pinned columns too from here on.
    pub fn for_change(
        &self,
        source: &mut Query,
        table: &Arc<Table>,
        SourceColumns { key, partner_count }: SourceColumns,
    ) -> Option<Arc<RowRecheck>> {
        let recheck = RowRecheck { partner_count, ..self.build(&source.root, &[(table, key)])? }
            .for_outputs(source.output.clone());
        for &id in &recheck.layout[source.output.len()..] {
            source.output.push(id);
            source.fields.push(Field { name: String::new(), ty: self.statement.columns[id].ty });
        }
        Some(Arc::new(recheck))
    }

    /// For each locking clause in a tree.
    pub fn attach_to_locks(&self, node: &mut Logical) {
        node.inputs_mut().into_iter().for_each(|input| self.attach_to_locks(input));
        if let Logical::LockRows { input, rows, .. } = node {
            let marks = Vec::from_iter(rows.marks.iter().map(|RowMark { table, key, .. }| (table, *key)));
            rows.row_recheck = self.build(input, &marks);
        }
    }

    /// `None` if a locked row cannot be judged by itself, as below a lateral join.
    fn build(&self, root: &Logical, marks: &[(&Arc<Table>, ColumnId)]) -> Option<RowRecheck> {
        let mut steps = Vec::new();
        Walk { statement: self.statement, marks, dependent: BTreeSet::new() }.add_steps(root, &mut steps)?;
        let has_subquery = root.any_expr(&mut |expr| matches!(expr, Expr::Subquery { .. }));
        let unplanned = has_subquery.then(|| Arc::new((self.statement.clone(), self.param_types.to_vec())));
        Some(RowRecheck { steps, layout: Vec::new(), partner_count: None, unplanned })
    }
}

impl Walk<'_> {
    fn add_steps(&mut self, node: &Logical, steps: &mut Vec<Step>) -> Option<()> {
        // A subtree without a locked table is pinned, and needs no step.
        let Some(mark) = self.mark_in(node) else { return Some(()) };
        let (table, key) = self.marks[mark];
        match node {
            Logical::Scan { columns, .. } => steps.push(self.load(mark, columns.clone())),
            // The members of a table give its visible columns first.
            Logical::Append { columns, .. } | Logical::Values { columns, .. } => {
                let visible = table.visible().map(|(ordinal, _)| ordinal).zip(columns.iter().copied());
                steps.push(self.load(mark, visible.chain([(ROW_KEY, key)]).collect()));
            }
            Logical::Filter { input, predicates } => {
                self.add_steps(input, steps)?;
                steps.extend(self.tests(predicates));
            }
            Logical::Extend { input, exprs } => {
                self.add_steps(input, steps)?;
                for (id, expr) in exprs {
                    if let Some(formula) =
                        self.formula(expr, |node| node.is_volatile_routine() || is_volatile_call(node))
                    {
                        self.dependent.insert(*id);
                        steps.push(Step::Compute(*id, formula));
                    }
                }
            }
            Logical::Join { left, right, kind, on } => {
                self.add_steps(left, steps)?;
                self.add_join(right, *kind, on, steps)?;
            }
            Logical::Apply { left, right, kind, on, args } => {
                self.add_steps(left, steps)?;
                // A lateral side that depends on a locked row would have to run again, and might give any number of rows.
                if self.mark_in(right).is_some() || args.iter().any(|(_, value)| self.is_dependent(value)) {
                    return None;
                }
                self.add_join(right, *kind, on, steps)?;
            }
            // The row keeps the place among the others that its old version had.
            Logical::Sort { input, .. }
            | Logical::Limit { input, .. }
            | Logical::Window { input, .. }
            | Logical::LockRows { input, .. } => {
                self.add_steps(input, steps)?;
            }
            Logical::VirtualScan { .. }
            | Logical::Series { .. }
            | Logical::Aggregate { .. }
            | Logical::Recursive { .. }
            | Logical::With { .. }
            | Logical::Working { .. }
            | Logical::Distinct { .. } => return None,
        }
        Some(())
    }

    fn add_join(
        &mut self,
        right: &Logical,
        kind: JoinKind,
        on: &[Expr],
        steps: &mut Vec<Step>,
    ) -> Option<()> {
        let mut of_right = Vec::new();
        self.add_steps(right, &mut of_right)?;
        of_right.extend(self.tests(on));
        match kind {
            JoinKind::Inner => steps.extend(of_right),
            JoinKind::Left => {
                // Even pinned columns depend on the locked row here, since they become NULL if the condition fails.
                let ids = right.columns();
                self.dependent.extend(&ids);
                let columns = ids.into_iter().map(|id| (id, self.statement.columns[id].ty)).collect();
                steps.push(Step::Outer { steps: of_right, columns });
            }
            _ => return None,
        }
        Some(())
    }

    fn load(&mut self, mark: usize, columns: Vec<(usize, ColumnId)>) -> Step {
        self.dependent.extend(columns.iter().map(|(_, id)| id));
        let (table, _) = self.marks[mark];
        Step::Load { mark, table: table.clone(), columns }
    }

    fn mark_in(&self, node: &Logical) -> Option<usize> {
        let columns = node.columns();
        self.marks.iter().position(|(_, key)| columns.contains(key))
    }

    fn tests(&self, conditions: &[Expr]) -> impl Iterator<Item = Step> {
        // An advisory lock that a condition has taken is not taken a second time.
        let may_vary =
            |node: &Expr| node.is_volatile_routine() || is_volatile_call(node) && !node.uses_shared_state();
        conditions.iter().filter_map(move |condition| self.formula(condition, may_vary)).map(Step::Test)
    }

    /// `None` if its value stays as it was.
    fn formula(&self, expr: &Expr, may_vary: fn(&Expr) -> bool) -> Option<Formula> {
        let is_volatile = expr.any(&mut |node| self.varies(node, may_vary));
        (is_volatile || self.is_dependent(expr)).then(|| Formula { expr: expr.clone(), is_volatile })
    }

    /// A correlated subquery runs for each row, and another only once.
    fn varies(&self, node: &Expr, may_vary: fn(&Expr) -> bool) -> bool {
        match node {
            Expr::Subquery { index, args, .. } if !args.is_empty() => {
                self.statement.subqueries[*index].root.any_expr(&mut |inner| self.varies(inner, may_vary))
            }
            _ => may_vary(node),
        }
    }

    fn is_dependent(&self, expr: &Expr) -> bool {
        !expr.columns_all(|id| !self.dependent.contains(&id))
    }
}

fn is_volatile_call(node: &Expr) -> bool {
    matches!(node, Expr::Call { function, .. } if function.volatility == Volatility::Volatile)
}

impl RowRecheck {
    /// Keeps what is needed to give these columns, which begin its layout.
    pub(crate) fn for_outputs(mut self, outputs: Vec<ColumnId>) -> RowRecheck {
        let mut needed = BTreeSet::from_iter(outputs.iter().copied().chain(self.partner_count));
        keep_needed(&mut self.steps, &mut needed);
        needed.retain(|id| !outputs.contains(id));
        self.layout = outputs;
        self.layout.extend(needed);
        self
    }

    /// A plan that has the subqueries of a step's expression, and runs no others. It is needed where the optimizer has made joins of them.
    /// `None` if one that must run only once would run again.
    pub fn plan_subqueries(&self, expr: &Expr, governor: Arc<Governor>) -> Result<Option<Arc<Plan>>> {
        let unplanned =
            self.unplanned.as_deref().ok_or_else(|| Error::internal("a recheck without its subqueries"))?;
        let (mut statement, param_types) = unplanned.clone();
        let nothing = Query { root: Logical::one_row(), output: Vec::new(), fields: Vec::new() };
        let mut used = BTreeSet::new();
        add_subqueries(expr, &mut used);
        // A subquery refers only to those before it.
        for (index, subquery) in statement.subqueries.iter_mut().enumerate().rev() {
            if used.contains(&index) {
                if subquery.root.any_expr(&mut |node| node.is_volatile_routine() || is_volatile_call(node)) {
                    return Ok(None);
                }
                add_subqueries_of_tree(&subquery.root, &mut used);
            } else {
                // An empty query keeps the numbers of the others as they are.
                *subquery = nothing.clone();
            }
        }
        let methods = optimize::Methods { decorrelate: false, ..optimize::Methods::default() };
        let costs = &optimize::cost::FixedPrices;
        let mut plan = optimize::plan(
            optimize::Input { statement, param_types, methods, costs, guide: Default::default(), governor },
            nothing,
        )?;
        // The statement has locked the tables, and brought the maintained views among them up to date.
        Arc::make_mut(&mut plan).tables.clear();
        Ok(Some(plan))
    }
}

/// Drops the steps whose values nobody reads. `needed` goes from the columns that are read after the steps to those that they take.
fn keep_needed(steps: &mut Vec<Step>, needed: &mut BTreeSet<ColumnId>) {
    // This is a liveness analysis, so it goes from the last step to the first.
    steps.reverse();
    steps.retain_mut(|step| {
        match step {
            Step::Load { columns, .. } => columns.retain(|(_, id)| needed.remove(id)),
            Step::Compute(id, _) if !needed.remove(id) => return false,
            Step::Test(formula) | Step::Compute(_, formula) => {
                formula.expr.each_column(&mut |id| needed.extend([id]))
            }
            Step::Outer { steps, .. } => keep_needed(steps, needed),
        }
        true
    });
    steps.reverse();
}

fn add_subqueries(expr: &Expr, used: &mut BTreeSet<usize>) {
    if let Expr::Subquery { index, .. } = expr {
        used.insert(*index);
    }
    expr.children(|child| add_subqueries(child, used));
}

fn add_subqueries_of_tree(node: &Logical, used: &mut BTreeSet<usize>) {
    if let Logical::Working { working, .. } = node {
        used.extend(working.checked_sub(FIRST_SUBQUERY_ROWS));
    }
    node.exprs().into_iter().for_each(|expr| add_subqueries(expr, used));
    node.inputs().into_iter().for_each(|input| add_subqueries_of_tree(input, used));
}
