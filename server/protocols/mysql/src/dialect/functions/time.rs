//! Functions of dates and times.

use super::Takes::{Time, Timestamp};
use super::{Plain, plain};
use crate::dialect::convert::iso_class;
use crate::dialect::value::{Class, Value};
use crate::dialect::{Translator, refusal, refuse_if};
use orrery_base::Result;
use sqlparser::ast::Interval;

pub(super) const PLAIN: &[Plain] = &[
    plain("curdate current_date", &[], "statement_timestamp()::date", Class::Date),
    plain("utc_date", &[], "(statement_timestamp() AT TIME ZONE 'UTC')::date", Class::Date),
    plain(
        "curtime current_time",
        &[],
        "date_trunc('second', statement_timestamp()::timestamp)::time",
        Class::Time { precision: 0 },
    ),
    plain("unix_timestamp", &[], "floor(extract(epoch FROM statement_timestamp()))::bigint", Class::Integer),
    plain("date", &[Timestamp], "#0::date", Class::Date),
    plain("last_day", &[Timestamp], "(date_trunc('month', #0) + interval '1 month')::date - 1", Class::Date),
    plain("datediff", &[Timestamp, Timestamp], "#0::date - #1::date", Class::Integer),
    plain("to_days", &[Timestamp], "#0::date - DATE '0001-01-01' + 366", Class::Integer),
    plain("year", &[Timestamp], "extract(year FROM #0)::int", Class::Integer),
    plain("quarter", &[Timestamp], "extract(quarter FROM #0)::int", Class::Integer),
    plain("month", &[Timestamp], "extract(month FROM #0)::int", Class::Integer),
    plain("weekofyear", &[Timestamp], "extract(week FROM #0)::int", Class::Integer),
    plain("day dayofmonth", &[Timestamp], "extract(day FROM #0)::int", Class::Integer),
    plain("dayofyear", &[Timestamp], "extract(doy FROM #0)::int", Class::Integer),
    plain("dayofweek", &[Timestamp], "extract(dow FROM #0)::int + 1", Class::Integer),
    plain("weekday", &[Timestamp], "extract(isodow FROM #0)::int - 1", Class::Integer),
    plain("monthname", &[Timestamp], "to_char(#0, 'FMMonth')", Class::TEXT),
    plain("dayname", &[Timestamp], "to_char(#0, 'FMDay')", Class::TEXT),
    plain("hour", &[Time], "extract(hour FROM #0)::int", Class::Integer),
    plain("minute", &[Time], "extract(minute FROM #0)::int", Class::Integer),
    plain("second", &[Time], "floor(extract(second FROM #0))::int", Class::Integer),
    plain("microsecond", &[Time], "extract(microsecond FROM #0)::int % 1000000", Class::Integer),
];

/// A unit of an interval.
#[derive(Clone, Copy)]
enum Unit {
    Months(u8),
    Days(u8),
    Seconds(u16),
    Microsecond,
}

impl Unit {
    fn named(name: &str) -> Result<Unit> {
        Ok(match name.to_ascii_lowercase().as_str() {
            "year" => Unit::Months(12),
            "quarter" => Unit::Months(3),
            "month" => Unit::Months(1),
            "week" => Unit::Days(7),
            "day" => Unit::Days(1),
            "hour" => Unit::Seconds(3600),
            "minute" => Unit::Seconds(60),
            "second" => Unit::Seconds(1),
            "microsecond" => Unit::Microsecond,
            _ => return Err(refusal(&format!("the unit {name}"))),
        })
    }
}

impl Translator<'_> {
    pub(super) fn of_time(&self, name: &str, arguments: &[Value]) -> Result<Option<Value>> {
        Ok(Some(match (name, arguments) {
            (
                "now" | "current_timestamp" | "localtimestamp" | "localtime" | "sysdate" | "utc_timestamp",
                [] | [_],
            ) => {
                let precision = arguments
                    .first()
                    .map_or(Some(0), Value::constant_integer)
                    .filter(|digits| (0..=6).contains(digits));
                let precision = precision.ok_or_else(|| refusal("this precision"))? as u8;
                let clock = match name {
                    "utc_timestamp" => "(statement_timestamp() AT TIME ZONE 'UTC')",
                    "sysdate" => "clock_timestamp()",
                    _ => "statement_timestamp()",
                };
                Value::new(now(clock, precision), Class::DateTime { precision })
            }
            ("time", [value]) => self.time(value)?,
            ("timestamp", [value]) => self.timestamp(value)?,
            ("unix_timestamp", [value]) => {
                let moment = self.moment(value)?;
                let seconds = moment.map("extract(epoch FROM #0::timestamptz)", Class::Numeric)?;
                // Before 1970 MySQL gives 0.
                let seconds = seconds.map("CASE WHEN #0 < 0 THEN 0 ELSE #0 END", Class::Numeric)?;
                match moment.class.precision() {
                    0 => seconds.map("#0::bigint", Class::Integer)?,
                    digits => seconds.map(&format!("round(#0, {digits})"), Class::decimal(digits))?,
                }
            }
            ("from_unixtime", [seconds]) => {
                let seconds = self.shown(&self.number(&seconds.whole())?)?;
                let precision = if seconds.class.is_exact() { seconds.class.shown_scale().min(6) } else { 6 };
                seconds.map(
                    "CASE WHEN #0 BETWEEN 0 AND 32536771199 THEN to_timestamp(#0::float8)::timestamp END",
                    Class::DateTime { precision },
                )?
            }
            ("from_unixtime", [seconds, format]) => {
                let moment = self.named_call(name, std::slice::from_ref(seconds))?;
                self.named_call("date_format", &[moment, format.clone()])?
            }
            ("date_format", [moment, format]) => {
                let picture =
                    picture(format.constant().ok_or_else(|| refusal("a format that is not a constant"))?)?;
                Value::of(
                    "to_char(#0, #1)",
                    Class::TEXT,
                    &[&self.timestamp(moment)?, &Value::text(&picture)],
                )?
            }
            _ => return Ok(None),
        }))
    }

    /// `date + INTERVAL count unit`, or the same with a minus.
    pub(in crate::dialect) fn shifted(
        &mut self,
        date: &Value,
        sign: &str,
        interval: &Interval,
    ) -> Result<Value> {
        let (Some(unit), None) = (&interval.leading_field, &interval.last_field) else {
            return Err(refusal(interval));
        };
        let (unit, count) = (Unit::named(&unit.to_string())?, self.expression(&interval.value)?);
        let is_whole =
            count.class.is_integer() || count.class == Class::Null || count.constant_integer().is_some();
        refuse_if(!is_whole, "an INTERVAL that is not a whole number")?;
        let moment = self.moment(date)?;
        let precision = moment.class.precision();
        let (step, class) = match unit {
            Unit::Months(months) => (format!("{months} months"), moment.class),
            Unit::Days(days) => (format!("{days} days"), moment.class),
            Unit::Seconds(seconds) => (format!("{seconds} seconds"), Class::DateTime { precision }),
            Unit::Microsecond => ("1 microsecond".to_owned(), Class::DateTime { precision: 6 }),
        };
        let cast = if class == Class::Date { "::date" } else { "" };
        let template = format!("(#0::timestamp {sign} #1 * interval '{step}'){cast}");
        let shifted = Value::of(&template, class, &[&moment, &self.integer(&count)?])?;
        if !date.class.is_text() {
            return Ok(shifted);
        }
        // A text gives a text, whose form depends on that of the operand.
        refuse_if(date.constant().and_then(iso_class).is_none(), "an INTERVAL beside this text")?;
        self.text(&shifted)
    }

    /// TIMESTAMPDIFF: how many whole units lie between two moments.
    pub(super) fn difference(&self, unit: &str, from: &Value, to: &Value) -> Result<Value> {
        let elapsed = |seconds: u32| format!("div(extract(epoch FROM #1 - #0), {seconds})::bigint");
        let template = match Unit::named(unit)? {
            Unit::Months(months) => {
                format!(
                    "(extract(year FROM age(#1, #0)) * 12 + extract(month FROM age(#1, #0)))::bigint / {months}"
                )
            }
            Unit::Days(days) => elapsed(86_400 * u32::from(days)),
            Unit::Seconds(seconds) => elapsed(seconds.into()),
            Unit::Microsecond => "(extract(epoch FROM #1 - #0) * 1000000)::bigint".to_owned(),
        };
        Value::of(&template, Class::Integer, &[&self.timestamp(from)?, &self.timestamp(to)?])
    }
}

/// The time of a clock, cut off after so many digits.
pub(in crate::dialect) fn now(clock: &str, precision: u8) -> String {
    format!("date_bin('{} microseconds', {clock}, '2000-01-01')", 10_u32.pow(6 - u32::from(precision)))
}

/// A format of DATE_FORMAT as one of `to_char`.
fn picture(format: &str) -> Result<String> {
    refuse_if(format.is_empty(), "an empty format")?;
    let (mut picture, mut characters) = (String::new(), format.chars());
    while let Some(character) = characters.next() {
        let specifier = if character == '%' { characters.next() } else { None };
        let pattern = match specifier {
            Some('a') => "Dy",
            Some('b') => "Mon",
            Some('c') => "FMMM",
            Some('D') => "FMDDth",
            Some('d') => "DD",
            Some('e') => "FMDD",
            Some('f') => "US",
            Some('H') => "HH24",
            Some('h' | 'I') => "HH12",
            Some('i') => "MI",
            Some('j') => "DDD",
            Some('k') => "FMHH24",
            Some('l') => "FMHH12",
            Some('M') => "FMMonth",
            Some('m') => "MM",
            Some('p') => "AM",
            Some('r') => "HH12:MI:SS AM",
            Some('S' | 's') => "SS",
            Some('T') => "HH24:MI:SS",
            Some('v') => "IW",
            Some('W') => "FMDay",
            Some('x') => "IYYY",
            Some('Y') => "YYYY",
            Some('y') => "YY",
            Some(other @ ('U' | 'u' | 'V' | 'w' | 'X')) => {
                return Err(refusal(&format!("%{other} in a format")));
            }
            other => {
                picture.extend(['"', '\\', other.unwrap_or(character), '"']);
                continue;
            }
        };
        // The empty quotes keep two patterns from being read as one.
        picture.extend([pattern, "\"\""]);
    }
    Ok(picture)
}
