//! Maps ranges, networks and shapes to intervals of 64-bit numbers, such that values which overlap get intervals which overlap.

use orrery_base::kv::RowLock;
use orrery_base::{Error, Governor, Result};
use orrery_expr::functions::{EvalContext, scalars};
use orrery_expr::gin::{covered_ranges, fuzzy_box, ordered_bits, shape_of};
use orrery_expr::{Expr, eval};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::network::Address;
use orrery_types::text_backed::ranges::{self, Bound, Range};

const SIGN: u64 = 1 << 63;
/// Comparing two polygons takes quadratic work, and cannot be cancelled here, so it has limits of its own.
const OVERLAP_WORK_MAX: u64 = 1 << 32;
const OVERLAP_BYTES_MAX: usize = 256 << 20;

/// Both ends are included.
#[derive(Clone, Copy)]
pub(super) struct Interval {
    pub(super) first: u64,
    pub(super) last: u64,
}

enum Extent {
    /// Those that are not empty, in order.
    Ranges(Vec<Range>),
    Network(Address),
    /// What it may cover of the x axis.
    Shape(Interval),
}

pub(super) fn supports(operator: &str, ty: SqlType) -> bool {
    match ty {
        SqlType::TextBacked(TextBacked::Range(_) | TextBacked::Multirange(_)) => true,
        SqlType::TextBacked(
            TextBacked::Inet | TextBacked::Cidr | TextBacked::Box | TextBacked::Circle | TextBacked::Polygon,
        ) => operator == "&&",
        _ => false,
    }
}

fn extent(value: &Datum, ty: SqlType) -> Result<Extent> {
    Ok(match (value, ty) {
        (Datum::Text(text), SqlType::TextBacked(TextBacked::Inet | TextBacked::Cidr)) => {
            Extent::Network(Address::parse(text, false)?)
        }
        (Datum::Text(text), _) if let Some(kind) = shape_of(ty) => {
            let bounds = fuzzy_box(kind, text)?;
            Extent::Shape(Interval { first: ordered_bits(bounds.low[0]), last: ordered_bits(bounds.high[0]) })
        }
        _ => Extent::Ranges(covered_ranges(value, ty)?),
    })
}

/// Shapes whose boxes meet are left to the operator itself.
fn shapes_overlap(kind: TextBacked, shapes: [&str; 2]) -> Result<bool> {
    let one = fuzzy_box(kind, shapes[0])?;
    let other = fuzzy_box(kind, shapes[1])?;
    if (0..2).any(|axis| one.high[axis] < other.low[axis] || other.high[axis] < one.low[axis]) {
        return Ok(false);
    }
    let ty = SqlType::TextBacked(kind);
    let function = scalars("&&").iter().copied().find(|function| function.args == [ty, ty]);
    let call = Expr::Call {
        function: function.ok_or_else(|| Error::internal("a shape without the operator &&"))?,
        args: shapes.map(|text| Expr::Literal { value: text.into(), ty }).into(),
        ty: SqlType::Bool,
        position: 0,
    };
    let governor = Governor::bounded(OVERLAP_WORK_MAX, OVERLAP_BYTES_MAX);
    Ok(eval::constant(&call, &EvalContext::constant(0, 0, Default::default(), &governor))?
        == Datum::Bool(true))
}

/// `&&` or `-|-`
pub(super) fn holds(operator: &str, a: &Datum, b: &Datum, ty: SqlType) -> Result<bool> {
    if let (Some(kind), Datum::Text(one), Datum::Text(other)) = (shape_of(ty), a, b) {
        return shapes_overlap(kind, [&**one, &**other]);
    }
    let meets = |a: &[Range], b: &[Range]| a.last().zip(b.first()).is_some_and(|(a, b)| ranges::meets(a, b));
    Ok(match (extent(a, ty)?, extent(b, ty)?) {
        (Extent::Network(a), Extent::Network(b)) => a.covers(&b) || b.covers(&a),
        (Extent::Ranges(a), Extent::Ranges(b)) if operator == "-|-" => meets(&a, &b) || meets(&b, &a),
        (Extent::Ranges(a), Extent::Ranges(b)) => a.iter().any(|a| {
            b.get(b.partition_point(|b| ranges::before(b, a))).is_some_and(|b| ranges::overlap(a, b))
        }),
        _ => false,
    })
}

impl Interval {
    pub(super) const ALL: Interval = Interval { first: 0, last: u64::MAX };

    /// `None` for an empty value.
    pub(super) fn of(operator: &str, value: &Datum, ty: SqlType) -> Result<Option<Interval>> {
        let all = match extent(value, ty)? {
            Extent::Ranges(all) => all,
            Extent::Shape(interval) => return Ok(Some(interval)),
            Extent::Network(it) => {
                let top = |bits: u128| (if it.is_six { bits >> 64 } else { bits }) as u64;
                return Ok(Some(Interval {
                    first: top(it.bits & it.netmask()),
                    last: top(it.bits | it.hostmask()),
                }));
            }
        };
        let (Some(Some((lower, _))), Some(Some((_, upper)))) = (all.first(), all.last()) else {
            return Ok(None);
        };
        let first = position(lower).map_or(0, |it| it.0);
        let last = position(upper).map_or(u64::MAX, |(last, is_exact)| match operator {
            "&&" => last.saturating_sub((is_exact && !upper.inclusive).into()),
            _ => last.saturating_add(1),
        });
        Ok(Some(Interval { first, last: last.max(first) }))
    }

    /// The least even level whose [`span`] holds it.
    pub(super) fn level(self) -> u8 {
        (64 - (self.last - self.first).leading_zeros()).next_multiple_of(2) as u8
    }

    /// Nodes of the binary tree over all numbers, by level and first number: exclusive locks on those that make up the interval, and shared
    /// ones above them. Two intervals' locks conflict exactly if they overlap, and all come in one order.
    pub(super) fn locks(self) -> Vec<(u8, u64, RowLock)> {
        let (mut locks, mut open) = (Vec::new(), vec![(64, 0)]);
        while let Some((level, first)) = open.pop() {
            let last = first + span(level);
            if self.first <= first && last <= self.last {
                locks.push((level, first, RowLock::Update));
            } else if self.first <= last && first <= self.last {
                locks.push((level, first, RowLock::KeyShare));
                open.extend([(level - 1, last - span(level - 1)), (level - 1, first)]);
            }
        }
        locks
    }
}

/// The greatest `last - first` at a level.
pub(super) fn span(level: u8) -> u64 {
    ((1_u128 << level) - 1) as u64
}

/// A number that never falls as the bound rises, and whether it always rises then.
fn position(bound: &Bound) -> Option<(u64, bool)> {
    Some(match bound.value.as_ref()? {
        Datum::Int4(it) | Datum::Date(it) => (i64::from(*it) as u64 ^ SIGN, true),
        Datum::Int8(it) | Datum::Timestamp(it) | Datum::Timestamptz(it) | Datum::Time(it) => {
            (*it as u64 ^ SIGN, true)
        }
        Datum::Float8(it) => (ordered_bits(*it), true),
        Datum::Numeric(it) => (ordered_bits(it.to_f64()), false),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_conflict_exactly_where_intervals_overlap() {
        let ends = [0, 1, 2, 5, SIGN - 1, SIGN, u64::MAX];
        let all = ends
            .iter()
            .flat_map(|&first| ends.map(|last| Interval { first, last }))
            .filter(|it| it.first <= it.last);
        for (a, b) in all.clone().flat_map(|a| all.clone().map(move |b| (a, b))) {
            let others = b.locks();
            let conflicts = a
                .locks()
                .iter()
                .any(|x| others.iter().any(|y| (x.0, x.1) == (y.0, y.1) && x.2.max(y.2) == RowLock::Update));
            assert_eq!(conflicts, a.first <= b.last && b.first <= a.last);
        }
    }
}
