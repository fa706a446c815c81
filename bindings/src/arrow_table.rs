//! Arrow streams into tables: which table and columns they mean, and the statements that make and fill them.

use crate::connection::{Connection, quote_name};
use crate::types::Field;
use arrow_array::RecordBatchReader;
use arrow_schema::{ArrowError, DataType, Field as ArrowField, Schema};
use orrery_arrow::{column_in, item_of, sql_type, sql_type_for};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::columns::Batch;

/// The comment that tells a table of [`Connection::register_arrow`] from one that must not be replaced.
const REGISTERED: &str = "registered from a data frame";

impl Connection {
    /// Inserts the rows of `reader` into a table, by column name, in one transaction (the open one, if one is); answers how
    /// many. Columns that the reader lacks get their defaults. `table` may be `schema.table`. Names that do not exist as they are
    /// spelled match in another case. Errors: 42703 for a column that the table lacks, 0A000 for a type that has no counterpart,
    /// those of INSERT; nothing is inserted then.
    pub fn insert_arrow(&mut self, table: &str, reader: impl RecordBatchReader) -> Result<u64> {
        let (table, columns) = self.find_table(table).unwrap_or_else(|| (quote_name(table), Vec::new()));
        self.in_transaction(|connection| connection.fill(&table, &columns, reader))
    }

    /// Makes a table of the reader's columns and fills it, in one transaction; answers how many rows. Errors: 42P07 when there
    /// is one of that name, those of [`Connection::insert_arrow`].
    pub fn create_from_arrow(&mut self, table: &str, reader: impl RecordBatchReader) -> Result<u64> {
        self.in_transaction(|connection| {
            let table = connection.new_name(table)?;
            connection.create(&table, reader)
        })
    }

    /// As [`Connection::create_from_arrow`], but replaces a table that this method made before.
    pub fn register_arrow(&mut self, table: &str, reader: impl RecordBatchReader) -> Result<u64> {
        self.in_transaction(|connection| {
            let table = connection.new_name(table)?;
            connection.drop_registered(&table)?;
            let row_count = connection.create(&table, reader)?;
            connection.execute(&format!("comment on table {table} is '{REGISTERED}'"), &[])?;
            Ok(row_count)
        })
    }

    /// Drops a table if [`Connection::register_arrow`] made it; answers whether it did.
    pub fn unregister_arrow(&mut self, table: &str) -> Result<bool> {
        let table = self.new_name(table)?;
        self.drop_registered(&table)
    }

    fn drop_registered(&mut self, table: &str) -> Result<bool> {
        let sql = "select /*+ builtin */ 1 where pg_catalog.obj_description(pg_catalog.to_regclass($1), 'pg_class') = $2";
        if self.columns_of(table).is_none() || self.execute(sql, &[table.into(), REGISTERED.into()])? == 0 {
            return Ok(false);
        }
        self.execute(&format!("drop table {table}"), &[]).map(|_| true)
    }

    fn create(&mut self, table: &str, reader: impl RecordBatchReader) -> Result<u64> {
        let schema = reader.schema();
        let column = |(_, field): (usize, &ArrowField)| {
            let ty = match (self.own_type(field), sql_type(field)?) {
                (Some(own), _) => own.to_owned(),
                // What Arrow does not know the type of holds only NULLs.
                (None, SqlType::Unknown) => SqlType::Text.name(),
                (None, ty) => ty.name(),
            };
            Ok(format!("{} {ty}", quote_name(field.name())))
        };
        let columns = data_fields(&schema, &[]).map(column).collect::<Result<Vec<_>>>()?;
        self.execute(&format!("create table {table} ({})", columns.join(", ")), &[])?;
        self.fill(table, &[], reader)
    }

    /// `columns`: those of the table, where they are known.
    fn fill(&mut self, table: &str, columns: &[Field], reader: impl RecordBatchReader) -> Result<u64> {
        let schema = reader.schema();
        let (mut indexes, mut names, mut types) = (Vec::new(), Vec::new(), Vec::new());
        for (index, field) in data_fields(&schema, columns) {
            let column = column_named(columns, field.name());
            indexes.push(index);
            names.push(quote_name(column.map_or(field.name(), |it| &it.name)));
            types.push(sql_type_for(field, column.map_or(SqlType::Unknown, |it| it.ty.to_engine()))?);
        }
        let places: Vec<_> = (1..=names.len()).map(|number| format!("${number}")).collect();
        let statement = self.prepare(&format!(
            "insert into {table} ({}) values ({})",
            names.join(", "),
            places.join(", ")
        ))?;
        let mut row_count = 0;
        for batch in reader {
            let batch = batch.map_err(unreadable)?;
            let columns = indexes.iter().zip(&types).map(|(&index, &ty)| column_in(batch.column(index), ty));
            let params = Batch { columns: columns.collect::<Result<_>>()?, row_count: batch.num_rows() };
            row_count += self.execute_columns(&statement, &types, params)?;
        }
        Ok(row_count)
    }

    /// The quoted name and the columns of the table that `name` means. A table whose own name has the dot comes first.
    fn find_table(&self, name: &str) -> Option<(String, Vec<Field>)> {
        let as_sql =
            |name: &str| name_parts(name).iter().map(|part| quote_name(part)).collect::<Vec<_>>().join(".");
        let spellings = [quote_name(name), as_sql(name), as_sql(&name.to_ascii_lowercase())];
        spellings.into_iter().find_map(|table| self.columns_of(&table).map(|columns| (table, columns)))
    }

    /// The quoted name of a table to make. A dot separates a schema only where there is such a schema.
    fn new_name(&mut self, name: &str) -> Result<String> {
        let sql = "select /*+ builtin */ 1 from pg_catalog.pg_namespace where nspname = $1";
        match name_parts(name).as_slice() {
            [schema, table]
                if self.columns_of(&quote_name(name)).is_none()
                    && self.execute(sql, &[schema.as_str().into()])? > 0 =>
            {
                Ok(format!("{}.{}", quote_name(schema), quote_name(table)))
            }
            _ => Ok(quote_name(name)),
        }
    }

    /// `None` where it cannot be read; that does not fail a transaction.
    fn columns_of(&self, table: &str) -> Option<Vec<Field>> {
        // A syntax error would.
        let sql = format!("select * from {table}");
        orrery_engine::Parser::parse(&sql).ok()?;
        self.describe_statement(&self.prepare(&sql).ok()?).ok()?.fields
    }

    /// The type that one of our results says a column of texts or vectors to be of.
    pub(crate) fn own_type<'f>(&self, field: &'f ArrowField) -> Option<&'f str> {
        let name = field.metadata().get("orrery.type")?;
        let is_word =
            |c: char| c.is_ascii_alphanumeric() || matches!(c, ' ' | '_' | '(' | ')' | ',' | '[' | ']');
        let is_type = || self.prepare(&format!("select null::{name}")).is_ok();
        let is_vector = item_of(field.data_type()).is_some()
            && (name.starts_with("vector") || name.starts_with("halfvec"));
        ((field.data_type() == &DataType::Utf8 || is_vector) && name.chars().all(is_word) && is_type())
            .then_some(name)
    }
}

/// The fields with their places, without the row numbers that pandas adds to a filtered or sorted frame.
pub(crate) fn data_fields<'s>(
    schema: &'s Schema,
    columns: &'s [Field],
) -> impl Iterator<Item = (usize, &'s ArrowField)> {
    let is_row_label = |name: &str| {
        name.starts_with("__index_level_") && name.ends_with("__") && column_named(columns, name).is_none()
    };
    schema
        .fields()
        .iter()
        .map(|field| &**field)
        .enumerate()
        .filter(move |(_, field)| !(field.data_type().is_integer() && is_row_label(field.name())))
}

fn column_named<'c>(columns: &'c [Field], name: &str) -> Option<&'c Field> {
    let mut alike = columns.iter().filter(|it| it.name.eq_ignore_ascii_case(name));
    columns.iter().find(|it| it.name == name).or_else(|| alike.next().filter(|_| alike.next().is_none()))
}

/// Splits at the dots outside of double quotes, and takes the quotes off.
fn name_parts(name: &str) -> Vec<String> {
    let mut is_quoted = false;
    let parts = name.split(|c| {
        is_quoted ^= c == '"';
        c == '.' && !is_quoted
    });
    let unquoted = |part: &str| part.strip_prefix('"')?.strip_suffix('"').map(|it| it.replace("\"\"", "\""));
    parts.map(|part| unquoted(part).unwrap_or_else(|| part.to_owned())).collect()
}

pub(crate) fn unreadable(error: ArrowError) -> Error {
    Error::new(SqlState::DATA_EXCEPTION, format!("the Arrow stream gave an error: {error}"))
}
