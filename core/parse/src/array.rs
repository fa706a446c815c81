//! Arrays in expressions: constructors, subscripts, `op ANY (array)`; and arguments by name.

use super::ast::{Expr, ExprKind, Name, OperatorLookup, Subscript};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};

impl Parser<'_> {
    /// Whether `ANY (`, `ALL (` or `SOME (` is next.
    pub(super) fn is_quantifier(&mut self) -> Result<bool> {
        let word = self.is_word("any")? || self.is_word("all")? || self.is_word("some")?;
        Ok(word && self.peek_at(1)?.kind == Kind::Punct(b'('))
    }

    /// `ANY (…)` and the like after an operator.
    pub(super) fn quantified(&mut self, left: Expr, op: String, lookup: OperatorLookup) -> Result<ExprKind> {
        let all = self.is_word("all")?;
        self.take()?;
        self.expect_punct(b'(')?;
        let input = Box::new(left);
        if !self.at_query()? {
            let array = Box::new(self.expr_or_query()?);
            self.expect_punct(b')')?;
            return Ok(match array.kind {
                // `((SELECT …))` is still a query.
                ExprKind::Subquery(query) if op == "=" && !all => {
                    ExprKind::InSubquery { input, query, negated: false }
                }
                ExprKind::Subquery(query) => ExprKind::Quantified { input, op, all, query },
                _ => ExprKind::QuantifiedArray { input, op, lookup, all, array },
            });
        }
        let query = Box::new(self.query()?);
        self.expect_punct(b')')?;
        if op == "=" && !all {
            return Ok(ExprKind::InSubquery { input, query, negated: false });
        }
        Ok(ExprKind::Quantified { input, op, all, query })
    }

    /// `[…]` after ARRAY, or inside one.
    pub(super) fn array_constructor(&mut self) -> Result<Expr> {
        let at = self.take()?.at;
        let mut items = Vec::new();
        if !self.is_punct(b']')? {
            items = self.list(|parser| {
                if parser.is_punct(b'[')? { parser.nested(Self::array_constructor) } else { parser.expr() }
            })?;
        }
        self.expect_punct(b']')?;
        Ok(Expr { kind: ExprKind::Array(items), at })
    }

    /// `[1]`, `[1:2]`, `[:]`, one or several; the first bracket is taken.
    pub(super) fn subscript_expr(&mut self, left: Expr) -> Result<ExprKind> {
        Ok(ExprKind::Subscript { input: Box::new(left), subscripts: self.subscripts()? })
    }

    /// The same without what they are of.
    pub(super) fn subscripts(&mut self) -> Result<Vec<Subscript>> {
        let mut subscripts = Vec::new();
        loop {
            let bound = |parser: &mut Self| -> Result<Option<Expr>> {
                let ends = parser.is_punct(b':')? || parser.is_punct(b']')?;
                if ends { Ok(None) } else { parser.expr().map(Some) }
            };
            let lower = bound(self)?;
            let slice = self.accept_punct(b':')?;
            let upper = if slice { bound(self)? } else { None };
            if !slice && lower.is_none() {
                let next = self.peek()?;
                return Err(self.unexpected(next));
            }
            self.expect_punct(b']')?;
            subscripts.push(Subscript { lower, upper, slice });
            if !self.accept_punct(b'[')? {
                break;
            }
        }
        Ok(subscripts)
    }
}

/// The arguments of functions that are called with names, and what is taken where one is not given (nothing: it must be).
const NAMED: &[(&str, &[(&str, &str)])] = &[
    ("jsonb_insert", &[("jsonb_in", ""), ("path", ""), ("replacement", ""), ("insert_after", "false")]),
    ("jsonb_path_", &[("target", ""), ("path", ""), ("vars", "'{}'"), ("silent", "false")]),
    ("jsonb_set", &[("jsonb_in", ""), ("path", ""), ("replacement", ""), ("create_if_missing", "true")]),
    (
        "jsonb_set_lax",
        &[
            ("jsonb_in", ""),
            ("path", ""),
            ("replacement", ""),
            ("create_if_missing", "true"),
            ("null_value_treatment", "'use_json_null'"),
        ],
    ),
    ("make_date", &[("year", ""), ("month", ""), ("day", "")]),
    (
        "make_interval",
        &[
            ("years", "0"),
            ("months", "0"),
            ("weeks", "0"),
            ("days", "0"),
            ("hours", "0"),
            ("mins", "0"),
            ("secs", "0"),
        ],
    ),
    ("make_time", &[("hour", ""), ("min", ""), ("sec", "")]),
    ("make_timestamp", &[("year", ""), ("month", ""), ("mday", ""), ("hour", ""), ("min", ""), ("sec", "")]),
    ("parse_ident", &[("str", ""), ("strict", "true")]),
];

/// Arguments in their places. Those of functions that are not known here keep their names.
pub(super) fn positional(
    function: &Name,
    args: Vec<(Option<Name>, Expr)>,
) -> Result<(Vec<Expr>, Vec<Option<Name>>)> {
    let Some(at) = args.iter().find_map(|(name, _)| name.as_ref().map(|name| name.at)) else {
        return Ok((args.into_iter().map(|it| it.1).collect(), Vec::new()));
    };
    let text = function.text.as_str();
    let is_it = |it: &&(&str, _)| it.0 == text || it.0.ends_with('_') && text.starts_with(it.0);
    let Some((_, known)) = NAMED.iter().find(is_it) else {
        return Ok(args.into_iter().map(|(name, value)| (value, name)).unzip());
    };
    let mut places: Vec<Option<Expr>> = vec![None; known.len()];
    let missing = || {
        let message = format!("function {text} has no such argument");
        Error::new(SqlState::UNDEFINED_FUNCTION, message).at(function.at)
    };
    for (index, (name, value)) in args.into_iter().enumerate() {
        let place = match &name {
            None => Some(index),
            Some(name) => known.iter().position(|it| it.0 == name.text),
        };
        match place.and_then(|place| places.get_mut(place)) {
            Some(slot @ None) => *slot = Some(value),
            _ => return Err(missing()),
        }
    }
    let mut filled = Vec::with_capacity(places.len());
    for (place, (_, default)) in places.into_iter().zip(*known) {
        filled.push(match place {
            Some(value) => value,
            None if default.is_empty() => return Err(missing()),
            None => Expr { at, ..super::expression(default)? },
        });
    }
    Ok((filled, Vec::new()))
}
