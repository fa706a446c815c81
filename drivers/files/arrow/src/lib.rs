//! Converts between the executor's columns and the Arrow types of other programs, for the bindings and for Parquet and Arrow files.

mod decimals;
mod incoming;
mod lists;
mod nested;
mod outgoing;
mod vectors;

pub use decimals::{Digits, decimal_column, numbers};
pub use incoming::{column_in, sql_type, sql_type_for};
pub use lists::Lists;
pub use nested::item_of;
pub use outgoing::{TYPE_KEY, column_out, field_out, refuse_infinity};
