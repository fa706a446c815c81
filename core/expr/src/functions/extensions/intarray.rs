//! `intarray`: arrays of integers without NULLs as lists and sets. The results have one dimension, which begins at 1.

use super::{Extension, Member};
use crate::functions::extras::declare::{Text, Typed, functions, overload, text_backed};
use crate::functions::{Scalar, TypedCall, Value, kernel};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::array::ArrayView;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::boolean_query::QueryInt;

pub(super) static EXTENSION: Extension = Extension {
    members: &[Member::Type(TextBacked::QueryInt)],
    scalars: ENTRIES,
    unbuilt: "querytree",
    ..Extension::new("intarray", "1.5", "arrays of integers as lists and sets")
};

/// So few searches are faster than sorting first.
const LINEAR_SEARCH_MAX: usize = 16;

type Integers = Vec<i32>;

text_backed!(QueryInt => QueryInt);

fn sorted(items: &[i32]) -> Integers {
    let mut items = items.to_vec();
    items.sort_unstable();
    items
}

fn sorted_by(items: &[i32], direction: &str) -> Result<Integers> {
    match direction.to_ascii_lowercase().as_str() {
        "asc" => Ok(sorted(items)),
        "desc" => Ok(sorted(items).into_iter().rev().collect()),
        _ => {
            Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "second parameter must be \"ASC\" or \"DESC\""))
        }
    }
}

fn without_repeats(mut items: Integers) -> Integers {
    items.dedup();
    items
}

/// Those of `items` that `others` has, or those that it lacks.
fn filtered(items: &[i32], others: &[i32], keeps_common: bool) -> impl Iterator<Item = i32> {
    let ordered = (items.len().min(others.len()) > LINEAR_SEARCH_MAX).then(|| sorted(others));
    items.iter().copied().filter(move |item| {
        keeps_common
            == ordered
                .as_ref()
                .map_or_else(|| others.contains(item), |ordered| ordered.binary_search(item).is_ok())
    })
}

/// A negative start counts from the end, and a negative length leaves so many off the end. A length of 0 takes all.
fn subarray(items: &[i32], start: i32, length: i32) -> Integers {
    let count = items.len() as i64;
    let start = if start < 0 { count + i64::from(start) } else { i64::from(start.max(1)) - 1 };
    let end = i64::from(length) + if length > 0 { start } else { count };
    items.get(start.max(0) as usize..end.clamp(0, count) as usize).unwrap_or_default().to_vec()
}

fn satisfies(items: &[i32], query: &QueryInt) -> Result<bool> {
    let items = sorted(items);
    query.holds(|term| Ok(items.binary_search(term).is_ok()))
}

/// It alone allows NULLs in the array.
fn count(call: &TypedCall<'_>) -> Result<Value> {
    kernel::datums(call.args, call.row_count, SqlType::Int4, |row| {
        Ok(Datum::Int4(ArrayView::new(row.bytes(0)?)?.item_count as i32))
    })
}

static COUNTS: &[Scalar] = &[
    overload("#", &[Integers::TYPE], SqlType::Int4, count),
    overload("icount", &[Integers::TYPE], SqlType::Int4, count),
];

static ENTRIES: &[&[Scalar]] = functions! {
    governor, COUNTS;
    "intset" (item: i32) -> Integers = vec![item];
    "sort" | "sort_asc" (a: Integers) -> Integers = sorted(a);
    "sort_desc" (a: Integers) -> Integers = sorted_by(a, "desc")?;
    "sort" (a: Integers, direction: Text) -> Integers = sorted_by(a, direction)?;
    "uniq" (a: Integers) -> Integers = without_repeats(a.to_vec());
    "subarray" (a: Integers, start: i32) -> Integers = subarray(a, start, 0);
    "subarray" (a: Integers, start: i32, length: i32) -> Integers = subarray(a, start, length);
    "#" | "idx" (a: Integers, item: i32) -> i32 = a.iter().position(|own| *own == item).map_or(0, |place| place as i32 + 1);
    "+" | "intarray_push_elem" (a: Integers, item: i32) -> Integers = [a, &[item]].concat();
    "+" | "intarray_push_array" (a: Integers, b: Integers) -> Integers = [a, b].concat();
    "-" | "intarray_del_elem" (a: Integers, item: i32) -> Integers = filtered(a, &[item], false).collect();
    "-" | "intset_subtract" (a: Integers, b: Integers) -> Integers = without_repeats(filtered(&sorted(a), b, false).collect());
    "&" | "_int_inter" (a: Integers, b: Integers) -> Integers = without_repeats(filtered(&sorted(a), b, true).collect());
    "|" | "intset_union_elem" (a: Integers, item: i32) -> Integers = without_repeats(sorted(&[a, &[item]].concat()));
    "|" | "_int_union" (a: Integers, b: Integers) -> Integers = without_repeats(sorted(&[a, b].concat()));
    // `&&`, `@>` and `<@` stay those of all arrays. Overloads that refuse NULLs would change what older definitions mean.
    "_int_overlap" (a: Integers, b: Integers) -> bool = filtered(a, b, true).next().is_some();
    "_int_contains" (a: Integers, b: Integers) -> bool = filtered(b, a, false).next().is_none();
    "_int_contained" (a: Integers, b: Integers) -> bool = filtered(a, b, false).next().is_none();
    "@@" | "boolop" (a: Integers, query: QueryInt) -> bool = satisfies(a, query)?;
    "~~" | "rboolop" (query: QueryInt, a: Integers) -> bool = satisfies(a, query)?;
};
