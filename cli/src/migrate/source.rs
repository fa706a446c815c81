//! The connection to PostgreSQL, and what a migration creates there: two publications and a slot, under the migration's name.

use super::client::{Address, Client, malformed};
use super::refused;
use super::sql::{SETTINGS, Sql, identifier, literal, number, select};
use super::tables::{Following, Tables};
use orrerydb::{Error, Result};
use std::path::Path;

const PUBLICATIONS: [(Following, &str, &str); 2] = [
    (Following::All, "", "insert, update, delete, truncate"),
    (Following::Inserts, "_inserts", "insert, truncate"),
];
const RELEASE_TRY_COUNT: usize = 50;

/// A position in the source's WAL.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lsn(pub u64);

impl Lsn {
    pub fn parse(text: &str) -> Result<Lsn> {
        let (high, low) = text.split_once('/').ok_or_else(malformed)?;
        u64::from_str_radix(&format!("{high}{low:0>8}"), 16).map(Lsn).map_err(|_| malformed())
    }
}

impl std::fmt::Display for Lsn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

pub struct Source<'a> {
    pub address: &'a Address,
    pub pg_dump: &'a Path,
    pub client: Client,
}

impl<'a> Source<'a> {
    pub fn connect(address: &'a Address, pg_dump: &'a Path) -> Result<Self> {
        let mut client = open(address, &[])?;
        if number::<u32>(&client.value("SHOW server_version_num")?)? < 120_000 {
            return Err(Error::unsupported("a source older than PostgreSQL 12"));
        }
        Ok(Source { address, pg_dump, client })
    }

    pub fn replication(&self) -> Result<Client> {
        open(self.address, &["replication", "database"])
    }

    /// Tells this database from any other, whatever its address.
    pub fn identity(&mut self) -> Result<String> {
        self.client.value("SELECT system_identifier || '/' || oid FROM pg_control_system(), pg_database WHERE datname = current_database()")
    }

    /// Returns the slot's first position.
    pub fn publish(&mut self, name: &str, tables: &Tables) -> Result<Lsn> {
        self.unpublish(name)?;
        for (following, suffix, actions) in PUBLICATIONS {
            let members = tables.values().filter(|it| it.following == following);
            let list = Vec::from_iter(members.map(|it| format!("ONLY {}", it.name))).join(", ");
            let clause = if list.is_empty() { "" } else { "FOR TABLE" };
            self.client.run(&format!(
                "CREATE PUBLICATION {} {clause} {list} WITH (publish = '{actions}')",
                identifier(&[name, suffix].concat())
            ))?;
        }
        // The slot waits for the writers that began before the publications.
        Lsn::parse(&self.client.value(&format!(
            "SELECT lsn FROM pg_create_logical_replication_slot({}, 'pgoutput')",
            literal(name)
        ))?)
    }

    pub fn unpublish(&mut self, name: &str) -> Result<()> {
        self.release_slot(name)?;
        self.client.run(&of_slot("pg_drop_replication_slot(slot_name)", name))?;
        self.client.run(&format!("DROP PUBLICATION IF EXISTS {}", publications(name)))
    }

    /// Starts the stream of the transactions that commit from `position` on. Errors: 55000 if the slot no longer has them all.
    pub fn stream(&mut self, name: &str, position: Lsn) -> Result<Client> {
        self.release_slot(name)?;
        let confirmed = self.client.value(&of_slot("confirmed_flush_lsn", name))?;
        if confirmed.is_empty() || Lsn::parse(&confirmed)? > position {
            return Err(refused(format!(
                "the source's slot {name} is gone, or has moved beyond the target's position {position}"
            ))
            .with_hint("End this migration with --abort, and begin another into an empty target."));
        }
        let (mut client, slot, names) = (self.replication()?, identifier(name), literal(&publications(name)));
        client.start(&format!("START_REPLICATION SLOT {slot} LOGICAL {position} (proto_version '1', publication_names {names})"), b'W')?;
        Ok(client)
    }

    /// A connection in a transaction that sees exactly the commits before the position.
    pub fn snapshot(&self, slot: &str) -> Result<(Client, Lsn)> {
        let mut client = self.replication()?;
        client.run("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")?;
        let create = format!("CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT");
        let [_, position, _, _] = select(&mut client, &create)?.pop().ok_or_else(malformed)?;
        Ok((client, Lsn::parse(&position)?))
    }

    /// A position after all commits so far. Its own commit flushes the asynchronous ones, so the stream is sure to reach it.
    pub fn mark(&mut self) -> Result<Lsn> {
        Lsn::parse(&self.client.value("SELECT pg_logical_emit_message(true, 'orrery_migrate', '')")?)
    }

    /// Ends the stream of an earlier run or connection of this migration.
    fn release_slot(&mut self, name: &str) -> Result<()> {
        for _ in 0..RELEASE_TRY_COUNT {
            if self.client.value(&of_slot("pg_terminate_backend(active_pid)", name))?.is_empty() {
                break;
            }
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        Ok(())
    }
}

fn open(address: &Address, parameters: &[&str]) -> Result<Client> {
    let mut client = Client::connect(address, parameters)?;
    client.run(&format!(
        "{SETTINGS}; SET lc_monetary = 'C'; SET synchronous_commit = local; SET quote_all_identifiers = off;
        SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('jit', 'idle_session_timeout', 'transaction_timeout')"
    ))?;
    Ok(client)
}

fn of_slot(expression: &str, name: &str) -> String {
    format!("SELECT {expression} FROM pg_replication_slots WHERE slot_name = {}", literal(name))
}

fn publications(name: &str) -> String {
    PUBLICATIONS.map(|it| identifier(&[name, it.1].concat())).join(",")
}
