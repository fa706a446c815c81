//! Tells the store the columns of each table, and its option `layout`.

use super::catalog_cache::SchemaCache;
use super::database::DatabaseState;
use orrery_base::task::lock;
use orrery_store::pages::{Layout, LayoutSource, TreeLayout, TreeLayouts};
use orrery_types::catalog::options::Parameter;
use orrery_types::catalog::{Catalog, CatalogFormat, Table};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

pub(crate) struct TableLayouts {
    schema: Arc<SchemaCache>,
    /// In a cluster, a node must be able to go back to its old release until all have the new one.
    needs_newest_format: bool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    default: Layout,
    /// Those of transactions that have changed the schema: one may load a table that it has created.
    uncommitted: Vec<Weak<Catalog>>,
    /// The last answer, and the catalogs that it was made of.
    cached: Option<(Vec<Weak<Catalog>>, TreeLayouts)>,
}

impl TableLayouts {
    pub(crate) fn install(store: &Arc<orrery_store::Store>, schema: Arc<SchemaCache>) -> Arc<TableLayouts> {
        let state = Mutex::new(State { default: store.default_layout(), ..State::default() });
        let layouts = Arc::new(TableLayouts { schema, needs_newest_format: store.member().is_some(), state });
        store.pages().set_layout_source(layouts.clone());
        layouts
    }

    /// Sets the layout of tables that name none, for as long as the database is open.
    pub(crate) fn set_default(&self, layout: Layout) {
        let state = &mut *lock(&self.state);
        (state.default, state.cached) = (layout, None);
    }

    /// The layout that applies to a table.
    pub(crate) fn of(&self, catalog: &Catalog, table: &Table) -> Layout {
        layout_of(catalog, table).unwrap_or(lock(&self.state).default)
    }

    /// The name of the table in this tree, committed or not, if it `counts`.
    pub(crate) fn name_of(
        &self,
        tree: orrery_base::TreeId,
        counts: impl Fn(&Table) -> bool,
    ) -> Option<String> {
        let uncommitted = Vec::from_iter(lock(&self.state).uncommitted.iter().filter_map(Weak::upgrade));
        self.schema.last_known().into_iter().chain(uncommitted).find_map(|catalog| {
            let table = catalog.tables.values().find(|it| it.tree == tree && counts(it))?;
            Some(catalog.shown_name(&table.name).to_string())
        })
    }

    /// A transaction has made this catalog.
    pub(crate) fn add_uncommitted(&self, catalog: &Arc<Catalog>) {
        let all = &mut lock(&self.state).uncommitted;
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(catalog));
    }
}

impl LayoutSource for TableLayouts {
    fn allows_long_values(&self) -> bool {
        // Older programs refuse this catalog. The transaction that creates the first table of a single node gives it that version.
        self.schema.last_known().is_some_and(|catalog| {
            catalog.format >= CatalogFormat::V10 || !self.needs_newest_format && catalog.tables.is_empty()
        })
    }

    fn layouts(&self) -> TreeLayouts {
        let committed = self.schema.last_known();
        let state = &mut *lock(&self.state);
        let catalogs =
            Vec::from_iter(committed.into_iter().chain(state.uncommitted.iter().filter_map(Weak::upgrade)));
        let is_same =
            |known: &[Weak<Catalog>]| known.iter().map(Weak::as_ptr).eq(catalogs.iter().map(Arc::as_ptr));
        if let Some((_, layouts)) = state.cached.as_ref().filter(|it| is_same(&it.0)) {
            return layouts.clone();
        }
        let mut all = BTreeMap::new();
        for catalog in
            catalogs.iter().filter(|it| !self.needs_newest_format || it.format >= CatalogFormat::V4)
        {
            for table in catalog.tables.values() {
                all.entry(table.tree).or_insert_with(|| TreeLayout {
                    layout: layout_of(catalog, table).unwrap_or(state.default),
                    format: orrery_exec::row_format(table),
                    may_chunk: !self.needs_newest_format || catalog.format >= CatalogFormat::V10,
                });
            }
        }
        state.cached.insert((catalogs.iter().map(Arc::downgrade).collect(), Arc::new(all))).1.clone()
    }
}

/// A partition that names no layout has its parent's.
fn layout_of(catalog: &Catalog, table: &Table) -> Option<Layout> {
    let own = table.declared.options.text(Parameter::Layout).and_then(Layout::named);
    own.or_else(|| layout_of(catalog, catalog.table_by_id(*table.inheritance.parents.first()?)?))
}

/// A checkpoint goes by the last catalog that was loaded. Damage to the catalog must not keep it from running.
pub(crate) async fn refresh(db: &DatabaseState, cx: &orrery_base::Cx) {
    db.best_effort(cx, "catalog refresh", super::catalog_cache::newest(db, cx).await);
}
