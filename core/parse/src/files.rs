//! Files in FROM: `'x.parquet'`, and the arguments of `read_csv` and the like as DuckDB writes them.
//!
//! All of it becomes an ordinary call with named arguments: `['a', 'b']` an array, `{'id': 'integer'}` an array of pairs.

use crate::ast::{Alias, Callee, Expr, ExprKind, FunctionCall, Name, TableExpr};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::{Error, Result, SqlState};

/// The functions that read files.
pub const FILE_FUNCTIONS: [&str; 9] = [
    "parquet_scan",
    "read_arrow",
    "read_csv",
    "read_csv_auto",
    "read_json",
    "read_json_auto",
    "read_ndjson",
    "read_ndjson_auto",
    "read_parquet",
];

impl Parser<'_> {
    /// A file's name in FROM, with its alias; `None`: none comes next.
    pub(super) fn file_in_from(&mut self) -> Result<Option<TableExpr>> {
        if !self.is_string_at(0)? {
            return Ok(None);
        }
        let (at, path) = (self.at()?, self.string()?);
        let name = Name { text: function_for(&path).map_err(|error| error.at(at))?.to_owned(), at };
        let alias = self.table_alias()?.or_else(|| stem_as_alias(&path, at));
        let args = vec![Expr { kind: ExprKind::String(path), at }];
        let call = Box::new(FunctionCall { callee: Callee::BuiltIn, ..FunctionCall::plain(name, args) });
        Ok(Some(TableExpr::Function { call, ordinality: false, alias, definitions: Vec::new() }))
    }

    /// An argument of one of [`FILE_FUNCTIONS`], and its name if it has one.
    pub(super) fn file_argument(&mut self) -> Result<(Option<Name>, Expr)> {
        let (is_word, next) = (matches!(self.peek()?.kind, Kind::Word | Kind::Quoted), self.peek_at(1)?);
        let mut name = None;
        if is_word && next.kind == Kind::Operator && matches!(self.slice(next), "=" | "=>" | ":=") {
            name = Some(self.label()?);
            self.take()?;
        }
        let at = self.at()?;
        let (items, end) = if self.accept_punct(b'[')? {
            (self.list(Self::expr)?, b']')
        } else if self.accept_punct(b'{')? {
            (self.list(Self::pair)?, b'}')
        } else {
            return Ok((name, self.expr()?));
        };
        self.expect_punct(end)?;
        Ok((name, Expr { kind: ExprKind::Array(items), at }))
    }

    /// `'key': 'value'`
    fn pair(&mut self) -> Result<Expr> {
        let at = self.at()?;
        let key = if self.is_string_at(0)? { self.string()? } else { self.label()?.text };
        self.expect_punct(b':')?;
        Ok(Expr { kind: ExprKind::Array(vec![Expr { kind: ExprKind::String(key), at }, self.expr()?]), at })
    }

    fn is_string_at(&mut self, place: usize) -> Result<bool> {
        Ok(matches!(self.peek_at(place)?.kind, Kind::String | Kind::EscapeString | Kind::DollarString))
    }
}

fn function_for(path: &str) -> Result<&'static str> {
    let lower = orrery_types::names::without_query(path).to_ascii_lowercase();
    let unpacked = lower.strip_suffix(".gz").or_else(|| lower.strip_suffix(".zst")).unwrap_or(&lower);
    match unpacked.rsplit_once('.').map(|it| it.1) {
        Some("parquet") => Ok("read_parquet"),
        Some("csv" | "tsv") => Ok("read_csv"),
        Some("json" | "jsonl" | "ndjson") => Ok("read_json"),
        Some("arrow" | "arrows" | "feather") => Ok("read_arrow"),
        _ => Err(Error::new(SqlState::SYNTAX_ERROR, format!("syntax error at or near \"'{path}'\"")).with_hint(
            "A string in FROM names a .parquet, .csv, .tsv, .json, .jsonl or .arrow file. For other names use read_parquet, read_csv or read_json.",
        )),
    }
}

/// `flights` for `data/flights.csv.gz`.
fn stem_as_alias(path: &str, at: u32) -> Option<Alias> {
    let stem = orrery_types::names::without_query(path).rsplit('/').next()?.split('.').next()?;
    let text = orrery_types::text::fit_name(stem).to_ascii_lowercase();
    let is_name = !text.is_empty() && !text.contains(['*', '?', '[']);
    is_name.then(|| Alias { name: Name { text, at }, columns: Vec::new() })
}
