//! The methods that convert an item: `.integer()`, `.string()`, `.timestamp_tz()` and the like.

use super::datetimes::{DateTime, SessionZone, needs_zone};
use super::{Item, Stop};
use orrery_base::{Error, Result, SqlState};
use orrery_types::civil::DAY;
use orrery_types::datum::Datum;
use orrery_types::jsonpath::Conversion;
use orrery_types::numeric::Numeric;
use orrery_types::{SqlType, text};

/// `zone` is the session's, where the function may use it.
pub(super) fn convert<'d>(
    item: &Item<'d>,
    conversion: Conversion,
    arguments: &[i64],
    zone: Option<SessionZone>,
) -> Result<Item<'d>, Stop> {
    let name = conversion.name();
    let code = if conversion.is_datetime() {
        SqlState::INVALID_ARGUMENT_FOR_SQL_JSON_DATETIME
    } else {
        SqlState::NON_NUMERIC_SQL_JSON_ITEM
    };
    if arguments.iter().any(|&argument| i32::try_from(argument).is_err()) {
        return Stop::soft(
            code,
            format!("argument of jsonpath item method .{name}() is out of range for type integer"),
        );
    }
    let converted = match (conversion, item) {
        (Conversion::String, Item::String(_)) | (Conversion::Boolean, Item::Bool(_)) => Some(item.clone()),
        (Conversion::String, Item::Bool(_) | Item::Number(_)) => Some(Item::String(item.text().into())),
        (Conversion::String, Item::DateTime(datetime)) => Some(Item::String(datetime.text().into())),
        (Conversion::Boolean, Item::String(word)) => text::parse_bool(word).map(Item::Bool),
        (Conversion::Boolean, Item::Number(digits)) => {
            digits.parse::<i32>().ok().map(|value| Item::Bool(value != 0))
        }
        (Conversion::Bigint, _) => integer(item).map(Item::number),
        (Conversion::Integer, _) => {
            integer(item).and_then(|value| i32::try_from(value).ok()).map(Item::number)
        }
        (Conversion::Number | Conversion::Decimal, _) => decimal(item, arguments)?.map(Item::number),
        (_, Item::String(written)) => {
            let read = DateTime::read(written).map_err(Stop::Soft)?;
            let digits = arguments.first().map_or(6, |&digits| digits.min(6) as u32);
            cast(read, conversion, zone)
                .map_err(Stop::Hard)?
                .map(|datetime| Item::DateTime(rounded(datetime, digits)))
        }
        _ => None,
    };
    converted.ok_or_else(|| {
        let shown = if item.is_array() || item.is_object() {
            format!("an {}", item.type_name())
        } else {
            item.text()
        };
        Stop::Soft(Error::new(code, format!("jsonpath item method .{name}() cannot convert {shown}")))
    })
}

/// A number is rounded, but a string must spell an integer.
fn integer(item: &Item<'_>) -> Option<i64> {
    match item {
        Item::Number(digits) => digits.parse::<Numeric>().ok()?.to_i64().ok(),
        Item::String(digits) if let Ok(Datum::Int8(value)) = text::parse(digits, SqlType::Int8) => {
            Some(value)
        }
        _ => None,
    }
}

fn decimal(item: &Item<'_>, arguments: &[i64]) -> Result<Option<Numeric>, Stop> {
    let number = match item {
        Item::Number(digits) => text::parse_numeric(digits),
        Item::String(digits) => text::parse_numeric(digits),
        _ => return Ok(None),
    };
    let number = number.ok().filter(Numeric::is_finite);
    let Some(&precision) = arguments.first() else { return Ok(number) };
    let scale = arguments.get(1).copied().unwrap_or(0);
    if !(1..=1000).contains(&precision) || scale.abs() > 1000 {
        let message = "NUMERIC precision must be between 1 and 1000, and scale between -1000 and 1000";
        return Stop::soft(SqlState::INVALID_PARAMETER_VALUE, message);
    }
    Ok(number.and_then(|number| number.with_modifier(precision as u32, scale as i32).ok()))
}

/// `None`: there is no such cast. Errors: 0A000 if it needs the zone and has none.
fn cast(value: DateTime, to: Conversion, zone: Option<SessionZone>) -> Result<Option<DateTime>> {
    use DateTime::{Date, Time, Timestamp, Timestamptz, Timetz};
    let session = || zone.ok_or_else(|| needs_zone(value.type_name(), to.name()));
    Ok(Some(match (value, to) {
        (Date(_), Conversion::Date)
        | (Time(_), Conversion::Time)
        | (Timetz(..), Conversion::TimeTz)
        | (Timestamp(_), Conversion::Timestamp)
        | (Timestamptz(..), Conversion::TimestampTz) => value,
        (Date(days), Conversion::Timestamp | Conversion::TimestampTz) => {
            return cast(Timestamp(i64::from(days) * DAY), to, zone);
        }
        (Time(micros), Conversion::TimeTz) => Timetz(micros, session()?.offset_today(micros)?),
        (Timetz(micros, _), Conversion::Time) => session().map(|_| Time(micros))?,
        (Timestamp(micros), Conversion::Date) => Date(micros.div_euclid(DAY) as i32),
        (Timestamp(micros), Conversion::Time) => Time(micros.rem_euclid(DAY)),
        (Timestamp(micros), Conversion::TimestampTz) => {
            let utc = session()?.zone.to_utc(micros)?;
            Timestamptz(utc, session()?.zone.offset_at(utc))
        }
        (Timestamptz(utc, _), Conversion::TimeTz) => {
            // PostgreSQL allows this cast in immutable functions too. Those use UTC here, so that their result never changes.
            let zone = zone.map(|session| session.zone).unwrap_or_default();
            Timetz(zone.to_local(utc)?.rem_euclid(DAY), zone.offset_at(utc))
        }
        (Timestamptz(utc, _), _) => return cast(Timestamp(session()?.zone.to_local(utc)?), to, zone),
        _ => return Ok(None),
    }))
}

/// Rounds to so many digits of a second.
fn rounded(mut value: DateTime, digits: u32) -> DateTime {
    if let DateTime::Time(micros)
    | DateTime::Timetz(micros, _)
    | DateTime::Timestamp(micros)
    | DateTime::Timestamptz(micros, _) = &mut value
    {
        let unit = 10_i64.pow(6 - digits);
        *micros = (*micros + unit / 2).div_euclid(unit) * unit;
    }
    value
}
