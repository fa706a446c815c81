//! Takes a part out of a `jsonb`, without building its tree.

use super::arrays::int4_of;
use super::jsons::{TEXT_ARRAY, bad};
use super::{Scalar, TypedCall, Value, typed_entry as entry};
use orrery_base::Result;
use orrery_types::SqlType::{self, Int4, Jsonb, Text};
use orrery_types::blanks::TrimBlanks;
use orrery_types::datum::Datum;
use orrery_types::json::in_place::{Kind, Offsets, Part, spelled};
use std::borrow::Cow;

pub(super) static STEPS: [Scalar; 4] = [
    entry("->", &[Jsonb, Text], Jsonb, true, |call| Lookup::Step.rows(call)),
    entry("->", &[Jsonb, Int4], Jsonb, true, |call| Lookup::Step.rows(call)),
    entry("->>", &[Jsonb, Text], Text, true, |call| Lookup::Step.rows(call)),
    entry("->>", &[Jsonb, Int4], Text, true, |call| Lookup::Step.rows(call)),
];

pub(super) static PATHS: [Scalar; 4] = [
    entry("#>", &[Jsonb, TEXT_ARRAY], Jsonb, true, |call| Lookup::Path.rows(call)),
    entry("#>>", &[Jsonb, TEXT_ARRAY], Text, true, |call| Lookup::Path.rows(call)),
    Scalar {
        variadic: true,
        ..entry("jsonb_extract_path", &[Jsonb, Text], Jsonb, true, |call| Lookup::Path.rows(call))
    },
    Scalar {
        variadic: true,
        ..entry("jsonb_extract_path_text", &[Jsonb, Text], Text, true, |call| Lookup::Path.rows(call))
    },
];

pub(super) static LENGTH: [Scalar; 1] = [entry("jsonb_array_length", &[Jsonb], Int4, true, |call| {
    call.strict_rows(&mut |row, results| results.push(&array_length(call.text_at(0, row))?))
})];

/// A strict function whose first argument is the document.
#[derive(Clone, Copy, PartialEq)]
pub enum Lookup {
    /// By a key or an index.
    Step,
    /// By names, which are in one array or each in an argument.
    Path,
    Length,
}

impl Lookup {
    pub fn of(function: &Scalar) -> Option<Lookup> {
        let all = [(&STEPS[..], Lookup::Step), (&PATHS, Lookup::Path), (&LENGTH, Lookup::Length)];
        all.into_iter()
            .find(|(entries, _)| entries.iter().any(|own| std::ptr::eq(own, function)))
            .map(|(_, lookup)| lookup)
    }

    /// `args` are those after the document, and none is NULL.
    pub fn apply(
        self,
        document: &str,
        offsets: &mut Offsets,
        args: &[Datum],
        result: SqlType,
    ) -> Result<Datum> {
        if self == Lookup::Length {
            return array_length(document);
        }
        let datum = if result == Jsonb { Datum::Jsonb } else { Datum::Text };
        Ok(self.text(document, offsets, args, result)?.map_or(Datum::Null, |text| datum(text.into())))
    }

    fn text<'d>(
        self,
        document: &'d str,
        offsets: &mut Offsets,
        args: &[Datum],
        result: SqlType,
    ) -> Result<Option<Cow<'d, str>>> {
        let whole = Part::new(document);
        let found = match (self, args) {
            // PostgreSQL keeps a jsonb that is one value as an array of one, and `->` shows it.
            (Lookup::Step, [Datum::Int4(0 | -1)]) if !whole.kind().is_container() => Some(whole),
            (Lookup::Step, [Datum::Text(key)]) => offsets.member(whole, &spelled(key)),
            (Lookup::Step, [index]) => offsets.element(whole, int4_of(index)?.into()),
            (_, [Datum::Array(names)]) => follow(whole, offsets, &names.items),
            (_, names) => follow(whole, offsets, names),
        };
        match found {
            Some(part) if result != Jsonb => part.plain_text(),
            _ => Ok(found.map(|part| part.text().into())),
        }
    }

    fn rows(self, call: &TypedCall<'_>) -> Result<Value> {
        let args_vary = (1..call.args.len()).any(|arg| !call.is_repeated(arg));
        let mut args = Vec::new();
        let mut offsets = Offsets::default();
        let mut previous = "";
        call.strict_rows(&mut |row, results| {
            let document = call.text_at(0, row);
            if args_vary || args.is_empty() {
                args = (1..call.args.len()).map(|arg| call.datum_at(arg, row)).collect::<Result<_>>()?;
                // A join gives the same document in many rows.
                if std::ptr::eq(document, previous) || document == previous {
                    offsets.keep();
                } else {
                    offsets = Offsets::default();
                }
                previous = document;
            }
            match self.text(document, &mut offsets, &args, call.result)? {
                Some(text) => results.push_bytes(text.as_bytes()),
                None => results.push(&Datum::Null),
            }
        })
    }
}

/// A name of a path is a key in an object, and an index in an array. A NULL leads nowhere.
pub(super) fn follow<'d>(whole: Part<'d>, offsets: &mut Offsets, names: &[Datum]) -> Option<Part<'d>> {
    names.iter().try_fold(whole, |part, name| match (part.kind(), name) {
        (Kind::Array, Datum::Text(index)) => offsets.element(part, index.trim_blanks_start().parse().ok()?),
        (_, Datum::Text(key)) => offsets.member(part, &spelled(key)),
        _ => None,
    })
}

fn array_length(document: &str) -> Result<Datum> {
    let array = Part::new(document);
    match array.kind() {
        Kind::Array => Ok(Datum::Int4(array.elements().count() as i32)),
        Kind::Object => Err(bad("cannot get array length of a non-array")),
        _ => Err(bad("cannot get array length of a scalar")),
    }
}
