//! Expands a view in place of its name.

use crate::bind::binder::Binder;
use crate::bind::definitions::views::{column_places, without_positions};
use crate::bind::state::Level;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::Parsed;
use orrery_parse::ast::{self, Name};
use orrery_plan::Field;
use orrery_plan::logical::Query;
use orrery_types::catalog::{Table, View, ViewColumn};
use std::sync::Arc;

impl Binder<'_> {
    /// The view whose query takes the place of this name. In time travel a maintained view is one, since the change log has no history.
    pub(crate) fn expanded_view(&self, name: &Name) -> Option<Arc<View>> {
        let (catalog, stored) = (self.catalog, self.names().stored(&name.text));
        let maintained =
            catalog.viewer.is_past.then(|| catalog.table(&stored)).flatten().filter(|it| it.is_maintained());
        catalog.view(&stored).or_else(|| catalog.materialized.get(&maintained?.id.0)).cloned()
    }

    /// Whoever reads a maintained view reads and locks its tables too.
    pub(crate) fn add_base_tables(&mut self, table: &Table) {
        if table.is_maintained() {
            for base in
                self.catalog.depends_of(table.id.0).iter().filter_map(|id| self.catalog.table_by_id(*id))
            {
                self.shared
                    .statement
                    .tables
                    .extend(self.catalog.descendants(base).into_iter().chain([base.clone()]));
            }
        }
    }

    /// Errors: 55000 for a materialized view without its rows, where rows are wanted.
    pub(crate) fn check_populated(&self, table: &Table) -> Result<()> {
        let Some(view) = self.catalog.materialized.get(&table.id.0) else { return Ok(()) };
        if view.materialized == Some(true) || self.reading.defines {
            return Ok(());
        }
        let message = format!(
            "materialized view \"{}\" has not been populated",
            orrery_types::names::last(&table.name)
        );
        Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint("Use the REFRESH MATERIALIZED VIEW command."))
    }

    /// The query of a view, bound in the place of its name: it sees nothing of the statement around it. Errors: 42P17 for a
    /// view of itself.
    pub(crate) fn view_query(&mut self, view: &Arc<View>, name: &Name) -> Result<Query> {
        if self.views.contains(&view.id) {
            let message = format!("infinite recursion detected in rules for relation \"{}\"", view.name);
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message).at(name.at));
        }
        let mut parsed =
            orrery_parse::stored::statements(&view.query).map_err(|error| damaged(view, &error))?;
        let (Some(parsed), true) = (parsed.pop(), parsed.is_empty()) else {
            return Err(Error::corrupt(format!("view \"{}\" has no query", view.name)));
        };
        self.shared.keys.are_wanted |= crate::bind::system_columns::may_ask_for_keys(view.query.code());
        let start = self.text_start();
        let bound =
            self.acting_as(&self.access().actor_in_view(view)).query_of_text(view.id, parsed, name.at);
        let mut bound = bound.map_err(|error| self.outdated_definition(view.id, error))?;
        self.check_old_rights(&start, view.id, &view.query)?;
        if self.catalog.access.of(view.id).is_barrier {
            bound.root = bound.root.barrier();
        }
        choose_columns(view, &mut bound)?;
        Ok(bound)
    }

    /// Turns the error of a view or policy into 40001, if it may only need objects that are newer than the snapshot.
    pub(crate) fn outdated_definition(&self, object: u32, error: Error) -> Error {
        let misses_object = matches!(
            error.code(),
            SqlState::UNDEFINED_COLUMN
                | SqlState::UNDEFINED_TABLE
                | SqlState::UNDEFINED_OBJECT
                | SqlState::UNDEFINED_FUNCTION
                | SqlState::DATATYPE_MISMATCH
                // An enum may lack a label.
                | SqlState::INVALID_TEXT_REPRESENTATION
        );
        if misses_object && self.catalog.viewer.has_newer_views {
            self.catalog.outdated(object)
        } else {
            error
        }
    }

    /// The query of a text that sees nothing of the statement around it; `id` tells whose text it is. Its errors stand at `at`.
    pub(crate) fn query_of_text(&mut self, id: u32, parsed: Parsed, at: u32) -> Result<Query> {
        let ast::Statement::Query(query) = &*parsed.statement else {
            return Err(Error::corrupt("a view that is no query"));
        };
        let first_subquery = self.shared.statement.subqueries.len();
        let bound = Binder {
            views: &[self.views, &[id]].concat(),
            ctes: &mut Vec::new(),
            outer: &mut Vec::new(),
            hidden: &[],
            level: &mut Level::default(),
            targets: &mut Vec::new(),
            inlines_rows: false,
            ..self.child()
        }
        .query(query);
        self.shared.texts.push(parsed);
        let mut bound = bound.map_err(|error| {
            let place = error.position().map(|_| at);
            let error = Error::new(error.code(), error.message());
            place.map_or(error.clone(), |at| error.at(at))
        })?;
        // Positions inside the stored text are not the statement's.
        without_positions(&mut bound.root);
        for subquery in &mut self.shared.statement.subqueries[first_subquery..] {
            without_positions(&mut subquery.root);
        }
        Ok(bound)
    }
}

/// The columns that the view had when it was made.
fn choose_columns(view: &View, query: &mut Query) -> Result<()> {
    let places = column_places(view, &query.fields)?;
    query.output = places.iter().map(|&place| query.output[place]).collect();
    let field = |(column, &place): (&ViewColumn, &usize)| Field {
        name: column.name.clone(),
        ty: query.fields[place].ty,
    };
    query.fields = view.columns.iter().zip(&places).map(field).collect();
    Ok(())
}

fn damaged(view: &View, error: &Error) -> Error {
    Error::corrupt(format!("the text of view \"{}\" cannot be read: {}", view.name, error.message()))
}
