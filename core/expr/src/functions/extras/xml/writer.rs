//! Writes a node that XPath has found as a value of its own.

use super::nodes::MeteredNode;
use orrery_base::{Error, Result, SqlState};
use roxmltree::Node;
use xpath_eval::{Node as _, NodeKind};

const DEPTH_MAX: usize = 256;

/// Errors: 54001.
pub(super) fn write(found: MeteredNode<'_>) -> Result<String> {
    match found.kind() {
        NodeKind::Attribute | NodeKind::Namespace | NodeKind::Text => Ok(escaped(&found.string_value())),
        NodeKind::Root => found.children().map(|child| Ok(write(child)? + "\n")).collect(),
        _ => {
            let mut writer = Writer::default();
            writer.node(found, 0)?;
            found.meter.charge(writer.out.len());
            Ok(writer.out)
        }
    }
}

pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('\r', "&#13;")
}

#[derive(Default)]
struct Writer<'a> {
    out: String,
    /// The prefixes that the open elements declare. `None` is the default namespace.
    declared: Vec<Option<&'a str>>,
    /// The prefixes that are used within the found element, but declared outside it.
    inherited: Vec<Option<&'a str>>,
}

impl<'a> Writer<'a> {
    fn node(&mut self, found: MeteredNode<'a>, depth: usize) -> Result<()> {
        if depth > DEPTH_MAX {
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, "the XML document is nested too deeply"));
        }
        let text = found.node.text().unwrap_or_default();
        match (found.kind(), found.node.pi()) {
            (NodeKind::Element, _) => self.element(found, depth)?,
            (NodeKind::Comment, _) => self.out.extend(["<!--", text, "-->"]),
            (_, Some(roxmltree::PI { target, value: Some(value) })) => {
                self.out.extend(["<?", target, " ", value, "?>"])
            }
            (_, Some(roxmltree::PI { target, value: None })) => self.out.extend(["<?", target, "?>"]),
            _ => self.out.push_str(&escaped(text)),
        }
        Ok(())
    }

    fn element(&mut self, found: MeteredNode<'a>, depth: usize) -> Result<()> {
        let element = found.node;
        let name = qualified_name(element, element.range().start + 1);
        self.out.extend(["<", name]);
        let outer_count = self.declared.len();
        for namespace in element.namespaces() {
            if element.parent().and_then(|parent| parent.lookup_namespace_uri(namespace.name()))
                != Some(namespace.uri())
            {
                self.declared.push(namespace.name());
                self.out.push_str(&declaration(element, namespace.name()));
            }
        }
        let declarations_end = self.out.len();
        self.use_prefix(name.split_once(':').map(|(prefix, _)| prefix));
        for own in element.attributes() {
            let name = qualified_name(element, own.range().start);
            if let Some((prefix, _)) = name.split_once(':') {
                self.use_prefix(Some(prefix));
            }
            self.out.push_str(&attribute(name, own.value()));
        }
        if element.has_children() {
            self.out.push('>');
            found.children().try_for_each(|child| self.node(child, depth + 1))?;
            self.out.extend(["</", name, ">"]);
        } else {
            self.out.push_str("/>");
        }
        self.declared.truncate(outer_count);
        if depth == 0 {
            let inherited =
                String::from_iter(self.inherited.iter().map(|prefix| declaration(element, *prefix)));
            self.out.insert_str(declarations_end, &inherited);
        }
        Ok(())
    }

    fn use_prefix(&mut self, prefix: Option<&'a str>) {
        if prefix != Some("xml") && !self.declared.contains(&prefix) && !self.inherited.contains(&prefix) {
            self.inherited.push(prefix);
        }
    }
}

/// The tree keeps no prefixes, so a name is taken from the source.
fn qualified_name<'a>(element: Node<'a, 'a>, start: usize) -> &'a str {
    let source = element.document().input_text().get(start..).unwrap_or_default();
    source.split(|c: char| c.is_ascii_whitespace() || "/>=".contains(c)).next().unwrap_or_default()
}

fn declaration(element: Node<'_, '_>, prefix: Option<&str>) -> String {
    let name = prefix.map_or_else(|| "xmlns".to_owned(), |prefix| format!("xmlns:{prefix}"));
    element.lookup_namespace_uri(prefix).map(|uri| attribute(&name, uri)).unwrap_or_default()
}

fn attribute(name: &str, value: &str) -> String {
    format!(
        " {name}=\"{}\"",
        escaped(value).replace('"', "&quot;").replace('\n', "&#10;").replace('\t', "&#9;")
    )
}
