//! Tables, and what their rows are made from: counts by the scale, times, and references with skew.

use orrery_base::time::Micros;

use crate::calendar::{HISTORY, START};
use crate::draws::Draws;
use crate::value::Value;

/// A prime above every table's count of rows: multiplying by it permutes their numbers.
const SCATTER: u64 = 2_654_435_761;

/// One table of a schema.
#[derive(Debug)]
pub struct Table {
    pub(crate) name: &'static str,
    /// What stands between the parentheses of its definition.
    pub(crate) columns: &'static [&'static str],
    pub(crate) size: Size,
    /// The row of this number, from 1 on. Where there is a column `id`, that is the number.
    pub(crate) row: fn(&Data, u64) -> Vec<Value>,
}

/// How many rows a table has.
#[derive(Clone, Copy, Debug)]
pub enum Size {
    /// At every scale.
    Fixed(u64),
    /// At scale 1.
    Scaled(u64),
}

/// A seed and a scale.
#[derive(Clone, Copy, Debug)]
pub struct Data {
    seed: u64,
    scale_thousandths: u64,
}

impl Table {
    /// Its name.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Its `CREATE TABLE`.
    pub fn definition(&self) -> String {
        format!("CREATE TABLE {} (\n    {}\n)", self.name, self.columns.join(",\n    "))
    }
}

impl Data {
    pub fn new(seed: u64, scale_thousandths: u64) -> Self {
        Data { seed, scale_thousandths }
    }

    /// The table's rows before the stream.
    pub fn count(&self, table: &Table) -> u64 {
        match table.size {
            Size::Fixed(count) => count,
            Size::Scaled(count) => count * self.scale_thousandths / 1000,
        }
    }

    /// The draws of one row, or of one of its attributes that other tables depend on.
    pub fn draws(&self, label: &str, id: u64) -> Draws {
        Draws::new(self.seed, label, id)
    }

    /// When a row came. The table's rows are all over the history, each later than the one before.
    pub fn time(&self, table: &Table, id: u64) -> Micros {
        let step = HISTORY / self.count(table);
        START - HISTORY + (id - 1) * step + self.draws("time", id).below(step)
    }

    /// The same for what was there when the history began: in the year before it.
    pub fn early_time(&self, table: &Table, id: u64) -> Micros {
        self.time(table, id) - HISTORY
    }

    /// Whether the row is among the last half percent of its table, or the last twenty.
    pub fn is_recent(&self, table: &Table, id: u64) -> bool {
        let count = self.count(table);
        id + (count / 200).max(20) > count
    }

    /// The row of `parent` that came at about the time of this row of `child`, and not later.
    pub fn contemporary(&self, parent: &Table, child: &Table, id: u64) -> u64 {
        ((id - 1) * self.count(parent) / self.count(child)).max(1)
    }

    /// A row's number, all alike.
    pub fn any(&self, table: &Table, draws: &mut Draws) -> u64 {
        draws.between(1, self.count(table))
    }

    /// A row's number, by popularity: from 1,000 rows on, a hundredth of them is drawn about a third of the time.
    pub fn popular(&self, table: &Table, draws: &mut Draws) -> u64 {
        let count = self.count(table);
        self.of_rank(table, draws.zipf(count, count / 1000))
    }

    /// The number of the row of this popularity, 0 the highest. Popular rows are all over the table.
    pub fn of_rank(&self, table: &Table, rank: u64) -> u64 {
        let count = self.count(table);
        (rank * SCATTER + self.draws(table.name, 0).below(count)) % count + 1
    }
}
