//! One series of the metrics history. It is bounded by its number of samples and not by their age, so a wrong clock costs only the room
//! that the samples of that time take.

use orrery_base::codec::Stored;
use orrery_learn::forecast::{Forecaster, HISTORY_HOURS};
use std::collections::VecDeque;

/// Values by step. Steps are numbered from 1970.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Series {
    /// Steps in ascending order, with their values.
    samples: VecDeque<(u64, u64)>,
    /// What a call takes, to rank statements and tables.
    pub(super) call_micros: u64,
}

impl Series {
    /// 0 where there was no sample.
    pub(super) fn at(&self, step: u64) -> u64 {
        self.samples.get(self.place(step)).filter(|it| it.0 == step).map_or(0, |it| it.1)
    }

    /// The value of a step. In a full series a new step displaces the one that is farthest from it.
    pub(super) fn slot(&mut self, step: u64, count_max: usize) -> &mut u64 {
        if self.samples.get(self.place(step)).is_none_or(|it| it.0 != step) {
            if self.samples.len() >= count_max {
                let distance = |end: Option<&(u64, u64)>| end.map(|it| it.0.abs_diff(step));
                match distance(self.samples.front()) >= distance(self.samples.back()) {
                    true => self.samples.pop_front(),
                    false => self.samples.pop_back(),
                };
            }
            self.samples.insert(self.place(step), (step, 0));
        }
        let place = self.place(step);
        &mut self.samples[place].1
    }

    /// The samples from this step on.
    pub(super) fn since(&self, step: u64) -> impl Iterator<Item = (u64, u64)> {
        self.samples.range(self.place(step)..).copied()
    }

    /// The largest value of so many steps up to this one.
    pub(super) fn peak(&self, step: u64, count: usize) -> u64 {
        let samples = self.since((step + 1).saturating_sub(count as u64)).take_while(|it| it.0 <= step);
        samples.map(|it| it.1).max().unwrap_or(0)
    }

    /// The sum of the last two samples up to this step.
    pub(super) fn latest_sum(&self, step: u64) -> u64 {
        self.samples.range(..self.place(step + 1)).rev().take(2).map(|it| it.1).sum()
    }

    /// Of an hourly series that has a sample in the last five weeks. Its horizon 1 is `hour`.
    pub(super) fn forecaster(&self, hour: u64) -> Option<Forecaster> {
        let first = self.samples.front()?.0.max(hour.saturating_sub(HISTORY_HOURS as u64));
        self.since(first).next().filter(|it| it.0 <= hour)?;
        Forecaster::new((first..hour).map(|it| self.at(it)))
    }

    /// Where a step is, or would be.
    fn place(&self, step: u64) -> usize {
        self.samples.partition_point(|it| it.0 < step)
    }
}

/// The first step, a list of entries, and `call_micros`. An entry is `n` and a value, for a sample after `n - 1` steps without one. A lone
/// 0 is a step without a sample, and is only read.
impl Stored for Series {
    fn put(&self, out: &mut Vec<u8>) {
        let mut next = self.samples.front().map_or(0, |it| it.0);
        (next, self.samples.len()).put(out);
        for &(step, value) in &self.samples {
            (step + 1 - next, value).put(out);
            next = step + 1;
        }
        self.call_micros.put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        let (mut next, count) = <(u64, usize)>::take(input)?;
        let mut samples = VecDeque::new();
        for _ in 0..count {
            let distance = u64::take(input)?;
            next = next.checked_add(distance.max(1))?;
            if distance > 0 {
                samples.push_back((next - 1, u64::take(input)?));
            }
        }
        Some(Series { samples, call_micros: u64::take(input)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_clock_displaces_one_sample_for_each_of_its_own() {
        let mut series = Series::default();
        let mut after = |step| {
            *series.slot(step, 4) += 1;
            assert_eq!(Series::from_bytes(&series.to_bytes()).as_ref(), Some(&series));
            Vec::from_iter(series.since(0))
        };
        [1010, 1012, 1015].into_iter().for_each(|step| drop(after(step)));
        assert_eq!(after(1012), [(1010, 1), (1012, 2), (1015, 1)]);
        assert_eq!(after(1 << 40), [(1010, 1), (1012, 2), (1015, 1), (1 << 40, 1)]);
        assert_eq!(after(3), [(3, 1), (1010, 1), (1012, 2), (1015, 1)]);
        assert_eq!(after(1016), [(1010, 1), (1012, 2), (1015, 1), (1016, 1)]);
        assert_eq!(after(1017), [(1012, 2), (1015, 1), (1016, 1), (1017, 1)]);
    }

    #[test]
    fn both_forms_of_a_gap_are_read() {
        let series = Series { samples: [(10, 7), (13, 8)].into(), call_micros: 5 };
        assert_eq!(series.to_bytes(), [10, 2, 1, 7, 3, 8, 5]);
        assert_eq!(Series::from_bytes(&[10, 4, 1, 7, 0, 0, 1, 8, 5]), Some(series));
    }
}
