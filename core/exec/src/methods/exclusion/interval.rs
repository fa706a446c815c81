//! Maps ranges and networks to intervals of 64-bit numbers, such that values which overlap get intervals which overlap.

use orrery_base::kv::RowLock;
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::network::Address;
use orrery_types::text_backed::ranges::{self, Bound, Range};

const SIGN: u64 = 1 << 63;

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
}

pub(super) fn supports(operator: &str, ty: SqlType) -> bool {
    match ty {
        SqlType::TextBacked(TextBacked::Range(_) | TextBacked::Multirange(_)) => true,
        SqlType::TextBacked(TextBacked::Inet | TextBacked::Cidr) => operator == "&&",
        _ => false,
    }
}

fn extent(value: &Datum, ty: SqlType) -> Result<Extent> {
    let (Datum::Text(text), SqlType::TextBacked(ty)) = (value, ty) else {
        return Err(Error::corrupt("an index entry has no range"));
    };
    Ok(match ty {
        TextBacked::Range(span) => {
            Extent::Ranges(ranges::parse(text, span, Default::default())?.into_iter().map(Some).collect())
        }
        TextBacked::Multirange(span) => Extent::Ranges(ranges::parse_many(text, span, Default::default())?),
        _ => Extent::Network(Address::parse(text, false)?),
    })
}

/// `&&` or `-|-`
pub(super) fn holds(operator: &str, a: &Datum, b: &Datum, ty: SqlType) -> Result<bool> {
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
    let float = |value: f64| match (value + 0.0).to_bits() {
        _ if value.is_nan() => u64::MAX,
        bits if bits & SIGN == 0 => bits | SIGN,
        bits => !bits,
    };
    Some(match bound.value.as_ref()? {
        Datum::Int4(it) | Datum::Date(it) => (i64::from(*it) as u64 ^ SIGN, true),
        Datum::Int8(it) | Datum::Timestamp(it) | Datum::Timestamptz(it) | Datum::Time(it) => {
            (*it as u64 ^ SIGN, true)
        }
        Datum::Float8(it) => (float(*it), true),
        Datum::Numeric(it) => (float(it.to_f64()), false),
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
