//! Predicts when something that fills up will be full.
//!
//! The recent past is cut into three equal periods, of whole days or weeks so that daily and weekly patterns cancel. A period that grew
//! far more than the others is taken for a bulk load. If each grew faster than the one before, by a like factor, growth is exponential.

use orrery_base::stored;
use std::collections::VecDeque;

/// Levels are millionths of the limit.
pub const FULL: u64 = 1_000_000;
const HOUR_SECONDS: u64 = 3600;
const DAY_SECONDS: u64 = 24 * HOUR_SECONDS;
/// The growth of the last three hours is only believed for so long: it may be the day's peak.
const BURST_SECONDS_MAX: u64 = 12 * HOUR_SECONDS;
/// Nothing is predicted beyond so many periods.
const PERIOD_COUNT_MAX: u64 = 400;
const DAY_COUNT_MAX: usize = 22;

/// Seconds since 1970, and a level.
type Point = (u64, u64);

/// The levels of the last hours and days.
#[derive(Clone, Default)]
pub struct Growth {
    hourly: VecDeque<Point>,
    daily: VecDeque<Point>,
}
stored!(Growth { hourly, daily });

impl Growth {
    /// Records a level, unless the last one is too recent.
    pub fn observe(&mut self, seconds: u64, level: u64) {
        for (points, spacing, count_max) in
            [(&mut self.hourly, HOUR_SECONDS, 4), (&mut self.daily, DAY_SECONDS, DAY_COUNT_MAX)]
        {
            // The clock may have been set back.
            points.retain(|it| it.0 <= seconds);
            if points.back().is_none_or(|it| seconds - it.0 + HOUR_SECONDS / 6 >= spacing) {
                points.push_back((seconds, level.min(FULL)));
                points.drain(..points.len().saturating_sub(count_max));
            }
        }
    }

    /// How long it will take from this level to the limit.
    pub fn seconds_left(&self, level: u64) -> Option<u64> {
        let left = FULL.saturating_sub(level);
        let burst = extrapolate(&self.hourly, left).filter(|it| *it <= BURST_SECONDS_MAX);
        burst.into_iter().chain(extrapolate(&self.daily, left)).min()
    }
}

fn extrapolate(points: &VecDeque<Point>, mut left: u64) -> Option<u64> {
    let last = points.len().checked_sub(1).filter(|it| *it >= 3)?;
    let ends = [3, 2, 1, 0].map(|count| points[last - count * (last / 3)]);
    let period = (ends[3].0 - ends[0].0) / 3;
    // Points are missing where the database was closed, so each gain is scaled to the mean period.
    let gains = [0, 1, 2].map(|at| {
        let (from, to) = (ends[at], ends[at + 1]);
        (to.1 as i64 - from.1 as i64).saturating_mul(period as i64) / (to.0 - from.0).max(1) as i64
    });
    let (mut gain, factor_per_mille) = match acceleration(gains) {
        Some(factor) if rises_week_on_week(points) => (gains[2] as u64, factor),
        _ => (steady_gain(gains)?, 1000),
    };
    for count in 0..PERIOD_COUNT_MAX {
        gain = gain.saturating_mul(factor_per_mille) / 1000;
        if left <= gain {
            return Some(count * period + left.saturating_mul(period) / gain);
        }
        left -= gain;
    }
    None
}

/// The factor from one period's gain to the next, in thousandths, if both steps agree on one.
fn acceleration(gains: [i64; 3]) -> Option<u64> {
    let factor = |at: usize| (gains[at] > 0).then(|| gains[at + 1].saturating_mul(1000) / gains[at] - 1000);
    let (first, second) = (factor(0)?, factor(1)?);
    let (low, high) = (first.min(second), first.max(second));
    (low >= 20 && high / 3 <= low).then(|| 1000 + low.midpoint(high) as u64)
}

/// A sign test over three weeks, against taking noise for acceleration: most days gained more than the same day a week before.
fn rises_week_on_week(points: &VecDeque<Point>) -> bool {
    let gain = |day: usize| points[day].1.saturating_sub(points[day - 1].1);
    points.len() == DAY_COUNT_MAX && (8..DAY_COUNT_MAX).filter(|day| gain(*day) > gain(day - 7)).count() >= 11
}

fn steady_gain(mut gains: [i64; 3]) -> Option<u64> {
    gains.sort_unstable();
    let [low, middle, high] = gains;
    let has_jump = high / 2 > middle || low < 0;
    (middle > 0).then(|| if has_jump { middle } else { (low + middle + high) / 3 }.max(1) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::rng::Rng;

    /// Fills up in `days` with noisy hourly gains, and returns the error in percent of the prediction on day `asked`.
    fn error(seed: u64, (asked, days): (u64, u64), gain: fn(u64) -> u64) -> u64 {
        let mut rng = Rng::new(seed);
        let gains: Vec<u64> = (0..24 * days).map(|hour| gain(hour) * rng.range(70..131)).collect();
        let (total, mut used, mut growth) = (gains.iter().sum::<u64>(), 0, Growth::default());
        for (hour, gain) in (1..=24 * asked).zip(gains) {
            used += gain;
            growth.observe(hour * HOUR_SECONDS, used * FULL / total);
        }
        let actual = (days - asked) * DAY_SECONDS;
        100 * growth.seconds_left(used * FULL / total).unwrap().abs_diff(actual) / actual
    }

    #[test]
    fn dates_are_within_a_fifth() {
        let shapes: [fn(u64) -> u64; 6] = [
            |_| 100,
            |hour| if hour % 24 == 3 { 2000 } else { 10 },
            |hour| if hour / 24 % 7 < 5 && (9..17).contains(&(hour % 24)) { 500 } else { 20 },
            // A bulk load.
            |hour| if hour == 400 { 60_000 } else { 100 },
            |hour| 1000 + hour,
            // It doubles in a month.
            |hour| crate::fixed::exp2(2560 + (hour * 256 / 720) as i32),
        ];
        for (shape, gain) in shapes.into_iter().enumerate() {
            for times in [(25, 55), (30, 44), (60, 90)] {
                let worst = (0..20).map(|seed| error(seed, times, gain)).max().unwrap();
                assert!(worst <= 20, "shape {shape}, {times:?}: {worst} %");
            }
        }
    }

    #[test]
    fn a_runaway_is_seen_in_hours_and_one_jump_is_no_trend() {
        let after = |levels: [u64; 4]| {
            let mut growth = Growth::default();
            (0..).zip(levels).for_each(|(hour, level)| growth.observe(hour * HOUR_SECONDS, level));
            growth.seconds_left(levels[3])
        };
        assert_eq!(after([200_000, 300_000, 400_000, 500_000]), Some(5 * HOUR_SECONDS));
        assert_eq!(after([200_000, 200_000, 200_000, 700_000]), None);
        assert_eq!(after([500_000, 400_000, 300_000, 200_000]), None);
    }
}
