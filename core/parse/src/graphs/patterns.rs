//! GRAPH_TABLE and its path patterns.

use crate::ast::{
    Alias, Chain, EdgeDirection, ElementPattern, Expr, GraphTable, LabelExpr, Name, PathMode, PathPattern,
    PathStep, Repetition, TableExpr,
};
use crate::lexer::Kind;
use crate::parser::Parser;
use orrery_base::{Error, Result, SqlState};

const MODES: [(&str, PathMode); 4] = [
    ("walk", PathMode::Walk),
    ("trail", PathMode::Trail),
    ("acyclic", PathMode::Acyclic),
    ("simple", PathMode::Simple),
];

impl Parser<'_> {
    /// `None` if none comes. `graph_table` is no keyword, so a function of that name can still be called.
    pub(crate) fn graph_table(&mut self) -> Result<Option<TableExpr>> {
        if !self.is_word("graph_table")? || self.peek_at(1)?.kind != Kind::Punct(b'(') {
            return Ok(None);
        }
        let first = self.take()?;
        self.take()?;
        let (Ok(graph), true) = (self.table_name(), self.accept("match")?) else {
            self.skip_to(first.start, first.at);
            return Ok(None);
        };
        let query = self.nested(|parser| {
            let (paths, filter) = (parser.list(Self::path_pattern)?, parser.pattern_filter()?);
            parser.expect("columns")?;
            parser.expect_punct(b'(')?;
            let columns = parser.select_items()?;
            parser.expect_punct(b')').map(|()| Box::new(GraphTable { graph, paths, filter, columns }))
        })?;
        self.expect_punct(b')')?;
        let unnamed =
            Alias { name: Name { text: "graph_table".to_owned(), at: first.at }, columns: Vec::new() };
        Ok(Some(TableExpr::Graph { query, alias: self.table_alias()?.unwrap_or(unnamed) }))
    }

    fn path_pattern(&mut self) -> Result<PathPattern> {
        let (at, second) = (self.at()?, self.peek_at(1)?);
        let variable = if self.slice(second) == "=" { Some((self.name()?, self.take()?).0) } else { None };
        // A shortest path is as good as any.
        let is_shortest = self.accept_all(&["any", "shortest"])? || self.accept("any")?;
        if !is_shortest {
            self.accept("all")?;
        }
        if self.is_word("shortest")? || self.is_word("cheapest")? || self.peek()?.kind == Kind::Number {
            return self.refuse("a path selector other than ALL, ANY and ANY SHORTEST");
        }
        let mode =
            MODES.into_iter().find(|it| self.accept(it.0).unwrap_or(false)).map_or(PathMode::Walk, |it| it.1);
        if !self.accept("path")? {
            self.accept("paths")?;
        }
        let chain = self.path_chain(false)?;
        if is_shortest && (mode != PathMode::Walk || !matches!(chain.steps[..], [(PathStep::Repeated(_), _)]))
        {
            return Err(Error::unsupported(
                "ANY SHORTEST with a path mode, or over other than one quantified step",
            )
            .at(at));
        }
        let is_unbounded =
            chain.steps.iter().any(|it| matches!(&it.0, PathStep::Repeated(it) if it.max.is_none()));
        if is_unbounded && !is_shortest && mode == PathMode::Walk {
            let message = "a quantifier without an upper bound needs ANY SHORTEST, TRAIL, ACYCLIC or SIMPLE";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        Ok(PathPattern { variable, is_shortest, mode, chain })
    }

    /// Vertices may be left out in and beside parentheses.
    fn path_chain(&mut self, is_repeated: bool) -> Result<Chain> {
        let mut chain = Chain { first: self.vertex_pattern(is_repeated)?, steps: Vec::new() };
        loop {
            let (at, is_group) = (self.at()?, self.is_path_group()?);
            let step = match self.edge_pattern()? {
                Some(edge) => self.quantified_edge(edge)?,
                None if is_group => self.nested(Self::path_group)?,
                None => return Ok(chain),
            };
            if is_repeated && matches!(step, PathStep::Repeated(_)) {
                return Err(Error::unsupported("a quantifier inside another").at(at));
            }
            self.grow(at)?;
            chain.steps.push((step, self.vertex_pattern(is_repeated || is_group)?));
        }
    }

    fn is_path_group(&mut self) -> Result<bool> {
        Ok(self.is_punct(b'(')? && matches!(self.peek_at(1)?.kind, Kind::Punct(b'(') | Kind::Operator))
    }

    fn path_group(&mut self) -> Result<PathStep> {
        let at = self.take()?.at;
        let (body, filter) = (self.path_chain(true)?, self.pattern_filter()?);
        self.expect_punct(b')')?;
        let Some((min, max)) = self.path_quantifier()?.filter(|_| !body.steps.is_empty()) else {
            return Err(
                Error::unsupported("a path in parentheses without an edge or without a quantifier").at(at)
            );
        };
        Ok(PathStep::Repeated(Box::new(Repetition { body, filter, min, max })))
    }

    fn quantified_edge(&mut self, edge: PathStep) -> Result<PathStep> {
        let Some((min, max)) = self.path_quantifier()? else { return Ok(edge) };
        let body = Chain { first: ElementPattern::default(), steps: vec![(edge, ElementPattern::default())] };
        Ok(PathStep::Repeated(Box::new(Repetition { body, filter: None, min, max })))
    }

    fn vertex_pattern(&mut self, is_optional: bool) -> Result<ElementPattern> {
        if self.is_path_group()? || is_optional && !self.is_punct(b'(')? {
            return Ok(ElementPattern::default());
        }
        self.expect_punct(b'(')?;
        self.element_pattern(b')')
    }

    fn edge_pattern(&mut self) -> Result<Option<PathStep>> {
        let is_left = self.accept_symbol('<')?;
        if is_left {
            self.expect_dash()?;
        } else if !self.accept_symbol('-')? {
            return Ok(None);
        }
        let mut edge = ElementPattern::default();
        if self.accept_punct(b'[')? {
            edge = self.element_pattern(b']')?;
            self.expect_dash()?;
        }
        let direction = match (is_left, self.accept_symbol('>')?) {
            (false, true) => EdgeDirection::Right,
            (true, false) => EdgeDirection::Left,
            _ => EdgeDirection::Any,
        };
        Ok(Some(PathStep::Edge(direction, edge)))
    }

    fn element_pattern(&mut self, end: u8) -> Result<ElementPattern> {
        let variable = if self.is_word("is")? { None } else { self.accept_name()? };
        let label =
            if self.accept("is")? || self.accept_punct(b':')? { Some(self.label_expr()?) } else { None };
        let filter = self.pattern_filter()?;
        self.expect_punct(end).map(|()| ElementPattern { variable, label, filter })
    }

    fn pattern_filter(&mut self) -> Result<Option<Expr>> {
        self.accept("where")?.then(|| self.expr()).transpose()
    }

    fn label_expr(&mut self) -> Result<LabelExpr> {
        let mut alternatives = Vec::new();
        while alternatives.is_empty() || self.accept_symbol('|')? {
            let mut factors = vec![self.label_factor()?];
            while self.accept_symbol('&')? {
                factors.push(self.label_factor()?);
            }
            alternatives.push(LabelExpr::And(factors));
        }
        Ok(LabelExpr::Or(alternatives))
    }

    fn label_factor(&mut self) -> Result<LabelExpr> {
        if self.accept_symbol('!')? {
            Ok(LabelExpr::Not(Box::new(self.nested(Self::label_factor)?)))
        } else if self.accept_symbol('%')? {
            Ok(LabelExpr::Any)
        } else if self.accept_punct(b'(')? {
            let inner = self.nested(Self::label_expr)?;
            self.expect_punct(b')').map(|()| inner)
        } else {
            self.name().map(LabelExpr::Name)
        }
    }

    /// The least and the most repetitions.
    fn path_quantifier(&mut self) -> Result<Option<(u32, Option<u32>)>> {
        let at = self.at()?;
        if self.accept_symbol('*')? {
            return Ok(Some((0, None)));
        } else if self.accept_symbol('+')? {
            return Ok(Some((1, None)));
        } else if !self.accept_punct(b'{')? {
            return Ok(None);
        }
        let min = if self.is_punct(b',')? { 0 } else { self.integer()? };
        let max = match self.accept_punct(b',')? {
            true if self.is_punct(b'}')? => None,
            true => Some(self.integer()?),
            false => Some(min),
        };
        self.expect_punct(b'}')?;
        if ![0, min, max.unwrap_or(min), i32::MAX.into()].is_sorted() {
            return Err(Error::new(SqlState::SYNTAX_ERROR, "invalid bounds of a quantifier").at(at));
        }
        Ok(Some((min as u32, max.map(|it| it as u32))))
    }

    /// Takes the first character of an operator: to the lexer, `->*` is one.
    fn accept_symbol(&mut self, symbol: char) -> Result<bool> {
        let next = self.peek()?;
        let is_there = next.kind == Kind::Operator && self.slice(next).starts_with(symbol);
        if is_there {
            self.skip_to(next.start + 1, next.at + 1);
        }
        Ok(is_there)
    }

    fn expect_dash(&mut self) -> Result<()> {
        let next = self.peek()?;
        if self.accept_symbol('-')? { Ok(()) } else { Err(self.unexpected(next)) }
    }
}
