//! The records of the change log (docs/internals/format.md), and the table definitions that they refer to.

use crate::catalog::options::Parameter;
use crate::catalog::publications::Route;
use crate::catalog::{Catalog, Table, codec, is_temporary};
use crate::codec::{RowLayout, RowView};
use crate::datum::Datum;
use crate::encode::{self, OldRows};
use orrery_base::codec::Stored;
use orrery_base::kv::Transaction;
use orrery_base::{Error, Result, TreeId, stored};
use std::sync::Arc;

/// The order of the variants is part of the file format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    Insert,
    Update,
    Delete,
    /// A partitioned table and each of its partitions have their own.
    Truncate,
    /// The table's changes are logged from here on. Earlier ones may be missing.
    Start,
    /// Rows changed without records: the table was rewritten, or it gained or lost a partition.
    Reset,
    /// A hypertable lost chunks.
    DropChunk,
    /// A change of a row that was erased. Its old row, if any, is deleted and has only its key columns. Its new row, if any, is inserted.
    Erased,
}

stored!(
    enum ChangeKind {
        Insert,
        Update,
        Delete,
        Truncate,
        Start,
        Reset,
        DropChunk,
        Erased,
    }
);

/// Fills the space between records that an erasure has freed.
pub const PADDING: u8 = 0xff;

/// Names a [`Relation`]: the table's tree and schema version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RelationId(pub TreeId, pub u32);

impl RelationId {
    pub fn of(table: &Table) -> RelationId {
        RelationId(table.tree, table.schema_version)
    }

    pub fn to_key(self) -> [u8; 8] {
        (u64::from(self.0.0) << 32 | u64::from(self.1)).to_be_bytes()
    }
}

/// One change. Rows are as the table stores them, and empty if there is none.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Record<'a> {
    pub kind: ChangeKind,
    pub relation: RelationId,
    /// The row's key, in a table without a primary key.
    pub row_id: &'a [u8],
    pub old: &'a [u8],
    pub new: &'a [u8],
}

impl<'a> Record<'a> {
    pub fn of_table(kind: ChangeKind, table: &Table) -> Self {
        Record { kind, relation: RelationId::of(table), row_id: &[], old: &[], new: &[] }
    }

    pub fn of_row(table: &Table, key: &'a [u8], old: &'a [u8], new: &'a [u8]) -> Self {
        let kind = match (old, new) {
            ([], _) => ChangeKind::Insert,
            (_, []) => ChangeKind::Delete,
            _ => ChangeKind::Update,
        };
        Record {
            row_id: if table.primary_key.is_empty() { key } else { &[] },
            old,
            new,
            ..Record::of_table(kind, table)
        }
    }

    /// Errors: those of a write.
    pub fn log(&self, txn: &dyn Transaction) -> Result<()> {
        txn.log_change(&mut |out| self.put(out))
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        out.reserve(32 + self.old.len() + self.new.len());
        (self.kind, (self.relation.0.0, self.relation.1)).put(out);
        for bytes in [self.row_id, self.old, self.new] {
            bytes.len().put(out);
            out.extend_from_slice(bytes);
        }
    }

    /// Takes the next record off `input`. Errors: XX001.
    pub fn take(input: &mut &'a [u8]) -> Result<Option<Self>> {
        *input = &input[input.iter().take_while(|it| **it == PADDING).count()..];
        if input.is_empty() {
            return Ok(None);
        }
        let (kind, (tree, version)) = Stored::take(input).ok_or_else(damaged)?;
        let mut bytes = || usize::take(input).and_then(|len| input.split_off(..len)).ok_or_else(damaged);
        Ok(Some(Record {
            kind,
            relation: RelationId(TreeId(tree), version),
            row_id: bytes()?,
            old: bytes()?,
            new: bytes()?,
        }))
    }
}

/// A table as it was defined when a change was made. It outlives the table for as long as the log has such changes.
pub struct Relation {
    pub table: Arc<Table>,
    pub schema: String,
    /// The id of the table, then those of the partitioned tables above it.
    pub lineage: Vec<u32>,
    /// How it was published.
    pub routes: Vec<Route>,
    layout: RowLayout,
    old_rows: OldRows,
}

impl Relation {
    pub fn of(catalog: &Catalog, table: &Arc<Table>) -> Relation {
        let lineage = catalog.partition_line(table).iter().map(|it| it.id.0).collect();
        Relation::new(
            table.clone(),
            catalog.schema_name(&table.name).to_owned(),
            lineage,
            catalog.routes_of(table),
        )
    }

    fn new(table: Arc<Table>, schema: String, lineage: Vec<u32>, routes: Vec<Route>) -> Relation {
        Relation {
            layout: encode::layout(&table),
            old_rows: OldRows::of(&table),
            table,
            schema,
            lineage,
            routes,
        }
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        [
            self.schema.to_bytes(),
            self.lineage.to_bytes(),
            self.routes.to_bytes(),
            codec::encode_table(&self.table),
        ]
        .concat()
    }

    /// Errors: XX001.
    pub fn from_bytes(mut bytes: &[u8]) -> Result<Relation> {
        let (schema, (lineage, routes)): (_, (Vec<u32>, Vec<Route>)) =
            Stored::take(&mut bytes).ok_or_else(damaged)?;
        let table = codec::decode_table(bytes)?;
        if routes.iter().any(|it| {
            it.level >= lineage.len() || it.columns.iter().chain(&it.key).any(|it| *it >= table.columns.len())
        }) {
            return Err(damaged());
        }
        Ok(Relation::new(Arc::new(table), schema, lineage, routes))
    }

    /// A value for each column, hidden ones too; `None` for no bytes. Errors: XX001.
    pub fn decode(&self, row: &[u8]) -> Result<Option<Vec<Datum>>> {
        (!row.is_empty()).then(|| self.old_rows.decode(&self.layout, row)).transpose()
    }

    /// Decodes some columns of a later definition with the same types, to which columns may have been added. Errors: XX001.
    pub fn decode_columns(
        &self,
        row: &[u8],
        table: &Table,
        ordinals: &[usize],
        into: &mut Vec<Datum>,
    ) -> Result<()> {
        let upgraded =
            (!self.layout.fits(row)).then(|| self.old_rows.upgrade(&self.layout, row)).transpose()?;
        let view = RowView::new(&self.layout, upgraded.as_deref().unwrap_or(row))?;
        into.clear();
        for &ordinal in ordinals {
            into.push(match self.table.columns.get(ordinal) {
                Some(column) if !column.hidden => encode::decode_column(&view, ordinal, column.ty)?,
                _ => table.columns[ordinal].missing.clone(),
            });
        }
        Ok(())
    }

    /// The row with NULL outside of [`Table::identity_key`]. It is no longer than before. Errors: XX001.
    pub fn key_only(&self, row: &[u8]) -> Result<Vec<u8>> {
        let (Some(mut values), [_, _, low, high, ..]) = (self.decode(row)?, row) else {
            return Ok(Vec::new());
        };
        let (mut table, key, mut bytes) = ((*self.table).clone(), self.table.identity_key(), Vec::new());
        // It may lack the columns that were added since it was written.
        table.columns.truncate(u16::from_le_bytes([*low, *high]).into());
        values.truncate(table.columns.len());
        values.iter_mut().enumerate().filter(|it| !key.contains(&it.0)).for_each(|it| *it.1 = Datum::Null);
        encode::row(&encode::layout(&table), &encode::types(&table), &values, &mut bytes).map(|()| bytes)
    }

    /// Makes a decoded row one of a later definition with the same types, to which columns may have been added.
    pub fn upgrade(&self, mut row: Vec<Datum>, table: &Table) -> Vec<Datum> {
        row.resize(table.columns.len(), Datum::Null);
        for (ordinal, column) in table.columns.iter().enumerate() {
            if column.hidden || self.table.columns.get(ordinal).is_none_or(|it| it.hidden) {
                row[ordinal] = column.missing.clone();
            }
        }
        row
    }
}

impl Table {
    /// Whether it has the rows of an incrementally maintained view.
    pub fn is_maintained(&self) -> bool {
        self.is_continuous() || self.declared.options.is_on(Parameter::Incremental)
    }

    /// Whether that view is a continuous aggregate, which keeps the buckets of dropped chunks.
    pub fn is_continuous(&self) -> bool {
        self.declared.options.is_on(Parameter::Continuous)
    }

    /// The tree with the groups of a maintained view. It has the number of the sequence of row ids, which no other tree has.
    pub fn group_tree(&self) -> Option<TreeId> {
        self.row_id_sequence.filter(|_| self.is_maintained()).map(TreeId)
    }

    /// The key of a maintained view's progress among the change log's readers.
    pub fn reader_key(&self) -> Vec<u8> {
        [b"v", &self.id.0.to_be_bytes()[..], &[0]].concat()
    }

    /// The columns by which subscribers find a row that was erased.
    pub fn identity_key(&self) -> Vec<usize> {
        let of_index = self.identity_index().into_iter().flat_map(|_| self.replica_identity().1);
        self.primary_key.iter().copied().chain(of_index.filter(|it| !self.primary_key.contains(it))).collect()
    }
}

impl Catalog {
    /// Whether a change stream, a publication or a maintained view reads the changes of a table, or of one that it is a partition of.
    pub fn needs_changes_of(&self, table: &Table) -> bool {
        let is_read = |table: &Arc<Table>| {
            table.declared.options.has(Parameter::Changes)
                || self.maintained_views_on(table.id.0).next().is_some()
        };
        !is_temporary(&table.name) && self.partition_line(table).iter().any(is_read)
            || self.is_published(table)
    }

    pub fn maintained_views(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.materialized.keys().filter_map(|id| self.table_by_id(*id)).filter(|it| it.is_maintained())
    }

    /// Those whose query names the table.
    pub fn maintained_views_on(&self, table: u32) -> impl Iterator<Item = &Arc<Table>> {
        self.maintained_views()
            .filter(move |it| self.materialized.get(&it.id.0).is_some_and(|it| it.depends.contains(&table)))
    }
}

fn damaged() -> Error {
    Error::corrupt("a record of the change log is damaged")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes_of_a_record() {
        let table = Table { tree: TreeId(1000), schema_version: 2, ..Table::default() };
        let (record, mut bytes) = (Record::of_row(&table, b"k", b"o", b"nn"), vec![PADDING]);
        record.put(&mut bytes);
        assert_eq!(bytes, [0xff, 1, 0xe8, 7, 2, 1, b'k', 1, b'o', 2, b'n', b'n']);
        assert_eq!(Record::take(&mut &bytes[..]).unwrap(), Some(record));
        assert!(Record::take(&mut &bytes[..11]).is_err());
    }
}
