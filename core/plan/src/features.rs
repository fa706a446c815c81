//! A plan as the network sees it: [`FEATURE_COUNT`] small numbers for each operator. A model is trained on these meanings, so whoever
//! changes one trains the shipped model anew.
//!
//! | place | what |
//! |---|---|
//! | 0 to 15 | the kind of operator ([`kind`]): 64 at one place |
//! | 16 to 19 | rows that it gives, that its first and its second input give, that it reads of a tree |
//! | 20 to 23 | bytes of a row, its own cost times ten, parts of its expressions, columns of variable length |
//! | 24, 25 | rows and columns of its table |
//! | 26 to 30 | 64 if it runs in parallel, keeps the first rows only, is the root, gets a runtime filter, is of a subquery |
//! | 31 | 64 if its table is in column leaves |
//!
//! Its own cost has the prices of its functions and cache misses in it. Counts are 4 log2(1 + n). Rows are those that are asked for: below a LIMIT, a share of the estimate.

use crate::nodes::{inputs, own_exprs};
use crate::optimize::cost::without_penalties;
use crate::optimize::width_of;
use crate::reasons::log_of;
use crate::{Op, Parallelism, Plan, PlanNode};
use orrery_learn::fixed::ONE;
use orrery_learn::{FEATURE_COUNT, Features};

const SET: i8 = 64;

impl Plan {
    /// Of its operators, by their numbers.
    pub fn features(&self) -> Vec<Features> {
        let mut all = Vec::new();
        for (place, tree) in self.trees().enumerate() {
            let first = all.len();
            add(tree, 1.0, &mut all);
            all[first..].iter_mut().for_each(|features| features[30] = flag(place > 0));
        }
        all[0][28] = SET;
        self.runtime_filters.iter().for_each(|filter| all[filter.scan][29] = SET);
        all
    }
}

/// `share`: of the node's rows that somebody takes.
fn add(node: &PlanNode, share: f64, all: &mut Vec<Features>) {
    let below = inputs(node);
    let share_of = |place: usize| match &node.op {
        Op::Limit { input, .. } => share * (node.row_estimate / input.row_estimate.max(1.0)).min(1.0),
        Op::Sort { .. } | Op::Aggregate { sorted: false, .. } => 1.0,
        Op::EquiJoin { sorted: false, .. } | Op::NestedLoopJoin { .. } if place == 1 => 1.0,
        _ => share,
    };
    let rows_of = |place: usize| below.get(place).map_or(0.0, |it| it.row_estimate * share_of(place));
    let own_cost = without_penalties(node.cost_estimate)
        - below.iter().map(|input| without_penalties(input.cost_estimate)).sum::<f64>();
    let mut part_count = 0;
    own_exprs(node, &mut |expr| {
        expr.any(&mut |_| {
            part_count += 1;
            false
        });
    });
    let widths = || node.fields.iter().map(|it| width_of(it.ty));
    let table = match &node.op {
        Op::TableScan { table, .. } | Op::IndexScan { table, .. } | Op::IndexJoin { table, .. } => {
            Some(table)
        }
        _ => None,
    };
    let counts = [
        node.row_estimate * share,
        rows_of(0),
        rows_of(1),
        node.estimates.visited * share,
        widths().sum(),
        10.0 * own_cost.max(0.0) * if below.is_empty() { share } else { share_of(0) },
        f64::from(part_count),
        widths().filter(|width| *width > 16.0).count() as f64,
        table.map_or(0.0, |table| table.assumed_rows() as f64),
        table.map_or(0.0, |table| table.columns.len() as f64),
    ];
    let mut features = [0; FEATURE_COUNT];
    features[kind(&node.op)] = SET;
    for (feature, count) in features[16..].iter_mut().zip(counts) {
        *feature = (4 * log_of(1.0 + count) / ONE).clamp(0, 127) as i8;
    }
    features[26] = flag(node.parallelism != Parallelism::Serial);
    features[27] = flag(matches!(node.op, Op::Sort { limit: Some(_), .. }));
    features[31] = flag(table.is_some_and(|table| table.live_rows.are_in_columns()));
    all.push(features);
    below.iter().enumerate().for_each(|(place, input)| add(input, share_of(place), all));
}

fn flag(is_so: bool) -> i8 {
    if is_so { SET } else { 0 }
}

fn kind(op: &Op) -> usize {
    match op {
        Op::TableScan { .. } => 0,
        Op::IndexScan { covering: false, .. } => 1,
        Op::IndexScan { covering: true, .. } => 2,
        Op::Filter { .. } => 3,
        Op::Project { .. } | Op::Fetch { .. } => 4,
        Op::NestedLoopJoin { .. } => 5,
        Op::EquiJoin { sorted: false, .. } => 6,
        Op::EquiJoin { sorted: true, .. } => 7,
        Op::IndexJoin { index: None, .. } => 8,
        Op::IndexJoin { index: Some(_), .. } => 9,
        Op::Aggregate { groups, sorted, .. } if *sorted || groups.is_empty() => 10,
        Op::Aggregate { .. } | Op::Distinct { .. } => 11,
        Op::Sort { .. } => 12,
        Op::Window { .. } => 13,
        Op::Apply { .. } | Op::Recursive { .. } | Op::With { .. } | Op::LockRows { .. } => 14,
        Op::Values { .. }
        | Op::SystemViewScan { .. }
        | Op::GenerateSeries { .. }
        | Op::Working { .. }
        | Op::Limit { .. }
        | Op::Append { .. } => 15,
    }
}
