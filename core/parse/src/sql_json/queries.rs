//! JSON_EXISTS, JSON_VALUE, JSON_QUERY and JSON_TABLE.

use crate::ast::{
    Expr, ExprKind, JsonBehavior, JsonColumn, JsonFormat, JsonInput, JsonOperand, JsonOutput, JsonQuery,
    JsonRows, Name, SqlJson,
};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::jsonpath::clauses::{QueryKind, Wrapper};

/// The index of the path that follows the document.
const PATH: usize = 1;

impl Parser<'_> {
    pub(super) fn json_query_function(&mut self, kind: QueryKind, args: &mut Vec<Expr>) -> Result<SqlJson> {
        let input = JsonInput { document: self.document_and_path(args)?, passing: self.json_passing(args)? };
        let returning = if kind == QueryKind::Exists { None } else { self.json_returning()? };
        let at = self.at()?;
        let query = self.json_query(kind, PATH, returning, args)?;
        let has_format =
            query.returning.as_ref().is_some_and(|output| output.format != JsonFormat::Unspecified);
        if kind == QueryKind::Value && (has_format || query.wrapper.is_some() || query.omits_quotes.is_some())
        {
            return Err(syntax_error(
                "cannot specify FORMAT JSON, WRAPPER or QUOTES for the result of JSON_VALUE()",
                at,
            ));
        }
        Ok(SqlJson::Query { input, query })
    }

    pub(super) fn json_table(&mut self, args: &mut Vec<Expr>) -> Result<SqlJson> {
        let document = self.document_and_path(args)?;
        if !matches!(args[PATH].kind, ExprKind::String(_)) {
            let message = "only string constants are supported in JSON_TABLE path specification";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(args[PATH].at));
        }
        let name = self.json_path_name()?;
        let input = JsonInput { document, passing: self.json_passing(args)? };
        let rows = self.json_rows(PATH, name, args)?;
        let at = self.at()?;
        let raises_errors = match self.json_behaviors(args)? {
            [None, Some(JsonBehavior::Error)] => true,
            [None, None | Some(JsonBehavior::EmptyArray)] => false,
            _ => return Err(syntax_error("JSON_TABLE takes only EMPTY or ERROR ON ERROR", at)),
        };
        Ok(SqlJson::Table { input, rows, raises_errors })
    }

    /// The path has been read already, unless FORMAT JSON stands before it.
    fn document_and_path(&mut self, args: &mut Vec<Expr>) -> Result<JsonOperand> {
        let mut format = JsonFormat::Unspecified;
        if args.len() == PATH {
            format = self.json_format()?;
            self.expect_punct(b',')?;
            args.push(self.expr()?);
        }
        Ok(JsonOperand { index: 0, format })
    }

    fn json_passing(&mut self, args: &mut Vec<Expr>) -> Result<Vec<(Name, JsonOperand)>> {
        if !self.accept("passing")? {
            return Ok(Vec::new());
        }
        self.list(|parser| {
            let value = parser.json_operand(args)?;
            parser.expect("as")?;
            Ok((parser.label()?, value))
        })
    }

    fn json_path_name(&mut self) -> Result<Option<Name>> {
        self.accept("as")?.then(|| self.name()).transpose()
    }

    /// The clauses from WRAPPER on.
    fn json_query(
        &mut self,
        kind: QueryKind,
        path: usize,
        returning: Option<JsonOutput>,
        args: &mut Vec<Expr>,
    ) -> Result<JsonQuery> {
        let at = self.at()?;
        let wrapper = self.json_wrapper()?;
        let omits = self.accept_all(&["omit", "quotes"])?;
        let omits_quotes = (omits || self.accept_all(&["keep", "quotes"])?).then_some(omits);
        if omits_quotes.is_some() {
            self.accept_all(&["on", "scalar", "string"])?;
        }
        if omits && matches!(wrapper, Some(Wrapper::Conditional | Wrapper::Unconditional)) {
            return Err(syntax_error(
                "SQL/JSON QUOTES behavior must not be specified when WITH WRAPPER is used",
                at,
            ));
        }
        let [on_empty, on_error] = self.json_behaviors(args)?;
        if kind == QueryKind::Exists && (wrapper.is_some() || omits_quotes.is_some() || on_empty.is_some()) {
            return Err(syntax_error(
                "cannot specify WRAPPER, QUOTES or ON EMPTY for a test of existence",
                at,
            ));
        }
        Ok(JsonQuery { kind, path, returning, wrapper, omits_quotes, on_empty, on_error })
    }

    fn json_wrapper(&mut self) -> Result<Option<Wrapper>> {
        let wrapper = if self.accept("without")? {
            Wrapper::Without
        } else if self.accept_all(&["with", "conditional"])? {
            Wrapper::Conditional
        } else if self.accept("with")? {
            self.accept("unconditional")?;
            Wrapper::Unconditional
        } else {
            return Ok(None);
        };
        self.accept("array")?;
        self.expect("wrapper")?;
        Ok(Some(wrapper))
    }

    /// `[… ON EMPTY] [… ON ERROR]`
    fn json_behaviors(&mut self, args: &mut Vec<Expr>) -> Result<[Option<JsonBehavior>; 2]> {
        let mut on_empty = None;
        let mut last = self.json_behavior(args)?;
        if last.is_some() && self.accept_all(&["on", "empty"])? {
            on_empty = last;
            last = self.json_behavior(args)?;
        }
        if last.is_some() {
            self.expect("on")?;
            self.expect("error")?;
        }
        Ok([on_empty, last])
    }

    fn json_behavior(&mut self, args: &mut Vec<Expr>) -> Result<Option<JsonBehavior>> {
        use JsonBehavior::{EmptyArray, EmptyObject, False, Null, True, Unknown};
        if self.accept("default")? {
            return Ok(Some(JsonBehavior::Default(self.json_argument(args)?)));
        }
        for behavior in [JsonBehavior::Error, Null, True, False, Unknown, EmptyArray, EmptyObject] {
            if self.accept_all(behavior.keywords())? {
                return Ok(Some(behavior));
            }
        }
        Ok(self.accept("empty")?.then_some(EmptyArray))
    }

    /// `COLUMNS (…)`
    fn json_rows(&mut self, path: usize, name: Option<Name>, args: &mut Vec<Expr>) -> Result<JsonRows> {
        let mut rows = JsonRows { path, name, columns: Vec::new(), nested: Vec::new() };
        self.expect("columns")?;
        self.expect_punct(b'(')?;
        self.list(|parser| {
            if parser.accept_nested_path()? {
                let path = parser.json_path_constant(args)?;
                let name = parser.json_path_name()?;
                rows.nested.push(parser.nested(|parser| parser.json_rows(path, name, args))?);
            } else {
                rows.columns.push(parser.json_column(args)?);
            }
            Ok(())
        })?;
        self.expect_punct(b')')?;
        match rows.columns.iter().filter(|column| column.query.is_none()).nth(1) {
            Some(second) => Err(syntax_error("only one FOR ORDINALITY column is allowed", second.name.at)),
            None => Ok(rows),
        }
    }

    /// Takes `NESTED [PATH]`. A column may be called `nested`, too.
    fn accept_nested_path(&mut self) -> Result<bool> {
        let precedes_string =
            matches!(self.peek_at(1)?.kind, Kind::String | Kind::EscapeString | Kind::DollarString);
        if precedes_string { self.accept("nested") } else { self.accept_all(&["nested", "path"]) }
    }

    fn json_path_constant(&mut self, args: &mut Vec<Expr>) -> Result<usize> {
        args.push(Expr { at: self.at()?, kind: ExprKind::String(self.string()?) });
        Ok(args.len() - 1)
    }

    fn json_column(&mut self, args: &mut Vec<Expr>) -> Result<JsonColumn> {
        let name = self.name()?;
        if self.accept_all(&["for", "ordinality"])? {
            return Ok(JsonColumn { name, query: None });
        }
        let output = self.json_output()?;
        let kind = if output.format == JsonFormat::Unspecified && self.accept("exists")? {
            QueryKind::Exists
        } else {
            QueryKind::Value
        };
        let path = if self.accept("path")? {
            self.json_path_constant(args)?
        } else {
            let mut member = String::from("$.");
            orrery_types::json::quote(&mut member, &name.text);
            args.push(Expr { kind: ExprKind::String(member), at: name.at });
            args.len() - 1
        };
        Ok(JsonColumn { name, query: Some(self.json_query(kind, path, Some(output), args)?) })
    }
}

fn syntax_error(message: &str, at: u32) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, message).at(at)
}
