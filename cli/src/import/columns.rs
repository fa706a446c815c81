//! The columns that a file's fields go to: made from its names and values, or those of a table that is there.

use super::Silent;
use super::dates::LocalDate;
use super::infer::{ColumnType, Inference};
use super::numbers::from_decimal_comma;
use super::options::Reading;
use super::rows::Rows;
use crate::db::Session;
use crate::error::{Result, ShellError, SqlError};
use crate::format::RowSink;

/// Bytes of a name in the catalog.
const NAME_BYTES_MAX: usize = 63;

/// A column of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// As the catalog has it.
    pub name: String,
    /// Whether an empty text is a value of it.
    pub is_text: bool,
    /// It has neither a name nor a value: a separator stands at the end of each line.
    pub is_left_out: bool,
    /// In SQL; empty where it is not known.
    pub type_name: String,
    /// Whether its numbers have decimal commas, if a pass over the whole file has shown it.
    pub has_decimal_commas: Option<bool>,
}

impl Column {
    /// A column of a type, as SQL names it.
    pub fn new(name: String, type_name: &str) -> Column {
        let lower = type_name.to_ascii_lowercase();
        let is_text = lower.is_empty()
            || ["text", "char", "varchar", "name", "bytea", "\"char\""]
                .iter()
                .any(|text| lower.starts_with(text));
        Column {
            name,
            is_text,
            is_left_out: false,
            type_name: type_name.to_string(),
            has_decimal_commas: None,
        }
    }
}

/// Where the fields go, in the file's order.
#[derive(Clone, Debug, Default)]
pub struct Target {
    /// One a field.
    pub columns: Vec<Column>,
    /// What people should know of them.
    pub notes: Vec<String>,
}

impl Target {
    /// New columns; `unnamed`: those that the file names by nothing.
    pub fn new(
        names: Vec<String>,
        unnamed: &[bool],
        mut inference: Inference,
        reading: &Reading,
        mut notes: Vec<String>,
    ) -> Target {
        let commas = inference.settle_commas(reading.has_decimal_commas);
        notes.extend(
            names
                .iter()
                .enumerate()
                .filter_map(|(index, name)| Some(format!("column {name} {}", inference.code_note(index)?))),
        );
        notes.extend(names.iter().zip(inference.looks()).filter_map(|(name, looks)| {
            looks.map(|(what, sample)| {
                let option = match what {
                    "dates" if LocalDate::parse(sample).is_some() => "--date-order",
                    "amounts" if from_decimal_comma(sample).is_some() => "--decimal-comma or --type",
                    _ => "--type",
                };
                format!("column {name} stays text, though it looks like {what} ({sample}): see {option}")
            })
        }));
        notes.extend(names.iter().zip(inference.doubtful()).filter_map(|(name, doubtful)| {
            let value = doubtful?;
            Some(format!(
                "column {name} has {value}, which was read with a decimal point, not one between thousands"
            ))
        }));
        notes.extend(told_outliers(&names, &inference.outliers()));
        let columns =
            names.into_iter().zip(inference.types()).enumerate().map(|(index, (name, of))| Column {
                is_left_out: unnamed.get(index) == Some(&true) && inference.is_empty(index),
                has_decimal_commas: Some(commas[index]),
                ..Column::new(name, of.sql_name())
            });
        Target { columns: columns.collect(), notes }
    }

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
    /// As [`Target::existing`].
    pub fn existing_named(session: &mut dyn Session, table: &str, names: &[String]) -> Result<Target> {
        named(&columns_of(session, table)?, table, names, "")
    }

    /// Gives new columns the types that the user asks for.
    ///
    /// # Errors
    /// A name that is no column.
    pub fn with_told_types(mut self, reading: &Reading) -> Result<Target> {
        let double = ColumnType::Double.sql_name();
        for column in self.columns.iter_mut().filter(|column| reading.is_exact && column.type_name == double)
        {
            column.type_name = ColumnType::Numeric.sql_name().to_string();
        }
        for (given, type_name) in &reading.types {
            let Some(name) = find(&self.columns, given).map(|column| column.name.clone()) else {
                return Err(ShellError::Usage(format!(
                    "--type {given}={type_name}: the file has the columns {}",
                    listed(&self.columns)
                )));
            };
            for column in self.columns.iter_mut().filter(|column| column.name == name) {
                *column = Column {
                    has_decimal_commas: column.has_decimal_commas.filter(|&has| has),
                    ..Column::new(name.clone(), type_name)
                };
            }
            // What was said of the inferred type no longer holds.
            self.notes.retain(|note| !note.starts_with(&format!("column {name} ")));
        }
        Ok(self)
    }

    /// CREATE TABLE.
    pub fn create_statement(&self, table: &str) -> String {
        let column = |column: &Column| format!("{} {}", quote(&column.name), column.type_name);
        format!(
            "CREATE TABLE {table} ({})",
            self.columns.iter().filter(|it| !it.is_left_out).map(column).collect::<Vec<_>>().join(", ")
        )
    }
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

fn listed(columns: &[Column]) -> String {
    columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>().join(", ")
}

/// Which texts make columns ones of texts. A line with several of them has units, or a sum.
fn told_outliers(names: &[String], outliers: &[Option<(u64, &str)>]) -> Vec<String> {
    let mut by_line: Vec<(u64, Vec<(&str, &str)>)> = Vec::new();
    for (name, outlier) in names.iter().zip(outliers) {
        let Some((line, value)) = *outlier else { continue };
        match by_line.iter_mut().find(|it| it.0 == line) {
            Some((_, columns)) => columns.push((name, value)),
            None => by_line.push((line, vec![(name, value)])),
        }
    }
    let told = |(line, columns): (u64, Vec<(&str, &str)>)| match columns[..] {
        [(name, value)] => format!(
            "column {name} is text because of \"{value}\" in line {line} (--null says what stands for nothing, --type another type)"
        ),
        _ => {
            let all: Vec<String> =
                columns.iter().map(|(name, value)| format!("{name} (\"{value}\")")).collect();
            format!("line {line} alone makes texts of the columns {}: units do, or a sum", all.join(", "))
        }
    };
    by_line.into_iter().map(told).collect()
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

/// The column of just this name, or of this name as SQL would fold it.
fn find<'c>(all: &'c [Column], name: &str) -> Option<&'c Column> {
    let named = |name: &str| all.iter().find(|column| column.name == name);
    named(name).or_else(|| named(&folded(name)))
}

/// What a table has, but for generated columns.
fn columns_of(session: &mut dyn Session, table: &str) -> Result<Vec<Column>> {
    let literal = table.replace('\'', "''");
    let sql = format!(
        "SELECT attname, CASE typtype WHEN 'd' THEN format_type(typbasetype, typtypmod) ELSE format_type(atttypid, atttypmod) END \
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

/// Names for new columns: simple ones in lower case, as SQL would fold them; an empty one gets its number, a second one of a name, too; long
/// ones are cut. Without names: `column1` and so on. Answers what was changed.
pub fn names_of(given: Option<Vec<String>>, width: usize) -> (Vec<String>, Vec<String>) {
    let given = given.unwrap_or_else(|| vec![String::new(); width]);
    let (mut names, mut notes): (Vec<String>, Vec<String>) = (Vec::new(), Vec::new());
    let mut seen = std::collections::BTreeSet::new();
    for (index, text) in given.iter().enumerate() {
        let wanted = match text.as_str() {
            "" => format!("column{}", index + 1),
            text => folded(text),
        };
        let mut name = cut(&wanted, NAME_BYTES_MAX).to_string();
        let mut number = 2;
        while !seen.insert(name.clone()) {
            let ending = format!("_{number}");
            name = format!("{}{ending}", cut(&wanted, NAME_BYTES_MAX - ending.len()));
            number += 1;
        }
        if name != wanted {
            notes.push(format!("column {} (\"{text}\") is called {name}", index + 1));
        }
        names.push(name);
    }
    (names, notes)
}

fn cut(text: &str, byte_count_max: usize) -> &str {
    let end = (0..=byte_count_max.min(text.len())).rev().find(|&at| text.is_char_boundary(at));
    &text[..end.unwrap_or(0)]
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

fn folded(name: &str) -> String {
    let is_simple = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if is_simple { name.to_lowercase() } else { name.to_string() }
}

fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_made_to_fit() {
        let long = "x".repeat(70);
        let given = ["Id", "", "id", "Full Name", long.as_str(), long.as_str()].map(str::to_string).to_vec();
        let (names, notes) = names_of(Some(given), 6);
        assert_eq!(names[..4], ["id", "column2", "id_2", "Full Name"]);
        assert_eq!((names[4].len(), names[5].len()), (63, 63));
        assert!(names[5].ends_with("_2") && notes.len() == 3, "{notes:?}");
        assert_eq!(names_of(None, 2).0, ["column1", "column2"]);
    }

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
