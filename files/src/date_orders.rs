//! Decides once for a set of files whether `03/04/2024` has the day or the month first.

use crate::table::{FileSet, Origin};
use crate::text::dates::{DateOrder, LocalDate};
use arrow_array::cast::AsArray;
use orrery_base::{Governor, Result};
use orrery_types::SqlType;

/// The orders that some value has proved, by the names of their columns.
#[derive(Clone, Debug, Default)]
pub(crate) struct DateOrders {
    proved: Vec<(String, DateOrder)>,
}

/// What the values of a column have shown so far.
#[derive(Clone, Copy, PartialEq)]
enum Evidence {
    NoValue,
    OtherForm,
    /// `usual` is the order that their separator suggests.
    Ambiguous {
        usual: DateOrder,
    },
    Proved {
        usual: DateOrder,
        order: DateOrder,
    },
}

impl DateOrders {
    /// Reads the columns that the statement has declared as dates, until each has shown its order. Errors: 57014.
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
            Search { evidence: vec![Evidence::NoValue; columns.len()], sample_rows_left: sample_row_count };
        for path in &set.paths {
            if search.is_over() {
                break;
            }
            // The scan reports a damaged file, if it needs that file at all.
            drop(search.read(set, path, &columns, governor));
            governor.check()?;
        }
        // A column without evidence of its own is written as another with such a separator is.
        let borrowed = |wanted: DateOrder| {
            search.evidence.iter().find_map(|other| match *other {
                Evidence::Proved { usual, order } if usual == wanted => Some(order),
                _ => None,
            })
        };
        let proved = names.into_iter().zip(&search.evidence).filter_map(|(name, evidence)| match *evidence {
            Evidence::Proved { order, .. } => Some((name, order)),
            Evidence::Ambiguous { usual } => Some((name, borrowed(usual)?)),
            Evidence::NoValue | Evidence::OtherForm => None,
        });
        Ok(DateOrders { proved: proved.collect() })
    }

    pub(crate) fn of_column(&self, name: &str) -> Option<DateOrder> {
        self.proved.iter().find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, order)| *order)
    }
}

struct Search {
    evidence: Vec<Evidence>,
    sample_rows_left: u64,
}

impl Search {
    fn is_over(&self) -> bool {
        !self.evidence.iter().any(|evidence| matches!(evidence, Evidence::Ambiguous { .. }))
            && (self.sample_rows_left == 0 || !self.evidence.contains(&Evidence::NoValue))
    }

    fn read(&mut self, set: &FileSet, path: &str, columns: &[usize], governor: &Governor) -> Result<()> {
        let source = set.source(path, None)?;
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
                *evidence = column
                    .as_string::<i32>()
                    .iter()
                    .flatten()
                    .map(str::trim)
                    .fold(*evidence, Evidence::after);
            }
        }
        Ok(())
    }
}

impl Evidence {
    fn after(self, value: &str) -> Evidence {
        match (self, LocalDate::parse(value)) {
            (Evidence::Proved { .. }, _) => self,
            (_, Some(date)) => {
                let usual = date.usual_order();
                date.evident_order()
                    .map_or(Evidence::Ambiguous { usual }, |order| Evidence::Proved { usual, order })
            }
            (Evidence::NoValue, None) if !value.is_empty() => Evidence::OtherForm,
            (_, None) => self,
        }
    }
}
