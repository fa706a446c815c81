//! Property graphs and their queries (SQL/PGQ).

use super::{Expr, Name, SelectItem, ViewChange};

#[derive(Clone, Debug)]
pub enum GraphStatement {
    Create { name: Name, temporary: bool, or_replace: bool, elements: Vec<ElementTable> },
    Alter { name: Name, if_exists: bool, change: GraphChange },
    Drop { names: Vec<Name>, if_exists: bool, cascade: bool },
}

/// A table of vertices or edges.
#[derive(Clone, Debug)]
pub struct ElementTable {
    pub table: Name,
    /// Its alias, or the table's own name.
    pub name: Name,
    /// Empty: the primary key.
    pub key: Vec<Name>,
    /// An edge's source and destination.
    pub ends: Option<[EdgeEnd; 2]>,
    pub labels: Vec<LabelDefinition>,
}

/// Without columns, a foreign key gives them.
#[derive(Clone, Debug)]
pub struct EdgeEnd {
    pub vertex: Name,
    pub columns: Vec<Name>,
    pub referenced: Vec<Name>,
}

#[derive(Clone, Debug)]
pub struct LabelDefinition {
    pub name: Name,
    pub properties: Properties,
}

#[derive(Clone, Debug)]
pub enum Properties {
    AllColumnsExcept(Vec<Name>),
    List(Vec<(Name, Expr)>),
}

#[derive(Clone, Debug)]
pub enum GraphChange {
    /// RENAME TO, SET SCHEMA
    Name(ViewChange),
    AddElements(Vec<ElementTable>),
    DropElements {
        names: Vec<Name>,
        are_edges: bool,
        cascade: bool,
    },
    Element {
        name: Name,
        is_edge: bool,
        change: LabelChange,
    },
}

#[derive(Clone, Debug)]
pub enum LabelChange {
    Add(Vec<LabelDefinition>),
    Drop(Name),
    AddProperties(LabelDefinition),
    DropProperties(Name, Vec<Name>),
}

/// `GRAPH_TABLE (graph MATCH paths WHERE filter COLUMNS (columns))`
#[derive(Clone, Debug)]
pub struct GraphTable {
    pub graph: Name,
    pub paths: Vec<PathPattern>,
    pub filter: Option<Expr>,
    pub columns: Vec<SelectItem>,
}

#[derive(Clone, Debug)]
pub struct PathPattern {
    pub variable: Option<Name>,
    /// ANY SHORTEST. It has one step then, which is repeated.
    pub is_shortest: bool,
    pub mode: PathMode,
    pub chain: Chain,
}

/// What a path may not repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathMode {
    /// Nothing.
    Walk,
    /// An edge.
    Trail,
    /// A vertex.
    Acyclic,
    /// A vertex, but it may end where it began.
    Simple,
}

/// A vertex, and steps that each lead to another.
#[derive(Clone, Debug)]
pub struct Chain {
    pub first: ElementPattern,
    pub steps: Vec<(PathStep, ElementPattern)>,
}

#[derive(Clone, Debug)]
pub enum PathStep {
    Edge(EdgeDirection, ElementPattern),
    Repeated(Box<Repetition>),
}

/// A quantified part of a path. Its body has edges, and no other quantifier.
#[derive(Clone, Debug)]
pub struct Repetition {
    pub body: Chain,
    pub filter: Option<Expr>,
    pub min: u32,
    pub max: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EdgeDirection {
    Right,
    Left,
    Any,
}

#[derive(Clone, Debug, Default)]
pub struct ElementPattern {
    pub variable: Option<Name>,
    pub label: Option<LabelExpr>,
    pub filter: Option<Expr>,
}

#[derive(Clone, Debug)]
pub enum LabelExpr {
    Name(Name),
    /// `%`
    Any,
    Not(Box<LabelExpr>),
    And(Vec<LabelExpr>),
    Or(Vec<LabelExpr>),
}

impl Chain {
    /// The WHERE conditions in it.
    pub fn filters_mut(&mut self) -> Vec<&mut Expr> {
        let mut all = Vec::from_iter(&mut self.first.filter);
        for (step, vertex) in &mut self.steps {
            match step {
                PathStep::Edge(_, edge) => all.extend(&mut edge.filter),
                PathStep::Repeated(part) => {
                    all.extend(part.body.filters_mut().into_iter().chain(&mut part.filter))
                }
            }
            all.extend(&mut vertex.filter);
        }
        all
    }

    /// The same pattern, from its other end.
    pub fn reverse(&mut self) {
        for (step, vertex) in &mut self.steps {
            std::mem::swap(vertex, &mut self.first);
            match step {
                PathStep::Edge(direction @ EdgeDirection::Right, _) => *direction = EdgeDirection::Left,
                PathStep::Edge(direction @ EdgeDirection::Left, _) => *direction = EdgeDirection::Right,
                PathStep::Edge(EdgeDirection::Any, _) => {}
                PathStep::Repeated(part) => part.body.reverse(),
            }
        }
        self.steps.reverse();
    }
}
