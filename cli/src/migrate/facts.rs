//! What a migration remembers beside its progress, in the target's table `orrery_migrate.facts`.

use super::sql::{Sql, literal};
use orrerydb::Result;
use std::collections::BTreeSet;

pub const CREATE: &str = "CREATE TABLE orrery_migrate.facts (kind int, value text)";

/// Each kind has a set of texts. The numbers are stored.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fact {
    /// The migration began in a release that recorded no facts, postponed no checks, and did not take the database's owner over.
    EarlierRelease = 0,
    SchemaPattern = 1,
    ExcludedSchemaPattern = 2,
    TablePattern = 3,
    ExcludedTablePattern = 4,
    /// The OID of a relation that the role could not read or publish at the beginning.
    InaccessibleRelation = 5,
    /// A finding of the check that `--skip-unsupported` has let pass.
    AcceptedLoss = 6,
    /// A role that the source database used at the beginning.
    Role = 7,
    /// A stored setting as the source had it at the beginning.
    Setting = 8,
    /// A partition that has been dropped from the target, perhaps to come back as a table of its own.
    FormerPartition = 9,
    /// A rehearsal that compared all rows has passed.
    Rehearsed = 10,
}

impl Fact {
    pub fn read(self, target: &mut dyn Sql) -> Result<BTreeSet<String>> {
        let query = format!("SELECT value FROM orrery_migrate.facts WHERE kind = {}", self as u8);
        target.values(&query).map(BTreeSet::from_iter)
    }

    pub fn holds(self, target: &mut dyn Sql) -> Result<bool> {
        Ok(!self.read(target)?.is_empty())
    }

    pub fn record(self, target: &mut dyn Sql, value: &str) -> Result<()> {
        target.run(&format!("INSERT INTO orrery_migrate.facts VALUES ({}, {})", self as u8, literal(value)))
    }
}

/// Adds the table to the state of an earlier release.
pub fn upgrade(target: &mut dyn Sql) -> Result<()> {
    if target.has_relation("orrery_migrate.facts")? {
        return Ok(());
    }
    target.run(&format!("BEGIN; {CREATE}"))?;
    Fact::EarlierRelease.record(target, "")?;
    target.run("COMMIT")
}
