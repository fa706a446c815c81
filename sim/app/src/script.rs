//! All that determines a run, without the user's code. The body of a replay file is JSON Lines: a [`Head`], then the [`Step`]s.
//!
//! Parameters are kept as SQL text, so a file reaches the engine only through the parsers that any client reaches. A live run takes
//! the same way, and so cannot differ from its replay.

use crate::options::Level;
use orrery_base::Result;
use orrery_base::time::Micros;
use orrery_sim::replay_file::{damaged, seal};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use orrerydb::simulated::Input;
use serde::{Deserialize, Serialize};

pub(crate) const KIND: &str = "application";

/// The first actor. The clients follow, and the invariant is the last.
pub(crate) const SETUP: usize = 0;

/// The database that a run begins with.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub seed: u64,
    pub is_cluster: bool,
    pub isolation: Level,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Head {
    pub origin: Origin,
    pub actors: Vec<String>,
    pub trace_hash: String,
    /// What failed and why. A replay has no user code to find it out again.
    pub finding: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Step {
    pub actor: usize,
    pub action: Action,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Send(Request),
    /// A connection ends with an open transaction or an advisory lock.
    Close(u32),
    Sleep {
        micros: Micros,
        until: Micros,
    },
    /// Every client is blocked, so time passes until a timer ends a wait.
    Wait,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Request {
    pub connection: u32,
    pub sql: String,
    pub call: Call,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<Injection>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Call {
    Execute(Vec<Param>),
    ExecuteMany(Vec<Vec<Param>>),
    Describe,
}

/// One fault, at one statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Injection {
    /// After so many steps of the simulator.
    Crash(u8),
    Failover(u8),
    LostRequest,
    LostAnswer,
    SerializationFailure,
    Deadlock,
    DiskFull,
}

/// The name of a type and a value's text; `None` is NULL.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Param(Option<(String, String)>);

/// A value of another type goes as text, which takes the type that its place asks for.
const TYPES: [(&str, SqlType); 16] = [
    ("bool", SqlType::Bool),
    ("int2", SqlType::Int2),
    ("int4", SqlType::Int4),
    ("int8", SqlType::Int8),
    ("float4", SqlType::Float4),
    ("float8", SqlType::Float8),
    ("numeric", SqlType::Numeric),
    ("text", SqlType::Text),
    ("bytea", SqlType::Bytea),
    ("date", SqlType::Date),
    ("timestamp", SqlType::Timestamp),
    ("timestamptz", SqlType::Timestamptz),
    ("interval", SqlType::Interval),
    ("uuid", SqlType::Uuid),
    ("time", SqlType::Time),
    ("jsonb", SqlType::Jsonb),
];

impl Param {
    fn of(value: &Datum) -> Param {
        let ty = value.natural_type();
        let name = match TYPES.iter().find(|it| it.1 == ty.element().unwrap_or(ty)) {
            Some((name, _)) if ty.element().is_some() => format!("{name}[]"),
            known => known.map_or("text", |it| it.0).to_owned(),
        };
        Param(
            (!value.is_null()).then(|| (name, text::format(value, ty, FormatSettings::default().lossless()))),
        )
    }

    pub fn datum(&self) -> Result<Datum> {
        let Some((name, value)) = &self.0 else { return Ok(Datum::Null) };
        let named = |name: &str| TYPES.iter().find(|it| it.0 == name).map(|it| it.1);
        let ty = name.strip_suffix("[]").map_or_else(|| named(name), |element| named(element)?.array());
        text::parse(value, ty.ok_or_else(|| damaged("a parameter has an unknown type"))?)
    }

    pub fn text(&self) -> Option<&str> {
        self.0.as_ref().map(|it| it.1.as_str())
    }
}

impl Request {
    pub fn new(connection: u32, sql: &str, input: Input) -> Request {
        let row = |values: Vec<Datum>| values.iter().map(Param::of).collect();
        let call = match input {
            Input::Execute(values) => Call::Execute(row(values)),
            Input::ExecuteMany(rows) => Call::ExecuteMany(rows.into_iter().map(row).collect()),
            Input::Describe => Call::Describe,
        };
        Request { connection, sql: sql.to_owned(), call, fault: None }
    }

    pub fn plain(connection: u32, sql: &str) -> Request {
        Request::new(connection, sql, Input::Execute(Vec::new()))
    }
}

impl Step {
    pub fn request(&self) -> Option<&Request> {
        if let Action::Send(request) = &self.action { Some(request) } else { None }
    }
}

/// The statements of a script. Errors: those of parsing.
pub fn split(sql: &str) -> Result<Vec<String>> {
    Ok(orrery_engine::Parser::parse(sql)?.iter().map(|it| it.text().to_owned()).collect())
}

pub(crate) fn json_line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("these types have no maps") + "\n"
}

pub(crate) fn write<'a>(head: &Head, steps: impl Iterator<Item = &'a Step>) -> String {
    seal(KIND, &steps.fold(json_line(head), |body, step| body + &json_line(step)))
}

/// Errors: XX001.
pub(crate) fn read(body: &str) -> Result<(Head, Vec<Step>)> {
    let malformed = |line: usize| damaged(format_args!("line {line} is malformed"));
    let mut lines = body.lines();
    let head: Head = serde_json::from_str(lines.next().unwrap_or_default()).map_err(|_| malformed(2))?;
    let step = |(index, line)| {
        let step = serde_json::from_str(line).ok().filter(|it: &Step| it.actor < head.actors.len());
        step.ok_or_else(|| malformed(index + 3))
    };
    let steps = lines.enumerate().map(step).collect::<Result<_>>()?;
    Ok((head, steps))
}
