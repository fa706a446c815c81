//! The rows of `pg_locks` and of the `pg_stat_*` views about tables and indexes. A value that is not measured
//! is NULL, never 0.

use crate::statement::environment::StatementEnvironment;
use crate::statement::system_views::{TABLE_MODES, ViewRows, int, opt, text, timestamp};
use orrery_base::kv::{AdvisoryKey, Transaction};
use orrery_base::{TreeId, TxnId};
use orrery_sql::candidates::is_hidden;
use orrery_sql::system::oids;
use orrery_store::LockMode;
use orrery_types::catalog::{Table, is_temporary};
use orrery_types::datum::Datum;
use orrery_types::names;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The session id as a PostgreSQL process id.
pub(super) fn process(session: u64) -> Datum {
    i32::try_from(session).map_or(Datum::Null, Datum::Int4)
}

fn database_number() -> Datum {
    Datum::Int8(oids::DATABASE)
}

/// `pg_locks`. A row lock shows only its table, and only if a transaction waits for it.
pub(super) fn locks(environment: &StatementEnvironment, locks: &[super::OwnedLock]) -> ViewRows {
    // What PostgreSQL locks a row with, by the strength that is asked for.
    const ROW_MODES: [&str; 4] = ["AccessShareLock", "RowShareLock", "ExclusiveLock", "AccessExclusiveLock"];
    let numbers = if locks.is_empty() { BTreeMap::new() } else { relation_numbers(environment) };
    let relation = |tree: TreeId| numbers.get(&tree).map_or(Datum::Null, |it| Datum::Int8(*it));
    let row = |super::OwnedLock { info, session }: &super::OwnedLock| {
        let TxnId(owner) = info.owner;
        let session = session.map(|owner| owner.session);
        let (kind, table, key, mode) = match info.mode {
            LockMode::Table(table, mode) => {
                ("relation", relation(table), None, TABLE_MODES[usize::from(mode)])
            }
            LockMode::Row(_, mode) => {
                let table = info.row.as_ref().map_or(Datum::Null, |it| relation(it.0));
                ("tuple", table, None, ROW_MODES[usize::from(mode)])
            }
            LockMode::Advisory(key, mode) => {
                ("advisory", Datum::Null, Some(key), ["ShareLock", "ExclusiveLock"][usize::from(mode)])
            }
        };
        let half = |bits: i64| Datum::Int8(bits & 0xffff_ffff);
        let [class, object, part] = match key {
            None => [Datum::Null, Datum::Null, Datum::Null],
            Some(AdvisoryKey::One(key)) => [half(key >> 32), half(key), Datum::Int2(1)],
            Some(AdvisoryKey::Two(one, two)) => [half(one.into()), half(two.into()), Datum::Int2(2)],
        };
        let waits_since = info.since.filter(|_| !info.is_granted);
        vec![
            text(kind),
            database_number(),
            table,
            Datum::Null,
            Datum::Null,
            Datum::Null,
            Datum::Null,
            class,
            object,
            part,
            opt(session.map(|session| format!("{session}/{owner}"))),
            session.map_or(Datum::Null, process),
            text(mode),
            Datum::Bool(info.is_granted),
            Datum::Bool(false),
            waits_since.map_or(Datum::Null, timestamp),
        ]
    };
    locks.iter().map(row).collect()
}

fn relation_numbers(environment: &StatementEnvironment) -> BTreeMap<TreeId, i64> {
    let mut numbers = BTreeMap::new();
    for table in environment.catalog.tables.values() {
        for index in &table.indexes {
            numbers.insert(index.tree, oids::of(index.id()));
        }
        numbers.insert(table.tree, oids::of(table.id.0));
        numbers.insert(table.id, oids::of(table.id.0));
    }
    numbers
}

/// The tables that the session may know of.
pub(super) fn known_tables(environment: &StatementEnvironment) -> impl Iterator<Item = &Arc<Table>> {
    let own = environment.catalog.temporary.as_ref();
    let is_known = move |table: &&Arc<Table>| {
        !is_temporary(&table.name) || own.is_some_and(|prefix| table.name.starts_with(&**prefix))
    };
    environment.catalog.tables.values().filter(is_known)
}

/// `pg_stat_all_tables`
pub(crate) fn tables(environment: &StatementEnvironment) -> ViewRows {
    let row = |table: &Arc<Table>| {
        let mut row = vec![Datum::Null; 23];
        row[0] = Datum::Int8(oids::of(table.id.0));
        row[1] = text(environment.catalog.schema_name(&table.name));
        row[2] = text(names::last(&table.name));
        row[11] = int(environment.txn.estimated_row_count(table.tree));
        row[13] = int(environment.db.changed_rows.get(table.id));
        row
    };
    known_tables(environment).filter(|table| !table.is_partitioned()).map(row).collect()
}

/// `pg_stat_all_indexes`
pub(crate) fn indexes(environment: &StatementEnvironment) -> ViewRows {
    let of_table = |table: &Arc<Table>| {
        let catalog = &environment.catalog;
        let row = |number: i64, name: &str, scans: Datum| {
            vec![
                Datum::Int8(oids::of(table.id.0)),
                Datum::Int8(number),
                text(catalog.schema_name(&table.name)),
                text(names::last(&table.name)),
                text(names::last(name)),
                scans,
                Datum::Null,
                Datum::Null,
            ]
        };
        let key =
            table.primary_key_name.as_ref().map(|name| row(oids::primary_key(table), name, Datum::Null));
        let scans = |index| int(environment.db.tuning.scan_count(index));
        let others = table
            .indexes
            .iter()
            .filter(|it| !is_hidden(catalog, it))
            .map(|index| row(oids::of(index.id()), &index.name, scans(index)));
        key.into_iter().chain(others).collect::<ViewRows>()
    };
    known_tables(environment).filter(|table| !table.is_partitioned()).flat_map(of_table).collect()
}
