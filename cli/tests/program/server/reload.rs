//! SIGHUP and `pg_reload_conf()`, and the limits that all listeners and databases share.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use super::{Client, Server};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::time::Duration;

/// A certificate of X.509 version 1, its key, and another key. They protect nothing.
const PEMS: [(&str, &str); 3] = [
    ("own.crt", include_str!("../../data/tls/version-1.crt")),
    ("own.key", include_str!("../../data/tls/version-1.key")),
    ("other.key", include_str!("../../data/tls/other.key")),
];

impl Server {
    /// Gives it another configuration by `ask`, and waits until its log has `words` once more.
    pub(super) fn reload(&self, config: &str, ask: impl FnOnce(), words: &str) {
        let count = self.log().matches(words).count();
        fs::write(self.home.path().join("orrery.toml"), config).unwrap();
        ask();
        let mut tries = (0..6000).inspect(|_| std::thread::sleep(Duration::from_millis(10)));
        assert!(tries.any(|_| self.log().matches(words).count() > count), "{}", self.log());
    }

    pub(super) fn hang_up(&self) {
        kill_process(Pid::from_child(&self.child), Signal::HUP).unwrap();
    }
}

#[test]
fn rules_settings_and_the_certificate_are_read_again() {
    let server = Server::start("[settings]\nlock_timeout = '1s'\nwork_mem = '1MB'\nstatement_timeout = '1h'");
    PEMS.iter().for_each(|(name, text)| fs::write(server.home.path().join(name), text).unwrap());
    let mut client = server.connect();
    client.ok("create user ann; set work_mem = '5MB'");
    let first_answer =
        || Client::remote(&server).startup(3 << 16, &[("user", "ann"), ("database", "postgres")]).answer();
    let config = |key: &str| {
        format!(
            "rules = []\nmax_active = 7\ntls_certificate = 'own.crt'\ntls_key = '{key}'\n[settings]\nlock_timeout = '2s'\nwork_mem = '2MB'"
        )
    };
    server.reload(
        &config("other.key"),
        || server.hang_up(),
        "is not the key of the first certificate in own.crt",
    );
    assert_eq!(
        (first_answer(), client.value("show lock_timeout")),
        ("auth 10 SCRAM-SHA-256".to_owned(), "1s".to_owned())
    );

    server.enter("ann", "postgres").refused("select pg_reload_conf()", "42501");
    server.reload(&config("own.key"), || client.ok("select pg_reload_conf()"), "reloaded the configuration");
    assert_eq!(first_answer(), "fatal 28000");
    let settings = "select current_setting('lock_timeout'), current_setting('work_mem'), current_setting('statement_timeout')";
    assert_eq!([client.value(settings), server.connect().value(settings)], ["2s|5MB|0", "2s|2MB|0"]);
    assert!(
        server.log().lines().any(|it| it.contains("next start") && it.contains("max_active")),
        "{}",
        server.log()
    );
    assert_eq!(Client::remote(&server).packet(&[&80_877_103_u32.to_be_bytes()]).byte(), b'S');
}

#[test]
fn silent_sockets_on_any_port_give_way_to_a_login() {
    let server = Server::start("max_connections = 2\nlogin_timeout_seconds = 600");
    let mut oldest = Client::local(&server);
    // The listeners accept in any order. After this login, that socket has its place.
    server.connect().ok("select 1");
    let mut silent = Vec::from_iter((0..129).flat_map(|_| [Client::remote(&server), Client::local(&server)]));
    server.connect().ok("select 1");
    silent.extend([Client::remote(&server), Client::local(&server)]);
    server.connect().ok("select 1");
    assert_eq!(oldest.answers(), "closed");
}

#[test]
fn the_databases_share_one_buffer_pool_unless_each_is_given_its_memory() {
    const POOL: &str = "select limit_bytes from orrery.memory where name = 'pool'";
    let alone = orrerydb::Options::default().memory_bytes / 4;
    let server = Server::start("");
    server.connect().ok("alter system set memory.pool = '10MB'");
    server.connect().ok("create database shop");
    let mut shop = server.enter("orrery", "shop");
    let mut tries = (0..6000).inspect(|_| std::thread::sleep(Duration::from_millis(10)));
    assert!(tries.any(|_| shop.value(POOL).parse::<u64>().unwrap() < alone / 2));
    assert_eq!(server.connect().value(POOL), (10 << 20).to_string());
    assert_eq!(Server::start("options = 'memory=64MB'").connect().value(POOL), (16 << 20).to_string());
}
