//! Filters: `not.operator(modifier).value`, and trees of `and(…)` and `or(…)`.

use super::{Cursor, Field};
use crate::error::Code;
use orrery_base::Result;
use orrery_types::array::quote_into;

const OPERATORS: &[(&str, &str)] = &[
    ("eq", "="),
    ("neq", "<>"),
    ("gt", ">"),
    ("gte", ">="),
    ("lt", "<"),
    ("lte", "<="),
    ("like", "LIKE"),
    ("ilike", "ILIKE"),
    ("match", "~"),
    ("imatch", "~*"),
    ("isdistinct", "IS DISTINCT FROM"),
    ("cs", "@>"),
    ("cd", "<@"),
    ("ov", "&&"),
    ("sl", "<<"),
    ("sr", ">>"),
    ("nxr", "&<"),
    ("nxl", "&>"),
    ("adj", "-|-"),
];
const SEARCHES: &[(&str, &str)] = &[
    ("fts", "to_tsquery"),
    ("plfts", "plainto_tsquery"),
    ("phfts", "phraseto_tsquery"),
    ("wfts", "websearch_to_tsquery"),
];
const TRUTHS: &[(&str, &str)] = &[
    ("null", "NULL"),
    ("not_null", "NOT NULL"),
    ("true", "TRUE"),
    ("false", "FALSE"),
    ("unknown", "UNKNOWN"),
];

pub(crate) enum Condition {
    Test(Field, Test),
    Group { is_negated: bool, is_or: bool, members: Vec<Condition> },
}

/// The static texts are SQL.
pub(crate) enum Test {
    Not(Box<Test>),
    Is(&'static str),
    Compare { operator: &'static str, quantifier: &'static str, value: String },
    Search { parser: &'static str, language: Option<String>, value: String },
}

impl Cursor<'_> {
    pub(super) fn condition(&mut self) -> Result<Condition> {
        self.skip_blanks();
        let opened = |word| Some((word, self.rest.strip_prefix(word)?.trim_ascii_start().strip_prefix('(')?));
        if let Some((start, rest)) = ["and", "or", "not.and", "not.or"].into_iter().find_map(opened) {
            self.rest = rest;
            let members = Some(self.nested(Cursor::condition)?)
                .filter(|it| !it.is_empty())
                .ok_or_else(|| self.expected("a filter"))?;
            return Ok(Condition::Group {
                is_negated: start.starts_with("not"),
                is_or: start.ends_with("or"),
                members,
            });
        }
        let field = self.field()?;
        self.require(".")?;
        Ok(Condition::Test(field, self.test(true)?))
    }

    pub(super) fn test(&mut self, is_in_group: bool) -> Result<Test> {
        let (is_negated, name, mut modifier) = (self.eat("not."), self.word("an operator")?, None);
        if self.eat("(") {
            modifier = Some(self.word("any, all or a language")?);
            self.require(")")?;
        }
        self.require(".")?;
        let find = |table: &[(&str, &'static str)], name: &str| {
            table
                .iter()
                .find(|it| it.0 == name)
                .map(|it| it.1)
                .ok_or_else(|| Code::Syntax.error(format!("a filter has the unknown word `{name}`")))
        };
        let test = match (name, modifier) {
            ("is", None) => Test::Is(find(TRUTHS, &self.value(is_in_group).to_ascii_lowercase())?),
            ("in", None) => Test::Compare { operator: "=", quantifier: "ANY", value: self.array()? },
            _ if name.ends_with("fts") => Test::Search {
                parser: find(SEARCHES, name)?,
                language: modifier.map(str::to_owned),
                value: self.value(is_in_group),
            },
            _ => {
                let quantifier = modifier.map_or(Ok(""), |it| find(&[("any", "ANY"), ("all", "ALL")], it))?;
                let value = self.value(is_in_group);
                let value = if name.ends_with("like") { value.replace('*', "%") } else { value };
                Test::Compare { operator: find(OPERATORS, name)?, quantifier, value }
            }
        };
        Ok(if is_negated { Test::Not(Box::new(test)) } else { test })
    }

    fn value(&mut self, is_in_group: bool) -> String {
        match is_in_group {
            false => self.take_rest().to_owned(),
            true if self.rest.starts_with('{')
                && let Some(end) = self.rest.find('}') =>
            {
                self.take(end + 1).to_owned()
            }
            true => self.element(),
        }
    }

    fn element(&mut self) -> String {
        self.quoted().unwrap_or_else(|| self.take_while(|it| it != ',' && it != ')').to_owned())
    }

    /// `(a,"b")` as the text of an array.
    fn array(&mut self) -> Result<String> {
        self.require("(")?;
        let mut text = "{".to_owned();
        for (index, element) in self.nested(|it| Ok(it.element()))?.iter().enumerate() {
            text.push_str(if index > 0 { "," } else { "" });
            quote_into(&mut text, element);
        }
        Ok(text + "}")
    }
}
