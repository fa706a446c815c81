//! `ts_headline`: an excerpt of a document with the query's words marked.

mod excerpts;
mod options;

pub use options::Options;

use crate::matching::Occurrence;
use crate::parser::{self, Kind};
use crate::{Configuration, Lexized};
use orrery_base::{Governor, Result};
use orrery_types::text_backed::tsquery::{Node, Term};
use orrery_types::text_backed::tsvector::{LEXEME_BYTES_MAX, Position};
use std::borrow::Cow;

/// Errors: 53200, 57014.
pub fn headline(
    configuration: &Configuration,
    text: &str,
    query: Option<&Node>,
    options: &Options,
    governor: &Governor,
) -> Result<String> {
    let tokens = read_tokens(configuration, text, query, governor)?;
    let shown = excerpts::Chooser { tokens: &tokens, query, options, governor }.choose()?;
    let (mut out, mut last_end) = (String::new(), None);
    for range in shown {
        if last_end.is_some_and(|end| end < range.start) {
            out.push_str(&options.delimiter);
        }
        let start = range.start.max(last_end.unwrap_or(0));
        last_end = last_end.max(Some(range.end));
        for token in tokens.get(start..range.end).unwrap_or_default() {
            match token.kind {
                kind if kind.has_pieces() || token.is_repeat => {}
                Kind::Tag if !options.shows_all => out.push(' '),
                _ if token.hit.is_some() => out.extend([&options.start, token.text, &options.stop]),
                _ => out.push_str(token.text),
            }
            governor.check_growing(out.len())?;
        }
    }
    Ok(out)
}

struct Token<'a> {
    kind: Kind,
    text: &'a str,
    position: u16,
    /// Its lexeme, if the query has it.
    hit: Option<Cow<'a, str>>,
    /// A word counts towards an excerpt's length once for each term that it matches.
    is_repeat: bool,
}

impl Occurrence for Token<'_> {
    fn is(&self, term: &Term) -> bool {
        self.hit.as_ref().is_some_and(|it| term.matches(it))
    }

    fn position(&self) -> u16 {
        self.position
    }
}

fn read_tokens<'a>(
    configuration: &Configuration,
    text: &'a str,
    query: Option<&Node>,
    governor: &Governor,
) -> Result<Vec<Token<'a>>> {
    let terms: Vec<&Term> = query.iter().flat_map(|it| it.terms()).collect();
    let (mut tokens, mut count) = (Vec::new(), 0);
    parser::tokens(text, governor, &mut |kind, text| {
        let answer = configuration.lexize(kind, text);
        count += usize::from(!matches!(answer, Lexized::Unknown));
        let token =
            |hit, is_repeat| Token { kind, text, position: Position::new(count, 0).at, hit, is_repeat };
        let before = tokens.len();
        if let Lexized::Lexeme(lexeme) = answer {
            let hits = terms.iter().filter(|it| it.matches(&lexeme)).count();
            tokens.extend((0..hits).map(|place| token(Some(lexeme.clone()), place > 0)));
        }
        if tokens.len() == before && text.len() <= LEXEME_BYTES_MAX {
            tokens.push(token(None, false));
        }
        governor.spend(terms.len())?;
        governor.check_growing(size_of_val(&tokens[..]))
    })?;
    Ok(tokens)
}
