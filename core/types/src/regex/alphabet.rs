//! The symbols that a DFA reads, one byte for each character. An ASCII character stands for itself. The others share a symbol if no set
//! of the automaton tells them apart, which keeps the DFA as small for them as it is for ASCII.

use super::nfa::State;
use super::parse::{Place, Set};
use super::unicode::Class;

const FIRST_WIDE: char = '\u{80}';
const WIDE_SYMBOL_COUNT: usize = 128;

#[derive(Debug)]
pub(super) struct Alphabet {
    /// The first characters of the intervals into which the sets' ranges cut what is beyond ASCII. Empty if that has no symbols.
    starts: Vec<char>,
    /// A symbol is the number of an interval, followed by a bit for each of these.
    classes: Vec<Class>,
}

impl Alphabet {
    pub(super) fn of(states: &[State], is_unicode: bool) -> Alphabet {
        let (mut starts, mut classes, mut is_ascii_only) = (vec![FIRST_WIDE], Vec::new(), false);
        for state in states {
            match state {
                State::One(set, _) => {
                    is_ascii_only |= set.folds_beyond_ascii();
                    starts.extend(set.boundaries().filter(|boundary| !boundary.is_ascii()));
                    for class in set.classes() {
                        classes.extend((!classes.contains(&class)).then_some(class));
                    }
                }
                State::Place(Place::Begin(_) | Place::End(_), _) => {}
                // The DFA's words have only ASCII letters.
                State::Place(..) => is_ascii_only |= is_unicode,
                State::Fork(..) | State::Look { .. } | State::Accept => {}
            }
        }
        starts.sort_unstable();
        starts.dedup();
        if is_ascii_only || starts.len() << classes.len() > WIDE_SYMBOL_COUNT {
            starts.clear();
        }
        Alphabet { starts, classes }
    }

    pub(super) fn symbol(&self, character: char) -> Option<u8> {
        if character.is_ascii() {
            return Some(character as u8);
        }
        let interval = self.starts.partition_point(|start| *start <= character).checked_sub(1)?;
        let with_class = |number: usize, class: &Class| number << 1 | usize::from(class.contains(character));
        Some(FIRST_WIDE as u8 + self.classes.iter().fold(interval, with_class) as u8)
    }

    /// The symbol of a text's first character, and the bytes of that character.
    pub(super) fn first_symbol(&self, text: &str) -> Option<(u8, usize)> {
        let first = text.chars().next()?;
        Some((self.symbol(first)?, first.len_utf8()))
    }

    /// The symbols of a set's characters, as ascending inclusive ranges.
    pub(super) fn ranges_of(&self, set: &Set) -> Vec<(u8, u8)> {
        let mut ranges: Vec<(u8, u8)> = Vec::new();
        for symbol in (0..=u8::MAX).filter(|symbol| self.is_in(*symbol, set)) {
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 == symbol => *last = symbol,
                _ => ranges.push((symbol, symbol)),
            }
        }
        ranges
    }

    fn is_in(&self, symbol: u8, set: &Set) -> bool {
        let Some(number) = symbol.checked_sub(FIRST_WIDE as u8).map(usize::from) else {
            return set.contains(symbol.into());
        };
        let is_of = |class: Class| {
            let bit = self.classes.iter().rev().position(|known| *known == class);
            bit.is_some_and(|bit| number >> bit & 1 == 1)
        };
        self.starts.get(number >> self.classes.len()).is_some_and(|start| set.contains_like(*start, is_of))
    }
}
