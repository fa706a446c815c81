//! Tables that take their columns from others: CREATE TABLE … SELECT and CREATE TABLE … LIKE.

use super::Draft;
use super::keys::Key;
use crate::dialect::from::SourceColumn;
use crate::dialect::marks::{self, Mark};
use crate::dialect::value::{Class, quoted};
use crate::dialect::{Translator, refusal, relation};
use crate::sql::literal;
use orrery_base::Result;
use sqlparser::ast::{self, CreateTableLikeKind};

impl Translator<'_> {
    /// `head` is CREATE TABLE with the name.
    pub(super) fn create_from_query(
        &mut self,
        head: &str,
        query: &ast::Query,
        mut draft: Draft<'_>,
    ) -> Result<Vec<String>> {
        let rows = self.stored_query(query, &[])?;
        draft.before.push(format!("{head} AS {}", rows.sql));
        for column in &rows.columns {
            match self.source_columns.get(&column.value.sql) {
                Some(source) => self.copy_definition(source, &column.name, &mut draft),
                None if column.value.class == Class::Unsigned => {
                    draft.alter(&format!("ADD {}", Mark::UnsignedBigInt.definition(&column.name)));
                }
                None => {}
            }
        }
        if let Some(check) = marks::table_collation_check(draft.collation) {
            draft.alter(&format!("ADD {check}"));
        }
        Ok([draft.before, draft.after].concat())
    }

    /// Gives a new column all that its source has, except for keys, checks and AUTO_INCREMENT.
    fn copy_definition(&self, source: &SourceColumn, name: &str, draft: &mut Draft<'_>) {
        let column = &source.table.columns[source.ordinal];
        for mark in Mark::of(&source.table, column) {
            draft.alter(&format!("ADD {}", mark.definition(name)));
        }
        if column.not_null && !source.is_optional {
            draft.alter(&format!("ALTER {} SET NOT NULL", quoted(name)));
        }
        let set_default = format!("ALTER TABLE {} ALTER {} SET DEFAULT ", draft.table.sql(), quoted(name));
        if relation::counter(&source.table) == Some(source.ordinal) {
            draft.after.push(set_default + "0");
        } else if column.default.is_some() {
            // Only the engine can print the expression.
            let block = format!(
                "BEGIN EXECUTE {} || (SELECT pg_get_expr(adbin, adrelid) FROM pg_catalog.pg_attrdef JOIN pg_catalog.pg_attribute \
                 ON attrelid = adrelid AND attnum = adnum WHERE adrelid = {}::regclass AND attname = {}); END",
                literal(&set_default),
                literal(&self.name_of(&source.table)),
                literal(&column.name)
            );
            draft.after.push(format!("DO {}", literal(&block)));
        }
    }

    /// As in MySQL, the new table gets no foreign keys.
    pub(super) fn create_like(
        &self,
        head: &str,
        like: &CreateTableLikeKind,
        mut draft: Draft<'_>,
    ) -> Result<Vec<String>> {
        let (CreateTableLikeKind::Plain(like) | CreateTableLikeKind::Parenthesized(like)) = like;
        if like.defaults.is_some() {
            return Err(refusal(like));
        }
        let source = self.table(self.written(&like.name)?)?;
        let mut parts = vec![format!("LIKE {} INCLUDING ALL EXCLUDING INDEXES", self.name_of(source))];
        for key in Key::all_of(source) {
            draft.add_key(key);
        }
        parts.extend(draft.primary_key());
        draft.before.push(format!("{head} ({})", parts.join(", ")));
        Ok([draft.before, draft.after].concat())
    }
}
