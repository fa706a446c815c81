//! Detects anomalies in a series of five-minute values: one is unusual if it, or a moving average of it, lies well outside the range of
//! the last weeks. Rules that assume a distribution, such as three standard deviations, raise far more false alarms on real load.

use orrery_base::stored;

/// The lengths of the moving averages, in values: none, an hour, four hours.
const AVERAGE_LENGTHS: [u64; 3] = [1, 12, 48];
/// Nothing is unusual before a whole day was seen.
const WARM_UP_COUNT: u64 = 288;
/// The usual range takes new values in once an hour, so that a steady climb cannot drag it along.
const UPDATE_COUNT: u64 = 12;
/// An extreme is remembered for one to two of these periods, of five weeks: monthly jobs stay usual.
const PERIOD_COUNT: u64 = 35 * 288;
/// An anomaly ends three hours after its last unusual value.
pub const HOLD_COUNT: u64 = 36;
/// Averages are kept with so many fractional bits.
const FRACTION_BITS: u32 = 8;
const VALUE_MAX: u64 = 1 << 48;

/// See the module.
#[derive(Clone, Default)]
pub struct Detector {
    count: u64,
    averages: Vec<Average>,
}
stored!(Detector { count, averages });

/// An unusual value or average, and the end of the usual range that it has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Anomaly {
    pub value: u64,
    pub bound: u64,
    /// How many values `value` is the moving average of.
    pub length: u64,
}

/// The lowest and the highest value.
type Range = (u64, u64);

#[derive(Clone, Default)]
struct Average {
    value: u64,
    usual: Range,
    this_period: Range,
    last_period: Range,
}
stored!(Average { value, usual, this_period, last_period });

impl Detector {
    /// Judges the next value, and learns from it.
    pub fn observe(&mut self, value: u64) -> Option<Anomaly> {
        self.averages.resize(AVERAGE_LENGTHS.len(), Average::default());
        let mut found = None;
        for (average, length) in self.averages.iter_mut().zip(AVERAGE_LENGTHS) {
            average.add(value.min(VALUE_MAX) << FRACTION_BITS, length, self.count);
            let value = average.value >> FRACTION_BITS;
            found = found.or(average.passed_bound().map(|it| Anomaly {
                value,
                bound: it >> FRACTION_BITS,
                length,
            }));
        }
        self.count += 1;
        found.filter(|_| self.count > WARM_UP_COUNT)
    }
}

impl Average {
    fn add(&mut self, value: u64, length: u64, earlier_count: u64) {
        let weight = length.min(earlier_count + 1);
        self.value = (self.value * (weight - 1) + value) / weight;
        let point = (self.value, self.value);
        if earlier_count < length {
            (self.usual, self.this_period, self.last_period) = (point, point, point);
        }
        if earlier_count.is_multiple_of(UPDATE_COUNT) {
            self.usual = union(self.this_period, self.last_period);
        }
        if earlier_count.is_multiple_of(PERIOD_COUNT) {
            self.last_period = std::mem::replace(&mut self.this_period, point);
        }
        self.this_period = union(self.this_period, point);
    }

    fn passed_bound(&self) -> Option<u64> {
        let (low, high) = self.usual;
        // The other two terms are for series that have hardly varied.
        let margin = ((high - low) / 10).max(high / 100).max(1 << FRACTION_BITS);
        if self.value > high + margin { Some(high) } else { (self.value + margin < low).then_some(low) }
    }
}

fn union(a: Range, b: Range) -> Range {
    (a.0.min(b.0), a.1.max(b.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A daily peak of one hour.
    fn run_days(detector: &mut Detector, count: u64) -> usize {
        let load = |step| if step % 288 / 12 == 9 { 5000 } else { 1000 };
        (0..count * 288).filter_map(|step| detector.observe(load(step))).count()
    }

    #[test]
    fn finds_spikes_drops_and_long_peaks() {
        let mut usual = Detector::default();
        assert_eq!(run_days(&mut usual, 3), 0);
        assert_eq!(usual.clone().observe(6000), Some(Anomaly { value: 6000, bound: 5000, length: 1 }));
        assert_eq!(usual.clone().observe(0), Some(Anomaly { value: 0, bound: 1000, length: 1 }));
        assert!((12..20).contains(&(0..100).position(|_| usual.observe(5000).is_some()).unwrap()));
    }

    #[test]
    fn remembers_an_extreme_for_a_month_and_forgets_it_later() {
        let mut detector = Detector::default();
        run_days(&mut detector, 2);
        detector.observe(100_000);
        run_days(&mut detector, 31);
        assert_eq!(detector.clone().observe(100_000), None);
        run_days(&mut detector, 40);
        assert!(detector.observe(6000).is_some());
    }
}
