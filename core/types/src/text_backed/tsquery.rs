//! `tsquery`: `'fat' & ( 'rat':* | !'cat' )`, as a tree and as its normal text. The empty query is `None`.
//!
//! Trees are built through [`Part`], which bounds their depth, so code that walks one may recurse.

use super::tsvector::{self, TOTAL_BYTES_MAX, syntax_error};
use orrery_base::{Error, Result, SqlState};

/// The deepest tree. A chain such as `a | b | c` is as deep as it is long.
pub const DEPTH_MAX: usize = 1000;
/// The characters that end a lexeme without quotes. All but the colon begin an operator.
pub const DELIMITERS: [char; 7] = ['!', '&', '|', '(', ')', '<', ':'];
const DISTANCE_MAX: u16 = 1 << 14;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Node {
    Term(Term),
    Not(Box<Node>),
    Binary(Operator, Box<Node>, Box<Node>),
}

/// A lexeme that is searched for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Term {
    pub lexeme: String,
    /// `:*`
    pub is_prefix: bool,
    /// A bit for each weight that counts; 0: any.
    pub weights: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    And,
    Or,
    /// The right side follows the left one at this distance.
    Phrase(u16),
}

impl Term {
    pub fn matches(&self, lexeme: &str) -> bool {
        if self.is_prefix { lexeme.starts_with(&self.lexeme) } else { lexeme == self.lexeme }
    }

    pub fn accepts_weight(&self, weight: u8) -> bool {
        self.weights == 0 || self.weights >> weight & 1 == 1
    }
}

impl Operator {
    /// The [`Operator::code`] of `!`.
    pub const NOT_CODE: u8 = 1;

    /// Errors: 22023.
    pub fn phrase(distance: i64) -> Result<Operator> {
        u16::try_from(distance).ok().filter(|it| *it <= DISTANCE_MAX).map(Operator::Phrase).ok_or_else(|| {
            let message = format!("distance in phrase operator must be an integer value between zero and {DISTANCE_MAX} inclusive");
            Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
        })
    }

    /// Its number in the binary format.
    pub fn code(self) -> u8 {
        match self {
            Operator::And => 2,
            Operator::Or => 3,
            Operator::Phrase(_) => 4,
        }
    }

    fn precedence(self) -> u8 {
        match self {
            Operator::Or => 1,
            Operator::And => 2,
            Operator::Phrase(_) => 3,
        }
    }
}

impl Node {
    /// All nodes in the order of the binary format: an operator, its right side, its left side.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        let mut stack = vec![self];
        std::iter::from_fn(move || {
            let node = stack.pop()?;
            match node {
                Node::Term(_) => {}
                Node::Not(inner) => stack.push(inner),
                Node::Binary(_, left, right) => stack.extend([&**left, right]),
            }
            Some(node)
        })
    }

    /// From right to left.
    pub fn terms(&self) -> impl Iterator<Item = &Term> {
        self.nodes().filter_map(|node| if let Node::Term(term) = node { Some(term) } else { None })
    }

    /// Bytes by which PostgreSQL orders trees of one size. Weights and prefix marks do not count.
    pub fn key(&self) -> Vec<u8> {
        let (mut key, mut distances) = (Vec::new(), Vec::new());
        for node in self.nodes() {
            match node {
                Node::Term(Term { lexeme, .. }) => {
                    key.push(u8::MAX);
                    key.extend((checksum(lexeme) ^ i32::MAX as u32).to_be_bytes());
                    key.extend(lexeme.bytes().chain([0]));
                }
                Node::Not(_) => key.push(!Operator::NOT_CODE),
                Node::Binary(operator, ..) => key.push(!operator.code()),
            }
            if let Node::Binary(Operator::Phrase(distance), ..) = node {
                distances.extend((!distance).to_be_bytes());
            }
        }
        [key, distances].concat()
    }

    /// The normal text.
    pub fn text(&self) -> String {
        let mut out = String::new();
        self.write(&mut out, 0);
        out
    }

    /// Operators with less than `precedence` get parentheses.
    fn write(&self, out: &mut String, precedence: u8) {
        match self {
            Node::Term(term) => write_term(out, term),
            Node::Not(inner) => {
                out.push('!');
                inner.write(out, u8::MAX);
            }
            Node::Binary(operator, left, right) => {
                let own = operator.precedence();
                out.push_str(if own < precedence { "( " } else { "" });
                left.write(out, own);
                write_operator(out, *operator);
                right.write(out, own + u8::from(matches!(operator, Operator::Phrase(_))));
                out.push_str(if own < precedence { " )" } else { "" });
            }
        }
    }
}

/// A subtree under construction. The default is a stop word: it leaves the tree, but widens the phrase around it.
#[derive(Default)]
pub struct Part {
    node: Option<Node>,
    depth: usize,
    byte_count: usize,
    /// The distance that stop words took at its left and its right end.
    gaps: (u16, u16),
}

impl Part {
    /// Errors: 54000.
    pub fn term(term: Term) -> Result<Part> {
        tsvector::check_lexeme(&term.lexeme)?;
        Ok(Part { byte_count: term.lexeme.len() + 1, node: Some(Node::Term(term)), ..Part::default() })
    }

    /// Errors: 54001.
    pub fn negated(self) -> Result<Part> {
        Ok(Part { depth: deeper(self.depth)?, node: self.node.map(|it| Node::Not(Box::new(it))), ..self })
    }

    /// Errors: 54000, 54001.
    pub fn join(self, operator: Operator, right: Part) -> Result<Part> {
        let byte_count = self.byte_count + right.byte_count;
        tsvector::check_length("value is too big in tsquery", byte_count, TOTAL_BYTES_MAX)?;
        let distance = match operator {
            Operator::Phrase(distance) => Some((self.gaps.1 + distance + right.gaps.0).min(DISTANCE_MAX)),
            _ => None,
        };
        Ok(match (self.node, right.node) {
            (None, None) => {
                let gap = distance.unwrap_or(if self.gaps == right.gaps { self.gaps.0 } else { 0 });
                Part { gaps: (gap, gap), ..Part::default() }
            }
            (None, node) => Part { node, gaps: (distance.unwrap_or(right.gaps.0), right.gaps.1), ..right },
            (node, None) => Part { node, gaps: (self.gaps.0, distance.unwrap_or(self.gaps.1)), ..self },
            (Some(a), Some(b)) => Part {
                node: Some(Node::Binary(
                    distance.map_or(operator, Operator::Phrase),
                    Box::new(a),
                    Box::new(b),
                )),
                depth: deeper(self.depth.max(right.depth))?,
                byte_count,
                gaps: if distance.is_some() { (self.gaps.0, right.gaps.1) } else { (0, 0) },
            },
        })
    }

    /// As [`Part::join`], but an empty side leaves no gap.
    pub fn join_present(self, operator: Operator, right: Part) -> Result<Part> {
        Ok(Part { gaps: (0, 0), ..self.join(operator, right)? })
    }

    pub fn into_node(self) -> Option<Node> {
        self.node
    }

    /// The normal text. Errors: 54001.
    pub fn text(&self) -> Result<String> {
        let out = self.node.as_ref().map(Node::text).unwrap_or_default();
        // The text has no parentheses within a chain, so it may be read back as a deeper tree.
        if out.len() > DEPTH_MAX {
            parse(&out)?;
        }
        Ok(out)
    }
}

/// Errors: 42601, 22023, 54000, 54001.
pub fn parse(text: &str) -> Result<Option<Node>> {
    parse_with(text, &mut Part::term).map(Part::into_node)
}

/// What waits for its right operand.
enum Pending {
    Parenthesis,
    Not,
    Binary(Part, Operator),
}

/// As [`parse`], with `operand` to say what each term stands for.
pub fn parse_with(text: &str, operand: &mut dyn FnMut(Term) -> Result<Part>) -> Result<Part> {
    let malformed = || syntax_error("syntax error in tsquery", text);
    let (mut rest, mut stack) = (text.trim_start(), Vec::new());
    while !rest.is_empty() {
        deeper(stack.len() / 2)?;
        if let Some(after) = rest.strip_prefix(['!', '(']) {
            stack.push(if rest.starts_with('!') { Pending::Not } else { Pending::Parenthesis });
            rest = after.trim_start();
            continue;
        }
        let mut part = operand(read_term(&mut rest).ok_or_else(malformed)?)?;
        while let Some(after) = rest.strip_prefix(')') {
            (part, rest) = (reduce(&mut stack, part, 0)?, after.trim_start());
            stack.pop().ok_or_else(malformed)?;
        }
        if rest.is_empty() {
            part = reduce(&mut stack, part, 0)?;
            return if stack.is_empty() { Ok(part) } else { Err(malformed()) };
        }
        let (operator, after) = read_operator(rest).ok_or_else(malformed)?;
        let operator = operator?;
        (part, rest) = (reduce(&mut stack, part, operator.precedence())?, after.trim_start());
        stack.push(Pending::Binary(part, operator));
    }
    if stack.is_empty() { Ok(Part::default()) } else { Err(syntax_error("no operand in tsquery", text)) }
}

/// Bytes in PostgreSQL's order: by the number of nodes, the length of the lexemes, and then the tree.
pub(super) fn key(query: &str) -> Option<Vec<u8>> {
    let root = parse(query).ok()??;
    let sizes = [root.nodes().count(), root.terms().map(|it| it.lexeme.len() + 1).sum()];
    Some(sizes.into_iter().flat_map(|it| (it as u32).to_be_bytes()).chain(root.key()).collect())
}

/// Applies the pending operators of at least this precedence, back to the last parenthesis.
fn reduce(stack: &mut Vec<Pending>, mut part: Part, precedence: u8) -> Result<Part> {
    loop {
        part = match stack.pop() {
            Some(Pending::Not) => part.negated()?,
            Some(Pending::Binary(left, operator)) if operator.precedence() >= precedence => {
                left.join(operator, part)?
            }
            other => {
                stack.extend(other);
                return Ok(part);
            }
        };
    }
}

fn read_term(rest: &mut &str) -> Option<Term> {
    if rest.starts_with(DELIMITERS) {
        return None;
    }
    let mut term = Term { lexeme: tsvector::read_lexeme(rest, &DELIMITERS)?, ..Term::default() };
    if let Some(after) = rest.strip_prefix(':') {
        *rest = after.trim_start_matches(|c| c == '*' || tsvector::weight_of(c).is_some());
        let marks = &after[..after.len() - rest.len()];
        term.is_prefix = marks.contains('*');
        term.weights = marks.chars().filter_map(tsvector::weight_of).fold(0, |all, it| all | 1 << it);
    }
    *rest = rest.trim_start();
    Some(term)
}

fn read_operator(text: &str) -> Option<(Result<Operator>, &str)> {
    if let Some(rest) = text.strip_prefix(['&', '|']) {
        return Some((Ok(if text.starts_with('&') { Operator::And } else { Operator::Or }), rest));
    }
    let (distance, rest) = text.strip_prefix('<')?.split_once('>')?;
    let digits = if distance == "-" { "1" } else { distance };
    let is_number = !digits.is_empty() && digits.bytes().all(|it| it.is_ascii_digit());
    is_number.then(|| (Operator::phrase(digits.parse().unwrap_or(i64::MAX)), rest))
}

fn write_term(out: &mut String, term: &Term) {
    tsvector::quote(out, &term.lexeme);
    if term.is_prefix || term.weights != 0 {
        out.push_str(if term.is_prefix { ":*" } else { ":" });
        out.extend((0..4).rev().filter(|it| term.weights >> it & 1 == 1).map(tsvector::weight_letter));
    }
}

fn write_operator(out: &mut String, operator: Operator) {
    match operator {
        Operator::And => out.push_str(" & "),
        Operator::Or => out.push_str(" | "),
        Operator::Phrase(1) => out.push_str(" <-> "),
        Operator::Phrase(distance) => out.push_str(&format!(" <{distance}> ")),
    }
}

fn deeper(depth: usize) -> Result<usize> {
    if depth < DEPTH_MAX {
        return Ok(depth + 1);
    }
    Err(Error::new(
        SqlState::STATEMENT_TOO_COMPLEX,
        format!("tsquery is more than {DEPTH_MAX} operators deep"),
    ))
}

/// PostgreSQL orders lexemes by this variant of CRC-32, which shifts the other way.
fn checksum(lexeme: &str) -> u32 {
    let remainder = |byte: u32| (0..8).fold(byte, |it, _| (it >> 1) ^ ((it & 1) * 0xEDB8_8320));
    !lexeme.bytes().fold(u32::MAX, |sum, byte| remainder((sum >> 24) ^ u32::from(byte)) ^ (sum << 8))
}
