//! Plans the change of a query's core from the changes of its tables, and the tables as they are afterwards.
//!
//! A change is a set of rows with weights: positive for added ones, negative for removed ones. With A and B in their new state,
//! Δ(A ⋈ B) = ΔA ⋈ B + A ⋈ ΔB − ΔA ⋈ ΔB. So no old snapshot is needed. A *term* is the set of scans that read changes, each named by its first column.

use super::{IncrementalQuery, new_column, plan, without_origins};
use crate::Plan;
use crate::logical::{ColumnId, Logical};
use crate::optimize::Input;
use orrery_base::task::lock;
use orrery_base::{Result, TreeId};
use orrery_expr::Expr;
use orrery_types::SqlType;
use std::sync::Arc;

/// Seven joined tables that have all changed.
const JOIN_TERM_COUNT_MAX: usize = 127;
const CACHED_PLAN_COUNT_MAX: usize = 256;

type Term = Vec<ColumnId>;

/// It reads a table's changes from the working table with the table's id: all columns, and a weight. It gives rows of the core, each followed by
/// weights, whose product with `sign` is the row's.
#[derive(Clone)]
pub struct DeltaPlan {
    pub plan: Arc<Plan>,
    pub sign: i64,
}

impl IncrementalQuery {
    /// The plans whose sum is the change of the core. `None`: too many joined tables have changed.
    pub fn plan_delta(&self, has_changed: &dyn Fn(TreeId) -> bool) -> Result<Option<Vec<DeltaPlan>>> {
        terms(&self.core, has_changed)
            .map(|all| all.into_iter().map(|it| self.plan_term(it)).collect())
            .transpose()
    }

    fn plan_term(&self, term: Term) -> Result<DeltaPlan> {
        if let Some(known) = lock(&self.delta_plans).get(&term) {
            return Ok(known.clone());
        }
        let mut rewrite = Rewrite {
            term: &term,
            input: self.input.clone(),
            output: self.core_output.clone(),
            replaced: Vec::new(),
        };
        let mut root = self.core.clone();
        rewrite.apply(&mut root);
        let plan = plan(without_origins(rewrite.input, &rewrite.replaced), root, rewrite.output)?;
        let (planned, mut known) =
            (DeltaPlan { plan, sign: if term.len() % 2 == 1 { 1 } else { -1 } }, lock(&self.delta_plans));
        if known.len() < CACHED_PLAN_COUNT_MAX {
            known.insert(term, planned.clone());
        }
        Ok(planned)
    }

    /// Forgets the plans once the tables' sizes are far from those that they were chosen for.
    pub fn follow_sizes(&self, row_count: &dyn Fn(&orrery_types::catalog::Table) -> u64) {
        let magnitudes = self.tables().iter().map(|it| row_count(it).max(256).ilog(4)).sum();
        if self.size_magnitudes.swap(magnitudes, std::sync::atomic::Ordering::Relaxed) != magnitudes {
            self.tables()
                .iter()
                .filter(|it| row_count(it) > 4 * it.assumed_rows())
                .for_each(|it| it.live_rows.set(row_count(it)));
            lock(&self.delta_plans).clear();
        }
    }
}

fn terms(node: &Logical, has_changed: &dyn Fn(TreeId) -> bool) -> Option<Vec<Term>> {
    let of_inputs = node.inputs().into_iter().map(|it| terms(it, has_changed)).collect::<Option<Vec<_>>>()?;
    let mut all = of_inputs.concat();
    match (node, &of_inputs[..]) {
        (Logical::Scan { table, columns }, _) if has_changed(table.id) => all.push(vec![columns[0].1]),
        (Logical::Join { .. }, [left, right]) if !left.is_empty() && !right.is_empty() => {
            if all.len() + left.len() * right.len() > JOIN_TERM_COUNT_MAX {
                return None;
            }
            all.extend(
                left.iter().flat_map(|left| right.iter().map(move |right| [&left[..], right].concat())),
            );
        }
        _ => {}
    }
    Some(all)
}

struct Rewrite<'a> {
    term: &'a Term,
    input: Input,
    output: Vec<ColumnId>,
    replaced: Vec<ColumnId>,
}

impl Rewrite<'_> {
    /// Returns whether the node now reads changes.
    fn apply(&mut self, node: &mut Logical) -> bool {
        match node {
            Logical::Scan { table, columns } if self.term.contains(&columns[0].1) => {
                let weight = new_column(&mut self.input.statement.columns, SqlType::Int8);
                let columns = Vec::from_iter(columns.iter().map(|it| it.1).chain([weight]));
                self.output.push(weight);
                self.replaced.extend(&columns);
                *node = Logical::Working { working: table.id.0 as usize, columns };
            }
            // The other inputs have terms of their own.
            Logical::Append { inputs, columns, .. } => {
                let Some(changed) = inputs.iter_mut().position(|it| self.apply(&mut it.0)) else {
                    return false;
                };
                let (input, given) = inputs.swap_remove(changed);
                let given =
                    given.into_iter().map(|id| Expr::Column { id, ty: self.input.statement.columns[id].ty });
                self.replaced.extend(&*columns);
                *node = Logical::Extend {
                    input: Box::new(input),
                    exprs: columns.iter().copied().zip(given).collect(),
                };
            }
            _ => return node.inputs_mut().into_iter().fold(false, |any, it| self.apply(it) | any),
        }
        true
    }
}
