//! `ERASE FROM [ONLY] table [[AS] alias] [WHERE condition]`.

use super::ast::{
    Alias, Delete, Expr, ExprKind, Name, Query, Select, SetExpr, Statement, SystemTime, TableExpr,
};
use super::parser::Parser;
use super::statement::item_of;
use orrery_base::Result;

/// The column that identifies a version in [`Delete::matching_versions`]. No name of a user's has a NUL.
pub const VERSION_ID: &str = "version\0id";

impl Parser<'_> {
    pub(super) fn erase(&mut self) -> Result<Statement> {
        self.expect("from")?;
        let (table, only) = self.table_with_only()?;
        let (alias, filter) = (self.alias()?, self.where_clause()?);
        Ok(Statement::Erase(Delete {
            with: Vec::new(),
            table,
            only,
            alias,
            using: Vec::new(),
            filter,
            returning: None,
        }))
    }
}

impl Delete {
    /// The query for the versions that match an ERASE, in its table or in the descendant with this id.
    pub fn matching_versions(&self, table: u32) -> Query {
        let at = self.table.at;
        let id =
            Expr { kind: ExprKind::Column { table: None, name: Name { text: VERSION_ID.into(), at } }, at };
        let versions = TableExpr::Versions {
            name: self.table.clone(),
            time: SystemTime { erased_table: Some(table), ..SystemTime::default() },
            alias: self.alias.clone().map(|name| Alias { name, columns: Vec::new() }),
        };
        let select = Select {
            items: vec![item_of(id)],
            from: vec![versions],
            filter: self.filter.clone(),
            ..Select::empty(at)
        };
        Query { body: SetExpr::Select(Box::new(select)), ..Query::empty(at) }
    }
}
