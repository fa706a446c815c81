//! `FROM t FOR SYSTEM_TIME …`: a table's rows through time, with the two columns of their periods behind their own.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::location;
use crate::bind::queries::from::named;
use crate::bind::queries::scope::Scope;
use crate::bind::state::Level;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Alias, Name, SystemTime};
use orrery_plan::logical::{ColumnId, Logical};
use orrery_plan::virtual_table::{PERIOD_COLUMNS, TableVersions, VirtualTable};
use orrery_types::CastContext;
use orrery_types::SqlType;
use std::rc::Rc;
use std::sync::Arc;

impl Binder<'_> {
    /// Errors: 42P01; 0A000 for what is no table.
    pub(crate) fn bind_versions(
        &mut self,
        name: &Name,
        time: &SystemTime,
        alias: Option<&Alias>,
    ) -> Result<(Logical, Scope)> {
        self.count_relation(name.at)?;
        let is_other = self.with.names.iter().any(|cte| cte.definition.name.text == name.text)
            || self.system_view(name).is_some()
            || self.catalog_view(name)?.is_some()
            || self.catalog.view(&self.stored(&name.text)).is_some();
        if is_other {
            return Err(Error::unsupported("FOR SYSTEM_TIME of what is no table").at(name.at));
        }
        let table = self.table(name)?;
        if table.is_partitioned() || self.catalog.has_children(&table) {
            let what = "FOR SYSTEM_TIME of a table whose rows lie in several";
            return Err(Error::unsupported(what).at(name.at));
        }
        self.name_relation(table.id.0, &table.name);
        self.check_populated(&table, name)?;
        let ends = match &time.ends {
            Some(ends) => Some((self.moment(&ends.0)?, self.moment(&ends.1)?)),
            None => None,
        };
        // Read and locked as any table, but of its columns nothing is known: a key comes more than once.
        self.statement.tables.push(table.clone());
        let versions = TableVersions { table: table.clone(), ends, is_open: time.is_open };
        let ids: Vec<ColumnId> = versions.types().map(|ty| self.column(ty)).collect();
        let own = table.visible().map(|(ordinal, column)| (column.name.as_str(), ids[ordinal], column.ty));
        let period = PERIOD_COLUMNS.into_iter().zip(&ids[table.columns.len()..]);
        let period = period.map(|(name, id)| (name, *id, SqlType::Timestamptz));
        let shown = &alias.map_or_else(|| name.own(), |alias| alias.name.clone());
        let scope = named(shown, own.chain(period), alias.map_or(&[], |alias| &alias.columns))?;
        let rows =
            Logical::VirtualScan { source: VirtualTable::Versions(Arc::new(versions)), columns: ids.clone() };
        Ok((self.readable(&table, &ids, rows, false)?, scope))
    }

    /// One end of a period: a constant. Errors: 42703 for a column, 0A000 for a subquery.
    fn moment(&mut self, expr: &ast::Expr) -> Result<Expr> {
        let at = location(expr);
        let level = Level { forbidden: Some("FOR SYSTEM_TIME"), ..Level::default() };
        let outside = std::mem::replace(&mut self.level, level);
        let seen: Vec<bool> =
            self.outer.iter_mut().map(|outer| std::mem::replace(&mut outer.is_hidden, true)).collect();
        let bound = self.expr(&Rc::new(Scope::default()), expr);
        self.outer.iter_mut().zip(seen).for_each(|(outer, was)| outer.is_hidden = was);
        self.level = outside;
        let bound = self.coerce(bound?, SqlType::Timestamptz, CastContext::Assignment, at)?;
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
