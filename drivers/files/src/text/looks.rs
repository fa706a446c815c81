//! What texts look like to people: dates and amounts. What they mean is theirs to say: 05/01 is in May or in January. Import leaves them texts,
//! and says so.

use super::infer::{ColumnType, digits_only, is_time};

/// What all values of a column look like.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Looks {
    /// No value yet, or plain numbers.
    #[default]
    Unknown,
    /// All so far, with the first one that is no plain number.
    Like(&'static str, String),
    /// Nothing.
    Nothing,
}

impl Looks {
    /// Takes the next value, whose type is known. Plain numbers and times look like nothing else.
    pub fn observe_typed(&mut self, value: &str, ty: ColumnType) {
        use ColumnType::{BigInt, Double, Integer, Numeric, Time, Timestamp, TimestampTz};
        if !matches!(
            (&*self, ty),
            (Looks::Unknown, Integer | BigInt | Double | Numeric | Time | Timestamp | TimestampTz)
        ) {
            self.observe(value);
        }
    }

    /// Takes the next value.
    pub fn observe(&mut self, value: &str) {
        if *self == Looks::Nothing {
            return;
        }
        let of = match value {
            "t" | "f" | "T" | "F" => Some("booleans"),
            _ if is_local_date(value) => Some("dates"),
            _ if is_unusual_time(value) => Some("times"),
            _ => is_amount(value).then_some("amounts"),
        };
        let is_time = || {
            matches!(
                ColumnType::of(value),
                ColumnType::Time | ColumnType::Timestamp | ColumnType::TimestampTz
            )
        };
        let is_number = of.is_none() && is_number(value);
        match (&*self, of) {
            (Looks::Unknown, Some(of)) => *self = Looks::Like(of, value.to_string()),
            (Looks::Like(known, _), Some(of)) if *known == of => {}
            (Looks::Unknown | Looks::Like("amounts", _), None) if is_number => {}
            (Looks::Unknown | Looks::Like("times", _), None) if is_time() => {}
            _ => *self = Looks::Nothing,
        }
    }

    /// What it is, with a value.
    pub fn told(&self) -> Option<(&'static str, &str)> {
        match self {
            Looks::Like(what, sample) => Some((*what, sample.as_str())),
            _ => None,
        }
    }

    /// Whether they are amounts such as `19,90`.
    pub fn has_decimal_commas(&self) -> bool {
        let Looks::Like("amounts", sample) = self else { return false };
        let digits = sample.trim_end_matches(|c: char| !c.is_ascii_digit());
        digits.rsplit_once(',').is_some_and(|(_, fraction)| digits_only(fraction) && fraction.len() != 3)
    }
}

/// Whether the points of a column may stand before thousands: `1.204` beside `321`.
#[derive(Clone, Debug, Default)]
pub struct Thousands {
    sample: Option<String>,
    has_whole: bool,
    has_others: bool,
}

impl Thousands {
    /// Takes the next value.
    pub fn observe(&mut self, value: &str) {
        if self.has_others {
            return;
        }
        let digits = value.strip_prefix('-').unwrap_or(value);
        if digits.len() <= 3 && digits_only(digits) {
            self.has_whole = true;
            return;
        }
        let mut groups = digits.split('.');
        let is_first = groups.next().is_some_and(|first| digits_only(first) && first.len() <= 3);
        let count = groups.clone().count();
        match is_first && groups.all(|group| digits_only(group) && group.len() == 3) {
            true if count == 0 => self.has_whole = true,
            true if !digits.starts_with('0') => {
                self.sample.get_or_insert_with(|| value.to_string());
            }
            _ => self.has_others = true,
        }
    }

    /// One of them; `beside_whole`: if there are whole numbers, too, so that the program did not write three digits after each point.
    pub fn sample(&self, beside_whole: bool) -> Option<&str> {
        self.sample.as_deref().filter(|_| !self.has_others && (self.has_whole || !beside_whole))
    }
}

/// What to say of a file's last record, if it is labelled as a sum.
pub fn total_note(line: u64, record: &[super::csv::Field]) -> Option<String> {
    let text = record.iter().map(|field| field.text.trim()).find(|text| !text.is_empty())?;
    is_total(text).then(|| {
        format!("line {line} (\"{text}\") looks like a sum of the others, and is a row of the table")
    })
}

/// Whether a row's first text says that the row sums up those above it.
pub fn is_total(text: &str) -> bool {
    const TOTALS: [&str; 9] =
        ["total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtsumme", "totale", "somme"];
    TOTALS.contains(&text.trim().trim_end_matches(':').to_lowercase().as_str())
}

fn is_number(value: &str) -> bool {
    matches!(
        ColumnType::of(value),
        ColumnType::Integer | ColumnType::BigInt | ColumnType::Double | ColumnType::Numeric
    )
}

/// `31/12/2024`, `5.1.24`, `12-31-2024`, `5 Mar 2024`, `Mar 5, 2024`, with a time of day or without.
fn is_local_date(value: &str) -> bool {
    let time_at = value.match_indices(' ').map(|(at, _)| at).find(|at| is_clock(&value[at + 1..]));
    let day = &value[..time_at.unwrap_or(value.len())];
    let Some(separator) = day.chars().find(|c| matches!(c, '/' | '.' | '-' | ' ')) else { return false };
    let parts: Vec<&str> = day.split(separator).map(|part| part.trim_end_matches(',')).collect();
    let lengths: Vec<usize> = parts.iter().map(|part| part.len()).collect();
    let is_month = |part: &&&str| {
        part.get(..3).is_some_and(|start| MONTHS.contains(&start.to_ascii_lowercase().as_str()))
    };
    match parts.iter().filter(is_month).count() {
        0 => {
            separator != ' '
                && parts.iter().all(|part| digits_only(part))
                && matches!(lengths[..], [1 | 2, 1 | 2, 2 | 4])
        }
        1 => parts.len() == 3 && parts.iter().filter(|part| digits_only(part)).count() == 2,
        _ => false,
    }
}

/// A time with more than six decimals, which a column of times would round, or with the name of its zone.
fn is_unusual_time(value: &str) -> bool {
    if !value.contains(':') {
        return false;
    }
    let mut plain =
        value.strip_suffix(" UTC").or_else(|| value.strip_suffix(" GMT")).unwrap_or(value).to_string();
    if let Some(point) = plain.find('.') {
        let digit_count = plain[point + 1..].bytes().take_while(u8::is_ascii_digit).count();
        plain.replace_range(point + 1 + digit_count.min(6)..point + 1 + digit_count, "");
    }
    plain != value
        && matches!(
            ColumnType::of(&plain),
            ColumnType::Time | ColumnType::Timestamp | ColumnType::TimestampTz
        )
}

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// `08:15`, `8:15:30`, `8:15 PM`.
fn is_clock(text: &str) -> bool {
    let bare = text.trim_end_matches(['a', 'p', 'm', 'A', 'P', 'M', ' ']);
    is_time(bare) || is_time(&format!("0{bare}"))
}

/// Digits with separators between thousands or a decimal comma, perhaps with a currency, a per cent sign, or a minus as word processors
/// write it.
fn is_amount(value: &str) -> bool {
    const BLANKS: [char; 3] = [' ', '\u{a0}', '\u{202f}'];
    let is_sign = |c: char| "$€£%-+()\u{2212}".contains(c) || BLANKS.contains(&c);
    let digits = value.trim_matches(is_sign);
    let has_digits = digits.starts_with(|c: char| c.is_ascii_digit())
        && digits.ends_with(|c: char| c.is_ascii_digit())
        && digits.chars().all(|c| c.is_ascii_digit() || matches!(c, ',' | '.' | '\'') || BLANKS.contains(&c));
    let has_groups =
        digits.contains([',', '\'']) || digits.contains(BLANKS) || digits.matches('.').count() > 1;
    has_digits && (has_groups || digits.len() < value.len() && !is_number(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn looks_are_told() {
        for (values, expected) in [
            (&["31/12/2024", "5.1.24"][..], Some(("dates", "31/12/2024"))),
            (&["31/12/2024 08:15:30", "5/1/2024 8:15 PM"], Some(("dates", "31/12/2024 08:15:30"))),
            (&["5 Mar 2024 08:15", "17-Mar-24", "March 5, 2024"], Some(("dates", "5 Mar 2024 08:15"))),
            (&["1.234,50", "$5", "12%"], Some(("amounts", "1.234,50"))),
            (&["321", "1,204", "-7"], Some(("amounts", "1,204"))),
            (&["3.5", "\u{2212}7.25", "1\u{202f}204"], Some(("amounts", "\u{2212}7.25"))),
            (&["1.204.000"], Some(("amounts", "1.204.000"))),
            (&["31/12/2024", "soon"], None),
            (&["31/12/2024", "5"], None),
            (&["1,5 kg"], None),
            (&["May I", "12 Mart 5"], None),
            (&["1", "-2"], None),
        ] {
            let mut looks = Looks::default();
            values.iter().for_each(|value| looks.observe(value));
            assert_eq!(looks.told(), expected, "{values:?}");
        }
    }
}
