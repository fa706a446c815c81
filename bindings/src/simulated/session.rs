//! A session of a simulated database, with the methods of an embedded one.

use super::{Input, Response, Simulation};
use crate::connection::Answer;
use crate::stream::{Link, RowStream};
use orrery_base::{Error, Result};
use orrery_engine::{Parser, Prepared, StatementDescription, Tag};
use orrery_types::SqlType;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::datum::Datum;
use std::sync::Arc;

pub(crate) struct Session {
    pub(crate) simulation: Arc<dyn Simulation>,
    pub(crate) number: u32,
    parser: Parser,
}

impl Session {
    pub(crate) fn new(simulation: Arc<dyn Simulation>) -> Session {
        Session { number: simulation.connect(), simulation, parser: Parser::default() }
    }

    pub(crate) fn prepare(&self, sql: &str) -> Result<Arc<Prepared>> {
        self.parser.prepare(sql).inspect_err(|_| self.simulation.reject(self.number, sql))
    }

    pub(crate) fn parse(&self, sql: &str) -> Result<Vec<Arc<Prepared>>> {
        Parser::parse(sql).inspect_err(|_| self.simulation.reject(self.number, sql))
    }

    pub(crate) fn execute(&self, link: &Link, prepared: &Prepared, params: Vec<Datum>) -> Result<Answer> {
        match self.call(prepared, Input::Execute(params))? {
            Response::Done(tag) => Ok(Answer::Done(tag)),
            Response::Rows { fields, batches, tag, format } => {
                prepared.record_fields(&fields.as_slice().into());
                Ok(Answer::Rows(RowStream::finished(link.clone(), fields, batches.into(), tag, format)))
            }
            Response::Description(_) => Err(unexpected()),
        }
    }

    pub(crate) fn execute_many(&self, prepared: &Prepared, types: &[SqlType], params: &Batch) -> Result<Tag> {
        let row = |row| params.columns.iter().zip(types).map(|(it, ty)| datum_at(&**it, *ty, row)).collect();
        let rows = (0..params.row_count).map(row).collect::<Result<_>>()?;
        match self.call(prepared, Input::ExecuteMany(rows))? {
            Response::Done(tag) => Ok(tag),
            _ => Err(unexpected()),
        }
    }

    pub(crate) fn describe(&self, prepared: &Prepared) -> Result<StatementDescription> {
        match self.call(prepared, Input::Describe)? {
            Response::Description(description) => Ok(description),
            _ => Err(unexpected()),
        }
    }

    fn call(&self, prepared: &Prepared, input: Input) -> Result<Response> {
        if prepared.as_of_micros().is_some() {
            return Err(refused("`Statement::as_of`"));
        }
        let response = self.simulation.call(self.number, prepared.text(), input);
        response.map_err(|error| error.shifted(prepared.offset_chars()))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.simulation.disconnect(self.number);
    }
}

/// For what a replay file cannot hold.
pub(crate) fn refused(what: &str) -> Error {
    Error::unsupported(format_args!("{what} in a simulation")).with_hint("Use SQL statements.")
}

fn unexpected() -> Error {
    Error::internal("the simulation gave a response of another kind")
}
