//! One socket of a driver: its bytes cut into requests, and what its session must get back in the next run.
//!
//! A pool keeps its sockets from run to run, while each run has a new database. So a socket gets a new session on first use, with the
//! settings that it had, and its prepared statements are parsed again when they are needed.

use crate::run::{Run, Sender};
use crate::script::{Messages, each_message, message};
use crate::world::Reply;
use mio::net::TcpStream;
use orrery_base::SqlState;
use orrery_sim::replay_file::BYTES_MAX;
use orrery_wire::frontend::{self, Bind, Message, SMALL_BYTES_MAX, Target};
use orrery_wire::startup::{CANCEL_REQUEST, GSS_REQUEST, TLS_REQUEST};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read, Write};

/// The type and the length of a message.
const HEAD_BYTES: usize = 5;
/// More input than this could not be saved in a replay file.
const INPUT_BYTES_MAX: usize = BYTES_MAX / 2;

pub(super) struct Socket {
    stream: TcpStream,
    /// It stands in the cancel key, because a session's number holds for one run only.
    id: u32,
    /// The actor whose port it came to, if each has one.
    pub owner: Option<usize>,
    input: Vec<u8>,
    output: Vec<u8>,
    /// The driver will send no more.
    has_ended: bool,
    /// It is closed once its output is written.
    is_closing: bool,
    /// It gets no more answers, so that code which retries for ever stays where it is.
    pub is_parked: bool,
    startup_packet: Option<Vec<u8>>,
    /// The statements that give a new session the state of this socket's: those that the current one has run, and those that it lacks.
    restored: Vec<String>,
    unrestored: Vec<String>,
    is_in_block: bool,
    /// The last message was ReadyForQuery, outside a block.
    is_idle: bool,
    is_listening: bool,
    /// The Parse message of each named statement.
    statements: BTreeMap<Vec<u8>, Vec<u8>>,
    session: Option<Session>,
}

/// A socket's connection in the current run.
struct Session {
    connection: u32,
    /// The named statements that this session has been sent.
    parsed: BTreeSet<Vec<u8>>,
    awaited: Option<Awaited>,
}

/// What a session has yet to answer.
#[derive(Clone, Copy, PartialEq)]
enum Awaited {
    Request,
    /// The Parse messages that a request needs first.
    Prelude,
}

impl Session {
    /// Notes the named statements that a request makes. Returns the messages for those that it uses and this session lacks.
    fn missing_statements(&mut self, statements: &mut BTreeMap<Vec<u8>, Vec<u8>>, request: &[u8]) -> Vec<u8> {
        let mut prelude = Vec::new();
        for (tag, body) in each_message(request) {
            match Message::decode(tag, body) {
                Ok(Message::Parse { name, .. }) => {
                    statements.insert(name.to_vec(), message(tag, body));
                    self.parsed.insert(name.to_vec());
                }
                Ok(Message::Close(Target::Statement, name)) => drop(statements.remove(name)),
                Ok(
                    Message::Bind(Bind { statement: name, .. }) | Message::Describe(Target::Statement, name),
                ) => {
                    if let Some(parse) = statements.get(name).filter(|_| self.parsed.insert(name.to_vec())) {
                        prelude.extend_from_slice(parse);
                        // The world learns the statement's types from its description, as the driver once did.
                        prelude.extend(message(b'D', &[b"S", name, b"\0"].concat()));
                    }
                }
                Ok(Message::Query(sql)) => {
                    let Some(name) = sql.strip_prefix(b"DEALLOCATE ") else { continue };
                    // An empty statement will do, and cannot fail.
                    if statements.remove(name).is_some() && self.parsed.insert(name.to_vec()) {
                        prelude.extend(message(b'P', &[name, b"\0\0\0\0"].concat()));
                    }
                }
                _ => {}
            }
        }
        prelude
    }
}

/// What a socket's input asks for next.
pub(super) enum Demand {
    Login(Vec<u8>),
    Request(Vec<u8>),
    /// With the id of the socket whose statement is meant.
    Cancel(u32),
    Logout,
}

impl Socket {
    pub fn new(stream: TcpStream, id: u32, owner: Option<usize>) -> Socket {
        Socket {
            stream,
            id,
            owner,
            input: Vec::new(),
            output: Vec::new(),
            has_ended: false,
            is_closing: false,
            is_parked: false,
            startup_packet: None,
            restored: Vec::new(),
            unrestored: Vec::new(),
            is_idle: false,
            is_listening: false,
            is_in_block: false,
            statements: BTreeMap::new(),
            session: None,
        }
    }

    pub fn connection(&self) -> Option<u32> {
        self.session.as_ref().map(|session| session.connection)
    }

    /// Whether it can be dropped.
    pub fn is_finished(&self) -> bool {
        self.session.is_none()
            && (self.is_closing && self.output.is_empty() || self.has_ended && !self.has_demand())
    }

    /// Reads all that has arrived. Returns whether anything had.
    pub fn receive(&mut self) -> bool {
        let (before, mut buffer) = ((self.input.len(), self.has_ended), [0; 16 << 10]);
        while !self.has_ended {
            match self.stream.read(&mut buffer) {
                Ok(0) => self.has_ended = true,
                // The rest of too large an input is dropped, because a driver hears no error while it is still sending.
                Ok(count) if self.input.len() <= INPUT_BYTES_MAX => {
                    self.input.extend_from_slice(&buffer[..count])
                }
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => self.has_ended = error.kind() != ErrorKind::Interrupted,
            }
        }
        // A request for encryption is refused at once. It has a length of 8, and a code.
        while self.startup_packet.is_none()
            && matches!(
                (word(&self.input, 0), word(&self.input, 4)),
                (Some(8), Some(TLS_REQUEST | GSS_REQUEST))
            )
        {
            self.input.drain(..8);
            self.output.push(b'N');
        }
        before != (self.input.len(), self.has_ended)
    }

    /// Writes what the driver will take. Returns whether it took anything.
    pub fn flush(&mut self) -> bool {
        let mut written = 0;
        while written < self.output.len() {
            match self.stream.write(&self.output[written..]) {
                Ok(count) if count > 0 => written += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // The driver is gone, which reading will show.
                _ => written = self.output.len(),
            }
        }
        self.output.drain(..written);
        written > 0
    }

    /// Whether a run has to look at it.
    pub fn has_demand(&self) -> bool {
        let is_free = !self.is_parked
            && !self.is_closing
            && self.session.as_ref().is_none_or(|own| own.awaited.is_none());
        let is_leaving = self.input.first() == Some(&b'X') && self.startup_packet.is_some();
        is_free
            && (!is_leaving && self.next_length().is_some()
                || (is_leaving || self.has_ended) && self.session.is_some())
    }

    pub fn take_demand(&mut self) -> Option<Demand> {
        if !self.has_demand() {
            return None;
        }
        let length = self.next_length().filter(|_| self.startup_packet.is_none() || self.input[0] != b'X');
        let Some(length) = length else { return Some(Demand::Logout) };
        let bytes = Vec::from_iter(self.input.drain(..length));
        Some(match (&self.startup_packet, word(&bytes, 4)) {
            (Some(_), _) => Demand::Request(bytes),
            (None, Some(CANCEL_REQUEST)) => {
                self.is_closing = true;
                Demand::Cancel(word(&bytes, 12).unwrap_or(0))
            }
            (None, _) => Demand::Login(bytes),
        })
    }

    pub fn log_in(&mut self, run: &mut Run, actor: usize, packet: Vec<u8>) {
        let connection = run.log_in(actor, packet.clone());
        self.startup_packet = Some(packet);
        self.session = Some(Session { connection, parsed: BTreeSet::new(), awaited: Some(Awaited::Request) });
    }

    pub fn log_out(&mut self, run: &mut Run) {
        self.session.take().into_iter().for_each(|session| run.log_out(session.connection));
        self.is_closing = true;
    }

    pub fn offer(&mut self, run: &mut Run, sender: Sender, request: Vec<u8>) {
        let actor = sender.actor;
        if request.len() + self.input.len() > INPUT_BYTES_MAX {
            let why =
                format!("a driver has sent more than {} MB at once to a simulation", INPUT_BYTES_MAX >> 20);
            self.output.extend(Reply::fatal(0, SqlState::PROGRAM_LIMIT_EXCEEDED, &why).bytes);
            return self.log_out(run);
        }
        if let Some(lost) = self.session.take_if(|session| !run.keeps_session(actor, session.connection)) {
            run.log_out(lost.connection);
        }
        self.revive(run, actor);
        let session = self.session.as_mut().expect("it was revived");
        let prelude = session.missing_statements(&mut self.statements, &request);
        session.awaited = Some(if prelude.is_empty() { Awaited::Request } else { Awaited::Prelude });
        if prelude.is_empty() {
            return run.offer(sender, session.connection, Messages(request));
        }
        // The request is taken again once the statements are there.
        self.input.splice(..0, request);
        run.offer(sender, session.connection, Messages([prelude, message(b'H', &[])].concat()));
    }

    /// A socket that only waits for notifications sends nothing, and yet needs its session.
    pub fn keep_listening(&mut self, run: &mut Run) {
        if self.is_listening && self.session.is_none() && !self.is_closing && !self.is_parked {
            self.revive(run, run.sender(None).actor);
        }
    }

    /// Gives it a session if it has none, and that session whatever state it can take now.
    fn revive(&mut self, run: &mut Run, actor: usize) {
        let session = self.session.get_or_insert_with(|| {
            self.unrestored.splice(..0, self.restored.drain(..));
            let packet = self.startup_packet.clone().expect("a request follows the login");
            Session { connection: run.revive(actor, packet), parsed: BTreeSet::new(), awaited: None }
        });
        if self.is_idle {
            self.restored
                .extend(self.unrestored.extract_if(.., |sql| run.restore(actor, session.connection, sql)));
        }
    }

    pub fn deliver(&mut self, run: &Run, reply: &Reply) {
        let awaited = self.session.as_mut().and_then(|session| session.awaited.take());
        for (tag, body) in each_message(&reply.bytes) {
            // These are ParseComplete and the descriptions. An error is passed on, as the error of the request that follows.
            if awaited == Some(Awaited::Prelude) && matches!(tag, b'1' | b't' | b'T' | b'n') {
                continue;
            }
            let mut bytes = message(tag, body);
            if let (b'K', Some(secret)) = (tag, bytes.get_mut(HEAD_BYTES + 4..HEAD_BYTES + 8)) {
                secret.copy_from_slice(&self.id.to_be_bytes());
            }
            self.output.append(&mut bytes);
        }
        if awaited.is_some() {
            self.is_idle = each_message(&reply.bytes).any(|message| message == (b'Z', b"I"));
        }
        if let Some(connection) = run.connection(reply.connection) {
            self.restored = connection.memory.statements().map(str::to_owned).collect();
            self.is_listening = connection.memory.has_listened;
            self.is_in_block = connection.block.is_some();
        }
        if reply.closes {
            (self.session, self.is_closing) = (None, true);
        }
    }

    /// Its run is over. A transaction or a request cannot go on in another.
    pub fn lose_run(&mut self) {
        if let Some(session) = self.session.take() {
            self.is_closing |= !self.is_parked && (self.is_in_block || session.awaited.is_some());
        }
    }

    /// How much of the input is the next request: up to an Execute or a Query, with the Flush and Sync that follow it at once.
    fn next_length(&self) -> Option<usize> {
        if self.startup_packet.is_none() {
            // The backend refuses a wrong length as soon as it sees it.
            let length =
                Some(word(&self.input, 0)? as usize).filter(|length| (8..=SMALL_BYTES_MAX).contains(length));
            return Some(length.unwrap_or(4)).filter(|length| *length <= self.input.len());
        }
        let (mut length, mut end) = (0, None);
        while let (Some(&tag), Some(claimed)) = (self.input.get(length), word(&self.input, length + 1)) {
            if end.is_some() && !matches!(tag, b'H' | b'S') {
                break;
            }
            if frontend::bytes_max(tag).is_none_or(|bytes_max| !(4..=bytes_max).contains(&(claimed as usize)))
            {
                return Some(length + HEAD_BYTES);
            }
            length += 1 + claimed as usize;
            match tag {
                _ if length > self.input.len() => break,
                b'Q' | b'S' | b'F' | b'X' => return Some(length),
                b'E' | b'H' | b'c' | b'f' => end = Some(length),
                _ => {}
            }
        }
        end.or((self.input.len() > INPUT_BYTES_MAX).then_some(self.input.len()))
    }
}

/// The big-endian number at an offset, if it has arrived.
fn word(bytes: &[u8], offset: usize) -> Option<u32> {
    bytes.get(offset..)?.first_chunk().copied().map(u32::from_be_bytes)
}
