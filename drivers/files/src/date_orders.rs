//! Decides once for a set of files whether `03/04/2024` has the day or the month first. It says nothing of `03.04.2024`.

use crate::table::{FileSet, Origin, Purpose};
use crate::text::convert::DateForm;
use crate::text::dates::{DateOrder, LocalDate};
use arrow_array::cast::AsArray;
use orrery_base::{Governor, Result};
use orrery_types::SqlType;
use std::sync::Arc;

/// The orders that some value has proved, by the names of their columns.
#[derive(Clone, Debug, Default)]
pub(crate) struct DateOrders {
    proved: Vec<(String, DateForm)>,
}

/// What a column's dates with one kind of separator have shown so far.
#[derive(Clone, Copy)]
struct Evidence {
    /// The order that the separator suggests.
    usual: DateOrder,
    proved: Option<DateOrder>,
}

impl DateOrders {
    /// Reads the columns that the statement has declared as dates: a sample, and more while an order is in doubt. Errors: 57014.
    pub(crate) fn of(set: &FileSet, sample_row_count: u64, governor: &Governor) -> Result<DateOrders> {
        let declared =
            set.fields.iter().zip(&set.origins).enumerate().filter_map(|(column, (field, origin))| {
                let is_date =
                    matches!(field.ty.base(), SqlType::Date | SqlType::Timestamp | SqlType::Timestamptz);
                match origin {
                    Origin::Stored { place, is_told: true } if is_date => {
                        Some((column, set.stored[*place].name.clone()))
                    }
                    _ => None,
                }
            });
        let (columns, names): (Vec<usize>, Vec<String>) = declared.unzip();
        let mut search =
            Search { evidence: vec![Vec::new(); columns.len()], sample_rows_left: sample_row_count };
        for path in &set.paths {
            if search.is_over() {
                break;
            }
            // The scan reports a damaged file, if it needs that file at all.
            drop(search.read(set, path, &columns, governor));
            governor.check()?;
        }
        // A column without evidence of its own is written as another with such a separator is.
        let borrowed = |usual: DateOrder| {
            search
                .evidence
                .iter()
                .flatten()
                .filter(|other| other.usual == usual)
                .find_map(|other| other.proved)
        };
        let proved = names.iter().zip(&search.evidence).flat_map(|(name, evidence)| {
            evidence.iter().filter_map(|&Evidence { usual, proved }| {
                Some((name.clone(), DateForm { usual, order: proved.or_else(|| borrowed(usual))? }))
            })
        });
        Ok(DateOrders { proved: proved.collect() })
    }

    pub(crate) fn of_column(&self, name: &str) -> Vec<DateForm> {
        self.proved.iter().filter(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, form)| *form).collect()
    }
}

struct Search {
    /// For each column.
    evidence: Vec<Vec<Evidence>>,
    sample_rows_left: u64,
}

impl Search {
    fn is_over(&self) -> bool {
        self.evidence.iter().flatten().all(|evidence| evidence.proved.is_some())
            && (self.sample_rows_left == 0 || self.evidence.is_empty())
    }

    fn read(&mut self, set: &FileSet, path: &str, columns: &[usize], governor: &Governor) -> Result<()> {
        let source = set.source(path, Purpose::Rows(&Arc::new(governor.with_value_limit(usize::MAX))))?;
        if source.columns().is_empty() {
            return Ok(());
        }
        let places = set.places(&*source, path, columns)?;
        let wanted = Vec::from_iter(places.iter().flatten().map(|place| (*place, SqlType::Text)));
        let mut rows = source.read(&wanted, &|_| true, Default::default())?;
        while !self.is_over()
            && let Some(batch) = rows.next_batch()?
        {
            governor.check()?;
            self.sample_rows_left = self.sample_rows_left.saturating_sub(batch.row_count as u64);
            let present = self
                .evidence
                .iter_mut()
                .zip(&places)
                .filter_map(|(evidence, place)| place.and(Some(evidence)));
            for (evidence, column) in present.zip(&batch.columns) {
                column.as_string::<i32>().iter().flatten().for_each(|value| observe(evidence, value.trim()));
            }
        }
        Ok(())
    }
}

fn observe(evidence: &mut Vec<Evidence>, value: &str) {
    let Some(date) = LocalDate::parse(value) else { return };
    match evidence.iter_mut().find(|known| known.usual == date.usual_order()) {
        Some(known) => known.proved = known.proved.or(date.evident_order()),
        None => evidence.push(Evidence { usual: date.usual_order(), proved: date.evident_order() }),
    }
}
