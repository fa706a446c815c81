//! What the user says of a file. What is not said is recognised.

use super::dates::DateOrder;
use super::layout::Told;

/// How a file is to be read.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// A text that stands for NULL, beside the unquoted empty field.
    pub null: Option<String>,
    pub encoding: Option<String>,
    pub is_json: Option<bool>,
    pub told: Told,
    pub pads_rows: bool,
    pub has_decimal_commas: bool,
    pub date_order: Option<DateOrder>,
    /// New columns of decimals are `numeric`.
    pub is_exact: bool,
    /// Names of new columns, with their types.
    pub types: Vec<(String, String)>,
    /// A row of nothing but separators is one of NULLs, and is not left out.
    pub keeps_empty_rows: bool,
    /// A longer record or object is an error.
    pub record_bytes_max: Option<usize>,
}

impl Reading {
    /// As recognised, with a text for NULL.
    pub fn with_null(null: &str) -> Reading {
        Reading { null: Some(null.to_string()), ..Reading::default() }
    }
}
