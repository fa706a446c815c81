//! The types of a sheet's columns, from the types that the workbook gives their cells.

use orrery_files::text::columns::{Column, Target};
use orrery_files::text::infer::ColumnType;

/// What the cells of one column have been.
#[derive(Clone, Default)]
pub(super) struct CellTypes {
    /// The type that holds all cells.
    common: Option<ColumnType>,
    /// A text that looks like a value of another type.
    disguised_text: Option<String>,
}

impl CellTypes {
    pub(super) fn observe(&mut self, value: &str, is_text: bool) {
        let looks = ColumnType::of(value);
        if is_text && looks != ColumnType::Text {
            self.disguised_text.get_or_insert_with(|| value.to_owned());
        }
        let own = if is_text { ColumnType::Text } else { looks };
        self.common = Some(self.common.map_or(own, |common| common.join(own)));
    }

    /// Overrules what was guessed of the column at `place`. Texts that only an option has made dates or numbers stay so.
    pub(super) fn apply(&self, target: &mut Target, place: usize) {
        let column = &mut target.columns[place];
        let name = column.name.clone();
        let (ty, note) = match (self.common, &self.disguised_text) {
            (Some(ColumnType::Text), Some(text))
                if !column.is_text && column.has_decimal_commas != Some(true) =>
            {
                (
                    ColumnType::Text,
                    Some(format!(
                        "column {name} is text, as the workbook stores \"{text}\" (--type says another type)"
                    )),
                )
            }
            (None | Some(ColumnType::Text), _) => return,
            (Some(ty), _) => (ty, None),
        };
        target.notes.retain(|note| !note.starts_with(&format!("column {name} ")));
        target.notes.extend(note);
        *column = Column { has_decimal_commas: Some(false), ..Column::new(name, ty.sql_name()) };
    }
}
