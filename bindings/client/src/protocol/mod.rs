//! A blocking client of PostgreSQL's protocol, shared with `orrery migrate`. The crates for this lack the replication mode.
//! No part of the interface.

mod address;
mod connect;
mod default_files;
mod login;
mod parameters;
mod reader;
mod socket;
mod tls;

pub use address::{Address, Host};
pub use login::random_token;
pub use reader::{Reader, malformed};

use orrery_base::Subject;
use orrerydb::{Birth, Error, Result, SqlState};
use std::collections::HashMap;
use std::io::ErrorKind;
use std::time::Duration;

const CANCEL_REQUEST: u32 = 80_877_102;
const CHUNK_BYTES: usize = 64 << 10;
/// PostgreSQL's own limit.
const MESSAGE_BYTES_MAX: usize = 1 << 30;
/// Further statements are parsed at each call.
const PREPARED_COUNT_MAX: usize = 1000;

/// A tag and a body.
type Message = (u8, Vec<u8>);

pub struct Client {
    side: &'static str,
    socket: Box<dyn socket::Socket>,
    input: Vec<u8>,
    /// How much of `input` has been returned.
    consumed: usize,
    chunk: Box<[u8]>,
    output: Vec<u8>,
    /// The names of prepared statements, by their texts.
    prepared: HashMap<String, String>,
    /// Those that the server reports.
    settings: HashMap<String, String>,
    cancel_key: Vec<u8>,
    /// The server has named a way of logging in.
    was_challenged: bool,
    birth: Birth,
}

impl Client {
    pub fn set_timeout(&self, timeout: Option<Duration>) -> Result<()> {
        self.socket.set_timeout(timeout).map_err(|it| self.lost(it))
    }

    /// Queues a message. It is sent by the next read at the latest.
    pub fn send(&mut self, tag: u8, parts: &[&[u8]]) {
        self.output.push(tag);
        self.output.extend((4 + parts.iter().map(|it| it.len() as u32).sum::<u32>()).to_be_bytes());
        parts.iter().for_each(|it| self.output.extend_from_slice(it));
    }

    /// Queues a Bind of the unnamed portal, with all values as text.
    pub fn bind(&mut self, statement: &str, params: &[Option<String>]) {
        let mut values = (params.len() as u16).to_be_bytes().to_vec();
        for value in params {
            values.extend(value.as_ref().map_or(u32::MAX, |it| it.len() as u32).to_be_bytes());
            values.extend_from_slice(value.as_deref().unwrap_or_default().as_bytes());
        }
        self.send(b'B', &[b"\0", statement.as_bytes(), &[0; 3], &values, &[0; 2]]);
    }

    pub fn unsent_bytes(&self) -> usize {
        self.output.len()
    }

    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str)
    }

    /// Asks on another connection, and waits until the server has closed that.
    pub fn cancel(&self, address: &Address, host: &Host) -> Result<()> {
        let mut socket = socket::open(
            address,
            host,
            self.socket.is_encrypted() || address.ssl_mode >= address::SslMode::Require,
        )?;
        let request = [
            &(self.cancel_key.len() as u32 + 8).to_be_bytes(),
            &CANCEL_REQUEST.to_be_bytes(),
            &self.cancel_key[..],
        ]
        .concat();
        socket.write_all(&request).and_then(|()| socket.flush()).map_err(|it| self.lost(it))?;
        match socket.read_exact(&mut [0]) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Err(self.lost("it does not answer")),
            _ => Ok(()),
        }
    }

    /// Closes the socket, so that the server rolls back.
    pub fn hang_up(&mut self) {
        self.socket = Box::new(std::io::empty());
    }

    pub fn flush(&mut self) -> Result<()> {
        let output = std::mem::take(&mut self.output);
        if output.len() > MESSAGE_BYTES_MAX {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "a request is too long to be sent"));
        }
        self.socket.write_all(&output).and_then(|()| self.socket.flush()).map_err(|it| self.lost(it))
    }

    /// Sends a statement, and reads up to the message with this tag.
    pub fn start(&mut self, sql: &str, tag: u8) -> Result<()> {
        self.send(b'Q', &[sql.as_bytes(), b"\0"]);
        self.wait_for(tag)
    }

    /// The next rows of COPY TO, or `None` after its end.
    pub fn next_copy_data(&mut self) -> Result<Option<Vec<u8>>> {
        let (b'd', mut data) = self.receive()? else { return self.wait_for(b'Z').map(|()| None) };
        while self.has_message() && self.input[self.consumed] == b'd' {
            data.extend(self.receive()?.1);
        }
        Ok(Some(data))
    }

    /// Whether a whole message has arrived.
    pub fn has_message(&self) -> bool {
        self.next_length().is_some_and(|it| self.input.len() - self.consumed > it)
    }

    /// The next message, or `None` at the timeout. Errors: the server's.
    pub fn poll(&mut self) -> Result<Option<Message>> {
        loop {
            match self.read_message()? {
                // Notices and the values of settings.
                Some((b'N' | b'S', _)) => {}
                Some((b'E', body)) => {
                    // The connection stays usable, unless the error has ended it.
                    while self.read_message().is_ok_and(|it| it.is_some_and(|it| it.0 != b'Z')) {}
                    let error = report(&body).1;
                    let named = Error::new(error.code(), format!("{}: {}", self.side, error.message()));
                    let named = error.detail().into_iter().fold(named, Error::with_detail);
                    return Err(error.hint().into_iter().fold(named, Error::with_hint));
                }
                other => return Ok(other),
            }
        }
    }

    pub fn lost(&self, why: impl std::fmt::Display) -> Error {
        Error::new(SqlState::CONNECTION_FAILURE, format!("the connection to the {} failed: {why}", self.side))
    }

    fn receive(&mut self) -> Result<Message> {
        self.poll()?.ok_or_else(|| self.lost("it does not answer"))
    }

    fn wait_for(&mut self, tag: u8) -> Result<()> {
        loop {
            match self.receive()?.0 {
                found if found == tag => return Ok(()),
                b'Z' => return Err(malformed()),
                _ => {}
            }
        }
    }

    /// The bodies of the messages with this tag, until the server is ready again.
    pub fn collect(&mut self, tag: u8) -> Result<Vec<Vec<u8>>> {
        let mut bodies = Vec::new();
        loop {
            match self.receive()? {
                (b'Z', _) => return Ok(bodies),
                (found, body) => bodies.extend((found == tag).then_some(body)),
            }
        }
    }

    fn next_length(&self) -> Option<usize> {
        Some(u32::from_be_bytes(*self.input.get(self.consumed + 1..)?.first_chunk()?) as usize)
    }

    /// The next message of any kind, or `None` at the timeout.
    pub fn read_message(&mut self) -> Result<Option<Message>> {
        loop {
            match self.next_length() {
                Some(length) if !(4..=MESSAGE_BYTES_MAX).contains(&length) => return Err(malformed()),
                Some(length) if self.has_message() => {
                    let message = &self.input[self.consumed..][..=length];
                    self.consumed += message.len();
                    let mut body = Reader(&message[5..]);
                    match message[0] {
                        b'K' => self.cancel_key = body.0.to_vec(),
                        b'S' => self.settings.extend(
                            body.text().ok().zip(body.text().ok()).map(|it| (it.0.into(), it.1.into())),
                        ),
                        _ => {}
                    }
                    return Ok(Some((message[0], message[5..].to_vec())));
                }
                _ => self.flush()?,
            }
            self.input.drain(..std::mem::take(&mut self.consumed));
            match self.socket.read(&mut self.chunk) {
                Ok(0) => return Err(self.lost("it was closed")),
                Ok(count) => self.input.extend_from_slice(&self.chunk[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(self.lost(error)),
            }
        }
    }

    /// Returns the statement's name.
    pub fn prepare(&mut self, sql: &str) -> String {
        if let Some(name) = self.prepared.get(sql) {
            return name.clone();
        }
        let mut name = String::new();
        if self.prepared.len() < PREPARED_COUNT_MAX {
            name = format!("s{}", self.prepared.len());
            self.prepared.insert(sql.to_owned(), name.clone());
        }
        self.send(b'P', &[name.as_bytes(), b"\0", sql.as_bytes(), &[0; 3]]);
        name
    }

    pub fn row_counts(&mut self) -> Result<Vec<u64>> {
        let count = |tag: &Vec<u8>| {
            Ok(Reader(tag).text()?.rsplit(' ').next().and_then(|it| it.parse().ok()).unwrap_or(0))
        };
        self.collect(b'C')?.iter().map(count).collect()
    }
}

/// The severity and the fields of an ErrorResponse or NoticeResponse.
pub fn report(body: &[u8]) -> (String, Error) {
    use Subject::{Column, Constraint, Context, DataType, Schema, Table};
    let body = String::from_utf8_lossy(body);
    let field = |tag: char| body.split('\0').find_map(|it| it.strip_prefix(tag));
    let code = field('C')
        .filter(|it| it.is_ascii())
        .and_then(|it| it.as_bytes().try_into().ok())
        .map_or(SqlState::PROTOCOL_VIOLATION, SqlState);
    let error =
        Error::new(code, field('M').unwrap_or_default()).moved_to(field('P').and_then(|it| it.parse().ok()));
    let error =
        field('H').into_iter().fold(field('D').into_iter().fold(error, Error::with_detail), Error::with_hint);
    let subjects =
        [('s', Schema), ('t', Table), ('c', Column), ('d', DataType), ('n', Constraint), ('W', Context)];
    let named = subjects.into_iter().filter_map(|(tag, subject)| Some((subject, field(tag)?)));
    (
        field('V').unwrap_or_default().to_owned(),
        named.fold(error, |error, (subject, name)| error.about(subject, name)),
    )
}

impl Drop for Client {
    fn drop(&mut self) {
        // In a forked child the session is the parent's.
        if self.birth.is_inherited() {
            return;
        }
        self.output.clear();
        self.send(b'X', &[]);
        drop(self.flush());
    }
}
