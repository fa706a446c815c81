//! The options of `orrery import`.

use crate::args::ImportArguments;
use crate::error::{Result, ShellError};
use orrery_files::text::dates::DateOrder;
use orrery_files::text::layout::Told;
use orrery_files::text::options::Reading;

/// Errors: a value that its option does not take.
pub fn reading_of(arguments: &ImportArguments) -> Result<Reading> {
    let delimiter = arguments.delimiter.as_deref().map(|text| match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [one] if one.is_ascii() && !matches!(one, b'"' | b'\n' | b'\r') => Ok(*one),
        _ => Err(ShellError::Usage(format!("--delimiter {text}: one character, or tab"))),
    });
    let delimiter = delimiter.transpose()?;
    let character = |option: &str, text: Option<&str>| {
        let byte = |text: &str| match text.as_bytes() {
            [one] if one.is_ascii_graphic() && Some(*one) != delimiter => Ok(*one),
            _ => {
                Err(ShellError::Usage(format!("--{option} {text}: one character that is not the delimiter")))
            }
        };
        text.map(byte).transpose()
    };
    let quote = match arguments.quote.as_deref() {
        Some("none" | "") => Some(None),
        other => character("quote", other)?.map(Some),
    };
    let told = Told {
        delimiter,
        skip: arguments.skip,
        has_names: (arguments.header || arguments.no_header).then_some(arguments.header),
        quote,
        escape: character("escape", arguments.escape.as_deref())?,
        comment: character("comment", arguments.comment.as_deref())?,
        ..Told::default()
    };
    let is_of_csv =
        told.delimiter.is_some() || told.has_names.is_some() || told.quote.is_some() || told.skip.is_some();
    let typed = |text: &String| match text.rsplit_once('=') {
        Some((name, of)) if !of.trim().is_empty() => Ok((name.trim().to_string(), of.trim().to_string())),
        _ => Err(ShellError::Usage(format!("--type {text}: a column and its type, as zip=text"))),
    };
    Ok(Reading {
        null: arguments.null.clone(),
        encoding: arguments.encoding.clone(),
        is_json: arguments.format.as_deref().map(|format| format != "csv").or(is_of_csv.then_some(false)),
        told,
        pads_rows: arguments.pad,
        has_decimal_commas: arguments.decimal_comma,
        date_order: arguments.date_order.as_deref().and_then(DateOrder::named),
        is_exact: arguments.decimals.as_deref() == Some("numeric"),
        types: arguments.types.iter().map(typed).collect::<Result<_>>()?,
        ..Reading::default()
    })
}
