//! Descriptions of result columns, statements and tables.

use super::SqlType;
use orrery_engine::{self as engine, CheckDescription, IdentityDescription, IndexDescription};

/// A column of a result.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: SqlType,
}

/// What a statement takes and gives.
#[derive(Clone, Debug, PartialEq)]
pub struct StatementDescription {
    /// The types of its parameters.
    pub parameters: Vec<SqlType>,
    /// The columns of its rows; `None` for a statement that gives none.
    pub fields: Option<Vec<Field>>,
}

/// A table or a view.
#[derive(Clone, Debug, PartialEq)]
pub struct TableDescription {
    /// Its name.
    pub name: String,
    /// Its columns in order.
    pub columns: Vec<ColumnDescription>,
    /// Its indexes: the primary key's first, then the others in the order they were made.
    pub indexes: Vec<IndexDescription>,
    /// Its CHECK constraints.
    pub checks: Vec<CheckDescription>,
    /// About how many rows it has; no I/O is spent on it.
    pub row_estimate: u64,
    /// About how many bytes its pages take, without its indexes.
    pub byte_estimate: u64,
    /// How many rows it had when it was last analysed.
    pub analyzed_row_count: Option<u64>,
    /// The query of a view; a table has none.
    pub view: Option<String>,
    /// What ties a table to others, a line each: its partition key and bound, the tables that it inherits from and that inherit from it.
    pub inheritance: Vec<String>,
}

/// A column.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnDescription {
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: SqlType,
    /// NOT NULL (primary key columns too).
    pub not_null: bool,
    /// DEFAULT, as SQL text; of a generated column the clause that makes it one.
    pub default: Option<String>,
    /// GENERATED … AS IDENTITY.
    pub identity: Option<IdentityDescription>,
}

/// The system views, such as `orrery.locks`, which show the running database.
pub fn system_views() -> Vec<TableDescription> {
    engine::describe_system_views().into_iter().map(TableDescription::from_engine).collect()
}

impl Field {
    pub(crate) fn list<C: FromIterator<Field>>(fields: Vec<engine::Field>) -> C {
        fields.into_iter().map(|it| Field { name: it.name, ty: SqlType::from_engine(it.ty) }).collect()
    }

    pub(crate) fn is(&self, field: &engine::Field) -> bool {
        self.name == field.name && self.ty.to_engine() == field.ty
    }
}

impl StatementDescription {
    pub(crate) fn from_engine(it: engine::StatementDescription) -> Self {
        let parameters = it.parameters.into_iter().map(SqlType::from_engine).collect();
        StatementDescription { parameters, fields: it.fields.map(Field::list) }
    }
}

impl TableDescription {
    pub(crate) fn from_engine(it: engine::TableDescription) -> Self {
        TableDescription {
            name: it.name,
            columns: it.columns.into_iter().map(ColumnDescription::from_engine).collect(),
            indexes: it.indexes,
            checks: it.checks,
            row_estimate: it.row_estimate,
            byte_estimate: it.byte_estimate,
            analyzed_row_count: it.analyzed_row_count,
            view: it.view,
            inheritance: it.inheritance,
        }
    }
}

impl ColumnDescription {
    fn from_engine(it: engine::ColumnDescription) -> Self {
        let engine::ColumnDescription { name, ty, not_null, default, identity } = it;
        ColumnDescription { name, ty: SqlType::from_engine(ty), not_null, default, identity }
    }
}
