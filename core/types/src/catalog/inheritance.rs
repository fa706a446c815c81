//! Tables whose rows are those of several: inheritance, and partitions. What ties them is with the child.

use super::{Catalog, Table};
use crate::SqlType;
use crate::datum::Datum;
use crate::encode;
use orrery_base::Result;
use std::sync::Arc;

/// How a table belongs to others.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Inheritance {
    /// Ids of the tables whose rows include its own, in the order in which they were named. A partition has one.
    pub parents: Vec<u32>,
    /// Of a partition: which rows are its own.
    pub bound: Option<Bound>,
    /// PARTITION BY: the table has no rows of its own.
    pub partitioning: Option<Partitioning>,
    /// Ordinals of the columns that it has whatever its parents have.
    pub local_columns: Vec<usize>,
}

/// PARTITION BY
#[derive(Clone, Debug, PartialEq)]
pub struct Partitioning {
    /// How rows are told apart.
    pub strategy: Strategy,
    pub keys: Vec<PartitionKey>,
    pub hash: HashVersion,
}

/// The function that chooses a row's hash partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HashVersion {
    /// That of formats before 12. It is PostgreSQL's for integers, texts, times and UUIDs, and hashes the key's bytes otherwise.
    #[default]
    First,
    /// PostgreSQL's for every type.
    Postgres,
    /// PostgreSQL's, unless the rows of a partition that is attached show that they were placed by the first. That is the state of a table
    /// whose first partition was attached, as in an export, which does not name its hash.
    Presumed,
}

/// A part of a partition key.
#[derive(Clone, Debug, PartialEq)]
pub struct PartitionKey {
    /// Over the table's columns.
    pub expression: super::Definition,
    /// It is a column, not an expression.
    pub is_column: bool,
    pub ty: SqlType,
    /// What COLLATE names after the key.
    pub collation: Option<String>,
    /// The tag of the language that decides where a text belongs. The bounds are then sort keys.
    pub language: Option<String>,
    /// Texts that the language sorts alike are equal.
    pub is_nondeterministic: bool,
}

/// How rows are told apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    List,
    Range,
    Hash,
}

impl Strategy {
    /// The word for it.
    pub fn word(self) -> &'static str {
        match self {
            Strategy::List => "LIST",
            Strategy::Range => "RANGE",
            Strategy::Hash => "HASH",
        }
    }
}

/// FOR VALUES
#[derive(Clone, Debug, PartialEq)]
pub enum Bound {
    /// DEFAULT: what belongs to no other.
    Default,
    /// IN (…)
    List(Vec<Datum>),
    /// FROM (…), inclusive, TO (…), exclusive.
    Range(Vec<Edge>, Vec<Edge>),
    /// WITH (MODULUS m, REMAINDER r)
    Hash(u32, u32),
}

/// One value of an end of a range.
#[derive(Clone, Debug, PartialEq)]
pub enum Edge {
    /// MINVALUE
    Min,
    /// A value.
    Value(Datum),
    /// MAXVALUE
    Max,
}

/// What the key bytes of one value of a range begin with: MINVALUE, a value, MAXVALUE.
const EDGES: [u8; 3] = [0, 1, 2];

/// The bytes of a row's partition key, ordered as ranges are.
pub fn range_key(values: &[Datum], types: &[SqlType]) -> Result<Vec<u8>> {
    let mut key = Vec::new();
    for (value, &ty) in values.iter().zip(types) {
        key.push(EDGES[1]);
        encode::push_key(&mut key, value, ty, false)?;
    }
    Ok(key)
}

impl Partitioning {
    /// The types of the key.
    pub fn types(&self) -> Vec<SqlType> {
        self.keys.iter().map(|key| key.ty).collect()
    }

    /// The bytes of an end of a range. What follows MINVALUE or MAXVALUE says nothing.
    pub fn edge_key(&self, edges: &[Edge]) -> Result<Vec<u8>> {
        let mut key = Vec::new();
        for (edge, part) in edges.iter().zip(&self.keys) {
            match edge {
                Edge::Min => key.push(EDGES[0]),
                Edge::Max => key.push(EDGES[2]),
                Edge::Value(value) => {
                    key.push(EDGES[1]);
                    part.push_bound(&mut key, value)?;
                    continue;
                }
            }
            break;
        }
        Ok(key)
    }

    /// The bytes of a value of a list.
    pub fn list_key(&self, value: &Datum) -> Result<Vec<u8>> {
        let mut key = Vec::new();
        self.keys[0].push_bound(&mut key, value)?;
        Ok(key)
    }

    /// Where a partition comes among the others: by its smallest value, the default last.
    fn place(&self, bound: &Bound) -> Result<(bool, Vec<u8>)> {
        Ok(match bound {
            Bound::Default => (true, Vec::new()),
            Bound::List(values) => {
                let keys: Vec<Vec<u8>> =
                    values.iter().map(|value| self.list_key(value)).collect::<Result<_>>()?;
                (false, keys.into_iter().min().unwrap_or_default())
            }
            Bound::Range(from, _) => (false, self.edge_key(from)?),
            Bound::Hash(modulus, remainder) => {
                (false, [modulus.to_be_bytes(), remainder.to_be_bytes()].concat())
            }
        })
    }
}

impl Table {
    /// Whether it has partitions in place of rows.
    pub fn is_partitioned(&self) -> bool {
        self.inheritance.partitioning.is_some()
    }
}

impl Catalog {
    /// The tables that inherit from this one directly: partitions in the order of their bounds, others in that of their making.
    pub fn children(&self, table: &Table) -> Vec<&Arc<Table>> {
        if !self.has_children(table) {
            return Vec::new();
        }
        let is_child = |it: &&Arc<Table>| it.inheritance.parents.contains(&table.id.0);
        let mut children: Vec<&Arc<Table>> =
            self.users_of(table.id.0).filter_map(|id| self.table_by_id(id)).filter(is_child).collect();
        if let Some(partitioning) = &table.inheritance.partitioning {
            let place = |child: &&Arc<Table>| {
                let bound = child.inheritance.bound.as_ref();
                bound.and_then(|bound| partitioning.place(bound).ok())
            };
            let mut placed: Vec<_> = children.into_iter().map(|child| (place(&child), child)).collect();
            placed.sort_by(|a, b| a.0.cmp(&b.0));
            children = placed.into_iter().map(|it| it.1).collect();
        }
        children
    }

    /// Whether any table inherits from this one.
    pub fn has_children(&self, table: &Table) -> bool {
        self.child_counts.get(&table.id.0).is_some_and(|count| *count > 0)
    }

    /// Whether `ancestor` is a parent of the table `id`, or a parent's ancestor.
    pub fn inherits_from(&self, id: u32, ancestor: u32) -> bool {
        let mut open = vec![id];
        let mut seen = std::collections::BTreeSet::new();
        while let Some(next) = open.pop() {
            let parents = self.table_by_id(next).into_iter().flat_map(|table| &table.inheritance.parents);
            open.extend(parents.copied().filter(|parent| seen.insert(*parent)));
        }
        seen.contains(&ancestor)
    }

    /// All tables that inherit from this one, each once, without itself: those of one table together under a partitioned one,
    /// generation by generation otherwise.
    pub fn descendants(&self, table: &Table) -> Vec<Arc<Table>> {
        let mut all: Vec<Arc<Table>> = Vec::new();
        if table.is_partitioned() {
            for child in self.children(table) {
                all.push(child.clone());
                all.extend(self.descendants(child));
            }
            return all;
        }
        let mut open: Vec<Arc<Table>> = self.children(table).into_iter().cloned().collect();
        let mut seen = std::collections::BTreeSet::new();
        let mut next = 0;
        while let Some(child) = open.get(next).cloned() {
            next += 1;
            if !seen.insert(child.id) {
                continue;
            }
            open.extend(self.children(&child).into_iter().cloned());
            all.push(child);
        }
        all
    }

    /// Whether all partitions have the index, too; `None`: the primary key. One that was made on a partitioned table alone waits for them.
    pub fn is_complete(&self, table: &Table, index: Option<&super::Index>) -> bool {
        let has_it = |part: &Arc<Table>| match index {
            Some(index) => part.index_like(table, index).is_some(),
            None => part.has_primary_key_of(table),
        };
        !table.is_partitioned() || self.descendants(table).iter().all(has_it)
    }

    /// A table, and the partitioned tables that it is a part of, the nearest first.
    pub fn partition_line(&self, table: &Table) -> Vec<Arc<Table>> {
        let mut line: Vec<Arc<Table>> = self.table_by_id(table.id.0).cloned().into_iter().collect();
        while let Some(parent) = line.last().and_then(|it| self.partition_parent(it)).cloned() {
            line.push(parent);
        }
        line
    }

    /// The partitions of a table that have its rows.
    pub fn leaves(&self, table: &Table) -> Vec<Arc<Table>> {
        let mut all = if table.is_partitioned() { self.descendants(table) } else { Vec::new() };
        all.retain(|part| !part.is_partitioned());
        all
    }

    /// The partitioned table that a partition belongs to.
    pub fn partition_parent(&self, table: &Table) -> Option<&Arc<Table>> {
        table.inheritance.bound.as_ref()?;
        self.table_by_id(*table.inheritance.parents.first()?)
    }
}

/// In a sort key it stands between the weights and the text.
pub const SORT_KEY_SEPARATOR: char = '\u{1}';

impl PartitionKey {
    /// A key whose texts, if it has any, compare by bytes.
    pub fn new(expression: super::Definition, is_column: bool, ty: SqlType) -> PartitionKey {
        PartitionKey {
            expression,
            is_column,
            ty,
            collation: None,
            language: None,
            is_nondeterministic: false,
        }
    }

    /// Appends a value of a bound in the form in which rows are compared with it.
    fn push_bound(&self, out: &mut Vec<u8>, value: &Datum) -> Result<()> {
        match value {
            Datum::Text(key) if self.is_nondeterministic => encode::push_key(
                out,
                &Datum::Text(key.split(SORT_KEY_SEPARATOR).next().unwrap_or_default().into()),
                SqlType::Text,
                false,
            ),
            Datum::Text(_) if self.language.is_some() => encode::push_key(out, value, SqlType::Text, false),
            _ => encode::push_key(out, value, self.ty, false),
        }
    }

    /// Its column's name, if it is a column.
    pub fn column(&self) -> Option<String> {
        match self.expression.uses().next() {
            Some(super::Use::OwnColumn(name)) if self.is_column => Some(name),
            _ => None,
        }
    }
}

impl Table {
    /// What a column is, for one that is compared with that of another table: its name, or what it holds the values of.
    fn column_sign(&self, ordinal: usize) -> (&str, bool) {
        let column = &self.columns[ordinal];
        let expression = column.generated.as_ref().filter(|_| column.hidden);
        (expression.map_or(&column.name, |it| it.code()), column.hidden)
    }

    /// The place of the index that is to a partition what `index` of `parent` is to that.
    pub fn index_like(&self, parent: &Table, index: &super::Index) -> Option<usize> {
        self.indexes.iter().position(|own| {
            let is_same = |(a, b): (&super::IndexColumn, &super::IndexColumn)| {
                self.column_sign(a.ordinal) == parent.column_sign(b.ordinal)
                    && (a.descending, a.other_nulls) == (b.descending, b.other_nulls)
            };
            own.unique == index.unique
                && (own.kind.is_ordered() && index.kind.is_ordered()
                    || own.kind == index.kind && own.declared.keys == index.declared.keys)
                && (!own.is_automatic() || index.is_automatic())
                && (own.is_constraint || !index.is_constraint)
                && own.nulls_equal == index.nulls_equal
                && own.columns.len() == index.columns.len()
                && own.columns.iter().zip(&index.columns).all(is_same)
        })
    }

    /// Whether its rows are told apart by the same columns as those of another table.
    pub fn has_primary_key_of(&self, other: &Table) -> bool {
        self.primary_key_name.is_some()
            && self.columns_like(other, &other.primary_key).is_some_and(|key| key == self.primary_key)
    }

    /// The ordinals here of columns of another table. `None`: one is missing.
    pub fn columns_like(&self, other: &Table, ordinals: &[usize]) -> Option<Vec<usize>> {
        ordinals.iter().map(|&ordinal| self.column(&other.columns[ordinal].name)).collect()
    }
}
