//! The access methods that an index can have.

use super::Index;
use super::Table;
use crate::SqlType;
use crate::vector::VectorKind;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum IndexKind {
    #[default]
    BTree,
    /// Stored as a B-tree.
    Hash,
    Gin,
    Hnsw,
    IvfFlat,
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
            IndexKind::Hnsw => "hnsw",
            IndexKind::IvfFlat => "ivfflat",
            IndexKind::Exclusion { method, .. } => method,
        }
    }

    /// Whether its keys are those of [`crate::encode::entry_key`].
    pub fn is_ordered(&self) -> bool {
        matches!(self, IndexKind::BTree | IndexKind::Hash)
    }

    pub fn is_vector(&self) -> bool {
        matches!(self, IndexKind::Hnsw | IndexKind::IvfFlat)
    }

    pub fn is_exclusion(&self) -> bool {
        matches!(self, IndexKind::Exclusion { .. })
    }
}

/// The distance operators of vectors, each with its word in the names of operator classes.
pub const DISTANCES: [(&str, &str); 6] =
    [("<->", "l2"), ("<#>", "ip"), ("<=>", "cosine"), ("<+>", "l1"), ("<~>", "hamming"), ("<%>", "jaccard")];

impl Index {
    /// The operator class of a vector index whose key has this type, and its distance operator.
    pub fn vector_class(&self, ty: SqlType) -> Option<(&str, &'static str)> {
        let has_default =
            self.kind == IndexKind::IvfFlat && matches!(ty.vector(), Some((VectorKind::Full, _)));
        let class = self
            .declared
            .keys
            .first()
            .and_then(|it| it.class.as_deref())
            .or(has_default.then_some("vector_l2_ops"))?;
        Some((class, DISTANCES.iter().find(|it| class.split('_').nth(1) == Some(it.1))?.0))
    }
}

impl Table {
    /// The places of the vector indexes that may be read.
    pub fn vector_indexes(&self) -> impl Iterator<Item = usize> {
        self.readable_indexes().filter(|it| self.indexes[*it].kind.is_vector())
    }

    /// The places of the B-trees that may be read.
    pub fn ordered_indexes(&self) -> impl Iterator<Item = usize> {
        self.readable_indexes().filter(|it| self.indexes[*it].kind.is_ordered())
    }

    /// The places of the GIN indexes that may be read.
    pub fn searchable_indexes(&self) -> impl Iterator<Item = usize> {
        self.readable_indexes().filter(|it| self.indexes[*it].kind == IndexKind::Gin)
    }
}

/// Who has made an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IndexOrigin {
    #[default]
    User,
    /// Self-tuning, which may drop it again. Renaming it makes it the user's.
    Tuning,
}

impl IndexOrigin {
    /// The comment after `CREATE INDEX` that says [`IndexOrigin::Tuning`]. An export that has it still loads into PostgreSQL.
    pub const HINT: &str = "/*+ automatic */";
}
