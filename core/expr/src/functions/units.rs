//! The spellings of units in `extract`, `date_part` and `date_trunc`.

use std::borrow::Cow;

/// Each unit's name, then PostgreSQL's other spellings of it.
const SPELLINGS: [&[&str]; 14] = [
    &["century", "c", "cent", "centuries"],
    &["day", "d", "days"],
    &["decade", "dec", "decs", "decades"],
    &["hour", "h", "hr", "hrs", "hours"],
    &["julian", "j", "jd"],
    &["microseconds", "us", "usec", "usecs", "usecond", "useconds", "microsecond"],
    &["millennium", "mil", "mils", "millennia", "millenniums"],
    &["milliseconds", "ms", "msec", "msecs", "msecond", "mseconds", "millisecond"],
    &["minute", "m", "min", "mins", "minutes"],
    &["month", "mon", "mons", "months"],
    &["quarter", "qtr"],
    &["second", "s", "sec", "secs", "seconds"],
    &["week", "w", "weeks"],
    &["year", "y", "yr", "yrs", "years"],
];

/// The name of the unit that a text spells; any other text in lower case.
pub(super) fn unit(text: &str) -> Cow<'_, str> {
    // The usual spelling needs no search.
    if matches!(text, "year" | "month" | "week" | "day" | "dow" | "hour" | "minute" | "second" | "epoch") {
        return text.into();
    }
    let lower = text.to_ascii_lowercase();
    let spellings = SPELLINGS.iter().find(|spellings| spellings.contains(&lower.as_str()));
    spellings.map_or(lower.into(), |spellings| spellings[0].into())
}
