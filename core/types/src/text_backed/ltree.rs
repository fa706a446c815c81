//! `ltree`, a path of labels, and the patterns `lquery` and `ltxtquery` that match it.

use super::boolean_query::BooleanQuery;
use super::lowercase;
use orrery_base::{Error, Governor, Result, SqlState};
use std::fmt;
use std::str::FromStr;

const LABEL_COUNT_MAX: usize = 65_535;
const LABEL_CHARS_MAX: usize = 1_000;

pub type Ltxtquery = BooleanQuery<LabelPattern>;

#[derive(Debug)]
pub struct Lquery {
    levels: Vec<Level>,
}

/// A label with its modifiers.
#[derive(Debug)]
pub struct LabelPattern {
    text: String,
    /// `%`: each word between its underscores must be a word of the label.
    by_words: bool,
    /// `@`
    ignores_case: bool,
    /// `*`
    is_prefix: bool,
}

/// What stands between two dots of an `lquery`.
#[derive(Debug)]
struct Level {
    /// A star has none, and matches any label.
    alternatives: Vec<LabelPattern>,
    is_negated: bool,
    /// The least and the most labels that it takes, if they are written.
    quantifier: Option<(usize, usize)>,
}

/// The empty path has none.
pub fn labels(path: &str) -> impl Iterator<Item = &str> {
    path.split_terminator('.')
}

/// Errors: 42601, 42622, 54000.
pub fn check(path: &str) -> Result<()> {
    check_count(labels(path).count())?;
    if path.is_empty() { Ok(()) } else { path.split('.').try_for_each(|label| check_label(label, "ltree")) }
}

/// Paths sort label by label, so the dot must sort before the hyphen.
pub fn key(path: &str) -> Vec<u8> {
    path.bytes().map(|byte| if byte == b'.' { 1 } else { byte }).collect()
}

/// A path is its own ancestor too.
pub fn is_ancestor(ancestor: &str, path: &str) -> bool {
    ancestor.is_empty()
        || path.strip_prefix(ancestor).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

impl Ltxtquery {
    pub fn matches(&self, path: &str, governor: &Governor) -> Result<bool> {
        self.holds(|pattern| {
            governor.spend(pattern.cost(path))?;
            Ok(labels(path).any(|label| pattern.matches(label)))
        })
    }
}

impl Lquery {
    /// Each level takes one pass over the path, so stars need no backtracking.
    pub fn matches(&self, path: &str, governor: &Governor) -> Result<bool> {
        let labels = Vec::from_iter(labels(path));
        // The numbers of labels that the levels so far can have taken, in ascending order.
        let mut starts = vec![0];
        let mut ends = Vec::new();
        for level in &self.levels {
            governor.spend(labels.len())?;
            let (least, most) = level.counts();
            // The labels from the current start up to here are known to match.
            let mut matched = 0;
            for start in starts.drain(..) {
                matched = start.max(matched);
                while matched < labels.len().min(start + most) && level.matches(labels[matched], governor)? {
                    matched += 1;
                }
                let first_new = ends.last().map_or(0, |end| end + 1);
                ends.extend((start + least).max(first_new)..=matched);
            }
            std::mem::swap(&mut starts, &mut ends);
        }
        Ok(starts.last() == Some(&labels.len()))
    }
}

impl Level {
    fn counts(&self) -> (usize, usize) {
        self.quantifier.unwrap_or(if self.alternatives.is_empty() { (0, LABEL_COUNT_MAX) } else { (1, 1) })
    }

    fn matches(&self, label: &str, governor: &Governor) -> Result<bool> {
        for pattern in &self.alternatives {
            governor.spend(pattern.cost(label))?;
            if pattern.matches(label) {
                return Ok(!self.is_negated);
            }
        }
        Ok(self.is_negated || self.alternatives.is_empty())
    }
}

impl LabelPattern {
    fn cost(&self, text: &str) -> usize {
        text.len().saturating_mul(self.text.len())
    }

    fn matches(&self, label: &str) -> bool {
        let [wanted, label] =
            [&self.text, label].map(|text| if self.ignores_case { lowercase(text) } else { text.into() });
        let fits =
            |wanted: &str, word: &str| if self.is_prefix { word.starts_with(wanted) } else { word == wanted };
        match self.by_words {
            true => wanted
                .split('_')
                .all(|wanted| wanted.is_empty() || label.split('_').any(|word| fits(wanted, word))),
            false => fits(&wanted, &label),
        }
    }
}

impl FromStr for LabelPattern {
    type Err = Error;

    fn from_str(text: &str) -> Result<LabelPattern> {
        let label = text.trim_end_matches(['%', '@', '*']);
        check_label(label, "lquery")?;
        let has = |modifier| text[label.len()..].contains(modifier);
        Ok(LabelPattern {
            text: label.to_owned(),
            by_words: has('%'),
            ignores_case: has('@'),
            is_prefix: has('*'),
        })
    }
}

impl FromStr for Level {
    type Err = Error;

    fn from_str(text: &str) -> Result<Level> {
        let (head, quantifier) = match text.strip_suffix('}').and_then(|text| text.split_once('{')) {
            Some((head, counts)) => (head, Some(quantifier(counts)?)),
            None => (text, None),
        };
        let negated = head.strip_prefix('!');
        check_count(head.split('|').count())?;
        let alternatives = match head {
            "*" => Vec::new(),
            _ => negated.unwrap_or(head).split('|').map(str::parse).collect::<Result<_>>()?,
        };
        Ok(Level { alternatives, is_negated: negated.is_some(), quantifier })
    }
}

impl FromStr for Lquery {
    type Err = Error;

    fn from_str(text: &str) -> Result<Lquery> {
        check_count(text.split('.').count())?;
        Ok(Lquery { levels: text.split('.').map(str::parse).collect::<Result<_>>()? })
    }
}

impl fmt::Display for LabelPattern {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            (true, self.text.as_str()),
            (self.by_words, "%"),
            (self.ignores_case, "@"),
            (self.is_prefix, "*"),
        ];
        parts.into_iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, part)| out.write_str(part))
    }
}

impl fmt::Display for Level {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_star = self.alternatives.is_empty();
        if is_star || self.is_negated {
            out.write_str(if is_star { "*" } else { "!" })?;
        }
        out.write_str(&Vec::from_iter(self.alternatives.iter().map(LabelPattern::to_string)).join("|"))?;
        match self.quantifier {
            None => Ok(()),
            Some((least, most)) if least == most => write!(out, "{{{least}}}"),
            Some((0, LABEL_COUNT_MAX)) => out.write_str(if is_star { "" } else { "{,}" }),
            Some((0, most)) => write!(out, "{{,{most}}}"),
            Some((least, LABEL_COUNT_MAX)) => write!(out, "{{{least},}}"),
            Some((least, most)) => write!(out, "{{{least},{most}}}"),
        }
    }
}

impl fmt::Display for Lquery {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&Vec::from_iter(self.levels.iter().map(Level::to_string)).join("."))
    }
}

/// What stands between the braces of `{2}`, `{2,}`, `{,3}` or `{2,3}`.
fn quantifier(text: &str) -> Result<(usize, usize)> {
    let count = |digits: &str, default: usize| {
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(syntax_error("lquery"));
        }
        let count = if digits.is_empty() { default } else { digits.parse().unwrap_or(usize::MAX) };
        check_count(count).map(|()| count)
    };
    let (least, most) = text.split_once(',').unwrap_or((text, text));
    let least = count(least, 0)?;
    let most = count(most, LABEL_COUNT_MAX)?;
    if text.is_empty() || least > most { Err(syntax_error("lquery")) } else { Ok((least, most)) }
}

fn check_label(label: &str, type_name: &str) -> Result<()> {
    if label.is_empty() || !label.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-')) {
        return Err(syntax_error(type_name)
            .with_detail("A label consists of letters, digits, underscores and hyphens."));
    }
    if label.chars().count() > LABEL_CHARS_MAX {
        return Err(Error::new(SqlState::NAME_TOO_LONG, "label string is too long"));
    }
    Ok(())
}

fn check_count(count: usize) -> Result<()> {
    if count <= LABEL_COUNT_MAX {
        return Ok(());
    }
    let message = format!("number of labels ({count}) exceeds the maximum allowed ({LABEL_COUNT_MAX})");
    Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))
}

fn syntax_error(type_name: &str) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, format!("{type_name} syntax error"))
}
