//! Measured times in bounded space: all of them as a [`Histogram`], the last few as a [`Window`].

use crate::fixed::{ONE, exp2, log2};
use orrery_base::stored;
use std::collections::VecDeque;

/// A bucket is a quarter of a doubling wide, so a percentile is off by a tenth at most.
const BUCKET_WIDTH: i32 = ONE / 4;
/// Times of a [`Window`].
pub const WINDOW_COUNT: usize = 9;

/// How often times were of each size.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    /// Buckets that are not empty, in order, and their counts.
    buckets: Vec<(u32, u64)>,
}
stored!(Histogram { buckets });

impl Histogram {
    pub fn add(&mut self, micros: u64) {
        let bucket = if micros == 0 { 0 } else { 1 + (log2(micros) / BUCKET_WIDTH) as u32 };
        match self.buckets.binary_search_by_key(&bucket, |it| it.0) {
            Ok(place) => self.buckets[place].1 += 1,
            Err(place) => self.buckets.insert(place, (bucket, 1)),
        }
    }

    /// The time that so many of a hundred do not pass, about; `None` without any.
    pub fn percentile(&self, percent: u64) -> Option<u64> {
        let mut left = (self.buckets.iter().map(|it| it.1).sum::<u64>() * percent).div_ceil(100);
        let (bucket, _) = self.buckets.iter().find(|(_, count)| {
            left = left.saturating_sub(*count);
            left == 0
        })?;
        Some(bucket.checked_sub(1).map_or(0, |it| exp2(it as i32 * BUCKET_WIDTH + BUCKET_WIDTH / 2)))
    }
}

/// The last [`WINDOW_COUNT`] times, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Window {
    times: VecDeque<u64>,
}
stored!(Window { times });

impl Window {
    pub fn push(&mut self, micros: u64) {
        if self.times.len() >= WINDOW_COUNT {
            self.times.pop_front();
        }
        self.times.push_back(micros);
    }

    pub fn times(&self) -> impl ExactSizeIterator<Item = u64> {
        self.times.iter().copied()
    }

    pub fn median(&self) -> u64 {
        median(self.times())
    }

    /// Whether they are enough to judge by: five, or two that took a tenth of a second together, since noise is a small part of that.
    pub fn is_telling(&self) -> bool {
        self.times.len() >= 5 || self.times.len() >= 2 && self.times().sum::<u64>() >= 100_000
    }
}

/// The middle one; of two the lesser, since noise only ever adds time. 0 of none.
pub fn median<T: Ord + Copy + Default>(values: impl Iterator<Item = T>) -> T {
    let mut values: Vec<T> = values.collect();
    values.sort_unstable();
    values.get(values.len().saturating_sub(1) / 2).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_within_a_tenth() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.percentile(95), None);
        (0..=10_000).for_each(|micros| histogram.add(micros));
        for percent in [10, 50, 95] {
            let found = histogram.percentile(percent).unwrap();
            assert!(found.abs_diff(100 * percent) <= 10 * percent, "{percent}: {found}");
        }
    }

    #[test]
    fn a_window_forgets_and_is_not_moved_by_one_outlier() {
        let mut window = Window::default();
        [900; 20].into_iter().chain([10, 10, 10, 10, 10, 1 << 40]).for_each(|micros| window.push(micros));
        assert_eq!((window.times().len(), window.median()), (WINDOW_COUNT, 10));
    }
}
