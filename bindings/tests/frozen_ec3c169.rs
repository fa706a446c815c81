//! What commit ec3c1699 added to the crate, except items that are hidden from its documentation.
//!
//! It is never edited: if it fails, so do users' programs. Only `#[non_exhaustive]` types are matched with a
//! wildcard.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use arrow_schema::{DataType, IntervalUnit};
use orrerydb::disk::{DiskOp, DiskResult, FileId};
use orrerydb::kv::{Ahead, Flow, KeyRange, RowRef, RowSink};
use orrerydb::{
    Answer, ArrayValue, BackupSummary, Change, ChangeStream, Connection, Database, Driver, Element,
    FromValue, Key, KeyChange, Lease, LiveQuery, LiveUpdate, MemoryDriver, MonthIntervals, Notice, Operation,
    Options, RecordField, RecordValue, Result, Row, RowStream, SalvageReport, SalvagedTable, SmallResult,
    SqlState, SqlType, Typmod, Value,
};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

const SETUP: &str = "create table t (id int primary key, n int); insert into t values (1, 0)";
const SECRET: &[u8] = &[0xa7; 32];
const TIMEOUT: Duration = Duration::from_secs(60);

fn set_up(db: &Database) -> Result<Connection> {
    let mut con = db.connect();
    con.run(SETUP).map(|()| con)
}

fn value<T: FromValue>(con: &mut Connection, sql: &str, params: &[Value]) -> Result<T> {
    con.query(sql, params)?.next().unwrap()?.get(0)
}

fn stream(con: &mut Connection, sql: &str) -> Result<RowStream> {
    let statement = con.prepare(sql)?;
    let Answer::Rows(rows) = con.answer(&statement, &[])? else { panic!("{sql} gives no rows") };
    Ok(rows)
}

fn code<T>(result: Result<T>) -> Option<SqlState> {
    result.err().map(|error| error.code())
}

fn empty_folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("frozen_ec3c169").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

#[test]
fn vectors_json_and_modifiers() -> Result<()> {
    let db = Database::in_memory()?;
    let mut con = db.connect();
    con.run("create extension vector; create table typed (v vector(2))")?;
    let vector = Value::from_floats(&[1.5, -2.0]);
    assert_eq!(vector.to_floats(), Some(vec![1.5, -2.0]));
    assert_eq!(*value::<Box<[f32]>>(&mut con, "select $1::vector", &[vector])?, [1.5, -2.0]);
    assert_eq!(orrerydb::json_value("[1,2]")?, Value::Jsonb("[1, 2]".into()));

    let columns = con.describe()?.remove(0).columns;
    assert!(columns[0].ty.is_dense_vector());
    // Descriptions leave a rounding modifier out, so `time(1)` is made from its code.
    let time = SqlType::of_code(1 << 48 | SqlType::Time.code() | 1 << 16);
    let SqlType::Fitted(typmod) = time else { panic!("time(1) has a modifier") };
    assert_eq!(
        (Typmod::layout(typmod), typmod.digits(), typmod.interval_fields()),
        (SqlType::Time, Some(1), None)
    );
    assert_eq!(typmod.name(), "time(1) without time zone");
    assert_eq!(typmod.parts(), (SqlType::Time.tag(), 1, 0));
    assert_eq!(typmod.fit(&Value::Time(160_000))?, Value::Time(200_000));
    assert!(
        matches!(SqlType::Int4.array(), Some(SqlType::Array(element)) if Element::ty(element) == SqlType::Int4)
    );
    assert!(orrerydb::system_views().iter().any(|view| view.name.ends_with("locks")));
    assert_eq!(
        [SqlState::EXCLUSION_VIOLATION.as_str(), SqlState::AMBIGUOUS_ALIAS.as_str()],
        ["23P01", "42P09"]
    );
    Ok(())
}

#[test]
fn arrays_and_records() -> Result<()> {
    let db = Database::in_memory()?;
    let Value::Array(small) = value(&mut db.connect(), "select array[1, 2]", &[])? else {
        panic!("no array")
    };
    let array = ArrayValue {
        element: SqlType::Int4,
        dimensions: small.dimensions.clone(),
        items: vec![1.into(), 3.into()],
    };
    assert!(small.order(&array).is_lt() && small.key() < array.key());
    assert!(!small.identical(&array) && small.encode() != array.encode());
    let [low, high] = [1, 2].map(|number| RecordValue {
        fields: vec![RecordField { name: "n".into(), ty: SqlType::Int4, value: Value::Int4(number) }],
    });
    assert!(low.order(&high)?.is_lt() && low.key() < high.key());
    assert!(!low.identical(&high) && low.encode() != high.encode());
    let mut text = String::new();
    array.format_into(&mut text, Default::default());
    array.format_vector(&mut text, Default::default());
    low.format_into(&mut text, Default::default());
    assert_eq!(text, "{1,3}1 3(1)");
    Ok(())
}

#[test]
fn small_results_and_frames() -> Result<()> {
    let db = Database::in_memory()?;
    let mut con = set_up(&db)?;
    let point = con.prepare("select n from t where id = $1")?;
    // A statement takes the short path only once it has a plan.
    con.execute_prepared(&point, &[1.into()])?;
    let mut small: SmallResult = con.try_small(&point, &[1.into()]).unwrap();
    assert_eq!(
        (small.row_count(), small.gives_rows(), small.is_point(), small.fields().len()),
        (1, true, true, 1)
    );
    assert_eq!(con.stream_of_result(&small)?.count(), 1);
    assert_eq!(small.next_row(|row| row.get::<i32>(0))?.transpose()?, Some(0));

    let mut rows = stream(&mut con, "values (1), (2), (3)")?;
    assert_eq!(rows.peek(2)?.len(), 2);
    assert_eq!(con.register_arrow("frame", rows.into_arrow())?, 3);
    assert_eq!(stream(&mut con, "table frame")?.next_batch()?.unwrap().slice(0, 1).row_count, 1);
    assert!(con.unregister_arrow("frame")?);
    for months in [MonthIntervals::Native, MonthIntervals::Struct] {
        let (schema, batches) =
            stream(&mut con, "select interval '1 month'")?.into_arrow().into_frame(months)?;
        assert_eq!(batches[0].num_rows(), 1);
        assert!(matches!(
            (months, schema.field(0).data_type()),
            (MonthIntervals::Native, DataType::Interval(IntervalUnit::MonthDayNano))
                | (MonthIntervals::Struct, DataType::Struct(_))
        ));
    }
    Ok(())
}

#[test]
fn functions_notices_and_switches() -> Result<()> {
    let db = Database::in_memory()?;
    let mut con = db.connect();
    con.create_function("echo(int) returns int", |args: &[Value]| Ok(args[0].clone()))?;
    con.run("do $$ begin raise warning '%', echo(42); end $$")?;
    let Notice { severity, report, .. } = con.take_notices()?.remove(0);
    assert_eq!((severity, report.message()), ("WARNING", "42"));
    let layouts = ["auto", "row", "column", "other"].map(|layout| db.set_default_layout(layout).is_ok());
    assert_eq!(layouts, [true, true, true, false]);
    // The answer depends on the build's features and on the machine.
    assert!(matches!(code(db.use_gpu()).as_ref().map(SqlState::as_str), None | Some("0A000" | "55000")));
    Ok(())
}

#[test]
fn change_streams() -> Result<()> {
    use Operation::{Delete, Insert, Read, Ready, Reset, Truncate, Update};
    let three = |stream: &mut ChangeStream| [(); 3].map(|()| stream.next().unwrap().unwrap().operation);
    let db = Database::in_memory()?;
    let mut con = set_up(&db)?;
    let mut first = con.subscribe_with_snapshot("t", None)?;
    assert_eq!(three(&mut first), [Reset, Read, Ready]);
    for sql in ["update t set n = 1", "delete from t", "insert into t values (2, 2)", "truncate t"] {
        con.run(sql)?;
    }
    let mut resumed = con.subscribe("t", first.position())?;
    let Change { operation, old, new, commit_time, position, .. } = resumed.next_timeout(TIMEOUT)?.unwrap();
    assert_eq!((operation, operation.name(), position.as_deref()), (Update, "update", resumed.position()));
    assert_eq!((old.unwrap().get::<i32>(1)?, new.unwrap().get::<i32>(1)?), (0, 1));
    assert!(commit_time > Some(SystemTime::UNIX_EPOCH));
    assert_eq!(three(&mut resumed), [Delete, Insert, Truncate]);
    resumed.interrupt_handle().interrupt();
    assert_eq!(code(resumed.next_timeout(TIMEOUT)), Some(SqlState::QUERY_CANCELED));
    Ok(())
}

#[test]
fn live_queries() -> Result<()> {
    let db = Database::in_memory()?;
    let mut con = set_up(&db)?;
    let mut live: LiveQuery = con.live_query("select n from t where id = $1", &[1.into()])?;
    let mut rows: Vec<Row> = Vec::new();
    live.next().unwrap()?.apply(&mut rows);
    assert_eq!(rows[0].get::<i32>(0)?, 0);
    con.run("update t set n = 1")?;
    let LiveUpdate { fields, is_first, removed, added, .. } = live.next_timeout(TIMEOUT)?.unwrap();
    let ([(0, old)], [(0, new)]) = (&removed[..], &added[..]) else { panic!("the only row has changed") };
    assert_eq!((fields.len(), is_first, old.get::<i32>(0)?, new.get::<i32>(0)?), (1, false, 0, 1));
    live.interrupt_handle().interrupt();
    assert_eq!(code(live.next_timeout(TIMEOUT)), Some(SqlState::QUERY_CANCELED));
    Ok(())
}

#[test]
fn keys_and_leases() -> Result<()> {
    let path = empty_folder("keys").join("shop.db");
    let options = Options::default();
    let first: Lease = Database::open_shared(&path, &options)?;
    let second = Database::open_shared(&path, &options)?;
    first.close()?;
    set_up(second.database())?;
    second.close()?;

    let key = Key::from_bytes(SECRET)?;
    let key_file = path.with_extension("key");
    fs::write(&key_file, SECRET).unwrap();
    Database::encrypt(&path, &key)?;
    assert_eq!(code(Database::open(&path)), Some(SqlState::ENCRYPTION_KEY_MISSING));
    let wrong = Key::from_bytes(&Vec::from_iter(0..32))?;
    assert_eq!(
        code(Database::open_with_key(&path, &options, Some(&wrong))),
        Some(SqlState::ENCRYPTION_KEY_WRONG)
    );
    let lease = Database::open_shared_with_key(&path, &options, Some(&Key::from_file(&key_file)?))?;
    for change in
        [KeyChange::add("spoken", &Key::from_passphrase("correct horse battery")?), KeyChange::rotate()]
    {
        assert_eq!(lease.database().change_keys(&change)?, None::<String>);
    }
    lease.close()?;
    assert_eq!(Database::key_names(&path)?, [("default".to_owned(), false), ("spoken".to_owned(), true)]);
    let waiting: Vec<(PathBuf, String)> =
        Database::change_keys_at(&path, &Key::from_content(SECRET)?, &KeyChange::remove("spoken"))?;
    assert_eq!((waiting.len(), Database::key_names(&path)?.len()), (0, 1));
    Database::decrypt(&path, &Key::from_command(&format!("cat '{}'", key_file.display()))?)?;
    assert_eq!(value::<i32>(&mut Database::open(&path)?.connect(), "table t", &[])?, 1);
    Ok(())
}

#[test]
fn copies_of_an_encrypted_file() -> Result<()> {
    let folder = empty_folder("copies");
    let at = |name: &str| folder.join(name);
    let key = Key::from_bytes(SECRET)?;
    let db = Database::open_with_key(at("first.db"), &Options::default(), Some(&key))?;
    set_up(&db)?;
    db.close()?;
    let BackupSummary { row_count, row_bytes, file_bytes } =
        Database::backup_file_with_key(at("first.db"), at("copy.db"), Some(&key))?;
    assert!(0 < row_count && row_count < row_bytes && row_bytes < file_bytes);
    assert_eq!(Database::restore_with_key(at("copy.db"), at("data"), Some("shop"), Some(&key))?.len(), 1);
    let (copy, _summary) =
        Database::backup_directory_with_key(at("data"), at("backup"), Some(&key))?.remove(0);
    let SalvageReport { tables, other_row_count: _, commit_count: _, lines: _, has_losses } =
        Database::salvage_with_key(copy, at("salvaged.db"), Some(&key))?;
    assert_eq!(tables, [SalvagedTable { table: "t".into(), row_count: 1, lost_count: 0, is_mended: false }]);
    assert!(!has_losses && !tables[0].is_repaired());
    Ok(())
}

/// A driver that overrides every documented method.
#[derive(Default)]
struct Layer {
    disk: MemoryDriver,
    has_worked: AtomicBool,
}

impl Driver for Layer {
    fn perform(&self, op: DiskOp) -> DiskResult {
        self.disk.perform(op)
    }
    fn inner(&self) -> Option<&dyn Driver> {
        Some(&self.disk)
    }
    fn permissions(&self) -> Option<u32> {
        None
    }
    fn is_inherited(&self) -> bool {
        false
    }
    fn now(&self) -> u64 {
        self.disk.now()
    }
    fn entropy(&self) -> u64 {
        7
    }
    fn sleep(&self, until: u64) {
        self.disk.sleep(until);
    }
    fn after_task(&self) {
        self.has_worked.store(true, Ordering::Relaxed);
    }
}

/// A sink that overrides every method.
struct Counter {
    count: usize,
}

impl RowSink for Counter {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.count += rows.len();
        Ok(Flow::More)
    }
    fn values(&mut self, values: &[&[u8]], _ahead: Ahead) -> Result<Flow> {
        self.count += values.len();
        Ok(Flow::More)
    }
    fn wants_keys(&self) -> bool {
        false
    }
    fn wanted_bytes(&self) -> usize {
        0
    }
    fn wanted_rows(&self) -> usize {
        1
    }
}

#[test]
fn a_key_on_a_driver_of_ones_own() -> Result<()> {
    static HAS_DRAWN: AtomicBool = AtomicBool::new(false);
    let key = Key::from_bytes(SECRET)?.with_random(|bytes| {
        HAS_DRAWN.store(true, Ordering::Relaxed);
        bytes.fill(7);
    });
    for open in [Database::with_driver_and_key, Database::in_memory_with_key] {
        let layer = Arc::new(Layer::default());
        let db = open(layer.clone(), &Options::default(), Some(&key))?;
        db.key_value().set(b"key", b"secret")?;
        assert_eq!(db.key_value().reader()?.scan(KeyRange::all(), Counter { count: 0 })?.count, 1);
        db.checkpoint()?;
        assert!(!layer.disk.files()[&FileId::Data].windows(6).any(|bytes| bytes == b"secret"));
        assert!(layer.has_worked.load(Ordering::Relaxed) && HAS_DRAWN.swap(false, Ordering::Relaxed));
    }
    Ok(())
}
