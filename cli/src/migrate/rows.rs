//! Compares a table's rows on both sides, by their count and a hash.

use super::client::Client;
use super::sql::Sql;
use md5::{Digest, Md5};
use orrerydb::{Error, Result};

/// Of a table's rows as text, in any order.
#[derive(Default, PartialEq, Eq)]
pub struct Checksum {
    row_count: u64,
    hash: u128,
}

pub enum Comparison {
    Equal(Checksum),
    Different(String),
}

pub fn compare(source: &mut Client, target: &mut dyn Sql, oid: u32, name: &str) -> Result<Comparison> {
    // With the generated columns, and in the source's order, which a dump does not keep for inherited ones.
    let columns = source.values(&format!("SELECT quote_ident(attname) FROM pg_attribute WHERE attrelid = {oid} AND attnum > 0 AND NOT attisdropped ORDER BY attnum"))?;
    let copy = format!("COPY (SELECT {} FROM ONLY {name}) TO STDOUT", columns.join(", "));
    // The text of a `regclass` depends on the search path.
    target.run("BEGIN; SET LOCAL search_path = ''")?;
    let (ours, theirs) = std::thread::scope(|scope| {
        let theirs = scope.spawn(|| checksum(source, &copy));
        (checksum(target, &copy), theirs.join())
    });
    let ours = ours?;
    let theirs = theirs.map_err(|_| Error::internal("hashing the source's rows failed"))??;
    target.run("COMMIT")?;
    Ok(match ours == theirs {
        true => Comparison::Equal(ours),
        false => Comparison::Different(format!("{name}: the source has {theirs}; the target has {ours}")),
    })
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
