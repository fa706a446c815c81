//! The access methods that an index can have.

use super::Index;
use super::Table;
use super::options::Parameter;
use crate::SqlType;
use crate::vector::VectorKind;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum IndexKind {
    #[default]
    BTree,
    /// Stored as a B-tree.
    Hash,
    Gin,
    /// Stored like GIN, with operator classes of its own.
    Gist,
    /// Stored like GiST.
    SpGist,
    Brin,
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
            IndexKind::Gist => "gist",
            IndexKind::SpGist => "spgist",
            IndexKind::Brin => "brin",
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

    /// Whether it is GiST, SP-GiST or BRIN, of which catalogs before format 12 have only placeholders.
    pub fn is_gist_or_brin(&self) -> bool {
        matches!(self, IndexKind::Gist | IndexKind::SpGist | IndexKind::Brin)
    }

    /// Whether writers only add pending entries, which VACUUM and housekeeping merge.
    pub fn has_pending_list(&self) -> bool {
        *self == IndexKind::Gin || self.is_gist_or_brin()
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

    /// Whether a release that knows no catalog format 12 could not maintain it.
    pub fn has_format_12_entries(&self) -> bool {
        self.kind.is_gist_or_brin()
            || self.declared.keys.iter().any(|key| key.class.as_deref() == Some("gin__int_ops"))
    }

    /// The rows of a full zone of a BRIN index.
    pub fn zone_row_count(&self) -> usize {
        const DEFAULT_PAGE_COUNT: usize = 128;
        const PAGE_ROW_COUNT: usize = 64;
        self.declared.options.number::<usize>(Parameter::PagesPerRange).unwrap_or(DEFAULT_PAGE_COUNT)
            * PAGE_ROW_COUNT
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

    /// The places of the indexes that answer predicates without giving an order, and may be read.
    pub fn searchable_indexes(&self) -> impl Iterator<Item = usize> {
        self.readable_indexes().filter(|&place| {
            let kind = &self.indexes[place].kind;
            kind.has_pending_list() || kind.is_exclusion()
        })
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
