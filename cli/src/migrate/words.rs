//! Reads as much of `pg_dump`'s statements as a migration needs. It relies on that program's style: outside quotes only key words
//! are in capitals, and every relation is named with its schema.

use crate::split::outside_quotes;

/// Splits at the separators that are outside quotes, and leaves out empty parts.
pub fn split<'a>(text: &'a str, separators: &[u8]) -> Vec<&'a str> {
    let ends = outside_quotes(text).filter(|at| separators.contains(&text.as_bytes()[*at]));
    let mut start = 0;
    let parts = ends.chain([text.len()]).map(|end| &text[std::mem::replace(&mut start, end + 1)..end]);
    parts.filter(|part| !part.is_empty()).collect()
}

pub fn words(sql: &str) -> Vec<&str> {
    split(sql, b" \t\n(),")
}

/// The name that an identifier stands for.
pub fn unquoted(identifier: &str) -> String {
    match identifier.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(quoted) => quoted.replace("\"\"", "\""),
        None => identifier.to_ascii_lowercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_keep_a_word_together() {
        assert_eq!(words("ON s.\"a \"\"(é\" (x,\n 'y z')"), ["ON", "s.\"a \"\"(é\"", "x", "'y z'"]);
        assert_eq!(
            Vec::from_iter(split("Sales.\"A.\"\"b\"", b".").into_iter().map(unquoted)),
            ["sales", "A.\"b"]
        );
    }
}
