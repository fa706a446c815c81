//! A workload as a script that `orrery` and psql both take.

use std::fmt::Write as _;
use std::io::{self, Write};

use crate::value::Value;
use crate::workload::Workload;

/// A piece of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// `CREATE TABLE`.
    Schema,
    /// The rows as `COPY … FROM stdin`, and `ANALYZE` of each table.
    Data,
    /// `CREATE INDEX`, and `ANALYZE`.
    Indexes,
    /// The first so many of the stream, each below a comment with its time and its template.
    Statements(u64),
    /// The statements of the drift.
    Drift,
}

impl Workload {
    /// Writes one part of the script.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn write(&self, part: Part, out: &mut dyn Write) -> io::Result<()> {
        match part {
            Part::Schema => self.definitions().iter().try_for_each(|sql| writeln!(out, "{sql};")),
            Part::Data => self.tables().iter().try_for_each(|table| {
                writeln!(out, "COPY {} FROM stdin;", table.name())?;
                self.rows(table).try_for_each(|row| out.write_all(copy_line(&row).as_bytes()))?;
                writeln!(out, "\\.\nANALYZE {};", table.name())
            }),
            Part::Indexes => {
                self.best_indexes().iter().chain(&["ANALYZE"]).try_for_each(|sql| writeln!(out, "{sql};"))
            }
            Part::Statements(count) => (0..count).zip(self.statements()).try_for_each(|(_, statement)| {
                let sent_at = Value::Timestamp(statement.sent_at);
                writeln!(out, "-- {sent_at} {}\n{};", statement.template, statement.text)
            }),
            Part::Drift => self.drift().iter().try_for_each(|sql| writeln!(out, "{sql};")),
        }
    }
}

/// A row of a workload in COPY's text format, with its line end.
pub fn copy_line(row: &[Value]) -> String {
    let mut line = String::with_capacity(128);
    for value in row {
        write!(line, "{value}\t").expect("a string takes any text");
    }
    line.pop();
    line + "\n"
}
