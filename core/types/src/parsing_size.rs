//! How much memory it takes to read a value from its text. Some types take fifty times the text, and a parser cannot be stopped, so
//! whoever reads a user's text checks this figure against the user's limit first.

use crate::datum::Datum;
use crate::text_backed::TextBacked;
use crate::{SqlType, json, jsonpath};

/// A shorter text is not looked at.
const MEASURED_BYTES_MIN: usize = 16 << 10;
/// One word of a value, with its allocation.
const WORD_BYTES: usize = size_of::<Datum>() + 32;

/// About how much memory [`crate::text::parse_with`] takes, beside a few copies of the text.
#[inline]
pub fn parsing_bytes(text: &[u8], ty: SqlType) -> usize {
    if text.len() < MEASURED_BYTES_MIN { 0 } else { measure(text, ty) }
}

fn measure(text: &[u8], ty: SqlType) -> usize {
    match ty {
        SqlType::Array(_) if ty.is_vector() => {
            for_each_mark(text, u8::is_ascii_whitespace, size_of::<Datum>())
        }
        SqlType::Array(element) => of_array(text, element.ty()),
        SqlType::Interval => for_each_mark(text, u8::is_ascii_whitespace, 2 * size_of::<&str>()),
        SqlType::Jsonb => json::open_member_count_max(text).saturating_mul(WORD_BYTES),
        SqlType::TextBacked(kind) => of_text_backed(text, kind),
        _ => 0,
    }
}

fn of_text_backed(text: &[u8], kind: TextBacked) -> usize {
    use TextBacked::*;
    match kind {
        JsonPath => for_each_mark(
            text,
            |byte| byte.is_ascii_punctuation() || byte.is_ascii_whitespace(),
            2 * size_of::<jsonpath::Step>(),
        ),
        Multirange(_) | Hstore => for_each_mark(text, |byte| *byte == b',', 2 * WORD_BYTES),
        // Each lexeme ends at a blank or an operator.
        Tsvector | Tsquery => {
            for_each_mark(text, |byte| byte.is_ascii_whitespace() || b"&|<!".contains(byte), WORD_BYTES)
        }
        Bit(_) | Varbit(_) | Timetz(_) | Money | Inet | Cidr | Macaddr | Range(_) | Regconfig
        | Regdictionary | Refcursor | Citext | Void | Point | Box | Circle | Tid | PgLsn | Cstring
        | Ltree | Cube => 0,
        Polygon | PgSnapshot | TxidSnapshot => {
            for_each_mark(text, |byte| *byte == b',', 2 * size_of::<u64>())
        }
        Lquery | Ltxtquery | QueryInt => for_each_mark(text, |byte| b".&|!".contains(byte), 4 * WORD_BYTES),
        // A tag makes a node, and so does the text after it.
        Xml => for_each_mark(text, |byte| b"<=".contains(byte), 4 * WORD_BYTES),
    }
}

fn for_each_mark(text: &[u8], is_mark: impl Fn(&u8) -> bool, item_bytes: usize) -> usize {
    text.iter().filter(|byte| is_mark(byte)).count().saturating_mul(item_bytes)
}

/// All elements are kept, but they are read one at a time.
fn of_array(text: &[u8], element: SqlType) -> usize {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let items = text.split(|byte| {
        let is_plain = !std::mem::take(&mut is_escaped);
        is_escaped = is_plain && *byte == b'\\';
        is_quoted ^= is_plain && *byte == b'"';
        is_plain && !is_quoted && *byte == b','
    });
    let mut item_count = 0_usize;
    let mut item_bytes_max = 0;
    for item in items {
        item_count += 1;
        item_bytes_max = item_bytes_max.max(match element {
            // The array's quotes hide the document's structure.
            SqlType::Jsonb => for_each_mark(item, |byte| *byte == b':', WORD_BYTES),
            _ => parsing_bytes(item, element),
        });
    }
    item_count.saturating_mul(size_of::<Datum>()).saturating_add(item_bytes_max)
}
