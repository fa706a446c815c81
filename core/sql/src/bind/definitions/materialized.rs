//! Materialized views: a table, and the query that its rows are made by.

use crate::bind::definitions::DdlBinder;
use crate::bind::{Control, TableAs};
use crate::ddl::{Ddl, NewTable, NewView};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::Parsed;
use orrery_parse::ast::{self, InsertSource, Name};
use orrery_plan::Field;
use orrery_types::catalog::TableOperation;
use orrery_types::catalog::{Catalog, Table, ViewColumn};
use orrery_types::names;
use std::sync::Arc;

impl DdlBinder<'_, '_> {
    /// What is kept of the query of a materialized view that is made. Errors: 0A000 when it reads temporary relations.
    pub(crate) fn materialized(
        &mut self,
        table: &NewTable,
        fields: &[Field],
        query: &ast::Query,
    ) -> Result<NewView> {
        self.binder.shared.parameters.check_params()?;
        let query = self.binder.resolve_query(query)?;
        if self.uses_temporary(&query) {
            let message = "materialized views must not use temporary tables or views";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let column = |(column, field): (&orrery_types::catalog::Column, &Field)| ViewColumn {
            name: column.name.clone(),
            inner_name: field.name.clone(),
            ty: field.ty,
        };
        Ok(NewView {
            name: table.name.clone(),
            columns: table.columns.iter().zip(fields).map(column).collect(),
            query,
            replace: false,
            check_option: None,
            security: ast::ViewSecurity::default(),
        })
    }

    /// Errors: 42P01, 42809; 55000 and 0A000 where CONCURRENTLY is said and cannot be.
    pub(crate) fn refresh(
        &mut self,
        name: &Name,
        concurrently: bool,
        with_data: bool,
        parsed: &Parsed,
    ) -> Result<Control> {
        let table = self.names.table(name)?;
        let Some(view) = self.catalog.materialized.get(&table.id.0) else {
            let message = format!("\"{}\" is not a materialized view", name.own().text);
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        };
        if table.is_maintained() {
            self.catalog.require_maintainer(table.id.0)?;
            if !with_data {
                return Err(Error::unsupported("REFRESH of a maintained view WITH NO DATA"));
            }
            // The engine folds the pending changes in after any REFRESH.
            let table = Ddl::Truncate { tables: Vec::new(), restart_identity: false, refreshes: Some(true) };
            return Ok(Control::TableAs(TableAs { table, insert: None }));
        }
        if concurrently {
            check_concurrently(&table, view.materialized == Some(true), with_data, name)?;
        }
        let target = match names::prefix_of(&table.name) {
            "" => names::written("public", &table.name),
            _ => table.name.clone(),
        };
        let insert = ast::Insert {
            with: Vec::new(),
            table: Name { text: target, at: name.at },
            alias: None,
            columns: Vec::new(),
            parts: Vec::new(),
            source: InsertSource::Materialized,
            overriding: ast::Overriding::Nothing,
            on_conflict: None,
            returning: None,
            fills_new_table: false,
        };
        let insert = with_data.then(|| {
            Arc::new(Parsed { statement: Arc::new(ast::Statement::Insert(insert)), ..parsed.clone() })
        });
        let (tables, restart_identity, refreshes) = (vec![table], false, Some(with_data));
        let table = Ddl::Truncate { tables, restart_identity, refreshes };
        Ok(Control::TableAs(TableAs { table, insert }))
    }

    /// TRUNCATE. Errors: 42P01, 0A000; 42809 for a materialized view.
    pub(crate) fn truncate(
        &self,
        names: &[(Name, bool)],
        restart_identity: bool,
        cascade: bool,
    ) -> Result<Ddl> {
        let named = self.names.with_descendants(names)?;
        let tables = crate::bind::definitions::foreign_key::truncated(self.catalog, named, cascade)?;
        let is_one = |table: &&Arc<Table>| !self.catalog.supports(table, TableOperation::Write);
        if let Some(table) = tables.iter().find(is_one) {
            let message = format!("\"{}\" is not a table", names::last(&table.name));
            let at = names.first().map_or(0, |name| name.0.at);
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        Ok(Ddl::Truncate { tables, restart_identity, refreshes: None })
    }
}

pub(crate) fn is_materialized(catalog: &Catalog, stored: &str) -> bool {
    catalog.table(stored).is_some_and(|table| catalog.materialized.contains_key(&table.id.0))
}

/// Errors: 42809 for a change of a materialized view.
pub(crate) fn refuse_change(catalog: &Catalog, table: &Table, name: &Name) -> Result<()> {
    if catalog.supports(table, TableOperation::Write) {
        return Ok(());
    }
    let message = format!("cannot change materialized view \"{}\"", name.own().text);
    Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message))
}

/// What PostgreSQL asks for; here it is refreshed as without the word.
fn check_concurrently(table: &Table, populated: bool, with_data: bool, name: &Name) -> Result<()> {
    if !with_data {
        let message = "CONCURRENTLY and WITH NO DATA options cannot be used together";
        return Err(Error::new(SqlState::SYNTAX_ERROR, message));
    }
    if !populated {
        let message = "CONCURRENTLY cannot be used when the materialized view is not populated";
        return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let is_plain = |index: &orrery_types::catalog::Index| {
        index.unique
            && index.predicate.is_none()
            && index.columns.iter().all(|key| !table.columns[table.declared_column(key.ordinal)].hidden)
    };
    if !table.indexes.iter().any(is_plain) {
        let message = format!("cannot refresh materialized view \"{}\" concurrently", name.own().text);
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(
            "Create a unique index with no WHERE clause on one or more columns of the materialized view.",
        ));
    }
    Ok(())
}
