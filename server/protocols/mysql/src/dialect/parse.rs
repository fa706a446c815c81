//! Hands the lexer's tokens to `sqlparser`, so that strings and comments end in the same place in both dialects (MYSQL1).

use super::session::Session;
use super::value::Value;
use crate::errors::syntax;
use crate::sql::lexer::{Kind, Token};
use crate::sql::variables::{self, Context};
use orrery_base::{Error, Result, SqlState};
use orrery_types::datum::Datum;
use orrery_types::text::from_utf8;
use sqlparser::ast::{BinaryOperator, CastKind, DataType, Expr, Statement, UnaryOperator};
use sqlparser::dialect::{Dialect, MySqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Span, Token as Lexeme, TokenWithSpan};

/// How deep parentheses and subqueries may be nested.
pub(super) const DEPTH_MAX: usize = 64;
/// A chain such as `a OR b OR …` is a tree as deep as it is long, and the library copies, prints and drops trees by recursion.
const CHAIN_TOKEN_COUNT_MAX: usize = 10_000;
/// The clauses that can follow a select list.
const AFTER_LIST: &[&str] =
    &["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "UNION", "EXCEPT", "INTERSECT", "FOR", "WINDOW"];

/// A statement's tokens, and the values that its placeholders stand for.
pub(super) struct Source<'a> {
    tokens: &'a [Token<'a>],
    /// Those that are not used yet.
    parameters: &'a [Datum],
    constants: Vec<Value>,
    /// One of the constants is a parameter or a variable.
    pub(super) depends_on_session: bool,
}

impl<'a> Source<'a> {
    pub(super) fn new(tokens: &'a [Token<'a>], parameters: &'a [Datum]) -> Self {
        Source { tokens, parameters, constants: Vec::new(), depends_on_session: false }
    }

    pub(super) fn statement(&mut self, cx: &Context<'_>, session: &Session) -> Result<Statement> {
        whole(self.lexemes(self.tokens, cx, session)?, |parser| parser.parse_statement())
    }

    /// `tokens` are a part of the statement.
    pub(super) fn expression(
        &mut self,
        tokens: &[Token<'_>],
        cx: &Context<'_>,
        session: &Session,
    ) -> Result<Expr> {
        whole(self.lexemes(tokens, cx, session)?, |parser| parser.parse_expr())
    }

    pub(super) fn constant(&self, placeholder: &str) -> Result<Value> {
        let index = placeholder.strip_prefix('?').and_then(|digits| digits.parse::<usize>().ok());
        let constant = index.and_then(|index| self.constants.get(index));
        constant.cloned().ok_or_else(|| syntax(format!("syntax error at or near \"{placeholder}\"")))
    }

    /// The items of the select list that follows `select`, as they were written. MySQL names a computed column so.
    pub(super) fn item_texts(&self, select: Span) -> Vec<String> {
        let list = self.tokens.get(select.start.column as usize..).unwrap_or_default();
        let (mut texts, mut text, mut depth) = (Vec::new(), String::new(), 0);
        for token in list.iter().skip_while(|token| token.is_any(&["ALL", "DISTINCT", "SQL_NO_CACHE"])) {
            depth += i32::from(token.is("(")) - i32::from(token.is(")"));
            if depth < 0 || depth == 0 && token.is_any(AFTER_LIST) && !text.ends_with('.') {
                break;
            } else if depth == 0 && token.is(",") {
                texts.push(std::mem::take(&mut text));
            } else if text.len() < 64 {
                let space = if token.is_spaced && !text.is_empty() { " " } else { "" };
                text.extend([space, &String::from_utf8_lossy(&token.text[..token.text.len().min(64)])]);
            }
        }
        texts.push(text);
        texts
    }

    fn lexemes(
        &mut self,
        tokens: &[Token<'_>],
        cx: &Context<'_>,
        session: &Session,
    ) -> Result<Vec<TokenWithSpan>> {
        let (mut lexemes, mut index) = (Vec::with_capacity(tokens.len()), 0);
        while index < tokens.len() {
            let follows_name = index > 0
                && !tokens[index].is_spaced
                && matches!(tokens[index - 1].kind, Kind::Word | Kind::Name);
            let (lexeme, count) = match number(&tokens[index..]).filter(|_| !follows_name) {
                Some((digits, count)) => (Lexeme::Number(digits, false), count),
                None => self.lexeme(&tokens[index..], cx, session)?,
            };
            // The column of a token is its place in the list, counted from 1.
            let place = Location::new(1, index as u64 + 1);
            lexemes.push(TokenWithSpan::new(lexeme, Span::new(place, place)));
            index += count;
        }
        Ok(lexemes)
    }

    /// The first lexeme, and how many tokens it is made of.
    fn lexeme(
        &mut self,
        tokens: &[Token<'_>],
        cx: &Context<'_>,
        session: &Session,
    ) -> Result<(Lexeme, usize)> {
        let first = &tokens[0];
        let constant = match (first.kind, tokens) {
            (Kind::String, _) => {
                let (bytes, count) = strings(tokens);
                return Ok(match from_utf8(&bytes) {
                    Ok(text) => (Lexeme::SingleQuotedString(text.to_owned()), count),
                    Err(_) => (self.placeholder(Value::bytes(&bytes)), count),
                });
            }
            (Kind::Word, [_, next @ Token { kind: Kind::String | Kind::Hex, .. }, ..])
                if first.is("_binary") =>
            {
                let (bytes, count) =
                    if next.kind == Kind::Hex { (next.hex_bytes()?, 1) } else { strings(&tokens[1..]) };
                return Ok((self.placeholder(Value::bytes(&bytes)), 1 + count));
            }
            (Kind::Word, [_, Token { kind: Kind::String, is_spaced, .. }, ..])
                if first.is_any(&["_utf8", "_utf8mb3", "_utf8mb4"]) || first.is("N") && !is_spaced =>
            {
                let (bytes, count) = strings(&tokens[1..]);
                return Ok((Lexeme::SingleQuotedString(from_utf8(&bytes)?.to_owned()), 1 + count));
            }
            // These two say the same as FOR SHARE.
            (Kind::Word, [_, within, share, ..])
                if first.is("LOCK") && within.is("IN") && share.is("SHARE") =>
            {
                return Ok((Lexeme::make_keyword("FOR"), 2));
            }
            (Kind::Word, [_, mode]) if first.is("SHARE") && mode.is("MODE") => {
                return Ok((Lexeme::make_keyword("SHARE"), 2));
            }
            (Kind::Word | Kind::Number, _) => return Ok((Lexeme::make_word(&first.value()?, None), 1)),
            (Kind::Name, _) => return Ok((Lexeme::make_word(&first.value()?, Some('`')), 1)),
            (Kind::Hex, _) => return Ok((self.placeholder(Value::bytes(&first.hex_bytes()?)), 1)),
            (Kind::Bits, _) => return Err(super::refusal("a constant of bits")),
            (Kind::DollarString, _) => return Err(syntax("syntax error at or near \"$\"")),
            (Kind::Variable, _) => {
                let (name, _) = variables::unscoped(&first.value()?);
                let value = variables::value(&name, cx)?;
                value.parse().map_or_else(|_| Value::text(&value), Value::integer)
            }
            (Kind::UserVariable, _) => session.user_variable(&user_variable_name(first)?),
            (Kind::Symbol, _) if first.is("?") => {
                let parameter = self.parameters.split_off_first();
                Value::of_parameter(
                    parameter.ok_or_else(|| syntax("only a prepared statement can have parameters"))?,
                )?
            }
            (Kind::Symbol, _) => return operator(tokens),
        };
        self.depends_on_session = true;
        Ok((self.placeholder(constant), 1))
    }

    fn placeholder(&mut self, constant: Value) -> Lexeme {
        self.constants.push(constant);
        Lexeme::Placeholder(format!("?{}", self.constants.len() - 1))
    }
}

/// The name of a [`Kind::UserVariable`], without its `@` and its quotes.
pub(super) fn user_variable_name(token: &Token<'_>) -> Result<String> {
    let kind = if matches!(token.text[1], b'`' | b'\'' | b'"') { Kind::Name } else { Kind::Word };
    Ok(Token { kind, text: &token.text[1..], ..*token }.value()?.to_lowercase())
}

/// Parses all of `lexemes`.
fn whole<T>(lexemes: Vec<TokenWithSpan>, parse: impl FnOnce(&mut Parser<'_>) -> Parsed<T>) -> Result<T> {
    let mut parser =
        Parser::new(&Grammar).with_recursion_limit(DEPTH_MAX).with_tokens_with_locations(lexemes);
    let parsed = parse(&mut parser).and_then(|parsed| parser.expect_token(&Lexeme::EOF).map(|_| parsed));
    parsed.map_err(|error| match error {
        ParserError::RecursionLimitExceeded => too_deep(),
        ParserError::ParserError(message) | ParserError::TokenizerError(message) => {
            syntax(format!("syntax error: {}", message.replace("Line: 1, Column:", "token")))
        }
    })
}

pub(super) fn too_deep() -> Error {
    Error::new(
        SqlState::STATEMENT_TOO_COMPLEX,
        "the statement is nested too deeply, or chains too many operators",
    )
}

/// What is between a pair of parentheses, as far as it is read.
#[derive(Default)]
struct Group {
    /// The tokens since the last comma, and the height of the tallest group among them.
    length: usize,
    inner_height: usize,
    /// That of the tallest part before the last comma.
    height: usize,
    /// A comma does not end a chain of these.
    set_operation_count: usize,
}

impl Group {
    fn part_height(&self) -> usize {
        self.height.max(self.length + self.inner_height)
    }
}

/// An upper bound for the height of the statement's tree, found before that is built. Errors: 54001.
pub(super) fn height(tokens: &[Token<'_>]) -> Result<usize> {
    let (mut outer, mut group) = (Vec::new(), Group::default());
    let close = |outer: &mut Vec<Group>, group: &mut Group| {
        if let Some(mut parent) = outer.pop() {
            parent.inner_height = parent.inner_height.max(group.part_height() + group.set_operation_count);
            *group = parent;
        }
    };
    for token in tokens {
        group.length += 1;
        match token.text {
            b"(" if outer.len() == DEPTH_MAX => return Err(too_deep()),
            b"(" => outer.push(std::mem::take(&mut group)),
            b")" => close(&mut outer, &mut group),
            b"," => (group.height, group.length, group.inner_height) = (group.part_height(), 0, 0),
            _ => group.set_operation_count += usize::from(token.is_any(&["UNION", "EXCEPT", "INTERSECT"])),
        }
    }
    while !outer.is_empty() {
        close(&mut outer, &mut group);
    }
    Some(group.part_height() + group.set_operation_count)
        .filter(|height| *height <= CHAIN_TOKEN_COUNT_MAX)
        .ok_or_else(too_deep)
}

/// Adjacent strings are one. Returns its bytes and the count of its tokens.
fn strings(tokens: &[Token<'_>]) -> (Vec<u8>, usize) {
    let count = tokens.iter().take_while(|token| token.kind == Kind::String).count();
    (tokens[..count].iter().flat_map(Token::bytes).collect(), count)
}

/// The number that `tokens` begin with, and the count of its tokens: the lexer splits `.5` and `1e-5`.
fn number(tokens: &[Token<'_>]) -> Option<(String, usize)> {
    let is_digits =
        |index: usize| tokens.get(index).is_some_and(|token| token.kind == Kind::Number && !token.is_spaced);
    let mut count = match tokens[0].kind {
        Kind::Number => 1,
        Kind::Symbol if tokens[0].is(".") && is_digits(1) => 2,
        _ => return None,
    };
    if matches!(tokens[count - 1].text.last(), Some(b'e' | b'E'))
        && tokens.get(count).is_some_and(|sign| sign.is_any(&["+", "-"]) && !sign.is_spaced)
        && is_digits(count + 1)
    {
        count += 2;
    }
    let digits =
        String::from_utf8(tokens[..count].iter().flat_map(|token| token.text).copied().collect()).ok()?;
    digits.parse::<f64>().is_ok().then_some((digits, count))
}

/// The longest operator that `tokens` begin with, and its length.
fn operator(tokens: &[Token<'_>]) -> Result<(Lexeme, usize)> {
    let joined =
        tokens[1..].iter().take(2).take_while(|token| token.kind == Kind::Symbol && !token.is_spaced);
    let symbols = Vec::from_iter(tokens[..1].iter().chain(joined).map(|token| token.text[0]));
    Ok(match symbols.as_slice() {
        b"<=>" => (Lexeme::Spaceship, 3),
        b"->>" => (Lexeme::LongArrow, 3),
        [b'-', b'>', ..] => (Lexeme::Arrow, 2),
        [b'<', b'=', ..] => (Lexeme::LtEq, 2),
        [b'>', b'=', ..] => (Lexeme::GtEq, 2),
        [b'<', b'>', ..] | [b'!', b'=', ..] => (Lexeme::Neq, 2),
        [b'<', b'<', ..] => (Lexeme::ShiftLeft, 2),
        [b'>', b'>', ..] => (Lexeme::ShiftRight, 2),
        [b'|', b'|', ..] => (Lexeme::make_keyword("OR"), 2),
        [b'&', b'&', ..] => (Lexeme::make_keyword("AND"), 2),
        [b':', b'=', ..] => return Err(super::refusal("the operator :=")),
        _ => (symbol(symbols[0])?, 1),
    })
}

fn symbol(byte: u8) -> Result<Lexeme> {
    Ok(match byte {
        b'(' => Lexeme::LParen,
        b')' => Lexeme::RParen,
        b',' => Lexeme::Comma,
        b'.' => Lexeme::Period,
        b'=' => Lexeme::Eq,
        b'<' => Lexeme::Lt,
        b'>' => Lexeme::Gt,
        b'+' => Lexeme::Plus,
        b'-' => Lexeme::Minus,
        b'*' => Lexeme::Mul,
        b'/' => Lexeme::Div,
        b'%' => Lexeme::Mod,
        b'&' => Lexeme::Ampersand,
        b'|' => Lexeme::Pipe,
        b'^' => Lexeme::Caret,
        b'~' => Lexeme::Tilde,
        b'!' => Lexeme::ExclamationMark,
        b'@' => Lexeme::AtSign,
        other => return Err(syntax(format!("syntax error at or near \"{}\"", other.escape_ascii()))),
    })
}

type Parsed<T> = std::result::Result<T, ParserError>;

/// The library's dialect for MySQL, but with MySQL's precedence of operators: it has PostgreSQL's.
#[derive(Debug)]
struct Grammar;

/// The precedences, from the loosest to the tightest.
#[derive(Clone, Copy)]
enum Level {
    Or = 1,
    Xor,
    And,
    Not,
    Comparison,
    Predicate,
    BitOr,
    BitAnd,
    Shift,
    Sum,
    Product,
    BitXor,
    Prefix,
    Path,
}

macro_rules! as_in_mysql {
    ($($method:ident),+) => { $(fn $method(&self) -> bool { MySqlDialect {}.$method() })+ };
}

impl Dialect for Grammar {
    as_in_mysql!(
        require_interval_qualifier,
        supports_alter_column_position,
        supports_bitwise_shift_operators,
        supports_constraint_keyword_without_name,
        supports_create_table_select,
        supports_cross_join_constraint,
        supports_data_type_signed_suffix,
        supports_data_type_zerofill_suffix,
        supports_group_by_with_modifier,
        supports_insert_set,
        supports_key_column_option,
        supports_limit_comma,
        supports_match_against,
        supports_select_modifiers,
        supports_singular_value_keyword,
        supports_table_hints,
        supports_table_partitions,
        supports_update_order_by,
        supports_user_host_grantee
    );

    fn dialect(&self) -> std::any::TypeId {
        MySqlDialect {}.dialect()
    }

    fn is_identifier_start(&self, character: char) -> bool {
        MySqlDialect {}.is_identifier_start(character)
    }

    fn is_identifier_part(&self, character: char) -> bool {
        MySqlDialect {}.is_identifier_part(character)
    }

    fn is_table_factor_alias(&self, is_explicit: bool, keyword: &Keyword, parser: &mut Parser<'_>) -> bool {
        MySqlDialect {}.is_table_factor_alias(is_explicit, keyword, parser)
    }

    fn is_column_alias(&self, keyword: &Keyword, parser: &mut Parser<'_>) -> bool {
        // ON DUPLICATE KEY may follow the list of a SELECT without FROM.
        *keyword != Keyword::ON && MySqlDialect {}.is_column_alias(keyword, parser)
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        (match precedence {
            Precedence::Or => Level::Or,
            Precedence::Xor => Level::Xor,
            Precedence::And => Level::And,
            Precedence::UnaryNot => Level::Not,
            Precedence::Eq | Precedence::Is => Level::Comparison,
            Precedence::Between | Precedence::Like => Level::Predicate,
            Precedence::Pipe => Level::BitOr,
            Precedence::Ampersand => Level::BitAnd,
            Precedence::PlusMinus => Level::Sum,
            Precedence::MulDivModOp => Level::Product,
            Precedence::Caret => Level::BitXor,
            _ => Level::Path,
        }) as u8
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Parsed<u8>> {
        match &parser.peek_token_ref().token {
            Lexeme::ShiftLeft | Lexeme::ShiftRight => Some(Ok(Level::Shift as u8)),
            Lexeme::Word(word) if word.keyword == Keyword::MOD => Some(Ok(Level::Product as u8)),
            _ => None,
        }
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Parsed<Expr>> {
        let operator = match &parser.peek_token_ref().token {
            Lexeme::Minus => Some(UnaryOperator::Minus),
            Lexeme::Plus => Some(UnaryOperator::Plus),
            Lexeme::Tilde => Some(UnaryOperator::BitwiseNot),
            Lexeme::ExclamationMark => Some(UnaryOperator::Not),
            Lexeme::Word(word) if word.keyword == Keyword::BINARY => None,
            _ => return None,
        };
        parser.advance_token();
        Some(parser.parse_subexpr(Level::Prefix as u8).map(Box::new).map(|expr| match operator {
            Some(op) => Expr::UnaryOp { op, expr },
            None => {
                Expr::Cast { kind: CastKind::Cast, expr, data_type: DataType::Binary(None), format: None }
            }
        }))
    }

    fn parse_infix(&self, parser: &mut Parser<'_>, left: &Expr, precedence: u8) -> Option<Parsed<Expr>> {
        let op = match parser.parse_one_of_keywords(&[Keyword::DIV, Keyword::MOD])? {
            Keyword::DIV => BinaryOperator::MyIntegerDivide,
            _ => BinaryOperator::Modulo,
        };
        let right = parser.parse_subexpr(precedence);
        Some(right.map(|right| Expr::BinaryOp { left: Box::new(left.clone()), op, right: Box::new(right) }))
    }
}
