//! All that determines a run, without the user's code. The body of a replay file is JSON Lines: a [`Head`], then the [`Step`]s.
//!
//! Parameters are kept as SQL text, so a file reaches the engine only through the parsers that any client reaches. A live run takes
//! the same way, and so cannot differ from its replay. What a driver sent is kept as the messages of PostgreSQL's protocol.

use crate::options::{Fault, Level, OnChangedRow};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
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
    #[serde(default = "rule_of_first_release")]
    pub on_changed_row: OnChangedRow,
}

/// Files of release 0.1.0 do not name their rule.
fn rule_of_first_release() -> OnChangedRow {
    OnChangedRow::Restart
}

impl Origin {
    /// The empty database that a migration begins with. No test has its seed, so their random values differ.
    pub fn of_migration(is_cluster: bool) -> Origin {
        let seed = u64::from_be_bytes(*b"template");
        Origin { seed, is_cluster, isolation: Level::default(), on_changed_row: OnChangedRow::default() }
    }

    /// The settings with which each session begins, where they are not the defaults.
    pub fn settings(self) -> Vec<(String, String)> {
        let isolation = (self.isolation != Level::default())
            .then(|| ("default_transaction_isolation", self.isolation.name()));
        let rule =
            (self.on_changed_row == OnChangedRow::Restart).then_some(("orrery.on_changed_row", "restart"));
        isolation.into_iter().chain(rule).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Head {
    pub origin: Origin,
    pub actors: Vec<String>,
    pub trace_hash: String,
    /// What failed and why. A replay has no user code to find it out again.
    pub finding: String,
    /// The actors that used several connections at once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub concurrent: Vec<usize>,
    /// The steps that made the template, if the run began with one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<Vec<Step>>,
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
    /// A connection ends. For an embedded one this is a step only if it has an open transaction or an advisory lock.
    Close(u32),
    Sleep {
        micros: Micros,
        until: Micros,
    },
    /// Every client is blocked, so time passes until a timer ends a wait.
    Wait,
    /// The same, but no longer than until so much has elapsed.
    WaitUntil(Micros),
    /// The paused request of a connection goes on.
    Resume(u32),
    /// A driver asks to cancel the statement of a connection.
    Cancel(u32),
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Request {
    pub connection: u32,
    pub sql: String,
    pub call: Call,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<Injection>,
    /// It stops before a commit of its own, and between its statements, until [`Action::Resume`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pauses: bool,
    /// What a driver sent. The text and the call then only describe these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<Messages>,
}

/// Whole messages of PostgreSQL's protocol, with at most one Query or Execute; or a start-up packet. Base64 in a file.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Messages(pub Vec<u8>);

impl From<Messages> for String {
    fn from(Messages(bytes): Messages) -> String {
        BASE64_STANDARD.encode(bytes)
    }
}

impl TryFrom<String> for Messages {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Messages, Self::Error> {
        BASE64_STANDARD.decode(text).map(Messages)
    }
}

impl Messages {
    /// A Query message.
    pub fn query(sql: &str) -> Messages {
        Messages(message(b'Q', &[sql.as_bytes(), b"\0"].concat()))
    }

    /// The type and the body of each.
    pub fn iter(&self) -> impl Iterator<Item = (u8, &[u8])> {
        let Messages(bytes) = self;
        each_message(bytes)
    }
}

/// The type and the body of each whole message at the start of these bytes.
pub(crate) fn each_message(mut bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || orrery_wire::take_message(&mut bytes))
}

/// Puts the type and the length before a body.
pub(crate) fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag], &(body.len() as u32 + 4).to_be_bytes()[..], body].concat()
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Call {
    Execute(Vec<Param>),
    ExecuteMany(Vec<Vec<Param>>),
    Describe,
    /// A driver's start-up packet.
    Login,
    /// A driver's rows for COPY.
    CopyData,
    /// More rows of a driver's portal that has already been executed.
    Fetch,
    /// A statement that gives a socket's new session the state of its last one. The driver has not sent it.
    Restore,
    /// Other messages of a driver that run no statement. A Sync among them commits its pipeline.
    Sync,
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

impl Injection {
    pub fn kind(self) -> Fault {
        match self {
            Injection::Crash(_) => Fault::Crash,
            Injection::Failover(_) => Fault::Failover,
            Injection::LostRequest | Injection::LostAnswer => Fault::UnknownCommit,
            Injection::SerializationFailure | Injection::Deadlock => Fault::Conflict,
            Injection::DiskFull => Fault::DiskFull,
        }
    }

    /// The error of a conflict.
    pub fn conflict(self) -> Option<Error> {
        match self {
            Injection::SerializationFailure => {
                Some(Error::new(SqlState::SERIALIZATION_FAILURE, "could not serialize access"))
            }
            Injection::Deadlock => Some(Error::new(SqlState::DEADLOCK_DETECTED, "deadlock detected")),
            _ => None,
        }
    }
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
    pub fn of(value: &Datum) -> Param {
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

    pub fn type_name(&self) -> Option<&str> {
        self.0.as_ref().map(|(name, _)| name.as_str())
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
        Request { connection, sql: sql.to_owned(), call, fault: None, pauses: false, messages: None }
    }

    pub fn plain(connection: u32, sql: &str) -> Request {
        Request::new(connection, sql, Input::Execute(Vec::new()))
    }

    /// A driver's start-up packet.
    pub fn login(connection: u32, packet: Vec<u8>) -> Request {
        Request { call: Call::Login, messages: Some(Messages(packet)), ..Request::plain(connection, "") }
    }

    /// Whether an implicit transaction ends with it. A statement in the middle of a pipeline leaves it open.
    pub fn ends_round(&self) -> bool {
        let last_tag = self.messages.as_ref().and_then(|messages| messages.iter().last()).map(|(tag, _)| tag);
        last_tag.is_none_or(|tag| matches!(tag, b'Q' | b'S' | b'F' | b'c' | b'f'))
    }
}

impl Action {
    pub fn connection(&self) -> Option<u32> {
        match self {
            Action::Send(request) => Some(request.connection),
            Action::Close(number) | Action::Resume(number) | Action::Cancel(number) => Some(*number),
            Action::Sleep { .. } | Action::Wait | Action::WaitUntil(_) => None,
        }
    }
}

impl Step {
    /// The step with NULL for each parameter that is a time, or its text.
    pub fn without_times(mut self) -> Step {
        let rows = match &mut self.action {
            Action::Send(Request { call: Call::Execute(params), .. }) => std::slice::from_mut(params),
            Action::Send(Request { call: Call::ExecuteMany(rows), .. }) => rows,
            _ => &mut [],
        };
        let is_time = |param: &&mut Param| {
            param.text().is_some_and(|value| text::parse(value, SqlType::Timestamptz).is_ok())
        };
        rows.iter_mut().flatten().filter(is_time).for_each(|param| *param = Param(None));
        self
    }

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
