//! Functions of texts.

use super::Takes::{Bytes, Count, Text};
use super::{Plain, plain};
use crate::dialect::collation::{Collation, Rules};
use crate::dialect::value::{Class, Value};
use crate::dialect::{Translator, refusal};
use orrery_base::Result;

pub(super) const PLAIN: &[Plain] = &[
    plain("length octet_length", &[Bytes], "length(#0)", Class::Integer),
    plain("bit_length", &[Bytes], "length(#0) * 8::bigint", Class::Integer),
    plain("char_length character_length", &[Text], "length(#0)", Class::Integer),
    plain("ascii", &[Bytes], "get_byte(#0 || '\\x00'::bytea, 0)", Class::Integer),
    // That collation maps each character to one other, as MySQL does.
    plain("upper ucase", &[Text], "upper(#0 COLLATE pg_c_utf8)", Class::TEXT),
    plain("lower lcase", &[Text], "lower(#0 COLLATE pg_c_utf8)", Class::TEXT),
    plain("ltrim", &[Text], "ltrim(#0, ' ')", Class::TEXT),
    plain("rtrim", &[Text], "rtrim(#0, ' ')", Class::TEXT),
    plain("reverse", &[Text], "reverse(#0)", Class::TEXT),
    plain("replace", &[Text, Text, Text], "replace(#0, #1, #2)", Class::TEXT),
    plain("repeat", &[Text, Count], "repeat(#0, #1)", Class::TEXT),
    plain("space", &[Count], "repeat(' ', #0)", Class::TEXT),
    // A negative length gives the empty text.
    plain("left", &[Text, Count], "left(#0, CASE WHEN #1 < 0 THEN 0 ELSE #1 END)", Class::TEXT),
    plain("right", &[Text, Count], "right(#0, CASE WHEN #1 < 0 THEN 0 ELSE #1 END)", Class::TEXT),
    plain(
        "lpad",
        &[Text, Count, Text],
        "CASE WHEN #1 >= 0 AND (#2 <> '' OR #1 <= length(#0)) THEN lpad(#0, #1, #2) END",
        Class::TEXT,
    ),
    plain(
        "rpad",
        &[Text, Count, Text],
        "CASE WHEN #1 >= 0 AND (#2 <> '' OR #1 <= length(#0)) THEN rpad(#0, #1, #2) END",
        Class::TEXT,
    ),
    plain("md5", &[Bytes], "md5(#0)", Class::TEXT),
    plain("crc32", &[Bytes], "crc32(#0)", Class::Unsigned),
    plain("unhex", &[Text], "decode(regexp_replace(#0, '\\s', '?'), 'hex')", Class::Bytes),
    plain(
        "substring_index",
        &[Text, Text, Count],
        "CASE WHEN #1 = '' OR #2 = 0 THEN left(#0 || #1, #2 * 0) \
         WHEN #2 > 0 THEN array_to_string((string_to_array(#0, #1))[:#2], #1) \
         ELSE reverse(array_to_string((string_to_array(reverse(#0), reverse(#1)))[:-#2], reverse(#1))) END",
        Class::TEXT,
    ),
];

/// Where SUBSTRING begins: a negative position counts from the end, and 0 or one before the start gives the empty text.
const START: &str = "CASE WHEN #1 > 0 THEN #1 WHEN #1 < 0 AND length(#0) + #1 >= 0 THEN length(#0) + #1 + 1 ELSE length(#0) + 1 + #1 * 0 END";

impl Translator<'_> {
    pub(super) fn of_texts(&self, name: &str, arguments: &[Value]) -> Result<Option<Value>> {
        let class = Class::Text(Collation::of(arguments));
        let texts = || arguments.iter().map(|value| self.characters(value)).collect::<Result<Vec<_>>>();
        let count = |value: &Value| self.integer(value)?.map("#0::int", Class::Integer);
        // In a search, spaces at the end count under every collation.
        let rules = if class.collation().rules.is_exact() { Rules::Exact } else { Rules::Insensitive };
        let unpadded = |value: &Value| self.collated(&self.characters(value)?, Collation::of_clause(rules));
        Ok(Some(match (name, arguments) {
            ("concat", [_, ..]) if arguments.iter().any(|value| value.class == Class::Bytes) => {
                let parts = arguments.iter().map(|value| self.bytes(value)).collect::<Result<Vec<_>>>()?;
                Value::list(&parts, " || ").map("#0", Class::Bytes)?
            }
            ("concat", [_, ..]) => Value::list(&texts()?, " || ").map("''::text || #0", class)?,
            ("concat_ws", [_, _, ..]) => Value::list(&texts()?, ", ").map("concat_ws(#0)", class)?,
            ("mid", [text, start, length @ ..]) if length.len() <= 1 => {
                let text = if text.class == Class::Bytes { text.clone() } else { self.text(text)? };
                let start = match start.constant_integer() {
                    Some(1..) => count(start)?,
                    _ => Value::of(START, Class::Integer, &[&text, &count(start)?])?,
                };
                match length.first() {
                    Some(length) => Value::of(
                        "substr(#0, #1, CASE WHEN #2 < 0 THEN 0 ELSE #2 END)",
                        text.class,
                        &[&text, &start, &count(length)?],
                    )?,
                    None => Value::of("substr(#0, #1)", text.class, &[&text, &start])?,
                }
            }
            ("locate", [part, text]) | ("instr", [text, part]) => {
                Value::of("strpos(#0, #1)", Class::Integer, &[&unpadded(text)?, &unpadded(part)?])?
            }
            ("strcmp", [_, _]) => {
                let keys = self.comparable(&texts()?)?;
                Value::of("(#0 > #1)::int - (#0 < #1)::int", Class::Integer, &[&keys[0], &keys[1]])?
            }
            ("find_in_set", [member, set]) => {
                let template = "coalesce((SELECT min(place) FROM unnest(string_to_array(#1 COLLATE \"C\", ',')) WITH ORDINALITY \
                    AS members(member, place) WHERE member = #0), length(#0 || #1) * 0)";
                Value::of(template, Class::Integer, &[&unpadded(member)?, &self.characters(set)?])?
            }
            ("hex", [value]) if value.class.is_number() => {
                self.integer(value)?.map("upper(to_hex(#0))", Class::TEXT)?
            }
            ("hex", [value]) => self.bytes(value)?.map("upper(encode(#0, 'hex'))", Class::TEXT)?,
            ("sha2", [value, bits]) => match bits.constant_integer() {
                Some(bits @ (224 | 256 | 384 | 512)) => {
                    self.bytes(value)?.map(&format!("encode(sha{bits}(#0), 'hex')"), Class::TEXT)?
                }
                _ => return Err(refusal("SHA2 of this length")),
            },
            _ => return Ok(None),
        }))
    }
}
