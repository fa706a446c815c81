//! Keys of rows beside a query's own columns: for row locks over more than one plain table (joins, views, queries in FROM), and for
//! cursors, whose rows `WHERE CURRENT OF` changes. The tables are found while FROM is bound, and each gives its rows' keys as a column more.
//!
//! Rows are locked after ORDER BY and before LIMIT. One that another transaction changed meanwhile is judged again by
//! [`orrery_plan::recheck`].

use crate::bind::binder::Binder;
use crate::bind::queries::locking::{combined, refuse};
use crate::bind::queries::query::take_late;
use crate::bind::queries::scope::Scope;
use crate::bind::state::KeyRequests;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::TableScope;
use crate::system::oids;
use orrery_base::kv::{RowLock, Wait};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Locking, Name, OrderItem, RowKeys, Select, SetExpr, TableExpr};
use orrery_plan::Field;
use orrery_plan::logical::{ColumnId, LockRows, Logical, Query, RowMark};
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use orrery_types::key::KeyReader;
use orrery_types::{SqlType, encode};
use std::rc::Rc;
use std::sync::Arc;

/// What the name of a column begins with that holds the keys of a table's rows; then comes the table's id.
pub const KEY_OF: &str = "\u{1}";

/// What is wanted of the tables in a FROM.
#[derive(Clone, Default)]
pub(crate) struct Wanted {
    locks: Vec<Locking>,
    /// The keys alone, for a cursor.
    keys: bool,
}

/// A table whose rows' keys are at hand.
pub(crate) struct Marked {
    table: Arc<Table>,
    key: ColumnId,
    lock: Option<(RowLock, Wait)>,
    members: Option<(ColumnId, orrery_plan::TablesByNumber)>,
}

/// The binder's part.
#[derive(Default)]
pub(crate) struct RowMarks {
    /// Of the SELECT that is bound next.
    next: Wanted,
    /// Of the FROM being bound.
    from: Wanted,
    found: Vec<Marked>,
    /// The statement is a cursor's query.
    pub(crate) is_cursor: bool,
}

impl RowMarks {
    /// The FROM of a SELECT begins; gives what was wanted outside of it.
    pub(crate) fn enter(&mut self) -> Wanted {
        let own = std::mem::take(&mut self.next);
        std::mem::replace(&mut self.from, own)
    }

    /// Whether a query around the next SELECT wants its rows locked.
    pub(crate) fn wants_more(&self) -> bool {
        !self.next.locks.is_empty()
    }

    /// It ends; gives the lock that its own tables got.
    pub(crate) fn leave(&mut self, outside: Wanted) -> Option<Locking> {
        std::mem::replace(&mut self.from, outside).locks.into_iter().next()
    }
}

impl Binder<'_> {
    /// The column with the keys of a table's rows, if somebody wants them. Errors: 0A000 (as PostgreSQL's) for a table whose rows an outer
    /// join may make up.
    pub(crate) fn marked(&mut self, table: &Arc<Table>, shown: &Name) -> Result<Option<ColumnId>> {
        let lock = self.shared.keys.lock_of(shown);
        // Of a query that locks rows, a cursor changes no others.
        let is_wanted = self.shared.keys.marks.from.keys && self.shared.keys.marks.from.locks.is_empty();
        if lock.is_none() && !is_wanted {
            return Ok(None);
        }
        if let Some(lock) = &lock
            && self.nullable_count > self.nullable_outside_count
        {
            let message = "FOR UPDATE cannot be applied to the nullable side of an outer join";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(lock.at));
        }
        let key = self.column(SqlType::Bytea);
        let lock = lock.map(|it| (it.lock, it.wait));
        self.shared.keys.marks.found.push(Marked { table: table.clone(), key, lock, members: None });
        Ok(Some(key))
    }

    /// [`Binder::marked`] for a table that others inherit from, if its rows are to be locked. `key` is a column of keys that exists already.
    pub(crate) fn marked_members(
        &mut self,
        table: &Arc<Table>,
        shown: &Name,
        row_table: ColumnId,
        key: Option<ColumnId>,
    ) -> Result<Option<ColumnId>> {
        if self.shared.keys.lock_of(shown).is_none() {
            return Ok(None);
        }
        self.marked(table, shown)?;
        let members =
            self.family(table)?.tables_with_rows().into_iter().map(|it| (oids::of(it.id.0), it)).collect();
        Ok(self.shared.keys.marks.found.last_mut().map(|mark| {
            (mark.key, mark.members) = (key.unwrap_or(mark.key), Some((row_table, Arc::new(members))));
            mark.key
        }))
    }

    /// A SELECT whose rows are locked, over any FROM. Errors: 0A000, 42P01 when OF names what is not in FROM.
    pub(crate) fn locked_many(
        &mut self,
        select: &Select,
        order_by: &[OrderItem],
        locks: &[Locking],
        is_cursor: bool,
    ) -> Result<(Query, Rc<Scope>)> {
        let [first, ..] = locks else { return Err(Error::internal("no row locking clause")) };
        check_select(select, first)?;
        let count = self.shared.keys.marks.found.len();
        self.shared.keys.marks.next.locks.extend_from_slice(locks);
        self.shared.keys.marks.next.keys = is_cursor;
        let (mut query, scope) = self.select(select, order_by)?;
        let is_there = |name: &Name| scope.tables.iter().any(|table| **table == *name.text);
        if let Some(stray) = locks.iter().flat_map(|lock| &lock.of).find(|name| !is_there(name)) {
            let message =
                format!("relation \"{}\" in FOR UPDATE clause not found in FROM clause", stray.text);
            return Err(Error::new(SqlState::UNDEFINED_TABLE, message).at(stray.at));
        }
        let late = take_late(&mut query.root, false);
        let mut root = std::mem::replace(&mut query.root, Logical::one_row());
        let mut exprs = late;
        // What nobody sorts by is computed of the locked rows.
        if let Logical::Extend { input, exprs: own } = root {
            exprs = own;
            root = *input;
        }
        let marks = Vec::from_iter(self.shared.keys.marks.found[count..].iter().filter_map(
            |Marked { table, key, lock, members }| {
                lock.map(|(lock, wait)| RowMark {
                    table: table.clone(),
                    members: members.clone(),
                    key: *key,
                    lock,
                    wait,
                })
            },
        ));
        if !marks.is_empty() {
            let columns = root.columns();
            let rows = LockRows { marks, old: columns.clone(), columns, is_simple: false, row_recheck: None };
            root = Logical::LockRows { input: Box::new(root), rows, recheck: None };
        }
        if !exprs.is_empty() {
            root = Logical::Extend { input: Box::new(root), exprs };
        }
        query.root = root;
        Ok((query, scope))
    }
}

impl KeyRequests {
    pub(crate) fn lock_of(&self, shown: &Name) -> Option<Locking> {
        let concerns = |it: &&Locking| it.of.is_empty() || it.of.iter().any(|name| name.text == shown.text);
        combined(self.marks.from.locks.iter().filter(concerns))
    }

    /// A view or a query in FROM is about to be bound: what is locked of it is locked in its own FROM.
    pub(crate) fn mark_inside(&mut self, shown: &Name) {
        let lock = self.lock_of(shown).map(|lock| Locking { of: Vec::new(), ..lock });
        self.marks.next = Wanted { locks: lock.into_iter().collect(), keys: false };
    }

    /// Errors: 0A000 for a query whose rows are none of a table, where they are to be locked.
    pub(crate) fn check_lockable(&self, query: &ast::Query) -> Result<()> {
        let Some(lock) = self.marks.next.locks.first() else { return Ok(()) };
        match &query.body {
            SetExpr::Select(select)
                if query.with.is_empty() && query.limit.is_none() && query.offset.is_none() =>
            {
                check_select(select, lock)
            }
            _ => refuse(lock, "a query in FROM that is more than a SELECT with its WHERE"),
        }
    }

    /// A cursor's SELECT of one table gives its rows' keys, too.
    pub(crate) fn mark_for_cursor(&mut self, select: &Select) {
        if matches!(select.from.as_slice(), [TableExpr::Table { .. }]) {
            self.marks.next = Wanted { locks: Vec::new(), keys: true };
        }
    }

    /// Puts the keys after the columns of a cursor's query, as far as its rows are still those of tables.
    pub(crate) fn add_keys(&mut self, query: &mut Query) {
        let columns = query.root.columns();
        for Marked { table, key, members, .. } in std::mem::take(&mut self.marks.found) {
            if columns.contains(&key) && members.is_none() {
                query.output.push(key);
                query.fields.push(Field { name: format!("{KEY_OF}{}", table.id.0), ty: SqlType::Bytea });
            }
        }
    }
}

impl DmlBinder<'_, '_> {
    /// What finds the row of the table that a cursor stands on: its key, and where the key's columns can be read out of it, their
    /// values. Errors: 24000.
    pub(crate) fn current_row(
        &mut self,
        table: &Arc<Table>,
        scope: &TableScope,
        key: ColumnId,
        (cursor, keys): (&Name, Option<&RowKeys>),
    ) -> Result<Vec<Expr>> {
        let keys = keys.ok_or_else(|| Error::unsupported("WHERE CURRENT OF in this place").at(cursor.at))?;
        let Some((_, bytes)) = keys.iter().find(|it| it.0 == table.id.0) else {
            let shown = orrery_types::names::last(&table.name);
            let message = format!("cursor \"{}\" is not an updatable scan of table \"{shown}\"", cursor.text);
            return Err(Error::new(SqlState::INVALID_CURSOR_STATE, message));
        };
        let mut reader = KeyReader::new(bytes);
        let is_readable = |ordinal: &&usize| encode::is_invertible(table.columns[**ordinal].ty);
        let mut sides = Vec::new();
        for &ordinal in table.primary_key.iter().take_while(is_readable) {
            let ty = table.columns[ordinal].ty;
            let value = Expr::Literal { value: encode::read_key(&mut reader, ty, false)?, ty };
            sides.push((self.binder.column_expr(scope.ids[ordinal]), value));
        }
        let value = Expr::Literal { value: Datum::Bytea(bytes.as_slice().into()), ty: SqlType::Bytea };
        sides.push((self.binder.column_expr(key), value));
        sides.into_iter().map(|(a, b)| self.binder.operator("=", vec![(a, 0), (b, 0)], 0)).collect()
    }
}

fn check_select(select: &Select, lock: &Locking) -> Result<()> {
    if select.distinct || !select.distinct_on.is_empty() {
        return refuse(lock, "DISTINCT");
    }
    if !select.group_by.is_empty() || select.having.is_some() || !select.windows.is_empty() {
        return refuse(lock, "GROUP BY, HAVING or WINDOW");
    }
    Ok(())
}
