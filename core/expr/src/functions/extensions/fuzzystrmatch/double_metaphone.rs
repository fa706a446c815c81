//! Lawrence Philips's Double Metaphone, which gives a word a primary and an alternate code. For each letter, the first rule that fits applies.

use super::metaphone::Cursor;
use orrery_base::{Governor, Result};

const CODE_LENGTH: usize = 4;
const VOWELS: &str = "A|E|I|O|U|Y";
const GERMANIC_PREFIXES: &str = "VAN |VON |SCH";

/// The primary and the alternate code of the next letters, and how many they are.
type Sound = (&'static str, &'static str, usize);

struct Word<'a> {
    at: Cursor<'a>,
    is_slavo_germanic: bool,
}

pub(super) fn double_metaphone(text: &str, is_alternate: bool, governor: &Governor) -> Result<String> {
    // Rules find the end of a word by the blank after it.
    let letters = text.to_ascii_uppercase() + " ";
    let is_slavo_germanic = letters.contains(['W', 'K']) || letters.contains("CZ");
    let mut word = Word { at: Cursor { word: letters.as_bytes(), place: 0 }, is_slavo_germanic };
    let mut code = String::new();
    while code.len() < CODE_LENGTH && word.at.place < text.len() {
        governor.spend(size_of::<Sound>())?;
        let (primary, alternate, letter_count) = word.sound();
        code.push_str(if is_alternate { alternate } else { primary });
        word.at.place += letter_count;
    }
    code.truncate(CODE_LENGTH);
    Ok(code)
}

fn both(code: &'static str, letter_count: usize) -> Sound {
    (code, code, letter_count)
}

impl Word<'_> {
    fn begins(&self, spellings: &str) -> bool {
        Cursor { place: 0, ..self.at }.has(0, spellings)
    }

    /// How many letters follow the current one.
    fn remaining(&self) -> usize {
        self.at.word.len() - self.at.place - 2
    }

    /// The count of letters for a sound that swallows one of these after it.
    fn with(&self, letters: &str) -> usize {
        1 + usize::from(self.at.has(1, letters))
    }

    fn sound(&self) -> Sound {
        let at = self.at;
        match at.word[at.place] {
            _ if at.place == 0 && at.has(0, "GN|KN|PN|WR|PS") => both("", 1),
            _ if at.place == 0 && at.has(0, VOWELS) => both("A", 1),
            b'B' => both("P", self.with("B")),
            b'C' => self.sound_of_c(),
            b'D' if at.has(1, "GI|GE|GY") => both("J", 3),
            b'D' if at.has(1, "G") => both("TK", 2),
            b'D' => both("T", self.with("T|D")),
            b'F' => both("F", self.with("F")),
            b'G' => self.sound_of_g(),
            b'H' if (at.place == 0 || at.has(-1, VOWELS)) && at.has(1, VOWELS) => both("H", 2),
            b'J' => self.sound_of_j(),
            b'K' => both("K", self.with("K")),
            b'L' if self.is_spanish_ll() => ("L", "", 2),
            b'L' => both("L", self.with("L")),
            b'M' if at.has(-1, "UMB") && (self.remaining() == 1 || at.has(2, "ER")) => both("M", 2),
            b'M' => both("M", self.with("M")),
            b'N' => both("N", self.with("N")),
            b'P' if at.has(1, "H") => both("F", 2),
            b'P' => both("P", self.with("P|B")),
            b'Q' => both("K", self.with("Q")),
            b'R' if self.remaining() == 0
                && !self.is_slavo_germanic
                && at.has(-2, "IE")
                && !at.has(-4, "ME|MA") =>
            {
                ("", "R", 1)
            }
            b'R' => both("R", self.with("R")),
            b'S' => self.sound_of_s(),
            b'T' if at.has(1, "ION|IA|CH") => both("X", 3),
            b'T' if at.has(1, "H|TH") && !at.has(2, "OM|AM") && !self.begins(GERMANIC_PREFIXES) => {
                ("0", "T", 2)
            }
            b'T' => both("T", self.with("T|D|H")),
            b'V' => both("F", self.with("V")),
            b'W' => self.sound_of_w(),
            b'X' if at.place == 0 => both("S", 1),
            b'X' if self.remaining() == 0 && at.has(-2, "AU|OU") => both("", 1),
            b'X' => both("KS", self.with("C|X")),
            b'Z' if at.has(1, "H") => both("J", 2),
            b'Z' if at.has(1, "ZO|ZI|ZA") || self.is_slavo_germanic && at.place > 0 && !at.has(-1, "T") => {
                ("S", "TS", self.with("Z"))
            }
            b'Z' => both("S", self.with("Z")),
            // PostgreSQL takes these bytes for the Ç and Ñ of Latin-1 in any encoding.
            0xC7 => both("S", 1),
            0xD1 => both("N", 1),
            _ => both("", 1),
        }
    }

    fn is_spanish_ll(&self) -> bool {
        let has_ending =
            ["AS ", "OS ", "A ", "O "].iter().any(|ending| self.at.word.ends_with(ending.as_bytes()));
        self.remaining() == 2 && self.at.has(-1, "ILLO|ILLA|ALLE") || has_ending && self.at.has(-1, "ALLE")
    }

    fn sound_of_c(&self) -> Sound {
        let at = self.at;
        match at.place {
            2.. if at.has(-1, "ACH") && !at.has(-2, VOWELS) && !at.has(2, "I|E") => both("K", 2),
            _ if at.has(-2, "BACHER|MACHER") || at.has(0, "CHIA") => both("K", 2),
            0 if at.has(0, "CAESAR") => both("S", 2),
            _ if at.has(1, "H") => self.sound_of_ch(),
            _ if at.has(1, "Z") && !at.has(-2, "WI") => ("S", "X", 2),
            _ if at.has(1, "CIA") => both("X", 3),
            place if at.has(1, "C") && !(place == 1 && self.begins("M")) => {
                match at.has(2, "I|E|H") && !at.has(2, "HU") {
                    true if place == 1 && self.begins("A") || at.has(-1, "UCCEE|UCCES") => both("KS", 3),
                    true => both("X", 3),
                    false => both("K", 2),
                }
            }
            _ if at.has(1, "IO|IE|IA") => ("S", "X", 2),
            _ if at.has(1, "I|E|Y") => both("S", 2),
            _ if at.has(1, " C| Q| G") => both("K", 3),
            _ if at.has(1, "CE|CI") => both("K", 1),
            _ => both("K", self.with("C|K|G|Q")),
        }
    }

    fn sound_of_ch(&self) -> Sound {
        let at = self.at;
        match at.place {
            1.. if at.has(2, "AE") => ("K", "X", 2),
            0 if at.has(2, "ARAC|ARIS|OR|YM|EM") && !at.has(2, "ORE") => both("K", 2),
            _ if self.begins(GERMANIC_PREFIXES) || self.begins("MC") => both("K", 2),
            _ if at.has(-2, "ORCHES|ARCHIT|ORCHID") || at.has(2, "T|S") => both("K", 2),
            place if (place == 0 || at.has(-1, "A|O|U|E")) && at.has(2, "L|R|N|M|B|H|F|V|W| ") => {
                both("K", 2)
            }
            0 => both("X", 2),
            _ => ("X", "K", 2),
        }
    }

    fn sound_of_g(&self) -> Sound {
        let at = self.at;
        match at.word[at.place + 1] {
            b'H' if at.place == 0 && at.has(2, "I") => both("J", 2),
            b'H' if !at.has(-1, VOWELS) => both("K", 2),
            b'H' if at.has(-1, "I") || at.has(-2, "B|H|D") || at.has(-3, "B|H|D") || at.has(-4, "B|H") => {
                both("", 2)
            }
            b'H' if at.has(-1, "U") && at.has(-3, "C|G|L|R|T") => both("F", 2),
            b'H' => both("K", 2),
            b'N' if self.is_slavo_germanic => both("KN", 2),
            b'N' if at.place == 1 && self.begins(VOWELS) => ("KN", "N", 2),
            b'N' if at.has(2, "EY") => both("KN", 2),
            b'N' => ("N", "KN", 2),
            b'L' if at.has(2, "I") && !self.is_slavo_germanic => ("KL", "L", 2),
            _ if at.place == 0 && at.has(1, "ES|EP|EB|EL|EY|IB|IL|IN|IE|EI") => ("K", "J", 2),
            _ if at.has(1, "ER|Y") && !self.begins("DANGER|RANGER|MANGER") && !at.has(-1, "E|I|RGY|OGY") => {
                ("K", "J", 2)
            }
            _ if !at.has(1, "E|I|Y") && !at.has(-1, "AGGI|OGGI") => both("K", self.with("G")),
            _ if self.begins(GERMANIC_PREFIXES) || at.has(1, "ET") => both("K", 2),
            _ if at.has(1, "IER ") => both("J", 2),
            _ => ("J", "K", 2),
        }
    }

    fn sound_of_j(&self) -> Sound {
        let at = self.at;
        match at.place {
            place if self.begins("SAN ") || place == 0 && at.has(0, "JOSE ") => both("H", 1),
            _ if at.has(0, "JOSE") || at.has(-1, VOWELS) && at.has(1, "A|O") && !self.is_slavo_germanic => {
                ("J", "H", 1)
            }
            0 => ("J", "A", self.with("J")),
            _ if self.remaining() == 0 => ("J", "", 1),
            _ if at.has(1, "L|T|K|S|N|M|B|Z") || at.has(-1, "S|K|L") => both("", self.with("J")),
            _ => both("J", self.with("J")),
        }
    }

    fn sound_of_s(&self) -> Sound {
        let at = self.at;
        match at.place {
            _ if at.has(-1, "ISL|YSL") => both("", 1),
            0 if at.has(0, "SUGAR") => ("X", "S", 1),
            _ if at.has(1, "HEIM|HOEK|HOLM|HOLZ") => both("S", 2),
            _ if at.has(1, "H") => both("X", 2),
            _ if at.has(1, "IO|IA") => ("S", if self.is_slavo_germanic { "S" } else { "X" }, 3),
            0 if at.has(1, "M|N|L|W") => ("S", "X", 1),
            _ if at.has(1, "Z") => ("S", "X", 2),
            _ if at.has(1, "CHER|CHEN") => ("X", "SK", 3),
            _ if at.has(1, "CHOO|CHUY|CHED|CHEM") => both("SK", 3),
            0 if at.has(1, "CH") && !at.has(3, VOWELS) && !at.has(3, "W") => ("X", "S", 3),
            _ if at.has(1, "CH") => both("X", 3),
            _ if at.has(1, "CI|CE|CY") => both("S", 3),
            _ if at.has(1, "C") => both("SK", 3),
            _ if self.remaining() == 0 && at.has(-2, "AI|OI") => ("", "S", 1),
            _ => both("S", self.with("S")),
        }
    }

    fn sound_of_w(&self) -> Sound {
        let at = self.at;
        match at.place {
            _ if at.has(1, "R") => both("R", 2),
            0 if at.has(1, "ICZ|ITZ") => ("ATS", "FFX", 4),
            0 if at.has(1, VOWELS) => ("A", "F", 1),
            0 if at.has(1, "H") => both("A", 1),
            _ if self.remaining() == 0 && at.has(-1, VOWELS) => ("", "F", 1),
            _ if at.has(-1, "EWSKI|EWSKY|OWSKI|OWSKY") || self.begins("SCH") => ("", "F", 1),
            _ if at.has(1, "ICZ|ITZ") => ("TS", "FX", 4),
            _ => both("", 1),
        }
    }
}
