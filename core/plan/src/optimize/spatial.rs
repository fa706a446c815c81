//! Estimates for the operators of ranges, networks, label paths and shapes. Their statistics have no useful order, so the operator is tried
//! on the common values and on the histogram's bounds, which are a sample of the rest.

use orrery_base::Governor;
use orrery_expr::functions::EvalContext;
use orrery_expr::gin::OperatorClass;
use orrery_expr::{Expr, eval};
use orrery_types::SqlType;
use orrery_types::catalog::ColumnStatistics;
use orrery_types::columns::array_of;

/// The share of rows that overlap or contain an unknown value, and of those that lie on one side of it.
const DEFAULT_OVERLAP: f64 = 0.001;
const DEFAULT_SIDE: f64 = 0.1;
/// Planning stays short with a part of the bounds, and without the common values of less than this share.
const BOUND_COUNT_MAX: usize = 34;
const COMMON_SHARE_MIN: f64 = 0.005;
const WORK_MAX: u64 = 1 << 20;
const BYTES_MAX: usize = 4 << 20;

/// The share of rows without statistics, if the predicate is one of these operators.
pub(super) fn default_share(predicate: &Expr) -> Option<f64> {
    let Expr::Call { function, args, .. } = predicate else { return None };
    let [left, right] = args.as_slice() else { return None };
    if function.comparison().is_some()
        || function.name.starts_with(char::is_alphabetic)
        || function.name.contains(' ')
    {
        return None;
    }
    [left, right].into_iter().find_map(|operand| match OperatorClass::of_gist(operand.ty()) {
        OperatorClass::Network | OperatorClass::Ltree(_) => Some(DEFAULT_OVERLAP),
        OperatorClass::Range(_) | OperatorClass::Geometry(_) => match function.name {
            "&&" | "@>" | "<@" | "~=" | "-|-" => Some(DEFAULT_OVERLAP),
            _ => Some(DEFAULT_SIDE),
        },
        _ => None,
    })
}

/// The share of rows for a predicate of constants and one column of type `ty`. `None` if it fails for a value.
pub(super) fn sampled_share(predicate: Expr, ty: SqlType, statistics: &ColumnStatistics) -> Option<f64> {
    let ColumnStatistics { most_common, histogram, null_fraction, .. } = statistics;
    let common = Vec::from_iter(most_common.iter().filter(|(_, share)| *share >= COMMON_SHARE_MIN));
    let bounds = histogram.iter().step_by(histogram.len().div_ceil(BOUND_COUNT_MAX).max(1));
    let bound_count = bounds.len();
    let values = array_of(common.iter().map(|(value, _)| value).chain(bounds), ty).ok()?;
    let predicate = predicate.replace_columns(&|_| Some(Expr::Column { id: 0, ty }));
    let governor = Governor::bounded(WORK_MAX, BYTES_MAX);
    let context = EvalContext::constant(0, 0, Default::default(), &governor);
    let passes = eval::filter_mask(&predicate, &[values], common.len() + bound_count, &context).ok()?;

    let mut of_common = 0.0_f64;
    let mut rest: f64 = 1.0 - *null_fraction;
    for (place, (_, share)) in common.iter().enumerate() {
        rest -= *share;
        of_common += if passes.value(place) { *share } else { 0.0 };
    }
    // The most selective predicate may hit one bound by chance.
    let hit_count =
        (0..bound_count).filter(|place| passes.value(common.len() + place)).count().saturating_sub(1);
    Some((of_common + rest * hit_count as f64 / bound_count.max(1) as f64).clamp(DEFAULT_OVERLAP, 1.0))
}
