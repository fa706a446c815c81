//! A plan's document as PostgreSQL's XML and YAML.

use orrery_types::json::{self, Node, Value};
use std::fmt::Write as _;

/// `query` is the one object that the JSON format has in its list.
pub(super) fn xml(query: &Node) -> String {
    let mut out = String::from("<explain xmlns=\"http://www.postgresql.org/2009/explain\">\n");
    element(&mut out, "Query", query, 1);
    out + "</explain>"
}

fn element(out: &mut String, name: &str, node: &Node, depth: usize) {
    let (indent, tag) = ("  ".repeat(depth), name.replace(|c: char| !c.is_ascii_alphanumeric(), "-"));
    let _ = write!(out, "{indent}<{tag}>");
    match &node.value {
        Value::Object(members) => {
            out.push('\n');
            members.iter().for_each(|(name, member)| element(out, name, member, depth + 1));
            out.push_str(&indent);
        }
        Value::Array(items) => {
            out.push('\n');
            let name = if name == "Plans" { "Plan" } else { "Item" };
            items.iter().for_each(|item| element(out, name, item, depth + 1));
            out.push_str(&indent);
        }
        Value::String(text) | Value::Number(text) => {
            out.push_str(&text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"));
        }
        _ => {}
    }
    let _ = writeln!(out, "</{tag}>");
}

/// See [`xml`].
pub(super) fn yaml(query: &Node) -> String {
    let mut out = String::from("- ");
    value(&mut out, query, 1);
    out
}

/// Writes a value from where the line stands; further lines are `depth` levels in.
fn value(out: &mut String, node: &Node, depth: usize) {
    let line = |out: &mut String, depth: usize| out.extend(["\n", &"  ".repeat(depth)]);
    match &node.value {
        Value::Object(members) => {
            for (place, (name, member)) in members.iter().enumerate() {
                if place > 0 {
                    line(out, depth);
                }
                let _ = write!(out, "{name}: ");
                if matches!(member.value, Value::Object(_)) {
                    line(out, depth + 1);
                }
                value(out, member, depth + 1);
            }
        }
        Value::Array(items) => {
            for item in items {
                line(out, depth);
                out.push_str("- ");
                value(out, item, depth + 1);
            }
        }
        _ => json::write_pretty(out, node, 0),
    }
}
