//! A property graph in memory. A *place* is an index into an element table's values.

use super::syntax;
use orrery_parse::ast::{Expr, LabelExpr, SetExpr};
use orrery_types::catalog::Ref;
use std::collections::BTreeSet;

#[derive(Default)]
pub(super) struct Graph {
    pub elements: Vec<Element>,
}

/// A table of vertices or edges.
#[derive(Default)]
pub(super) struct Element {
    pub name: String,
    /// A table or a view.
    pub relation: u32,
    /// Expressions over the relation, which goes by the element's name in them.
    pub values: Vec<Expr>,
    pub key: Vec<usize>,
    /// An edge's source and destination.
    pub ends: Option<[End; 2]>,
    pub labels: Vec<Label>,
}

#[derive(Default)]
pub(super) struct End {
    pub vertex: String,
    /// The edge's places, each with the vertex's that it equals.
    pub pairs: Vec<(usize, usize)>,
}

pub(super) struct Label {
    pub name: String,
    pub properties: Vec<(String, usize)>,
}

impl Graph {
    pub fn find(&self, name: &str, is_edge: bool) -> Option<usize> {
        self.elements.iter().position(|it| it.name == name && it.ends.is_some() == is_edge)
    }

    /// The tables of vertices, or of edges, that a label expression admits.
    pub fn matching(&self, is_edge: bool, label: Option<&LabelExpr>) -> Vec<usize> {
        let fits = |it: &Element| it.ends.is_some() == is_edge && label.is_none_or(|label| it.matches(label));
        (0..self.elements.len()).filter(|it| fits(&self.elements[*it])).collect()
    }

    /// The places by which an element's rows are identified or joined.
    pub fn links(&self, element: usize) -> BTreeSet<usize> {
        let own = &self.elements[element];
        let arriving =
            self.elements.iter().flat_map(|it| it.ends.iter().flatten()).filter(|it| it.vertex == own.name);
        let leaving = own.ends.iter().flatten().flat_map(|it| &it.pairs).map(|it| it.0);
        arriving
            .flat_map(|it| &it.pairs)
            .map(|it| it.1)
            .chain(leaving)
            .chain(own.key.iter().copied())
            .collect()
    }

    /// Some values of an element's rows, each named by [`value_name`].
    pub fn rows(&self, element: usize, places: impl IntoIterator<Item = usize>) -> SetExpr {
        let own = &self.elements[element];
        let columns =
            places.into_iter().map(|it| (value_name(element, it), own.values[it].clone())).collect();
        syntax::select(columns, vec![own.table()], Vec::new())
    }

    /// A NULL with the type and collation of a value.
    pub fn null(&self, element: usize, place: usize) -> Expr {
        let own = &self.elements[element];
        syntax::scalar_subquery(own.values[place].clone(), own.table(), syntax::never())
    }
}

impl Element {
    pub fn table(&self) -> orrery_parse::ast::TableExpr {
        syntax::table(&Ref::Object(self.relation).name(), &self.name)
    }

    pub fn properties(&self) -> impl Iterator<Item = &(String, usize)> {
        self.labels.iter().flat_map(|it| &it.properties)
    }

    pub fn property(&self, name: &str) -> Option<usize> {
        self.properties().find(|it| it.0 == name).map(|it| it.1)
    }

    pub fn matches(&self, label: &LabelExpr) -> bool {
        match label {
            LabelExpr::Name(name) => self.labels.iter().any(|it| it.name == name.text),
            LabelExpr::Any => true,
            LabelExpr::Not(inner) => !self.matches(inner),
            LabelExpr::And(all) => all.iter().all(|it| self.matches(it)),
            LabelExpr::Or(all) => all.iter().any(|it| self.matches(it)),
        }
    }
}

/// Not the property's own name, which would hide a variable or an outer column of that name.
pub(super) fn value_name(element: usize, place: usize) -> String {
    format!("value {element}.{place}")
}
