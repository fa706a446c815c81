//! Listens to a driver's connection, and tells which statement its messages run, with which values, and what came back.
//!
//! It only describes. The backend reads the same bytes itself, and reports what is malformed.

use super::execute::{Seen, Table};
use crate::script::{Call, Messages, Param, each_message};
use orrery_base::{Error, Result, SqlState};
use orrery_sql::binary::{self, Reader};
use orrery_sql::system::{type_of_oid, type_oid};
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::encodings::Charset;
use orrery_types::text::{self, FormatSettings};
use orrery_wire::frontend::{Bind, Formats, Message, Target};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, LazyLock};

/// Knows the built-in types only. A value of another type is shown as the text that it usually is.
static BUILT_IN: LazyLock<Catalog> = LazyLock::new(Catalog::default);

type Name = Vec<u8>;

#[derive(Clone, Default)]
pub(super) struct Conversation {
    statements: BTreeMap<Name, Arc<Statement>>,
    portals: BTreeMap<Name, Arc<Portal>>,
    /// The statements whose descriptions were asked for and have not come.
    undescribed: VecDeque<Name>,
    executed: Option<Arc<Portal>>,
}

#[derive(Clone, Default)]
struct Statement {
    sql: String,
    parameter_oids: Vec<u32>,
    columns: Vec<Column>,
}

#[derive(Clone)]
struct Column {
    name: String,
    oid: u32,
}

#[derive(Clone)]
struct Portal {
    has_run: bool,
    statement: Arc<Statement>,
    params: Vec<Param>,
    result_formats: Formats,
}

impl Conversation {
    /// Returns the text that the messages are about, and what they do with it.
    pub fn hear_request(&mut self, messages: &Messages) -> (String, Call) {
        let mut heard = (String::new(), Call::Sync);
        self.executed = None;
        self.undescribed.clear();
        for message in messages.iter().filter_map(|(tag, body)| Message::decode(tag, body).ok()) {
            match message {
                Message::Query(sql) => heard = (lossy(sql), Call::Execute(Vec::new())),
                Message::Parse { name, text, oids } => {
                    let statement = Statement { sql: lossy(text), parameter_oids: oids, columns: Vec::new() };
                    heard = (statement.sql.clone(), Call::Describe);
                    self.statements.insert(name.to_vec(), Arc::new(statement));
                }
                Message::Bind(bind) => {
                    let portal = self.bind(&bind);
                    self.portals.insert(bind.portal.to_vec(), Arc::new(portal));
                }
                Message::Describe(Target::Statement, name) => self.undescribed.push_back(name.to_vec()),
                Message::Execute { portal: name, .. } => {
                    self.executed = self.portals.get(name).cloned();
                    self.portals
                        .get_mut(name)
                        .into_iter()
                        .for_each(|portal| Arc::make_mut(portal).has_run = true);
                    heard = match &self.executed {
                        Some(portal) if portal.has_run => (portal.statement.sql.clone(), Call::Fetch),
                        Some(portal) => (portal.statement.sql.clone(), Call::Execute(portal.params.clone())),
                        // It is a cursor that DECLARE has made.
                        None => (format!("FETCH ALL \"{}\"", lossy(name)), Call::Execute(Vec::new())),
                    };
                }
                Message::Close(Target::Statement, name) => drop(self.statements.remove(name)),
                Message::Close(Target::Portal, name) => drop(self.portals.remove(name)),
                Message::CopyData(_) | Message::CopyDone | Message::CopyFail(_) => {
                    heard = (String::new(), Call::CopyData);
                }
                Message::Describe(Target::Portal, _)
                | Message::Flush
                | Message::Sync
                | Message::FunctionCall(_)
                | Message::Terminate => {}
            }
        }
        heard
    }

    /// Returns the result of the last statement. Errors: the one that the backend sent.
    pub fn hear_reply(&mut self, bytes: &[u8]) -> Result<Seen> {
        let executed = self.executed.take();
        let formats = executed.as_ref().map_or(&Formats::TEXT, |portal| &portal.result_formats);
        let mut columns = executed.as_ref().map_or(Vec::new(), |portal| portal.statement.columns.clone());
        let (mut seen, mut rows, mut described) = (Seen::default(), Vec::new(), None);
        for (tag, body) in each_message(bytes) {
            let reader = &mut Reader(body);
            match tag {
                b'E' => return Err(read_error(reader)?),
                b't' => {
                    let oids = (0..reader.u16()?).map(|_| reader.u32()).collect::<Result<_>>()?;
                    described = self.undescribed.pop_front();
                    self.change(described.as_ref(), |statement| statement.parameter_oids = oids);
                }
                b'T' => {
                    columns = read_columns(reader)?;
                    self.change(described.take().as_ref(), |statement| {
                        statement.columns.clone_from(&columns)
                    });
                }
                b'n' => described = None,
                b'D' => rows.push(read_row(reader, &columns, formats)?),
                b'C' | b's' => {
                    // A portal that is suspended has no tag.
                    let command_tag =
                        if tag == b'C' { lossy(reader.string()?) } else { format!("SELECT {}", rows.len()) };
                    let names = Vec::from_iter(columns.drain(..).map(|column| column.name));
                    let has_rows = !names.is_empty() || !rows.is_empty();
                    let table = Table { columns: names, rows: std::mem::take(&mut rows) };
                    let words = command_tag.split(' ').take_while(|word| word.parse::<u64>().is_err());
                    let row_count = command_tag.rsplit(' ').next().and_then(|word| word.parse().ok());
                    seen = Seen {
                        command: Vec::from_iter(words).join(" "),
                        row_count,
                        has_rows,
                        is_partial: tag == b's',
                        table,
                    };
                }
                _ => {}
            }
        }
        Ok(seen)
    }

    fn bind(&self, bind: &Bind<'_>) -> Portal {
        let statement = self.statements.get(bind.statement).cloned().unwrap_or_default();
        let param = |(index, bytes): (usize, &Option<&[u8]>)| {
            let oid = statement.parameter_oids.get(index).copied().unwrap_or(0);
            Param::of(&bytes.map_or(Datum::Null, |bytes| value(bytes, oid, bind.formats.is_binary(index))))
        };
        let params = bind.values.iter().enumerate().map(param).collect();
        Portal { has_run: false, statement, params, result_formats: bind.result_formats.clone() }
    }

    fn change(&mut self, name: Option<&Name>, change: impl FnOnce(&mut Statement)) {
        if let Some(statement) = name.and_then(|name| self.statements.get_mut(name)) {
            change(Arc::make_mut(statement));
        }
    }
}

fn read_error(reader: &mut Reader<'_>) -> Result<Error> {
    let (mut code, mut message) = (SqlState::PROTOCOL_VIOLATION, String::new());
    loop {
        match reader.u8()? {
            0 => return Ok(Error::new(code, message)),
            b'C' => code = reader.string()?.try_into().map_or(code, SqlState),
            b'M' => message = lossy(reader.string()?),
            _ => drop(reader.string()?),
        }
    }
}

fn read_columns(reader: &mut Reader<'_>) -> Result<Vec<Column>> {
    (0..reader.u16()?)
        .map(|_| {
            let name = lossy(reader.string()?);
            // The type is between the column's table and number, and its length, modifier and format.
            reader.bytes(6)?;
            let oid = reader.u32()?;
            reader.bytes(8).map(|_| Column { name, oid })
        })
        .collect()
}

fn read_row(reader: &mut Reader<'_>, columns: &[Column], formats: &Formats) -> Result<Vec<Option<String>>> {
    let cell = |index: usize, bytes: &[u8]| match columns.get(index).filter(|_| formats.is_binary(index)) {
        Some(column) => {
            let value = value(bytes, column.oid, true);
            text::format(&value, value.natural_type(), FormatSettings::default())
        }
        None => lossy(bytes),
    };
    (0..usize::from(reader.u16()?)).map(|index| Ok(reader.field()?.map(|bytes| cell(index, bytes)))).collect()
}

fn value(bytes: &[u8], oid: u32, is_binary: bool) -> Datum {
    let ty = type_of_oid(&BUILT_IN, oid).ok().filter(|ty| *ty != SqlType::Unknown);
    let decoded = ty.and_then(|ty| match is_binary {
        true => binary::receive(bytes, ty, Charset::Utf8, &BUILT_IN).ok(),
        false => text::parse(&lossy(bytes), ty).ok(),
    });
    let decoded = decoded.or_else(|| array_of_labels(bytes).filter(|_| is_binary && ty.is_none()));
    decoded.unwrap_or_else(|| Datum::Text(lossy(bytes).into()))
}

/// An array of an enum has the binary form of an array of text, but for the type in its head.
fn array_of_labels(bytes: &[u8]) -> Option<Datum> {
    let text_oid = type_oid(SqlType::Text) as u32;
    let as_texts = [bytes.get(..8)?, &text_oid.to_be_bytes(), bytes.get(12..)?].concat();
    binary::receive(&as_texts, SqlType::Text.array()?, Charset::Utf8, &BUILT_IN).ok()
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
