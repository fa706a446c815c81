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

/// For a BCP 47 language tag. Errors: 0A000.
#[cfg(not(target_family = "wasm"))]
pub fn collator(tag: &str) -> Result<Collator> {
    use icu_collator::options::{AlternateHandling, CollatorOptions, Strength};
    let refused = || Error::unsupported(format!("the locale \"{tag}\""));
    let locale = icu_locale_core::Locale::try_from_str(tag).map_err(|_| refused())?;
    let mut options = CollatorOptions::default();
    for (key, value) in locale.extensions.unicode.keywords.iter() {
        match (key.as_str(), value.to_string().as_str()) {
            ("co" | "kf" | "kn", _) | ("ks", "level3") | ("ka", "noignore") => {}
            ("ks", "level1") => options.strength = Some(Strength::Primary),
            ("ks", "level2") => options.strength = Some(Strength::Secondary),
            ("ka", "shifted") => options.alternate_handling = Some(AlternateHandling::Shifted),
            _ => return Err(refused()),
        }
    }
    let collator = icu_collator::Collator::try_new(locale.into(), options).map_err(|_| refused())?;
    Ok(Box::new(move |text, out| {
        let mut key = Vec::new();
        let Ok(()) = collator.write_sort_key_to(text, &mut key);
        out.extend(
            key.into_iter().filter_map(|byte| char::from_u32(u32::from(byte) + u32::from(SEPARATOR) + 1)),
        );
        out.push(SEPARATOR);
        out.push_str(text);
    }))
}

/// Errors: 0A000.
#[cfg(target_family = "wasm")]
pub fn collator(tag: &str) -> Result<Collator> {
    Err(Error::unsupported(format!("ordering by the locale \"{tag}\" in WebAssembly")))
}
