//! The switch: the last changes, the comparison of all tables, sequences, and the rest of the schema. Until its last commit the migration
//! can go on following. It blocks no writer at the source; it fails if it sees one.

use super::schema::{Stage, summary};
use super::sql::{Sql, literal, select};
use super::state::{Migration, about};
use super::tables::{Following, USER_RELATIONS};
use super::{refused, say};
use md5::{Digest, Md5};
use orrerydb::{Error, Result};

/// Of a table's rows as text, in any order.
#[derive(Default, PartialEq, Eq)]
struct Checksum {
    row_count: u64,
    hash: u128,
}

impl Migration<'_> {
    pub fn switch(&mut self) -> Result<()> {
        say(format_args!("switching: applying the last changes"));
        self.drain()?;
        self.compare_schema()?;
        self.require_quiet_source()?;
        let (mut differences, mut stale) = (Vec::new(), Vec::new());
        for (oid, following) in Vec::from_iter(self.tables.iter().map(|it| (*it.0, it.1.following))) {
            if following == Following::All {
                differences.extend(self.verify(oid)?);
            } else if following == Following::Nothing || self.verify(oid)?.is_some() {
                stale.push(oid);
            }
        }
        self.copy(&stale)?;
        for oid in stale {
            differences.extend(self.verify(oid)?);
        }
        self.set_sequences()?;
        self.require_quiet_source()?;
        if !differences.is_empty() {
            return Err(refused("the target differs from the source, so the switch was not made")
                .with_detail(differences.join("\n")));
        }
        // A materialized view is refreshed under its owner's policies.
        self.target
            .run("BEGIN; SET LOCAL row_security = on; UPDATE orrery_migrate.state SET is_switched = true")?;
        for [_, sql] in self.pending_steps(Stage::Switch)? {
            self.target.run(&sql).map_err(|it| about(&summary(&sql), it))?;
        }
        self.commit()
    }

    /// Returns how many changes were left.
    fn drain(&mut self) -> Result<u64> {
        let end = self.source.mark()?;
        self.follow(Some(end))
    }

    fn require_quiet_source(&mut self) -> Result<()> {
        let writers = format!(
            "SELECT count(*) FROM pg_locks JOIN {USER_RELATIONS} ON c.oid = relation JOIN pg_database d ON d.oid = database
            WHERE datname = current_database() AND mode = 'RowExclusiveLock' AND relkind = 'r'"
        );
        if self.source.client.value(&writers)? == "0" && self.drain()? == 0 {
            return Ok(());
        }
        Err(refused("the source is still being written, so the switch was not made")
            .with_hint("Stop its writers, and run this command again."))
    }

    /// Describes the difference, if there is one.
    fn verify(&mut self, oid: u32) -> Result<Option<String>> {
        let (name, source) = (&self.tables[&oid].name, &mut self.source.client);
        // With the generated columns, and in the source's order, which a dump does not keep for inherited ones.
        let columns = source.values(&format!("SELECT quote_ident(attname) FROM pg_attribute WHERE attrelid = {oid} AND attnum > 0 AND NOT attisdropped ORDER BY attnum"))?;
        let copy = format!("COPY (SELECT {} FROM ONLY {name}) TO STDOUT", columns.join(", "));
        let (ours, theirs) = std::thread::scope(|scope| {
            let theirs = scope.spawn(|| checksum(source, &copy));
            (checksum(&mut *self.target, &copy), theirs.join())
        });
        let (ours, theirs) =
            (ours?, theirs.map_err(|_| Error::internal("hashing the source's rows failed"))??);
        if ours == theirs {
            say(format_args!("verified {name}: {ours}"));
        }
        Ok((ours != theirs).then(|| format!("{name}: the source has {theirs}; the target has {ours}")))
    }

    fn set_sequences(&mut self) -> Result<()> {
        let source = &mut self.source.client;
        for name in
            source.values(&format!("SELECT c.oid::regclass FROM {USER_RELATIONS} WHERE relkind = 'S'"))?
        {
            let quoted = literal(&name);
            // It may have been left out with its table.
            if self.target.value(&format!("SELECT to_regclass({quoted}) IS NULL"))? == "t" {
                continue;
            }
            for [value, is_called] in select(source, &format!("SELECT last_value, is_called FROM {name}"))? {
                self.target.run(&format!(
                    "SELECT setval({quoted}, {}::bigint, {})",
                    literal(&value),
                    is_called == "t"
                ))?;
            }
        }
        Ok(())
    }
}

fn checksum(db: &mut dyn Sql, copy: &str) -> Result<Checksum> {
    let (mut sum, mut row) = (Checksum::default(), Md5::new());
    db.copy_to(copy, &mut |data| {
        for part in data.split_inclusive(|it| *it == b'\n') {
            row.update(part);
            if part.ends_with(b"\n") {
                sum.row_count += 1;
                sum.hash = sum.hash.wrapping_add(u128::from_be_bytes(row.finalize_reset().into()));
            }
        }
    })?;
    Ok(sum)
}

impl std::fmt::Display for Checksum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} rows, hash {:032x}", self.row_count, self.hash)
    }
}
