//! Takes over a SQLite database in one transaction: its tables, rows, keys and indexes. Each thing that is left out or changed gets a notice.

mod columns;
mod constraints;
mod sql;

use super::Silent;
use crate::args::ImportArguments;
use crate::db::Session;
use crate::error::{Result, ShellError};
use columns::SqliteColumn;
use rusqlite::{Connection, OpenFlags, Row};
use std::io::Read;

/// An open SQLite database.
pub struct SqliteFile {
    connection: Connection,
}

/// An import under way.
struct Transfer<'t> {
    source: &'t Connection,
    session: &'t mut dyn Session,
    notes: Vec<String>,
}

struct SqliteTable {
    name: String,
    /// The statement that has made it.
    definition: String,
    has_rowid: bool,
    columns: Vec<SqliteColumn>,
}

impl SqliteFile {
    /// The database of `orrery import DB FILE`. `None` if the command names a table.
    ///
    /// # Errors
    /// The file is no SQLite database, or is one and comes after a table.
    pub fn named_by(arguments: &ImportArguments) -> Result<Option<SqliteFile>> {
        let path = arguments.file.as_ref().unwrap_or(&arguments.table);
        // A pipe can be read only once.
        let mut head = [0; 16];
        let is_sqlite = std::path::Path::new(path).is_file()
            && std::fs::File::open(path).map_err(ShellError::io(path))?.read_exact(&mut head).is_ok()
            && head == *b"SQLite format 3\0";
        match (&arguments.file, is_sqlite) {
            (Some(_), false) => Ok(None),
            (Some(_), true) => Err(ShellError::Usage(format!(
                "{path} is a SQLite database, which is imported whole: leave out the table's name"
            ))),
            (None, false) => Err(ShellError::Usage(format!(
                "{path} is no SQLite database: other files are imported by orrery import DB TABLE FILE"
            ))),
            (None, true) => {
                let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
                // Both passes over a table must see the same rows, though its program may go on writing.
                connection.execute_batch("PRAGMA trusted_schema = OFF; BEGIN")?;
                Ok(Some(SqliteFile { connection }))
            }
        }
    }

    /// Returns each table with its number of rows.
    ///
    /// # Errors
    /// Either database's; nothing is imported then.
    pub fn import(&self, session: &mut dyn Session) -> Result<Vec<(String, u64)>> {
        let mut transfer = Transfer { source: &self.connection, session, notes: Vec::new() };
        transfer.execute("BEGIN")?;
        let mut tables = transfer.tables()?;
        // A table such as `a_id_seq` must come before the one whose sequence or index would take that name.
        tables.sort_by_key(|table| {
            !["_seq", "_pkey", "_key"].iter().any(|suffix| sql::folded_name(&table.name).ends_with(suffix))
        });
        let counts = tables
            .iter()
            .map(|table| Ok((sql::folded_name(&table.name), transfer.copy(table)?)))
            .collect::<Result<_>>()?;
        // A foreign key needs the rows and the unique indexes of other tables.
        tables.iter().try_for_each(|table| transfer.constrain(table))?;
        tables.iter().try_for_each(|table| transfer.add_foreign_keys(table))?;
        transfer.execute("COMMIT")?;
        transfer.notes.iter().for_each(|note| eprintln!("NOTICE:  {note}"));
        super::settle(session, &Vec::from_iter(tables.iter().map(|table| sql::name(&table.name))).join(", "));
        Ok(counts)
    }
}

impl Transfer<'_> {
    /// The ordinary tables. All else but indexes is noted as left out.
    fn tables(&mut self) -> Result<Vec<SqliteTable>> {
        let query = "SELECT coalesce(list.type, item.type), item.name, item.sql, coalesce(list.wr, 0) FROM sqlite_schema item
            LEFT JOIN pragma_table_list list ON list.name = item.name AND item.type = 'table'
            WHERE item.type <> 'index' AND item.name NOT GLOB 'sqlite_*' ORDER BY item.rowid";
        let mut tables = Vec::new();
        for (kind, name, definition, lacks_rowid) in self.rows::<(String, String, String, bool)>(query, [])? {
            match kind.as_str() {
                "table" => tables.push(SqliteTable {
                    columns: self.columns(&name)?,
                    name,
                    definition,
                    has_rowid: !lacks_rowid,
                }),
                // It holds the data of a virtual table, which has its own note.
                "shadow" => {}
                "virtual" => {
                    self.notes.push(format!("virtual table {name} was left out, with its rows: {definition}"))
                }
                _ => self.notes.push(format!(
                    "{kind} {name} was left out, because its SQL may mean something else here: {definition}"
                )),
            }
        }
        Ok(tables)
    }

    /// Makes a table and fills it.
    fn copy(&mut self, table: &SqliteTable) -> Result<u64> {
        let name = sql::name(&table.name);
        let mut parts = Vec::from_iter(table.columns.iter().map(SqliteColumn::definition));
        let mut key =
            Vec::from_iter(table.columns.iter().enumerate().filter(|(_, column)| column.key_place > 0));
        key.sort_by_key(|(_, column)| column.key_place);
        if let [(place, column)] = key[..]
            && table.has_rowid
            && column.is_rowid()
        {
            let start = column.greatest_integer.max(self.last_sequence_value(table)?).saturating_add(1);
            parts[place] += &format!(" GENERATED BY DEFAULT AS IDENTITY (START WITH {start})");
        }
        let key_names =
            Vec::from_iter(key.iter().map(|(_, column)| sql::column_name(&column.name))).join(", ");
        if key.iter().any(|(_, column)| column.has_null) {
            self.notes
                .push(format!("the primary key of {} has NULLs, and became a unique constraint", table.name));
            parts.push(format!("UNIQUE ({key_names})"));
        } else if !key.is_empty() {
            parts.push(format!("PRIMARY KEY ({key_names})"));
        }
        self.execute(&format!("CREATE TABLE {name} ({})", parts.join(", ")))?;
        let mut statement = self.source.prepare(&sql::select_all(&table.name))?;
        let mut rows = statement.query([])?;
        self.session.copy_in(&format!("COPY {name} FROM STDIN (FORMAT csv)"), &mut || {
            rows.next()?.map(|row| columns::csv_line(&table.columns, row)).transpose()
        })
    }

    /// AUTOINCREMENT never gives out the key of a deleted row again.
    fn last_sequence_value(&self, table: &SqliteTable) -> Result<i64> {
        if !self.source.table_exists(None, "sqlite_sequence")? {
            return Ok(0);
        }
        let values = self.rows::<(i64,)>(
            "SELECT CAST(seq AS INTEGER) FROM sqlite_sequence WHERE name = ? AND seq NOTNULL",
            [&table.name],
        )?;
        Ok(values.into_iter().map(|(value,)| value).max().unwrap_or(0))
    }

    /// The rows of a query of SQLite's, as tuples.
    fn rows<T>(&self, query: &str, params: impl rusqlite::Params) -> Result<Vec<T>>
    where
        T: for<'r> TryFrom<&'r Row<'r>, Error = rusqlite::Error>,
    {
        Ok(self
            .source
            .prepare(query)?
            .query_map(params, |row| T::try_from(row))?
            .collect::<rusqlite::Result<_>>()?)
    }

    fn execute(&mut self, statement: &str) -> Result<()> {
        self.session.execute(statement, &mut Silent)
    }
}

impl From<rusqlite::Error> for ShellError {
    fn from(error: rusqlite::Error) -> ShellError {
        ShellError::io("could not read the SQLite database")(std::io::Error::other(error))
    }
}
