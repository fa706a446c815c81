//! Copies tables under the snapshot of a temporary slot. After a kill, the remaining tables get a newer snapshot: the stream skips, for each
//! table, the commits that its copy already has.

use super::client::random_token;
use super::sql::{Sql, number};
use super::state::{Migration, about};
use super::{REPORT_PERIOD, say};
use indicatif::HumanBytes;
use orrerydb::Result;
use std::time::Instant;

impl Migration<'_> {
    /// Replaces the rows of each table in one transaction.
    pub fn copy(&mut self, oids: &[u32]) -> Result<()> {
        if oids.is_empty() {
            return Ok(());
        }
        say(format_args!("taking a snapshot, once the source's open transactions have ended"));
        let slot = format!("orrery_copy_{}", random_token()?);
        let (mut reader, position) = self.source.snapshot(&slot)?;
        // A later TRUNCATE would empty a table for this snapshot too.
        let names = Vec::from_iter(oids.iter().map(|it| format!("ONLY {}", self.tables[it].name)));
        reader.run(&format!("LOCK TABLE {} IN ACCESS SHARE MODE", names.join(", ")))?;
        self.load_tables()?;
        for (done, oid) in oids.iter().enumerate() {
            let table = &self.tables[oid];
            let label = format!("{} of {}: {}", done + 1, oids.len(), table.name);
            let size = HumanBytes(number(&reader.value(&format!("SELECT pg_table_size({oid})"))?)?);
            self.target.run(&format!("BEGIN; DELETE FROM ONLY {}", table.name))?;
            reader.start(&format!("COPY {} TO STDOUT", table.with_columns()), b'H')?;
            let (mut bytes, mut reported) = (0, Instant::now());
            let mut next = || {
                if reported.elapsed() >= REPORT_PERIOD {
                    say(format_args!("copying {label}: {} of about {size}", HumanBytes(bytes)));
                    reported = Instant::now();
                }
                Ok(reader.next_copy_data()?.inspect(|it| bytes += it.len() as u64))
            };
            let copied =
                self.target.copy_from(&format!("COPY {} FROM STDIN", table.with_columns()), &mut next);
            let count = copied.map_err(|it| about(&table.name, it))?;
            self.target.run(&format!(
                "UPDATE orrery_migrate.tables SET copied_at = '{position}' WHERE id = {oid}"
            ))?;
            self.commit()?;
            self.copied_at.insert(*oid, position);
            say(format_args!("copied {label}: {count} rows"));
        }
        reader.run("COMMIT")?;
        reader.run(&format!("DROP_REPLICATION_SLOT {slot}"))
    }
}
