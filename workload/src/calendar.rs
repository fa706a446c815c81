//! The workloads' time: when the stream begins, how busy each hour of the week is, and a point in time as text. There are no zones.

use std::fmt;

use orrery_base::time::Micros;

/// When the loaded rows end and the stream begins: Monday, 2025-01-06 00:00, in microseconds since 1970.
pub const START: Micros = 20_094 * DAY;

pub const HOUR: Micros = 3_600_000_000;
pub const DAY: Micros = 24 * HOUR;
pub const HOURS_A_WEEK: u64 = 7 * 24;

/// How far the loaded rows reach back.
pub const HISTORY: Micros = 360 * DAY;

/// When a kind of statement is sent.
#[derive(Clone, Copy, Debug)]
pub enum Pattern {
    /// By customers: most in the evening, more at the weekend.
    Leisure,
    /// By staff: by day, from Monday to Friday.
    Office,
    /// By scheduled jobs: from one to four at night.
    Nightly,
    /// By machines: always alike.
    Steady,
}

impl Pattern {
    /// How busy the hour is, in percent of the peak. Hours count from [`START`].
    pub fn percent(self, hour: u64) -> u64 {
        const LEISURE: [u64; 24] =
            [25, 14, 8, 5, 5, 7, 14, 26, 36, 42, 46, 52, 60, 56, 50, 50, 56, 66, 80, 94, 100, 92, 70, 44];
        const OFFICE: [u64; 24] =
            [1, 1, 1, 1, 1, 1, 3, 15, 60, 95, 100, 90, 50, 75, 95, 90, 70, 35, 10, 4, 2, 1, 1, 1];
        let (of_day, is_weekend) = ((hour % 24) as usize, hour / 24 % 7 >= 5);
        match self {
            Pattern::Leisure if is_weekend => LEISURE[of_day],
            Pattern::Leisure => LEISURE[of_day] * 7 / 10,
            Pattern::Office if is_weekend => OFFICE[of_day] / 20,
            Pattern::Office => OFFICE[of_day],
            Pattern::Nightly => 100 * u64::from((1..4).contains(&of_day)),
            Pattern::Steady => 100,
        }
    }
}

/// Writes `2025-01-06 13:05:00`, and microseconds where there are any.
pub fn write_timestamp(f: &mut fmt::Formatter<'_>, instant: Micros) -> fmt::Result {
    let (year, month, day) = date(instant / DAY);
    let (second, fraction) = (instant % DAY / 1_000_000, instant % 1_000_000);
    write!(f, "{year}-{month:02}-{day:02} {:02}:{:02}:{:02}", second / 3600, second / 60 % 60, second % 60)?;
    if fraction > 0 { write!(f, ".{fraction:06}") } else { Ok(()) }
}

/// Year, month and day of a day since 1970.
fn date(day: u64) -> (u64, u64, u64) {
    let leap_years = |up_to: u64| up_to / 4 - up_to / 100 + up_to / 400;
    let new_year = |year: u64| (year - 1970) * 365 + leap_years(year - 1) - leap_years(1969);
    let mut year = 1970 + day / 366;
    while new_year(year + 1) <= day {
        year += 1;
    }
    let february = 28 + leap_years(year) - leap_years(year - 1);
    let (mut month, mut rest) = (1, day - new_year(year));
    for length in [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30] {
        if rest < length {
            break;
        }
        (month, rest) = (month + 1, rest - length);
    }
    (year, month, rest + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Value;

    #[test]
    fn timestamps_as_text() {
        let check = |instant, text| assert_eq!(Value::Timestamp(instant).to_string(), text);
        check(0, "1970-01-01 00:00:00");
        check(START, "2025-01-06 00:00:00");
        check(START - 5 * DAY - 1, "2024-12-31 23:59:59.999999");
        check(19_782 * DAY + 13 * HOUR + 50, "2024-02-29 13:00:00.000050");
        check(47_541 * DAY, "2100-03-01 00:00:00");
    }
}
