//! The access methods that an index can have.

use super::Table;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum IndexKind {
    #[default]
    BTree,
    /// Stored as a B-tree.
    Hash,
    Gin,
    /// That of an exclusion constraint: the method that it names, and an operator for each key.
    Exclusion {
        method: String,
        operators: Vec<String>,
    },
}

impl IndexKind {
    /// What follows USING.
    pub fn name(&self) -> &str {
        match self {
            IndexKind::BTree => "btree",
            IndexKind::Hash => "hash",
            IndexKind::Gin => "gin",
            IndexKind::Exclusion { method, .. } => method,
        }
    }

    /// Whether its keys are those of [`crate::encode::entry_key`].
    pub fn is_ordered(&self) -> bool {
        matches!(self, IndexKind::BTree | IndexKind::Hash)
    }

    pub fn is_exclusion(&self) -> bool {
        matches!(self, IndexKind::Exclusion { .. })
    }
}

impl Table {
    /// The places of the B-trees that may be read.
    pub fn ordered_indexes(&self) -> impl Iterator<Item = usize> {
        self.readable_indexes().filter(|it| self.indexes[*it].kind.is_ordered())
    }

    /// The places of the GIN indexes that may be read.
    pub fn searchable_indexes(&self) -> impl Iterator<Item = usize> {
        self.readable_indexes().filter(|it| self.indexes[*it].kind == IndexKind::Gin)
    }
}
