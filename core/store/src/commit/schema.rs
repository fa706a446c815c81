//! Schema version checks at the sequencer. A commit is refused if a table that it wrote to was redefined
//! after its first write there. Table locks should prevent that; this check catches the case that they do
//! not.
//!
//! A schema version is the number of schema changes that have been sequenced.

use orrery_base::{Error, Result, SqlState, TreeId};
use std::collections::BTreeMap;

/// A transaction's record of schema changes.
#[derive(Default)]
pub struct SchemaChanges {
    /// The trees of the tables that the transaction redefines, each with its mark for savepoints.
    pub redefined: Vec<(TreeId, u32)>,
    /// The trees that it first wrote to under a newer version than its initial one, each with that version.
    pub later: BTreeMap<TreeId, u64>,
}

/// The schema versions under which a commit was written.
#[derive(Default)]
pub struct WrittenUnder {
    /// The version at the start of the transaction.
    pub version: u64,
    /// The exceptions to it, and the commit's own schema changes.
    pub changes: SchemaChanges,
}

/// The version in which each table was last redefined.
#[derive(Default)]
pub struct Definitions {
    version: u64,
    changed: BTreeMap<TreeId, u64>,
}

impl Definitions {
    /// Errors: 40001 if one of the written `trees` has been redefined since the write.
    #[inline]
    pub fn check(&self, under: &WrittenUnder, mut trees: impl Iterator<Item = TreeId>) -> Result<()> {
        if under.version == self.version {
            return Ok(());
        }
        assert!(under.version < self.version, "schema versions only increase");
        let is_stale = |tree: TreeId| {
            let written = under.changes.later.get(&tree).copied().unwrap_or(under.version);
            self.changed.get(&tree).is_some_and(|changed| *changed > written)
        };
        match trees.any(is_stale) {
            false => Ok(()),
            true => {
                let message =
                    "could not serialize access due to a concurrent change of the table's definition";
                Err(Error::new(SqlState::SERIALIZATION_FAILURE, message))
            }
        }
    }

    /// Records the tables that a commit redefines, and returns the resulting version.
    pub fn change(&mut self, under: &WrittenUnder) -> u64 {
        if !under.changes.redefined.is_empty() {
            self.version += 1;
            for &(tree, _) in &under.changes.redefined {
                self.changed.insert(tree, self.version);
            }
        }
        self.version
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_written_under_an_older_definition_is_refused() {
        let (one, two) = (TreeId(1000), TreeId(1001));
        let mut definitions = Definitions::default();
        let mut redefines = WrittenUnder::default();
        redefines.changes.redefined.push((one, 0));
        let writes = |later: &[(TreeId, u64)]| {
            let changes =
                SchemaChanges { later: later.iter().copied().collect(), ..SchemaChanges::default() };
            WrittenUnder { version: 0, changes }
        };
        assert!(definitions.check(&writes(&[]), [one].into_iter()).is_ok());
        assert_eq!(definitions.change(&redefines), 1);
        assert!(definitions.check(&writes(&[]), [two].into_iter()).is_ok());
        assert!(definitions.check(&writes(&[]), [two, one].into_iter()).is_err());
        assert!(definitions.check(&writes(&[(one, 1)]), [two, one].into_iter()).is_ok());
        assert_eq!(definitions.change(&writes(&[])), 1);
    }
}
