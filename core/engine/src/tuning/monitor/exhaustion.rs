//! Alerts about what runs out, with the expected date: disk space, the quota, memory, connections, sequences and integer keys.

use super::history::Metric;
use super::sampling::{connections, resources};
use super::{HOUR_MICROS, SECOND_MICROS};
use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::monitoring::{Alert, AlertKind};
use crate::state::sequences::position_of;
use crate::state::settings::tuning::MonitorPart;
use crate::tuning::Tuner;
use crate::tuning::own_indexes::span;
use orrery_base::kv::{Flow, Isolation, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::long_values::ColumnSet;
use orrery_base::resources::Capacity;
use orrery_base::time::Micros;
use orrery_base::{Cx, Duty, Error, Result, SqlState, stored};
use orrery_learn::forecast::DAY_HOURS;
use orrery_learn::growth::{FULL, Growth};
use orrery_store::{Txn, TxnOptions};
use orrery_types::catalog::{Catalog, Sequence, Table, full_name, is_temporary};
use orrery_types::key::KeyReader;
use orrery_types::{SqlType, names};
use std::collections::BTreeMap;
use std::sync::Arc;

const DAY_SECONDS: u64 = 86_400;
/// The time left from which an alert is a warning, and critical.
const WARNING_SECONDS: u64 = 30 * DAY_SECONDS;
const CRITICAL_SECONDS: u64 = 2 * DAY_SECONDS;
/// The same for levels, whatever the growth.
const WARNING_LEVEL: u64 = FULL / 100 * 90;
const CRITICAL_LEVEL: u64 = FULL / 100 * 98;
/// Growth is recorded from this level on, for the fullest so many things.
const TRACKED_LEVEL: u64 = FULL / 1000;
const TRACKED_COUNT_MAX: usize = 100;

/// By kind and subject.
#[derive(Default)]
pub(super) struct Trends {
    all: BTreeMap<(AlertKind, String), Growth>,
}
stored!(Trends { all });

/// How full something is, and the alert that it would raise.
struct Reading {
    level: u64,
    /// The level means nothing without growth: a key may be high because it is random, or a marker.
    needs_growth: bool,
    alert: Alert,
}

/// The outcome of one check.
#[derive(Default)]
struct Survey {
    readings: Vec<Reading>,
    /// An alert for each thing that could not be read.
    unread: Vec<Alert>,
}

impl Survey {
    /// A damaged page must hide neither the other readings nor the alert about the disk. Errors: those that are not the disk's.
    fn add_failure(&mut self, kind: AlertKind, subject: String, error: Error) -> Result<()> {
        if !matches!(error.duty(), Duty::Corrupt | Duty::Io) {
            return Err(error);
        }
        let message = format!("it could not be read, so it may run out unnoticed: {}", error.message());
        self.unread.push(Alert::new(kind, subject, message, "Run orrery check, and read the kernel's log."));
        Ok(())
    }
}

impl Reading {
    /// `whole` completes "… % of".
    fn new(
        kind: AlertKind,
        subject: String,
        Capacity { used, limit }: Capacity,
        whole: &str,
        advice: &str,
    ) -> Reading {
        let level = (u128::from(used.min(limit)) * u128::from(FULL) / u128::from(limit.max(1))) as u64;
        Reading {
            level,
            needs_growth: false,
            alert: Alert::new(kind, subject, format!("{} % of {whole} is used", 100 * level / FULL), advice),
        }
    }

    fn judge(self, growth: &Growth, now: Micros) -> Option<Alert> {
        let Reading { level, needs_growth, mut alert } = self;
        let left = growth.seconds_left(level);
        let level = if needs_growth && left.is_none() { 0 } else { level };
        let is_past = |least, seconds| level >= least || left.is_some_and(|it| it <= seconds);
        alert.is_critical = is_past(CRITICAL_LEVEL, CRITICAL_SECONDS);
        if let Some(left) = left {
            alert.due_at = Some(now.saturating_add(left.saturating_mul(SECOND_MICROS)));
            alert.message += &format!("; at its present growth the rest lasts {}", span(left));
        }
        is_past(WARNING_LEVEL, WARNING_SECONDS).then_some(alert)
    }
}

impl Tuner {
    /// Reads the last row of each table with a narrow key. Errors: 57014; those of reading the catalog.
    pub(super) async fn check_exhaustion(&self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        self.check_capacity(db, cx.now());
        // During the outage of a shard the last readings stand: waiting for its rows would hold up the alert about it.
        if self.runs(MonitorPart::Alerts) && db.store.unavailable_shards().is_empty() {
            match read_counters(db, cx).await {
                Err(error) if error.code() == SqlState::CANNOT_CONNECT_NOW => {}
                survey => {
                    self.judge_readings(&[AlertKind::Sequence, AlertKind::IntegerKey], survey?, cx.now())
                }
            }
        }
        Ok(())
    }

    pub(super) fn check_capacity(&self, db: &Arc<DatabaseState>, now: Micros) {
        use AlertKind::{Connections, DiskSpace, Memory};
        let resources = resources(db);
        let quota = db.store.quota_bytes().map(|limit| Capacity { used: db.store.quota_used_bytes(), limit });
        let peak = self
            .monitor()
            .history
            .hourly
            .get(&Metric::Connections)
            .map_or(0, |it| it.peak(now / HOUR_MICROS, DAY_HOURS));
        let clients = connections(db).map(|it| Capacity { used: it.used.max(peak), ..it });
        let all = [
            (
                DiskSpace,
                "disk",
                resources.disk_bytes,
                "the disk",
                "Enlarge the disk, or delete rows and unused indexes (orrery.advice). A full disk fails writes.",
            ),
            (DiskSpace, "quota", quota, "the database's quota", "Raise orrery.quota_bytes, or delete rows."),
            (
                Memory,
                "memory",
                resources.memory_bytes,
                "the memory that the process can get",
                "Lower the option memory or work_mem, or add memory. orrery.memory shows what uses it.",
            ),
            (
                Connections,
                "connections",
                clients,
                "max_connections, at the day's peak,",
                "Look for leaked connections in pg_stat_activity, or raise max_connections.",
            ),
        ];
        let readings = all.into_iter().filter_map(|(kind, subject, capacity, whole, advice)| {
            Some(Reading::new(kind, subject.to_owned(), capacity?, whole, advice))
        });
        self.judge_readings(
            &[DiskSpace, Memory, Connections],
            Survey { readings: readings.collect(), unread: Vec::new() },
            now,
        );
    }

    fn judge_readings(&self, kinds: &[AlertKind], survey: Survey, now: Micros) {
        let Survey { mut readings, unread } = survey;
        readings.retain(|it| it.level >= TRACKED_LEVEL);
        readings.sort_by_key(|it| FULL - it.level);
        let (mut monitor, mut found) = (self.monitor(), unread);
        let trends = &mut monitor.growth.all;
        let mut earlier;
        (earlier, *trends) = std::mem::take(trends).into_iter().partition(|it| kinds.contains(&it.0.0));
        trends.extend(found.iter().filter_map(|it| earlier.remove_entry(&(it.kind, it.subject.clone()))));
        for reading in readings.into_iter().take(TRACKED_COUNT_MAX) {
            let key = (reading.alert.kind, reading.alert.subject.clone());
            let mut growth = earlier.remove(&key).unwrap_or_default();
            growth.observe(now / SECOND_MICROS, reading.level);
            found.extend(reading.judge(&growth, now));
            trends.insert(key, growth);
        }
        drop(monitor);
        self.update_alerts(kinds, found, now);
    }
}

/// A column, by its table's id and its ordinal.
type ColumnId = (u32, usize);

async fn read_counters(db: &DatabaseState, cx: &Cx) -> Result<Survey> {
    let catalog = catalog_cache::newest(db, cx).await?;
    let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: true })?;
    txn.begin_statement()?;
    let (mut survey, mut drawn) = (Survey::default(), BTreeMap::<ColumnId, i64>::new());
    let mut filled = filled_columns(&catalog);
    for sequence in catalog.sequences.values().filter(|it| !it.cycle) {
        let Some(name) = sequence.name.as_ref().filter(|it| !is_temporary(it)) else { continue };
        let columns = filled.remove(&sequence.id).unwrap_or_default();
        match position_of(db, cx, &txn, sequence).await {
            Ok((value, _)) => {
                survey.readings.push(sequence_reading(&catalog, (name, sequence), &columns, value));
                drawn.extend(columns.iter().map(|(table, ordinal)| ((table.id.0, *ordinal), value)));
            }
            Err(error) => survey.add_failure(AlertKind::Sequence, catalog.shown_name(name), error)?,
        }
    }
    for table in catalog.tables.values().filter(|it| !is_temporary(&it.name)) {
        for (ordinal, source) in key_sources(table, &drawn) {
            let Some(limit) = narrow_limit(table.columns[ordinal].ty) else { continue };
            let subject = format!("{}.{}", catalog.shown_name(&table.name), table.columns[ordinal].name);
            let value = match drawn.get(&source) {
                Some(value) => Ok(Some(*value)),
                None => highest_key(cx, &txn, &catalog, source).await,
            };
            match value {
                Ok(None) => {}
                Ok(Some(value)) => {
                    let mut reading = key_reading(subject, value, limit);
                    reading.needs_growth = !drawn.contains_key(&source);
                    reading.alert.statement = Some(widen(&catalog, (table, ordinal)));
                    survey.readings.push(reading);
                }
                Err(error) => survey.add_failure(AlertKind::IntegerKey, subject, error)?,
            }
        }
    }
    Ok(survey)
}

/// By a sequence's id, the column that owns it, and then those that have it as their default.
fn filled_columns(catalog: &Catalog) -> BTreeMap<u32, Vec<(&Table, usize)>> {
    let mut all = BTreeMap::<u32, Vec<_>>::new();
    for sequence in catalog.sequences.values() {
        let owner =
            sequence.owner.and_then(|(table, ordinal)| Some((&**catalog.table_by_id(table)?, ordinal)));
        all.entry(sequence.id).or_default().extend(owner);
    }
    for table in catalog.tables.values().filter(|it| !is_temporary(&it.name)) {
        for (ordinal, column) in table.columns.iter().enumerate().filter(|it| !it.1.hidden) {
            if let Some(sequence) = catalog.default_of(column).and_then(|it| it.serial_sequence()) {
                all.entry(sequence).or_default().push((table, ordinal));
            }
        }
    }
    all
}

/// A key column runs out with its own values, or with those of the key that it refers to. One that a sequence fills is that one's matter.
fn key_sources(table: &Table, drawn: &BTreeMap<ColumnId, i64>) -> BTreeMap<usize, ColumnId> {
    let own = table.primary_key.first().map(|it| (*it, (table.id.0, *it)));
    let references = table
        .foreign_keys
        .iter()
        .filter_map(|key| Some((*key.columns.first()?, (key.target, *key.target_columns.first()?))));
    own.filter(|it| !drawn.contains_key(&it.1)).into_iter().chain(references).collect()
}

fn narrow_limit(ty: SqlType) -> Option<i64> {
    match ty {
        SqlType::Int2 => Some(i16::MAX.into()),
        SqlType::Int4 => Some(i32::MAX.into()),
        _ => None,
    }
}

fn widen(catalog: &Catalog, (table, ordinal): (&Table, usize)) -> String {
    format!(
        "ALTER TABLE {} ALTER COLUMN {} TYPE bigint",
        full_name(catalog, &table.name),
        names::quoted(&table.columns[ordinal].name)
    )
}

/// The type of a column that a sequence fills may end its range early. The narrowest one is widened first.
fn sequence_reading(
    catalog: &Catalog,
    (name, sequence): (&str, &Sequence),
    columns: &[(&Table, usize)],
    value: i64,
) -> Reading {
    let limits = columns.iter().filter_map(|it| Some((narrow_limit(it.0.columns.get(it.1)?.ty)?, *it)));
    // A partition's column is changed through its parent, which is older.
    let narrowest = limits.min_by_key(|(limit, (table, _))| (*limit, table.id.0));
    let limit = narrowest.map_or(i64::MAX, |it| it.0);
    let (low, high) = (sequence.min.max(-limit - 1), sequence.max.min(limit));
    let (start, end, clause) =
        if sequence.increment > 0 { (low, high, "NO MAXVALUE") } else { (high, low, "NO MINVALUE") };
    let is_types_end = end == limit || end == -limit - 1;
    let (advice, statement) = match narrowest {
        Some((_, column)) if is_types_end => (
            "Change the column that it fills to bigint, which rewrites the table. If the alert stays, extend the sequence.",
            Some(widen(catalog, column)),
        ),
        _ if is_types_end => ("Restart it in a range that is unused.", None),
        _ => (
            "Extend its range. The columns that take its values must be wide enough.",
            Some(format!("ALTER SEQUENCE {} AS bigint {clause}", full_name(catalog, name))),
        ),
    };
    let capacity = Capacity { used: value.abs_diff(start), limit: end.abs_diff(start) };
    let mut reading = Reading::new(
        AlertKind::Sequence,
        catalog.shown_name(name),
        capacity,
        &format!("its range up to {end}"),
        advice,
    );
    reading.alert.statement = statement;
    reading
}

fn key_reading(subject: String, value: i64, limit: i64) -> Reading {
    let capacity = Capacity { used: value.max(0) as u64, limit: limit as u64 };
    let advice = "Change the column to bigint, which rewrites the table.";
    Reading::new(AlertKind::IntegerKey, subject, capacity, &format!("its range up to {limit}"), advice)
}

/// The highest value of an integer column that leads its table's primary key.
async fn highest_key(
    cx: &Cx,
    txn: &Txn,
    catalog: &Catalog,
    (table, ordinal): ColumnId,
) -> Result<Option<i64>> {
    let Some(table) = catalog.table_by_id(table).filter(|it| it.primary_key.first() == Some(&ordinal)) else {
        return Ok(None);
    };
    let (mut scan, mut last) =
        (txn.scan(table.tree, KeyRange::all(), ReadMode::Snapshot, true)?, FirstKey(None));
    while last.0.is_none() && scan.next_batch(cx, &mut last).await? {}
    let Some(mut key) = last.0.as_deref().map(KeyReader::new) else { return Ok(None) };
    Ok(match table.columns[ordinal].ty {
        SqlType::Int2 => key.i16(false)?.map(i64::from),
        SqlType::Int4 => key.i32(false)?.map(i64::from),
        SqlType::Int8 => key.i64(false)?,
        _ => None,
    })
}

struct FirstKey(Option<Vec<u8>>);

impl RowSink for FirstKey {
    fn wanted_columns(&self) -> ColumnSet {
        ColumnSet::NONE
    }

    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        if let Some(row) = rows.first().filter(|_| self.0.is_none()) {
            row.key_into(self.0.insert(Vec::new()));
        }
        Ok(Flow::Full)
    }
}
