//! `citext`: the string functions that ignore case. The binder rewrites LIKE and regular expressions.

use super::{Availability, Extension, Member};
use crate::eval::sizes::reserve;
use crate::functions::arrays::{array_of, int4_of, text_of};
use crate::functions::extras::{TEXTS, plain, text, text_array};
use crate::functions::{Scalar, TypedCall, Value, kernel, typed_entry};
use orrery_base::Result;
use orrery_types::SqlType::{self, Int4, Text};
use orrery_types::catalog::CatalogFormat;
use orrery_types::datum::Datum;
use orrery_types::text_backed::{TextBacked, lowercase};

pub(super) static EXTENSION: Extension = Extension {
    availability: Availability::Created(CatalogFormat::V4),
    members: &[Member::Type(TextBacked::Citext)],
    scalars: &[ENTRIES],
    ..Extension::new("citext", "1.6", "text that compares without regard to case")
};

pub const CITEXT: SqlType = SqlType::TextBacked(TextBacked::Citext);

/// The text by which a value is compared.
pub static FOLD: Scalar =
    plain!("casefold", [Text] => Text, |values| Ok(text(lowercase(text_of(&values[0])?))));

/// The same of each element.
pub static FOLD_ALL: Scalar = plain!("casefold", [TEXTS] => TEXTS, |values| {
    let fold = |item| text_of(item).map_or(Datum::Null, |it| text(lowercase(it)));
    Ok(text_array(array_of(&values[0])?.items.iter().map(fold).collect()))
});

/// Gives the stretches of `whole` between the occurrences of `separator`, with their numbers from 1.
fn split(whole: &str, separator: &str, each: &mut dyn FnMut(usize, &str) -> Result<()>) -> Result<()> {
    if separator.is_empty() {
        return each(1, whole);
    }
    // Folding keeps the number of characters, but not that of bytes.
    let length =
        |text: &str, like: &str| text.chars().zip(like.chars()).map(|it| it.0.len_utf8()).sum::<usize>();
    let mut rest = whole;
    for (place, folded) in lowercase(whole).split(&*lowercase(separator)).enumerate() {
        let (piece, after) = rest.split_at(length(rest, folded));
        each(place + 1, piece)?;
        rest = &after[length(after, separator)..];
    }
    Ok(())
}

fn replace(call: &TypedCall<'_>) -> Result<Value> {
    kernel::texts(call.args, call.row_count, |row, out| {
        split(row.text(0)?, row.text(1)?, &mut |number, piece| {
            let before = if number > 1 { row.text(2)? } else { "" };
            reserve(out, before.len() + piece.len(), call.context.governor)
                .map(|()| out.extend([before, piece]))
        })
    })
}

fn split_part(values: &[Datum]) -> Result<Datum> {
    let (wanted, mut found) = (usize::try_from(int4_of(&values[2])?), Datum::Null);
    split(text_of(&values[0])?, text_of(&values[1])?, &mut |number, piece| {
        if wanted == Ok(number) {
            found = text(piece);
        }
        Ok(())
    })?;
    Ok(found)
}

fn order(values: &[Datum]) -> std::cmp::Ordering {
    values[0].order_as(&values[1], CITEXT)
}

fn position(values: &[Datum]) -> Result<Datum> {
    let (whole, part) = (lowercase(text_of(&values[0])?), lowercase(text_of(&values[1])?));
    Ok(Datum::Int4(whole.find(&*part).map_or(0, |at| whole[..at].chars().count() as i32 + 1)))
}

fn translate(values: &[Datum]) -> Result<Datum> {
    let (whole, mut to, mut map) =
        (text_of(&values[0])?, text_of(&values[2])?.chars(), std::collections::BTreeMap::new());
    for from in lowercase(text_of(&values[1])?).chars() {
        map.entry(from).or_insert(to.next());
    }
    let translated = |(own, folded)| map.get(&folded).copied().unwrap_or(Some(own));
    Ok(text(String::from_iter(whole.chars().zip(lowercase(whole).chars()).filter_map(translated))))
}

static ENTRIES: &[Scalar] = &[
    typed_entry("replace", &[CITEXT, CITEXT, CITEXT], Text, true, replace),
    plain!("split_part", [CITEXT, CITEXT, Int4] => Text, split_part),
    plain!("strpos", [CITEXT, CITEXT] => Int4, position),
    plain!("translate", [CITEXT, CITEXT, Text] => Text, translate),
    plain!("citext_cmp", [CITEXT, CITEXT] => Int4, |values| Ok(Datum::Int4(order(values) as i32))),
    plain!("citext_pattern_cmp", [CITEXT, CITEXT] => Int4, |values| Ok(Datum::Int4(order(values) as i32))),
    plain!("citext_smaller", [CITEXT, CITEXT] => CITEXT, |values| Ok(values[usize::from(order(values).is_ge())].clone())),
    plain!("citext_larger", [CITEXT, CITEXT] => CITEXT, |values| Ok(values[usize::from(order(values).is_le())].clone())),
];
