//! The two publications of a migration. PostgreSQL accepts a publication under which a table's UPDATE and DELETE fail, so:
//!
//! - MIGRATE4: a table joins a publication only in a transaction that has shown that the source still takes these statements.

use super::source::Source;
use super::sql::{Sql, identifier, literal, number};
use super::tables::{self, Following, Table, Tables};
use super::{is_transient, refused, say};
use orrerydb::Result;
use std::collections::BTreeSet;

/// The transaction holds locks that the application's schema changes need, so it gives up and tries again rather than wait long.
const BEGIN: &str = "BEGIN; SET LOCAL lock_timeout = '3s'";

/// As a list of identifiers.
pub fn names(migration: &str) -> String {
    format!("{},{}", identifier(migration), identifier(&of_inserts(migration)))
}

impl Source<'_> {
    /// They have no tables yet.
    pub fn create_publications(&mut self, migration: &str) -> Result<()> {
        self.client.run(&format!(
            "CREATE PUBLICATION {}; CREATE PUBLICATION {} WITH (publish = 'insert, truncate')",
            identifier(migration),
            identifier(&of_inserts(migration))
        ))
    }

    /// Since version 18, a generated column in a replica identity must be published. This also repairs an earlier release's publication.
    pub fn publish_generated_columns(&mut self, migration: &str) -> Result<()> {
        let query = format!("SELECT pubgencols FROM pg_publication WHERE pubname = {}", literal(migration));
        if self.major_version < 18 || self.client.value(&query)? != "n" {
            return Ok(());
        }
        self.client.run(&format!(
            "ALTER PUBLICATION {} SET (publish_generated_columns = stored)",
            identifier(migration)
        ))
    }

    /// The tables that can be followed, but are not in their publication.
    pub fn unpublished(&mut self, migration: &str, tables: &Tables) -> Result<Vec<u32>> {
        let with_all = self.members(migration)?;
        let with_inserts = self.members(&of_inserts(migration))?;
        let is_missing = |oid: &u32| match tables[oid].following {
            Following::All => !with_all.contains(oid),
            Following::Inserts => !with_inserts.contains(oid),
            Following::Nothing => false,
        };
        Ok(tables.keys().copied().filter(is_missing).collect())
    }

    /// MIGRATE4
    pub fn publish(&mut self, migration: &str, table: &Table) -> Result<()> {
        assert!(table.following != Following::Nothing, "only a followed table is published");
        let publication =
            if table.following == Following::All { migration.to_owned() } else { of_inserts(migration) };
        self.client.run(BEGIN)?;
        // Another publication may forbid a write already.
        let known = self.write_errors(table)?;
        self.client.run(&format!(
            "ALTER PUBLICATION {} ADD TABLE ONLY {}",
            identifier(&publication),
            table.name
        ))?;
        if let Some(error) = self.write_errors(table)?.difference(&known).next() {
            self.client.run("ROLLBACK")?;
            return Err(refused(format!("table {} was not published, because its writes would fail at the source", table.name))
                .with_detail(error)
                .with_hint("End this migration with --abort. Then change the table's replica identity, or use --exclude-table."));
        }
        self.client.run("COMMIT")
    }

    /// Stops publishing the tables that a schema change has left without a usable replica identity.
    pub fn withdraw_unfit_tables(&mut self, migration: &str) -> Result<()> {
        let members = self.members(migration)?;
        for (oid, Table { name, following, .. }) in tables::read_all(&mut self.client)? {
            if following != Following::All && members.contains(&oid) {
                self.client.run(&format!(
                    "{BEGIN}; ALTER PUBLICATION {} DROP TABLE ONLY {name}; COMMIT",
                    identifier(migration)
                ))?;
                say(format_args!(
                    "note: table {name} has lost its replica identity, and is no longer published"
                ));
            }
        }
        Ok(())
    }

    fn members(&mut self, publication: &str) -> Result<BTreeSet<u32>> {
        let query = format!(
            "SELECT prrelid FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = {}",
            literal(publication)
        );
        self.client.values(&query)?.iter().map(|oid| number(oid)).collect()
    }

    /// EXPLAIN starts the executor, which checks the replica identity, but it fires no trigger and reads no row.
    fn write_errors(&mut self, table: &Table) -> Result<BTreeSet<String>> {
        let name = &table.name;
        // An owner who has revoked these privileges has them back until the savepoint is rolled back.
        let grant = self.client.value(&format!(
            "SELECT format('GRANT UPDATE, DELETE ON %s TO CURRENT_USER', id) FROM to_regclass({}) id
            WHERE NOT (has_table_privilege(id, 'UPDATE') AND has_table_privilege(id, 'DELETE'))",
            literal(name)
        ))?;
        let update =
            table.columns.first().map(|column| format!("UPDATE ONLY {name} SET {} = DEFAULT", column.name));
        let mut errors = BTreeSet::new();
        for write in update.into_iter().chain([format!("DELETE FROM ONLY {name}")]) {
            match self.client.run(&format!("SAVEPOINT probe; {grant}; EXPLAIN {write}")) {
                Err(error) if is_transient(&error) => return Err(error),
                outcome => errors.extend(outcome.err().map(|error| error.message().to_owned())),
            }
            self.client.run("ROLLBACK TO probe")?;
        }
        Ok(errors)
    }
}

fn of_inserts(migration: &str) -> String {
    format!("{migration}_inserts")
}
