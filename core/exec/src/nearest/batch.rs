//! Exact searches for many outer rows of a LATERAL join in one scan, as a matrix product.

use super::{Neighbour, Spec, exact};
use crate::methods::vector::vector_of;
use orrery_base::task::lock;
use orrery_base::{Cx, Result};
use orrery_expr::Expr;
use orrery_plan::{Op, PlanNode};
use orrery_types::datum::Datum;
use orrery_vector::Query;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

const QUERY_COUNT_MAX: usize = 256;
const NEIGHBOUR_COUNT_MAX: usize = 1 << 15;

/// The queries that a scan is going to be run for.
pub struct QueryBatch {
    /// Its number in the plan.
    pub(super) scan: usize,
    queries: Vec<Vec<u8>>,
    found: Mutex<BTreeMap<Vec<u8>, Vec<Neighbour>>>,
}

impl QueryBatch {
    /// If `node` reads an exact search that depends on the outer row only by its query: its number, and that parameter's place in `args`.
    pub(crate) fn scan_in(node: &PlanNode, number: usize, args: &[(usize, Expr)]) -> Option<(usize, usize)> {
        let place_of = |expr: &Expr| {
            args.iter().position(|arg| matches!(expr, Expr::Param { index, .. } if *index == arg.0))
        };
        match &node.op {
            Op::Limit { input, .. } | Op::Sort { input, .. } | Op::Project { input, .. } => {
                Self::scan_in(input, number + 1, args)
            }
            Op::TableScan { bounds, filter, .. } => {
                let nearest = bounds.nearest.as_ref()?;
                let varies =
                    |expr: &Expr| expr.has_correlated() || expr.any(&mut |it| place_of(it).is_some());
                (!filter.iter().chain([&nearest.key]).any(varies))
                    .then_some((number, place_of(&nearest.value)?))
            }
            _ => None,
        }
    }

    pub(crate) fn new(scan: usize, values: &[Datum]) -> Self {
        QueryBatch { scan, queries: values.iter().filter_map(vector_of).collect(), found: Mutex::default() }
    }

    /// A query's first round. It is done for the next queries too.
    pub(super) async fn search(&self, cx: &Cx, spec: &Arc<Spec>, query: &Query) -> Result<Vec<Neighbour>> {
        if let Some(found) = lock(&self.found).get(query.bytes()) {
            return Ok(found.clone());
        }
        let count = spec.nearest.row_count;
        let next = self
            .queries
            .iter()
            .skip_while(|it| *it != query.bytes())
            .take(QUERY_COUNT_MAX.min(NEIGHBOUR_COUNT_MAX / count));
        let queries: Vec<Query> = std::iter::once(query.clone())
            .chain(next.skip(1).map(|it| Query::new(spec.space(), it)))
            .collect();
        let found = exact::search(cx, spec, queries.clone(), count, None).await?;
        let own = found[0].clone();
        *lock(&self.found) = queries.iter().map(|it| it.bytes().to_vec()).zip(found).collect();
        Ok(own)
    }
}
