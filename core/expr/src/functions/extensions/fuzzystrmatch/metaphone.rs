//! Lawrence Philips's Metaphone, in the variant that PostgreSQL has.

const VOWELS: &str = "A|E|I|O|U";

/// A position in a word of upper-case letters.
#[derive(Clone, Copy)]
pub(super) struct Cursor<'a> {
    pub(super) word: &'a [u8],
    pub(super) place: usize,
}

impl Cursor<'_> {
    /// Whether one of the spellings between the bars begins so many letters from here.
    pub(super) fn has(&self, offset: isize, spellings: &str) -> bool {
        let rest = self
            .place
            .checked_add_signed(offset)
            .and_then(|start| self.word.get(start..))
            .unwrap_or_default();
        spellings.split('|').any(|spelling| rest.starts_with(spelling.as_bytes()))
    }
}

pub(super) fn metaphone(word: &str, length_max: usize) -> String {
    let word = word.to_ascii_uppercase();
    let Some(place) = word.find(|c: char| c.is_ascii_alphabetic()) else { return String::new() };
    let mut at = Cursor { word: word.as_bytes(), place };
    let (initial, letter_count) = match at.word[place] {
        _ if at.has(0, "AE|GN|KN|PN|WH|WR") => (&word[place + 1..place + 2], 2),
        _ if at.has(0, VOWELS) => (&word[place..=place], 1),
        b'W' if at.has(1, VOWELS) => ("W", 2),
        b'X' => ("S", 1),
        _ => ("", 0),
    };
    let mut code = initial.to_owned();
    at.place += letter_count;
    while at.place < word.len() {
        let (sound, letter_count) = sound(at);
        code.push_str(sound);
        at.place += letter_count;
    }
    code.truncate(length_max);
    code
}

/// The code of the next letters, and how many they are.
fn sound(at: Cursor<'_>) -> (&str, usize) {
    const SOFTENING: &str = "E|I|Y";
    match at.word[at.place] {
        b'C' if at.has(1, "IA") => ("X", 2),
        b'C' if at.has(1, SOFTENING) => (if at.has(-1, "S") { "" } else { "S" }, 2),
        b'C' if at.has(1, "HR") || at.has(-1, "SCH") => ("K", 2),
        b'C' if at.has(1, "H") => ("X", 2),
        b'C' => ("K", 1),
        letter if at.word[..at.place].ends_with(&[letter]) => ("", 1),
        _ if at.has(-1, "MB|CK") || at.has(0, "GNED") => ("", 1),
        b'D' if at.has(1, "GE|GI|GY") => ("J", 2),
        b'G' if at.has(1, "H") && (at.has(-3, "B|D|H") || at.has(-4, "H")) => ("", 1),
        b'G' | b'P' if at.has(1, "H") => ("F", 2),
        b'G' if at.has(1, "N") && !at.word.get(at.place + 2).is_some_and(u8::is_ascii_alphabetic) => ("", 1),
        b'G' if at.has(1, SOFTENING) => ("J", 1),
        b'G' | b'Q' => ("K", 1),
        b'H' if at.has(-1, "C|G|P|S|T") => ("", 1),
        b'H' | b'W' | b'Y' if !at.has(1, VOWELS) => ("", 1),
        b'S' | b'T' if at.has(1, "IA|IO") => ("X", 1),
        b'S' if at.has(1, "H") => ("X", 2),
        b'S' if at.has(1, "CHW") => ("X", 3),
        b'T' if at.has(1, "H") => ("0", 2),
        b'D' => ("T", 1),
        b'V' => ("F", 1),
        b'X' => ("KS", 1),
        b'Z' => ("S", 1),
        b'A'..=b'Z' if !at.has(0, VOWELS) => {
            (str::from_utf8(&at.word[at.place..=at.place]).unwrap_or_default(), 1)
        }
        _ => ("", 1),
    }
}
