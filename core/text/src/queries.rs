//! Makes a `tsquery` from what a user typed.

use crate::Configuration;
use orrery_base::{Governor, Result};
use orrery_types::text_backed::tsquery::{self, DELIMITERS, Node, Operator, Part, Term};
use orrery_types::text_backed::tsvector::Position;

/// How the text is read.
#[derive(Clone, Copy)]
pub enum Syntax {
    /// `to_tsquery`
    Operators,
    /// `plainto_tsquery`
    Plain,
    /// `phraseto_tsquery`
    Phrase,
    /// `websearch_to_tsquery`
    Web,
}

/// Errors: 42601 (only of [`Syntax::Operators`]), 54000, 54001, 57014.
pub fn to_tsquery(
    configuration: &Configuration,
    text: &str,
    syntax: Syntax,
    governor: &Governor,
) -> Result<Part> {
    let words = |text: &str, marks: &Term| {
        let (mut all, mut last) = (Part::default(), None);
        configuration.lexemes(text, governor, &mut |lexeme, number| {
            let at = Position::new(number, 0).at;
            let operator = match (syntax, last.replace(at)) {
                (Syntax::Plain, _) | (_, None) => Operator::And,
                (_, Some(last)) => Operator::Phrase(at - last),
            };
            all = std::mem::take(&mut all)
                .join(operator, Part::term(Term { lexeme: lexeme.into_owned(), ..*marks })?)?;
            Ok(())
        })?;
        Ok(all)
    };
    match syntax {
        Syntax::Operators => tsquery::parse_with(text, &mut |term| words(&term.lexeme, &term)),
        Syntax::Plain | Syntax::Phrase => words(text, &Term::default()),
        Syntax::Web => web_search(text, &|text| words(text, &Term::default())),
    }
}

/// `querytree`: what an index can search for. `None`: every row may match.
pub fn indexable(node: &Node) -> Option<Node> {
    match node {
        Node::Term(_) => Some(node.clone()),
        Node::Not(_) => None,
        Node::Binary(operator, left, right) => match (indexable(left), indexable(right)) {
            (Some(left), Some(right)) => Some(Node::Binary(*operator, Box::new(left), Box::new(right))),
            (left, right) => left.or(right).filter(|_| *operator != Operator::Or),
        },
    }
}

fn web_search(text: &str, phrase: &dyn Fn(&str) -> Result<Part>) -> Result<Part> {
    let is_ignored = |c: char| c.is_whitespace() || c != ':' && DELIMITERS.contains(&c);
    let (mut alternatives, mut conjunction, mut rest) = (Part::default(), Part::default(), text);
    while !rest.is_empty() {
        let operand = rest.trim_start_matches(|c| c == '-' || is_ignored(c));
        let mut negations = rest[..rest.len() - operand.len()].matches('-');
        let (words, after) = match operand.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => {
                let end =
                    operand.char_indices().skip(1).find(|it| matches!(it.1, '"' | ':') || is_ignored(it.1));
                operand.split_at(end.map_or(operand.len(), |it| it.0))
            }
        };
        conjunction =
            conjunction.join(Operator::And, negations.try_fold(phrase(words)?, |part, _| part.negated())?)?;
        rest = after.trim_start_matches(is_ignored);
        if let Some(after) = after_or(rest) {
            alternatives = alternatives.join(Operator::Or, std::mem::take(&mut conjunction))?;
            rest = after;
        }
    }
    alternatives.join(Operator::Or, conjunction)
}

/// What follows `or`, if that is a word of its own and not the last one.
fn after_or(text: &str) -> Option<&str> {
    let (word, rest) = text.split_at_checked(2)?;
    let operand = rest.strip_prefix(|c: char| !c.is_alphanumeric() && !matches!(c, '-' | '_'))?;
    (word.eq_ignore_ascii_case("or") && !operand.trim_start().is_empty()).then_some(rest)
}
