//! What the binder writes into a plan for texts that have a collation.

use super::text_search::Cached;
use super::{Scalar, kernel, typed_entry};
use orrery_text::collation;
use orrery_types::SqlType::Text;

/// `text COLLATE name`: the text as it is. Only the binder reads the name.
pub static COLLATE: Scalar =
    typed_entry("collate", &[Text, Text], Text, true, |call| Ok(call.args[0].clone()));

/// What is compared in place of a text: the text, a language tag, and [`collation::VERSION`]. An index of another version has another
/// expression, so no query uses it.
pub static SORT_KEY: Scalar = typed_entry("sort key", &[Text, Text, Text], Text, true, |call| {
    /// The memory and the work for each byte of a text.
    const COST: usize = 32;
    let (mut collator, governor) = (Cached::EMPTY, call.context.governor);
    kernel::rows(call.args, call.row_count, Text, |row, out| {
        let (text, mut key) = (row.text(0)?, String::new());
        governor.check_value(text.len().saturating_mul(COST))?;
        governor.spend(text.len().saturating_mul(COST))?;
        collator.get(row.text(1)?, collation::collator)?(text, &mut key);
        out.push_text(&mut key)
    })
});

macro_rules! mapping {
    ($name:literal, $map:expr) => {
        typed_entry($name, &[Text], Text, true, |call| {
            kernel::texts(call.args, call.row_count, |row, out| {
                row.text(0).map(|text| out.extend([$map(text)]))
            })
        })
    };
}

/// The text of a [`SORT_KEY`].
pub static ORIGINAL: Scalar = mapping!("text of sort key", collation::original);
pub static LOWER: Scalar = mapping!("unicode lower", str::to_lowercase);
pub static UPPER: Scalar = mapping!("unicode upper", str::to_uppercase);
