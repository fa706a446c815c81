//! Parses and formats the values of settings: Booleans, quantities with units, identifier lists, date styles
//! and time zones.

use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::Level;
use orrery_types::blanks::TrimBlanks;
use orrery_types::civil::{DateOrder, DateStyle, IntervalStyle, Zone, posix_zone};
use orrery_types::text::FormatSettings;

pub(crate) use orrery_sql::system::missing_setting as unknown;

/// A list of identifiers with commas between; `None` when it is none.
pub(crate) fn identifiers(text: &str) -> Option<Vec<String>> {
    let mut names = Vec::new();
    let mut rest = text.trim_blanks();
    if rest.is_empty() {
        return Some(names);
    }
    loop {
        let name = match rest.strip_prefix('"') {
            Some(quoted) => {
                let mut name = String::new();
                let mut parts = quoted;
                loop {
                    let (before, after) = parts.split_once('"')?;
                    name.push_str(before);
                    parts = after;
                    match parts.strip_prefix('"') {
                        Some(more) => {
                            name.push('"');
                            parts = more;
                        }
                        None => break,
                    }
                }
                rest = parts.trim_blanks_start();
                name
            }
            None => {
                let end = rest.find(',').unwrap_or(rest.len());
                let name = rest[..end].trim_blanks_end().to_ascii_lowercase();
                rest = &rest[end..];
                if name.is_empty() || name.contains(['"', ' ']) {
                    return None;
                }
                name
            }
        };
        names.push(name);
        match rest.strip_prefix(',') {
            Some(more) => rest = more.trim_blanks_start(),
            None => return rest.is_empty().then_some(names),
        }
    }
}

/// An identifier as it must be written.
pub(crate) fn quoted_identifier(name: &str) -> String {
    let is_plain = name.bytes().next().is_some_and(|it| it.is_ascii_lowercase() || it == b'_')
        && name.bytes().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'_')
        && !orrery_parse::is_keyword(name);
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// The units from milliseconds up, each with the number that makes one of the next.
pub(crate) const TIME_UNITS: &[(&str, u64)] =
    &[("ms", 1000), ("s", 60), ("min", 60), ("h", 24), ("d", u64::MAX)];
/// Kibibytes and up.
pub(crate) const MEMORY_UNITS: &[(&str, u64)] = &[("kB", 1024), ("MB", 1024), ("GB", 1024), ("TB", u64::MAX)];

/// A quantity in the largest unit that divides it, as PostgreSQL shows it; zero without one.
pub(crate) fn in_units(mut quantity: u64, units: &[(&str, u64)]) -> String {
    if quantity == 0 {
        return "0".to_owned();
    }
    let mut name = "";
    for &(unit, count) in units {
        name = unit;
        if !quantity.is_multiple_of(count) {
            break;
        }
        quantity /= count;
    }
    format!("{quantity}{name}")
}

pub(crate) fn on_off(value: bool) -> String {
    (if value { "on" } else { "off" }).to_owned()
}

pub(crate) fn invalid(name: &str, value: &str) -> Error {
    Error::new(
        SqlState::INVALID_PARAMETER_VALUE,
        format!("invalid value for parameter \"{name}\": \"{value}\""),
    )
}

/// A level by its name. Errors: 22023.
pub(crate) fn isolation(name: &str, value: &str) -> Result<Level> {
    match value.to_ascii_lowercase().as_str() {
        "read uncommitted" => Ok(Level::ReadUncommitted),
        "read committed" => Ok(Level::ReadCommitted),
        "repeatable read" => Ok(Level::RepeatableRead),
        "serializable" => Ok(Level::Serializable),
        _ => Err(invalid(name, value)),
    }
}

pub(crate) fn boolean(name: &str, value: &str) -> Result<bool> {
    match value.to_ascii_lowercase().as_str() {
        "on" | "true" | "yes" | "1" | "t" => Ok(true),
        "off" | "false" | "no" | "0" | "f" => Ok(false),
        _ => Err(invalid(name, value)),
    }
}

/// `1.5s` as a whole number of the unit whose factor is 1. Errors: 22023.
fn quantity(name: &str, value: &str, factors: &[(&str, f64)]) -> Result<u64> {
    let number = value.trim_blanks().trim_end_matches(|it: char| it.is_ascii_alphabetic());
    let unit = &value.trim_blanks()[number.len()..];
    let factor = factors.iter().find(|it| it.0 == unit).map(|it| it.1);
    let quantity =
        number.trim_blanks().parse::<f64>().ok().zip(factor).map(|(number, factor)| number * factor);
    let whole = quantity.map(f64::round_ties_even).filter(|it| (0.0..=u64::MAX as f64).contains(it));
    whole.map(|it| it as u64).ok_or_else(|| invalid(name, value))
}

pub(crate) fn milliseconds(name: &str, value: &str) -> Result<u64> {
    quantity(
        name,
        value,
        &[("", 1.0), ("us", 1e-3), ("ms", 1.0), ("s", 1e3), ("min", 6e4), ("h", 36e5), ("d", 864e5)],
    )
}

pub(crate) fn any_bytes(name: &str, value: &str) -> Result<u64> {
    let shifts = [("B", 0), ("", 10), ("kB", 10), ("MB", 20), ("GB", 30), ("TB", 40)];
    quantity(name, value, &shifts.map(|(unit, shift)| (unit, (1_u64 << shift) as f64)))
}

/// A memory budget: at least 64 kB.
pub(crate) fn bytes(name: &str, value: &str) -> Result<usize> {
    usize::try_from(any_bytes(name, value)?)
        .ok()
        .filter(|&bytes| bytes >= 64 << 10)
        .ok_or_else(|| invalid(name, value))
}

const INTERVAL_STYLES: [(&str, IntervalStyle); 4] = [
    ("postgres", IntervalStyle::Postgres),
    ("postgres_verbose", IntervalStyle::PostgresVerbose),
    ("sql_standard", IntervalStyle::SqlStandard),
    ("iso_8601", IntervalStyle::Iso8601),
];

pub(crate) fn interval_style(name: &str, value: &str) -> Result<IntervalStyle> {
    let found = INTERVAL_STYLES.iter().find(|(style, _)| style.eq_ignore_ascii_case(value));
    found.map(|(_, style)| *style).ok_or_else(|| invalid(name, value))
}

/// Sets the style and the field order that `given` names; one that it does not name is kept. Errors: 22023.
pub(crate) fn date_style(format: &mut FormatSettings, given: &str) -> Result<()> {
    let (mut style, mut order) = (None, None);
    fn put<T: PartialEq>(place: &mut Option<T>, value: T) -> bool {
        place.as_ref().is_none_or(|known| *known == value) && {
            *place = Some(value);
            true
        }
    }

    for word in given.split([',', ' ']).filter(|word| !word.is_empty()) {
        let lower = word.to_ascii_lowercase();
        let is_fine = match lower.as_str() {
            "iso" => put(&mut style, DateStyle::Iso),
            "sql" => put(&mut style, DateStyle::Sql),
            _ if lower.starts_with("postgres") => put(&mut style, DateStyle::Postgres),
            // German implies DMY unless an order is given.
            "german" => put(&mut style, DateStyle::German),
            "ymd" => put(&mut order, DateOrder::Ymd),
            "dmy" => put(&mut order, DateOrder::Dmy),
            _ if lower.starts_with("euro") => put(&mut order, DateOrder::Dmy),
            "mdy" | "us" => put(&mut order, DateOrder::Mdy),
            _ if lower.starts_with("noneuro") => put(&mut order, DateOrder::Mdy),
            "default" => {
                style.get_or_insert(DateStyle::Iso);
                order.get_or_insert(DateOrder::Mdy);
                true
            }
            _ => {
                return Err(
                    invalid("DateStyle", given).with_detail(format!("Unrecognized key word: \"{lower}\"."))
                );
            }
        };
        if !is_fine {
            return Err(invalid("DateStyle", given).with_detail("Conflicting \"datestyle\" specifications."));
        }
    }
    if style == Some(DateStyle::German) && order.is_none() {
        order = Some(DateOrder::Dmy);
    }
    format.date_style = style.unwrap_or(format.date_style);
    format.date_order = order.unwrap_or(format.date_order);
    Ok(())
}

pub(crate) fn entry_id(name: &str, value: &str) -> Result<u64> {
    value.trim_blanks().parse().map_err(|_| invalid(name, value))
}

pub(crate) fn float_digits(name: &str, value: &str) -> Result<i8> {
    let digits: i8 = value.trim_blanks().parse().map_err(|_| invalid(name, value))?;
    if (-15..=3).contains(&digits) {
        return Ok(digits);
    }
    let message = format!("{digits} is outside the valid range for parameter \"{name}\" (-15 .. 3)");
    Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message))
}

pub(crate) fn bytea_escapes(name: &str, value: &str) -> Result<bool> {
    match value.to_ascii_lowercase().as_str() {
        "hex" => Ok(false),
        "escape" => Ok(true),
        _ => Err(invalid(name, value)),
    }
}

/// Parses a zone name, or hours east of UTC (`+02`, `10.5`). With minutes (`-05:30`) it is a POSIX offset,
/// which counts west.
pub(crate) fn time_zone(name: &str, value: &str) -> Result<Zone> {
    let trimmed = value.trim_blanks();
    if trimmed.eq_ignore_ascii_case("local") || trimmed.eq_ignore_ascii_case("default") {
        return Ok(Zone::default());
    }
    // As SHOW writes an offset: its abbreviation in brackets, then the POSIX offset.
    if let Some(zone) = trimmed.strip_prefix('<').and_then(|it| posix_zone(it.split_once('>')?.1)) {
        return Ok(zone);
    }
    let is_posix = trimmed.contains(':') || trimmed.starts_with(|c: char| c.is_ascii_alphabetic());
    if let Some(zone) = Zone::named(trimmed).or_else(|| posix_zone(trimmed).filter(|_| is_posix)) {
        return Ok(zone);
    }
    let (sign, rest) = match trimmed.as_bytes().first() {
        Some(b'+') => (1, &trimmed[1..]),
        Some(b'-') => (-1, &trimmed[1..]),
        Some(b'0'..=b'9') => (1, trimmed),
        _ if trimmed.contains(|c: char| c.is_ascii_digit()) => {
            return Err(Error::unsupported(format!("time zone \"{value}\""))
                .with_hint("Use UTC or an offset such as +02 or -05:30."));
        }
        _ => return Err(invalid(name, value)),
    };
    let hours: f64 = rest.parse().map_err(|_| invalid(name, value))?;
    if !(0.0..168.0).contains(&hours) {
        return Err(invalid(name, value));
    }
    Ok(Zone::Fixed(sign * (hours * 3600.0) as i32))
}

/// A number from 0 to 1. Errors: 22023.
pub(crate) fn fraction(name: &str, value: &str) -> Result<f64> {
    value.trim().parse().ok().filter(|it| (0.0..=1.0).contains(it)).ok_or_else(|| invalid(name, value))
}

pub(crate) fn interval_style_name(style: IntervalStyle) -> &'static str {
    INTERVAL_STYLES.iter().find(|it| it.1 == style).map_or("", |it| it.0)
}

pub(crate) fn date_style_name(format: FormatSettings) -> String {
    let style = match format.date_style {
        DateStyle::Iso => "ISO",
        DateStyle::Postgres => "Postgres",
        DateStyle::Sql => "SQL",
        DateStyle::German => "German",
    };
    let order = match format.date_order {
        DateOrder::Mdy => "MDY",
        DateOrder::Dmy => "DMY",
        DateOrder::Ymd => "YMD",
    };
    format!("{style}, {order}")
}
