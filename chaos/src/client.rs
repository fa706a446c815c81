//! As much of a PostgreSQL client as the workload needs, over any stream. Drivers draw random numbers and read clocks; this does not.

use orrery_server::platform::Stream;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};

/// Why there is no answer.
#[derive(Debug)]
pub enum Failure {
    /// The server's error, by its SQLSTATE.
    Refused(String),
    /// The connection is gone, or silent.
    Cut,
}

impl From<io::Error> for Failure {
    fn from(_: io::Error) -> Self {
        Failure::Cut
    }
}

/// The first column of each row.
pub type Answer = Result<Vec<String>, Failure>;

pub struct Client(BufReader<Box<dyn Stream>>);

impl Client {
    pub async fn log_in(stream: Box<dyn Stream>) -> Result<Client, Failure> {
        Client::log_in_to(stream, "postgres").await
    }

    pub async fn log_in_to(stream: Box<dyn Stream>, database: &str) -> Result<Client, Failure> {
        let mut client = Client(BufReader::new(stream));
        client.exchange(&frame("", &format!("\0\x03\0\0user\0orrery\0database\0{database}\0\0"))).await?;
        Ok(client)
    }

    pub async fn query(&mut self, sql: &str) -> Answer {
        self.exchange(&frame("Q", &format!("{sql}\0"))).await
    }

    /// Statements by the extended protocol, with one Sync after them.
    pub async fn pipeline(&mut self, statements: &[String]) -> Answer {
        let one = |sql| {
            [frame("P", &format!("\0{sql}\0\0\0")), frame("B", &"\0".repeat(8)), frame("E", &"\0".repeat(5))]
        };
        let messages: Vec<_> = statements.iter().flat_map(one).chain([frame("S", "")]).collect();
        self.exchange(&messages.concat()).await
    }

    async fn exchange(&mut self, request: &[u8]) -> Answer {
        // In two pieces, so that a cut can fall into a message.
        for piece in request.chunks(request.len().div_ceil(2)) {
            self.0.write_all(piece).await?;
            self.0.flush().await?;
        }
        let (mut rows, mut refusal) = (Vec::new(), None);
        loop {
            let tag = self.0.read_u8().await?;
            let mut body = vec![0; self.0.read_u32().await? as usize - 4];
            self.0.read_exact(&mut body).await?;
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            match tag {
                b'D' => rows.push(text(&body[6..])),
                b'E' => {
                    refusal = body.split(|&byte| byte == 0).find_map(|it| it.strip_prefix(b"C")).map(text)
                }
                b'Z' => return refusal.map_or(Ok(rows), |code| Err(Failure::Refused(code))),
                _ => {}
            }
        }
    }
}

fn frame(tag: &str, body: &str) -> Vec<u8> {
    [tag.as_bytes(), &(body.len() as u32 + 4).to_be_bytes(), body.as_bytes()].concat()
}
