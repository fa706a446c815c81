//! Dates of three numbers whose order depends on the country, as `03/04/2024` and `3.4.24`.

use super::infer::digits_only;

/// Which number is which.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    Dmy,
    Mdy,
    Ymd,
}

impl DateOrder {
    /// By its word on the command line.
    pub fn named(name: &str) -> Option<DateOrder> {
        match name.to_ascii_lowercase().as_str() {
            "dmy" => Some(DateOrder::Dmy),
            "mdy" => Some(DateOrder::Mdy),
            "ymd" => Some(DateOrder::Ymd),
            _ => None,
        }
    }

    /// For messages.
    pub fn first(self) -> &'static str {
        match self {
            DateOrder::Dmy => "day",
            DateOrder::Mdy => "month",
            DateOrder::Ymd => "year",
        }
    }
}

/// Such a date, perhaps with a time of day.
pub struct LocalDate<'t> {
    numbers: [u32; 3],
    has_century: bool,
    has_points: bool,
    time: &'t str,
}

/// Years of two digits from here on are of the 1900s, as in PostgreSQL.
const PIVOT_YEAR: u32 = 70;

impl<'t> LocalDate<'t> {
    /// `None` for any other text; a date that begins with a year of four digits is not ambiguous.
    pub fn parse(text: &'t str) -> Option<Self> {
        let separator = text.chars().take(3).find(|c| matches!(c, '/' | '.' | '-' | ' '))?;
        let mut parts = text.splitn(3, separator).map(str::trim_start);
        let (first, second, rest) = (parts.next()?, parts.next()?, parts.next()?);
        let (third, time) = rest.split_once([' ', 'T']).unwrap_or((rest, ""));
        let third = third.trim_end_matches(',');
        let number = |part: &str| part.parse().ok().filter(|_| digits_only(part));
        let numbers = [number(first)?, number(second)?, number(third)?];
        (second.len() <= 2 && matches!(third.len(), 1 | 2 | 4)).then_some(LocalDate {
            numbers,
            has_century: third.len() == 4,
            has_points: separator == '.',
            time,
        })
    }

    /// The order that it must have, since one number is no month.
    pub fn evident_order(&self) -> Option<DateOrder> {
        match self.numbers {
            [13..=31, 1..=12, _] => Some(DateOrder::Dmy),
            [1..=12, 13..=31, _] => Some(DateOrder::Mdy),
            _ => None,
        }
    }

    /// Whether another order gives another date: `24-04-03` may have the year first.
    pub fn is_ambiguous(&self) -> bool {
        match self.evident_order() {
            None => self.numbers[0] != self.numbers[1],
            Some(order) => order == DateOrder::Dmy && !self.has_century,
        }
    }

    /// The order of those who write dates with its separator.
    pub fn usual_order(&self) -> DateOrder {
        if self.has_points { DateOrder::Dmy } else { DateOrder::Mdy }
    }

    /// As ISO 8601 has it; `None` if it is no date in this order.
    pub fn to_iso(&self, order: DateOrder) -> Option<String> {
        let [year, month, day] = match (order, self.numbers) {
            (DateOrder::Dmy, [day, month, year]) | (DateOrder::Mdy, [month, day, year]) => [year, month, day],
            (DateOrder::Ymd, numbers) => numbers,
        };
        let year = match year {
            _ if self.has_century => year,
            PIVOT_YEAR.. => 1900 + year,
            _ => 2000 + year,
        };
        let time = if self.time.is_empty() { String::new() } else { format!(" {}", clock(self.time.trim())) };
        ((1..=12).contains(&month) && (1..=31).contains(&day))
            .then(|| format!("{year:04}-{month:02}-{day:02}{time}"))
    }
}

/// `8:15 PM` as `20:15`; what is no such time stays.
fn clock(time: &str) -> String {
    let lower = time.to_ascii_lowercase();
    let Some((Ok(hour), rest)) = lower.split_once(':').map(|(hour, rest)| (hour.parse::<u32>(), rest)) else {
        return time.to_string();
    };
    match (rest.strip_suffix("am"), rest.strip_suffix("pm")) {
        (Some(rest), _) if hour <= 12 => format!("{:02}:{}", hour % 12, rest.trim_end()),
        (_, Some(rest)) if hour <= 12 => format!("{:02}:{}", hour % 12 + 12, rest.trim_end()),
        _ => format!("{hour:02}:{}", &time[time.len() - rest.len()..]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_in_each_order() {
        let iso = |text, order| LocalDate::parse(text).and_then(|date| date.to_iso(order));
        assert_eq!(iso("03.04.2024", DateOrder::Dmy).as_deref(), Some("2024-04-03"));
        assert_eq!(iso("3/4/99 12:05 AM", DateOrder::Mdy).as_deref(), Some("1999-03-04 00:05"));
        assert_eq!(iso("24-3-4 8:15:30 pm", DateOrder::Ymd).as_deref(), Some("2024-03-04 20:15:30"));
        for text in ["13/13/2024", "2024-03-04", "1.2", "5 Mar 2024", "1.2.3.4", "é/1/2024"] {
            assert_eq!(iso(text, DateOrder::Dmy), None, "{text}");
        }
    }
}
