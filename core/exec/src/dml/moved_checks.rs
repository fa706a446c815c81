//! Deferred checks in the form in which they go with a transaction to another node. They name their constraints,
//! and are looked up in that node's catalog when their time comes.

use super::foreign::{Event, related};
use orrery_base::codec::Bytes;
use orrery_base::{Error, Result, stored};
use orrery_plan::{Referrer, Related, Relations};
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::value_bytes::{read_datum, write_datum};
use std::sync::Arc;

/// A check of a constraint that is initially deferred, between tables that have no partitions.
#[derive(Clone, Debug, PartialEq)]
pub struct MovedCheck {
    kind: Kind,
    /// The table that has the constraint.
    pub(super) table: u32,
    /// The table that it refers to, or its own.
    pub(super) target: u32,
    pub(super) name: String,
    values: Bytes,
}

stored!(MovedCheck { kind, table, target, name, values });

/// See [`Event`].
#[derive(Clone, Debug, PartialEq)]
enum Kind {
    Refers {},
    Left {},
    Repeats {},
}

stored!(enum Kind { 1 = Refers {}, 2 = Left {}, 3 = Repeats {} });

impl MovedCheck {
    pub(super) fn is_of_index(&self) -> bool {
        self.kind == Kind::Repeats {}
    }

    pub(super) fn of(event: &Event, relations: &Relations) -> Result<MovedCheck> {
        let (kind, datums) = match event {
            Event::Refers { values, chunk: None, .. } => (Kind::Refers {}, values),
            Event::Left { old, .. } => (Kind::Left {}, old),
            Event::Repeats { values, .. } => (Kind::Repeats {}, values),
            Event::Refers { .. } | Event::Trigger(_) => {
                return Err(Error::internal("this check cannot be moved"));
            }
        };
        let constraint = event.constraint(relations)?;
        let mut values = Vec::new();
        datums.iter().for_each(|datum| write_datum(&mut values, datum));
        Ok(MovedCheck {
            kind,
            table: constraint.table,
            target: constraint.target,
            name: constraint.name.to_owned(),
            values: Bytes::from(&values[..]),
        })
    }

    /// Returns `None` if the transaction has dropped the constraint since.
    pub(super) fn resolve(&self, catalog: &Catalog) -> Result<Option<(Relations, Event)>> {
        let (Some(table), Some(target)) = (catalog.table_by_id(self.table), catalog.table_by_id(self.target))
        else {
            return Ok(None);
        };
        let mut relations = Relations::default();
        relations.tables.extend([(self.table, alone(table)), (self.target, alone(target))]);
        if let Kind::Repeats {} = self.kind {
            let Some(index) = table.indexes.iter().position(|index| index.name == self.name) else {
                return Ok(None);
            };
            let values =
                self.values_of(table, table.indexes[index].columns.iter().map(|column| column.ordinal))?;
            return Ok(Some((relations, Event::Repeats { table: self.table, index, values })));
        }
        let Some(key) = table.foreign_keys.iter().position(|key| key.name == self.name) else {
            return Ok(None);
        };
        let foreign = &table.foreign_keys[key];
        let event = if let Kind::Refers {} = self.kind {
            let values = self.values_of(table, foreign.columns.iter().copied())?;
            Event::Refers { table: self.table, key, values, chunk: None }
        } else {
            let referrers = vec![Referrer { table: self.table, key: foreign.clone() }];
            let parent = Related { referrers, ..related(&relations, self.target)?.clone() };
            relations.tables.insert(self.target, parent);
            let old = self.values_of(target, foreign.target_columns.iter().copied())?;
            Event::Left { table: self.target, referrer: 0, old, new: None }
        };
        Ok(Some((relations, event)))
    }

    fn values_of(&self, table: &Table, ordinals: impl Iterator<Item = usize>) -> Result<Vec<Datum>> {
        let mut rest = &self.values[..];
        let values: Option<Vec<Datum>> =
            ordinals.map(|ordinal| read_datum(&mut rest, table.columns[ordinal].ty)).collect();
        values
            .filter(|_| rest.is_empty())
            .ok_or_else(|| Error::internal("a moved check does not fit its constraint"))
    }
}

/// A table that a check only reads.
fn alone(table: &Arc<Table>) -> Related {
    Related {
        table: table.clone(),
        parts: Vec::new(),
        referrers: Vec::new(),
        is_changed: false,
        generated: Vec::new(),
        checks: Vec::new(),
        defaults: Vec::new(),
        root: None,
    }
}
