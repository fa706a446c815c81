//! The shell's variables, as psql has them: `\set name value`, then `:name`, `:'name'` (as a string) and `:"name"` (as a name) in
//! statements; and the conditions of `\if`.
//!
//! A name that is not set is left as it stands, so `a[1:n]` and `::type` mean what they mean.

use std::collections::BTreeMap;

use crate::error::{Result, ShellError};
use crate::split::outside_quotes;

/// What was set.
#[derive(Clone, Debug, Default)]
pub struct Variables(BTreeMap<String, String>);

impl Variables {
    /// Sets one.
    pub fn set(&mut self, name: &str, value: &str) {
        self.0.insert(name.to_string(), value.to_string());
    }

    /// Forgets one.
    pub fn unset(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// All, a line each.
    pub fn list(&self) -> String {
        self.0.iter().map(|(name, value)| format!("{name} = '{value}'\n")).collect()
    }

    /// The text with the variables' values in it.
    pub fn fill_in(&self, text: &str) -> String {
        if self.0.is_empty() || !text.contains(':') {
            return text.to_string();
        }
        let (mut filled, mut from) = (String::with_capacity(text.len()), 0);
        for at in outside_quotes(text) {
            let is_begun = text.as_bytes()[at] == b':' && !text[..at].ends_with(':');
            if at < from || !is_begun {
                continue;
            }
            if let Some((value, length)) = self.value_at(&text[at + 1..]) {
                filled.push_str(&text[from..at]);
                filled.push_str(&value);
                from = at + 1 + length;
            }
        }
        filled + &text[from..]
    }

    /// The value that the text after a colon names, and how long that is.
    fn value_at(&self, rest: &str) -> Option<(String, usize)> {
        let quote = rest.chars().next().filter(|c| matches!(c, '\'' | '"'));
        let start = usize::from(quote.is_some());
        let length = rest[start..].find(|c: char| !is_name(c)).unwrap_or(rest.len() - start);
        let value = self.0.get(&rest[start..start + length])?;
        match quote {
            None => Some((value.clone(), length)),
            Some(quote) if rest[start + length..].starts_with(quote) => {
                let doubled = value.replace(quote, &format!("{quote}{quote}"));
                Some((format!("{quote}{doubled}{quote}"), length + 2))
            }
            Some(_) => None,
        }
    }
}

fn is_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Whether this means yes to `\if` and the like.
///
/// # Errors
/// It means nothing.
pub fn is_true(text: &str) -> Result<bool> {
    let word = text.to_ascii_lowercase();
    match word.as_str() {
        "1" | "on" => Ok(true),
        "0" | "off" => Ok(false),
        "" => Err(ShellError::Usage("neither true nor false: nothing is given".into())),
        word if "true".starts_with(word) || "yes".starts_with(word) => Ok(true),
        word if "false".starts_with(word) || "no".starts_with(word) => Ok(false),
        _ => Err(ShellError::Usage(format!("\"{text}\" is neither true nor false"))),
    }
}

/// The branches that are open, innermost last.
#[derive(Clone, Debug, Default)]
pub struct Branches(Vec<Branch>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Branch {
    /// Its statements run.
    Taken,
    /// One may still be taken.
    Open,
    /// One was, or none can be.
    Done,
}

impl Branches {
    /// Whether what comes now runs.
    pub fn is_taken(&self) -> bool {
        self.0.iter().all(|branch| *branch == Branch::Taken)
    }

    /// `\if`; `is_true` is asked only where it counts.
    ///
    /// # Errors
    /// The condition's; nothing of the branch runs then.
    pub fn begin(&mut self, is_true: impl FnOnce() -> Result<bool>) -> Result<()> {
        if !self.is_taken() {
            self.0.push(Branch::Done);
            return Ok(());
        }
        self.0.push(Branch::Done);
        let branch = if is_true()? { Branch::Taken } else { Branch::Open };
        self.0.pop();
        self.0.push(branch);
        Ok(())
    }

    /// `\elif`, and `\else`, which is always true.
    ///
    /// # Errors
    /// There is no `\if`; the condition's.
    pub fn go_on(&mut self, is_true: impl FnOnce() -> Result<bool>) -> Result<()> {
        let last = self.0.last_mut().ok_or_else(|| ShellError::Usage("no \\if is open".into()))?;
        let was_open = *last == Branch::Open;
        *last = Branch::Done;
        if was_open {
            *last = if is_true()? { Branch::Taken } else { Branch::Open };
        }
        Ok(())
    }

    /// `\endif`
    ///
    /// # Errors
    /// There is no `\if`.
    pub fn end(&mut self) -> Result<()> {
        self.0.pop().map(drop).ok_or_else(|| ShellError::Usage("no \\if is open".into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stand_where_they_are_named() {
        let mut variables = Variables::default();
        for (name, value) in [("n", "5"), ("who", "O'Neill"), ("t", "my \"table\"")] {
            variables.set(name, value);
        }
        for (text, expected) in [
            ("select :n, :n::text, a[1:2], x::n", "select 5, 5::text, a[1:2], x::n"),
            ("select ':n', $$:n$$ -- :n", "select ':n', $$:n$$ -- :n"),
            ("select :'who' from :\"t\"", "select 'O''Neill' from \"my \"\"table\"\"\""),
            ("select :unknown, :'unknown'", "select :unknown, :'unknown'"),
            ("é:n", "é5"),
        ] {
            assert_eq!(variables.fill_in(text), expected);
        }
    }

    #[test]
    fn one_branch_is_taken() {
        let mut branches = Branches::default();
        let mut taken = Vec::new();
        branches.begin(|| is_true("off")).unwrap();
        taken.push(branches.is_taken());
        branches.begin(|| panic!("nobody asks")).unwrap();
        branches.go_on(|| Ok(true)).unwrap();
        taken.push(branches.is_taken());
        branches.end().unwrap();
        branches.go_on(|| is_true("t")).unwrap();
        taken.push(branches.is_taken());
        branches.go_on(|| Ok(true)).unwrap();
        taken.push(branches.is_taken());
        branches.end().unwrap();
        taken.push(branches.is_taken());
        assert_eq!(taken, [false, false, true, false, true]);
        assert!(branches.end().is_err() && branches.begin(|| is_true("perhaps")).is_err());
        assert!(!branches.is_taken());
    }
}
