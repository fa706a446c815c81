//! Imports files that are no text. Parquet and Arrow bring their columns and types. A sheet of a workbook becomes CSV, so that its titles
//! and names are recognised as those of a sheet that was saved so. Its cells keep their types ([`super::cells`]).

use super::input::Source;
use super::{Job, Reading, table};
use crate::db::from_database;
use crate::error::{Result, ShellError};
use orrery_files::text::columns::{Column, Target, names_of};
use orrery_files::text::convert::Conversion;
use orrery_files::text::layout::Told;
use orrery_files::{FileFormat, TextRows};
use std::io::{BufWriter, Write};

impl Job<'_> {
    /// Places in errors are called lines, and count the rows.
    pub(super) fn import_columns(
        &mut self,
        mut source: Source,
        format: FileFormat,
        truncates_nanoseconds: bool,
    ) -> Result<(u64, Vec<String>)> {
        let formats = orrerydb::shared_files().formats;
        let opened = formats
            .open(format, orrery_files::Input::Local(source.file()?), &source.name, truncates_nanoseconds)
            .map_err(from_database)?;
        let (names, types): (Vec<String>, Vec<String>) =
            TextRows::columns(&*opened).map_err(from_database)?.into_iter().unzip();
        let target = match self.is_new {
            false => table::existing_named(self.session, &self.table, &names)?,
            true => {
                let (names, notes) = names_of(Some(names), types.len());
                let columns = names.into_iter().zip(&types).map(|(name, ty)| Column::new(name, ty)).collect();
                Target { columns, notes }.with_told_types(self.reading)?
            }
        };
        let wants_json: Vec<bool> = target.columns.iter().map(|it| takes_json(&it.type_name)).collect();
        let (length, row_count) = (source.progress.length().unwrap_or(0), opened.row_estimate().max(1.0));
        let mut rows = TextRows::new(opened, &wants_json).map_err(from_database)?;
        let mut number = 0u64;
        // The values are not written by people, so no option says how they are read.
        let conversion = Conversion::exact(&target.columns);
        self.load(&source, &target, conversion, &mut |text| {
            number += 1;
            if number.is_multiple_of(4096) {
                source.progress.set_position((length as f64 * (number as f64 / row_count).min(1.0)) as u64);
            }
            let Some(row) = rows.next_row().map_err(from_database)? else { return Ok(false) };
            text.push_row(number, &row)?;
            Ok(true)
        })
    }

    pub(super) fn import_workbook(
        &mut self,
        mut source: Source,
        sheet: Option<&str>,
    ) -> Result<(u64, Vec<String>)> {
        let failed = || ShellError::io("a temporary file");
        let mut text = BufWriter::new(tempfile::tempfile().map_err(failed())?);
        let formats = orrerydb::shared_files().formats;
        let notes =
            formats.sheet_as_csv(source.file()?, &source.name, sheet, &mut text).map_err(from_database)?;
        text.flush().map_err(failed())?;
        let source = source.replaced(text.into_parts().0);
        let told = Told {
            delimiter: Some(b','),
            quote: Some(Some(b'"')),
            escape: None,
            has_typed_cells: true,
            ..self.reading.told.clone()
        };
        let reading = Reading { told, encoding: None, is_json: Some(false), ..self.reading.clone() };
        let mut job =
            Job { session: self.session, table: self.table.clone(), reading: &reading, is_new: self.is_new };
        let (count, more) = job.import_text(source)?;
        Ok((count, [notes, more].concat()))
    }
}

/// The text of a vector is a JSON array too.
fn takes_json(type_name: &str) -> bool {
    !type_name.ends_with(']')
        && matches!(type_name.split('(').next(), Some("json" | "jsonb" | "vector" | "halfvec"))
}
