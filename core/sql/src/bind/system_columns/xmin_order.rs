//! Refuses a statement that relies on the order of `xmin`. The value is followed through expressions, subqueries, views and WITH, but not
//! into a table, a variable or a routine that is called.

use orrery_base::{Governor, Result};
use orrery_expr::functions::row_identity::{AGE_OF_VERSION, ROW_VERSION, unordered_versions};
use orrery_expr::functions::{Aggregate, Operator, asks_running};
use orrery_expr::{Expr, SubqueryUse, WindowFunction};
use orrery_plan::logical::{ColumnId, Logical, LogicalKey, Query};
use orrery_types::SqlType;
use std::collections::BTreeSet;

/// Something that holds a value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Column(ColumnId),
    Param(usize),
    Working { working: usize, place: usize },
}

/// What holds values that are computed from `xmin`.
pub(crate) struct XminFlow<'p> {
    governor: &'p Governor,
    subqueries: &'p [Query],
    holders: BTreeSet<Holder>,
}

impl<'p> XminFlow<'p> {
    pub(crate) fn new(governor: &'p Governor) -> Self {
        XminFlow { governor, subqueries: &[], holders: BTreeSet::new() }
    }

    /// Checks the next part of a statement, and `exprs` over its rows. Later parts read the first of those from `working`. Errors: 0A000.
    pub(crate) fn check(
        &mut self,
        root: &Logical,
        subqueries: &'p [Query],
        exprs: &[Expr],
        working: Option<usize>,
    ) -> Result<()> {
        // Each part numbers its columns and parameters anew.
        self.holders.retain(|holder| matches!(holder, Holder::Working { .. }));
        self.subqueries = subqueries;
        // Correlation and recursion lead back to nodes that have been visited.
        loop {
            let known_count = self.holders.len();
            subqueries.iter().try_for_each(|query| self.node(&query.root))?;
            self.node(root)?;
            for (place, expr) in exprs.iter().enumerate() {
                if self.carries(expr)? {
                    self.holders.extend(working.map(|working| Holder::Working { working, place }));
                }
            }
            if self.holders.len() == known_count {
                return Ok(());
            }
        }
    }

    fn node(&mut self, node: &Logical) -> Result<()> {
        self.governor.spend(64)?;
        node.inputs().into_iter().try_for_each(|input| self.node(input))?;
        let reads_xmin = self.any_carries(node.exprs())?;
        match node {
            Logical::Values { columns, rows } => {
                for (id, cell) in rows.iter().flat_map(|row| columns.iter().zip(row)) {
                    self.assign(Holder::Column(*id), cell)?;
                }
            }
            Logical::Series { columns, .. } => {
                self.holders.extend(of_columns(columns).filter(|_| reads_xmin))
            }
            Logical::Extend { exprs, .. } => self.assign_all(Holder::Column, exprs)?,
            Logical::Apply { args, .. } => self.assign_all(Holder::Param, args)?,
            Logical::Sort { keys, .. } => self.check_keys(keys)?,
            Logical::Aggregate { groups, aggregates, .. } => {
                self.assign_all(Holder::Column, groups)?;
                for (id, call) in aggregates {
                    refuse_if(self.any_carries(call.order_by.iter().map(|key| &call.args[key.arg]))?)?;
                    self.gather(*id, Some(call.function), &call.args)?;
                }
            }
            Logical::Window { order, calls, .. } => {
                self.check_keys(order)?;
                for (id, call) in calls {
                    let aggregate = if let WindowFunction::Aggregate(function) = call.function {
                        Some(function)
                    } else {
                        None
                    };
                    self.gather(*id, aggregate, &call.args)?;
                }
            }
            Logical::Append { inputs, columns, .. } => {
                for (_, given) in inputs {
                    self.copy(of_columns(given), of_columns(columns));
                }
            }
            Logical::Recursive { anchor, step, columns, working, .. } => {
                for (_, given) in [&**anchor, &**step] {
                    self.copy(of_columns(given), of_working(*working));
                    self.copy(of_columns(given), of_columns(columns));
                }
            }
            Logical::With { shared, body, columns, working } => {
                let (_, kept) = &**shared;
                let (_, given) = &**body;
                self.copy(of_columns(kept), of_working(*working));
                self.copy(of_columns(given), of_columns(columns));
            }
            Logical::Working { working, columns } => self.copy(of_working(*working), of_columns(columns)),
            Logical::LockRows { rows, .. } => self.copy(of_columns(&rows.old), of_columns(&rows.columns)),
            Logical::Scan { .. }
            | Logical::VirtualScan { .. }
            | Logical::Filter { .. }
            | Logical::Join { .. }
            | Logical::Limit { .. }
            | Logical::Distinct { .. } => {}
        }
        Ok(())
    }

    /// Checks an expression, and returns whether its value is computed from `xmin`. A truth value never counts.
    fn carries(&mut self, expr: &Expr) -> Result<bool> {
        self.governor.spend(16)?;
        let mut children = Vec::new();
        expr.children(|child| children.push(child));
        let reads_xmin = self.any_carries(children)?;
        let carries = match expr {
            Expr::Column { id, .. } => self.holds(*id),
            Expr::Param { index, .. } => self.holders.contains(&Holder::Param(*index)),
            Expr::Call { function, .. } if std::ptr::eq(*function, &ROW_VERSION) => true,
            // It fails by itself, once it meets a row.
            Expr::Call { function, .. } if std::ptr::eq(*function, &AGE_OF_VERSION) => false,
            Expr::Call { position, .. } if reads_xmin && needs_number(expr) => {
                return Err(unordered_versions().at(*position));
            }
            Expr::Subquery { index, kind, args, .. } => {
                self.assign_all(Holder::Param, args)?;
                let gives_xmin = self.subqueries[*index].output.iter().any(|id| self.holds(*id));
                if let SubqueryUse::Any { test, .. } = kind {
                    refuse_if((gives_xmin || reads_xmin) && test.any(&mut needs_number))?;
                }
                gives_xmin
            }
            _ => reads_xmin,
        };
        Ok(carries && expr.ty() != SqlType::Bool)
    }

    fn any_carries<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) -> Result<bool> {
        let mut carries = false;
        for expr in exprs {
            carries |= self.carries(expr)?;
        }
        Ok(carries)
    }

    /// Follows the arguments of an aggregate or a window function into its result.
    fn gather(&mut self, id: ColumnId, aggregate: Option<&Aggregate>, args: &[Expr]) -> Result<()> {
        let name = aggregate.map_or("", |aggregate| aggregate.name);
        if self.any_carries(args)? && name != "count" {
            refuse_if(matches!(name, "min" | "max") || name.starts_with("percentile"))?;
            self.holders.insert(Holder::Column(id));
        }
        Ok(())
    }

    fn assign(&mut self, holder: Holder, value: &Expr) -> Result<()> {
        if self.carries(value)? {
            self.holders.insert(holder);
        }
        Ok(())
    }

    fn assign_all(&mut self, holder: fn(usize) -> Holder, values: &[(usize, Expr)]) -> Result<()> {
        values.iter().try_for_each(|(number, value)| self.assign(holder(*number), value))
    }

    fn copy(&mut self, sources: impl Iterator<Item = Holder>, targets: impl Iterator<Item = Holder>) {
        for (source, target) in sources.zip(targets) {
            if self.holders.contains(&source) {
                self.holders.insert(target);
            }
        }
    }

    fn check_keys(&self, keys: &[LogicalKey]) -> Result<()> {
        refuse_if(keys.iter().any(|key| self.holds(key.column)))
    }

    fn holds(&self, id: ColumnId) -> bool {
        self.holders.contains(&Holder::Column(id))
    }
}

/// Whether a call takes its arguments for more than tokens that are equal or not.
fn needs_number(expr: &Expr) -> bool {
    let Expr::Call { function, ty, .. } = expr else { return false };
    // The prefixes also cover ANY and ALL of an array.
    if function.name.starts_with('=') || function.name.starts_with("<>") {
        return expr.any(&mut |part| matches!(part, Expr::Call { function, .. } if asks_running(function)));
    }
    *ty == SqlType::Bool
        || function.operator == Some(Operator::Subtract)
        || matches!(function.name, "greatest" | "least")
}

fn refuse_if(is_ordered: bool) -> Result<()> {
    if is_ordered { Err(unordered_versions()) } else { Ok(()) }
}

fn of_columns(ids: &[ColumnId]) -> impl Iterator<Item = Holder> {
    ids.iter().copied().map(Holder::Column)
}

fn of_working(working: usize) -> impl Iterator<Item = Holder> {
    (0..).map(move |place| Holder::Working { working, place })
}
