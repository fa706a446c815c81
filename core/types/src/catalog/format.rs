//! Which forms the rows of a catalog may have (docs/internals/format.md).

use orrery_base::{Error, Result, SqlState};

/// A catalog moves to the newest format with its first change, and never back. In a cluster it moves only once every member
/// understands that format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum CatalogFormat {
    /// File formats 0 to 3: definitions are SQL texts.
    #[default]
    V3,
    /// Definitions are stored resolved, and rows may have further fields at their end.
    V4,
    /// File format 10: the `reg` types are stored, and no name says what kind of object has it.
    V10,
    /// File format 12: locales, the definitions of PostgreSQL 16 to 18, GiST and BRIN indexes, and further types.
    V12,
}

impl CatalogFormat {
    /// The format that this release writes when nothing holds it back.
    pub const NEWEST: CatalogFormat = CatalogFormat::V12;

    /// Errors: 55000 while an older member of the cluster could not read `what`.
    pub fn require_v4(self, what: &str) -> Result<()> {
        self.require(CatalogFormat::V4, what)
    }

    /// As [`CatalogFormat::require_v4`], for any format.
    pub fn require(self, needed: CatalogFormat, what: &str) -> Result<()> {
        if self >= needed {
            return Ok(());
        }
        let message = format!("{what} needs every node of the cluster to run this release");
        Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint("Finish the rolling upgrade, and start or remove the nodes that are down."))
    }
}
