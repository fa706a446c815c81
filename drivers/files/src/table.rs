//! Many files as one table: which columns it has, and where each file has them.
//!
//! The first files decide the types, or all of them under `union_by_name`. The table has the columns of the first one, or under that option
//! (and always for JSON) those of any. Then come the partition keys and the file's name.

use crate::cast::common_type;
use crate::date_orders::DateOrders;
use crate::input::{Input, Outage};
use crate::options::Options;
use crate::scan::Scan;
use crate::text::columns::{distinct_names, folded};
use crate::{Files, Source, csv, json, paths};
use orrery_base::limits::COLUMN_COUNT_MAX;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_plan::Field;
use orrery_plan::external::{Condition, FileFormat, FileRequest, FileRows, FileTable, is_url};
use orrery_types::SqlType;
use orrery_types::names::without_secrets;
use orrery_types::text::FormatSettings;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Files that are opened to plan a statement. Of a text, thousands of rows are read; of the others, the footer.
const TEXT_FILE_COUNT: usize = 10;
const BINARY_FILE_COUNT: usize = 64;

/// See the module.
pub(crate) struct FileSet {
    host: Files,
    pub(crate) outage: Outage,
    format: FileFormat,
    options: Options,
    /// Where relative paths start; empty for the working directory.
    directory: PathBuf,
    pub(crate) paths: Vec<String>,
    /// The columns that are in the files. The names are JSON's keys as they are written, or else as [`FileSet::names`] makes them.
    pub(crate) stored: Vec<Field>,
    /// The statement gave `stored`.
    is_declared: bool,
    /// A view gave the columns, so the files may have gained others.
    has_schema: bool,
    pub(crate) fields: Vec<Field>,
    /// One for each field.
    pub(crate) origins: Vec<Origin>,
    row_estimate: f64,
    notes: Vec<String>,
}

/// Where a column's values come from.
#[derive(Clone, Debug)]
pub(crate) enum Origin {
    /// `is_told`: the statement gave its type.
    Stored {
        place: usize,
        is_told: bool,
    },
    Partition(String),
    Filename,
}

/// What a file is opened for.
pub(crate) enum Purpose<'a> {
    Types(&'a Governor),
    Rows(&'a Arc<Governor>),
}

impl FileSet {
    pub(crate) fn open(
        host: Files,
        directory: &Path,
        request: &FileRequest,
        governor: &Governor,
    ) -> Result<FileSet> {
        let mut set = FileSet {
            host,
            outage: Outage::default(),
            format: request.format,
            options: Options::of(request.format, &request.options)?,
            directory: directory.to_owned(),
            paths: paths::expand(directory, host.urls, &request.paths, governor)?,
            stored: request.columns.clone().unwrap_or_default(),
            is_declared: request.columns.is_some(),
            has_schema: request.schema.is_some(),
            fields: Vec::new(),
            origins: Vec::new(),
            row_estimate: 0.0,
            notes: Vec::new(),
        };
        let inspected = set.inspect(&request.types, governor);
        let own_names = set.outage.overrule(inspected)?;
        set.list_columns(&own_names)?;
        for told in &request.types {
            let place = set.find(&told.name).ok_or_else(|| set.no_column(&told.name))?;
            set.retype(place, told.ty);
        }
        if let Some(schema) = &request.schema {
            set.keep_only(schema)?;
        }
        if set.is_text() && set.options.reading.date_order.is_none() {
            set.options.date_orders =
                set.outage.overrule(DateOrders::of(&set, set.options.sample_row_count, governor))?;
        }
        match set.fields.len() {
            0 => Err(Error::new(
                SqlState::BAD_COPY_FILE_FORMAT,
                format!("{} has no columns", set.first_name()),
            )),
            1..=COLUMN_COUNT_MAX => Ok(set),
            _ => Err(Error::new(
                SqlState::TOO_MANY_COLUMNS,
                format!("{} has more than {COLUMN_COUNT_MAX} columns", set.first_name()),
            )),
        }
    }

    fn is_text(&self) -> bool {
        matches!(self.format, FileFormat::Csv | FileFormat::Json)
    }

    /// Looks at the first files, for their columns and their numbers of rows. Returns the names that the first one has.
    fn inspect(&mut self, told_types: &[Field], governor: &Governor) -> Result<Vec<String>> {
        let unites = self.options.unites_by_name || self.format == FileFormat::Json;
        let count = match self.is_text() {
            _ if self.options.unites_by_name || self.options.sample_row_count == u64::MAX => self.paths.len(),
            true => TEXT_FILE_COUNT.min(self.paths.len()),
            false => BINARY_FILE_COUNT.min(self.paths.len()),
        };
        let mut own_names = Vec::new();
        for place in 0..count {
            let path = self.paths[place].clone();
            governor.check()?;
            let source = self.source(&path, Purpose::Types(governor))?;
            let path = &*without_secrets(&path);
            self.row_estimate += source.row_estimate() * self.paths.len() as f64 / count as f64;
            self.options.comma_columns = source.comma_columns().to_vec();
            let names = self.stored_names(&*source);
            let is_first = own_names.is_empty();
            if is_first {
                (own_names, self.notes) = (names.clone(), source.notes());
                self.options.reading.told.precedent = source.layout().filter(|_| !unites).cloned();
            }
            if !(self.is_declared || self.has_schema || self.options.is_all_text) {
                // What was said of a guessed type does not hold for one that the statement gives.
                let is_overruled = |note: &String| {
                    told_types.iter().any(|told| note.starts_with(&format!("column {} ", folded(&told.name))))
                };
                self.options
                    .notices
                    .add(path, source.column_notes().iter().filter(|note| !is_overruled(note)).cloned());
            }
            for (name, column) in names.into_iter().zip(source.columns()).filter(|_| !self.is_declared) {
                match self.stored.iter().position(|it| it.name == name) {
                    Some(place) => {
                        self.stored[place].ty = self.united(&self.stored[place], column.ty, path)?
                    }
                    None if is_first || unites => self.stored.push(Field { name, ty: column.ty }),
                    None => {}
                }
            }
            governor.check_held(self.stored.len() * size_of::<Field>())?;
        }
        Ok(own_names)
    }

    fn united(&self, known: &Field, other: SqlType, path: &str) -> Result<SqlType> {
        match common_type(known.ty, other) {
            Some(ty) => Ok(ty),
            None if !self.is_text() => Err(mismatch(known, other, path)),
            None => {
                Ok(if [known.ty, other].contains(&SqlType::Jsonb) { SqlType::Jsonb } else { SqlType::Text })
            }
        }
    }

    /// Makes the fields: the stored columns, the partition keys, the file's name.
    fn list_columns(&mut self, own_names: &[String]) -> Result<()> {
        let mut keys = paths::partition_keys(&self.paths, self.options.is_partitioned)?;
        let mut names: Vec<String> = self.stored.iter().map(|it| it.name.clone()).collect();
        if self.options.names.len() > names.len() {
            let message = format!(
                "option names has {} names, and {} has {} columns",
                self.options.names.len(),
                self.first_name(),
                names.len()
            );
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        names[..self.options.names.len()].clone_from_slice(&self.options.names);
        let (declared, is_told) = (std::mem::take(&mut self.stored), self.is_declared);
        for (name, column) in names.into_iter().zip(declared) {
            let key = keys
                .iter()
                .position(|it| it.name.eq_ignore_ascii_case(&name))
                .map(|place| keys.remove(place));
            let ty = match column.ty {
                ty if is_told => ty,
                // A later row may need more than the sample did.
                SqlType::Int4 if self.is_text() && !self.options.is_all_text => SqlType::Int8,
                ty if ty == SqlType::Unknown || self.options.is_all_text => SqlType::Text,
                ty => ty,
            };
            let is_in_file =
                self.format == FileFormat::Csv || own_names.iter().any(|it| it.eq_ignore_ascii_case(&name));
            match key.filter(|_| is_told && !is_in_file) {
                Some(key) => self.add(name, ty, Origin::Partition(key.name)),
                None => {
                    self.add(name, ty, Origin::Stored { place: self.stored.len(), is_told });
                    self.stored.push(Field { ty, ..column });
                }
            }
        }
        // COPY declares the columns of its table, and takes no others.
        for key in keys.into_iter().filter(|_| !is_told || self.format == FileFormat::Csv).collect::<Vec<_>>()
        {
            self.add(key.name.clone(), key.ty, Origin::Partition(key.name));
        }
        if let Some(name) = self.options.filename.clone() {
            self.add(name, SqlType::Text, Origin::Filename);
        }
        let names = self.names(&self.fields);
        self.fields.iter_mut().zip(names).for_each(|(field, name)| field.name = name);
        Ok(())
    }

    fn add(&mut self, name: String, ty: SqlType, origin: Origin) {
        self.fields.push(Field { name, ty });
        self.origins.push(origin);
    }

    fn retype(&mut self, place: usize, ty: SqlType) {
        self.fields[place].ty = ty;
        if let Origin::Stored { is_told, .. } = &mut self.origins[place] {
            *is_told = true;
        }
    }

    /// Errors: 42703 for a column that is gone, where a missing one does not stand for NULL.
    fn keep_only(&mut self, schema: &[Field]) -> Result<()> {
        let mut origins = Vec::with_capacity(schema.len());
        for field in schema {
            origins.push(match self.find(&field.name) {
                Some(place) => {
                    self.retype(place, field.ty);
                    self.origins[place].clone()
                }
                None if self.format == FileFormat::Json || self.options.unites_by_name => {
                    self.stored.push(field.clone());
                    Origin::Stored { place: self.stored.len() - 1, is_told: true }
                }
                None => return Err(self.no_column(&field.name)),
            });
        }
        (self.fields, self.origins) = (schema.to_vec(), origins);
        Ok(())
    }

    fn find(&self, name: &str) -> Option<usize> {
        find(&self.fields.iter().map(|it| it.name.clone()).collect::<Vec<_>>(), name)
    }

    fn no_column(&self, name: &str) -> Error {
        let all: Vec<&str> = self.fields.iter().map(|it| it.name.as_str()).collect();
        missing(&self.first_name(), name).with_hint(format!("It has {}.", all.join(", ")))
    }

    fn first_name(&self) -> std::borrow::Cow<'_, str> {
        without_secrets(&self.paths[0])
    }

    /// Distinct names for SQL.
    fn names(&self, columns: &[Field]) -> Vec<String> {
        let given: Vec<String> = columns.iter().map(|it| it.name.replace('\0', "")).collect();
        distinct_names(&given, if self.options.keeps_case { str::to_owned } else { folded }).0
    }

    fn stored_names(&self, source: &dyn Source) -> Vec<String> {
        match self.format {
            FileFormat::Json => source.columns().iter().map(|it| it.name.clone()).collect(),
            _ => self.names(source.columns()),
        }
    }

    pub(crate) fn source(&self, path: &str, purpose: Purpose<'_>) -> Result<Box<dyn Source>> {
        let (sampling, governor) = match purpose {
            Purpose::Types(governor) => (Some(governor), Arc::new(governor.with_value_limit(usize::MAX))),
            Purpose::Rows(governor) => (None, governor.clone()),
        };
        let file = match is_url(path) {
            true => Input::remote(self.host.urls.open(path, &governor)?, &self.outage),
            false => Input::Local(paths::open(&self.directory, path)?),
        };
        let path = &*without_secrets(path);
        let options = &self.options;
        let declared = self.is_declared.then_some(&self.stored[..]);
        match (self.format, sampling) {
            (FileFormat::Csv, _) => csv::open(file, path, (options, self.host.formats), declared, sampling),
            (FileFormat::Json, Some(governor)) => {
                json::inspect(file, path, (options, self.host.formats), governor)
            }
            (FileFormat::Json, None) => json::open(
                file,
                path,
                (options, self.host.formats),
                &self.stored,
                self.is_declared || self.has_schema,
            ),
            (format, _) => self.host.formats.open(format, file, path, options.truncates_nanoseconds),
        }
    }

    /// Where a file has these fields. `None`: not in it; the value is in its path, or NULL. Errors: 42703, 42804, 22P04, 0A000.
    pub(crate) fn places(
        &self,
        source: &dyn Source,
        path: &str,
        columns: &[usize],
    ) -> Result<Vec<Option<usize>>> {
        let names = self.stored_names(source);
        let is_positional = self.format == FileFormat::Json
            || self.is_declared && (self.format == FileFormat::Csv || self.is_by_position(&names, path)?);
        // A count reads no column, and would not notice that a row was taken for the names.
        if self.format == FileFormat::Csv
            && !is_positional
            && !self.options.unites_by_name
            && columns.is_empty()
            && let Some(first) = self.stored.first()
            && self.stored.iter().all(|column| find(&names, &column.name).is_none())
        {
            return Err(missing(path, &first.name)
                .with_hint("Say header = false if the files have no names, or union_by_name = true."));
        }
        let place_of = |&column: &usize| {
            let Origin::Stored { place, is_told } = self.origins[column] else { return Ok(None) };
            let name = &self.stored[place].name;
            let Some(own) = is_positional.then_some(place).or_else(|| find(&names, name)) else {
                let hint = "With union_by_name = true, it is NULL there.";
                return if self.options.unites_by_name {
                    Ok(None)
                } else {
                    Err(missing(path, name).with_hint(hint))
                };
            };
            source.check_column(own)?;
            let (field, found) = (&self.fields[column], source.columns()[own].ty);
            let fits = is_told || self.is_text() || common_type(found, field.ty) == Some(field.ty);
            if fits { Ok(Some(own)) } else { Err(mismatch(field, found, path)) }
        };
        columns.iter().map(place_of).collect()
    }

    /// Declared columns are found by name if the file has them all. Otherwise it must have as many, and no name in another place.
    fn is_by_position(&self, names: &[String], path: &str) -> Result<bool> {
        let found: Vec<Option<usize>> = self.stored.iter().map(|it| find(names, &it.name)).collect();
        let Some(absent) = found.iter().position(Option::is_none).filter(|_| !self.options.unites_by_name)
        else {
            return Ok(false);
        };
        if names.len() == found.len()
            && found.iter().enumerate().all(|(place, it)| it.is_none_or(|it| it == place))
        {
            return Ok(true);
        }
        Err(missing(path, &self.stored[absent].name).with_hint(format!("It has {}.", names.join(", "))))
    }
}

impl FileTable for FileSet {
    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn row_estimate(&self) -> f64 {
        self.row_estimate.max(1.0)
    }

    fn properties(&self) -> Vec<(&'static str, String)> {
        let files = (self.paths.len() > 1).then(|| ("Files", self.paths.len().to_string()));
        files
            .into_iter()
            .chain((!self.notes.is_empty()).then(|| ("Detected", self.notes.join("; "))))
            .collect()
    }

    fn prunes_by(&self, column: usize) -> bool {
        self.format == FileFormat::Parquet || !matches!(self.origins[column], Origin::Stored { .. })
    }

    fn has_file(&self, path: &str) -> bool {
        self.paths.iter().any(|own| {
            is_url(own) && own == path
                || paths::is_same_file(&self.directory.join(path), &self.directory.join(own))
        })
    }

    fn report_to(&self, reporter: orrery_plan::external::Reporter) {
        self.options.notices.report_to(reporter);
    }

    fn scan(
        self: Arc<Self>,
        columns: &[usize],
        condition: Condition,
        settings: FormatSettings,
        governor: Arc<Governor>,
    ) -> Box<dyn FileRows> {
        Box::new(Scan::new(self, columns, condition, settings, governor))
    }
}

impl fmt::Debug for FileSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileSet").field("paths", &self.paths).finish_non_exhaustive()
    }
}

/// The place of just this name, or else of one that differs in case.
fn find(names: &[String], name: &str) -> Option<usize> {
    names
        .iter()
        .position(|it| it == name)
        .or_else(|| names.iter().position(|it| it.eq_ignore_ascii_case(name)))
}

fn missing(path: &str, name: &str) -> Error {
    Error::new(SqlState::UNDEFINED_COLUMN, format!("{path} has no column \"{name}\""))
}

fn mismatch(known: &Field, other: SqlType, path: &str) -> Error {
    let message = format!(
        "column \"{}\" is {} in {path}, and {} in the files before",
        known.name,
        other.name(),
        known.ty.name()
    );
    Error::new(SqlState::DATATYPE_MISMATCH, message)
        .with_hint("The option columns reads all files as the same types.")
}
