//! The connection to PostgreSQL, and what a migration creates there: two publications and a slot, under the migration's name.

use super::client::{Address, Client, malformed};
use super::selection::Selection;
use super::sql::{SETTINGS, Sql, identifier, literal, number};
use super::{MigrateArguments, publication, refused};
use orrerydb::{Error, Result};
use std::collections::BTreeSet;
use std::path::Path;

const VERSION_MIN: u32 = 12;
/// A newer version may have privileges or rules of publication that a migration would miss.
const VERSION_MAX: u32 = 18;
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
    pub major_version: u32,
    pub selection: Selection,
    /// The relations that were inaccessible when the migration began. They stay out, whichever role goes on with it.
    pub left_out_oids: BTreeSet<String>,
}

impl<'a> Source<'a> {
    pub fn connect(address: &'a Address, arguments: &'a MigrateArguments) -> Result<Self> {
        let mut client = open(address, &[])?;
        let major_version = number::<u32>(&client.value("SHOW server_version_num")?)? / 10_000;
        // What an earlier release has begun can always be cleared away.
        if !(VERSION_MIN..=VERSION_MAX).contains(&major_version) && !arguments.abort {
            return Err(Error::unsupported(format_args!("a source of PostgreSQL {major_version}"))
                .with_hint(format!("The versions {VERSION_MIN} to {VERSION_MAX} can be migrated.")));
        }
        let selection = arguments.selection.clone();
        Ok(Source {
            address,
            pg_dump: &arguments.pg_dump,
            client,
            major_version,
            selection,
            left_out_oids: BTreeSet::new(),
        })
    }

    pub fn replication(&self) -> Result<Client> {
        open(self.address, &["replication", "database"])
    }

    /// Tells this database from any other, whatever its address.
    pub fn identity(&mut self) -> Result<String> {
        self.client.value("SELECT system_identifier || '/' || oid FROM pg_control_system(), pg_database WHERE datname = current_database()")
    }

    /// Returns the slot's first position.
    pub fn create_slot(&mut self, name: &str) -> Result<Lsn> {
        self.unpublish(name)?;
        // The stream fails on a change that is older than its publications.
        self.create_publications(name)?;
        Lsn::parse(&self.client.value(&format!(
            "SELECT lsn FROM pg_create_logical_replication_slot({}, 'pgoutput')",
            literal(name)
        ))?)
    }

    pub fn unpublish(&mut self, name: &str) -> Result<()> {
        self.release_slot(name)?;
        self.client.run(&of_slot("pg_drop_replication_slot(slot_name)", name))?;
        self.client.run(&format!("DROP PUBLICATION IF EXISTS {}", publication::names(name)))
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
        let (mut client, slot, names) =
            (self.replication()?, identifier(name), literal(&publication::names(name)));
        client.start(&format!("START_REPLICATION SLOT {slot} LOGICAL {position} (proto_version '1', publication_names {names})"), b'W')?;
        Ok(client)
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
        "{SETTINGS}; SET lc_monetary = 'C'; SET synchronous_commit = local; SET quote_all_identifiers = off; SET jit = off"
    ))?;
    Ok(client)
}

fn of_slot(expression: &str, name: &str) -> String {
    format!("SELECT {expression} FROM pg_replication_slots WHERE slot_name = {}", literal(name))
}
