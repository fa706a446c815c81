//! The step interface of `orrerydb-testing` for JavaScript. A command and its answer are each a JSON text and then SQL values, all in
//! the encoding of `codec`. An instance of the module holds one search or one replay.

use crate::codec::{self, Reader};
use orrerydb::simulated::{self, Input, Response};
use orrerydb::{Error, Result, SqlType, Value, ValueRef, value_at};
use orrerydb_testing::Replay;
use orrerydb_testing::harness::{Ending, Next, Options, Run, Search, Turn, Wake, split};
use serde::Deserialize;
use serde_json::{Value as Json, json};

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command {
    Search(String),
    Advance,
    Turn,
    /// The values are its parameters.
    Send(u32, String),
    Sleep(u64),
    Finish(Ending),
    Status(u32),
    Split(String),
    /// The value is the file.
    Replay,
    Query(usize, Option<String>, String),
}

#[derive(Default)]
pub(crate) struct State {
    search: Option<Search>,
    run: Option<Run>,
    replay: Option<Replay>,
}

impl State {
    pub(crate) fn answer(&mut self, input: &[u8]) -> Result<Vec<u8>> {
        let (mut reader, mut values, mut rows) = (Reader(input), Vec::new(), Vec::new());
        let Value::Text(command) = reader.value()? else { return Err(misuse()) };
        while !reader.is_empty() {
            values.push(reader.value()?);
        }
        let value = self.obey(serde_json::from_str(&command).map_err(|_| misuse())?, &values, &mut rows)?;
        Ok([encoded(&json!({ "value": value })), rows].concat())
    }

    fn obey(&mut self, command: Command, values: &[Value], rows: &mut Vec<u8>) -> Result<Json> {
        match command {
            Command::Search(options) => self.search = Some(Search::new(Options::from_json(&options)?)),
            Command::Advance => return self.advance(),
            Command::Turn => return Ok(turn(self.run()?, rows)),
            Command::Send(connection, sql) => {
                self.run()?.send(connection, &sql, Input::Execute(simulated::datums(values)))
            }
            Command::Sleep(micros) => self.run()?.sleep(micros),
            Command::Finish(ending) => return Ok(self.run()?.finish(ending).into()),
            Command::Status(connection) => return Ok(self.run()?.transaction_status(connection).into()),
            // A script that cannot be parsed is sent whole, so that its error fails the transaction.
            Command::Split(sql) => return Ok(split(&sql).unwrap_or_else(|_| vec![sql]).into()),
            Command::Replay => {
                let [Value::Bytea(file)] = values else { return Err(misuse()) };
                let it = self.replay.insert(Replay::from_bytes(file)?);
                return Ok(json!({
                    "seed": it.seed.to_string(), "steps": it.steps, "clients": it.clients(), "finding": it.finding,
                    "traceHash": it.trace_hash, "recordedHash": it.recorded_hash,
                }));
            }
            Command::Query(step, client, sql) => {
                return Ok(json!(self.replay.as_ref().ok_or_else(misuse)?.query(
                    step,
                    client.as_deref(),
                    &sql
                )?));
            }
        }
        Ok(Json::Null)
    }

    fn advance(&mut self) -> Result<Json> {
        Ok(match self.search.as_mut().ok_or_else(misuse)?.advance(self.run.take()) {
            Next::Run(run) => {
                let run = self.run.insert(*run);
                json!({ "run": run.number(), "seed": run.seed() })
            }
            Next::End(verdict) => json!(verdict),
        })
    }

    fn run(&mut self) -> Result<&mut Run> {
        self.run.as_mut().ok_or_else(misuse)
    }
}

fn turn(run: &mut Run, rows: &mut Vec<u8>) -> Json {
    let Some(Turn { actor, wake }) = run.next_turn() else { return Json::Null };
    let (wake, result) = match wake {
        Wake::Start => ("start", Json::Null),
        Wake::Slept => ("resolve", Json::Null),
        Wake::Stop => ("stop", Json::Null),
        Wake::Answer(answer) => match answer.and_then(|it| result(it, rows)) {
            Ok(result) => ("resolve", result),
            Err(error) => ("reject", plain(&error)),
        },
    };
    json!({ "actor": actor, "now": run.now(), "wake": wake, "result": result })
}

fn result(response: Response, rows: &mut Vec<u8>) -> Result<Json> {
    match response {
        Response::Done(tag) => Ok(json!({ "command": tag.command, "changed": tag.row_count })),
        Response::Rows { fields, batches, .. } => {
            let fields = simulated::fields(fields);
            for (batch, row) in batches.iter().flat_map(|it| (0..it.row_count).map(move |row| (it, row))) {
                for (column, field) in batch.columns.iter().zip(&fields) {
                    codec::write(rows, &ValueRef::from(&value_at(column, field.ty, row)?), field.ty)?;
                }
            }
            let columns =
                Vec::from_iter(fields.iter().map(|it| json!({ "name": it.name, "type": it.ty.to_string() })));
            Ok(
                json!({ "columns": columns, "rowCount": batches.iter().map(|it| it.row_count).sum::<usize>() }),
            )
        }
        Response::Description(_) => Err(misuse()),
    }
}

pub(crate) fn refusal(error: &Error) -> Vec<u8> {
    encoded(&json!({ "error": plain(error) }))
}

fn plain(it: &Error) -> Json {
    json!({ "code": it.code().as_str(), "message": it.message(), "position": it.position(), "detail": it.detail(), "hint": it.hint() })
}

fn encoded(json: &Json) -> Vec<u8> {
    let mut bytes = Vec::new();
    codec::write(&mut bytes, &ValueRef::Text(&json.to_string()), SqlType::Text)
        .expect("any text can be written");
    bytes
}

fn misuse() -> Error {
    Error::new(
        orrerydb::SqlState::INVALID_PARAMETER_VALUE,
        "the simulator was called with an invalid argument",
    )
}
