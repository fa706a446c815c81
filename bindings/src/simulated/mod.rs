//! What the crate `orrerydb-testing` needs to put ordinary connections in front of a simulated database. No part of the interface.
#![allow(missing_docs)]

#[cfg(not(target_family = "wasm"))]
mod session;

#[cfg(not(target_family = "wasm"))]
pub(crate) use session::{Session, refused};

use crate::{Batch, Field, Result, Tag, Value};
use orrery_engine::{Notice, StatementDescription};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;

/// The simulated database. Connections are known by number.
pub trait Simulation: Send + Sync {
    fn connect(&self) -> u32;

    /// Blocks until the scheduler has run the statement.
    fn call(&self, connection: u32, sql: &str, input: Input) -> Result<Response>;

    /// Reports a text that could not be parsed, which fails an open block. Does not block.
    fn reject(&self, connection: u32, sql: &str);

    fn transaction_status(&self, connection: u32) -> Option<bool>;

    fn take_notices(&self, connection: u32) -> Vec<Notice>;

    fn disconnect(&self, connection: u32);
}

/// What is to be done with a statement.
pub enum Input {
    Execute(Vec<Datum>),
    ExecuteMany(Vec<Vec<Datum>>),
    Describe,
}

/// A complete result.
pub enum Response {
    Done(Tag),
    Rows { fields: Vec<orrery_engine::Field>, batches: Vec<Batch>, tag: Tag, format: FormatSettings },
    Description(StatementDescription),
}

/// Parameters as the engine takes them.
pub fn datums(values: &[Value]) -> Vec<Datum> {
    values.iter().map(Value::to_datum).collect()
}

/// Columns as programs see them.
pub fn fields(fields: Vec<orrery_engine::Field>) -> Vec<Field> {
    Field::list(fields)
}
