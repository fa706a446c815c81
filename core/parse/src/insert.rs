//! INSERT with ON CONFLICT.

use super::ast::{
    CommonTable, ConflictTarget, ConflictUpdate, IndexKey, Insert, InsertSource, OnConflict, Overriding,
};
use super::parser::Parser;
use orrery_base::Result;

impl Parser<'_> {
    /// OVERRIDING { SYSTEM | USER } VALUE, or nothing.
    pub(super) fn overriding(&mut self) -> Result<Overriding> {
        Ok(if self.accept_all(&["overriding", "user", "value"])? {
            Overriding::User
        } else if self.accept_all(&["overriding", "system", "value"])? {
            Overriding::System
        } else {
            Overriding::Nothing
        })
    }

    pub(super) fn insert(&mut self, with: Vec<CommonTable>) -> Result<Insert> {
        self.expect("into")?;
        let table = self.table_name()?;
        let alias = if self.accept("as")? { Some(self.name()?) } else { None };
        let (mut columns, mut parts) = (Vec::new(), Vec::new());
        if self.is_punct(b'(')? && !self.is_query_in_parens()? {
            self.expect_punct(b'(')?;
            (columns, parts) = self.list(|parser| parser.assigned_column())?.into_iter().unzip();
            if parts.iter().all(Vec::is_empty) {
                parts.clear();
            }
            self.expect_punct(b')')?;
        }
        let overriding = self.overriding()?;
        let source = if self.accept("default")? {
            self.expect("values")?;
            InsertSource::Defaults
        } else {
            InsertSource::Query(Box::new(self.query()?))
        };
        let on_conflict = self.on_conflict()?;
        let returning = self.returning()?;
        Ok(Insert {
            with,
            table,
            alias,
            columns,
            parts,
            source,
            overriding,
            on_conflict,
            returning,
            fills_new_table: false,
        })
    }

    fn on_conflict(&mut self) -> Result<Option<OnConflict>> {
        let start = self.at()?;
        if !self.accept_all(&["on", "conflict"])? {
            return Ok(None);
        }
        let at = self.at()?;
        let target = if self.accept_all(&["on", "constraint"])? {
            ConflictTarget::Constraint(self.name()?)
        } else if self.accept_punct(b'(')? {
            let keys = self.list(|parser| parser.conflict_key())?;
            self.expect_punct(b')')?;
            let filter = self.where_clause()?;
            ConflictTarget::Keys { keys, filter, at }
        } else {
            ConflictTarget::All
        };
        self.expect("do")?;
        let mut update = None;
        if self.accept("update")? {
            self.expect("set")?;
            let assignments = self.list(|parser| parser.assignments())?.into_iter().flatten().collect();
            update = Some(ConflictUpdate { assignments, filter: self.where_clause()? });
        } else {
            self.expect("nothing")?;
        }
        Ok(Some(OnConflict { target, update, at: start }))
    }

    fn conflict_key(&mut self) -> Result<IndexKey> {
        let key = self.index_key()?;
        if !self.is_punct(b',')? && !self.is_punct(b')')? {
            return self.refuse("ON CONFLICT with a collation or an operator class");
        }
        Ok(key)
    }
}
