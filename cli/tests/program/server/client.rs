//! A client that sends what it is told to, and puts the answers into words. It shares no code with the server.

use super::Server;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// A test that waits for longer hangs.
const TIMEOUT: Option<Duration> = Some(Duration::from_secs(120));

trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

pub struct Client {
    stream: Box<dyn Stream>,
    /// Sent in one piece before the next answer is read.
    unsent: Vec<u8>,
    /// The bodies of BackendKeyData, and of the last error.
    pub key: Vec<u8>,
    error: Vec<u8>,
}

impl Client {
    pub fn local(server: &Server) -> Client {
        let stream = UnixStream::connect(server.socket()).expect("the socket");
        stream.set_read_timeout(TIMEOUT).expect("a timeout");
        Client::over(Box::new(stream))
    }

    pub fn remote(server: &Server) -> Client {
        let stream = TcpStream::connect(format!("127.0.0.1:{}", server.told("-p"))).expect("the port");
        stream.set_read_timeout(TIMEOUT).expect("a timeout");
        Client::over(Box::new(stream))
    }

    fn over(stream: Box<dyn Stream>) -> Client {
        Client { stream, unsent: Vec::new(), key: Vec::new(), error: Vec::new() }
    }

    pub fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.unsent.extend(bytes);
        self
    }

    pub fn packet(&mut self, parts: &[&[u8]]) -> &mut Self {
        let body = parts.concat();
        self.raw(&(body.len() as u32 + 4).to_be_bytes()).raw(&body)
    }

    pub fn message(&mut self, tag: u8, parts: &[&[u8]]) -> &mut Self {
        self.raw(&[tag]).packet(parts)
    }

    pub fn startup(&mut self, version: u32, parameters: &[(&str, &str)]) -> &mut Self {
        let pairs: String = parameters.iter().map(|(name, value)| format!("{name}\0{value}\0")).collect();
        self.packet(&[&version.to_be_bytes(), pairs.as_bytes(), b"\0"])
    }

    pub fn parse(&mut self, name: &str, sql: &str) -> &mut Self {
        self.message(b'P', &[format!("{name}\0{sql}\0\0\0").as_bytes()])
    }

    pub fn bind(&mut self, portal: &str, statement: &str, values: &[&str]) -> &mut Self {
        let fields = values.iter().flat_map(|it| [&(it.len() as u32).to_be_bytes(), it.as_bytes()].concat());
        let (names, count) = (format!("{portal}\0{statement}\0\0\0"), (values.len() as u16).to_be_bytes());
        self.message(b'B', &[names.as_bytes(), &count, &fields.collect::<Vec<_>>(), b"\0\0"])
    }

    pub fn execute(&mut self, portal: &str, row_count_max: u32) -> &mut Self {
        self.message(b'E', &[portal.as_bytes(), b"\0", &row_count_max.to_be_bytes()])
    }

    /// Parse, Bind and Execute.
    pub fn extended(&mut self, sql: &str) -> &mut Self {
        self.parse("", sql).bind("", "", &[]).execute("", 0)
    }

    pub fn sync(&mut self) -> String {
        self.message(b'S', &[]).answers()
    }

    /// A Query, whose answers are not waited for.
    pub fn begin(&mut self, sql: &str) -> &mut Self {
        self.message(b'Q', &[sql.as_bytes(), b"\0"]).send()
    }

    pub fn query(&mut self, sql: &str) -> String {
        self.begin(sql).answers()
    }

    #[track_caller]
    pub fn ok(&mut self, sql: &str) {
        let answers = self.query(sql);
        assert!(
            !answers.contains("error") && !answers.contains("closed"),
            "{sql}: {answers}: {}",
            self.error_field(b'M')
        );
    }

    /// Asserts that a statement fails with this SQLSTATE.
    #[track_caller]
    pub fn refused(&mut self, sql: &str, code: &str) {
        let answers = self.query(sql);
        assert!(
            answers.contains(&format!("error {code}; ready")),
            "{sql}: {answers}: {}",
            self.error_field(b'M')
        );
    }

    /// The first row; without one, all the answers.
    pub fn value(&mut self, sql: &str) -> String {
        let answers = self.query(sql);
        answers.split("; ").find_map(|it| it.strip_prefix("row ")).unwrap_or(&answers).to_owned()
    }

    pub fn send(&mut self) -> &mut Self {
        // A server that has closed the connection may have said why.
        drop(self.stream.write_all(&std::mem::take(&mut self.unsent)));
        self
    }

    /// All up to ReadyForQuery, or the end.
    pub fn answers(&mut self) -> String {
        let mut all = vec![self.answer()];
        while all.last().is_some_and(|last| !last.starts_with("ready") && last != "closed") {
            all.push(self.answer());
        }
        all.join("; ")
    }

    pub fn answer(&mut self) -> String {
        let mut head = [0; 5];
        match self.send().stream.read_exact(&mut head) {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => panic!("no answer"),
            Err(_) => return "closed".to_owned(),
            Ok(()) => {}
        }
        let mut body = vec![0; number(&head[1..]) as usize - 4];
        self.stream.read_exact(&mut body).expect("a whole message");
        let words = |bytes: &[u8]| bytes.escape_ascii().to_string().replace(r"\x00", " ").trim().to_owned();
        match head[0] {
            b'E' | b'N' => {
                self.error = body;
                format!("{} {}", self.error_field(b'V').to_lowercase(), self.error_field(b'C'))
            }
            b'K' => {
                self.key = body;
                "key".to_owned()
            }
            b'A' => format!("notify {}", words(&body[4..])),
            b'C' => words(&body),
            b'D' => format!("row {}", values(&body[2..]).join("|")),
            b'R' => format!("auth {} {}", number(&body), words(&body[4..])).trim().to_owned(),
            b'S' => format!("set {}", words(&body)),
            b'Z' => format!("ready {}", words(&body)),
            b'd' => format!("data {}", words(&body)),
            b't' => format!("takes {:?}", body[2..].chunks(4).map(number).collect::<Vec<_>>()),
            b'v' => format!("version 3.{} {}", number(&body) & 0xffff, words(&body[8..])),
            other => char::from(other).to_string(),
        }
    }

    /// The answer to a request for encryption.
    pub fn byte(&mut self) -> u8 {
        let mut byte = [0];
        self.send().stream.read_exact(&mut byte).expect("an answer");
        byte[0]
    }

    pub fn error_field(&self, kind: u8) -> String {
        let field = self.error.split(|&byte| byte == 0).find_map(|it| it.strip_prefix(&[kind]));
        String::from_utf8_lossy(field.unwrap_or_default()).into_owned()
    }
}

fn number(bytes: &[u8]) -> i32 {
    i32::from_be_bytes(*bytes.first_chunk().expect("four bytes"))
}

fn values(mut bytes: &[u8]) -> Vec<String> {
    let mut values = Vec::new();
    while !bytes.is_empty() {
        let length = usize::try_from(number(bytes)).ok();
        values
            .push(length.map_or("NULL".to_owned(), |length| bytes[4..][..length].escape_ascii().to_string()));
        bytes = &bytes[4 + length.unwrap_or(0)..];
    }
    values
}
