//! Creates each object after those that it depends on.

use super::syntax::{self, path};
use super::{Script, relations, routines};
use orrery_expr::functions::extensions::Members;
use orrery_types::catalog::{Catalog, Node, View, is_temporary};
use std::collections::{BTreeMap, BTreeSet};

/// What must exist when an object is created, by ids. Foreign keys, policies, the owners of sequences and the
/// parents of partitions come in statements of their own.
pub(super) fn prerequisites(catalog: &Catalog) -> BTreeMap<u32, BTreeSet<u32>> {
    let mut all: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
    for dependency in catalog.dependencies() {
        let (id, on) = (dependency.dependent.object(), dependency.on.object());
        let is_separate = match dependency.dependent {
            Node::ForeignKey(..) | Node::Policy(..) | Node::Trigger(..) | Node::Rule(..) => true,
            Node::Object(_) => dependency.is_automatic && !is_identity(catalog, id),
            _ => false,
        };
        if on != id && !is_separate {
            all.entry(id).or_default().insert(on);
        }
    }
    all
}

/// Whether CREATE TABLE makes this sequence.
fn is_identity(catalog: &Catalog, id: u32) -> bool {
    let owner = catalog.sequences.get(&id).and_then(|it| it.owner);
    let column = owner.and_then(|(table, ordinal)| catalog.table_by_id(table)?.columns.get(ordinal));
    column.and_then(|it| it.identity).is_some_and(|it| it.sequence == id)
}

/// The tables and views, and all that needs one of them.
pub(super) fn needing_relations(catalog: &Catalog) -> BTreeSet<u32> {
    let mut dependents: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for (id, needs) in prerequisites(catalog) {
        needs.into_iter().for_each(|on| dependents.entry(on).or_default().push(id));
    }
    let tables = catalog.tables.values().map(|it| it.id.0);
    let (mut open, mut all): (Vec<u32>, _) =
        (tables.chain(catalog.views.values().map(|it| it.id)).collect(), BTreeSet::new());
    while let Some(id) = open.pop() {
        all.insert(id);
        open.extend(dependents.remove(&id).unwrap_or_default());
    }
    all
}

impl Script<'_> {
    /// Creates these objects and their prerequisites, unless that was done.
    pub(super) fn make(&mut self, ids: &[u32]) {
        let mut stack: Vec<(u32, bool)> = ids.iter().rev().map(|id| (*id, false)).collect();
        while let Some((id, is_ready)) = stack.pop() {
            if is_ready {
                self.create(id);
            } else if self.visited.insert(id) {
                stack.push((id, true));
                stack
                    .extend(self.prerequisites.remove(&id).into_iter().flatten().rev().map(|it| (it, false)));
            }
        }
    }

    /// Creates the views that depend on themselves without their queries. Returns the statements that add those.
    pub(super) fn break_cycles(&mut self) -> Vec<String> {
        let catalog = self.catalog;
        let mut replacements = Vec::new();
        for view in catalog.views.values().filter(|view| !is_temporary(&view.name)) {
            if self.is_in_cycle(view) && self.visited.insert(view.id) {
                self.out.after.push(syntax::view_of_nulls(catalog, view));
                replacements.push(syntax::view(catalog, view).replacen("CREATE", "CREATE OR REPLACE", 1));
            }
        }
        replacements
    }

    pub(super) fn is_in_cycle(&self, view: &View) -> bool {
        // Only OR REPLACE closes a cycle, by naming an object that is not older than the view.
        let mut open = Vec::from_iter(view.depends.iter().filter(|id| **id >= view.id));
        let mut reached = BTreeSet::new();
        while let Some(id) = open.pop() {
            if reached.insert(id) {
                open.extend(self.prerequisites.get(id).into_iter().flatten());
            }
        }
        reached.contains(&view.id)
    }

    fn create(&mut self, id: u32) {
        let catalog = self.catalog;
        if catalog.name_by_id(id).is_none_or(is_temporary) || catalog.extension_of(id).is_some() {
            return;
        }
        let statements = if let Some(ty) = catalog.types.get(&id) {
            self.made.insert(ty.name.clone());
            routines::type_statements(catalog, ty)
        } else if let Some(object) = catalog.text_objects.get(&id) {
            orrery_sql::system::text_search::statements(catalog, object)
        } else if let Some(function) = catalog.functions.get(&id) {
            vec![routines::function_statement(catalog, function)]
        } else if let Some(view) = catalog.view_by_id(id) {
            self.view(view)
        } else {
            return catalog.table_by_id(id).into_iter().for_each(|table| self.table_and_rows(table));
        };
        if self.has_rows { &mut self.out.after } else { &mut self.out.before }.extend(statements);
    }

    fn view(&mut self, view: &View) -> Vec<String> {
        let catalog = self.catalog;
        let mut statements = vec![syntax::view(catalog, view)];
        if let Some(table) = catalog.table_by_id(view.id) {
            statements
                .extend(table.indexes.iter().map(|index| relations::create_index(catalog, table, index)));
        }
        if view.materialized == Some(true) {
            self.refreshes.push(format!("REFRESH MATERIALIZED VIEW {}", path(catalog, &view.name)));
        }
        statements
    }
}
