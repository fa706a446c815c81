//! The kinds of relation that have rows of their own, and what can be done with each.

use super::{Catalog, Table, is_temporary};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableKind {
    /// Also a partition that has no partitions itself.
    Ordinary,
    Unlogged,
    Temporary,
    Partitioned,
    Hypertable,
    Chunk,
    /// Also one that is maintained incrementally.
    MaterializedView,
}

/// What only some kinds support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableOperation {
    /// INSERT, UPDATE, DELETE, MERGE, COPY FROM and TRUNCATE.
    Write,
    Shard,
    /// Reading its changes as a stream.
    Stream,
    /// Listing it in a publication.
    Publish,
    BecomeHypertable,
}

impl TableKind {
    pub fn supports(self, operation: TableOperation) -> bool {
        use TableKind::*;
        use TableOperation::*;
        match (self, operation) {
            (Ordinary, Write | Shard | Stream | Publish | BecomeHypertable)
            | (Unlogged, Write | Shard | Stream | BecomeHypertable)
            | (Temporary, Write)
            | (Partitioned | Hypertable, Write | Stream | Publish)
            | (Chunk, Write | Stream) => true,
            (Unlogged, Publish)
            | (Temporary, Shard | Stream | Publish | BecomeHypertable)
            | (Partitioned | Hypertable, Shard | BecomeHypertable)
            | (Chunk, Shard | Publish | BecomeHypertable)
            | (MaterializedView, Write | Shard | Stream | Publish | BecomeHypertable) => false,
        }
    }

    /// For messages, with its article.
    pub fn description(self) -> &'static str {
        match self {
            TableKind::Ordinary => "a table",
            TableKind::Unlogged => "an unlogged table",
            TableKind::Temporary => "a temporary table",
            TableKind::Partitioned => "a partitioned table as a whole",
            TableKind::Hypertable => "a hypertable",
            TableKind::Chunk => "a hypertable's chunk",
            TableKind::MaterializedView => "a materialized view",
        }
    }
}

impl Catalog {
    pub fn kind_of(&self, table: &Table) -> TableKind {
        match table {
            _ if self.materialized.contains_key(&table.id.0) => TableKind::MaterializedView,
            _ if is_temporary(&table.name) => TableKind::Temporary,
            _ if table.is_hypertable() => TableKind::Hypertable,
            _ if table.is_partitioned() => TableKind::Partitioned,
            _ if self.hypertable_of(table).is_some() => TableKind::Chunk,
            _ if table.declared.is_unlogged => TableKind::Unlogged,
            _ => TableKind::Ordinary,
        }
    }

    pub fn supports(&self, table: &Table, operation: TableOperation) -> bool {
        self.kind_of(table).supports(operation)
    }
}
