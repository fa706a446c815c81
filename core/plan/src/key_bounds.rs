//! Index conditions: the parts of a tree that a scan reads.

use std::sync::Arc;

use orrery_expr::Expr;
use orrery_types::datum::Datum;

/// Conditions on a prefix of a key's columns: `equal` for the first ones, then a range on the next. The expressions have no columns, and
/// are evaluated when the scan starts. Their types may be wider than the key's. A NULL value selects nothing.
#[derive(Clone, Debug)]
pub struct KeyBounds<E = Expr> {
    pub equal: Vec<KeyMatch<E>>,
    pub lower: Option<RangeEnd<E>>,
    pub upper: Option<RangeEnd<E>>,
    /// The next column begins with this pattern's fixed prefix. It stands in place of `lower` and `upper`.
    pub pattern: Option<(PatternKind, E)>,
    /// The next column is not NULL, which any range implies.
    pub not_null: bool,
    /// Of an index without an order, in place of all the above.
    pub searches: Vec<IndexSearch>,
    /// All rows, by distance and not by key. Through an index that order is approximate.
    pub nearest: Option<Arc<Nearest>>,
}

/// `ORDER BY key operator value`. In a plan, the expressions are over the table's columns by ordinal.
#[derive(Clone, Debug)]
pub struct Nearest {
    pub key: Expr,
    pub operator: &'static str,
    pub value: Expr,
    /// The whole of it.
    pub distance: Expr,
    /// The rows that are wanted if nothing above the scan rejects any; at least one.
    pub row_count: usize,
}

/// A condition on one key, which an index method answers.
#[derive(Clone, Debug)]
pub struct IndexSearch {
    /// The key's place in the index.
    pub place: usize,
    pub condition: SearchCondition,
    /// The predicate over the table's columns by ordinal, for rows of which the index is not sure.
    pub recheck: Expr,
}

#[derive(Clone, Debug)]
pub enum SearchCondition {
    /// `key operator value`
    Operator { operator: &'static str, value: Expr },
    /// Those that a B-tree over the key alone would have.
    Bounds(Box<KeyBounds>),
}

impl SearchCondition {
    pub fn each_expr(&self, visit: &mut dyn FnMut(&Expr)) {
        match self {
            SearchCondition::Operator { value, .. } => visit(value),
            SearchCondition::Bounds(bounds) => bounds.each_expr(visit),
        }
    }
}

/// The values that one key column, or several adjacent ones, may have.
#[derive(Clone, Debug)]
pub enum KeyMatch<E = Expr> {
    Value(E),
    Null,
    Constants(Arc<[Datum]>),
    /// Any element of an array.
    Array(E),
    /// Any of these rows. There is at least one, and all have the same width.
    Rows(Arc<[Vec<E>]>),
}

/// One end of a range.
#[derive(Clone, Debug)]
pub struct RangeEnd<E = Expr> {
    pub value: E,
    pub inclusive: bool,
    /// In a row comparison: inclusive bounds of the following columns, for keys that equal `value`.
    pub tail: Vec<E>,
}

/// The language of a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatternKind {
    Like,
    Regex,
    /// `starts_with`
    Prefix,
}

impl<E> Default for KeyBounds<E> {
    fn default() -> Self {
        KeyBounds {
            equal: Vec::new(),
            lower: None,
            upper: None,
            pattern: None,
            not_null: false,
            searches: Vec::new(),
            nearest: None,
        }
    }
}

impl<E> KeyBounds<E> {
    pub fn is_unbounded(&self) -> bool {
        self.equal.is_empty() && self.searches.is_empty() && !self.has_range()
    }

    pub fn has_range(&self) -> bool {
        self.lower.is_some() || self.upper.is_some() || self.pattern.is_some() || self.not_null
    }

    /// How many columns `equal` covers.
    pub fn equal_width(&self) -> usize {
        self.equal.iter().map(KeyMatch::width).sum()
    }

    /// Whether it is one value for each of the first columns, and nothing else.
    pub fn is_one_prefix(&self) -> bool {
        !self.has_range() && self.equal.iter().all(|it| matches!(it, KeyMatch::Value(_)))
    }

    pub fn each_expr(&self, f: &mut dyn FnMut(&E)) {
        for part in &self.equal {
            match part {
                KeyMatch::Value(value) | KeyMatch::Array(value) => f(value),
                KeyMatch::Rows(rows) => rows.iter().flatten().for_each(&mut *f),
                KeyMatch::Null | KeyMatch::Constants(_) => {}
            }
        }
        for end in self.lower.iter().chain(&self.upper) {
            f(&end.value);
            end.tail.iter().for_each(&mut *f);
        }
        self.pattern.iter().for_each(|it| f(&it.1));
    }

    /// The same bounds with converted expressions, unless a conversion fails or they are searches.
    pub fn try_map<T>(&self, f: &mut dyn FnMut(&E) -> Option<T>) -> Option<KeyBounds<T>> {
        let mut mapped = KeyBounds { not_null: self.not_null, ..KeyBounds::default() };
        for part in &self.equal {
            mapped.equal.push(match part {
                KeyMatch::Value(value) => KeyMatch::Value(f(value)?),
                KeyMatch::Null => KeyMatch::Null,
                KeyMatch::Constants(values) => KeyMatch::Constants(values.clone()),
                KeyMatch::Array(array) => KeyMatch::Array(f(array)?),
                KeyMatch::Rows(rows) => KeyMatch::Rows(
                    rows.iter().map(|row| row.iter().map(&mut *f).collect()).collect::<Option<_>>()?,
                ),
            });
        }
        for (from, to) in [(&self.lower, &mut mapped.lower), (&self.upper, &mut mapped.upper)] {
            if let Some(RangeEnd { value, inclusive, tail }) = from {
                let tail = tail.iter().map(&mut *f).collect::<Option<_>>()?;
                *to = Some(RangeEnd { value: f(value)?, inclusive: *inclusive, tail });
            }
        }
        if let Some((kind, pattern)) = &self.pattern {
            mapped.pattern = Some((*kind, f(pattern)?));
        }
        (self.searches.is_empty() && self.nearest.is_none()).then_some(mapped)
    }
}

impl<E> KeyMatch<E> {
    /// How many columns it covers.
    pub fn width(&self) -> usize {
        if let KeyMatch::Rows(rows) = self { rows[0].len() } else { 1 }
    }

    /// Whether its column has one value in all rows.
    pub fn is_single(&self) -> bool {
        matches!(self, KeyMatch::Value(_) | KeyMatch::Null)
    }
}

impl<E> RangeEnd<E> {
    pub fn new(value: E, inclusive: bool) -> Self {
        RangeEnd { value, inclusive, tail: Vec::new() }
    }
}

impl PatternKind {
    /// The range of the texts that can match: an inclusive lower end, which is empty if there is no fixed prefix, and an exclusive upper one.
    pub fn range(self, pattern: &str) -> (String, Option<String>) {
        let prefix = match self {
            PatternKind::Like => like_prefix(pattern),
            PatternKind::Regex => regex_prefix(pattern),
            PatternKind::Prefix => pattern.to_owned(),
        };
        let after = after_prefix(&prefix);
        (prefix, after)
    }
}

fn regex_prefix(pattern: &str) -> String {
    // A comment may stand between a character and its quantifier.
    let is_simple = |rest: &&str| !rest.contains('|') && !rest.contains("(?");
    let Some(rest) = pattern.strip_prefix('^').filter(is_simple) else { return String::new() };
    let mut prefix: String =
        rest.chars().take_while(|c| c.is_alphanumeric() || " _-/@:,".contains(*c)).collect();
    if rest[prefix.len()..].starts_with(['*', '?', '{']) {
        prefix.pop();
    }
    prefix
}

/// What every text that matches the pattern begins with.
fn like_prefix(pattern: &str) -> String {
    let mut prefix = String::new();
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match c {
            '%' | '_' => break,
            '\\' => match chars.next() {
                Some(c) => prefix.push(c),
                None => break,
            },
            c => prefix.push(c),
        }
    }
    prefix
}

/// The least text above all that begin with the prefix; none when there is no such text.
fn after_prefix(prefix: &str) -> Option<String> {
    let mut chars: Vec<char> = prefix.chars().collect();
    while let Some(last) = chars.pop() {
        // The order of code points is the order of UTF-8 bytes; surrogates are not characters.
        let next = if last == '\u{d7ff}' { Some('\u{e000}') } else { char::from_u32(last as u32 + 1) };
        if let Some(next) = next {
            chars.push(next);
            return Some(chars.into_iter().collect());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::PatternKind::{Like, Regex};

    #[test]
    fn a_pattern_gives_the_range_of_its_fixed_prefix() {
        for (kind, pattern, lower, upper) in [
            (Like, "ab%c", "ab", Some("ac")),
            (Like, r"a\%_", "a%", Some("a&")),
            (Like, "%a", "", None),
            (Like, "a\u{10ffff}%", "a\u{10ffff}", Some("b")),
            (Like, "\u{d7ff}%", "\u{d7ff}", Some("\u{e000}")),
            (Regex, "^ab.", "ab", Some("ac")),
            (Regex, "^ab?", "a", Some("b")),
            (Regex, "^ab|c", "", None),
            (Regex, "ab", "", None),
        ] {
            assert_eq!(kind.range(pattern), (lower.to_owned(), upper.map(str::to_owned)), "{pattern}");
        }
    }
}
