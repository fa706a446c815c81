//! Casts to and from these types.

use super::arrays::text_of;
use super::cast::cast_datum;
use super::extensions::citext::CITEXT;
use super::extensions::hstore::{self, HSTORE};
use super::extras::{TEXTS, geometry};
use super::text_search::{CONFIGURATION, DICTIONARY};
use orrery_base::{Error, Result};
use orrery_types::CastContext;
use orrery_types::SqlType;
use orrery_types::civil::{DAY, SECOND};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use orrery_types::text_backed::{TextBacked, bits, money, network, ranges, timetz};

/// When a cast may be applied unwritten. Both types are without modifiers.
pub fn context(from: SqlType, to: SqlType) -> Option<CastContext> {
    use CastContext::{Assignment, Explicit, Implicit};
    use SqlType::{Char, Int4, Int8, Numeric, Text, Time, Timestamptz, Unknown};
    Some(match (from, to) {
        (Unknown, _) => Implicit,
        (_, Unknown) => return None,
        (CITEXT | SqlType::VOID, Text)
        | (CONFIGURATION | DICTIONARY, Int8)
        | (Int8, CONFIGURATION | DICTIONARY) => Implicit,
        (_, CITEXT) if from != to => Assignment,
        (CITEXT, _) if !matches!(to, CITEXT | Char(_)) => Explicit,
        (HSTORE, SqlType::Json | SqlType::Jsonb) | (TEXTS, HSTORE) => Explicit,
        (SqlType::TextBacked(a), SqlType::TextBacked(b)) => match (a.base(), b.base()) {
            (a, b) if a == b => Implicit,
            (TextBacked::Bit(_), TextBacked::Varbit(_))
            | (TextBacked::Varbit(_), TextBacked::Bit(_))
            | (TextBacked::Cidr, TextBacked::Inet) => Implicit,
            (TextBacked::Inet, TextBacked::Cidr) => Assignment,
            (TextBacked::Range(a), TextBacked::Multirange(b)) if a == b => Explicit,
            (a, b) => return geometry::cast_context(a, b),
        },
        // The system's functions and views take and give positions in the log as texts.
        (SqlType::TextBacked(TextBacked::PgLsn), Text) => Implicit,
        (Text, SqlType::TextBacked(TextBacked::PgLsn)) => Assignment,
        (SqlType::TextBacked(_), Text | Char(_)) => Assignment,
        (Text | Char(_), SqlType::TextBacked(_)) => Explicit,
        (SqlType::TextBacked(TextBacked::Bit(_)), Int4 | Int8)
        | (Int4 | Int8, SqlType::TextBacked(TextBacked::Bit(_))) => Explicit,
        (Numeric | Int4 | Int8, SqlType::TextBacked(TextBacked::Money)) => Assignment,
        (SqlType::TextBacked(TextBacked::Money), Numeric) => Assignment,
        (Time, SqlType::TextBacked(TextBacked::Timetz(_))) => Implicit,
        (Timestamptz, SqlType::TextBacked(TextBacked::Timetz(_)))
        | (SqlType::TextBacked(TextBacked::Timetz(_)), Time) => Assignment,
        _ => return None,
    })
}

/// Casts a value that is not NULL. Errors: those of the types.
pub fn cast(
    value: &Datum,
    from: SqlType,
    to: SqlType,
    explicit: bool,
    settings: FormatSettings,
) -> Result<Datum> {
    match (from, to) {
        (CITEXT, SqlType::TextBacked(_)) => return cast(value, SqlType::Text, to, explicit, settings),
        (SqlType::TextBacked(_), CITEXT) => return cast(value, from, SqlType::Text, explicit, settings),
        (SqlType::Char(_), CITEXT) => return Ok(Datum::Text(text_of(value)?.trim_end_matches(' ').into())),
        (_, CITEXT) => return cast_datum(value, SqlType::Text, explicit, settings),
        (HSTORE, SqlType::Json | SqlType::Jsonb) => return hstore::to_json(value, to, false),
        (SqlType::Array(_), HSTORE) => return hstore::from_array(value),
        _ => {}
    }
    if let SqlType::TextBacked(own) = from
        && !matches!(to, SqlType::TextBacked(_))
    {
        let Datum::Text(inner) = value else { return Ok(value.clone()) };
        return Ok(match (own, to) {
            (TextBacked::Bit(_), SqlType::Int4) => {
                Datum::Int4(bits::to_integer(inner, 32, "integer")? as i32)
            }
            (TextBacked::Bit(_), SqlType::Int8) => Datum::Int8(bits::to_integer(inner, 64, "bigint")?),
            (TextBacked::Money, SqlType::Numeric | SqlType::Decimal { .. }) => {
                cast_datum(&Datum::Numeric(money::to_numeric(inner)), to, explicit, settings)?
            }
            (TextBacked::Timetz(_), SqlType::Time) => Datum::Time(timetz::parts(inner).map_or(0, |it| it.0)),
            _ => {
                // `inet` shows its prefix here, whatever it is.
                let shown = match own {
                    TextBacked::Inet => network::Address::parse(inner, false)?.text(true),
                    TextBacked::Xml => inner.to_string(),
                    own => own.shown(inner, settings).into_owned(),
                };
                cast_datum(&Datum::Text(shown.into()), to, explicit, settings)?
            }
        });
    }
    let SqlType::TextBacked(own) = to else { return Err(Error::internal("a cast between other types")) };
    let new = match (value, from) {
        (Datum::Text(inner), SqlType::TextBacked(shape)) if geometry::cast_context(shape, own).is_some() => {
            geometry::cast(inner, shape, own)?
        }
        (Datum::Text(inner), SqlType::TextBacked(_)) => match own {
            TextBacked::Bit(length) if explicit => bits::cut(inner, length, true),
            TextBacked::Varbit(length) if explicit => bits::cut(inner, length, false),
            TextBacked::Bit(length) => bits::fit(inner.to_string(), length, true)?,
            TextBacked::Varbit(length) => bits::fit(inner.to_string(), length, false)?,
            TextBacked::Timetz(digits) => timetz::rounded(inner, digits),
            TextBacked::Cidr => {
                let address = network::Address::parse(inner, false)?;
                address.with(address.bits & address.netmask()).text(true)
            }
            TextBacked::Inet => network::Address::parse(inner, false)?.text(false),
            TextBacked::Multirange(span) => {
                let range = ranges::parse(inner, span, FormatSettings::default())?;
                ranges::text_of_many(&ranges::joined(vec![range]), None)
            }
            _ => inner.to_string(),
        },
        (Datum::Text(inner), _) => match own {
            TextBacked::Bit(length) if explicit => bits::cut(&bits::parse(inner)?, length, true),
            TextBacked::Varbit(length) if explicit => bits::cut(&bits::parse(inner)?, length, false),
            _ => own.parse(inner, settings)?,
        },
        (Datum::Int4(value), _) if matches!(own, TextBacked::Bit(_)) => integer_bits((*value).into(), own),
        (Datum::Int8(value), _) if matches!(own, TextBacked::Bit(_)) => integer_bits(*value, own),
        (Datum::Int4(_) | Datum::Int8(_) | Datum::Numeric(_), _) => {
            match cast_datum(value, SqlType::Numeric, explicit, settings)? {
                Datum::Numeric(value) => money::of_numeric(&value)?,
                _ => return Err(Error::internal("a number that is none")),
            }
        }
        (Datum::Time(micros), _) => {
            timetz::shown(*micros, settings.zone.offset_at(settings.now.unwrap_or(0)))
        }
        (Datum::Timestamptz(micros), _) => {
            let east = settings.zone.offset_at(*micros);
            timetz::shown((micros + i64::from(east) * SECOND).rem_euclid(DAY), east)
        }
        _ => return Err(Error::internal(format!("a cast of {}", text::format(value, from, settings)))),
    };
    Ok(Datum::Text(new.into()))
}

fn integer_bits(value: i64, own: TextBacked) -> String {
    match own {
        TextBacked::Bit(length) => bits::of_integer(value, length),
        _ => String::new(),
    }
}
