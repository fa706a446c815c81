//! Time as a value. The core never reads a clock (L1): drivers pass microseconds in with every poll, and commits are
//! stamped by a hybrid logical clock (Kulkarni et al., "Logical Physical Clocks", 2014) kept in one `u64`.

use std::fmt;

/// Microseconds since the Unix epoch, as the driver's clock has it.
pub type Micros = u64;

/// A hybrid logical clock reading: microseconds since the Unix epoch << 12 | counter. It passes `i64` in 2041, so it is
/// never shown as a bigint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub u64);

/// Bits of the counter within one microsecond.
const COUNTER_BITS: u32 = 12;

impl Timestamp {
    /// Before everything.
    pub const ZERO: Timestamp = Timestamp(0);
    /// After everything.
    pub const MAX: Timestamp = Timestamp(u64::MAX);

    /// No clock is right that says so late a time (2112): it is not believed, and a database that has such a commit is damaged. There must
    /// be timestamps after it.
    pub const LATEST: Timestamp = Timestamp(u64::MAX - (1 << 56));

    /// The first timestamp of this microsecond; of one that no timestamp can tell, the last there is.
    pub fn from_micros(micros: Micros) -> Self {
        Timestamp(micros.saturating_mul(1 << COUNTER_BITS))
    }

    /// The microsecond it is in.
    pub fn micros(self) -> Micros {
        self.0 >> COUNTER_BITS
    }

    /// The next one.
    #[must_use]
    pub fn next(self) -> Self {
        Timestamp(self.0 + 1)
    }

    /// The next reading of a clock that last gave `self`, when the wall says `now`: never below the wall, never back. A wall clock beyond
    /// [`Timestamp::LATEST`] is not believed.
    #[must_use]
    pub fn tick(self, now: Micros) -> Self {
        let wall = Timestamp::from_micros(now);
        if wall >= Timestamp::LATEST { self.next() } else { self.next().max(wall) }
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.micros(), self.0 & ((1 << COUNTER_BITS) - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A commit under such a clock would be the last one ever.
    #[test]
    fn a_clock_of_2112_is_not_believed() {
        let last = Timestamp::from_micros(1_767_225_600_000_000);
        for now in
            [4_503_599_000_000_000, 4_503_599_627_000_000, 5_000_000_000_000_000, i64::MAX as u64, u64::MAX]
        {
            assert_eq!(last.tick(now), last.next(), "{now}");
        }
        let later = last.micros() + 5;
        assert_eq!(last.tick(later), Timestamp::from_micros(later));
    }
}
