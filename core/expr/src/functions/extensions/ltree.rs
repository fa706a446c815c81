//! The functions and operators of `ltree`. An operator that begins with `^` is the same as that without it, but uses no index.

use super::{Extension, Member};
use crate::functions::Scalar;
use crate::functions::arrays::text_of;
use crate::functions::extras::declare::{Item, Text, Typed, Unparsed, functions, text_backed};
use crate::functions::extras::{plain, text};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::ltree::{self, Lquery, Ltxtquery, is_ancestor, labels};

pub(super) static EXTENSION: Extension = Extension {
    members: &[
        Member::Type(TextBacked::Ltree),
        Member::Type(TextBacked::Lquery),
        Member::Type(TextBacked::Ltxtquery),
    ],
    scalars: ENTRIES,
    ..Extension::new("ltree", "1.2", "paths of labels in a tree, and patterns that match them")
};

struct Path(String);

type Ltree = Unparsed<Path>;

text_backed!(Lquery => Lquery, Ltxtquery => Ltxtquery);

impl Typed for Path {
    const TYPE: SqlType = SqlType::TextBacked(TextBacked::Ltree);
}

impl Item for Path {
    fn of(value: &Datum) -> Result<Path> {
        Ok(Path(text_of(value)?.to_owned()))
    }
}

impl Item for Lquery {
    fn of(value: &Datum) -> Result<Lquery> {
        text_of(value)?.parse()
    }
}

fn concatenate(a: &str, b: &str) -> Result<String> {
    let path = [a, b].join(if a.is_empty() || b.is_empty() { "" } else { "." });
    ltree::check(&path).map(|()| path)
}

/// Errors: 22023.
fn slice(path: &str, start: i32, end: i32) -> Result<String> {
    if start < 0 || start > end || start as usize >= labels(path).count() {
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "invalid positions"));
    }
    Ok(Vec::from_iter(labels(path).take(end as usize).skip(start as usize)).join("."))
}

/// A negative offset counts from the end, and a negative length leaves so many labels off the end.
fn subpath(path: &str, offset: i32, length: i32) -> Result<String> {
    let count = labels(path).count() as i32;
    let from_end = |offset: i32| if offset < 0 { count + offset } else { offset };
    // PostgreSQL wraps around twice.
    let start = from_end(from_end(offset));
    slice(path, start, if length < 0 { count + length } else { start.saturating_add(length) })
}

fn index(path: &str, part: &str, offset: i32) -> Option<i32> {
    let skipped = if offset < 0 { (labels(path).count() as i32 + offset).max(0) } else { offset };
    // With a dot on both sides of each label, a search for the text finds only whole labels.
    let dotted = format!(".{path}.");
    let (start, _) = dotted.match_indices('.').nth(skipped as usize)?;
    let (before, _) = dotted[start..].split_once(&format!(".{part}.")).filter(|_| !part.is_empty())?;
    Some(skipped + before.matches('.').count() as i32)
}

/// The longest path that is a proper ancestor of all.
fn common_ancestor(paths: &[Path]) -> Option<String> {
    let Path(first) = paths.first()?;
    let mut depth = usize::MAX;
    for Path(path) in paths {
        let parent_depth = labels(path).count().checked_sub(1)?;
        depth =
            labels(path).zip(labels(first)).take(depth.min(parent_depth)).take_while(|(a, b)| a == b).count();
    }
    Some(Vec::from_iter(labels(first).take(depth)).join("."))
}

fn first(paths: &[Path], passes: &dyn Fn(&str) -> Result<bool>) -> Result<Option<String>> {
    for Path(path) in paths {
        if passes(path)? {
            return Ok(Some(path.clone()));
        }
    }
    Ok(None)
}

fn any(paths: &[Path], passes: &dyn Fn(&str) -> Result<bool>) -> Result<bool> {
    Ok(first(paths, passes)?.is_some())
}

fn matches_any(path: &str, queries: &[Lquery], governor: &Governor) -> Result<bool> {
    queries.iter().try_fold(false, |is_found, query| Ok(is_found || query.matches(path, governor)?))
}

static VARIADIC: &[Scalar] = &[plain!("lca", [Path::TYPE, Path::TYPE] => Path::TYPE, |values| {
    let paths = values.iter().map(Path::of).collect::<Result<Vec<_>>>()?;
    Ok(common_ancestor(&paths).map_or(Datum::Null, text))
})
.variadic()];

static ENTRIES: &[&[Scalar]] = functions! {
    governor, VARIADIC;
    "text2ltree" | "ltree" (source: Text) -> Ltree = ltree::check(source).map(|()| source.to_owned())?;
    "lquery" (source: Text) -> Lquery = source.parse()?;
    "ltree2text" (a: Ltree) -> Text = a.to_owned();
    "nlevel" (a: Ltree) -> i32 = labels(a).count() as i32;
    "subltree" (a: Ltree, start: i32, end: i32) -> Ltree = slice(a, start, end)?;
    "subpath" (a: Ltree, offset: i32) -> Ltree = subpath(a, offset, i32::MAX)?;
    "subpath" (a: Ltree, offset: i32, length: i32) -> Ltree = subpath(a, offset, length)?;
    "index" (a: Ltree, b: Ltree) -> i32 = index(a, b, 0).unwrap_or(-1);
    "index" (a: Ltree, b: Ltree, offset: i32) -> i32 = index(a, b, offset).unwrap_or(-1);
    "lca" (all: Vec<Path>) -> Option<Ltree> = common_ancestor(all);
    "||" | "ltree_addltree" (a: Ltree, b: Ltree) -> Ltree = concatenate(a, b)?;
    "||" | "ltree_addtext" (a: Ltree, b: Text) -> Ltree = concatenate(a, b)?;
    "||" | "ltree_textadd" (a: Text, b: Ltree) -> Ltree = concatenate(a, b)?;
    "@>" | "^@>" | "ltree_isparent" (a: Ltree, b: Ltree) -> bool = is_ancestor(a, b);
    "<@" | "^<@" | "ltree_risparent" (a: Ltree, b: Ltree) -> bool = is_ancestor(b, a);
    "~" | "^~" | "ltq_regex" (a: Ltree, query: Lquery) -> bool = query.matches(a, governor)?;
    "~" | "^~" (query: Lquery, a: Ltree) -> bool = query.matches(a, governor)?;
    "?" | "^?" | "lt_q_regex" (a: Ltree, queries: Vec<Lquery>) -> bool = matches_any(a, queries, governor)?;
    "?" | "^?" (queries: Vec<Lquery>, a: Ltree) -> bool = matches_any(a, queries, governor)?;
    "@" | "^@" | "ltxtq_exec" (a: Ltree, query: Ltxtquery) -> bool = query.matches(a, governor)?;
    "@" | "^@" (query: Ltxtquery, a: Ltree) -> bool = query.matches(a, governor)?;

    "@>" | "^@>" (all: Vec<Path>, b: Ltree) -> bool = any(all, &|a| Ok(is_ancestor(a, b)))?;
    "<@" | "^<@" (b: Ltree, all: Vec<Path>) -> bool = any(all, &|a| Ok(is_ancestor(a, b)))?;
    "<@" | "^<@" (all: Vec<Path>, b: Ltree) -> bool = any(all, &|a| Ok(is_ancestor(b, a)))?;
    "@>" | "^@>" (b: Ltree, all: Vec<Path>) -> bool = any(all, &|a| Ok(is_ancestor(b, a)))?;
    "~" | "^~" (all: Vec<Path>, query: Lquery) -> bool = any(all, &|a| query.matches(a, governor))?;
    "~" | "^~" (query: Lquery, all: Vec<Path>) -> bool = any(all, &|a| query.matches(a, governor))?;
    "?" | "^?" (all: Vec<Path>, queries: Vec<Lquery>) -> bool = any(all, &|a| matches_any(a, queries, governor))?;
    "?" | "^?" (queries: Vec<Lquery>, all: Vec<Path>) -> bool = any(all, &|a| matches_any(a, queries, governor))?;
    "@" | "^@" (all: Vec<Path>, query: Ltxtquery) -> bool = any(all, &|a| query.matches(a, governor))?;
    "@" | "^@" (query: Ltxtquery, all: Vec<Path>) -> bool = any(all, &|a| query.matches(a, governor))?;
    "?@>" (all: Vec<Path>, b: Ltree) -> Option<Ltree> = first(all, &|a| Ok(is_ancestor(a, b)))?;
    "?<@" (all: Vec<Path>, b: Ltree) -> Option<Ltree> = first(all, &|a| Ok(is_ancestor(b, a)))?;
    "?~" (all: Vec<Path>, query: Lquery) -> Option<Ltree> = first(all, &|a| query.matches(a, governor))?;
    "?@" (all: Vec<Path>, query: Ltxtquery) -> Option<Ltree> = first(all, &|a| query.matches(a, governor))?;
};
