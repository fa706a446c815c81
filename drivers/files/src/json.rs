//! One file of JSON objects as a [`Source`].

use crate::Input;
use crate::Source;
use crate::options::Options;
use crate::pruning::Keep;
use crate::text::decode::Text;
use crate::text::json::{Objects, Survey};
use crate::text_source::{Sample, Setup, Values, open_text, sql_type};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_plan::Field;
use orrery_plan::external::FileRows;
use orrery_types::SqlType;
use orrery_types::columns::Batch;
use orrery_types::text::FormatSettings;
use std::collections::BTreeMap;

struct JsonFile {
    path: String,
    objects: Objects<Text>,
    options: Options,
    /// See [`Source::column_notes`].
    column_notes: Vec<String>,
    columns: Vec<Field>,
    /// The statement chose the columns: keys may differ from them in case, and others are left out.
    is_declared: bool,
    row_estimate: f64,
}

/// Finds the keys and their types. The file cannot be read afterwards.
pub(crate) fn inspect(
    file: Input,
    path: &str,
    setup: Setup<'_>,
    governor: &Governor,
) -> Result<Box<dyn Source>> {
    let ((text, progress), reading) = (open_text(file, path, setup)?, setup.0.reading.clone());
    let (mut objects, mut sample) = (Objects::new(text, path, &reading), Sample::new(setup.0, governor));
    let survey = Survey::of(&mut objects, &reading, &mut || Ok(sample.goes_on()?))?;
    let crate::text::columns::Target { columns: found, notes: column_notes } = survey.target();
    let column = |(place, key): (usize, &String)| {
        let ty = if survey.is_null(place) { SqlType::Unknown } else { sql_type(&found[place].type_name) };
        Field { name: key.clone(), ty }
    };
    let (columns, row_estimate) =
        (survey.keys.iter().enumerate().map(column).collect(), sample.row_estimate(&progress));
    Ok(Box::new(JsonFile {
        path: path.to_owned(),
        objects,
        options: setup.0.clone(),
        column_notes,
        columns,
        is_declared: false,
        row_estimate,
    }))
}

/// Opens a file whose objects have these keys, or some of them.
pub(crate) fn open(
    file: Input,
    path: &str,
    setup: Setup<'_>,
    keys: &[Field],
    is_declared: bool,
) -> Result<Box<dyn Source>> {
    let reading = setup.0.reading.clone();
    let objects = Objects::new(open_text(file, path, setup)?.0, path, &reading);
    Ok(Box::new(JsonFile {
        path: path.to_owned(),
        objects,
        options: setup.0.clone(),
        column_notes: Vec::new(),
        columns: keys.to_vec(),
        is_declared,
        row_estimate: 1.0,
    }))
}

impl Source for JsonFile {
    fn columns(&self) -> &[Field] {
        &self.columns
    }

    fn row_estimate(&self) -> f64 {
        self.row_estimate
    }

    fn column_notes(&self) -> &[String] {
        &self.column_notes
    }

    fn read(
        self: Box<Self>,
        wanted: &[(usize, SqlType)],
        _: Keep<'_>,
        settings: FormatSettings,
    ) -> Result<Box<dyn FileRows>> {
        let fields =
            wanted.iter().map(|&(place, ty)| Field { name: self.columns[place].name.clone(), ty }).collect();
        let values = Values::new(&self.path, fields, &self.options, |_| false, settings);
        let entry =
            |(place, key): (usize, &Field)| (key.name.clone(), wanted.iter().position(|it| it.0 == place));
        let keys = self.columns.iter().enumerate().map(entry).collect();
        Ok(Box::new(JsonRows { file: *self, keys, values }))
    }
}

struct JsonRows {
    file: JsonFile,
    /// All keys, with the wanted column of each.
    keys: BTreeMap<String, Option<usize>>,
    values: Values,
}

impl JsonRows {
    /// Errors: 22P04 for a key that the sample did not have, since `*` would leave it out unnoticed.
    fn column_of(&self, key: &str) -> Result<Option<usize>> {
        match self.keys.get(key) {
            Some(column) => Ok(*column),
            None if self.file.is_declared => {
                Ok(self.keys.iter().find(|it| it.0.eq_ignore_ascii_case(key)).and_then(|it| *it.1))
            }
            None => {
                let message = format!(
                    "{}, line {}: the first objects do not have the key \"{key}\"",
                    self.file.path,
                    self.file.objects.line()
                );
                let hint =
                    "sample_size = -1 looks at all objects, and the option columns says which keys to read.";
                Err(Error::new(SqlState::BAD_COPY_FILE_FORMAT, message).with_hint(hint))
            }
        }
    }
}

impl FileRows for JsonRows {
    fn next_batch(&mut self) -> Result<Option<Batch>> {
        while let Some(object) = self.file.objects.next_object()? {
            let (mut row, line) = (vec![None; self.values.columns.len()], self.file.objects.line());
            for (key, value) in &object {
                if let Some(column) = self.column_of(key)? {
                    row[column] = self.file.objects.cell(value, &self.values.columns[column], None)?;
                }
            }
            for (column, value) in row.iter().enumerate() {
                if value.as_ref().is_some_and(|it| it.contains('\0')) {
                    let message = format!(
                        "{}, line {line}: a string has \\u0000, which no text may have",
                        self.file.path
                    );
                    return Err(Error::new(SqlState::UNTRANSLATABLE_CHARACTER, message));
                }
                self.values.push(column, value.as_deref(), line)?;
            }
            if !self.values.end_row(object.iter().map(|it| it.1.len()).sum()) {
                break;
            }
        }
        self.values.take()
    }
}
