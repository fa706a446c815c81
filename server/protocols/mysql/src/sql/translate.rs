//! Writes MySQL's tokens as the engine reads them. Each token is written so that it cannot join its neighbour to open a string or a comment
//! (MYSQL1).

use super::lexer::{Kind, Token, digits};
use super::variables::{self, Context};
use super::{Parser, bytea_literal, literal};
use orrery_base::{Error, Result, SqlState};
use orrery_gateway::served::quote_name;
use orrery_types::text::from_utf8;

/// The clauses that can follow a select list.
const AFTER_LIST: &[&str] =
    &["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "UNION", "EXCEPT", "INTERSECT"];

#[derive(Default)]
pub(crate) struct Translated {
    pub(crate) sql: String,
    pub(crate) parameter_count: usize,
    /// It holds values of the session, so it is good for one execution.
    pub(crate) is_volatile: bool,
    /// As in MySQL, it commits the open transaction, and begins none.
    pub(crate) commits: bool,
    pub(crate) keeps_warnings: bool,
    /// Set for an INSERT without RETURNING.
    pub(crate) insert: Option<Insert>,
    /// It is BEGIN or START TRANSACTION.
    pub(crate) begins: bool,
    /// It ends in AND CHAIN.
    pub(crate) chains: bool,
    pub(crate) constants: Vec<Constant>,
}

/// A constant whose spelling depends on the type that its place takes.
pub(crate) struct Constant {
    /// In [`Translated::sql`].
    pub(crate) place: std::ops::Range<usize>,
    pub(crate) kind: ConstantKind,
    pub(crate) bytes: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConstantKind {
    /// It has a backslash, which `bytea` would read as an escape.
    String,
    /// In a row of VALUES or after `=`. A column of texts would store their hexadecimal form.
    StoredBytes,
    /// 0 or 1
    Truth,
}

#[derive(Clone)]
pub(crate) struct Insert {
    /// Quoted.
    pub(crate) table: String,
    columns: Vec<String>,
    has_default: bool,
}

impl Insert {
    /// One that leaves all ids to the database.
    pub(crate) fn generating(table: String) -> Insert {
        Insert { table, columns: Vec::new(), has_default: true }
    }

    /// Whether the statement leaves the value of a column to the database.
    pub(crate) fn generates(&self, column: &str) -> bool {
        self.has_default || !self.columns.is_empty() && self.columns.iter().all(|it| it != column)
    }

    fn parse(mut parser: Parser<'_>) -> Option<Insert> {
        if parser.take("WITH") {
            let mut depth = 0;
            while depth > 0 || !parser.0.first()?.is("INSERT") {
                let token = parser.next().ok()?;
                depth += i32::from(token.is("(")) - i32::from(token.is(")"));
            }
        }
        if !parser.take("INSERT INTO") || parser.0.iter().any(|it| it.is("RETURNING")) {
            return None;
        }
        let (table, mut columns) = (parser.table().ok()?, Vec::new());
        while parser.take_any(&["(", ","]).is_some() {
            columns.extend(parser.name().ok());
        }
        Some(Insert { table, columns, has_default: parser.0.iter().any(|it| it.is("DEFAULT")) })
    }
}

pub(super) fn statement(tokens: &[Token<'_>], cx: &Context<'_>) -> Result<Translated> {
    let mut head = Parser(tokens);
    let verb = head.take_any(&["CREATE", "ALTER", "DROP", "TRUNCATE", "GRANT", "REVOKE"]);
    let is_temporary = head.take_any(&["TEMPORARY", "TEMP"]).is_some();
    let mut writer = Writer {
        parser: Parser(tokens),
        cx,
        out: Translated {
            commits: verb.is_some() && !is_temporary,
            insert: Insert::parse(Parser(tokens)),
            begins: Parser(tokens).take_any(&["BEGIN", "START"]).is_some(),
            chains: matches!(tokens, [.., and, chain] if and.is("AND") && chain.is("CHAIN")),
            ..Translated::default()
        },
        is_definition: verb.is_some(),
        defines_table: verb.is_some() && head.take("TABLE"),
        depth: 0,
        is_in_select_list: false,
        begins_item: false,
        has_values: false,
    };
    while let Some(token) = writer.parser.0.first() {
        writer.write(token)?;
        if writer.out.sql.len() > 3 * crate::PACKET_BYTES_MAX {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the statement is too long"));
        }
    }
    writer.out.sql.shrink_to_fit();
    Ok(writer.out)
}

struct Writer<'a> {
    parser: Parser<'a>,
    cx: &'a Context<'a>,
    out: Translated,
    is_definition: bool,
    defines_table: bool,
    /// Of parentheses and brackets.
    depth: i32,
    /// In the outermost one.
    is_in_select_list: bool,
    begins_item: bool,
    /// An outermost VALUES has come.
    has_values: bool,
}

impl Writer<'_> {
    /// Writes the next token, or the phrase that it begins.
    fn write(&mut self, token: &Token<'_>) -> Result<()> {
        let last = self.out.sql.bytes().next_back();
        // No space is added without need, so that the statement log has the client's spelling.
        let is_apart = match token.kind {
            Kind::Symbol if !token.is("?") => {
                matches!((last, token.text), (Some(b'-'), b"-") | (Some(b'/'), b"*"))
            }
            _ => last.is_some_and(|it| !b"()[.,:=<>+-*/%|".contains(&it)),
        };
        if last.is_some() && (token.is_spaced || is_apart) {
            self.out.sql.push(' ');
        }
        if token.kind != Kind::Word || last == Some(b'.') || !self.phrase()? {
            self.single()?;
        }
        self.depth += i32::from(token.is_any(&["(", "["])) - i32::from(token.is_any(&[")", "]"]));
        if self.depth == 0 {
            self.has_values |= token.is("VALUES");
            self.is_in_select_list =
                token.is("SELECT") || self.is_in_select_list && !token.is_any(AFTER_LIST);
        }
        self.begins_item = self.depth == 0 && self.is_in_select_list && token.is_any(&["SELECT", ","]);
        Ok(())
    }

    fn single(&mut self) -> Result<()> {
        if self.parser.0[0].kind == Kind::String {
            let bytes = self.strings();
            match from_utf8(&bytes).map(literal) {
                Ok(text) if bytes.contains(&b'\\') => self.constant(&text, ConstantKind::String, bytes),
                Err(_) if self.is_stored() => self.bytea(bytes),
                text => {
                    let text = text?;
                    drop(bytes);
                    self.out.sql += &text;
                }
            }
            return Ok(());
        }
        let token = self.parser.next()?;
        let text = from_utf8(token.text)?;
        match token.kind {
            Kind::Name => self.out.sql += &quote_name(&token.value()?),
            Kind::Hex => self.bytea(token.hex_bytes()?),
            Kind::Number if matches!(text, "0" | "1") && self.is_stored() => {
                self.constant(text, ConstantKind::Truth, text.into())
            }
            Kind::Bits => self.out.sql += &format!("b'{}'", digits(text, 2)?),
            Kind::Variable => self.session_value(&variables::read(text, self.cx)?, text)?,
            Kind::Symbol if text == "?" => {
                let parameter = self.parameter();
                self.out.sql += &parameter;
            }
            _ => self.out.sql += text,
        }
        Ok(())
    }

    /// Writes a phrase that the engine spells differently. Returns whether one was next.
    fn phrase(&mut self) -> Result<bool> {
        let is_count = |it: &Token<'_>| it.kind == Kind::Number || it.is("?");
        match self.parser.0 {
            [name, open, close, rest @ ..] if open.is("(") && close.is(")") => {
                let name = name.value()?;
                let Some(mut value) = variables::call(&name, self.cx) else { return Ok(false) };
                if value == variables::DATABASE && self.is_compared_with_schema() {
                    value = "current_schema()".into();
                }
                self.parser.0 = rest;
                self.session_value(&value, &format!("{name}()"))?;
            }
            [limit, offset, comma, count, rest @ ..]
                if limit.is("LIMIT") && comma.is(",") && is_count(offset) && is_count(count) =>
            {
                let [offset, count] =
                    [offset, count].map(|it| if it.is("?") { Ok(self.parameter()) } else { it.value() });
                self.out.sql += &format!("OFFSET {} LIMIT {}", offset?, count?);
                self.parser.0 = rest;
            }
            [introducer, Token { kind: kind @ (Kind::String | Kind::Hex), .. }, ..]
                if introducer.is("_binary") =>
            {
                self.parser.next()?;
                if *kind == Kind::String {
                    let bytes = self.strings();
                    self.bytea(bytes);
                }
            }
            [introducer, Token { kind: Kind::String, is_spaced, .. }, ..]
                if introducer.is_any(&["_utf8", "_utf8mb3", "_utf8mb4"])
                    || introducer.is("N") && !is_spaced =>
            {
                self.parser.next()?;
            }
            _ => return self.keywords(),
        }
        Ok(true)
    }

    fn keywords(&mut self) -> Result<bool> {
        if let Some(refused) =
            self.parser.take_any(&["ON DUPLICATE KEY UPDATE", "SQL_CALC_FOUND_ROWS", "INTO OUTFILE"])
        {
            return Err(Error::unsupported(refused));
        }
        // In a query, `engine = …` is a comparison.
        self.defines_table &= !self.parser.0[0].is("SELECT");
        if !self.defines_table {
            return Ok(self.parser.take_any(&["FROM DUAL"]).is_some());
        }
        if self.parser.take("AUTO_INCREMENT =") {
            return Err(Error::unsupported("the table option AUTO_INCREMENT"));
        }
        if self.parser.take("AUTO_INCREMENT") {
            self.out.sql += "GENERATED BY DEFAULT AS IDENTITY";
            return Ok(true);
        }
        // These ask for what every table has.
        Ok(self.depth == 0
            && self
                .parser
                .take_any(&["ENGINE = InnoDB", "DEFAULT CHARSET = utf8mb4", "CHARSET = utf8mb4"])
                .is_some())
    }

    /// Adjacent strings are one.
    fn strings(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        while let [token @ Token { kind: Kind::String, .. }, rest @ ..] = self.parser.0 {
            bytes.extend(token.bytes());
            self.parser.0 = rest;
        }
        bytes
    }

    /// Whether the next value is one of a row, or is assigned or compared.
    fn is_stored(&self) -> bool {
        let before = self.out.sql.trim_end();
        !self.is_definition
            && (before.ends_with('=')
                || before.ends_with("<>")
                || self.has_values && self.depth == 1 && before.ends_with(['(', ',']))
    }

    /// In MySQL a database is a schema, so clients find their tables by `table_schema = DATABASE()`.
    fn is_compared_with_schema(&self) -> bool {
        let Some(left) = self.out.sql.trim_end().strip_suffix('=') else { return false };
        let name =
            left.trim_end_matches([' ', '"']).rsplit(|it: char| !it.is_alphabetic() && it != '_').next();
        ["table_schema", "constraint_schema"]
            .iter()
            .any(|it| name.is_some_and(|name| name.eq_ignore_ascii_case(it)))
    }

    fn bytea(&mut self, bytes: Vec<u8>) {
        match self.is_stored() {
            true => self.constant(&bytea_literal(&bytes), ConstantKind::StoredBytes, bytes),
            false => self.out.sql += &bytea_literal(&bytes),
        }
    }

    fn constant(&mut self, text: &str, kind: ConstantKind, bytes: Vec<u8>) {
        let start = self.out.sql.len();
        self.out.sql += text;
        self.out.constants.extend((!self.is_definition).then_some(Constant {
            place: start..self.out.sql.len(),
            kind,
            bytes,
        }));
    }

    fn parameter(&mut self) -> String {
        self.out.parameter_count += 1;
        format!("${}", self.out.parameter_count)
    }

    /// Clients look such a column up by the text that they wrote.
    fn session_value(&mut self, value: &str, written: &str) -> Result<()> {
        if self.is_definition {
            return Err(Error::unsupported(format!("{written} in a definition")));
        }
        self.out.is_volatile = true;
        self.out.sql += value;
        if self.begins_item && self.parser.0.first().is_none_or(|it| it.is(",") || it.is_any(AFTER_LIST)) {
            self.out.sql += &format!(" AS {}", quote_name(written));
        }
        Ok(())
    }
}
