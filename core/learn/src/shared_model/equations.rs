//! Fits an adapter by Gauss-Newton steps, with Huber's loss on logarithms of times and a ridge towards the base network.
//!
//! Gradients and errors are centred on their means, so the speed of the machine drops out. Floats are only added, multiplied, divided and
//! rounded, which gives the same bits on every platform (L2).

use std::array::from_fn;

use orrery_base::{Result, stored};

use super::Sample;
use crate::fixed::{ONE, exp2, log2};
use crate::network::{Adapter, invalid};
use crate::{FEATURE_COUNT, Network};

const STEP_COUNT: usize = 8;
/// Features are divided by this, so that a one-hot is 1.
const FEATURE_SCALE: f64 = 64.0;
/// The base network counts as much as this many plans for each weight.
const RIDGE: f64 = 0.5;
/// In doublings. A larger error, as of a run that waited for a lock, pulls no harder.
const HUBER_DELTA: f64 = 0.5;
/// Sums are stored in units of one over this.
const SUM_SCALE: f64 = 65_536.0;

type Vector = [f64; FEATURE_COUNT];

/// `(matrix + RIDGE) · weights = right`
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Equations {
    pub(super) plan_count: u64,
    /// Symmetric: its lower triangle, row by row.
    pub(super) matrix: Vec<i64>,
    right: Vec<i64>,
    /// The sum of the gradients, for a bias that leaves the mean prediction where it was.
    gradients: Vec<i64>,
}
stored!(Equations { plan_count, matrix, right, gradients });

/// A sample, linearised around an adapter.
struct Point {
    gradient: Vector,
    /// In doublings: what `gradient · weights` should be.
    target: f64,
    weight: f64,
}

impl Equations {
    /// Those of the last step. `plans` is not empty.
    pub(super) fn fit(base: &Network, plans: &[&Sample]) -> Result<Equations> {
        let around = |adapter| Equations::of(&linearise(base, adapter, plans));
        let first = around(Adapter { bias: 0, weights: [0; FEATURE_COUNT] });
        (1..STEP_COUNT).try_fold(first, |equations, _| equations.solve().map(around))
    }

    /// `None` on overflow.
    pub(super) fn plus(&self, other: &Equations) -> Option<Equations> {
        let add =
            |a: &[i64], b: &[i64]| a.iter().zip(b).map(|(a, b)| a.checked_add(*b)).collect::<Option<_>>();
        Some(Equations {
            plan_count: self.plan_count.checked_add(other.plan_count)?,
            matrix: add(&self.matrix, &other.matrix)?,
            right: add(&self.right, &other.right)?,
            gradients: add(&self.gradients, &other.gradients)?,
        })
    }

    /// Gauss-Jordan elimination. Errors: 22023 unless the matrix is positive definite, as that of any samples is.
    pub(super) fn solve(&self) -> Result<Adapter> {
        let lengths = [self.matrix.len(), self.right.len(), self.gradients.len()];
        if lengths != [triangle(FEATURE_COUNT), FEATURE_COUNT, FEATURE_COUNT] || self.plan_count == 0 {
            return Err(invalid("its fields are damaged"));
        }
        let real = |sum: i64| sum as f64 / SUM_SCALE;
        let cell = |a: usize, b: usize| {
            real(self.matrix[triangle(a.max(b)) + a.min(b)]) + if a == b { RIDGE } else { 0.0 }
        };
        let mut rows: [(Vector, f64); FEATURE_COUNT] =
            from_fn(|a| (from_fn(|b| cell(a, b)), real(self.right[a])));
        for at in 0..FEATURE_COUNT {
            let (pivot, right) = rows[at];
            if pivot[at].is_nan() || pivot[at] <= 0.0 {
                return Err(invalid("its sums cannot come from measurements"));
            }
            for (_, row) in rows.iter_mut().enumerate().filter(|it| it.0 != at) {
                let factor = row.0[at] / pivot[at];
                *row = (from_fn(|it| row.0[it] - factor * pivot[it]), row.1 - factor * right);
            }
        }
        let weights: Vector = from_fn(|at| rows[at].1 / rows[at].0[at]);
        let mean = dot(&weights, &from_fn(|at| real(self.gradients[at]))) / self.plan_count as f64;
        Ok(Adapter {
            bias: (-mean * f64::from(ONE)).round() as i16,
            weights: weights.map(|it| (it / WEIGHT_UNIT).round() as i16),
        })
    }

    fn of(points: &[Point]) -> Equations {
        let sum = |of: &dyn Fn(&Point) -> f64| points.iter().map(|it| it.weight * of(it)).sum::<f64>();
        let stored = |sum: f64| (sum * SUM_SCALE).round() as i64;
        let total = sum(&|_| 1.0);
        let means: Vector = from_fn(|at| sum(&|it| it.gradient[at]) / total);
        let centred = |point: &Point, at: usize| point.gradient[at] - means[at];
        let cells = (0..FEATURE_COUNT).flat_map(|a| (0..=a).map(move |b| (a, b)));
        Equations {
            plan_count: points.len() as u64,
            matrix: cells.map(|(a, b)| stored(sum(&|it| centred(it, a) * centred(it, b)))).collect(),
            right: (0..FEATURE_COUNT).map(|at| stored(sum(&|it| centred(it, at) * it.target))).collect(),
            gradients: means.map(|it| stored(it * points.len() as f64)).into(),
        }
    }
}

/// What 1 in [`Adapter::weights`] is here.
const WEIGHT_UNIT: f64 = FEATURE_SCALE / (ONE * ONE) as f64;

fn linearise(base: &Network, adapter: Adapter, plans: &[&Sample]) -> Vec<Point> {
    let weights = adapter.weights.map(|it| f64::from(it) * WEIGHT_UNIT);
    let network = base.with_adapter(Some(adapter));
    let errors: Vec<i32> = plans.iter().map(|it| log2(it.nanos) - network.plan(&it.nodes)).collect();
    let usual = *errors.clone().select_nth_unstable(errors.len() / 2).1;
    let point = |(plan, error): (&&Sample, i32)| {
        let (gradient, error) = (gradient(&network, plan), f64::from(error - usual) / f64::from(ONE));
        Point {
            gradient,
            target: error + dot(&gradient, &weights),
            weight: HUBER_DELTA / error.abs().max(HUBER_DELTA),
        }
    };
    plans.iter().zip(errors).map(point).collect()
}

/// Of the logarithm of a plan's time: its nodes' features, each weighted by the node's share of that time.
fn gradient(network: &Network, plan: &Sample) -> Vector {
    let times: Vec<f64> = plan.nodes.iter().map(|it| exp2(network.node(it)) as f64).collect();
    let scale = FEATURE_SCALE * times.iter().sum::<f64>();
    from_fn(|at| plan.nodes.iter().zip(&times).map(|(node, time)| f64::from(node[at]) * time / scale).sum())
}

/// The cells in so many rows of a lower triangle.
fn triangle(row_count: usize) -> usize {
    row_count * (row_count + 1) / 2
}

fn dot(a: &Vector, b: &Vector) -> f64 {
    a.iter().zip(b).map(|(a, b)| a * b).sum()
}
