//! Judges a row again that changed while its statement waited for it: see [`orrery_plan::recheck`].

use crate::dml::{Newest, Target, changed_concurrently};
use crate::query::reserve_sequences;
use crate::{Batch, ExecContext, Query, Shared};
use arrow_array::ArrayRef;
use orrery_base::kv::ReadMode;
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_expr::Expr;
use orrery_plan::ROW_KEY;
use orrery_plan::logical::ColumnId;
use orrery_plan::recheck::{Formula, RowRecheck, Step};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::columns::{array_of, datum_at, nulls_of};
use orrery_types::datum::Datum;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A locked row as the snapshot has it, and as it is now.
pub(crate) struct RowVersions {
    table: Arc<Table>,
    seen: Vec<Datum>,
    pub(crate) newest: Vec<Datum>,
    pub(crate) key: Vec<u8>,
    has_moved: bool,
}

impl RowVersions {
    pub(crate) async fn read(
        cx: &Cx,
        target: &Target<'_>,
        seen_key: &[u8],
        key: Vec<u8>,
        newest: &[u8],
    ) -> Result<Self> {
        let Newest::Row(seen, _) = target.newest(cx, target.table.tree, seen_key, ReadMode::Snapshot).await?
        else {
            return Err(Error::internal("a locked row is not in the snapshot that gave it"));
        };
        Ok(RowVersions {
            table: target.table.clone(),
            seen: target.decode(&seen)?,
            newest: target.decode(newest)?,
            has_moved: key != seen_key,
            key,
        })
    }

    /// The newest value of a column of `table`, and whether it has changed.
    fn column(&self, table: &Table, ordinal: usize) -> Result<(ArrayRef, bool)> {
        if ordinal == ROW_KEY {
            return Ok((
                array_of([&Datum::Bytea(self.key.as_slice().into())], SqlType::Bytea)?,
                self.has_moved,
            ));
        }
        let column = &table.columns[ordinal];
        // A child or a partition may have the column at another ordinal than the table that the statement names.
        let own = if table.id == self.table.id { Some(ordinal) } else { self.table.column(&column.name) };
        let own = own.ok_or_else(|| Error::internal("a table lacks a column of its parent"))?;
        Ok((array_of([&self.newest[own]], column.ty)?, !self.newest[own].identical(&self.seen[own])))
    }
}

/// Runs one [`RowRecheck`] for the rows of a statement.
pub(crate) struct Rechecker {
    recheck: Arc<RowRecheck>,
    runtime: Arc<Shared>,
    /// What evaluates an expression with subqueries that the plan lacks, by their numbers. It keeps their results for the next row.
    subquery_runtimes: BTreeMap<Vec<usize>, Arc<Shared>>,
    /// The row that is being judged.
    values: BTreeMap<ColumnId, ArrayRef>,
    changed: BTreeSet<ColumnId>,
}

impl Rechecker {
    /// `None` if a changed row restarts the statement. One that `is_simple` rechecks under either setting.
    pub(crate) fn new(
        recheck: Option<&Arc<RowRecheck>>,
        is_simple: bool,
        runtime: &Arc<Shared>,
    ) -> Option<Self> {
        let recheck = recheck.filter(|_| is_simple || !runtime.context.environment.restarts_statements())?;
        Some(Rechecker {
            recheck: recheck.clone(),
            runtime: runtime.clone(),
            subquery_runtimes: BTreeMap::new(),
            values: BTreeMap::new(),
            changed: BTreeSet::new(),
        })
    }

    /// What the source would have given in place of `row`, or `None` if nothing. `locked` has `None` for a row that is gone.
    /// Errors: 40001 if the statement must restart to judge it.
    pub(crate) async fn run(
        &mut self,
        cx: &Cx,
        row: &Batch,
        locked: &[Option<RowVersions>],
    ) -> Result<Option<Batch>> {
        let recheck = self.recheck.clone();
        assert_eq!(
            (row.row_count, row.columns.len()),
            (1, recheck.layout.len()),
            "one row with its pinned columns"
        );
        // The steps begin with the row as the snapshot gave it, and replace only what depends on a changed column.
        self.values = recheck.layout.iter().copied().zip(row.columns.iter().cloned()).collect();
        self.changed.clear();
        let qualifies = self.passes(cx, &recheck.steps, locked).await?;
        if let Some(id) = recheck.partner_count.filter(|_| !qualifies && locked.iter().all(Option::is_some))
            && datum_at(&*self.values[&id], SqlType::Int8, 0)? != Datum::Int8(1)
        {
            // It may still qualify with another of its partners.
            return Err(changed_concurrently("update"));
        }
        Ok(qualifies.then(|| Batch {
            columns: recheck.layout.iter().map(|id| self.values[id].clone()).collect(),
            row_count: 1,
        }))
    }

    fn passes<'a>(
        &'a mut self,
        cx: &'a Cx,
        steps: &'a [Step],
        locked: &'a [Option<RowVersions>],
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            for step in steps {
                match step {
                    Step::Load { mark, table, columns } => {
                        let Some(row) = &locked[*mark] else { return Ok(false) };
                        for &(ordinal, id) in columns {
                            let (value, is_changed) = row.column(table, ordinal)?;
                            self.set(id, value, is_changed);
                        }
                    }
                    // Not to ask again also keeps a subquery with SKIP LOCKED or random() from choosing other rows.
                    Step::Test(condition) if !self.may_differ(condition) => {}
                    Step::Test(Formula { expr: condition, .. }) => {
                        if datum_at(&*self.evaluate(cx, condition).await?, condition.ty(), 0)?
                            != Datum::Bool(true)
                        {
                            return Ok(false);
                        }
                    }
                    Step::Compute(id, formula) => {
                        let is_changed = self.may_differ(formula);
                        // The row lacks a value that only a later step reads, so that is computed even if it is unchanged.
                        if is_changed || !self.values.contains_key(id) {
                            let value = self.evaluate(cx, &formula.expr).await?;
                            self.set(*id, value, is_changed);
                        }
                    }
                    Step::Outer { steps, columns } => {
                        if !self.passes(cx, steps, locked).await? {
                            // The pinned partner has stopped matching, and no other one is looked for.
                            for &(id, ty) in columns {
                                self.set(id, nulls_of(ty, 1)?, true);
                            }
                        }
                    }
                }
            }
            Ok(true)
        })
    }

    fn set(&mut self, id: ColumnId, value: ArrayRef, is_changed: bool) {
        self.values.insert(id, value);
        if is_changed {
            self.changed.insert(id);
        }
    }

    fn may_differ(&self, formula: &Formula) -> bool {
        formula.is_volatile || !formula.expr.columns_all(|id| !self.changed.contains(&id))
    }

    async fn evaluate(&mut self, cx: &Cx, expr: &Expr) -> Result<ArrayRef> {
        let mut placed = expr.clone();
        let mut inputs = Vec::new();
        let mut subqueries = Vec::new();
        self.place(&mut placed, &mut inputs, &mut subqueries);
        // The optimizer may have made joins of the subqueries. Then they get a plan of their own, which later rows use too.
        let is_in_plan = |index: &usize| self.runtime.correlated.as_ref().is_some_and(|all| all.has(*index));
        if !subqueries.iter().all(is_in_plan) && !self.subquery_runtimes.contains_key(&subqueries) {
            let context = ExecContext {
                working: self.runtime.working.clone(),
                metrics: None,
                ..self.runtime.context.clone()
            };
            let plan = self
                .recheck
                .plan_subqueries(expr, context.governor.clone())?
                .ok_or_else(|| changed_concurrently("update"))?;
            self.subquery_runtimes.insert(subqueries.clone(), Query::open(plan, context).start(cx).await?);
        }
        let runtime = self.subquery_runtimes.get(&subqueries).unwrap_or(&self.runtime);
        reserve_sequences(cx, runtime, std::slice::from_ref(&placed), 1).await?;
        runtime.array(cx, &placed, &inputs, 1).await
    }

    /// Makes the expression read its columns from `inputs`, and lists its subqueries.
    fn place(&self, expr: &mut Expr, inputs: &mut Vec<ArrayRef>, subqueries: &mut Vec<usize>) {
        if let Expr::Column { id, .. } = expr {
            inputs.push(self.values[id].clone());
            *id = inputs.len() - 1;
        } else if let Expr::Subquery { index, .. } = expr {
            subqueries.push(*index);
        }
        expr.children_mut(|child| self.place(child, inputs, subqueries));
    }
}
