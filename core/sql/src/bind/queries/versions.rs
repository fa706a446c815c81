//! `FROM t FOR SYSTEM_TIME …`: a table's rows through time, with the two columns of their periods after their own.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::location;
use crate::bind::queries::from::{FromBinder, named};
use crate::bind::queries::scope::Scope;
use crate::bind::state::Level;
use crate::bind::system::system_view;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Alias, Name, SystemTime};
use orrery_plan::logical::{ColumnId, Logical};
use orrery_plan::virtual_table::{TableVersions, VirtualTable};
use orrery_types::{CastContext, SqlType};
use std::rc::Rc;
use std::sync::Arc;

impl FromBinder<'_, '_> {
    /// Errors: 42P01; 0A000 for what is no table.
    pub(crate) fn bind_versions(
        &mut self,
        name: &Name,
        time: &SystemTime,
        alias: Option<&Alias>,
    ) -> Result<(Logical, Scope)> {
        self.binder.count_relation(name.at)?;
        let is_other = self.binder.ctes.iter().any(|cte| cte.definition.name.text == name.text)
            || system_view(name).is_some()
            || self.binder.names().catalog_view(name)?.is_some()
            || self.binder.catalog.view(&self.binder.names().stored(&name.text)).is_some();
        if is_other {
            return Err(Error::unsupported("FOR SYSTEM_TIME of what is no table").at(name.at));
        }
        let erased = time.erased_table.and_then(|id| self.binder.catalog.table_by_id(id)).cloned();
        let has_ids = erased.is_some();
        let table = erased.map_or_else(|| self.binder.names().table(name), Ok)?;
        if !has_ids && (table.is_partitioned() || self.binder.catalog.has_children(&table)) {
            let what = "FOR SYSTEM_TIME of a table whose rows are stored in several";
            return Err(Error::unsupported(what).at(name.at));
        }
        if table.is_maintained() {
            return Err(Error::unsupported("FOR SYSTEM_TIME of a maintained view").at(name.at));
        }
        self.binder.check_populated(&table)?;
        let ends = match &time.ends {
            Some(ends) => Some((self.period_end(&ends.0)?, self.period_end(&ends.1)?)),
            None => None,
        };
        // Read and locked as any table, but of its columns nothing is known: a key comes more than once.
        self.binder.shared.statement.tables.push(table.clone());
        let versions = TableVersions {
            table: table.clone(),
            ends,
            has_ids,
            is_open: time.is_open,
            has_authors: time.has_authors,
        };
        let stored = table.columns.iter().map(|column| column.logical_type());
        let types = stored.chain(versions.types().skip(table.columns.len()).map(Into::into));
        let ids: Vec<ColumnId> = types.map(|ty| self.binder.typed_column(ty)).collect();
        let shown_columns = || self.binder.catalog.access.shown_columns(&table);
        let own = shown_columns().map(|(ordinal, column)| (column.name.as_str(), ids[ordinal], column.ty));
        let period = versions.added_columns().iter().zip(&ids[table.columns.len()..]);
        let period =
            period.map(|(&(name, ty), id)| (if has_ids { orrery_parse::VERSION_ID } else { name }, *id, ty));
        let shown = &alias.map_or_else(|| name.own(), |alias| alias.name.clone());
        let scope = named(shown, own.chain(period), alias.map_or(&[], |alias| &alias.columns))?;
        let scope =
            scope.of_object(table.id.0, shown_columns().map(|it| it.0)).of_relation(table.id.0, &table.name);
        let rows =
            Logical::VirtualScan { source: VirtualTable::Versions(Arc::new(versions)), columns: ids.clone() };
        Ok((self.binder.readable(&table, &ids, rows, false)?, scope))
    }

    /// One end of a period: a constant. Errors: 42703 for a column, 0A000 for a subquery.
    fn period_end(&mut self, expr: &ast::Expr) -> Result<Expr> {
        let at = location(expr);
        let (all_outer, mut level) = (0..self.binder.outer.len(), Level::forbidding("FOR SYSTEM_TIME"));
        let mut child = Binder { hidden: &[all_outer], level: &mut level, ..self.binder.child() };
        let bound = child.expr(&Rc::default(), expr);
        let bound = self.binder.coerce(bound?, SqlType::Timestamptz, CastContext::Assignment, at)?;
        match bound.any(&mut |expr| matches!(expr, Expr::Subquery { .. })) || bound.has_correlated() {
            true => Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "FOR SYSTEM_TIME with an expression that is not constant",
            )
            .at(at)),
            false => Ok(bound),
        }
    }
}
