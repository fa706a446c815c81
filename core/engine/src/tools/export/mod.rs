//! The schema as a script: the statements that recreate it in an empty database, split into those before and
//! those after the data, and the queries that export each table's rows.
//!
//! 1. The statements run in the order they stand in: whatever one names was made before.
//! 2. What rows could break while they arrive in any order (unique and foreign keys) comes after them; what
//!    belongs to each row alone (types, checks, generated columns, primary keys) before. Indexes that keep an
//!    expression in the rows come before them, too, so that no row is written twice.
//! 3. What is in `public` is named without its schema; everything else with it.
//! 4. Names of sequences, indexes and constraints are the old ones, also where CREATE would choose another.
//!
//! It knows nothing of files and formats: the caller reads the rows and writes the script. Temporary tables,
//! statistics and the history are no part of it.

mod access;
mod children;
mod comments;
mod declared;
mod deferred;
mod order;
mod publications;
mod relations;
mod roles;
mod routines;
mod syntax;

use crate::session::Session;
use crate::state::sequences;
use crate::state::session::SessionHandle;
use crate::statement::{bind, shard_layout};
use orrery_base::task::Task;
use orrery_base::{Cx, Result};
use orrery_types::catalog::{Catalog, Table, is_temporary};
use std::collections::{BTreeMap, BTreeSet};
use syntax::{literal, name, path};

pub(crate) use relations::create_index;

/// The statements that recreate a schema, and how to export its rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemaScript {
    /// What comes before the rows.
    pub before: Vec<String>,
    /// Whose rows come then, in this order.
    pub tables: Vec<TableRows>,
    /// What comes after the rows.
    pub after: Vec<String>,
}

/// How a table's rows are exported and imported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableRows {
    /// The table's name, as it is.
    pub table: String,
    /// The table and the columns that are given back (generated ones are not), as COPY and INSERT name them.
    /// Without columns: the rows have nothing but their number.
    pub target: String,
    /// How many columns that are.
    pub column_count: usize,
    /// The query that reads the rows, these columns in this order; without columns it counts them.
    pub query: String,
}

/// The script of the schema as the session sees it now. Errors: 25P02; 42501 but for superusers.
async fn script(session: &SessionHandle, cx: &Cx) -> Result<SchemaScript> {
    let (state, scope, catalog) = bind::read_catalog(session, cx).await?;
    let viewer = scope.view.of(&catalog).viewer.clone();
    let catalog = Catalog { viewer, ..(*catalog).clone() };
    catalog.require_superuser("export a database")?;
    let mut catalog = catalog.without_server();
    catalog.fold_hypertables();
    let mut positions = BTreeMap::new();
    for sequence in catalog.sequences.values().filter(|it| it.name.is_some()) {
        positions.insert(sequence.id, sequences::position_of(&session.db, cx, &scope.txn, sequence).await?);
    }
    let layout = scope.txn.shard_layout(cx).await?;
    if state.explicit.is_none() {
        scope.txn.rollback();
    }
    deferred::remove_users_of_temporary(&mut catalog);
    let broken = deferred::remove_broken_views(&mut catalog);
    let (early, deferred) = deferred::split(&catalog);
    let mut script = Script {
        catalog: &early,
        prerequisites: order::prerequisites(&early),
        visited: BTreeSet::new(),
        deferred,
        has_rows: false,
        refreshes: Vec::new(),
        made: BTreeSet::new(),
        out: SchemaScript::default(),
    };
    script.before_the_rows();
    script.out.before.extend(in_cluster_only(&shard_layout::statements(&catalog, &layout)));
    script.has_rows = true;
    script.after_the_rows();
    let alterations = declared::alterations(&catalog, &script.lasting_tables());
    script.out.after.extend(alterations);
    script.remaining_objects();
    script.out.after.extend(broken);
    script.out.after.extend(routines::trigger_statements(&catalog));
    script.out.after.extend(routines::rule_statements(&catalog));
    script.out.after.extend(catalog.publications.values().map(|it| publications::statement(&catalog, it)));
    script.out.after.extend(comments::statements(&catalog));
    script.positions(&positions);
    script.out.after.extend(access::statements(&catalog));
    script.out.after.extend(comments::policy_statements(&catalog));
    script.out.after.append(&mut script.refreshes);
    Ok(script.out)
}

/// Wraps the statements that shard tables, so that a database outside a cluster takes the script too.
fn in_cluster_only(statements: &[String]) -> Option<String> {
    let runs =
        String::from_iter(statements.iter().map(|statement| format!("EXECUTE {}; ", literal(statement))));
    let handler =
        "WHEN object_not_in_prerequisite_state THEN RAISE NOTICE 'the tables are not sharded: %', SQLERRM;";
    (!statements.is_empty())
        .then(|| format!("DO {}", dollar_quoted(&format!("BEGIN {runs}EXCEPTION {handler} END"))))
}

fn dollar_quoted(body: &str) -> String {
    let tag = (0..)
        .map(|number| format!("$shards{number}$"))
        .find(|tag| !body.contains(tag))
        .expect("a text is finite");
    format!("{tag}{body}{tag}")
}

/// A script under way.
struct Script<'c> {
    /// Without what is `deferred`.
    catalog: &'c Catalog,
    prerequisites: BTreeMap<u32, BTreeSet<u32>>,
    /// The objects that were created, or are waiting for their prerequisites.
    visited: BTreeSet<u32>,
    deferred: Vec<deferred::Deferred>,
    /// Whether the statements come after the rows.
    has_rows: bool,
    /// What fills materialized views once they have their owners, who may see fewer rows than a superuser.
    refreshes: Vec<String>,
    /// The names that are taken by what was made so far.
    made: BTreeSet<String>,
    out: SchemaScript,
}

impl Script<'_> {
    fn lasting_tables(&self) -> Vec<&Table> {
        let is_lasting = |table: &&Table| {
            !is_temporary(&table.name) && !self.catalog.materialized.contains_key(&table.id.0)
        };
        self.catalog.tables.values().map(|it| &**it).filter(is_lasting).collect()
    }

    fn rows_name_objects(&self) -> bool {
        let mut columns = self.lasting_tables().into_iter().flat_map(Table::visible);
        columns.any(|(_, column)| self.catalog.names_objects(column.ty))
    }

    fn before_the_rows(&mut self) {
        let catalog = self.catalog;
        self.out.before = roles::statements(&catalog.access);
        if !catalog.locale.is_plain() {
            self.out.before.insert(0, catalog.locale.statement());
        }
        self.schemas();
        self.out.before.extend(declared::extensions(catalog));
        self.sequences();
        if !catalog.functions.is_empty() {
            self.out.before.push("SET check_function_bodies = off".to_owned());
        }
        let late = order::needing_relations(catalog);
        let early = catalog
            .types
            .keys()
            .chain(catalog.text_objects.keys())
            .chain(catalog.functions.keys())
            .filter(|id| !late.contains(id));
        self.make(&Vec::from_iter(BTreeSet::from_iter(early.copied())));
        self.make(&self.lasting_tables().iter().map(|it| it.id.0).collect::<Vec<_>>());
        if !self.rows_name_objects() {
            return;
        }
        // A row may name an index, a view or a function, which must exist by then.
        let indexes = self.indexes();
        self.out.before.extend(indexes);
        if !catalog.views.values().any(|view| self.is_in_cycle(view)) {
            let views = catalog.views.values().chain(catalog.materialized.values()).map(|view| view.id);
            self.make(&Vec::from_iter(
                views.chain(catalog.functions.keys().chain(catalog.types.keys()).copied()),
            ));
        }
    }

    /// Views, and the types and functions that need a relation.
    fn remaining_objects(&mut self) {
        let catalog = self.catalog;
        let replacements = self.break_cycles();
        let views = catalog.views.values().chain(catalog.materialized.values()).map(|it| &it.id);
        self.make(
            &catalog.types.keys().chain(catalog.functions.keys()).chain(views).copied().collect::<Vec<_>>(),
        );
        self.out.after.extend(replacements);
        if !catalog.functions.is_empty() {
            self.out.after.push("RESET check_function_bodies".to_owned());
        }
    }

    fn schemas(&mut self) {
        if self.catalog.lacks_public {
            self.out.before.push("DROP SCHEMA public".to_owned());
        }
        let names = self.catalog.schemas.values().map(|it| format!("CREATE SCHEMA {}", name(it)));
        self.out.before.extend(names);
    }

    /// Those that are no column's identity: CREATE TABLE makes the others.
    fn sequences(&mut self) {
        let tables = self.catalog.tables.values();
        let columns = tables.flat_map(|table| &table.columns);
        let of_identities = BTreeSet::from_iter(columns.filter_map(|it| Some(it.identity?.sequence)));
        for sequence in self.catalog.sequences.values().filter(|it| !of_identities.contains(&it.id)) {
            let Some(shown) = sequence.name.as_ref().filter(|it| !is_temporary(it)) else { continue };
            let ty = sequence.ty.name();
            let options = syntax::sequence_options(sequence);
            self.out.before.push(format!("CREATE SEQUENCE {} AS {ty} {options}", path(self.catalog, shown)));
            self.made.insert(shown.clone());
        }
    }

    /// Where the sequences stand, and what statistics there were.
    fn positions(&mut self, positions: &BTreeMap<u32, (i64, bool)>) {
        let mut moved = Vec::new();
        for (id, &(value, is_called)) in positions {
            let Some(sequence) = self.catalog.sequences.get(id) else { continue };
            let Some(shown) = sequence.name.as_ref().filter(|it| !is_temporary(it)) else { continue };
            if (value, is_called) != (sequence.start, false) {
                moved.push(format!(
                    "SELECT setval({}, {value}, {is_called})",
                    literal(&path(self.catalog, shown))
                ));
            }
        }
        // By name: ids are not the same in the copy.
        moved.sort();
        self.out.after.extend(moved);
        let analyzed = self.lasting_tables().into_iter().filter(|it| it.statistics.is_some());
        let analyze: Vec<String> =
            analyzed.map(|it| format!("ANALYZE {}", path(self.catalog, &it.name))).collect();
        self.out.after.extend(analyze);
    }
}

impl Session {
    /// Returns the statements that recreate the schema as the session sees it, and the queries that export
    /// each table's rows. Errors: 25P02 in a failed transaction block.
    pub fn schema_script(&self) -> Task<Result<SchemaScript>> {
        self.handle.task(move |session, cx| async move { script(&session, &cx).await })
    }
}
