//! `money`: cents in 64 bits, as `$1,234.56`.

use crate::blanks::TrimBlanks;
use crate::numeric::Numeric;
use orrery_base::{Error, Result, SqlState};

fn out_of_range(text: &str) -> Error {
    let message = format!("value \"{text}\" is out of range for type money");
    Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message)
}

/// Reads a text. Errors: 22P02, 22003.
pub fn parse(text: &str) -> Result<String> {
    read(text).map(shown)
}

/// The cents of a text that PostgreSQL takes: signs, brackets for negative amounts, and dollars where it does.
fn read(text: &str) -> Result<i64> {
    let invalid = || {
        let message = format!("invalid input syntax for type money: \"{text}\"");
        Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
    };
    let mut rest = text.trim_blanks();
    let mut negative = false;
    rest = rest.strip_prefix('$').unwrap_or(rest).trim_blanks_start();
    if let Some(after) = rest.strip_prefix('-') {
        (negative, rest) = (true, after);
    } else if let Some(after) = rest.strip_prefix('(') {
        (negative, rest) = (true, after);
    } else if let Some(after) = rest.strip_prefix('+') {
        rest = after;
    }
    rest = rest.trim_blanks_start();
    rest = rest.strip_prefix('$').unwrap_or(rest).trim_blanks_start();
    let (mut cents, mut decimals, mut seen_point) = (0i128, 0, false);
    let mut end = rest.len();
    for (at, c) in rest.char_indices() {
        match c {
            '0'..='9' if decimals < 2 => {
                cents = cents * 10 + i128::from(c as u8 - b'0');
                decimals += i32::from(seen_point);
                if cents > 1 << 80 {
                    return Err(out_of_range(text));
                }
            }
            '0'..='9' => {
                // The third decimal rounds.
                cents += i128::from(decimals == 2 && c >= '5');
                decimals += 1;
            }
            '.' if !seen_point => seen_point = true,
            ',' if !seen_point => {}
            _ => {
                end = at;
                break;
            }
        }
    }
    while decimals < 2 {
        cents *= 10;
        decimals += 1;
    }
    let tail = rest[end..].trim_blanks();
    let is_closed = matches!(tail, "" | ")" | "$" | "-");
    if !is_closed
        || rest.is_empty() && text.trim_blanks().is_empty()
        || !rest.contains(|c: char| c.is_ascii_digit())
    {
        return Err(invalid());
    }
    negative = negative || tail == "-";
    i64::try_from(if negative { -cents } else { cents }).map_err(|_| out_of_range(text))
}

/// The cents of a value.
pub fn cents(value: &str) -> Option<i64> {
    read(value).ok()
}

/// Cents as a value.
pub fn shown(cents: i64) -> String {
    let size = cents.unsigned_abs();
    let whole = (size / 100).to_string();
    let mut grouped = String::new();
    for (place, digit) in whole.chars().enumerate() {
        if place > 0 && (whole.len() - place).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    format!("{}${grouped}.{:02}", if cents < 0 { "-" } else { "" }, size % 100)
}

/// A number as a value. Errors: 22003.
pub fn of_numeric(value: &Numeric) -> Result<String> {
    let cents = value.mul(&Numeric::from_i64(100))?.round(0).to_i64();
    cents.map(shown).map_err(|_| Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "bigint out of range"))
}

/// A value as a number.
pub fn to_numeric(value: &str) -> Numeric {
    Numeric::from_parts(cents(value).unwrap_or(0).into(), 2)
}

/// `cash_words`
pub fn words(cents: i64) -> String {
    const SMALL: [&str; 28] = [
        "zero",
        "one",
        "two",
        "three",
        "four",
        "five",
        "six",
        "seven",
        "eight",
        "nine",
        "ten",
        "eleven",
        "twelve",
        "thirteen",
        "fourteen",
        "fifteen",
        "sixteen",
        "seventeen",
        "eighteen",
        "nineteen",
        "twenty",
        "thirty",
        "forty",
        "fifty",
        "sixty",
        "seventy",
        "eighty",
        "ninety",
    ];
    fn below_thousand(value: u64) -> String {
        let (hundreds, rest) = (value / 100, value % 100);
        let tens = |rest: u64| match rest {
            0..=20 => SMALL[rest as usize].to_owned(),
            _ if rest.is_multiple_of(10) => SMALL[18 + (rest / 10) as usize].to_owned(),
            _ => format!("{} {}", SMALL[18 + (rest / 10) as usize], SMALL[(rest % 10) as usize]),
        };
        match (hundreds, rest) {
            (0, rest) => tens(rest),
            (hundreds, 0) => format!("{} hundred", SMALL[hundreds as usize]),
            (hundreds, rest) if rest <= 20 || rest.is_multiple_of(10) => {
                format!("{} hundred and {}", SMALL[hundreds as usize], tens(rest))
            }
            (hundreds, rest) => format!("{} hundred {}", SMALL[hundreds as usize], tens(rest)),
        }
    }
    let size = cents.unsigned_abs();
    let (dollars, rest) = (size / 100, size % 100);
    let mut out = String::new();
    if cents < 0 {
        out.push_str("minus ");
    }
    let units = [
        (1_000_000_000_000_000, "quadrillion"),
        (1_000_000_000_000, "trillion"),
        (1_000_000_000, "billion"),
        (1_000_000, "million"),
        (1_000, "thousand"),
    ];
    for (unit, name) in units {
        if dollars / unit % 1000 > 0 {
            out.push_str(&format!("{} {name} ", below_thousand(dollars / unit % 1000)));
        }
    }
    if dollars == 0 {
        out.push_str("zero");
    } else if dollars % 1000 > 0 {
        out.push_str(&below_thousand(dollars % 1000));
    }
    let out = out.trim_blanks_end();
    let (dollar, cent) =
        (if dollars == 1 { "dollar" } else { "dollars" }, if rest == 1 { "cent" } else { "cents" });
    let mut text = format!("{out} {dollar} and {} {cent}", below_thousand(rest));
    text[..1].make_ascii_uppercase();
    text
}
