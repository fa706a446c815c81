//! The limit on the height of a query's tree, along which the planner and the executor recurse.

use crate::logical::{Logical, Query};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;

/// It has room for the most windows, each with its keys, in a stack of 8 MiB.
const HEIGHT_MAX: usize = 1250;

impl Logical {
    /// The nodes on the longest path down from this one, without the subqueries of its expressions.
    pub(crate) fn height(&self) -> usize {
        self.own_height() + self.inputs().into_iter().map(Logical::height).max().unwrap_or(0)
    }

    /// Checks the tree without the subqueries of its expressions. Errors: 54001.
    pub fn check_height(&self) -> Result<()> {
        within_limit(self.height()).map(drop)
    }

    /// Joins and windows count twice, because they take more of the stack.
    fn own_height(&self) -> usize {
        1 + usize::from(matches!(self, Logical::Join { .. } | Logical::Apply { .. } | Logical::Window { .. }))
    }

    fn height_with_subqueries(&self, subquery_heights: &[usize]) -> usize {
        let inputs = self.inputs().into_iter();
        let mut below = inputs.map(|input| input.height_with_subqueries(subquery_heights)).max().unwrap_or(0);
        for root in self.exprs() {
            root.any(&mut |expr| {
                if let Expr::Subquery { index, .. } = expr {
                    below = below.max(subquery_heights.get(*index).copied().unwrap_or(0));
                }
                false
            });
        }
        self.own_height() + below
    }
}

/// Checks a query with its subqueries, each of which may become a join below the node that uses it. Errors: 54001.
pub(crate) fn check_with_subqueries(query: &Query, subqueries: &[Query]) -> Result<()> {
    if subqueries.is_empty() {
        return Ok(());
    }
    // Each subquery refers only to those before it.
    let mut heights = Vec::with_capacity(subqueries.len() + 1);
    for part in subqueries.iter().chain([query]) {
        heights.push(within_limit(part.root.height_with_subqueries(&heights))?);
    }
    Ok(())
}

fn within_limit(height: usize) -> Result<usize> {
    if height > HEIGHT_MAX {
        let detail = "With its views and WITH queries expanded, too many of its steps stand on each other.";
        return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, "query is too complex").with_detail(detail));
    }
    Ok(height)
}
