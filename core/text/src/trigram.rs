//! Trigrams as `pg_trgm` has them: each word in lower case, with two blanks before and one after it, cut into all runs of three characters.

use orrery_base::{Governor, Result};
use orrery_types::text::Similarity;
use orrery_types::text_backed::lowercase;

pub type Trigram = [char; 3];

/// The trigrams of a text: sorted, each once.
pub fn of_text(text: &str) -> Vec<Trigram> {
    distinct(in_order(text))
}

/// Trigrams that every text has which matches this pattern of LIKE or ILIKE: sorted, each once.
pub fn of_like_pattern(pattern: &str) -> Vec<Trigram> {
    // Full case mapping has two small sigmas for one capital, and two characters for `İ`. So these may match other letters than a trigram has.
    let known =
        |(written, lower): (char, char)| (!matches!(written, 'Σ' | 'ς' | 'İ' | '\u{307}')).then_some(lower);
    let lowered = lowercase(pattern);
    let mut chars = pattern.chars().zip(lowered.chars());
    distinct(cut(std::iter::from_fn(|| {
        Some(match chars.next()? {
            ('%' | '_', _) => None,
            ('\\', _) => chars.next().and_then(known),
            letter => known(letter),
        })
    })))
}

/// From 0 to 1. `wanted` is [`of_text`] of the first argument of `similarity`, `word_similarity` or `strict_word_similarity`.
/// Errors: 57014.
pub fn similarity(wanted: &[Trigram], text: &str, kind: Similarity, governor: &Governor) -> Result<f32> {
    if kind != Similarity::Whole {
        return best_extent(wanted, &in_order(text), kind == Similarity::StrictWord, governor);
    }
    let own = of_text(text);
    let shared = own.iter().filter(|it| wanted.binary_search(it).is_ok()).count();
    Ok(Overlap { shared, own: own.len() }.ratio(wanted))
}

fn in_order(text: &str) -> Vec<Trigram> {
    cut(lowercase(text).chars().map(Some))
}

/// `None` stands for unknown characters, which no trigram may touch.
fn cut(chars: impl Iterator<Item = Option<char>>) -> Vec<Trigram> {
    const BETWEEN_WORDS: [Option<char>; 2] = [Some(' '); 2];
    let (mut all, mut before) = (Vec::new(), BETWEEN_WORDS);
    for next in chars.chain([Some(' ')]) {
        let next = next.map(|c| if c.is_alphanumeric() { c } else { ' ' });
        if let ([Some(a), Some(b)], Some(c)) = (before, next)
            && (b != ' ' || c != ' ')
        {
            all.push([a, b, c]);
        }
        before = if next == Some(' ') { BETWEEN_WORDS } else { [before[1], next] };
    }
    all
}

fn distinct(mut all: Vec<Trigram>) -> Vec<Trigram> {
    all.sort_unstable_by_key(|[a, b, c]| u64::from(*a) << 42 | u64::from(*b) << 21 | u64::from(*c));
    all.dedup();
    all
}

/// The number of different trigrams in a stretch of text, and how many of them are wanted.
#[derive(Clone, Copy, Default)]
struct Overlap {
    own: usize,
    shared: usize,
}

impl Overlap {
    fn ratio(self, wanted: &[Trigram]) -> f32 {
        self.shared as f32 / (wanted.len() + self.own - self.shared).max(1) as f32
    }
}

/// Slides a window over the text. Wherever it may end, its start moves on to where it is most similar, and never back.
fn best_extent(wanted: &[Trigram], text: &[Trigram], whole_words: bool, governor: &Governor) -> Result<f32> {
    let different = distinct(text.to_vec());
    let ids: Vec<usize> = text.iter().map(|it| different.partition_point(|other| other < it)).collect();
    let is_wanted: Vec<bool> = different.iter().map(|it| wanted.binary_search(it).is_ok()).collect();
    let mut last_seen = vec![None; different.len()];
    let first = if whole_words { 0 } else { ids.iter().position(|id| is_wanted[*id]).unwrap_or(ids.len()) };
    let (mut start, mut window, mut best) = (first, Overlap::default(), 0.0_f32);
    for (end, &id) in ids.iter().enumerate().skip(first) {
        if last_seen[id].replace(end).is_none_or(|it| it < start) {
            window = Overlap { own: window.own + 1, shared: window.shared + usize::from(is_wanted[id]) };
        }
        let may_end = if whole_words { text[end][2] == ' ' } else { is_wanted[id] };
        if !may_end {
            continue;
        }
        governor.spend(4 * (end - start))?;
        let mut shorter = window;
        for (at, &id) in ids[..=end].iter().enumerate().skip(start) {
            if (!whole_words || text[at][1] == ' ') && shorter.ratio(wanted) > window.ratio(wanted) {
                (start, window) = (at, shorter);
            }
            if last_seen[id] == Some(at) {
                shorter =
                    Overlap { own: shorter.own - 1, shared: shorter.shared - usize::from(is_wanted[id]) };
            }
        }
        best = best.max(window.ratio(wanted));
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_has_no_trigrams_across_wildcards() {
        let check = |pattern, expected: &[&str]| {
            assert_eq!(of_like_pattern(pattern).iter().map(String::from_iter).collect::<Vec<_>>(), expected);
        };
        check("%Abcd%", &["abc", "bcd"]);
        check("ab_cd", &["  a", " ab", "cd "]);
        check("%ab\\%c%", &["  c", "ab "]);
        check("%ab%", &[]);
        check("%οδος%", &["οδο"]);
        check("%abİcde%", &["cde"]);
    }
}
