//! Terms for intervals and rectangles: a size class, the position of the low corner, and that of the high one.
//!
//! A class limits the size, so the low corners of its extents that reach into a window are in a slightly larger window. On a line that is
//! one range of terms. In the plane, positions are in Z-order, and a scan skips the parts of the curve that leave the window (BIGMIN).

use super::Verdict;

const SIGN: u64 = 1 << 63;
const MANTISSA_BITS: u32 = 52;
/// Size class `c` has the biased exponents `2 * c + EXPONENT_BASE` and the next, so each class is four times the one before.
const EXPONENT_BASE: u64 = 767;
const EVEN_BITS: u128 = u128::MAX / 3;
/// Runs of 1, 2, 4 and up to 32 set bits, with gaps as long.
const RUNS: [u64; 6] =
    [u64::MAX / 3, u64::MAX / 5, u64::MAX / 17, u64::MAX / 257, u64::MAX / 65_537, u64::MAX >> 32];

/// `x` and `y`, which are never NaN. On a line `y` is 0.
type Corner = [f64; 2];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Space {
    Line,
    Plane,
}

/// A rectangle with its edges.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Extent {
    pub low: Corner,
    pub high: Corner,
}

/// A set of extents, by where their corners lie.
#[derive(Clone, Debug, PartialEq)]
pub struct Window {
    pub(super) space: Space,
    pub(super) low_corners: Extent,
    pub(super) high_corners: Extent,
    /// It also has the values without an extent, whose term is empty.
    pub(super) has_unplaced: bool,
}

impl Extent {
    pub const ALL: Extent = Extent { low: [f64::NEG_INFINITY; 2], high: [f64::INFINITY; 2] };

    pub(super) fn term(self, space: Space) -> Vec<u8> {
        let class = self.size_class();
        let mut term = space.term_start(class, space.position(self.low));
        if class > 0 {
            space.push_position(space.position(self.high), &mut term);
        }
        term
    }

    /// Class 0 is that of points.
    fn size_class(self) -> u8 {
        if self.low == self.high {
            return 0;
        }
        let size = (self.high[0] - self.low[0]).max(self.high[1] - self.low[1]);
        ((size.to_bits() >> MANTISSA_BITS).saturating_sub(EXPONENT_BASE) / 2).clamp(1, u8::MAX.into()) as u8
    }

    fn contains(self, corner: Corner) -> bool {
        (0..2).all(|axis| self.low[axis] <= corner[axis] && corner[axis] <= self.high[axis])
    }
}

/// No extent of the class is wider or higher.
fn size_limit(class: u8) -> f64 {
    match class {
        0 => 0.0,
        u8::MAX => f64::INFINITY,
        _ => f64::from_bits((2 * u64::from(class) + EXPONENT_BASE + 2) << MANTISSA_BITS),
    }
}

impl Window {
    pub(super) fn judge(&self, term: &[u8]) -> Verdict {
        let Some((&class, positions)) = term.split_first() else {
            return if self.has_unplaced { Verdict::Match } else { self.skip_to_class(0) };
        };
        let mut positions = positions
            .chunks(self.space.position_bytes())
            .map(|bytes| bytes.iter().fold(0_u128, |position, &byte| position << 8 | u128::from(byte)));
        let low = positions.next().unwrap_or_default();
        let high = positions.next().unwrap_or(low);
        if self.low_corners.contains(self.space.corner(low))
            && self.high_corners.contains(self.space.corner(high))
        {
            return Verdict::Match;
        }
        match self.positions_of(class).and_then(|(first, last)| self.space.next_within(low, first, last)) {
            Some(next) if next == low => Verdict::Miss,
            Some(next) => Verdict::SkipTo(self.space.term_start(class, next)),
            None => class.checked_add(1).map_or(Verdict::End, |next| self.skip_to_class(next)),
        }
    }

    fn skip_to_class(&self, least: u8) -> Verdict {
        (least..=u8::MAX)
            .find_map(|class| self.positions_of(class).map(|(first, _)| self.space.term_start(class, first)))
            .map_or(Verdict::End, Verdict::SkipTo)
    }

    /// The first and the last position of the rectangle in which its extents of a class have their low corners.
    fn positions_of(&self, class: u8) -> Option<(u128, u128)> {
        let Window { low_corners, high_corners, .. } = self;
        // `max` ignores the NaN that infinity minus infinity gives.
        let first =
            [0, 1].map(|axis: usize| low_corners.low[axis].max(high_corners.low[axis] - size_limit(class)));
        let last = [0, 1].map(|axis: usize| low_corners.high[axis].min(high_corners.high[axis]));
        (first[0] <= last[0] && first[1] <= last[1])
            .then(|| (self.space.position(first), self.space.position(last)))
    }
}

impl Space {
    fn position_bytes(self) -> usize {
        match self {
            Space::Line => 8,
            Space::Plane => 16,
        }
    }

    fn position(self, [x, y]: Corner) -> u128 {
        match self {
            Space::Line => ordered_bits(x).into(),
            Space::Plane => spread(ordered_bits(x)) << 1 | spread(ordered_bits(y)),
        }
    }

    fn corner(self, position: u128) -> Corner {
        match self {
            Space::Line => [from_ordered_bits(position as u64), 0.0],
            Space::Plane => [gather(position >> 1), gather(position)].map(from_ordered_bits),
        }
    }

    fn term_start(self, class: u8, position: u128) -> Vec<u8> {
        let mut term = Vec::with_capacity(1 + 2 * self.position_bytes());
        term.push(class);
        self.push_position(position, &mut term);
        term
    }

    fn push_position(self, position: u128, term: &mut Vec<u8>) {
        term.extend_from_slice(&position.to_be_bytes()[size_of::<u128>() - self.position_bytes()..]);
    }

    /// The least position from `position` on that is in the rectangle with the corners `first` and `last`.
    fn next_within(self, position: u128, mut first: u128, mut last: u128) -> Option<u128> {
        if self == Space::Line {
            return (position <= last).then_some(position.max(first));
        }
        // Each bit halves the plane. The rectangle shrinks to the half that has the position.
        let mut later_half = None;
        let shared_count = ((position ^ first) | (position ^ last)).leading_zeros();
        for place in (0..u128::BITS - shared_count).rev() {
            let bit = 1_u128 << place;
            let rest_of_axis = (EVEN_BITS << (place % 2)) & (bit - 1);
            let upper_start = (first & !rest_of_axis) | bit;
            match [position, first, last].map(|bits| bits & bit != 0) {
                [false, true, _] => return Some(first),
                [true, _, false] => return later_half,
                [true, false, true] => first = upper_start,
                [false, false, true] => {
                    later_half = Some(upper_start);
                    last = (last & !bit) | rest_of_axis;
                }
                [false, false, false] | [true, true, true] => {}
            }
        }
        Some(position)
    }
}

/// An integer in the order of the numbers, the same for both zeros.
pub fn ordered_bits(value: f64) -> u64 {
    match (value + 0.0).to_bits() {
        _ if value.is_nan() => u64::MAX,
        bits if bits & SIGN == 0 => bits | SIGN,
        bits => !bits,
    }
}

fn from_ordered_bits(bits: u64) -> f64 {
    f64::from_bits(if bits & SIGN == 0 { !bits } else { bits ^ SIGN })
}

/// Moves the bits to the even places.
fn spread(bits: u64) -> u128 {
    let half = |bits: u64| {
        (0..5_usize).rev().fold(bits & RUNS[5], |bits, step| (bits | (bits << (1_u32 << step))) & RUNS[step])
    };
    u128::from(half(bits >> 32)) << 64 | u128::from(half(bits))
}

/// The inverse of [`spread`], which ignores the odd places.
fn gather(bits: u128) -> u64 {
    let half = |bits: u64| {
        (0..5_usize).fold(bits & RUNS[0], |bits, step| (bits | (bits >> (1_u32 << step))) & RUNS[step + 1])
    };
    half((bits >> 64) as u64) << 32 | half(bits as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes() {
        let interval = Extent { low: [1.0, 0.0], high: [2.0, 0.0] };
        assert_eq!(
            interval.term(Space::Line),
            [128, 0xbf, 0xf0, 0, 0, 0, 0, 0, 0, 0xc0, 0, 0, 0, 0, 0, 0, 0]
        );
        let point = Extent { low: [2.0, -0.0], high: [2.0, 0.0] };
        assert_eq!(point.term(Space::Plane), [0, 0xe0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn a_scan_skips_no_extent_of_its_window() {
        let ends = [f64::NEG_INFINITY, -1e200, -3.5, 0.0, 1e-200, 0.5, 3.9, 4.0, 17.0, f64::INFINITY];
        let pairs = ends.into_iter().flat_map(|low| ends.map(|high| (low, high)));
        let sides = Vec::from_iter(pairs.filter(|(low, high)| low <= high));
        for (space, heights, step) in [(Space::Line, &[(0.0, 0.0)][..], 1), (Space::Plane, &sides[..], 31)] {
            let mut all = Vec::from_iter(sides.iter().flat_map(|&(left, right)| {
                heights.iter().map(move |&(bottom, top)| Extent { low: [left, bottom], high: [right, top] })
            }));
            all.sort_by_cached_key(|extent| extent.term(space));
            for query in all.iter().step_by(step) {
                let low_corners = Extent { high: query.high, ..Extent::ALL };
                let high_corners = Extent { low: query.low, ..Extent::ALL };
                let window = Window { space, low_corners, high_corners, has_unplaced: false };
                let mut verdict = window.judge(&[]);
                for extent in &all {
                    let term = extent.term(space);
                    match &verdict {
                        Verdict::End => {}
                        Verdict::SkipTo(next) if term < *next => {}
                        _ => verdict = window.judge(&term),
                    }
                    let overlaps = low_corners.contains(extent.low) && high_corners.contains(extent.high);
                    assert_eq!(verdict == Verdict::Match, overlaps, "{extent:?} and {query:?}");
                }
            }
        }
    }
}
