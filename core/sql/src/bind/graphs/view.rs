//! How a property graph is stored: as a view, whose WITH queries have the values of the element tables, and whose rows say what those
//! values are (`docs/internals/format.md`). So a graph has a view's owner, privileges and dependencies, follows renames, and passes through `pg_dump`.
//!
//! Anybody can write such a view by hand, so [`decode`] trusts nothing.

use super::model::{Element, Graph, Label};
use super::syntax::{self, column, node, number};
use orrery_parse::ast::{CommonTable, Expr, ExprKind, Query, SelectItem, SetExpr, Statement, TableExpr};
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::{Ref, View};

const LIST: &str = "parts";
const COLUMNS: [&str; 6] = ["element", "part", "name", "property", "place", "referenced_place"];
/// The view shows no places.
const SHOWN_COUNT: usize = 4;
/// The first row, with the version of this form.
const HEAD: [&str; 4] = ["", "property graph", "1", ""];
const ENDS: [&str; 2] = ["source", "destination"];

pub(super) fn encode(graph: &Graph) -> Query {
    // A value that has lost its use must not keep its column from being dropped.
    let kept = Vec::from_iter(graph.elements.iter().enumerate().map(|(index, element)| {
        let mut places = graph.links(index);
        places.extend(element.properties().map(|it| it.1));
        places
    }));
    let renumbered = |element: usize, place: usize| kept[element].range(..place).count();
    let mut rows = vec![row(HEAD, [0, 0])];
    for (index, Element { name, key, ends, labels, .. }) in graph.elements.iter().enumerate() {
        rows.extend(key.iter().map(|it| row([name, "key", "", ""], [renumbered(index, *it), 0])));
        for (end, part) in ends.iter().flatten().zip(ENDS) {
            let vertex = graph.find(&end.vertex, false).expect("an edge's vertices are in its graph");
            rows.extend(end.pairs.iter().map(|it| {
                row([name, part, &end.vertex, ""], [renumbered(index, it.0), renumbered(vertex, it.1)])
            }));
        }
        for label in labels {
            rows.push(row([name, "label", &label.name, ""], [0, 0]));
            rows.extend(
                label
                    .properties
                    .iter()
                    .map(|it| row([name, "property", &label.name, &it.0], [renumbered(index, it.1), 0])),
            );
        }
    }
    let with = kept
        .into_iter()
        .enumerate()
        .map(|(index, places)| syntax::common_table(&format!("element {index}"), graph.rows(index, places)));
    let shown = COLUMNS[..SHOWN_COUNT].iter().map(|it| ((*it).to_owned(), column(LIST, it))).collect();
    let list = syntax::derived(SetExpr::Values { rows, at: 0 }, LIST, &COLUMNS);
    syntax::query(with.collect(), syntax::select(shown, vec![list], Vec::new()))
}

fn row(texts: [&str; 4], places: [usize; 2]) -> Vec<Expr> {
    texts.map(|it| node(ExprKind::String(it.to_owned()))).into_iter().chain(places.map(number)).collect()
}

/// `None` for any other view. Errors in the values will be reported at `at`.
pub(super) fn decode(view: &View, at: u32) -> Option<Graph> {
    let parsed = orrery_parse::stored::statements(&view.query).ok()?.pop()?;
    let Statement::Query(Query { with, body: SetExpr::Select(select), .. }) = &*parsed.statement else {
        return None;
    };
    let [TableExpr::Subquery { query, .. }] = &select.from[..] else { return None };
    let SetExpr::Values { rows, .. } = &query.body else { return None };
    let mut rows = rows.iter().map(|row| row.iter().map(literal).collect::<Option<Vec<_>>>());
    rows.next()?.filter(|it| it.starts_with(&HEAD))?;
    let mut graph = Graph::default();
    for row in rows {
        let [own, part, name, property, place, referenced] = row?[..] else { return None };
        if graph.elements.last().is_none_or(|it| it.name != own) {
            graph.elements.push(element(own, with.get(graph.elements.len())?, at)?);
        }
        let (element, place) = (graph.elements.last_mut()?, place.parse().ok()?);
        element.values.get::<usize>(place)?;
        match part {
            "key" => element.key.push(place),
            "label" => element.labels.push(Label { name: name.to_owned(), properties: Vec::new() }),
            "property" => element.labels.last_mut()?.properties.push((property.to_owned(), place)),
            _ => {
                let end =
                    &mut element.ends.get_or_insert_default()[ENDS.iter().position(|it| *it == part)?];
                name.clone_into(&mut end.vertex);
                end.pairs.push((place, referenced.parse().ok()?));
            }
        }
    }
    let is_whole = graph.elements.iter().enumerate().all(|(index, it)| {
        let has_vertices = it.ends.iter().flatten().all(|end| graph.find(&end.vertex, false).is_some());
        has_vertices && !it.key.is_empty() && graph.links(index).last() < Some(&it.values.len())
    });
    is_whole.then_some(graph)
}

fn literal(expr: &Expr) -> Option<&str> {
    match &expr.kind {
        ExprKind::String(text) | ExprKind::Number(text) => Some(text),
        // A dump writes the types of strings.
        ExprKind::Cast { input, .. } => literal(input),
        _ => None,
    }
}

fn element(name: &str, rows: &CommonTable, at: u32) -> Option<Element> {
    let SetExpr::Select(select) = &rows.query.body else { return None };
    let ([TableExpr::Table { name: table, .. }], None) = (&select.from[..], &select.filter) else {
        return None;
    };
    let Ref::Object(relation) = Ref::of(&table.text)? else { return None };
    let value = |item: &SelectItem| {
        let SelectItem::Expr { mut expr, .. } = item.clone() else { return None };
        walk(Node::Expr(&mut expr), &mut |node| {
            let Node::Expr(expr) = node else { return };
            expr.at = at;
            match &mut expr.kind {
                ExprKind::Column { table: Some(range), .. } | ExprKind::Column { name: range, .. } => {
                    *range = syntax::name(name)
                }
                ExprKind::Function(call) => call.name.at = at,
                _ => {}
            }
        });
        Some(expr)
    };
    let values = select.items.iter().map(value).collect::<Option<_>>()?;
    Some(Element { name: name.to_owned(), relation, values, ..Element::default() })
}
