//! The columns that a file's fields go to: made from its names and values.

use super::dates::LocalDate;
use super::error::{ReadError, Result};
use super::infer::{ColumnType, Inference};
use super::numbers::from_decimal_comma;
use super::options::Reading;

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
                return Err(ReadError::Usage(format!(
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
}

/// Their names, for a message.
pub fn listed(columns: &[Column]) -> String {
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

/// The column of just this name, or of this name as SQL would fold it.
pub fn find<'c>(all: &'c [Column], name: &str) -> Option<&'c Column> {
    let named = |name: &str| all.iter().find(|column| column.name == name);
    named(name).or_else(|| named(&folded(name)))
}

/// Names for new columns: simple ones in lower case, as SQL would fold them; an empty one gets its number, a second one of a name, too; long
/// ones are cut. Without names: `column1` and so on. Answers what was changed.
pub fn names_of(given: Option<Vec<String>>, width: usize) -> (Vec<String>, Vec<String>) {
    distinct_names(&given.unwrap_or_else(|| vec![String::new(); width]), folded)
}

/// As [`names_of`], with another rule than [`folded`].
pub fn distinct_names(given: &[String], fold: fn(&str) -> String) -> (Vec<String>, Vec<String>) {
    let (mut names, mut notes): (Vec<String>, Vec<String>) = (Vec::new(), Vec::new());
    let mut seen = std::collections::BTreeSet::new();
    for (index, text) in given.iter().enumerate() {
        let wanted = match text.as_str() {
            "" => format!("column{}", index + 1),
            text => fold(text),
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

/// A name as SQL would fold it, if it needs no quotes.
pub fn folded(name: &str) -> String {
    let is_simple = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if is_simple { name.to_lowercase() } else { name.to_string() }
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
}
