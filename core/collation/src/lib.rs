//! ICU4X's sort keys. It is a crate of its own so that the npm package can load its tables apart, and still make the same keys.

// This crate has no code, and only fixes the features of dependencies.
use orrery_features as _;

use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, Strength};

/// What makes the key of a text, for a BCP 47 language tag. `None` if the tag is malformed, or has an option that is not supported.
///
/// Two private subtags, after `-x-`, give what MySQL's collations have: `pad` compares as if spaces followed without end, and `bytes` sorts by bytes.
pub fn sort_key_for(tag: &str) -> Option<impl Fn(&str) -> Vec<u8> + use<>> {
    let locale = icu_locale_core::Locale::try_from_str(tag).ok()?;
    let mut options = CollatorOptions::default();
    for (key, value) in locale.extensions.unicode.keywords.iter() {
        match (key.as_str(), value.to_string().as_str()) {
            ("co" | "kf" | "kk" | "kn", _) | ("kc", "false") | ("ks", "level3") | ("ka", "noignore") => {}
            ("ks", "level1") => options.strength = Some(Strength::Primary),
            ("ks", "level2") => options.strength = Some(Strength::Secondary),
            ("ks", "level4") => options.strength = Some(Strength::Quaternary),
            ("ks", "identic") => options.strength = Some(Strength::Identical),
            ("kc", "" | "true") => options.case_level = Some(CaseLevel::On),
            ("ka", "shifted") => options.alternate_handling = Some(AlternateHandling::Shifted),
            _ => return None,
        }
    }
    let has_subtag = |name: &str| locale.extensions.private.iter().any(|subtag| subtag.as_str() == name);
    let is_padded = has_subtag("pad");
    let is_binary = has_subtag("bytes");
    let collator = icu_collator::Collator::try_new(locale.into(), options).ok()?;
    Some(move |text: &str| {
        let padded = is_padded.then(|| with_padding(text, is_binary));
        let text = padded.as_deref().unwrap_or(text);
        if is_binary {
            return text.as_bytes().to_vec();
        }
        let mut key = Vec::new();
        let Ok(()) = collator.write_sort_key_to(text, &mut key);
        key
    })
}

/// A text that sorts as `text` would if spaces followed it without end. So the end of a text sorts after a tab, and before a letter.
///
/// Each space gets a digit that tells how what follows its run compares with a space. The end is one more space, with the middle digit.
fn with_padding(text: &str, is_binary: bool) -> String {
    let is_below_space = |character: char| match is_binary {
        true => character < ' ',
        false => matches!(character, '\t'..='\r' | '\u{85}' | '\u{2028}' | '\u{2029}'),
    };
    let is_space = |character: char| {
        character == ' ' || !is_binary && character.is_whitespace() && !is_below_space(character)
    };
    let mut padded = String::with_capacity(text.len() + 2);
    let mut space_count = 0;
    for character in text.chars() {
        if is_space(character) {
            space_count += 1;
            continue;
        }
        let space = if is_below_space(character) { " 0" } else { " 2" };
        padded.extend(std::iter::repeat_n(space, std::mem::take(&mut space_count)));
        padded.push(character);
    }
    padded + " 1"
}
