//! The rows of the system views (`orrery.*`, `pg_stat_*`, `pg_settings` and others), computed when a
//! statement scans one. They show the current state, not the statement's snapshot.

mod activity;
pub(crate) mod audit;
mod cluster;
mod jobs;
mod layouts;
mod process;
mod protection;
mod replication;
mod result_cache;
mod session;
pub(crate) mod sessions;
mod settings;
mod shard_routes;
mod shards;
mod statements;
mod tenants;
mod tiers;
mod vectors;

use crate::state::activity::LockOwner;
use crate::state::database::DatabaseState;
use crate::state::statement_log;
use crate::statement::environment::StatementEnvironment;
use orrery_base::kv::AdvisoryKey;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, TreeId, TxnId};
use orrery_exec::SequenceSource as _;
use orrery_plan::TuningView;
use orrery_sql::system::{SystemViewKind, oids};
use orrery_store::sharded::RemoteLock;
use orrery_store::{CheckpointRecord, CheckpointReport, LockInfo, LockMode, MemoryBudget, TreeShape};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::access::{DATABASE, ObjectKind, Privileges, RoleId};
use orrery_types::catalog::is_temporary;
use orrery_types::civil::{Zone, zone_names};
use orrery_types::datum::{Datum, Interval};
use orrery_types::{SqlType, names};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) type ViewRows = Vec<Vec<Datum>>;

pub(crate) fn text(text: impl AsRef<str>) -> Datum {
    Datum::Text(Arc::from(text.as_ref()))
}

pub(crate) fn opt(value: Option<impl AsRef<str>>) -> Datum {
    value.map_or(Datum::Null, text)
}

pub(crate) fn int(value: u64) -> Datum {
    Datum::Int8(i64::try_from(value).unwrap_or(i64::MAX))
}

pub(crate) fn timestamp(micros: Micros) -> Datum {
    Datum::Timestamptz(i64::try_from(micros).unwrap_or(i64::MAX))
}

/// Replaces a text that the user may not read.
pub(crate) const HIDDEN: &str = "<insufficient privilege>";

/// Whether the current user may read the statements of all roles.
pub(crate) fn sees_all_sessions(environment: &StatementEnvironment) -> bool {
    environment.catalog.access.inherits(environment.catalog.viewer.current, RoleId::READ_ALL_STATS)
}

pub(crate) fn milliseconds(micros: u64) -> Datum {
    Datum::Float8(micros as f64 / 1000.0)
}

/// Returns one chunk of a system view's rows, or `None` after the last. Errors: 0A000 with AS OF SYSTEM TIME.
pub(crate) async fn rows(
    environment: &StatementEnvironment,
    cx: &Cx,
    what: SystemViewKind,
    wanted: &[usize],
    part: u64,
) -> Result<Option<ViewRows>> {
    if environment.is_time_travel {
        return Err(Error::unsupported("a relation of the running database AS OF SYSTEM TIME"));
    }
    match what {
        SystemViewKind::TreeStatistics => return tree(environment, cx, wanted, part).await,
        SystemViewKind::Audit | SystemViewKind::AuditChain | SystemViewKind::AuditPolicy => {
            return Box::pin(audit::rows(environment, cx, what, part)).await;
        }
        SystemViewKind::Tiers => return Ok((part == 0).then(|| tiers::rows(environment))),
        SystemViewKind::Layouts => return Ok((part == 0).then(|| layouts::rows(environment))),
        SystemViewKind::MaintainedViews if part > 0 => return Ok(None),
        SystemViewKind::MaintainedViews => {
            return Box::pin(super::maintained::status(environment, cx)).await.map(Some);
        }
        SystemViewKind::Usage => return tenants::usage(environment, part),
        SystemViewKind::Locks | SystemViewKind::HeldLocks => {
            let show = if matches!(what, SystemViewKind::Locks) { lock_rows } else { activity::locks };
            return Ok(Box::pin(owned_locks(environment, cx, part))
                .await?
                .map(|locks| show(environment, &locks)));
        }
        SystemViewKind::Sequences | SystemViewKind::SequencePositions if part == 0 => {
            return sequence_rows(environment, cx, what).await.map(Some);
        }
        _ if part > 0 => return Ok(None),
        // An empty list would read as good news.
        SystemViewKind::Tuning(TuningView::Alerts) if !sees_all_sessions(environment) => {
            return Err(Error::denied("permission denied: this needs the role pg_read_all_stats"));
        }
        SystemViewKind::Tuning(view)
            if !matches!(view, TuningView::Tuning) && !sees_all_sessions(environment) =>
        {
            return Ok(Some(Vec::new()));
        }
        SystemViewKind::Tuning(TuningView::SchemaAdvice) => {
            let StatementEnvironment { db, catalog, txn, .. } = environment;
            return db.tuning.schema_advice(db, cx, catalog, &**txn).await.map(Some);
        }
        SystemViewKind::Tuning(TuningView::ShardAdvice) => {
            let StatementEnvironment { db, catalog, txn, .. } = environment;
            return db.tuning.shard_advice(cx, catalog, &**txn).await.map(Some);
        }
        SystemViewKind::Tuning(view) => {
            let db = &environment.db;
            return db.tuning.view_rows(db, cx, view, environment.settings.tuning).await.map(Some);
        }
        _ => {}
    }
    Ok(Some(match what {
        SystemViewKind::Activity => sessions::rows(environment),
        SystemViewKind::ClusterActivity => Box::pin(sessions::cluster_rows(environment, cx)).await?,
        SystemViewKind::TableActivity => activity::tables(environment),
        SystemViewKind::IndexActivity => activity::indexes(environment),
        SystemViewKind::DatabaseActivity => sessions::databases(environment),
        SystemViewKind::IndexBuilds => vectors::builds(environment),
        SystemViewKind::VectorIndexes => Box::pin(vectors::indexes(environment, cx)).await?,
        SystemViewKind::Jobs => jobs::rows(environment),
        SystemViewKind::ApiKeys => Box::pin(tenants::api_keys(environment, cx)).await?,
        SystemViewKind::Quotas => tenants::quotas(environment),
        SystemViewKind::Erasures => Box::pin(protection::erasures(environment, cx)).await?,
        SystemViewKind::EncryptionKeys => protection::keys(environment),
        SystemViewKind::Blockers => Box::pin(process::blockers(environment, cx)).await?,
        SystemViewKind::DatabaseSizes => database_sizes(environment),
        SystemViewKind::Process => Box::pin(process::rows(environment, cx)).await?,
        SystemViewKind::Slots => Box::pin(replication::slots(environment, cx)).await?,
        SystemViewKind::Shards => Box::pin(shards::rows(environment, cx)).await?,
        SystemViewKind::ShardDecisions => Box::pin(shards::decisions(environment, cx)).await?,
        SystemViewKind::ShardRoutes => Box::pin(shard_routes::rows(environment, cx)).await?,
        SystemViewKind::Senders => replication::senders(environment),
        SystemViewKind::Decoded => replication::decoded(environment)?,
        SystemViewKind::Channels => session::channels(environment),
        SystemViewKind::Cursors => session::cursors(environment),
        SystemViewKind::Encryption => sessions::encryption(environment),
        SystemViewKind::PreparedStatements => session::prepared_statements(environment),
        SystemViewKind::PreparedTransactions => sessions::prepared_transactions(&environment.db),
        SystemViewKind::Cluster => cluster::rows(&environment.db),
        SystemViewKind::Checkpoints => checkpoints(environment),
        SystemViewKind::CurrentSettings => settings::shown_settings(environment)?,
        SystemViewKind::Memory => budgets(environment).iter().map(budget_row).collect(),
        SystemViewKind::RelationSizes => sizes(environment),
        SystemViewKind::ResultCache => result_cache::rows(environment, cx.now()),
        SystemViewKind::Statements => statements::rows(environment),
        SystemViewKind::TimeZones => zones(cx.now()),
        _ => settings::setting_rows(environment),
    }))
}

/// The rows of `pg_timezone_names`.
fn zones(now: Micros) -> ViewRows {
    const HALF_A_YEAR: i64 = 183 * 24 * 3_600 * 1_000_000;
    let now = i64::try_from(now).unwrap_or(i64::MAX / 2);
    let row = |name: &str| {
        let zone = Zone::named(name)?;
        let offset = zone.offset_at(now);
        // Clocks are put forward in summer.
        let is_dst = offset > zone.offset_at(now + HALF_A_YEAR) || offset > zone.offset_at(now - HALF_A_YEAR);
        let utc_offset = Interval { months: 0, days: 0, micros: i64::from(offset) * 1_000_000 };
        let abbreviation = text(zone.abbreviation_at(now));
        Some(vec![text(name), abbreviation, Datum::Interval(utc_offset), Datum::Bool(is_dst)])
    };
    zone_names().into_iter().filter_map(row).collect()
}

async fn sequence_rows(
    environment: &StatementEnvironment,
    cx: &Cx,
    what: SystemViewKind,
) -> Result<ViewRows> {
    let catalog = &environment.catalog;
    let own = |name: &str| catalog.temporary.as_ref().is_some_and(|prefix| name.starts_with(&**prefix));
    let mut rows = Vec::new();
    for sequence in catalog.sequences.values() {
        let Some(name) = sequence.name.as_deref().filter(|it| !is_temporary(it) || own(it)) else { continue };
        let (value, is_called) = environment.position(cx, sequence).await?;
        let reads = Privileges::SELECT | Privileges::USAGE;
        let is_readable =
            catalog.access.allows(catalog.viewer.current, sequence.id, ObjectKind::Sequence, reads);
        rows.push(if what == SystemViewKind::SequencePositions {
            vec![int(sequence.id.into()), Datum::Int8(value), int(0), Datum::Bool(is_called)]
        } else {
            vec![
                text(catalog.schema_name(name)),
                text(names::last(name)),
                text(catalog.access.owner_name(sequence.id)),
                text(sequence.ty.base_name()),
                Datum::Int8(sequence.start),
                Datum::Int8(sequence.min),
                Datum::Int8(sequence.max),
                Datum::Int8(sequence.increment),
                Datum::Bool(sequence.cycle),
                Datum::Int8(sequence.declared_cache),
                if is_called && is_readable { Datum::Int8(value) } else { Datum::Null },
            ]
        });
    }
    Ok(rows)
}

fn checkpoints(environment: &StatementEnvironment) -> ViewRows {
    let records = environment.db.store.checkpoint_records().into_iter();
    let row = |record: CheckpointRecord| {
        let report = record.outcome.as_ref().ok();
        let figure = |of: fn(&CheckpointReport) -> u64| report.map_or(Datum::Null, |it| int(of(it)));
        vec![
            figure(|it| it.sequence),
            text(record.reason.name()),
            timestamp(record.begun),
            timestamp(record.ended),
            milliseconds(record.ended.saturating_sub(record.begun)),
            int(record.log_batch),
            figure(|it| it.entry_count),
            figure(|it| it.leaf_count),
            figure(|it| it.bytes_written),
            opt(record.outcome.as_ref().err().map(Error::message)),
        ]
    };
    records.map(row).collect()
}

const ROW_MODES: [&str; 4] = ["KeyShare", "Share", "NoKeyUpdate", "Update"];
pub(crate) const TABLE_MODES: [&str; 8] = [
    "AccessShareLock",
    "RowShareLock",
    "RowExclusiveLock",
    "ShareUpdateExclusiveLock",
    "ShareLock",
    "ShareRowExclusiveLock",
    "ExclusiveLock",
    "AccessExclusiveLock",
];
const ADVISORY_MODES: [&str; 2] = ["ShareLock", "ExclusiveLock"];

/// A lock, with the session that holds or wants it.
pub(super) struct OwnedLock {
    info: LockInfo,
    session: Option<LockOwner>,
}

/// One part of the locks. With sharded tables, the first has those of the shards, the leases and the other nodes.
async fn owned_locks(
    environment: &StatementEnvironment,
    cx: &Cx,
    part: u64,
) -> Result<Option<Vec<OwnedLock>>> {
    let db = &environment.db;
    let Some(own_part) = part.checked_sub(1) else {
        let mut remote = Vec::new();
        if let Some(shards) = db.store.shards().ok().filter(|_| db.store.has_sharded_trees()) {
            remote = shards.remote_locks(cx).await?;
        }
        let owned = |RemoteLock { info, pid }| OwnedLock {
            info,
            session: pid.map(|pid| LockOwner { session: pid.into(), since: None }),
        };
        return Ok(Some(remote.into_iter().map(owned).collect()));
    };
    let owners = db.sessions.owners();
    let owned = |info: LockInfo| {
        let TxnId(owner) = info.owner;
        OwnedLock { session: owners.get(&owner).copied(), info }
    };
    Ok(db.store.locks(own_part).map(|locks| locks.into_iter().map(owned).collect()))
}

fn lock_rows(environment: &StatementEnvironment, locks: &[OwnedLock]) -> ViewRows {
    let names = if locks.is_empty() { BTreeMap::new() } else { relation_names(environment) };
    let relation = |tree: TreeId| names.get(&tree).map_or_else(|| tree.to_string(), Clone::clone);
    let shows_keys = environment.catalog.access.is_superuser(environment.catalog.viewer.current);
    let row = |OwnedLock { info, session }: &OwnedLock| {
        let TxnId(owner) = info.owner;
        let since = info.since.or_else(|| session.and_then(|it| it.since));
        let (kind, of, row, mode) = match info.mode {
            LockMode::Table(table, mode) => {
                ("relation", Some(relation(table)), None, TABLE_MODES[usize::from(mode)])
            }
            LockMode::Row(hash, mode) => {
                let of = info.row.as_ref().map(|it| relation(it.0));
                let row = info.row.as_ref().map_or_else(|| format!("#{hash:016x}"), |it| hexadecimal(&it.1));
                ("row", of, shows_keys.then_some(row), ROW_MODES[usize::from(mode)])
            }
            LockMode::Advisory(key, mode) => {
                let key = match key {
                    AdvisoryKey::One(key) => key.to_string(),
                    AdvisoryKey::Two(one, two) => format!("{one}, {two}"),
                };
                ("advisory", None, Some(key), ADVISORY_MODES[usize::from(mode)])
            }
        };
        vec![
            text(kind),
            opt(of),
            opt(row),
            text(mode),
            Datum::Bool(info.is_granted),
            int(owner),
            session.map_or(Datum::Null, |it| int(it.session)),
            int(info.waiter_count),
            since.filter(|&it| it > 0).map_or(Datum::Null, timestamp),
        ]
    };
    locks.iter().map(row).collect()
}

fn hexadecimal(key: &[u8]) -> String {
    key.iter().fold(String::from("\\x"), |text, byte| text + &format!("{byte:02x}"))
}

/// The names of tables and indexes, by the trees and numbers that are locked.
fn relation_names(environment: &StatementEnvironment) -> BTreeMap<TreeId, String> {
    let catalog = &environment.catalog;
    let mut names = BTreeMap::new();
    for table in catalog.tables.values() {
        let name = catalog.shown_name(&table.name);
        for index in &table.indexes {
            names.insert(index.tree, orrery_types::names::last(&index.name).to_owned());
        }
        names.insert(table.tree, name.clone());
        names.insert(table.id, name);
    }
    names
}

/// The memory budgets of the store and of the engine.
pub(crate) fn budgets(environment: &StatementEnvironment) -> Vec<MemoryBudget> {
    memory(&environment.db, environment.settings.work_memory_bytes)
}

pub(crate) fn memory(db: &DatabaseState, work_memory_bytes: usize) -> Vec<MemoryBudget> {
    let mut all = db.store.memory_budgets();
    let work = MemoryBudget {
        name: "sorts and hash tables",
        limit: Some(work_memory_bytes as u64),
        used: Some(db.work.used()),
        peak: Some(db.work.peak()),
        scope: "statement",
    };
    let texts = MemoryBudget {
        name: "statement figures",
        limit: Some(statement_log::BYTES_MAX as u64),
        used: Some(db.statements.byte_count() as u64),
        peak: None,
        scope: "database",
    };
    all.extend([work, texts, db.results.budget()]);
    all
}

fn budget_row(budget: &MemoryBudget) -> Vec<Datum> {
    let bytes = |bytes: Option<u64>| bytes.map_or(Datum::Null, int);
    vec![text(budget.name), bytes(budget.limit), bytes(budget.used), bytes(budget.peak), text(budget.scope)]
}

/// Returns the table name, the index name and the tree at this position among all tables and indexes.
fn nth_tree(environment: &StatementEnvironment, part: u64) -> Option<(String, Option<String>, TreeId)> {
    let catalog = &environment.catalog;
    let mut left = usize::try_from(part).ok()?;
    for table in catalog.tables.values() {
        let is_own = |prefix: &Arc<str>| table.name.starts_with(&**prefix);
        if is_temporary(&table.name) && !catalog.temporary.as_ref().is_some_and(is_own) {
            continue;
        }
        let name = || catalog.shown_name(&table.name);
        match left.checked_sub(1) {
            None => return Some((name(), None, table.tree)),
            Some(place) if place < table.indexes.len() => {
                let index = &table.indexes[place];
                return Some((name(), Some(orrery_types::names::last(&index.name).to_owned()), index.tree));
            }
            Some(place) => left = place - table.indexes.len(),
        }
    }
    None
}

/// The size of each relation at the last checkpoint, then the total including the WAL.
fn sizes(environment: &StatementEnvironment) -> ViewRows {
    let store = &environment.db.store;
    let bytes = |tree| {
        environment.txn.sharded_size(tree).map_or_else(|| store.tree_stats(tree).page_bytes, |it| it.1)
    };
    let row = |number: i64, own: u64, indexes: u64| {
        vec![Datum::Int8(number), int(own), int(indexes), int(own + indexes)]
    };
    let mut rows = Vec::new();
    for table in environment.catalog.tables.values() {
        let own = bytes(table.tree);
        let mut indexes = 0;
        for index in &table.indexes {
            let own = bytes(index.tree);
            rows.push(row(oids::of(index.id()), own, 0));
            indexes += own;
        }
        if table.primary_key_name.is_some() {
            // The table itself is in the order of its key.
            rows.push(row(oids::primary_key(table), 0, 0));
        }
        rows.push(row(oids::of(table.id.0), own, indexes));
    }
    // These have no pages of their own.
    let views = environment.catalog.views.values().filter(|it| it.materialized.is_none()).map(|it| it.id);
    rows.extend(views.chain(environment.catalog.sequences.keys().copied()).map(|id| row(oids::of(id), 0, 0)));
    rows.push(row(0, used_bytes(environment), 0));
    rows
}

/// The log, and the pages of all tables and indexes.
fn used_bytes(environment: &StatementEnvironment) -> u64 {
    let store = &environment.db.store;
    store.stats().log_bytes
        + all_trees(environment).map(|tree| store.tree_stats(tree).page_bytes).sum::<u64>()
}

fn all_trees(environment: &StatementEnvironment) -> impl Iterator<Item = orrery_base::TreeId> {
    let tables = environment.catalog.tables.values();
    tables.flat_map(|table| table.indexes.iter().map(|index| index.tree).chain([table.tree]))
}

/// The databases that the user may connect to. A server measures their files, so that it need not open them.
fn database_sizes(environment: &StatementEnvironment) -> ViewRows {
    let (catalog, server) = (&environment.catalog, environment.db.server.hooks.get());
    let may_connect =
        |id| catalog.access.allows(catalog.viewer.current, id, ObjectKind::Database, Privileges::CONNECT);
    let seen = catalog
        .databases()
        .filter(|it| it.0 == DATABASE || may_connect(it.0) || sees_all_sessions(environment));
    let row = |(id, name): (u32, &str)| {
        let on_disk = server.and_then(|it| it.database_bytes(name));
        let bytes = on_disk.or_else(|| (id == DATABASE).then(|| used_bytes(environment)));
        let in_shards = match id {
            DATABASE => environment.db.store.sharded_bytes(all_trees(environment)),
            _ => 0,
        };
        // A database that nobody has used yet has no file.
        vec![Datum::Int8(oids::object(id)), text(name), int(bytes.unwrap_or(0) + in_shards)]
    };
    seen.map(row).collect()
}

/// Columns of `orrery.tree_statistics` for which the whole tree is read.
const SHAPE: [usize; 5] = [4, 5, 6, 8, 9];

/// The tree of a table or an index, by its place among all.
async fn tree(
    environment: &StatementEnvironment,
    cx: &Cx,
    wanted: &[usize],
    part: u64,
) -> Result<Option<ViewRows>> {
    let Some((table, index, tree)) = nth_tree(environment, part) else { return Ok(None) };
    let store = &environment.db.store;
    let stats = store.tree_stats(tree);
    let shape = match wanted.iter().any(|column| SHAPE.contains(column)) {
        true => Some(store.tree_shape(cx, tree).await?),
        false => None,
    };
    let figure = |of: fn(&TreeShape) -> u64| shape.as_ref().map_or(Datum::Null, |it| int(of(it)));
    let fill = shape.filter(|it| it.leaf_bytes > 0);
    let fill = fill.map_or(Datum::Null, |it| Datum::Float8(it.leaf_used_bytes as f64 / it.leaf_bytes as f64));
    Ok(Some(vec![vec![
        text(table),
        opt(index),
        int(stats.entry_count),
        int(u64::from(stats.height)),
        figure(|it| it.inner_page_count),
        figure(|it| it.leaf_count),
        figure(|it| it.long_value_count),
        int(stats.page_bytes),
        figure(|it| it.leaf_bytes),
        fill,
    ]]))
}

pub(crate) fn array(ty: SqlType, items: impl Iterator<Item = Datum>) -> Datum {
    Datum::Array(ArrayValue::of(ty, items.collect()).into())
}
