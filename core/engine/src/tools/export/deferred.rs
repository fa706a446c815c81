//! Parts of tables and domains that are added after the rows: NOT VALID checks, and the defaults, checks and
//! indexes that need a relation. A default may call a function that reads its own table, so no order of CREATE
//! statements would do.

use super::children::ChildTable;
use super::syntax::{self, name, path, stored};
use super::{order, relations, routines};
use orrery_sql::bind::view_error;
use orrery_types::catalog::{
    Catalog, Check, Definition, Index, Node, Table, UserType, UserTypeKind, is_temporary,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A statement that adds such a part.
pub(super) struct Deferred {
    /// The ids of what it names.
    pub needs: Vec<u32>,
    pub statement: String,
}

struct Splitter<'c> {
    catalog: &'c Catalog,
    late: BTreeSet<u32>,
    deferred: Vec<Deferred>,
}

/// The catalog without those parts, and the statements that add them.
pub(super) fn split(catalog: &Catalog) -> (Catalog, Vec<Deferred>) {
    let mut splitter = Splitter { catalog, late: order::needing_relations(catalog), deferred: Vec::new() };
    let mut rest = catalog.clone();
    for ty in catalog.types.values() {
        rest.types.insert(ty.id, Arc::new(splitter.domain(ty)));
    }
    // Child tables come first, so that a check stays local when the parent adds the same one.
    let mut tables: Vec<&Arc<Table>> = catalog.tables.values().filter(|it| !is_temporary(&it.name)).collect();
    tables.sort_by_cached_key(|it| catalog.descendants(it).len());
    for table in tables {
        rest.tables.insert(table.name.clone(), Arc::new(splitter.table(table)));
    }
    (rest, splitter.deferred)
}

/// Takes the views out that cannot be read: texts of an old file whose names are gone. Returns them as
/// comments, so that the rest of the script still runs.
pub(super) fn remove_broken_views(catalog: &mut Catalog) -> Vec<String> {
    if catalog.views.values().all(|it| it.query.is_resolved()) {
        return Vec::new();
    }
    let (whole, mut comments) = (catalog.clone(), Vec::new());
    for view in whole.views.values().filter(|it| !is_temporary(&it.name)) {
        let Some(error) = view_error(&whole, view) else { continue };
        let text = format!("Left out, because it cannot be read: {error}\n{}", syntax::view(&whole, view));
        comments.push(text.split(['\n', '\r']).map(|line| format!("-- {line}\n")).collect());
        catalog.views.remove(&view.name);
    }
    comments
}

/// Takes out the defaults, checks and functions that use a temporary object. They end with it.
pub(super) fn remove_users_of_temporary(catalog: &mut Catalog) {
    let roots: Vec<Node> =
        catalog.objects().filter(|it| is_temporary(it.name)).map(|it| Node::Object(it.id)).collect();
    for node in if roots.is_empty() { Vec::new() } else { catalog.cascade(&roots).order } {
        catalog.functions.remove(&node.object());
        let Some(mut table) = catalog.table_by_id(node.object()).map(|it| Table::clone(it)) else { continue };
        match &node {
            Node::Default(_, ordinal) => table.columns[*ordinal].default = None,
            Node::Check(_, name) => table.checks.retain(|it| it.name != *name),
            _ => continue,
        }
        catalog.insert_table(table);
    }
}

impl Splitter<'_> {
    fn is_late(&self, definition: &Definition) -> bool {
        definition.objects().iter().any(|id| self.late.contains(id))
    }

    fn is_late_check(&self, check: &Check) -> bool {
        check.unchecked || self.is_late(&check.expression)
    }

    fn defer(&mut self, owner: u32, mut needs: Vec<u32>, statement: String) {
        needs.push(owner);
        self.deferred.push(Deferred { needs, statement });
    }

    fn table(&mut self, whole: &Table) -> Table {
        let (catalog, id, mut table) = (self.catalog, whole.id.0, whole.clone());
        let shown = path(catalog, &whole.name);
        for column in table.columns.iter_mut().filter(|it| !it.hidden) {
            let Some(default) = column.default.take_if(|it| self.is_late(it)) else { continue };
            let (column, value) = (name(&column.name), stored(catalog, &default));
            let statement = format!("ALTER TABLE ONLY {shown} ALTER COLUMN {column} SET DEFAULT {value}");
            self.defer(id, default.objects(), statement);
        }
        let inherits = ChildTable::new(catalog, whole).is_some();
        table.checks.retain(|it| !self.is_late_check(it));
        for check in &whole.checks {
            if self.is_late_check(check) && !(inherits && check.inherited) {
                let statement = format!(
                    "ALTER TABLE {shown} ADD {}{}",
                    relations::check(catalog, check),
                    check.validity_words()
                );
                self.defer(id, check.expression.objects(), statement);
            }
        }
        for index in &whole.indexes {
            let needs = index_needs(whole, index);
            if needs.iter().any(|id| self.late.contains(id)) {
                table.indexes.retain(|it| it.name != index.name);
                self.defer(id, needs, relations::create_index(catalog, whole, index));
            }
        }
        table
    }

    fn domain(&mut self, whole: &UserType) -> UserType {
        let (catalog, mut ty) = (self.catalog, whole.clone());
        let UserTypeKind::Domain(domain) = &mut ty.kind else { return ty };
        let alter = format!("ALTER DOMAIN {}", path(catalog, &whole.name));
        if let Some(default) = domain.default.take_if(|it| self.is_late(it)) {
            self.defer(
                whole.id,
                default.objects(),
                format!("{alter} SET DEFAULT {}", stored(catalog, &default)),
            );
        }
        let (late, early): (Vec<Check>, _) = domain.checks.drain(..).partition(|it| self.is_late_check(it));
        domain.checks = early;
        for check in late {
            let statement =
                format!("{alter} ADD {}{}", routines::domain_check(catalog, &check), check.validity_words());
            self.defer(whole.id, check.expression.objects(), statement);
        }
        ty
    }
}

fn index_needs(table: &Table, index: &Index) -> Vec<u32> {
    let hidden = index.columns.iter().map(|it| &table.columns[it.ordinal]).filter(|it| it.hidden);
    hidden.flat_map(|it| &it.generated).flat_map(Definition::objects).collect()
}
