//! Forecasts an hourly series up to a day ahead, as a weighted mean of eight simple predictors.
//!
//! The weights are fitted in one pass over the history by exponentiated gradient descent on the absolute error (Kivinen and Warmuth,
//! 1997). Each hour is predicted before it is learned from, so the pass also measures the error. Nothing but the history is stored.

pub const DAY_HOURS: usize = 24;
pub const WEEK_HOURS: usize = 7 * DAY_HOURS;
/// The length of history that is worth keeping.
pub const HISTORY_HOURS: usize = 5 * WEEK_HOURS;

const PREDICTOR_COUNT: usize = 8;
/// The weights add up to this.
const WEIGHT_SUM: i64 = 1 << 16;
/// No weight vanishes, so that a predictor can come back when the workload changes.
const WEIGHT_MIN: i64 = WEIGHT_SUM / 500;
/// One hour changes a weight by this fraction at most.
const STEP_DIVISOR: i64 = 4;
/// Larger values are clamped, so that no product overflows.
const VALUE_MAX: u64 = 1 << 44;

/// One hour's forecast.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forecast {
    pub value: u64,
    /// The mean absolute error of the last week's forecasts with the same horizon.
    pub error: Option<u64>,
    /// That error in thousandths of the error of "same hour last week", over the hours that have both.
    pub relative_error_per_mille: Option<u64>,
}

/// A history, and its medians for each past hour and for the next day.
pub struct Forecaster {
    values: Vec<i64>,
    /// The median of the day that ends with this hour.
    level: Vec<i64>,
    /// The median of this hour on the seven days before.
    daily: Vec<i64>,
    /// The median of this hour in the weeks before.
    weekly: Vec<i64>,
}

impl Forecaster {
    /// Takes complete hours, the oldest first. Returns `None` for less than a day.
    pub fn new(history: impl IntoIterator<Item = u64>) -> Option<Forecaster> {
        let values: Vec<i64> = history.into_iter().map(|it| it.min(VALUE_MAX) as i64).collect();
        if values.len() < DAY_HOURS {
            return None;
        }
        let hours = || 0..values.len() + DAY_HOURS;
        let seasonal = |hour: usize, period: usize| {
            median((1..=(hour / period).min(7)).map(|count| values[hour - count * period]))
        };
        let daily: Vec<i64> =
            hours().map(|it| seasonal(it, DAY_HOURS).unwrap_or_else(|| values[it])).collect();
        let weekly = hours().map(|it| seasonal(it, WEEK_HOURS).unwrap_or(daily[it])).collect();
        let level = |hour: usize| median(values[..=hour].iter().rev().take(DAY_HOURS).copied());
        Some(Forecaster { level: (0..values.len()).filter_map(level).collect(), daily, weekly, values })
    }

    /// The forecast for the hour that is `horizon` hours after the last one of the history.
    ///
    /// # Panics
    /// Unless `horizon` is from 1 to 24.
    pub fn ahead(&self, horizon: usize) -> Forecast {
        assert!((1..=DAY_HOURS).contains(&horizon), "the horizon is at most a day");
        let (mut mixture, mut errors) = (Mixture::new(), Errors::default());
        let mut earlier = [mixture; DAY_HOURS];
        for (hour, &actual) in self.values.iter().enumerate().skip(DAY_HOURS) {
            let predictors = self.predictors(hour, horizon);
            // The forecast for this hour was made `horizon` hours ago, with the weights of that time.
            let predicted = earlier[hour % horizon].predict(predictors);
            mixture.learn(predictors, actual);
            earlier[hour % horizon] = mixture;
            if hour + WEEK_HOURS >= self.values.len() {
                let naive = hour.checked_sub(WEEK_HOURS).map(|it| self.values[it].abs_diff(actual));
                errors.add(predicted.abs_diff(actual), naive);
            }
        }
        Forecast {
            value: mixture.predict(self.predictors(self.values.len() - 1 + horizon, horizon)) as u64,
            error: errors.sum.checked_div(errors.count),
            relative_error_per_mille: (1000 * errors.compared_sum).checked_div(errors.naive_sum),
        }
    }

    fn predictors(&self, hour: usize, horizon: usize) -> [i64; PREDICTOR_COUNT] {
        let known = hour - horizon;
        let shifted = |season: &[i64]| (season[hour] + self.values[known] - season[known]).max(0);
        [
            self.values[known],
            self.level[known],
            self.values[hour - DAY_HOURS],
            hour.checked_sub(WEEK_HOURS).map_or(self.daily[hour], |it| self.values[it]),
            self.daily[hour],
            self.weekly[hour],
            shifted(&self.daily),
            shifted(&self.weekly),
        ]
    }
}

#[derive(Clone, Copy)]
struct Mixture {
    weights: [i64; PREDICTOR_COUNT],
    /// How far the predictors usually are apart. Hours in which they nearly agree teach little.
    spread: i64,
}

impl Mixture {
    fn new() -> Self {
        Mixture { weights: [WEIGHT_SUM / PREDICTOR_COUNT as i64; PREDICTOR_COUNT], spread: 0 }
    }

    fn predict(&self, predictors: [i64; PREDICTOR_COUNT]) -> i64 {
        let sum: i64 = self.weights.iter().sum();
        (self.weights.iter().zip(predictors).map(|(weight, it)| weight * it).sum::<i64>() + sum / 2) / sum
    }

    fn learn(&mut self, predictors: [i64; PREDICTOR_COUNT], actual: i64) {
        let predicted = self.predict(predictors);
        let spread = predictors.iter().map(|it| (it - predicted).abs()).fold(1, i64::max);
        self.spread += (spread - self.spread) / DAY_HOURS as i64;
        let (direction, scale) = ((actual - predicted).signum(), STEP_DIVISOR * spread.max(self.spread));
        for (weight, predictor) in self.weights.iter_mut().zip(predictors) {
            *weight = (*weight + *weight * direction * (predictor - predicted) / scale).max(WEIGHT_MIN);
        }
        let sum: i64 = self.weights.iter().sum();
        self.weights = self.weights.map(|it| it * WEIGHT_SUM / sum);
    }
}

#[derive(Default)]
struct Errors {
    count: u64,
    sum: u64,
    compared_sum: u64,
    naive_sum: u64,
}

impl Errors {
    fn add(&mut self, own: u64, naive: Option<u64>) {
        (self.count, self.sum) = (self.count + 1, self.sum + own);
        if let Some(naive) = naive {
            (self.compared_sum, self.naive_sum) = (self.compared_sum + own, self.naive_sum + naive);
        }
    }
}

/// Of at most a day's values.
fn median(values: impl Iterator<Item = i64>) -> Option<i64> {
    let (mut sorted, mut count) = ([0; DAY_HOURS], 0_usize);
    for value in values {
        sorted[count] = value;
        count += 1;
    }
    sorted[..count].sort_unstable();
    Some((sorted[count.checked_sub(1)? / 2] + sorted[count / 2]) / 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::rng::Rng;

    fn office(hour: usize) -> u64 {
        if hour / DAY_HOURS % 7 < 5 && (9..17).contains(&(hour % DAY_HOURS)) { 10_000 } else { 1000 }
    }

    #[test]
    fn learns_days_and_weekends_through_noise() {
        let mut rng = Rng::new(1);
        let history: Vec<u64> = (0..HISTORY_HOURS).map(|it| office(it) * rng.range(90..111) / 100).collect();
        // The eves of a Monday and of a Saturday.
        for len in [28 * DAY_HOURS, 33 * DAY_HOURS] {
            let forecaster = Forecaster::new(history[..len].iter().copied()).unwrap();
            for horizon in 1..=DAY_HOURS {
                let (forecast, actual) = (forecaster.ahead(horizon), office(len - 1 + horizon));
                assert!(forecast.value.abs_diff(actual) < 1000, "{len} {horizon} {forecast:?}");
                assert!((50..400).contains(&forecast.error.unwrap()), "{forecast:?}");
            }
        }
    }

    #[test]
    fn needs_a_day_and_takes_any_values() {
        assert!(Forecaster::new([5; DAY_HOURS - 1]).is_none());
        let first = Forecaster::new([5; DAY_HOURS]).unwrap().ahead(DAY_HOURS);
        assert_eq!(first, Forecast { value: 5, error: None, relative_error_per_mille: None });
        let mut rng = Rng::new(1);
        let extreme = Forecaster::new((0..HISTORY_HOURS).map(|_| u64::MAX * rng.below(2))).unwrap();
        assert!(extreme.ahead(1).value <= 2 * VALUE_MAX);
    }
}
