//! Daily statistics of a statement: the current day (UTC) and a moving average of earlier days.

use orrery_base::stored;
use orrery_base::time::Micros;

pub(crate) const DAY_MICROS: Micros = 86_400_000_000;
/// The moving average covers about this many days.
const MEMORY_DAY_COUNT: u64 = 7;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Days {
    /// The latest day, counted from 1970.
    day: u64,
    pub(crate) calls: u64,
    timed_calls: u64,
    micros: u64,
    /// Days from its first to the latest.
    pub(crate) earlier_count: u64,
    /// The average calls per day before the latest day, and their mean duration.
    pub(crate) usual_calls: u64,
    pub(crate) usual_micros: u64,
}
stored!(Days { day, calls, timed_calls, micros, earlier_count, usual_calls, usual_micros });

impl Days {
    pub(crate) fn add_calls(&mut self, calls: u64, now: Micros) {
        *self = self.at(now);
        self.calls += calls;
    }

    pub(crate) fn add_time(&mut self, micros: u64) {
        self.timed_calls += 1;
        self.micros += micros;
    }

    /// The mean duration on the latest day.
    pub(crate) fn mean_micros(&self) -> Option<u64> {
        self.micros.checked_div(self.timed_calls)
    }

    /// Returns the statistics with all days before `now` folded into the averages.
    pub(crate) fn at(mut self, now: Micros) -> Days {
        let today = now / DAY_MICROS;
        if self.calls == 0 && self.earlier_count == 0 {
            self.day = today;
        }
        // More idle days than these change no mean.
        for _ in 0..today.saturating_sub(self.day).min(10 * MEMORY_DAY_COUNT) {
            self.earlier_count += 1;
            let share = self.earlier_count.min(MEMORY_DAY_COUNT);
            let blend = |usual: u64, new: u64| (usual * (share - 1) + new) / share;
            self.usual_calls = blend(self.usual_calls, self.calls);
            self.usual_micros =
                self.mean_micros().map_or(self.usual_micros, |it| blend(self.usual_micros, it));
            (self.calls, self.timed_calls, self.micros) = (0, 0, 0);
        }
        Days { day: self.day.max(today), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_that_are_over_become_what_is_usual() {
        let mut days = Days::default();
        for (day, calls, micros) in [(100, 10, 40), (101, 30, 20), (103, 5, 900)] {
            days.add_calls(calls, day * DAY_MICROS + 7);
            days.add_time(micros);
        }
        assert_eq!((days.calls, days.mean_micros()), (5, Some(900)));
        assert_eq!((days.earlier_count, days.usual_calls, days.usual_micros), (3, 13, 30));
        assert_eq!(days.at(50 * DAY_MICROS), days, "a clock that was set back changes nothing");
    }
}
