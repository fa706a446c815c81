//! Terms joined by `!`, `&`, `|` and parentheses: `query_int` and `ltxtquery`.
//!
//! The normal text of a long chain of `|` nests as deeply as the chain is long, so nothing here is recursive.

use orrery_base::{Error, Result, SqlState};
use std::fmt;
use std::str::FromStr;

const NODE_COUNT_MAX: usize = 65_535;

pub type QueryInt = BooleanQuery<i32>;

#[derive(Debug)]
pub struct BooleanQuery<T> {
    /// In postfix order: the last operand of an operator stands right before it.
    nodes: Vec<Node<T>>,
}

#[derive(Debug)]
enum Node<T> {
    Term(T),
    Not,
    And { left: usize },
    Or { left: usize },
}

impl<T> BooleanQuery<T> {
    pub fn holds(&self, is_present: impl Fn(&T) -> Result<bool>) -> Result<bool> {
        let mut truths: Vec<bool> = Vec::with_capacity(self.nodes.len());
        let mut last = false;
        for node in &self.nodes {
            last = match node {
                Node::Term(term) => is_present(term)?,
                Node::Not => !last,
                Node::And { left } => truths[*left] && last,
                Node::Or { left } => truths[*left] || last,
            };
            truths.push(last);
        }
        Ok(last)
    }
}

impl<T: FromStr> FromStr for BooleanQuery<T> {
    type Err = Error;

    /// The shunting-yard algorithm. Errors: 42601, 54000.
    fn from_str(text: &str) -> Result<Self> {
        let syntax_error = || Error::new(SqlState::SYNTAX_ERROR, "syntax error");
        let mut nodes = Vec::new();
        // These operators wait for their last operands. `None` is an open parenthesis.
        let mut pending: Vec<Option<Node<T>>> = Vec::new();
        let mut expects_operand = true;
        let mut rest = text;
        while nodes.len().max(pending.len()) <= NODE_COUNT_MAX {
            rest = rest.trim_ascii_start();
            let mut length = 1;
            match (expects_operand, rest.chars().next()) {
                (true, Some('!')) => pending.push(Some(Node::Not)),
                (true, Some('(')) => pending.push(None),
                (true, _) => {
                    length = rest
                        .find(|c: char| c.is_ascii_whitespace() || "&|)".contains(c))
                        .unwrap_or(rest.len());
                    nodes.push(Node::Term(rest[..length].parse().map_err(|_| syntax_error())?));
                    expects_operand = false;
                }
                (false, mark) => {
                    let is_complete = |operator: &mut Option<Node<T>>| match operator {
                        Some(Node::Or { .. }) => mark != Some('&'),
                        other => other.is_some(),
                    };
                    while let Some(operator) = pending.pop_if(is_complete) {
                        nodes.extend(operator);
                    }
                    let left = nodes.len() - 1;
                    match mark {
                        Some('&') => pending.push(Some(Node::And { left })),
                        Some('|') => pending.push(Some(Node::Or { left })),
                        Some(')') if pending.pop().is_some() => {}
                        None if pending.is_empty() && left < NODE_COUNT_MAX => {
                            return Ok(BooleanQuery { nodes });
                        }
                        None if pending.is_empty() => break,
                        _ => return Err(syntax_error()),
                    }
                    expects_operand = mark != Some(')');
                }
            }
            rest = &rest[length..];
        }
        Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the query has too many terms and operators"))
    }
}

impl<T: fmt::Display> fmt::Display for BooleanQuery<T> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        enum Piece {
            Text(&'static str),
            Bare(usize),
            Enclosed(usize),
        }
        let operand = |place: usize| match self.nodes[place] {
            Node::Or { .. } => Piece::Enclosed(place),
            _ => Piece::Bare(place),
        };
        // The piece that is pushed last is written first.
        let mut stack = vec![Piece::Bare(self.nodes.len() - 1)];
        while let Some(piece) = stack.pop() {
            match piece {
                Piece::Text(text) => out.write_str(text)?,
                Piece::Enclosed(place) => {
                    stack.extend([Piece::Text(" )"), Piece::Bare(place), Piece::Text("( ")])
                }
                Piece::Bare(place) => match &self.nodes[place] {
                    Node::Term(term) => term.fmt(out)?,
                    Node::Not => match &self.nodes[place - 1] {
                        Node::Term(term) => write!(out, "!{term}")?,
                        _ => stack.extend([Piece::Enclosed(place - 1), Piece::Text("!")]),
                    },
                    Node::And { left } => {
                        stack.extend([operand(place - 1), Piece::Text(" & "), operand(*left)])
                    }
                    Node::Or { left } => {
                        stack.extend([operand(place - 1), Piece::Text(" | "), operand(*left)])
                    }
                },
            }
        }
        Ok(())
    }
}
