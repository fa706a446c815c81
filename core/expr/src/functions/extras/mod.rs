//! Functions and operators of the types of [`orrery_types::text_backed`]. Comparisons are the same for all of them, as the types say how they are
//! ordered; functions of ranges, which take any range, are found by the binder ([`ranges::found`]).

mod bits;
pub(super) mod declare;
pub mod geometry;
mod money;
mod names;
mod network;
pub(super) mod paths;
mod positions;
pub mod ranges;
mod timetz;
mod unicode;
mod xml;

use super::compare::{Comparison, compare_as};
use super::sets::SetFunction;
use super::{Scalar, typed_entry};
use orrery_types::Element;
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;

/// A strict function of single values, the same for the same.
macro_rules! plain {
    ($name:literal, [$($arg:expr),*] => $result:expr, $body:expr) => {
        $crate::functions::typed_entry($name, &[$($arg),*], $result, true, |call| {
            let body: fn(&[orrery_types::datum::Datum]) -> orrery_base::Result<orrery_types::datum::Datum> = $body;
            call.rows(true, body)
        })
    };
}
pub(super) use plain;

/// All but those of ranges.
pub(super) fn entries() -> impl Iterator<Item = &'static Scalar> {
    let all = [
        bits::ENTRIES,
        money::ENTRIES,
        names::ENTRIES,
        network::ENTRIES,
        paths::ENTRIES,
        timetz::ENTRIES,
        unicode::ENTRIES,
    ];
    let declared =
        [geometry::ENTRIES, positions::ENTRIES, xml::ENTRIES].into_iter().flatten().copied().flatten();
    all.into_iter().flatten().chain(money::scaled()).chain(declared)
}

/// Those that give rows.
pub(super) fn sets() -> impl Iterator<Item = &'static SetFunction> {
    paths::SETS.iter().chain(positions::SETS)
}

pub(super) const TEXTS: SqlType = array_type(SqlType::Text);

pub(super) const fn array_type(element: SqlType) -> SqlType {
    match Element::new(element) {
        Some(element) => SqlType::Array(element),
        None => SqlType::Unknown,
    }
}

pub(super) fn text_array(items: Vec<Datum>) -> Datum {
    Datum::Array(ArrayValue::of(SqlType::Text, items).into())
}

/// The texts of an array without its NULLs, or one text.
pub(super) fn text_set(value: &Datum) -> std::collections::BTreeSet<&str> {
    let items = if let Datum::Array(array) = value { &array.items } else { std::slice::from_ref(value) };
    items.iter().filter_map(|it| if let Datum::Text(text) = it { Some(&**text) } else { None }).collect()
}

/// A text value.
pub(super) fn text(value: impl AsRef<str>) -> Datum {
    Datum::Text(value.as_ref().into())
}

macro_rules! comparison {
    ($name:literal, $op:ident) => {
        typed_entry($name, &[SqlType::Unknown, SqlType::Unknown], SqlType::Bool, true, |call| {
            compare_as(Comparison::$op, call.args, call.row_count, call.types[0])
        })
    };
}

static COMPARISONS: [Scalar; 6] = [
    comparison!("=", Equal),
    comparison!("<>", NotEqual),
    comparison!("<", Less),
    comparison!("<=", LessEqual),
    comparison!(">", Greater),
    comparison!(">=", GreaterEqual),
];

/// The comparison of two values of one own type.
pub fn comparison(op: &str) -> Option<&'static Scalar> {
    COMPARISONS.iter().find(|it| it.name == op)
}

/// The type in which two of them compare; `None`: they do not.
pub fn common(a: TextBacked, b: TextBacked) -> Option<TextBacked> {
    match (a.base(), b.base()) {
        (a, _) if !a.has_order() => None,
        (a, b) if a == b => Some(a),
        (TextBacked::Bit(_), TextBacked::Varbit(_)) | (TextBacked::Varbit(_), TextBacked::Bit(_)) => {
            Some(TextBacked::Varbit(None))
        }
        (TextBacked::Inet, TextBacked::Cidr) | (TextBacked::Cidr, TextBacked::Inet) => Some(TextBacked::Inet),
        _ => None,
    }
}
