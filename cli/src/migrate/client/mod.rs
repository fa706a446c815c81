//! A blocking client of PostgreSQL's protocol, for both sides of a migration. The crates for this lack the replication mode.

mod address;
mod login;
mod reader;
mod socket;
mod tls;

pub use address::Address;
pub use login::random_token;
pub use reader::{Reader, malformed};

use super::sql::{Call, NextChunk, Row, Sql};
use orrerydb::{Error, Result, SqlState};
use std::collections::HashMap;
use std::io::ErrorKind;
use std::time::Duration;

const PROTOCOL_VERSION: u32 = 3 << 16;
const CONNECT_SECONDS: u64 = 10;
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
}

impl Client {
    /// Connects to the first host that lets it in.
    pub fn connect(address: &Address, parameters: &[&str]) -> Result<Client> {
        let mut client = Err(malformed());
        for host in &address.hosts {
            client = client.or_else(|_| Client::connect_to(address, host, parameters));
        }
        client
    }

    fn connect_to(address: &Address, host: &(String, u16), parameters: &[&str]) -> Result<Client> {
        let seconds = address.get("connect_timeout").and_then(|it| it.parse().ok()).filter(|it| *it > 0);
        let timeout = Duration::from_secs(seconds.unwrap_or(CONNECT_SECONDS));
        let (user, database) = (address.user(), address.get("dbname").unwrap_or(address.user()));
        let own = [
            "user",
            user,
            "database",
            database,
            "client_encoding",
            "UTF8",
            "application_name",
            "orrery migrate",
        ];
        let body = [&own, parameters, &["\0"]].concat().join("\0");
        let mut client = Client {
            side: address.side,
            socket: socket::open(address, host, timeout)?,
            input: Vec::new(),
            consumed: 0,
            chunk: vec![0; CHUNK_BYTES].into(),
            output: [
                &(body.len() as u32 + 8).to_be_bytes(),
                &PROTOCOL_VERSION.to_be_bytes(),
                body.as_bytes(),
            ]
            .concat(),
            prepared: HashMap::new(),
        };
        client.set_timeout(Some(timeout))?;
        login::authenticate(&mut client, address)?;
        client.wait_for(b'Z')?;
        client.set_timeout(None)?;
        Ok(client)
    }

    pub fn set_timeout(&self, timeout: Option<Duration>) -> Result<()> {
        self.socket.set_timeout(timeout).map_err(|it| self.lost(it))
    }

    /// Queues a message. It is sent by the next read at the latest.
    pub fn send(&mut self, tag: u8, parts: &[&[u8]]) {
        self.output.push(tag);
        self.output.extend((4 + parts.iter().map(|it| it.len() as u32).sum::<u32>()).to_be_bytes());
        parts.iter().for_each(|it| self.output.extend_from_slice(it));
    }

    pub fn flush(&mut self) -> Result<()> {
        let output = std::mem::take(&mut self.output);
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
                    return Err(self.reported(&body));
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
    fn collect(&mut self, tag: u8) -> Result<Vec<Vec<u8>>> {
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

    fn read_message(&mut self) -> Result<Option<Message>> {
        loop {
            match self.next_length() {
                Some(length) if !(4..=MESSAGE_BYTES_MAX).contains(&length) => return Err(malformed()),
                Some(length) if self.has_message() => {
                    let message = &self.input[self.consumed..][..=length];
                    self.consumed += message.len();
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

    fn reported(&self, body: &[u8]) -> Error {
        let body = String::from_utf8_lossy(body);
        let field = |tag: char| body.split('\0').find_map(|it| it.strip_prefix(tag));
        let code = field('C')
            .and_then(|it| it.as_bytes().try_into().ok())
            .map_or(SqlState::PROTOCOL_VIOLATION, SqlState);
        let error = Error::new(code, format!("{}: {}", self.side, field('M').unwrap_or_default()));
        let error = field('D').into_iter().fold(error, Error::with_detail);
        field('H').into_iter().fold(error, Error::with_hint)
    }

    /// Returns the statement's name.
    fn prepare(&mut self, sql: &str) -> String {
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

    fn row_counts(&mut self) -> Result<Vec<u64>> {
        let count = |tag: &Vec<u8>| {
            Ok(Reader(tag).text()?.rsplit(' ').next().and_then(|it| it.parse().ok()).unwrap_or(0))
        };
        self.collect(b'C')?.iter().map(count).collect()
    }
}

impl Sql for Client {
    fn rows(&mut self, sql: &str) -> Result<Vec<Row>> {
        self.send(b'Q', &[sql.as_bytes(), b"\0"]);
        let row = |body: Vec<u8>| {
            let mut reader = Reader(&body);
            (0..reader.u16()?).map(|_| Ok(reader.value()?.unwrap_or_default().to_owned())).collect()
        };
        self.collect(b'D')?.into_iter().map(row).collect()
    }

    fn run_batch(&mut self, calls: &[Call]) -> Result<Vec<u64>> {
        for call in calls {
            let (name, mut values) =
                (self.prepare(&call.sql), (call.params.len() as u16).to_be_bytes().to_vec());
            for value in &call.params {
                values.extend(value.as_ref().map_or(u32::MAX, |it| it.len() as u32).to_be_bytes());
                values.extend_from_slice(value.as_deref().unwrap_or_default().as_bytes());
            }
            // The unnamed portal, with all values as text.
            self.send(b'B', &[b"\0", name.as_bytes(), &[0; 3], &values, &[0; 2]]);
            self.send(b'E', &[&[0; 5]]);
        }
        self.send(b'S', &[]);
        Some(self.row_counts()?).filter(|it| it.len() == calls.len()).ok_or_else(malformed)
    }

    fn copy_from(&mut self, sql: &str, next: NextChunk<'_>) -> Result<u64> {
        self.start(sql, b'G')?;
        while let Some(data) = next()? {
            self.send(b'd', &[&data]);
            self.flush()?;
        }
        self.send(b'c', &[]);
        self.row_counts()?.pop().ok_or_else(malformed)
    }

    fn copy_to(&mut self, sql: &str, take: &mut dyn FnMut(&[u8])) -> Result<()> {
        self.start(sql, b'H')?;
        while let Some(data) = self.next_copy_data()? {
            take(&data);
        }
        Ok(())
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.output.clear();
        self.send(b'X', &[]);
        drop(self.flush());
    }
}
