//! Reading a path.

use super::{Conversion, JsonPath, Method, Operator, Path, Step};
use crate::numeric::Numeric;
use crate::numeric::spelling::{digits_end, plain_decimal, prefixed_integer};
use orrery_base::{Error, Result, SqlState};

/// How deep expressions may stand in one another.
const DEPTH_MAX: usize = 200;
/// Operators and accessors on one way down a path: running, printing and dropping it recurse over them.
const HEIGHT_MAX: usize = 1000;

fn too_deep() -> Error {
    Error::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
}

/// Reads a text. Errors: 22P02 for an empty one, 42601, 54001; 2201B for a bad regular expression, 0A000 for its flag `x`.
pub fn read(text: &str) -> Result<JsonPath> {
    let mut reader =
        Reader { text, tokens: Vec::new(), at: 0, depth: 0, height: 0, in_filter: 0, in_subscript: 0 };
    reader.tokens = tokens(text)?;
    if reader.tokens.len() == 1 {
        let message = format!("invalid input syntax for type jsonpath: \"{text}\"");
        return Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message));
    }
    let strict = reader.accept_word("strict");
    if !strict {
        reader.accept_word("lax");
    }
    let steps = reader.expression(0)?;
    match reader.peek() {
        Token::End => Ok(JsonPath { strict, steps }),
        _ => Err(reader.unexpected()),
    }
}

#[derive(Clone, Debug, PartialEq)]
enum Token {
    /// A name without quotes, which may be a word of the language.
    Word(String),
    String(String),
    /// `$name`
    Variable(String),
    Number(String),
    /// Operators and brackets.
    Mark(&'static str),
    End,
}

const MARKS: [&str; 27] = [
    "&&", "||", "==", "!=", "<>", "<=", ">=", "**", "<", ">", "=", "!", "$", "@", "?", "(", ")", "[", "]",
    "{", "}", ".", ",", "*", "+", "-", "/",
];

fn syntax(what: &str, near: &str) -> Error {
    let message = match near.is_empty() {
        true => format!("{what} at end of jsonpath input"),
        false => format!("{what} at or near \"{near}\" of jsonpath input"),
    };
    Error::new(SqlState::SYNTAX_ERROR, message)
}

fn is_special(c: char) -> bool {
    c.is_ascii_whitespace() || "?%$.[]{}()|&!=<>@#,*:-+/\\\"".contains(c)
}

/// The tokens with the bytes at which they begin; the last is the end.
fn tokens(text: &str) -> Result<Vec<(Token, usize)>> {
    let mut all = Vec::new();
    let mut at = 0;
    while let Some(c) = text[at..].chars().next() {
        let rest = &text[at..];
        let start = at;
        let next = rest.chars().nth(1);
        if c.is_ascii_whitespace() {
            at += 1;
            continue;
        }
        if rest.starts_with("/*") {
            at += rest.find("*/").ok_or_else(|| syntax("unexpected end of comment", ""))? + 2;
            continue;
        }
        let token = if c == '"' {
            Token::String(quoted(text, &mut at)?)
        } else if c == '$' && next == Some('"') {
            at += 1;
            Token::Variable(quoted(text, &mut at)?)
        } else if c == '$' && next.is_some_and(|c| !is_special(c) || c == '\\') {
            at += 1;
            Token::Variable(word(text, &mut at)?)
        } else if c.is_ascii_digit() || c == '.' && next.is_some_and(|c| c.is_ascii_digit()) {
            Token::Number(number(text, &mut at)?)
        } else if c == '%' {
            at += 1;
            Token::Mark("%")
        } else if let Some(mark) = MARKS.iter().find(|mark| rest.starts_with(**mark)) {
            at += mark.len();
            Token::Mark(mark)
        } else if !is_special(c) || c == '\\' {
            Token::Word(word(text, &mut at)?)
        } else {
            return Err(syntax("syntax error", &c.to_string()));
        };
        all.push((token, start));
    }
    all.push((Token::End, text.len()));
    Ok(all)
}

fn word(text: &str, at: &mut usize) -> Result<String> {
    let mut out = String::new();
    while let Some(c) = text[*at..].chars().next() {
        if c == '\\' {
            escape(text, at, &mut out)?;
        } else if is_special(c) {
            break;
        } else {
            out.push(c);
            *at += c.len_utf8();
        }
    }
    Ok(out)
}

fn quoted(text: &str, at: &mut usize) -> Result<String> {
    let mut out = String::new();
    *at += 1;
    loop {
        match text[*at..].chars().next() {
            None => return Err(syntax("unterminated quoted string", "")),
            Some('"') => break,
            Some('\\') => escape(text, at, &mut out)?,
            Some(c) => {
                out.push(c);
                *at += c.len_utf8();
            }
        }
    }
    *at += 1;
    Ok(out)
}

fn escape(text: &str, at: &mut usize, out: &mut String) -> Result<()> {
    let mut rest = text[*at + 1..].chars();
    let Some(c) = rest.next() else { return Err(syntax("unexpected end after backslash", "")) };
    *at += 1 + c.len_utf8();
    let hex = |at: &mut usize, count: usize, message: &str| -> Result<u32> {
        let digits = text.get(*at..*at + count).filter(|it| it.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let digits = digits.ok_or_else(|| syntax(message, &text[*at..]))?;
        *at += count;
        u32::from_str_radix(digits, 16).map_err(|_| syntax(message, digits))
    };
    const UNICODE: &str = "invalid Unicode escape sequence";
    let code = match c {
        'b' => 8,
        'f' => 12,
        'n' => 10,
        'r' => 13,
        't' => 9,
        'v' => 11,
        'x' => hex(at, 2, "invalid hexadecimal character sequence")?,
        'u' if text[*at..].starts_with('{') => {
            let end = text[*at..].find('}').filter(|end| (2..=7).contains(end));
            let end = end.ok_or_else(|| syntax(UNICODE, &text[*at..]))?;
            let digits = &text[*at + 1..*at + end];
            *at += end + 1;
            u32::from_str_radix(digits, 16).map_err(|_| syntax(UNICODE, digits))?
        }
        'u' => {
            let high = hex(at, 4, UNICODE)?;
            let is_pair = (0xd800..0xdc00).contains(&high) && text[*at..].starts_with("\\u");
            if is_pair {
                *at += 2;
                let low = u32::from_str_radix(text.get(*at..*at + 4).unwrap_or(""), 16).unwrap_or(0);
                *at += 4;
                0x1_0000 + ((high - 0xd800) << 10) + low.wrapping_sub(0xdc00)
            } else {
                high
            }
        }
        c => c as u32,
    };
    let bad = |message: &str| Error::new(SqlState::UNTRANSLATABLE_CHARACTER, message.to_owned());
    match char::from_u32(code) {
        Some('\0') => {
            Err(bad("unsupported Unicode escape sequence")
                .with_detail("\\u0000 cannot be converted to text."))
        }
        Some(c) => {
            out.push(c);
            Ok(())
        }
        None => {
            Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type jsonpath")
                .with_detail("Unicode high surrogate must not follow a high surrogate."))
        }
    }
}

/// `1`, `1.5`, `.5`, `1.`, `1e3`. What runs on is an error.
fn number(text: &str, at: &mut usize) -> Result<String> {
    let bytes = text.as_bytes();
    let start = *at;
    let digits = |at: &mut usize| {
        let first = *at;
        *at = digits_end(bytes, first, 10);
        *at > first
    };
    // Unlike in SQL, no underscore may follow the prefix.
    if let Some((_, len)) = prefixed_integer(&bytes[start..])
        && bytes[start + 2] != b'_'
    {
        *at += len;
        return Ok(plain_decimal(&text[start..*at])?.into_owned());
    }
    if bytes[*at] == b'0' {
        *at += 1;
    } else {
        digits(at);
    }
    if bytes.get(*at) == Some(&b'.') {
        *at += 1;
        digits(at);
    }
    if matches!(bytes.get(*at), Some(b'e' | b'E')) {
        *at += 1;
        *at += usize::from(matches!(bytes.get(*at), Some(b'+' | b'-')));
        if !digits(at) {
            return Err(syntax("invalid numeric literal", &text[start..*at]));
        }
    }
    if let Some(c) = text[*at..].chars().next().filter(|c| !is_special(*c) || *c == '\\') {
        return Err(syntax("trailing junk after numeric literal", &text[start..*at + c.len_utf8()]));
    }
    Ok(text[start..*at].trim_end_matches('.').replace('_', ""))
}

struct Reader<'a> {
    text: &'a str,
    tokens: Vec<(Token, usize)>,
    at: usize,
    depth: usize,
    /// Height of what was read so far on this level.
    height: usize,
    /// Filters around, where `@` means something.
    in_filter: usize,
    /// Subscripts around, where `last` does.
    in_subscript: usize,
}

impl Reader<'_> {
    fn peek(&self) -> &Token {
        &self.tokens[self.at.min(self.tokens.len() - 1)].0
    }

    fn take(&mut self) -> Token {
        let token = self.peek().clone();
        self.at += 1;
        token
    }

    fn unexpected(&self) -> Error {
        let place = self.at.min(self.tokens.len() - 1);
        let end = self.tokens.get(place + 1).map_or(self.text.len(), |it| it.1);
        syntax("syntax error", self.text[self.tokens[place].1..end].trim_end())
    }

    fn accept(&mut self, mark: &str) -> bool {
        let is_it = matches!(self.peek(), Token::Mark(it) if *it == mark);
        self.at += usize::from(is_it);
        is_it
    }

    fn expect(&mut self, mark: &str) -> Result<()> {
        if self.accept(mark) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn accept_word(&mut self, word: &str) -> bool {
        let is_it = matches!(self.peek(), Token::Word(it) if it.eq_ignore_ascii_case(word));
        self.at += usize::from(is_it);
        is_it
    }

    /// An operator that binds at least so tightly, taken.
    fn operator(&mut self, least: u8) -> Option<Operator> {
        let found = match self.peek() {
            Token::Mark(mark) => match *mark {
                "||" => Operator::Or,
                "&&" => Operator::And,
                "==" | "=" => Operator::Equal,
                "!=" | "<>" => Operator::NotEqual,
                "<" => Operator::Less,
                "<=" => Operator::LessEqual,
                ">" => Operator::Greater,
                ">=" => Operator::GreaterEqual,
                "+" => Operator::Add,
                "-" => Operator::Subtract,
                "*" => Operator::Multiply,
                "/" => Operator::Divide,
                "%" => Operator::Remainder,
                _ => return None,
            },
            _ => return None,
        };
        if found.spelling().1 < least {
            return None;
        }
        self.at += 1;
        Some(found)
    }

    fn expression(&mut self, least: u8) -> Result<Path> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let beside = std::mem::take(&mut self.height);
        let mut left = self.operand()?;
        loop {
            self.grow()?;
            if least <= 2 && self.accept_word("starts") {
                if !self.accept_word("with") {
                    return Err(self.unexpected());
                }
                let right = match self.take() {
                    Token::String(text) => Step::String(text),
                    Token::Variable(name) => Step::Variable(name),
                    _ => {
                        self.at -= 1;
                        return Err(self.unexpected());
                    }
                };
                left = vec![Step::Binary(Operator::StartsWith, left, vec![right])];
            } else if least <= 2 && self.accept_word("like_regex") {
                left = vec![self.like_regex(left)?];
            } else if let Some(operator) = self.operator(least) {
                let own = operator.spelling().1;
                let right = self.expression(own + 1)?;
                let wants_truth = own < 2;
                if wants_truth && !(is_predicate(&left) && is_predicate(&right))
                    || !wants_truth && (is_bare_predicate(&left) || is_bare_predicate(&right))
                {
                    self.at -= 1;
                    return Err(self.unexpected());
                }
                left = vec![Step::Binary(operator, left, right)];
            } else {
                self.depth -= 1;
                self.height = self.height.max(beside);
                return Ok(left);
            }
        }
    }

    /// Counts one more node on top of what was read.
    fn grow(&mut self) -> Result<()> {
        self.height += 1;
        if self.height > HEIGHT_MAX { Err(too_deep()) } else { Ok(()) }
    }

    fn like_regex(&mut self, input: Path) -> Result<Step> {
        let Token::String(pattern) = self.take() else {
            self.at -= 1;
            return Err(self.unexpected());
        };
        let mut given = String::new();
        if self.accept_word("flag") {
            let Token::String(flags) = self.take() else {
                self.at -= 1;
                return Err(self.unexpected());
            };
            given = flags;
        }
        if let Some(bad) = given.chars().find(|c| !"ismxq".contains(*c)) {
            let detail = format!("Unrecognized flag character \"{bad}\" in LIKE_REGEX predicate.");
            return Err(Error::new(SqlState::SYNTAX_ERROR, "invalid input syntax for type jsonpath")
                .with_detail(detail));
        }
        let flags: String = "ismxq".chars().filter(|c| given.contains(*c)).collect();
        super::regex(&pattern, &flags, false)?;
        Ok(Step::LikeRegex(input, pattern, flags))
    }

    /// A value with its signs and accessors, or a predicate.
    fn operand(&mut self) -> Result<Path> {
        if let Token::Mark(sign @ ("+" | "-")) = *self.peek() {
            self.at += 1;
            let input = self.expression(5)?;
            return Ok(match (sign, input.as_slice()) {
                ("+", [Step::Number(_)]) => input,
                ("-", [Step::Number(number)]) => vec![Step::Number(number.neg())],
                _ => vec![Step::Sign(sign == "-", input)],
            });
        }
        if self.accept("!") {
            let inner = if self.accept_word("exists") {
                vec![self.exists()?]
            } else {
                self.expect("(")?;
                let inner = self.predicate()?;
                self.expect(")")?;
                inner
            };
            return Ok(vec![Step::Not(inner)]);
        }
        let mut path = if self.accept("(") {
            let inner = self.expression(0)?;
            self.expect(")")?;
            if self.accept_word("is") {
                if !self.accept_word("unknown") || !is_predicate(&inner) {
                    return Err(self.unexpected());
                }
                return Ok(vec![Step::IsUnknown(inner)]);
            }
            inner
        } else {
            vec![self.first()?]
        };
        while let Some(step) = self.accessor()? {
            self.grow()?;
            path.push(step);
        }
        Ok(path)
    }

    fn predicate(&mut self) -> Result<Path> {
        let inner = self.expression(0)?;
        if is_predicate(&inner) { Ok(inner) } else { Err(self.unexpected()) }
    }

    fn exists(&mut self) -> Result<Step> {
        self.expect("(")?;
        let inner = self.expression(3)?;
        self.expect(")")?;
        Ok(Step::Exists(inner))
    }

    fn first(&mut self) -> Result<Step> {
        Ok(match self.take() {
            Token::Mark("$") => Step::Root,
            Token::Mark("@") if self.in_filter > 0 => Step::Current,
            Token::Mark("@") => {
                return Err(Error::new(SqlState::SYNTAX_ERROR, "@ is not allowed in root expressions"));
            }
            Token::String(text) => Step::String(text),
            Token::Variable(name) => Step::Variable(name),
            Token::Number(digits) => Step::Number(digits.parse::<Numeric>()?),
            Token::Word(word) => match word.to_ascii_lowercase().as_str() {
                "last" if self.in_subscript > 0 => Step::Last,
                "last" => {
                    return Err(Error::new(
                        SqlState::SYNTAX_ERROR,
                        "LAST is allowed only in array subscripts",
                    ));
                }
                "exists" => return self.exists(),
                _ => match word.as_str() {
                    "null" => Step::Null,
                    "true" => Step::Bool(true),
                    "false" => Step::Bool(false),
                    _ => {
                        self.at -= 1;
                        return Err(self.unexpected());
                    }
                },
            },
            _ => {
                self.at -= 1;
                return Err(self.unexpected());
            }
        })
    }

    fn accessor(&mut self) -> Result<Option<Step>> {
        if self.accept("?") {
            self.expect("(")?;
            self.in_filter += 1;
            let test = self.predicate()?;
            self.in_filter -= 1;
            self.expect(")")?;
            return Ok(Some(Step::Filter(test)));
        }
        if self.accept("[") {
            return self.subscripts().map(Some);
        }
        if !self.accept(".") {
            return Ok(None);
        }
        Ok(Some(match self.take() {
            Token::Mark("*") => Step::AnyKey,
            Token::Mark("**") => self.levels()?,
            // `.[*]` is `[*]`.
            Token::Mark("[") => self.subscripts()?,
            Token::String(name) => Step::Key(name),
            Token::Variable(name) => Step::Key(format!("${name}")),
            Token::Word(word) if matches!(self.peek(), Token::Mark("(")) => {
                let name = word.to_ascii_lowercase();
                if name == "datetime" {
                    self.expect("(")?;
                    let mut template = None;
                    if let Token::String(text) = self.peek().clone() {
                        self.at += 1;
                        template = Some(text);
                    }
                    self.expect(")")?;
                    return Ok(Some(Step::Datetime(template)));
                }
                if let Some(conversion) = Conversion::named(&name) {
                    return self.conversion(conversion).map(Some);
                }
                let Some(method) = Method::named(&name) else { return Err(self.unexpected()) };
                self.expect("(")?;
                self.expect(")")?;
                Step::Method(method)
            }
            Token::Word(word) => Step::Key(word),
            _ => {
                self.at -= 1;
                return Err(self.unexpected());
            }
        }))
    }

    /// The parentheses after the name of a conversion.
    fn conversion(&mut self, conversion: Conversion) -> Result<Step> {
        self.expect("(")?;
        let mut arguments = Vec::new();
        while !self.accept(")") {
            if arguments.len() == conversion.argument_count_max() {
                return Err(self.unexpected());
            }
            if !arguments.is_empty() {
                self.expect(",")?;
            }
            let is_negative = conversion == Conversion::Decimal && !self.accept("+") && self.accept("-");
            let Token::Number(digits) = self.peek() else { return Err(self.unexpected()) };
            let value: i64 = digits.parse().map_err(|_| self.unexpected())?;
            self.at += 1;
            arguments.push(if is_negative { -value } else { value });
        }
        Ok(Step::Convert(conversion, arguments))
    }

    fn subscripts(&mut self) -> Result<Step> {
        if self.accept("*") {
            self.expect("]")?;
            return Ok(Step::AnyElement);
        }
        let mut ranges = Vec::new();
        self.in_subscript += 1;
        loop {
            if ranges.is_empty() && self.accept("*") {
                return Err(self.unexpected());
            }
            let from = self.expression(3)?;
            let to = if self.accept_word("to") { Some(self.expression(3)?) } else { None };
            ranges.push((from, to));
            if !self.accept(",") {
                break;
            }
        }
        self.in_subscript -= 1;
        self.expect("]")?;
        Ok(Step::Elements(ranges))
    }

    fn levels(&mut self) -> Result<Step> {
        if !self.accept("{") {
            return Ok(Step::AnyLevel(Some(0), None));
        }
        let first = self.level()?;
        let last = if self.accept_word("to") { self.level()? } else { first };
        self.expect("}")?;
        Ok(Step::AnyLevel(first, last))
    }

    fn level(&mut self) -> Result<Option<u32>> {
        if self.accept_word("last") {
            return Ok(None);
        }
        match self.take() {
            Token::Number(digits) if digits.parse::<u32>().is_ok() => Ok(digits.parse().ok()),
            _ => {
                self.at -= 1;
                Err(self.unexpected())
            }
        }
    }
}

/// Whether a path gives a truth by its form.
fn is_predicate(path: &Path) -> bool {
    let [step] = path.as_slice() else { return false };
    match step {
        Step::Binary(operator, ..) => operator.spelling().1 <= 2,
        Step::Not(_) | Step::IsUnknown(_) | Step::Exists(_) | Step::LikeRegex(..) => true,
        _ => false,
    }
}

/// A predicate is no operand, not even in parentheses.
fn is_bare_predicate(path: &Path) -> bool {
    is_predicate(path)
}
