//! A statement's text with parameters in place of what may be somebody's data, so that it can be kept in a file and still be planned.
//! Every string goes, and every number but a short one that is no operand of a comparison: `LIMIT 10`, `ORDER BY 2`, `numeric(9, 2)`.

use super::lexer::{Kind, Lexer, Token};

/// Digits of a number that may stay.
const DIGIT_COUNT_MAX: usize = 4;
/// Names of types that stand before a string.
const TYPES: [&str; 5] = ["date", "interval", "time", "timestamp", "timestamptz"];

/// The text, whose own parameters are so many. It need not be a statement any more. `None`: it has no tokens.
pub fn generic_text(text: &str, own_count_max: u32) -> Option<String> {
    let slice = |token: Token| &text[token.start..token.end];
    let is_word = |token: Option<Token>, words: &[&str]| {
        token.is_some_and(|it| {
            it.kind == Kind::Word && words.iter().any(|word| slice(it).eq_ignore_ascii_case(word))
        })
    };
    let (mut lexer, mut out) = (Lexer::new(text), String::with_capacity(text.len()));
    let (mut before, mut own_count, mut is_in_list) = (None::<Token>, 0, false);
    let mut param_count = own_count_max;
    loop {
        let token = lexer.next().ok()?;
        let is_compared = before.is_some_and(|it| slice(it).starts_with(['=', '<', '>', '!']))
            || is_word(before, &["between", "and"]);
        let goes = match token.kind {
            Kind::End => return Some(out),
            Kind::String | Kind::EscapeString | Kind::DollarString | Kind::BitString => true,
            Kind::Number => is_compared || is_in_list || slice(token).len() > DIGIT_COUNT_MAX,
            _ => false,
        };
        is_in_list = match token.kind {
            Kind::Punct(b'(') => is_word(before, &["in"]),
            Kind::Number | Kind::Punct(b',') => is_in_list,
            _ => false,
        };
        let ty = before.filter(|_| goes && is_word(before, &TYPES)).map(slice);
        out.truncate(out.len() - ty.map_or(0, str::len));
        if ty.is_none() && before.is_some_and(|it| it.end < token.start) {
            out.push(' ');
        }
        if goes {
            param_count += 1;
            out.push_str(&format!("${param_count}{}", ty.map_or(String::new(), |ty| format!("::{ty}"))));
        } else if slice(token) == "?" && own_count < own_count_max {
            own_count += 1;
            out.push_str(&format!("${own_count}"));
        } else {
            out.push_str(slice(token));
        }
        before = Some(token);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_go_and_the_form_stays() {
        let check = |text, count, expected| assert_eq!(generic_text(text, count).as_deref(), Some(expected));
        check(
            "select a -- secret\n from t where b = 7 and c in (1, 2) and d >= date '2020-01-01' order by 1 limit 10",
            0,
            "select a from t where b = $1 and c in ($2, $3) and d >= $4::date order by 1 limit 10",
        );
        check(
            "select f(4111111111111111, 2) where p = crypt('pw', ?)",
            1,
            "select f($2, 2) where p = crypt($3, $1)",
        );
    }
}
