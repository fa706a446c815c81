//! Reads the files of a table one after the other. One is open at a time, and none whose path rules it out.

use crate::paths::partition_values;
use crate::pruning::{Bounds, may_match};
use crate::table::{FileSet, Origin, Purpose};
use crate::text::error::in_place;
use orrery_base::{Governor, Result};
use orrery_plan::external::{Condition, FileRows};
use orrery_types::SqlType;
use orrery_types::columns::{Batch, array_of};
use orrery_types::datum::Datum;
use orrery_types::names::without_secrets;
use orrery_types::text::{self, FormatSettings};
use std::sync::Arc;

/// See the module.
pub(crate) struct Scan {
    set: Arc<FileSet>,
    columns: Vec<usize>,
    condition: Condition,
    settings: FormatSettings,
    governor: Arc<Governor>,
    next_file: usize,
    current: Option<OpenFile>,
}

/// A file's rows, and for each column what it gives.
type OpenFile = (Box<dyn FileRows>, Vec<Value>);

enum Value {
    /// A column of the source's batches.
    Read(usize),
    /// The same in the whole file.
    Constant(Datum),
}

impl Scan {
    pub(crate) fn new(
        set: Arc<FileSet>,
        columns: &[usize],
        condition: Condition,
        settings: FormatSettings,
        governor: Arc<Governor>,
    ) -> Scan {
        Scan { set, columns: columns.to_vec(), condition, settings, governor, next_file: 0, current: None }
    }

    /// `None`: it has no wanted row.
    fn open(&self, path: &str) -> Result<Option<OpenFile>> {
        let of_path = self.values_in_path(path)?;
        if !may_match(&self.condition, &|place| {
            of_path[place].as_ref().map(|it| self.bounds(place, it)).unwrap_or_default()
        }) {
            return Ok(None);
        }
        let source = self.set.source(path, Purpose::Rows(&self.governor))?;
        let path = &*without_secrets(path);
        if source.columns().is_empty() && source.row_estimate() == 0.0 {
            return Ok(None);
        }
        let places = self.set.places(&*source, path, &self.columns)?;
        let (mut wanted, mut values) = (Vec::new(), Vec::new());
        for ((place, constant), &column) in places.into_iter().zip(of_path).zip(&self.columns) {
            values.push(place.map_or_else(
                || Value::Constant(constant.unwrap_or(Datum::Null)),
                |_| Value::Read(wanted.len()),
            ));
            wanted.extend(place.map(|place| (place, self.set.fields[column].ty)));
        }
        let keep = |bounds: &dyn Fn(usize) -> Bounds| {
            may_match(&self.condition, &|place| match &values[place] {
                Value::Read(read) => bounds(*read),
                Value::Constant(value) => self.bounds(place, value),
            })
        };
        let rows = source.read(&wanted, &keep, self.settings)?;
        Ok(Some((rows, values)))
    }

    fn bounds(&self, place: usize, value: &Datum) -> Bounds {
        match self.set.fields[self.columns[place]].ty {
            // Their values are texts, but do not compare as those do.
            ty if ty.is_keyed() || matches!(ty, SqlType::TextBacked(_)) => Bounds::default(),
            _ => Bounds::of(value),
        }
    }

    /// For each column, its value if the path has it.
    fn values_in_path(&self, path: &str) -> Result<Vec<Option<Datum>>> {
        let partitions = partition_values(path);
        let shown = &*without_secrets(path);
        let value = |&column: &usize| {
            let written = match &self.set.origins[column] {
                Origin::Stored { .. } => return Ok(None),
                Origin::Partition(key) => partitions.get(key).and_then(Option::as_deref),
                Origin::Filename => Some(shown),
            };
            let value = written.map_or(Ok(Datum::Null), |it| {
                text::parse_with(it, self.set.fields[column].ty, self.settings)
            });
            value.map(Some).map_err(|error| in_place(&error, &format!("{shown}: ")))
        };
        self.columns.iter().map(value).collect()
    }
}

impl FileRows for Scan {
    fn next_batch(&mut self) -> Result<Option<Batch>> {
        let nothing = || Ok(Some(Batch { columns: Vec::new(), row_count: 0 }));
        let Some((rows, values)) = &mut self.current else {
            let Some(path) = self.set.paths.get(self.next_file) else { return Ok(None) };
            self.next_file += 1;
            self.current = self.set.outage.overrule(self.open(path))?;
            return nothing();
        };
        let Some(Batch { columns, row_count }) = self.set.outage.overrule(rows.next_batch())? else {
            self.current = None;
            return nothing();
        };
        if row_count == 0 {
            return nothing();
        }
        let column = |(value, &column): (&Value, &usize)| match value {
            Value::Read(read) => Ok(columns[*read].clone()),
            Value::Constant(value) => {
                array_of(std::iter::repeat_n(value, row_count), self.set.fields[column].ty.layout())
            }
        };
        Ok(Some(Batch {
            columns: values.iter().zip(&self.columns).map(column).collect::<Result<_>>()?,
            row_count,
        }))
    }
}
