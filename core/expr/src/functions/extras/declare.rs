//! Declares strict, immutable, [recent](Scalar::is_recent) functions by the Rust types of their arguments. A constant argument is parsed once for a batch.

use super::{array_type, text};
use crate::functions::arrays::int4_of;
use crate::functions::kernel::Row;
use crate::functions::{Scalar, TypedCall, TypedEval, Value, typed_entry};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::array::{ArrayValue, ArrayView};
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use orrery_types::parsing_size::parsing_bytes;
use std::marker::PhantomData;

/// Makes tables of [`Scalar`] from lines like `"-" | "minus" (a: i32, b: i32) -> i32 = a - b;`.
/// The first line names the governor for the bodies, and may add tables that were written by other means.
macro_rules! functions {
    ($governor:ident $(, $table:expr)*;
     $($($name:literal)|+ ($($arg:ident: $ty:ty),+) -> $result:ty = $body:expr;)*) => {
        &[$($table,)* $({
            use $crate::functions::extras::declare::{Argument, Input, Output, Typed, overload};
            const ARGS: &[orrery_types::SqlType] = &[$(<$ty as Typed>::TYPE),+];
            const EVAL: $crate::functions::TypedEval = |call| {
                let $governor = call.context.governor;
                let mut place = 0;
                $(let mut $arg = Argument::<$ty>::take(call, &mut place);)+
                $crate::functions::kernel::rows(call.args, call.row_count, call.result, |row, out| {
                    $(let $arg = <$ty as Input>::read(&mut $arg, row, $governor)?;)+
                    out.push(&<$result as Output>::datum($body))
                })
            };
            &[$(overload($name, ARGS, <$result as Typed>::TYPE, EVAL)),+]
        }),*]
    };
}
pub(crate) use functions;

/// Ties Rust types that have `FromStr` and `Display` to text-backed types.
macro_rules! text_backed {
    ($($ty:ty => $kind:ident),+) => {$(
        const _: () = {
            use orrery_types::{SqlType, datum::Datum, text_backed::TextBacked};
            use $crate::functions::extras::declare::{Argument, Input, Output, Typed};
            impl Typed for $ty {
                const TYPE: SqlType = SqlType::TextBacked(TextBacked::$kind);
            }
            impl Input for $ty {
                type Value<'a> = &'a Self;
                fn read<'a>(
                    argument: &'a mut Argument<Self>,
                    row: &$crate::functions::kernel::Row<'a>,
                    governor: &orrery_base::Governor,
                ) -> orrery_base::Result<&'a Self> {
                    argument.parse(row, governor, str::parse)
                }
            }
            impl Output for $ty {
                type Value = Self;
                fn datum(value: Self) -> Datum {
                    Datum::Text(value.to_string().into())
                }
            }
        };
    )+};
}
pub(crate) use text_backed;

/// What the planner knows of `=`, `+` or `~` holds for numbers and texts, but not for the areas of boxes or for paths.
pub(crate) const fn overload(
    name: &'static str,
    args: &'static [SqlType],
    result: SqlType,
    eval: TypedEval,
) -> Scalar {
    Scalar { operator: None, ..typed_entry(name, args, result, true, eval).recent() }
}

pub(crate) trait Typed {
    const TYPE: SqlType;
}

pub(crate) trait Input: Sized + 'static {
    /// What the body of a function gets.
    type Value<'a>;

    fn read<'a>(
        argument: &'a mut Argument<Self>,
        row: &Row<'a>,
        governor: &Governor,
    ) -> Result<Self::Value<'a>>;
}

pub(crate) trait Output {
    /// What the body of a function gives.
    type Value;

    fn datum(value: Self::Value) -> Datum;
}

/// An element of an array that may have no NULLs.
pub(crate) trait Item: Typed + Sized + 'static {
    /// The code of the error for a NULL.
    const NULL_STATE: SqlState = SqlState::NULL_VALUE_NOT_ALLOWED;

    fn of(value: &Datum) -> Result<Self>;
}

/// The stored text of a value of the type `T`.
pub(crate) struct Unparsed<T>(PhantomData<T>);

pub(crate) struct Argument<T> {
    place: usize,
    is_constant: bool,
    parsed: Option<T>,
}

impl<T: Typed> Argument<T> {
    pub(crate) fn take(call: &TypedCall<'_>, next_place: &mut usize) -> Self {
        let place = *next_place;
        *next_place += 1;
        Argument { place, is_constant: matches!(call.args[place], Value::Constant(_)), parsed: None }
    }

    pub(crate) fn parse(
        &mut self,
        row: &Row<'_>,
        governor: &Governor,
        parse: fn(&str) -> Result<T>,
    ) -> Result<&T> {
        let stored = self.text(row, governor)?;
        self.cached(|| {
            governor.check_growing(parsing_bytes(stored.as_bytes(), T::TYPE))?;
            parse(stored)
        })
    }

    fn text<'a>(&self, row: &Row<'a>, governor: &Governor) -> Result<&'a str> {
        let stored = row.text(self.place)?;
        governor.spend(stored.len()).map(|()| stored)
    }

    fn cached(&mut self, parse: impl FnOnce() -> Result<T>) -> Result<&T> {
        let value = self.parsed.take().filter(|_| self.is_constant).map_or_else(parse, Ok)?;
        Ok(self.parsed.insert(value))
    }
}

macro_rules! by_value {
    ($($ty:ty => $variant:ident, $getter:ident;)*) => {$(
        impl Typed for $ty {
            const TYPE: SqlType = SqlType::$variant;
        }
        impl Input for $ty {
            type Value<'a> = Self;
            fn read<'a>(argument: &'a mut Argument<Self>, row: &Row<'a>, _: &Governor) -> Result<Self::Value<'a>> {
                row.$getter(argument.place)
            }
        }
        impl Output for $ty {
            type Value = Self;
            fn datum(value: Self) -> Datum {
                Datum::$variant(value)
            }
        }
    )*};
}

by_value! {
    bool => Bool, bool;
    i32 => Int4, i32;
    i64 => Int8, i64;
    f64 => Float8, f64;
    Numeric => Numeric, numeric;
}

/// `text`
pub(crate) type Text = Unparsed<String>;

impl Typed for String {
    const TYPE: SqlType = SqlType::Text;
}

impl<T: Typed> Typed for Unparsed<T> {
    const TYPE: SqlType = T::TYPE;
}

impl<T: Typed + 'static> Input for Unparsed<T> {
    type Value<'a> = &'a str;

    fn read<'a>(argument: &'a mut Argument<Self>, row: &Row<'a>, governor: &Governor) -> Result<&'a str> {
        argument.text(row, governor)
    }
}

impl<T> Output for Unparsed<T> {
    type Value = String;

    fn datum(value: String) -> Datum {
        text(value)
    }
}

impl<T: Typed> Typed for Option<T> {
    const TYPE: SqlType = T::TYPE;
}

impl<T: Output> Output for Option<T> {
    type Value = Option<T::Value>;

    fn datum(value: Self::Value) -> Datum {
        value.map_or(Datum::Null, T::datum)
    }
}

impl<T: Typed> Typed for Vec<T> {
    const TYPE: SqlType = array_type(T::TYPE);
}

impl<T: Item> Input for Vec<T> {
    type Value<'a> = &'a [T];

    fn read<'a>(argument: &'a mut Argument<Self>, row: &Row<'a>, governor: &Governor) -> Result<&'a [T]> {
        let stored = row.bytes(argument.place)?;
        governor.spend(stored.len())?;
        let item = |value: Result<Datum>| match value? {
            Datum::Null => Err(Error::new(T::NULL_STATE, "array must not contain nulls")),
            value => T::of(&value),
        };
        let items = argument.cached(|| {
            let array = ArrayView::new(stored)?;
            governor.check_growing(
                array
                    .item_count
                    .saturating_mul(size_of::<Datum>())
                    .saturating_add(parsing_bytes(stored, T::TYPE)),
            )?;
            array.items().map(item).collect()
        })?;
        Ok(items)
    }
}

impl<T: Typed + Output> Output for Vec<T> {
    type Value = Vec<T::Value>;

    fn datum(items: Self::Value) -> Datum {
        Datum::Array(ArrayValue::of(T::TYPE, items.into_iter().map(T::datum).collect()).into())
    }
}

impl Item for i32 {
    fn of(value: &Datum) -> Result<i32> {
        int4_of(value)
    }
}
