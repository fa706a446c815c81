//! Removes accents from Latin and Greek letters, and spells ligatures and typographic marks in ASCII.

use std::borrow::Cow;
use unicode_normalization::char::decompose_compatible;

/// Characters that Unicode does not decompose, each before its replacement.
const SPELLED: &str = " ÆAE æae ŒOE œoe ßss ẞSS ÞTH þth ÐD ðd ĐD đd ØO øo ŁL łl ĿL ŀl ĦH ħh ŦT ŧt ŊN ŋn ıi ĸq ŉ'n ЁЕ ёе \
    ƁB ɓb ƊD ɗd ƉD ɖd ƐE ɛe ƑF ƒf ǤG ǥg ƗI ɨi ƘK ƙk ƝN ɲn ɄU ʉu ƲV ʋv ƳY ƴy ƵZ ƶz \
    ‘' ’' ‛' ′' ʹ' ʻ' ʼ' “\" ”\" ‟\" ″\" ‚, „,, ‹< ›> «<< »>> \u{ad}- ‐- ‑- ‒- –- —- ―- −- ¡! ¿? 、, 。. \
    ©(C) ®(R) ℗(P) ±+/- ×* ÷/ ℃°C ℉°F ₹Rs ₺TL";

pub fn unaccent(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return text.into();
    }
    let mut out = String::with_capacity(text.len());
    text.chars().for_each(|c| if c.is_ascii() || is_kept(c) { out.push(c) } else { push_plain(&mut out, c) });
    out.into()
}

/// Raised, lowered, circled and negated signs would change their meaning.
fn is_kept(c: char) -> bool {
    matches!(c, 'ª' | 'º' | '¹' | '²' | '³' | 'ʰ'..='ʸ' | 'ᴬ'..='ᶿ' | '⁰'..='ₜ' | '℠' | '™' | '≠' | '≮' | '≯' | '①'..='⑳' | 'Ⓐ'..='⓪' | '\u{10000}'..)
}

fn push_plain(out: &mut String, c: char) {
    if let Some((_, after)) = SPELLED.split_once(c).filter(|it| it.0.ends_with(' ')) {
        return out.extend(after.split(' ').next());
    }
    let start = out.len();
    decompose_compatible(c, |part| match part {
        '\u{300}'..='\u{362}' => {}
        '⁄' => out.push('/'),
        part => out.push(part),
    });
    let is_greek = matches!(c, '\u{386}'..='\u{3ce}' | '\u{1f00}'..='\u{1fff}');
    if !out[start..].chars().all(|part| part.is_ascii_graphic() || is_greek && part.is_alphabetic()) {
        out.truncate(start);
        out.push(c);
    }
}
