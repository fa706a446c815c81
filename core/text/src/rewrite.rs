//! `ts_rewrite`: replaces a part of a query. The operands of a chain of `&` or `|` match in any order, and come out sorted.

use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::text_backed::tsquery::{self, Node, Operator, Part};

/// Levels of different operators within each other. A chain is one level.
const NESTING_MAX: usize = 100;

/// All three are normal texts. Errors: 54000, 54001, 57014.
pub fn rewrite(query: &str, target: &str, substitute: &str, governor: &Governor) -> Result<String> {
    let (Some(root), Some(target)) = (tsquery::parse(query)?, tsquery::parse(target)?) else {
        return Ok(query.to_owned());
    };
    let substitute = tsquery::parse(substitute)?;
    let rule = Rule {
        target: Flat::of(&target, true, 0)?,
        substitute: substitute.as_ref().map(|it| Flat::of(it, false, 0)).transpose()?,
        sorted_substitute: substitute.as_ref().map(|it| Flat::of(it, true, 0)).transpose()?,
        governor,
    };
    rule.build(&Flat::of(&root, true, 0)?, true)?.text()
}

/// A node with all operands of its chain, from right to left.
struct Flat<'a> {
    node: &'a Node,
    operands: Vec<Flat<'a>>,
    key: Vec<u8>,
}

impl<'a> Flat<'a> {
    fn of(node: &'a Node, sorts: bool, depth: usize) -> Result<Flat<'a>> {
        if depth > NESTING_MAX {
            return Err(Error::new(
                SqlState::STATEMENT_TOO_COMPLEX,
                "tsquery is nested too deeply for ts_rewrite",
            ));
        }
        let (code, mut pending): (u8, Vec<&Node>) = match node {
            Node::Term(_) => return Ok(Flat { node, operands: Vec::new(), key: node.key() }),
            Node::Not(inner) => (Operator::NOT_CODE, vec![inner]),
            Node::Binary(operator, left, right) => (operator.code(), vec![left, right]),
        };
        let mut operands = Vec::new();
        while let Some(next) = pending.pop() {
            match next {
                Node::Binary(operator, left, right) if chain_of(node) == Some(*operator) => {
                    pending.extend([&**left, right])
                }
                _ => operands.push(Flat::of(next, sorts, depth + 1)?),
            }
        }
        if sorts && chain_of(node).is_some() {
            operands.sort_by(|a, b| a.key.cmp(&b.key));
        }
        let mut key = vec![!code];
        key.extend((!(operands.len() as u32)).to_be_bytes());
        key.extend(operands.iter().flat_map(|it| &it.key));
        if let Node::Binary(Operator::Phrase(distance), ..) = node {
            key.extend((!distance).to_be_bytes());
        }
        Ok(Flat { node, operands, key })
    }
}

fn chain_of(node: &Node) -> Option<Operator> {
    if let Node::Binary(operator @ (Operator::And | Operator::Or), ..) = node {
        Some(*operator)
    } else {
        None
    }
}

struct Rule<'a> {
    target: Flat<'a>,
    substitute: Option<Flat<'a>>,
    /// As it joins the other operands of a chain.
    sorted_substitute: Option<Flat<'a>>,
    governor: &'a Governor,
}

impl Rule<'_> {
    /// Nothing is replaced within the substitute.
    fn build(&self, flat: &Flat<'_>, replaces: bool) -> Result<Part> {
        self.governor.spend(flat.key.len())?;
        if replaces && flat.key == self.target.key {
            return self.substitute.as_ref().map_or(Ok(Part::default()), |it| self.build(it, false));
        }
        let operator = match flat.node {
            Node::Term(term) => return Part::term(term.clone()),
            Node::Not(_) => return self.build(&flat.operands[0], replaces)?.negated(),
            Node::Binary(operator, ..) => *operator,
        };
        let mut operands: Vec<(&Flat<'_>, bool)> = flat.operands.iter().map(|it| (it, replaces)).collect();
        if replaces && chain_of(self.target.node) == Some(operator) {
            let mut wanted = self.target.operands.iter().peekable();
            let mut others = operands.clone();
            others.retain(|own| wanted.next_if(|it| it.key == own.0.key).is_none());
            if wanted.peek().is_none() {
                if let Some(substitute) = &self.sorted_substitute {
                    others
                        .insert(others.partition_point(|it| it.0.key <= substitute.key), (substitute, false));
                }
                operands = others;
            }
        }
        // PostgreSQL prints the third and later operands first, then the second and the first.
        let head = operands.len().min(2);
        let mut order = operands[head..].iter().chain(operands[..head].iter().rev());
        order.try_fold(Part::default(), |all, (operand, replaces)| {
            all.join_present(operator, self.build(operand, *replaces)?)
        })
    }
}
