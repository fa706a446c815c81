//! Copies tables under the snapshot of a temporary slot. After a kill, the remaining tables get a newer snapshot: the stream skips, for each
//! table, the commits that its copy already has.

use super::client::{Client, malformed, random_token};
use super::source::Lsn;
use super::sql::{Sql, literal, number, select};
use super::state::{Migration, about};
use super::{REPORT_PERIOD, say};
use indicatif::HumanBytes;
use orrerydb::Result;
use std::time::Instant;

/// A transaction at the source that sees exactly the commits before a position.
pub struct Snapshot {
    pub reader: Client,
    pub position: Lsn,
}

impl Migration<'_> {
    /// Replaces the rows of each table in one transaction.
    pub fn copy(&mut self, oids: &[u32]) -> Result<()> {
        let mut number = 0;
        self.read_tables(oids, |migration, snapshot, oid| {
            number += 1;
            migration.copy_table(snapshot, oid, &format!("{number} of {}", oids.len()))
        })
    }

    /// Calls `read` once for each table. Only that table is locked meanwhile, because a statement that waits for a lock holds up
    /// all those behind it.
    pub fn read_tables(
        &mut self,
        oids: &[u32],
        mut read: impl FnMut(&mut Self, &mut Snapshot, u32) -> Result<()>,
    ) -> Result<()> {
        let mut left = oids.to_vec();
        while !left.is_empty() {
            say(format_args!("taking a snapshot, once the source's open transactions have ended"));
            let slot = format!("orrery_copy_{}", random_token()?);
            let mut reader = self.source.replication()?;
            reader.run("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")?;
            let create = format!("CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT");
            let [_, position, _, _] = select(&mut reader, &create)?.pop().ok_or_else(malformed)?;
            let mut snapshot = Snapshot { reader, position: Lsn::parse(&position)? };
            self.load_tables()?;
            snapshot.reader.run("SAVEPOINT unlocked")?;
            for oid in std::mem::take(&mut left) {
                let name = &self.tables[&oid].name;
                // A table that has been truncated or rewritten since is empty for this snapshot, and waits for the next.
                // The row of `pg_class` is the snapshot's, while the function gives the current file.
                let is_intact = snapshot.reader.value(&format!(
                    "LOCK TABLE ONLY {name} IN ACCESS SHARE MODE;
                    SELECT relfilenode = pg_relation_filenode({}) FROM pg_class WHERE oid = {oid}",
                    literal(name)
                ))? == "t";
                if is_intact {
                    read(self, &mut snapshot, oid)?;
                } else {
                    left.push(oid);
                }
                snapshot.reader.run("ROLLBACK TO unlocked")?;
            }
            snapshot.reader.run("COMMIT")?;
            snapshot.reader.run(&format!("DROP_REPLICATION_SLOT {slot}"))?;
        }
        Ok(())
    }

    pub fn copy_table(&mut self, snapshot: &mut Snapshot, oid: u32, label: &str) -> Result<()> {
        let Snapshot { reader, position } = snapshot;
        let table = &self.tables[&oid];
        let label = format!("{label}: {}", table.name);
        let size = HumanBytes(number(&reader.value(&format!("SELECT pg_table_size({oid})"))?)?);
        self.target.run(&format!("BEGIN; DELETE FROM ONLY {}", table.name))?;
        reader.start(&format!("COPY {} TO STDOUT", table.with_columns()), b'H')?;
        let mut bytes = 0;
        let mut reported = Instant::now();
        let mut next = || {
            if reported.elapsed() >= REPORT_PERIOD {
                say(format_args!("copying {label}: {} of about {size}", HumanBytes(bytes)));
                reported = Instant::now();
            }
            Ok(reader.next_copy_data()?.inspect(|data| bytes += data.len() as u64))
        };
        let copied = self.target.copy_from(&format!("COPY {} FROM STDIN", table.with_columns()), &mut next);
        let count = copied.map_err(|error| about(&table.name, error))?;
        self.target
            .run(&format!("UPDATE orrery_migrate.tables SET copied_at = '{position}' WHERE id = {oid}"))?;
        self.commit()?;
        self.copied_at.insert(oid, *position);
        say(format_args!("copied {label}: {count} rows"));
        Ok(())
    }

    /// Within a transaction. The table's changes are skipped until the load has copied it again.
    pub fn forget_copy(&mut self, oid: u32) -> Result<()> {
        if self.copied_at.remove(&oid).is_none() {
            return Ok(());
        }
        self.target.run(&format!("UPDATE orrery_migrate.tables SET copied_at = NULL WHERE id = {oid}"))
    }
}
