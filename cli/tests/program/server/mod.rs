//! `orrery serve` as a process, with a client that shows the protocol's messages as they are. Real drivers: `tests/clients`.

mod answers;
mod attached;
mod backups;
mod by_url;
mod client;
mod frozen_ec3c169;
mod http;
mod http_protocols;
mod logins;
mod mysql;
mod operation;
mod portals;
mod protocol;
mod redis;
mod reload;
mod roles;
mod subscriptions;

use crate::common::orrery;
use client::Client;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// A server in a folder of its own, on ports that the system chose. Killed when it is dropped.
pub struct Server {
    pub home: TempDir,
    child: Child,
    /// What it printed when it was ready.
    greeting: String,
}

impl Server {
    /// With a configuration file of this text.
    pub fn start(config: &str) -> Server {
        Server::start_in(tempfile::tempdir().expect("a folder"), config)
    }

    /// The same where the folder `data` may have databases already.
    fn start_in(home: TempDir, config: &str) -> Server {
        fs::write(home.path().join("orrery.toml"), config).expect("a file");
        let (child, greeting) = spawn(&home);
        Server { home, child, greeting }
    }

    /// Kills it if it runs, and starts it again.
    pub fn restart(&mut self) {
        self.kill();
        (self.child, self.greeting) = spawn(&self.home);
    }

    /// The word of the greeting after this one.
    fn told(&self, before: &str) -> &str {
        self.greeting
            .split_whitespace()
            .skip_while(|word| *word != before)
            .nth(1)
            .expect("the greeting has it")
    }

    pub fn socket(&self) -> PathBuf {
        PathBuf::from(self.told("-h")).join(format!(".s.PGSQL.{}", self.told("-p")))
    }

    /// Its owner, in the database `postgres`.
    fn connect(&self) -> Client {
        self.login(&[]).expect("the owner comes in")
    }

    /// Through the Unix socket, with these in the start-up packet; the refusal's SQLSTATE.
    fn login(&self, parameters: &[(&str, &str)]) -> Result<Client, String> {
        let mut client = Client::local(self);
        client
            .startup(3 << 16, &[&[("user", self.told("-U")), ("database", "postgres")], parameters].concat());
        let answers = client.answers();
        answers.strip_prefix("fatal ").map_or(Ok(client), |refusal| Err(refusal[..5].to_owned()))
    }

    /// A user's session in a database.
    fn enter(&self, user: &str, database: &str) -> Client {
        self.login(&[("user", user), ("database", database)]).expect("the user comes in")
    }

    /// The SQLSTATE with which a user is kept out of a database; empty if not.
    fn refusal(&self, user: &str, database: &str) -> String {
        self.login(&[("user", user), ("database", database)]).err().unwrap_or_default()
    }

    fn terminate(&self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).expect("it runs");
    }

    pub fn kill(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).expect("it ends");
    }

    fn log(&self) -> String {
        fs::read_to_string(self.home.path().join("log")).expect("the log")
    }

    /// Waits until the owner gets `t` for this condition.
    fn await_true(&self, condition: &str) {
        let mut client = self.connect();
        let mut tries = (0..6000).inspect(|_| std::thread::sleep(Duration::from_millis(10)));
        assert!(tries.any(|_| client.value(&format!("select {condition}")) == "t"), "never: {condition}");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

fn spawn(home: &TempDir) -> (Child, String) {
    let mut command = orrery(home.path());
    command.args(
        "serve --data data --socket . --listen 127.0.0.1:0 --http 127.0.0.1:0 --config orrery.toml"
            .split(' '),
    );
    let log = home.path().join("log");
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(File::create(&log).expect("a file"))
        .spawn()
        .expect("it starts");
    let (mut out, mut greeting) = (BufReader::new(child.stdout.take().expect("a pipe")), String::new());
    while !greeting.contains("Ready.") {
        assert!(out.read_line(&mut greeting).expect("text") > 0, "{:?}", fs::read_to_string(&log));
    }
    (child, greeting)
}
