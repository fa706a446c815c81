//! Views as catalog rows.

use super::change::Change;
use super::{NewView, VIEWS, codec};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::ViewSecurity;
use orrery_types::catalog::access::ObjectKind;
use orrery_types::catalog::{Column, Node, View, ViewColumn};
use std::sync::Arc;

impl Change {
    /// Errors: 42P07, 42P01; 42P16 when a replaced view would lose or change a column.
    pub(super) fn create_view(&mut self, new: NewView) -> Result<()> {
        let NewView { name, columns, query, replace, check_option, security } = new;
        let old = self.catalog.views.get(&name).filter(|_| replace).cloned();
        if old.is_none() {
            self.check_free(&name)?;
        }
        let id = match &old {
            None => self.new_object(ObjectKind::Table, &name)?,
            Some(old) => {
                self.catalog.require_owner(old.id)?;
                keeps_columns(old, &columns)?;
                let is_column = |it: &Node| matches!(it, Node::Column(..));
                if columns.len() > old.columns.len()
                    && self.dependents(&Node::Object(old.id)).iter().any(is_column)
                {
                    return Err(Error::unsupported("adding columns to a view whose row type a column has"));
                }
                old.id
            }
        };
        let depends = query.objects();
        self.catalog.access.update(id, |it| {
            it.is_invoker = security.invoker == Some(true);
            it.is_barrier = security.barrier == Some(true);
        });
        let view = View { id, name: name.clone(), columns, query, depends, materialized: None, check_option };
        self.txn.put(VIEWS, &id.to_be_bytes(), &codec::encode_view(&view))?;
        self.catalog.views.insert(name, Arc::new(view));
        Ok(())
    }

    /// Errors: 42P01, 42P07.
    pub(super) fn alter_view(&mut self, changed: View, security: ViewSecurity) -> Result<()> {
        self.catalog.access.update(changed.id, |it| {
            it.is_invoker = security.invoker.unwrap_or(it.is_invoker);
            it.is_barrier = security.barrier.unwrap_or(it.is_barrier);
        });
        let Some(old) = self.catalog.views.values().find(|view| view.id == changed.id).cloned() else {
            let message = format!("relation \"{}\" does not exist", changed.name);
            return Err(Error::new(SqlState::UNDEFINED_TABLE, message));
        };
        self.catalog.require_owner(old.id)?;
        if old.name != changed.name {
            self.check_free(&changed.name)?;
        }
        self.catalog.views.remove(&old.name);
        self.put_view(changed)
    }

    /// Gives a materialized view the names that its table has by now.
    pub(super) fn follow_table(&mut self, id: u32) -> Result<()> {
        let (Some(view), Some(table)) = (self.catalog.materialized.get(&id), self.catalog.table_by_id(id))
        else {
            return Ok(());
        };
        let named =
            |(column, now): (&ViewColumn, &Column)| ViewColumn { name: now.name.clone(), ..column.clone() };
        let columns = view.columns.iter().zip(&table.columns).map(named).collect();
        let view = View { name: table.name.clone(), columns, ..(**view).clone() };
        self.put_materialized(view)
    }

    /// What makes a table the rows of a materialized view.
    pub(super) fn create_materialized(&mut self, id: u32, new: NewView, populated: bool) -> Result<()> {
        let NewView { name, columns, query, replace: _, check_option, security: _ } = new;
        let depends = query.objects();
        let materialized = Some(populated);
        self.put_materialized(View { id, name, columns, query, depends, materialized, check_option })
    }

    /// Whether a materialized view has its rows, from now on.
    pub(super) fn record_refresh(&mut self, id: u32, populated: bool) -> Result<()> {
        let Some(view) = self.catalog.materialized.get(&id) else {
            return Err(Error::new(
                SqlState::UNDEFINED_TABLE,
                "the materialized view does not exist any more",
            ));
        };
        let view = View { materialized: Some(populated), ..(**view).clone() };
        self.put_materialized(view)
    }

    /// Keeps a view under the name that it has.
    pub(super) fn put_view(&mut self, mut view: View) -> Result<()> {
        if self.catalog.format < orrery_types::catalog::CatalogFormat::V10 {
            // The query is bound anew at each use, so no answer depends on these.
            view.columns.iter_mut().for_each(|column| column.ty = column.ty.as_numbers());
        }
        if view.materialized.is_some() {
            return self.put_materialized(view);
        }
        self.txn.put(VIEWS, &view.id.to_be_bytes(), &codec::encode_view(&view))?;
        self.catalog.views.insert(view.name.clone(), Arc::new(view));
        Ok(())
    }

    fn put_materialized(&mut self, view: View) -> Result<()> {
        self.txn.put(VIEWS, &view.id.to_be_bytes(), &codec::encode_view(&view))?;
        self.catalog.materialized.insert(view.id, Arc::new(view));
        Ok(())
    }
}

/// OR REPLACE may add columns at the end, and nothing else. Errors: 42P16.
fn keeps_columns(old: &View, new: &[orrery_types::catalog::ViewColumn]) -> Result<()> {
    let refuse = |message: String| Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message));
    if new.len() < old.columns.len() {
        return refuse("cannot drop columns from view".to_owned());
    }
    for (before, now) in old.columns.iter().zip(new) {
        if before.name != now.name {
            return refuse(format!(
                "cannot change name of view column \"{}\" to \"{}\"",
                before.name, now.name
            ));
        }
        if before.ty != now.ty && before.ty != now.ty.as_numbers() {
            return refuse(format!(
                "cannot change data type of view column \"{}\" from {} to {}",
                before.name,
                before.ty.name(),
                now.ty.name()
            ));
        }
    }
    Ok(())
}
