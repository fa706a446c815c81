//! A parsed document in XPath's data model.
//!
//! The evaluator cannot be interrupted. So each node that it visits is charged to the governor, and after an error the document looks empty.

use orrery_base::{Error, Governor, Result};
use roxmltree::{Attribute, Document, Namespace, Node, NodeType};
use std::cell::{Cell, OnceCell};
use std::cmp::Ordering;
use xpath_eval::{ExpandedName, NodeKind};

pub(super) struct Meter<'a> {
    governor: &'a Governor,
    /// The evaluator may keep all that it was given.
    given_bytes: Cell<usize>,
    error: OnceCell<Error>,
}

#[derive(Clone, Copy)]
pub(super) struct MeteredNode<'a> {
    /// For an attribute or a namespace, this is its element.
    pub(super) node: Node<'a, 'a>,
    part: Part,
    pub(super) meter: &'a Meter<'a>,
}

/// In document order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Whole,
    Namespace(usize),
    Attribute(usize),
}

impl<'a> Meter<'a> {
    pub(super) fn new(governor: &'a Governor) -> Self {
        Meter { governor, given_bytes: Cell::new(0), error: OnceCell::new() }
    }

    /// Whether the work may go on.
    pub(super) fn charge(&self, byte_count: usize) -> bool {
        if self.error.get().is_some() {
            return false;
        }
        self.given_bytes.set(self.given_bytes.get().saturating_add(byte_count));
        let allowed = self
            .governor
            .spend(byte_count)
            .and_then(|()| self.governor.check_growing(self.given_bytes.get()));
        allowed.map_err(|error| self.fail(error)).is_ok()
    }

    pub(super) fn fail(&self, error: Error) {
        self.error.get_or_init(|| error);
    }

    /// The first error, after which the result means nothing.
    pub(super) fn finish(&self) -> Result<()> {
        self.error.get().cloned().map_or(Ok(()), Err)
    }
}

impl<'a> MeteredNode<'a> {
    pub(super) fn root(document: &'a Document<'a>, meter: &'a Meter<'a>) -> Self {
        MeteredNode { node: document.root(), part: Part::Whole, meter }
    }

    fn visit(self, node: Node<'a, 'a>, part: Part) -> Option<Self> {
        self.meter.charge(size_of::<Self>()).then_some(MeteredNode { node, part, ..self })
    }

    fn parts(self, count: usize, part: fn(usize) -> Part) -> impl Iterator<Item = Self> + 'a {
        (0..if self.part == Part::Whole { count } else { 0 })
            .map_while(move |place| self.visit(self.node, part(place)))
    }

    fn attribute(self, place: usize) -> Option<Attribute<'a, 'a>> {
        self.node.attributes().nth(place)
    }

    fn namespace(self, place: usize) -> Option<&'a Namespace<'a>> {
        self.node.namespaces().nth(place)
    }

    /// The namespace's URI and the local name.
    fn name(self) -> Option<(Option<&'a str>, &'a str)> {
        match self.part {
            Part::Attribute(place) => {
                self.attribute(place).map(|attribute| (attribute.namespace(), attribute.name()))
            }
            Part::Namespace(place) => Some((None, self.namespace(place)?.name().unwrap_or_default())),
            Part::Whole if self.node.is_element() => {
                let tag = self.node.tag_name();
                Some((tag.namespace().filter(|uri| !uri.is_empty()), tag.name()))
            }
            Part::Whole => Some((None, self.node.pi()?.target)),
        }
    }
}

impl PartialEq for MeteredNode<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.node == other.node && self.part == other.part
    }
}

impl Eq for MeteredNode<'_> {}

impl<'a> xpath_eval::Node<'a> for MeteredNode<'a> {
    fn kind(self) -> NodeKind {
        match (self.part, self.node.node_type()) {
            (Part::Attribute(_), _) => NodeKind::Attribute,
            (Part::Namespace(_), _) => NodeKind::Namespace,
            (_, NodeType::Root) => NodeKind::Root,
            (_, NodeType::Element) => NodeKind::Element,
            (_, NodeType::PI) => NodeKind::ProcessingInstruction,
            (_, NodeType::Comment) => NodeKind::Comment,
            (_, NodeType::Text) => NodeKind::Text,
        }
    }

    fn parent(self) -> Option<Self> {
        match self.part {
            Part::Whole => self.visit(self.node.parent()?, Part::Whole),
            _ => Some(MeteredNode { part: Part::Whole, ..self }),
        }
    }

    fn children(self) -> impl Iterator<Item = Self> + 'a {
        self.node
            .children()
            .take_while(move |_| self.part == Part::Whole)
            .map_while(move |child| self.visit(child, Part::Whole))
    }

    fn attributes(self) -> impl Iterator<Item = Self> + 'a {
        self.parts(self.node.attributes().len(), Part::Attribute)
    }

    fn namespaces(self) -> impl Iterator<Item = Self> + 'a {
        self.parts(self.node.namespaces().len(), Part::Namespace)
    }

    fn expanded_name(self) -> Option<ExpandedName> {
        let (uri, local) = self.name()?;
        self.meter
            .charge(local.len() + uri.map_or(0, str::len))
            .then(|| ExpandedName { namespace_uri: uri.map(str::to_owned), local_name: local.to_owned() })
    }

    fn has_expanded_name(self, uri: Option<&str>, local: &str) -> bool {
        self.name() == Some((uri, local))
    }

    fn string_value(self) -> String {
        let is_paid = |text: &&str| self.meter.charge(text.len() + 1);
        let value = match (self.part, self.node.node_type()) {
            (Part::Attribute(place), _) => self.attribute(place).map(|attribute| attribute.value()),
            (Part::Namespace(place), _) => self.namespace(place).map(Namespace::uri),
            (_, NodeType::PI) => self.node.pi().and_then(|instruction| instruction.value),
            (_, NodeType::Comment | NodeType::Text) => self.node.text(),
            (_, NodeType::Root | NodeType::Element) => {
                let texts = self
                    .node
                    .descendants()
                    .map(|node| node.text().filter(|_| node.is_text()).unwrap_or_default());
                return texts.take_while(is_paid).collect();
            }
        };
        value.filter(is_paid).unwrap_or_default().to_owned()
    }

    fn document_order(self, other: Self) -> Ordering {
        (self.node.id().get(), self.part).cmp(&(other.node.id().get(), other.part))
    }
}
