//! A plan by its choices: how each table is read, and which relations are joined to which by what method. Literals are no part of it, so
//! the planner can be held to an outline whatever the values of the day are.

use crate::nodes::inputs;
use crate::{JoinKind, Op, Plan, PlanNode};
use orrery_base::hash::hash64;
use orrery_base::stored;
use orrery_types::catalog::Table;
use orrery_types::names;
use std::sync::Arc;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outline {
    /// A hash of each choice, ascending.
    choices: Arc<[u64]>,
}
stored!(Outline { choices });

impl Outline {
    pub(crate) fn new(mut choices: Vec<u64>) -> Self {
        choices.sort_unstable();
        choices.dedup();
        Outline { choices: choices.into() }
    }

    pub(crate) fn choices(&self) -> &[u64] {
        &self.choices
    }

    /// A number for people to call it by, among those of the statement with this id.
    pub fn id(&self, statement: u64) -> u64 {
        self.choices.iter().fold(statement, |hash, choice| hash64(hash, &choice.to_le_bytes())) >> 33
    }
}

/// Bytes of a sketch, about.
const SKETCH_BYTES_MAX: usize = 400;

impl Plan {
    /// What it costs with its subqueries, each counted once.
    pub fn cost(&self) -> f64 {
        self.trees().map(|it| it.cost_estimate).sum()
    }

    /// The root, then each subquery's: the order of their nodes' numbers.
    pub fn trees(&self) -> impl Iterator<Item = &PlanNode> {
        std::iter::once(&self.root).chain(&self.subqueries)
    }

    /// Its choices in a line: `hash join(scan orders, index customers_city_idx)`.
    pub fn sketch(&self) -> String {
        let all = self.trees().filter_map(PlanNode::sketch).collect::<Vec<_>>().join("; ");
        match names::cut(&all, SKETCH_BYTES_MAX) {
            cut if cut.len() < all.len() => format!("{cut}..."),
            _ => all,
        }
    }

    /// The secondary indexes that it reads, as their tables and their places there; one may stand twice.
    pub fn indexes(&self) -> Vec<(Arc<Table>, usize)> {
        self.gather(&|node| match &node.op {
            Op::IndexScan { table, index, .. } | Op::IndexJoin { table, index: Some(index), .. } => {
                Some((table.clone(), *index))
            }
            _ => None,
        })
    }
}

impl PlanNode {
    /// As [`Plan::sketch`]; `None` where no table is read.
    pub fn sketch(&self) -> Option<String> {
        sketch(self)
    }
}

fn sketch(node: &PlanNode) -> Option<String> {
    let below: Vec<String> = inputs(node).into_iter().filter_map(sketch).collect();
    let over = |word: &str| (!below.is_empty()).then(|| format!("{word}({})", below.join(", ")));
    let by_key = |table: &Table| format!("key of {}", names::last(&table.name));
    let by_index = |table: &Table, index: usize| format!("index {}", names::last(&table.indexes[index].name));
    let join = |method: &str, kind: &JoinKind| match kind {
        JoinKind::Inner => format!("{method} join"),
        kind => format!("{method} {} join", format!("{kind:?}").to_lowercase()),
    };
    match &node.op {
        Op::TableScan { table, bounds, .. } if bounds.is_unbounded() => {
            Some(format!("scan {}", names::last(&table.name)))
        }
        Op::TableScan { table, .. } => Some(by_key(table)),
        Op::IndexScan { table, index, .. } => Some(by_index(table, *index)),
        Op::IndexJoin { table, index, kind, .. } => {
            let inner = index.map_or_else(|| by_key(table), |index| by_index(table, index));
            Some(format!("{}({}, {inner})", join("lookup", kind), below.first().map_or("rows", |it| it)))
        }
        Op::EquiJoin { sorted, kind, .. } => over(&join(if *sorted { "merge" } else { "hash" }, kind)),
        Op::NestedLoopJoin { kind, .. } | Op::Apply { kind, .. } => over(&join("loop", kind)),
        Op::Aggregate { .. } => over("aggregate"),
        Op::Sort { .. } => over("sort"),
        _ if below.len() > 1 => over("append"),
        _ => below.into_iter().next(),
    }
}
