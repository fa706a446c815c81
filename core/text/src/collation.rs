//! Sort keys by the rules of a language, from ICU4X (docs/reference/collations.md).
//!
//! A key is a text: a character for each byte of ICU's key, a separator, and the original. So keys are equal only for equal texts.

use orrery_base::{Error, Result};

/// Indexes record it. It must change whenever a new ICU4X could give another key.
pub const VERSION: &str = "icu4x-2.4";

const SEPARATOR: char = '\u{1}';

/// Appends the key of a text.
pub type Collator = Box<dyn Fn(&str, &mut String)>;

/// The text that a key was made from.
pub fn original(key: &str) -> &str {
    key.split_once(SEPARATOR).map_or(key, |it| it.1)
}

/// A key without its text. Under a nondeterministic collation, texts are equal if these are.
pub fn without_original(key: &str) -> &str {
    key.split_once(SEPARATOR).map_or(key, |(weights, _)| weights)
}

/// For a BCP 47 language tag. Errors: 0A000.
pub fn collator(tag: &str) -> Result<Collator> {
    #[cfg(not(target_family = "wasm"))]
    let sort_key = orrery_collation::sort_key_for(tag);
    #[cfg(target_family = "wasm")]
    let sort_key = LOADER.get().ok_or_else(|| {
        Error::unsupported(format!("ordering by the locale \"{tag}\" in this WebAssembly module"))
    })?(tag)?;
    let sort_key = sort_key.ok_or_else(|| Error::unsupported(format!("the locale \"{tag}\"")))?;
    Ok(Box::new(move |text, out| {
        out.extend(
            sort_key(text)
                .into_iter()
                .filter_map(|byte| char::from_u32(u32::from(byte) + u32::from(SEPARATOR) + 1)),
        );
        out.push(SEPARATOR);
        out.push_str(text);
    }))
}

/// Calls `orrery_collation::sort_key_for` in a module of its own, which the host loads when it is first needed.
#[cfg(target_family = "wasm")]
pub type Loader = fn(&str) -> Result<Option<Box<dyn Fn(&str) -> Vec<u8>>>>;

/// The host sets it before it opens a database.
#[cfg(target_family = "wasm")]
pub static LOADER: std::sync::OnceLock<Loader> = std::sync::OnceLock::new();
