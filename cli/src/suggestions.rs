//! "Perhaps you meant": the names that are near one that a statement got wrong.

use std::collections::{BTreeMap, BTreeSet};

use orrery_types::names::quoted;
use orrerydb::{SqlState, TableDescription};

use crate::error::SqlError;
use crate::split::{Context, Region};

/// Of several names that are equally near, so many are offered.
const SUGGESTION_COUNT_MAX: usize = 3;

/// The kind of object that an error has not found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    Column,
    Table,
    Function,
}

/// A name that the database does not know.
#[derive(Debug)]
pub struct Unknown {
    pub missing: Missing,
    /// Its parts, as in `schema.table`, folded as SQL folds them.
    parts: Vec<String>,
}

impl Unknown {
    /// The name that the error points at, if the error is about one.
    pub fn of(error: &SqlError, statement: &str) -> Option<Unknown> {
        let missing = match SqlState(error.code.as_bytes().try_into().ok()?) {
            // The database's own hint knows the scopes of the query, so it is the better one.
            SqlState::UNDEFINED_COLUMN if error.hint.is_none() => Missing::Column,
            SqlState::UNDEFINED_TABLE if error.hint.is_none() => Missing::Table,
            SqlState::UNDEFINED_FUNCTION => Missing::Function,
            _ => return None,
        };
        let (start, _) = statement.char_indices().nth(error.position?.checked_sub(1)?)?;
        let (parts, rest) = qualified_name(&statement[start..])?;
        // The same code stands for a missing operator, whose position may be that of a word such as LIKE.
        let is_call = rest.trim_start().starts_with('(');
        (missing != Missing::Function || is_call).then_some(Unknown { missing, parts })
    }

    fn name(&self) -> &str {
        self.parts.last().map_or("", String::as_str)
    }

    /// The hint for a missing table or column.
    pub fn hint_among_tables(&self, statement: &str, tables: &[TableDescription]) -> Option<String> {
        if self.missing == Missing::Table {
            let names = || tables.iter().map(|table| table.name.as_str());
            let written = self.parts.join(".");
            let written = written.strip_prefix("public.").unwrap_or(&written);
            // A table of this very name in a schema outside the search path is the best guess.
            let is_elsewhere = |name: &&str| name.split_once('.').is_some_and(|(_, own)| own == written);
            let mut found = Vec::from_iter(names().filter(is_elsewhere).take(SUGGESTION_COUNT_MAX));
            if found.is_empty() {
                found = nearest(written, names());
            }
            let as_sql = |name: &str| Vec::from_iter(name.splitn(2, '.').map(quoted)).join(".");
            return hint("table", found.into_iter().map(as_sql));
        }
        let words = names_in(statement);
        let is_used =
            |table: &&TableDescription| table.name.rsplit('.').next().is_some_and(|own| words.contains(own));
        let columns = tables.iter().filter(is_used).flat_map(|table| &table.columns);
        hint(
            "column",
            nearest(self.name(), columns.map(|column| column.name.as_str())).into_iter().map(quoted),
        )
    }

    /// The hint for a missing function. `functions` maps each name to what must be typed to call it.
    pub fn hint_among_functions(&self, functions: &BTreeMap<&str, &str>) -> Option<String> {
        let found = nearest(self.name(), functions.keys().copied());
        hint("function", found.into_iter().map(|name| functions[name].to_owned()))
    }
}

/// The candidates that the fewest edits turn the word into, if those are few for its length. Letter case does not count.
///
/// There are none if the word itself is a candidate, because then its spelling is not the mistake.
pub fn nearest<'n>(word: &str, candidates: impl Iterator<Item = &'n str>) -> Vec<&'n str> {
    let candidates = BTreeSet::from_iter(candidates);
    if candidates.contains(word) {
        return Vec::new();
    }
    let folded = word.to_lowercase();
    let edits_max = (folded.chars().count() / 3).min(3);
    let edits = |candidate: &str| strsim::osa_distance(&folded, &candidate.to_lowercase());
    let least = candidates.iter().map(|candidate| edits(candidate)).min().filter(|least| *least <= edits_max);
    candidates
        .into_iter()
        .filter(|candidate| Some(edits(candidate)) == least)
        .take(SUGGESTION_COUNT_MAX)
        .collect()
}

fn hint(kind: &str, names: impl Iterator<Item = String>) -> Option<String> {
    let names = Vec::from_iter(names);
    (!names.is_empty()).then(|| format!("Perhaps you meant the {kind} {}.", names.join(" or ")))
}

fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_' || !character.is_ascii()
}

/// The parts of the name at the beginning of a text, and what follows it.
fn qualified_name(mut text: &str) -> Option<(Vec<String>, &str)> {
    let mut parts = Vec::new();
    loop {
        let (part, rest) = match text.strip_prefix('"') {
            Some(inside) => inside.split_once('"').map(|(part, rest)| (part.to_owned(), rest))?,
            None => {
                let (part, rest) =
                    text.split_at(text.find(|character| !is_in_name(character)).unwrap_or(text.len()));
                (part.to_ascii_lowercase(), rest)
            }
        };
        if part.is_empty() {
            return None;
        }
        parts.push(part);
        match rest.strip_prefix('.') {
            Some(next) => text = next,
            None => return Some((parts, rest)),
        }
    }
}

/// Every word and quoted name of a statement.
fn names_in(statement: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (region, stretch) in Context::default().regions(statement) {
        match region {
            Region::Code => {
                names.extend(stretch.split(|character| !is_in_name(character)).map(str::to_ascii_lowercase))
            }
            Region::QuotedName => names.extend([stretch.trim_matches('"').to_owned()]),
            Region::String | Region::Comment => {}
        }
    }
    names
}
