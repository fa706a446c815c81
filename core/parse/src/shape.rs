//! A statement's text without its plain literals: the same for all texts that a program makes by writing values into one. What is taken
//! out could as well be a parameter; every other literal stays.
//!
//! A literal is plain when it is a whole operand: of a comparison, of an assignment, or of a row after VALUES. So a number after
//! LIMIT, ORDER BY or GROUP BY, the text of `date '…'`, a part of a computation: all that may mean more than its value is not.

use super::lexer::{Kind, Lexer, Token};
use super::literal;
use orrery_types::datum::Datum;

/// Longer texts are rarely seen again.
const TEXT_BYTES_MAX: usize = 4 << 10;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shape {
    /// The text; for each literal there is a NUL and a letter for its type.
    pub text: String,
    /// The literals in order.
    pub literals: Vec<Plain>,
}

/// A literal that was taken out.
#[derive(Clone, Debug, PartialEq)]
pub struct Plain {
    /// Its value; a text may still become something else.
    pub value: Datum,
    /// Where it stood in the text, in characters from 1.
    pub at: u32,
    /// How many characters it had.
    pub char_count: u32,
}

/// What an operand that begins here would be.
#[derive(Clone, Copy)]
enum Place {
    /// Part of something else.
    Inner,
    /// Perhaps a whole operand.
    Operand,
    /// The same, after a sign.
    Signed(Token),
}

/// The shape of a SELECT, INSERT, UPDATE or DELETE without parameters; `None` when there is nothing to take out.
pub fn shape(text: &str) -> Option<Shape> {
    if text.len() > TEXT_BYTES_MAX || text.contains('\0') {
        return None;
    }
    let mut lexer = Lexer::new(text);
    let first = lexer.next().ok()?;
    let is_insert = is_word(text, first, &["insert"]);
    if !is_insert && !is_word(text, first, &["select", "update", "delete"]) {
        return None;
    }
    let mut shape = Shape { text: String::with_capacity(text.len()), literals: Vec::new() };
    let (mut copied, mut place, mut literal) = (0, Place::Inner, None);
    // How deep in parentheses after VALUES.
    let mut values: Option<u32> = None;
    loop {
        let token = lexer.next().ok()?;
        if let Some((start, token)) = literal.take().filter(|_| ends_operand(text, token)) {
            shape.take(text, &mut copied, start, token)?;
        }
        let is_next_in_row =
            |depth: Option<u32>| if depth == Some(1) { Place::Operand } else { Place::Inner };
        let before = std::mem::replace(&mut place, Place::Inner);
        match token.kind {
            Kind::End => break,
            Kind::Param => return None,
            Kind::Punct(b';') => match lexer.next().ok()?.kind {
                Kind::End => break,
                _ => return None,
            },
            Kind::Punct(b'(') => {
                values = values.map(|depth| depth + 1);
                place = is_next_in_row(values);
            }
            Kind::Punct(b')') => values = values.and_then(|depth| depth.checked_sub(1)),
            Kind::Punct(b',') => place = is_next_in_row(values),
            Kind::Operator => {
                let slice = &text[token.start..token.end];
                place = match (slice, before) {
                    ("=" | "<" | ">" | "<=" | ">=" | "<>" | "!=", _) => Place::Operand,
                    ("-", Place::Operand) => Place::Signed(token),
                    _ => Place::Inner,
                };
            }
            Kind::Word if values == Some(0) => values = None,
            Kind::Word if is_insert && values.is_none() && is_word(text, token, &["values"]) => {
                values = Some(0)
            }
            Kind::Number | Kind::String => {
                literal = match before {
                    Place::Operand => Some((token, token)),
                    Place::Signed(sign) if token.kind == Kind::Number => Some((sign, token)),
                    _ => None,
                };
            }
            _ => {}
        }
    }
    shape.text.push_str(&text[copied..]);
    (!shape.literals.is_empty()).then_some(shape)
}

fn is_word(text: &str, token: Token, words: &[&str]) -> bool {
    token.kind == Kind::Word && words.iter().any(|it| text[token.start..token.end].eq_ignore_ascii_case(it))
}

/// Whether an operand ends before this token.
fn ends_operand(text: &str, token: Token) -> bool {
    const WORDS: [&str; 10] =
        ["and", "or", "where", "order", "group", "limit", "offset", "fetch", "returning", "for"];
    matches!(token.kind, Kind::End | Kind::Punct(b')' | b',' | b';')) || is_word(text, token, &WORDS)
}

impl Shape {
    /// Takes out the literal that ends with `token`; `start` is its sign or itself.
    fn take(&mut self, text: &str, copied: &mut usize, start: Token, token: Token) -> Option<()> {
        let slice = &text[token.start..token.end];
        let (value, letter) = match token.kind {
            Kind::String => (Datum::Text(literal::string(text, token).ok()?.into()), 't'),
            _ => number(slice, start.start < token.start)?,
        };
        self.text.push_str(&text[*copied..start.start]);
        self.text.push('\0');
        self.text.push(letter);
        *copied = token.end;
        let char_count = token.at - start.at + slice.chars().count() as u32;
        self.literals.push(Plain { value, at: start.at, char_count });
        Some(())
    }

    /// The text with a parameter for each literal.
    pub fn with_params(&self) -> String {
        let mut parts = self.text.split('\0');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for (index, part) in parts.enumerate() {
            text.push_str(&format!("${}", index + 1));
            text.push_str(&part[1..]);
        }
        text
    }
}

/// A number as the binder types it.
fn number(digits: &str, is_negative: bool) -> Option<(Datum, char)> {
    let signed = |text: &str| if is_negative { format!("-{text}") } else { text.to_owned() };
    if digits.bytes().all(|byte| byte.is_ascii_digit()) {
        let value: i64 = digits.parse().ok()?;
        let value = if is_negative { -value } else { value };
        return Some(match i32::try_from(value) {
            Ok(value) => (Datum::Int4(value), 'i'),
            Err(_) => (Datum::Int8(value), 'l'),
        });
    }
    signed(digits).parse().ok().map(|value| (Datum::Numeric(value), 'n'))
}

/// A position in the text with parameters, as one in the text that had these literals (each with its place and length).
pub fn place_with_literals(position: u32, literals: &[(u32, u32)]) -> u32 {
    let mut shift = 0i64;
    for (index, &(at, char_count)) in literals.iter().enumerate() {
        if i64::from(position) <= i64::from(at) - shift {
            break;
        }
        let width = 2 + (index + 1).ilog10();
        shift += i64::from(char_count) - i64::from(width);
    }
    (i64::from(position) + shift).max(1) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, with_params: &str) {
        let found = shape(text);
        assert_eq!(found.as_ref().map_or_else(|| text.to_owned(), Shape::with_params), with_params);
        let literals = found.map_or_else(Vec::new, |it| it.literals);
        let places: Vec<(u32, u32)> = literals.iter().map(|it| (it.at, it.char_count)).collect();
        // Each word of the text with parameters is found again where it was.
        for (at, _) in with_params.match_indices("from") {
            let place = place_with_literals(at as u32 + 1, &places) as usize;
            assert_eq!(&text[place - 1..place + 3], "from");
        }
    }

    #[test]
    fn plain_literals_are_taken_out() {
        check("select a from t where id = 17", "select a from t where id = $1");
        check("SELECT a FROM t WHERE x = 'it''s' AND y > -2.5;", "SELECT a FROM t WHERE x = $1 AND y > $2;");
        check(
            "insert into t (a) values (1, 'x'), (-2, null)",
            "insert into t (a) values ($1, $2), ($3, null)",
        );
        check("update t set a = 5, b = 'y' where id=3", "update t set a = $1, b = $2 where id=$3");
        check("delete from t where id = 1 returning id", "delete from t where id = $1 returning id");
        check(
            "select 1000 = 12345678 and a from b where c = 'abcdefgh' and d from e",
            "select 1000 = $1 and a from b where c = $2 and d from e",
        );
    }

    #[test]
    fn other_literals_stay() {
        for text in [
            "select 1, 'a' from t order by 1 limit 5",
            "select a from t where b = 1 + c",
            "select a from t where b = 5::text",
            "select a from t where d = date '2020-01-01' group by 2",
            "select a from t where b in (1, 2) and c between 1 and 2",
            "select a from t where id = $1 and b = 2",
            "select a from t where id = 1; select 2",
            "insert into t select 1, 2",
            "insert into t values (f(1), (2))",
            "create table t (a integer check (a = 5))",
            "set x = 5",
        ] {
            check(text, text);
        }
    }

    #[test]
    fn values_have_the_types_of_literals() {
        let found = shape("select a from t where a = 1 and a = 3000000000 and a = 1.50 and a = '7'").unwrap();
        let values: Vec<Datum> = found.literals.into_iter().map(|it| it.value).collect();
        let numeric = Datum::Numeric("1.50".parse().unwrap());
        assert_eq!(values, [Datum::Int4(1), Datum::Int8(3_000_000_000), numeric, Datum::Text("7".into())]);
        assert_eq!(found.text.matches('\0').count(), 4);
    }
}
