//! The table that an import fills: its name, the columns that it has, or the statement that makes it.

use super::Silent;
use crate::db::Session;
use crate::error::{Result, ShellError, SqlError};
use crate::format::RowSink;
use orrery_files::text::columns::{Column, Target, find, folded, listed, names_of};
use orrery_files::text::rows::Rows;

/// The columns of a table that the file names, or all of them where it names none.
///
/// # Errors
/// 42P01 for a table that is not there, 42703 for a name that is no column.
pub fn existing(session: &mut dyn Session, table: &str, rows: &mut Rows) -> Result<Target> {
    let all = columns_of(session, table)?;
    if all.is_empty() {
        // Whoever cannot tell, or a table without columns: the names must do.
        let (names, notes) = names_of(rows.take_names()?, rows.layout.width);
        let column = |name| Column::new(name, "");
        return Ok(Target { columns: names.into_iter().map(column).collect(), notes });
    }
    if !rows.layout.has_names && !rows.is_told {
        // Names that look like data are names all the same, if they are the table's.
        rows.layout.has_names = true;
        let names = rows.take_names()?.unwrap_or_default();
        if let Some(columns) = names.iter().map(|name| find(&all, name).cloned()).collect() {
            rows.layout.notes.retain(|note| !note.starts_with("the first line looks like data"));
            return Ok(Target { columns, notes: vec![] });
        }
        rows.give_back();
        return positional(all, rows);
    }
    match rows.take_names()? {
        None => positional(all, rows),
        Some(mut names) => {
            // A separator at the end of the line names no column.
            while names.len() > 1 && names.last().is_some_and(String::is_empty) {
                names.pop();
            }
            named(&all, table, &names, " --no-header takes the first line for a row.")
        }
    }
}

/// The columns of a table that have these names.
///
/// # Errors
/// As [`existing`].
pub fn existing_named(session: &mut dyn Session, table: &str, names: &[String]) -> Result<Target> {
    named(&columns_of(session, table)?, table, names, "")
}

/// CREATE TABLE.
pub fn create_statement(target: &Target, table: &str) -> String {
    let column = |column: &Column| format!("{} {}", quote(&column.name), column.type_name);
    format!(
        "CREATE TABLE {table} ({})",
        target.columns.iter().filter(|it| !it.is_left_out).map(column).collect::<Vec<_>>().join(", ")
    )
}

/// The COPY that takes the file's columns as CSV.
pub fn copy_statement(target: &Target, table: &str) -> String {
    let names = Vec::from_iter(target.columns.iter().filter(|it| !it.is_left_out).map(|it| quote(&it.name)));
    format!("COPY {table} ({}) FROM STDIN WITH (FORMAT csv)", names.join(", "))
}

/// A table's name from the command line as SQL: parts between points fold and are quoted, so that any word will do; one in quotes is taken
/// as it is.
pub fn table_name(name: &str) -> String {
    let (mut parts, mut part, mut is_quoted) = (Vec::new(), String::new(), false);
    for c in name.chars() {
        is_quoted ^= c == '"';
        match c {
            '.' if !is_quoted => parts.push(std::mem::take(&mut part)),
            c => part.push(c),
        }
    }
    parts.push(part);
    let part = |part: &String| match part.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(exact) if !exact.is_empty() => quote(&exact.replace("\"\"", "\"")),
        _ => quote(&folded(part)),
    };
    parts.iter().map(part).collect::<Vec<_>>().join(".")
}

fn named(all: &[Column], table: &str, names: &[String], advice: &str) -> Result<Target> {
    let column = |name: &String| {
        find(all, name).cloned().ok_or_else(|| {
            let message = format!("column \"{name}\" of relation {table} does not exist");
            let hint = Some(format!("It has {}.{advice}", listed(all)));
            SqlError { code: "42703".into(), message, hint, ..SqlError::default() }.into()
        })
    };
    Ok(Target { columns: names.iter().map(column).collect::<Result<_>>()?, notes: vec![] })
}

fn positional(mut all: Vec<Column>, rows: &Rows) -> Result<Target> {
    let width = rows.layout.width;
    if all.len() < width {
        let message =
            format!("{}: the lines have {width} fields, and the table has {} columns", rows.name, all.len());
        return Err(ShellError::Usage(message));
    }
    all.truncate(width);
    Ok(Target { columns: all, notes: vec![] })
}

/// What a table has, but for generated columns.
fn columns_of(session: &mut dyn Session, table: &str) -> Result<Vec<Column>> {
    let literal = table.replace('\'', "''");
    let sql = format!(
        "SELECT /*+ builtin */ attname, CASE typtype WHEN 'd' THEN format_type(typbasetype, typtypmod) ELSE format_type(atttypid, atttypmod) END \
         FROM pg_attribute LEFT JOIN pg_type ON pg_type.oid = atttypid \
         WHERE attrelid = '{literal}'::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum"
    );
    let mut found = Found::default();
    session.execute(&sql, &mut found)?;
    Ok(found.0)
}

#[derive(Default)]
struct Found(Vec<Column>);

impl RowSink for Found {
    fn row(&mut self, cells: &[Option<&str>]) -> std::io::Result<()> {
        if let [Some(name), Some(of)] = cells {
            self.0.push(Column::new((*name).to_string(), of));
        }
        Ok(())
    }
    fn tag(&mut self, tag: &str) -> std::io::Result<()> {
        Silent.tag(tag)
    }
}

pub(super) fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_named_as_in_sql_or_exactly() {
        for (given, expected) in [
            ("Album", "\"album\""),
            ("\"Album\"", "\"Album\""),
            ("Public.My Table", "\"public\".\"My Table\""),
            ("\"a.b\".\"C\"", "\"a.b\".\"C\""),
            ("two\"", "\"two\"\"\""),
        ] {
            assert_eq!(table_name(given), expected);
        }
    }
}
