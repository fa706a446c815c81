//! A table's columns as its checks, RETURNING and assignments see them.

use crate::bind::binder::Binder;
use crate::bind::queries::scope::{Scope, ScopeColumn, Source, SourceColumn, StoredTable};
use crate::bind::stored::record::FIRST_NODE;
use orrery_expr::Expr;
use orrery_plan::logical::ColumnId;
use orrery_types::catalog::Table;
use orrery_types::{Reg, SqlType, names};
use std::rc::Rc;
use std::sync::Arc;

/// The columns of a table by ordinal: what CHECK, RETURNING and assignments see.
pub(crate) struct TableScope {
    /// What the statement sees: a view's columns, if it goes through one.
    pub(crate) scope: Rc<Scope>,
    /// What the table's own texts see: its checks, generated columns and partition keys.
    pub(crate) own: Rc<Scope>,
    pub(crate) ids: Vec<ColumnId>,
    /// Columns of a view that are computed of the table's.
    pub(crate) computed: Vec<(ColumnId, Expr)>,
}

impl TableScope {
    pub(crate) fn new(binder: &mut Binder<'_>, table: &Arc<Table>, shown: &str) -> TableScope {
        let ids = binder.table_columns(table);
        let shown: Rc<str> = Rc::from(if shown == table.name { names::last(shown) } else { shown });
        let columns = table.visible().map(|(ordinal, column)| ScopeColumn {
            table: Some(shown.clone()),
            name: Rc::from(column.name.as_str()),
            id: ids[ordinal],
            ty: column.ty,
            merged: false,
            source: Source {
                range: Source::OWN,
                column: SourceColumn::Attribute { of: table.id.0, place: ordinal as u32 },
            },
        });
        let stored = vec![StoredTable { name: shown.clone(), id: table.id.0, ..StoredTable::default() }];
        let scope = Scope { columns: columns.collect(), tables: vec![shown], stored, ..Scope::default() };
        let own = Rc::new(scope.of_relation(table.id.0, &table.name));
        let mut scope = own.clone();
        let withheld = &binder.catalog.access.withheld;
        if !withheld.is_empty() {
            let mut is_shown = table.visible().map(|(ordinal, _)| !withheld.contains(table.id.0, ordinal));
            Rc::make_mut(&mut scope).columns.retain(|_| is_shown.next() == Some(true));
        }
        TableScope { scope, own, ids, computed: Vec::new() }
    }

    /// Of a table whose rows are stored in several: after its columns comes the number of the table that a row is stored in.
    pub(crate) fn of_several(binder: &mut Binder<'_>, table: &Arc<Table>, shown: &str) -> TableScope {
        let mut own = TableScope::new(binder, table, shown);
        // Ids are given in order, so that it is the next ordinal.
        let row_table = binder.column(SqlType::Reg(Reg::Oid));
        own.ids.push(row_table);
        for scope in [&mut own.scope, &mut own.own] {
            Rc::make_mut(scope).stored.iter_mut().for_each(|stored| stored.row_table = Some(row_table));
        }
        own
    }

    /// The table is named at this position.
    pub(crate) fn at(mut self, at: u32) -> TableScope {
        if at >= FIRST_NODE {
            Rc::make_mut(&mut self.scope).set_range(at);
        }
        self
    }

    /// Whether the rows are stored in several tables: see [`TableScope::of_several`].
    pub(crate) fn is_of_several(&self, table: &Table) -> bool {
        self.ids.len() > table.columns.len()
    }

    /// What tells a row from all others: rows of several tables may have the same key.
    pub(crate) fn row_sign(&self, table: &Table, key: ColumnId) -> Vec<ColumnId> {
        self.ids.get(table.columns.len()).copied().into_iter().chain([key]).collect()
    }

    /// What the statement's condition sees: the table's `ctid`, too.
    pub(crate) fn with_key(&self, mut seen: Rc<Scope>, key: ColumnId) -> Rc<Scope> {
        let shown = self.scope.stored.first().map(|it| (it.id, names::last(&it.name)));
        let mut stored = Rc::make_mut(&mut seen).stored.iter_mut();
        if let Some(own) = stored.find(|it| Some((it.id, names::last(&it.name))) == shown) {
            own.key = Some(key);
        }
        seen
    }

    /// The same columns once more, under another name: those of a row beside the table's.
    pub(crate) fn again(&self, binder: &mut Binder<'_>, table: &Arc<Table>, shown: &str) -> TableScope {
        let is_alone = self.ids.len() == table.columns.len();
        let twin = if is_alone {
            TableScope::new(binder, table, shown)
        } else {
            TableScope::of_several(binder, table, shown)
        };
        let column = |column: &ScopeColumn| {
            let ordinal = self.ids.iter().position(|id| *id == column.id)?;
            let source = Source { range: Source::EXCLUDED, ..column.source };
            Some(ScopeColumn {
                table: Some(Rc::from(shown)),
                id: twin.ids[ordinal],
                source,
                ..column.clone()
            })
        };
        let columns = self.scope.columns.iter().filter_map(column).collect();
        let (tables, stored) = (twin.scope.tables.clone(), twin.scope.stored.clone());
        TableScope { scope: Rc::new(Scope { columns, tables, stored, ..Scope::default() }), ..twin }
    }

    /// The expression over the table's columns alone.
    pub(crate) fn expanded(&self, expr: Expr) -> Expr {
        if self.computed.is_empty() {
            return expr;
        }
        expr.replace_columns(&|id| self.computed.iter().find(|it| it.0 == id).map(|it| it.1.clone()))
    }

    /// How many nodes [`TableScope::expanded`] would give.
    pub(crate) fn expanded_node_count(&self, expr: &Expr) -> usize {
        let mut count = 0;
        expr.any(&mut |node| {
            let is_it = |it: &&(_, Expr)| matches!(node, Expr::Column { id, .. } if *id == it.0);
            count += self.computed.iter().find(is_it).map_or(1, |it| it.1.size().0);
            false
        });
        count
    }

    /// The expression over ordinals in place of ids.
    pub(crate) fn by_ordinal(&self, expr: Expr, table: &Table) -> Expr {
        let first = self.ids.first().copied().unwrap_or(0);
        self.expanded(expr).replace_columns(&|id| {
            let ordinal = id - first;
            let ty = table.columns.get(ordinal).map_or(SqlType::Reg(Reg::Oid), |column| column.ty);
            Some(Expr::Column { id: ordinal, ty })
        })
    }
}
