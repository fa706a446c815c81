//! Opens the target: a database file, or a server or cluster.

use super::client::{Address, Client};
use super::refused;
use super::source::Source;
use super::sql::{SETTINGS, Sql};
use orrerydb::{Database, Options, Result};

pub enum Target {
    Server(Address),
    File { path: String, database: Option<Database> },
}

impl Target {
    pub fn parse(text: &str) -> Result<Target> {
        // A connection string must not become the name of a file.
        if !["://", "host=", "password=", "dbname="].iter().any(|it| text.contains(it)) {
            return Ok(Target::File { path: text.to_owned(), database: None });
        }
        let own_password =
            |name: &str| std::env::var("ORRERY_TARGET_PASSWORD").ok().filter(|_| name == "PGPASSWORD");
        Address::parse("target", text, |name| own_password(name).or_else(|| std::env::var(name).ok()))
            .map(Target::Server)
    }

    pub fn exists(&self) -> bool {
        !matches!(self, Target::File { path, .. } if !std::path::Path::new(path).exists())
    }

    /// Creates a file that does not exist.
    pub fn connect(&mut self) -> Result<Box<dyn Sql>> {
        let mut session: Box<dyn Sql> = match self {
            Target::Server(address) => {
                let client = Client::connect(address, &[]);
                // A node that is cut off from its cluster may still let clients in.
                address.hosts.rotate_left(1);
                Box::new(client?)
            }
            Target::File { database: Some(database), .. } => Box::new(database.connect()),
            Target::File { path, database } => {
                let opened =
                    Database::open_with_key(&*path, &Options::default(), crate::keys::key_for(&*path)?)?;
                Box::new(database.insert(opened).connect())
            }
        };
        for (condition, message) in [
            ("version() LIKE '%Orrery%'", "the target is not an Orrery server"),
            ("rolsuper FROM pg_roles WHERE rolname = current_user", "the target's role must be a superuser"),
        ] {
            if session.value(&format!("SELECT {condition}"))? != "t" {
                return Err(refused(message));
            }
        }
        if session.value("SHOW durability")? != "full" {
            return Err(refused(
                "the target needs durability=full: the source forgets the changes that the target has committed",
            ));
        }
        configure(&mut *session)?;
        Ok(session)
    }

    pub fn close(self) -> Result<()> {
        if let Target::File { database: Some(database), .. } = self { database.close() } else { Ok(()) }
    }
}

/// The source sends the effects of its foreign keys' actions, so the target's must not run.
pub fn configure(session: &mut dyn Sql) -> Result<()> {
    session
        .run(&format!("{SETTINGS}; SET check_function_bodies = off; SET session_replication_role = replica"))
}

/// The source's statements must keep their meaning: since version 17, GRANT ALL includes MAINTAIN.
pub fn match_version(session: &mut dyn Sql, source: &Source<'_>) -> Result<()> {
    let version = if source.major_version >= 17 { 18 } else { 15 };
    session.run(&format!("SET orrery.postgres_version TO {version}"))
}
