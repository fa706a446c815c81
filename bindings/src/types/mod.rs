//! The values, types and descriptions that programs see.
//!
//! The engine has types of the same shape, and extends them as it grows. These do not: a released enum gains no variant and a released
//! struct no field (`tests/frozen_432e227.rs` holds that). Each conversion is an exhaustive `match`, so a new variant in the engine
//! does not compile until it is given a place here. A type that this interface does not know is a [`SqlType::TextBacked`], and its
//! values are texts. Programs cannot name the payloads of that variant and of [`SqlType::Reg`], so those may grow.

mod description;
mod sql_type;
mod value;

pub use description::{ColumnDescription, Field, StatementDescription, TableDescription, system_views};
pub use sql_type::{Element, SqlType, Typmod};
pub use value::{ArrayValue, RecordField, RecordValue, Value, ValueRef};
pub(crate) use value::{datums, with_datums};
