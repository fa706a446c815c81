//! The rows of a Parquet or Arrow file as texts, for `orrery import`, whose rows may go to a server.

use crate::Source;
use orrery_base::Result;
use orrery_plan::external::FileRows;
use orrery_types::SqlType;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::text::{self, FormatSettings};

/// See the module.
pub struct TextRows {
    rows: Box<dyn FileRows>,
    types: Vec<SqlType>,
    batch: Batch,
    next: usize,
}

impl TextRows {
    /// The names of a file's columns, with those of their types. Errors: 0A000.
    pub fn columns(source: &dyn Source) -> Result<Vec<(String, String)>> {
        let columns = source.columns().iter().enumerate();
        columns
            .map(|(place, it)| source.check_column(place).map(|()| (it.name.clone(), known(it.ty).name())))
            .collect()
    }

    /// Where a column `wants_json`, a list is written as JSON and not as an array.
    pub fn new(source: Box<dyn Source>, wants_json: &[bool]) -> Result<TextRows> {
        let ty = |(ty, wants_json): (SqlType, &bool)| {
            if *wants_json && ty.element().is_some() { SqlType::Jsonb } else { known(ty) }
        };
        let types: Vec<SqlType> = source.columns().iter().map(|it| it.ty).zip(wants_json).map(ty).collect();
        let wanted: Vec<_> = types.iter().copied().enumerate().collect();
        let rows = source.read(&wanted, &|_| true, FormatSettings::default())?;
        Ok(TextRows { rows, types, batch: Batch { columns: Vec::new(), row_count: 0 }, next: 0 })
    }

    /// One text for each column; `None` is NULL.
    pub fn next_row(&mut self) -> Result<Option<Vec<Option<String>>>> {
        while self.next == self.batch.row_count {
            let Some(batch) = self.rows.next_batch()? else { return Ok(None) };
            (self.batch, self.next) = (batch, 0);
        }
        let (row, settings) = (self.next, FormatSettings::default().lossless());
        self.next += 1;
        let cell = |(place, &ty): (usize, &SqlType)| {
            let value = datum_at(&*self.batch.columns[place], ty, row)?;
            Ok((!value.is_null()).then(|| text::format(&value, ty, settings)))
        };
        self.types.iter().enumerate().map(cell).collect::<Result<_>>().map(Some)
    }
}

fn known(ty: SqlType) -> SqlType {
    if ty == SqlType::Unknown { SqlType::Text } else { ty }
}
