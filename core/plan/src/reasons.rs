//! What the planner tells of how it came to a plan: what its estimates are made of, which plans lost, and what indexes could have done.

use crate::Outline;
use orrery_expr::Expr;
use orrery_learn::Term;
use orrery_learn::decision::Question;
use orrery_learn::fixed::{ONE, exp2, log2};
use orrery_types::catalog::Table;
use std::sync::Arc;

/// Of a whole plan.
#[derive(Clone, Debug, Default)]
pub struct Reasons {
    pub outline: Outline,
    pub chooser: Chooser,
    /// Other plans that were made to be compared with it, the cheapest first.
    pub rivals: Vec<Rival>,
    /// Where they were asked for ([`crate::optimize::Guide::lists_demands`]).
    pub demands: Vec<Demand>,
}

/// Why it is this plan.
#[derive(Clone, Debug, Default)]
pub enum Chooser {
    /// It is the cheapest.
    #[default]
    Cost,
    /// The planner was held to its outline.
    Outline,
    /// The network expects it to be clearly faster than the cheapest.
    Network(Question),
}

/// A plan that lost.
#[derive(Clone, Debug)]
pub struct Rival {
    pub outline: Outline,
    /// See [`crate::Plan::sketch`].
    pub sketch: String,
    pub cost: f64,
    /// What the network expects of it, if one was asked.
    pub predicted_nanos: Option<u64>,
}

/// What a statement asks of one table that it reads. Expressions are over the table's columns by ordinal.
#[derive(Clone, Debug)]
pub struct Demand {
    pub table: Arc<Table>,
    /// Columns and expressions that must equal a value, the most selective first.
    pub equal: Vec<Expr>,
    /// Those that must be in a range or a list, likewise.
    pub ranges: Vec<Expr>,
    /// What it searches by operators that no B-tree answers.
    pub searches: Vec<Search>,
    /// Columns by which it is joined.
    pub joined: Vec<usize>,
    /// Columns by which its rows are sorted or grouped, and whether descending.
    pub order: Vec<(usize, bool)>,
    /// Predicates without parameters that pick a rare kind of row, with the share that passes.
    pub rare: Vec<(Expr, f64)>,
    /// All columns that are looked at.
    pub read: Vec<usize>,
    /// The column by whose distance the first rows are wanted, and the operator.
    pub nearest: Option<(usize, &'static str)>,
}

/// `key operator value`, where the value is the same for all rows.
#[derive(Clone, Debug)]
pub struct Search {
    pub key: Expr,
    pub operator: &'static str,
    pub value_type: orrery_types::SqlType,
}

/// Of one operator, beside its rows and its cost.
#[derive(Clone, Debug, Default)]
pub struct Estimates {
    /// Rows or entries that it reads of a tree.
    pub visited: f64,
    /// How its rows were estimated, where that can be corrected.
    pub output: Option<Arc<Basis>>,
    /// Likewise `visited`, of a scan that bounds narrow.
    pub entries: Option<Arc<Basis>>,
}

/// What an estimate is made of: see [`orrery_learn::corrections`].
#[derive(Clone, Debug)]
pub struct Basis {
    /// By the statistics alone.
    pub rows: f64,
    /// What the plan was made with.
    pub correction: i32,
    pub key: u64,
    pub terms: Arc<[Term]>,
}

impl Basis {
    /// The rows that the plan reckons with.
    pub fn corrected(&self) -> f64 {
        corrected(self.rows, self.correction)
    }

    /// The correction that would have given so many rows.
    pub fn correction_for(&self, counted: u64) -> i32 {
        log2(counted.max(1)) - log_of(self.rows)
    }
}

/// Never less than one, and the very estimate where there is no correction.
pub(crate) fn corrected(rows: f64, correction: i32) -> f64 {
    if correction == 0 { rows } else { (rows * factor(correction)).max(1.0) }
}

/// 2 to the power of a logarithm in 1/256, between -32 and 32.
pub fn factor(log: i32) -> f64 {
    exp2(log + 31 * ONE) as f64 / (1_u64 << 31) as f64
}

/// The logarithm of a number that is not negative, in 1/256; at least -16.
pub fn log_of(value: f64) -> i32 {
    if value < 1e9 { log2((value * 65_536.0) as u64) - 16 * ONE } else { log2(value as u64) }
}
