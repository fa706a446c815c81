//! Which columns of tables a view shows unchanged. By them it inherits their foreign keys.

use orrery_parse::ast::{CommonTable, ExprKind, Query, SelectItem, SetExpr, Statement, TableExpr};
use orrery_types::catalog::{Catalog, Ref};
use std::collections::BTreeMap;

/// A table's id, and the ordinal of its column.
pub(crate) type Origin = (u32, usize);

/// Views and subqueries are followed so deep.
const DEPTH_MAX: usize = 32;

/// The columns of a table or view that have an origin.
pub(crate) fn origins(catalog: &Catalog, relation: u32) -> Vec<(&str, Origin)> {
    let mut tracer = Tracer { catalog, parsed: BTreeMap::new() };
    catalog
        .attributes(relation)
        .into_iter()
        .filter_map(|(place, name)| Some((name, tracer.in_relation(relation, place as usize, DEPTH_MAX)?)))
        .collect()
}

struct Tracer<'a> {
    catalog: &'a Catalog,
    parsed: BTreeMap<u32, Option<std::sync::Arc<Statement>>>,
}

impl Tracer<'_> {
    fn in_relation(&mut self, id: u32, place: usize, depth: usize) -> Option<Origin> {
        let Some(view) = self.catalog.view_by_id(id) else { return Some((id, place)) };
        let parse = || Some(orrery_parse::stored::statements(&view.query).ok()?.pop()?.statement);
        let statement = self.parsed.entry(id).or_insert_with(parse).clone()?;
        let Statement::Query(query) = &*statement else { return None };
        self.in_query(query, &[], place, depth)
    }

    fn in_query(
        &mut self,
        query: &Query,
        outer: &[&CommonTable],
        place: usize,
        depth: usize,
    ) -> Option<Origin> {
        let (SetExpr::Select(select), depth) = (&query.body, depth.checked_sub(1)?) else { return None };
        let SelectItem::Expr { expr, .. } = select.items.get(place)? else { return None };
        let ExprKind::Column { table: Some(range), name } = &expr.kind else { return None };
        let place = match Ref::of(&name.text)? {
            Ref::Attribute { of, place } => return self.in_relation(of, place as usize, depth),
            Ref::Column { place, .. } => place as usize,
            _ => return None,
        };
        let (visible, mut open) =
            (Vec::from_iter(outer.iter().copied().chain(&query.with)), Vec::from_iter(&select.from));
        loop {
            match open.pop()? {
                TableExpr::Join { left, right, .. } => open.extend([&**left, right]),
                TableExpr::Subquery { query, alias: Some(alias), .. } if alias.name.text == range.text => {
                    return self.in_query(query, &visible, place, depth);
                }
                TableExpr::Table { name, alias: Some(alias), .. } if alias.name.text == range.text => {
                    let index = visible.iter().rposition(|it| it.name.text == name.text)?;
                    return self.in_query(&visible[index].query, &visible[..index], place, depth);
                }
                _ => {}
            }
        }
    }
}
