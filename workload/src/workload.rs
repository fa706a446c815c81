//! A schema with a seed and a scale, and all that can be had of it.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use orrery_base::{Error, Result, SqlState};

use crate::data::{Data, Table};
use crate::schemas::{Definition, Schema};
use crate::stream::Statements;
use crate::value::Value;

/// One workload. Its statements have no semicolon at their end.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    definition: &'static Definition,
    data: Data,
}

impl Workload {
    /// The scales there are. At 1 a schema has about 200,000 rows.
    pub const SCALES: RangeInclusive<f64> = 0.01..=10_000.0;

    /// The mean rate of [`Workload::statements`]: 10,000 statements are about a week.
    pub const STATEMENTS_PER_DAY: NonZeroU32 = NonZeroU32::new(1_440).expect("not zero");

    /// The workload of this seed. The scale is rounded to thousandths.
    ///
    /// # Errors
    /// 22023 for a scale outside [`Workload::SCALES`].
    pub fn new(schema: Schema, seed: u64, scale: f64) -> Result<Workload> {
        if !Self::SCALES.contains(&scale) {
            let (least, most) = Self::SCALES.into_inner();
            let message = format!("the scale must be between {least} and {most}");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        let data = Data::new(seed, (scale * 1000.0).round() as u64);
        Ok(Workload { definition: schema.definition(), data })
    }

    /// The tables; each refers only to those before it.
    pub fn tables(&self) -> &'static [&'static Table] {
        self.definition.tables
    }

    /// The table of this name.
    pub fn table(&self, name: &str) -> Option<&'static Table> {
        self.tables().iter().copied().find(|table| table.name() == name)
    }

    /// `CREATE TABLE` for each table.
    pub fn definitions(&self) -> Vec<String> {
        self.tables().iter().map(|table| table.definition()).collect()
    }

    /// How many rows [`Workload::rows`] gives.
    pub fn row_count(&self, table: &Table) -> u64 {
        self.data.count(table)
    }

    /// The rows that a table has before the stream begins.
    pub fn rows(&self, table: &'static Table) -> impl Iterator<Item = Vec<Value>> + use<> {
        let data = self.data;
        (1..=data.count(table)).map(move |id| (table.row)(&data, id))
    }

    /// The names of the templates that statements are made from.
    pub fn templates(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.definition.templates.iter().map(|template| template.name)
    }

    /// The endless stream, from [`START`](crate::START) on.
    pub fn statements(&self) -> Statements {
        self.statements_at(Self::STATEMENTS_PER_DAY)
    }

    /// The stream at another mean rate.
    pub fn statements_at(&self, per_day: NonZeroU32) -> Statements {
        Statements::new(self.data, self.definition.templates, per_day)
    }

    /// Statements that change how a column's values are distributed, so that a plan that was good is no longer. They may
    /// run at any point of the stream.
    pub fn drift(&self) -> &'static [&'static str] {
        self.definition.drift
    }

    /// `CREATE INDEX` for each index that the stream wants: what an advisor is judged against. Run `ANALYZE` after them: an
    /// index on an expression has no statistics before.
    pub fn best_indexes(&self) -> &'static [&'static str] {
        self.definition.indexes
    }
}
