//! A program for commit 432e227c that depends on the exact shape of the public types: it matches every enum without a wildcard, takes
//! structs apart without `..`, and implements the traits with only their required methods.
//!
//! It is never edited. If it stops compiling, so do users' programs: give the changed type a frozen copy in `src/types`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::disk::{AlignedBuf, DiskError, DiskErrorKind, DiskOp, DiskReply, DiskResult, FileId};
use orrerydb::kv::{Flow, KeyRange, RowRef, RowSink};
use orrerydb::{
    Answer, Batch, CheckDescription, CheckFinding, ColumnDescription, Database, Driver, Durability, Duty,
    Field, FromValue, IdentityDescription, IndexDescription, Interval, Isolation, MemoryDriver, Numeric,
    Options, Outcome, Result, SchemaScript, SqlType, StatementDescription, TableDescription, TableRows, Tag,
    Value, ValueRef,
};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::{Arc, Mutex};

fn shown<T: Debug>(variant: &str, payload: T) -> String {
    format!("{variant}({payload:?})")
}

fn array(element: SqlType, dimensions: impl Iterator<Item = (i32, u32)>, items: &[Value]) -> String {
    let items: Vec<String> = items.iter().cloned().map(value).collect();
    format!("{element}{:?}{}", dimensions.collect::<Vec<_>>(), items.join(","))
}

fn field(name: &str, ty: SqlType, it: &Value) -> String {
    format!("{name}:{ty}={};", value(it.clone()))
}

fn value(it: Value) -> String {
    match it {
        Value::Null => "Null".into(),
        Value::Bool(it) => shown::<bool>("Bool", it),
        Value::Int2(it) => shown::<i16>("Int2", it),
        Value::Int4(it) => shown::<i32>("Int4", it),
        Value::Int8(it) => shown::<i64>("Int8", it),
        Value::Float4(it) => shown::<f32>("Float4", it),
        Value::Float8(it) => shown::<f64>("Float8", it),
        Value::Numeric(it) => shown::<Numeric>("Numeric", it),
        Value::Text(it) => shown::<Arc<str>>("Text", it),
        Value::Bytea(it) => shown::<Arc<[u8]>>("Bytea", it),
        Value::Date(it) => shown::<i32>("Date", it),
        Value::Timestamp(it) => shown::<i64>("Timestamp", it),
        Value::Timestamptz(it) => shown::<i64>("Timestamptz", it),
        Value::Interval(it) => shown::<Interval>("Interval", it),
        Value::Uuid(it) => shown::<[u8; 16]>("Uuid", it),
        Value::Time(it) => shown::<i64>("Time", it),
        Value::Jsonb(it) => shown::<Arc<str>>("Jsonb", it),
        Value::Array(it) => {
            array(it.element, it.dimensions.iter().map(|it| (it.lower, it.length)), &it.items)
        }
        Value::Record(it) => it.fields.iter().map(|it| field(&it.name, it.ty, &it.value)).collect(),
    }
}

fn value_ref(it: ValueRef<'_>) -> String {
    match it {
        ValueRef::Null => "Null".into(),
        ValueRef::Bool(it) => shown::<bool>("Bool", it),
        ValueRef::Int2(it) => shown::<i16>("Int2", it),
        ValueRef::Int4(it) => shown::<i32>("Int4", it),
        ValueRef::Int8(it) => shown::<i64>("Int8", it),
        ValueRef::Float4(it) => shown::<f32>("Float4", it),
        ValueRef::Float8(it) => shown::<f64>("Float8", it),
        ValueRef::Numeric(it) => shown::<Numeric>("Numeric", it),
        ValueRef::Text(it) => shown::<&str>("Text", it),
        ValueRef::Bytea(it) => shown::<&[u8]>("Bytea", it),
        ValueRef::Date(it) => shown::<i32>("Date", it),
        ValueRef::Timestamp(it) => shown::<i64>("Timestamp", it),
        ValueRef::Timestamptz(it) => shown::<i64>("Timestamptz", it),
        ValueRef::Interval(it) => shown::<Interval>("Interval", it),
        ValueRef::Uuid(it) => shown::<[u8; 16]>("Uuid", it),
        ValueRef::Time(it) => shown::<i64>("Time", it),
        ValueRef::Jsonb(it) => shown::<&str>("Jsonb", it),
        ValueRef::Array(it) => {
            array(it.element, it.dimensions.iter().map(|it| (it.lower, it.length)), &it.items)
        }
        ValueRef::Record(it) => it.fields.iter().map(|it| field(&it.name, it.ty, &it.value)).collect(),
    }
}

fn sql_type(it: SqlType) -> &'static str {
    match it {
        SqlType::Unknown => "Unknown",
        SqlType::Bool => "Bool",
        SqlType::Int2 => "Int2",
        SqlType::Int4 => "Int4",
        SqlType::Int8 => "Int8",
        SqlType::Float4 => "Float4",
        SqlType::Float8 => "Float8",
        SqlType::Numeric => "Numeric",
        SqlType::Decimal { precision: 0..=u8::MAX, scale: 0..=u8::MAX } => "Decimal",
        SqlType::Text => "Text",
        SqlType::Varchar(None | Some(0..=u32::MAX)) => "Varchar",
        SqlType::Bytea => "Bytea",
        SqlType::Date => "Date",
        SqlType::Timestamp => "Timestamp",
        SqlType::Timestamptz => "Timestamptz",
        SqlType::Interval => "Interval",
        SqlType::Uuid => "Uuid",
        SqlType::Time => "Time",
        SqlType::Char(None | Some(0..=u32::MAX)) => "Char",
        SqlType::Json => "Json",
        SqlType::Jsonb => "Jsonb",
        SqlType::Name => "Name",
        SqlType::QuotedChar => "QuotedChar",
        SqlType::Record(0..=u32::MAX) => "Record",
        SqlType::Enum(0..=u32::MAX) => "Enum",
        SqlType::Reg(_) => "Reg",
        SqlType::TextBacked(it) if it.name() == "inet" => "inet",
        SqlType::TextBacked(_) => "TextBacked",
        SqlType::Array(element) => sql_type(element.ty()),
        SqlType::Fitted(fitted) => sql_type(fitted.layout()),
    }
}

struct Shown(String);

impl FromValue for Shown {
    fn from_value(it: &Value) -> Option<Self> {
        Some(Shown(value(it.clone())))
    }
}

#[test]
fn values_and_types() -> Result<()> {
    let db = Database::in_memory()?;
    let mut connection = db.connect();
    for (sql, ty, expected) in [
        ("null::bool", "Bool", "Null"),
        ("1::int2", "Int2", "Int2(1)"),
        ("1.5::float4", "Float4", "Float4(1.5)"),
        ("'a'::varchar(3)", "Varchar", "Text(\"a\")"),
        ("'\\x01'::bytea", "Bytea", "Bytea([1])"),
        ("date '1970-01-03'", "Date", "Date(2)"),
        ("timestamp '1970-01-01 00:00:01'", "Timestamp", "Timestamp(1000000)"),
        ("timestamptz '1970-01-01 00:00:01+00'", "Timestamptz", "Timestamptz(1000000)"),
        ("time '00:00:02'", "Time", "Time(2000000)"),
        ("interval '1 day'", "Interval", "Interval(Interval { months: 0, days: 1, micros: 0 })"),
        ("'[1]'::jsonb", "Jsonb", "Jsonb(\"[1]\")"),
        ("'127.0.0.1'::inet", "inet", "Text(\"127.0.0.1\")"),
        ("'[3:4]={7,null}'::int8[]", "Int8", "bigint[(3, 2)]Int8(7),Null"),
        ("row(1, true)", "Text", "Text(\"(1,t)\")"),
    ] {
        let statement = connection.prepare(&format!("select {sql}"))?;
        let Outcome::Rows(mut rows) = connection.execute_statement(&statement, &[])? else { panic!("{sql}") };
        let Field { name: _, ty: found } = rows.fields()[0].clone();
        let Batch { columns, row_count } = rows.next_batch()?.unwrap();
        let owned = orrerydb::value_at(&columns[0], found, 0)?;
        assert_eq!((sql_type(found), row_count, value(owned.clone())), (ty, 1, expected.into()));
        drop(rows);
        let read =
            |row: &orrerydb::RowRef<'_>| (value_ref(row.get_ref(0).unwrap()), row.get::<Shown>(0).unwrap().0);
        assert_eq!(connection.query_row(&statement, &[], read)?, Some((expected.into(), expected.into())));
        assert!(Value::from(ValueRef::from(&owned)).identical(&owned));
    }
    assert_eq!(
        Value::integer(70_000).natural_type().array().and_then(|it| it.element()),
        Some(SqlType::Int4)
    );
    Ok(())
}

#[test]
fn descriptions() -> Result<()> {
    let db = Database::in_memory()?;
    let mut connection = db.connect();
    let create = connection
        .prepare("create table t (id int generated always as identity primary key check (id > 0))")?;
    match connection.answer(&create, &[])? {
        Answer::Done(Tag { command, row_count, notice }) => {
            assert_eq!((command, row_count, notice), ("CREATE TABLE", None, None))
        }
        Answer::Rows(_) => panic!("it gives no rows"),
    }
    let select = connection.prepare("select id from t where id = $1")?;
    let StatementDescription { parameters, fields } = connection.describe_statement(&select)?;
    assert_eq!(
        (parameters, fields),
        (vec![SqlType::Int4], Some(vec![Field { name: "id".into(), ty: SqlType::Int4 }]))
    );
    match connection.execute_statement(&select, &[1.into()])? {
        Outcome::Rows(rows) => assert!(select.has_fields(rows.fields()) && !select.has_fields(&[])),
        Outcome::Done(_) => panic!("it gives rows"),
    }
    let TableDescription {
        name: _,
        columns,
        indexes,
        checks,
        row_estimate: _,
        byte_estimate: _,
        analyzed_row_count: _,
        view: _,
        inheritance: _,
    } = connection.describe()?.remove(0);
    let ColumnDescription { name: _, ty, not_null, default: _, identity } = columns[0].clone();
    assert_eq!(
        (ty, not_null, identity),
        (SqlType::Int4, true, Some(IdentityDescription { always: true, start: 1, increment: 1 }))
    );
    let IndexDescription {
        name: _,
        columns: _,
        unique,
        is_primary,
        is_constraint: _,
        predicate: _,
        byte_estimate: _,
    } = &indexes[0];
    let CheckDescription { name, expression: _ } = &checks[0];
    assert!(*unique && *is_primary && name == "t_id_check");
    let SchemaScript { before: _, tables, after: _ } = connection.schema_script()?;
    let TableRows { table: _, target: _, column_count, query: _ } = &tables[0];
    assert_eq!(*column_count, 1);
    assert!(orrerydb::live_relations().iter().any(|it| it.name.ends_with("locks")));
    assert_eq!(db.check()?.1.pop().map(|CheckFinding { place, message }| place + &message), None);
    Ok(())
}

#[test]
fn plain_enums_and_options() {
    let error = Database::in_memory().unwrap().connect().run("selec").unwrap_err();
    assert!(match error.duty() {
        Duty::User => true,
        Duty::Retry | Duty::Corrupt | Duty::Io | Duty::Misuse => false,
    });
    let Options {
        durability,
        memory_bytes: _,
        pool_bytes: _,
        memtable_bytes: _,
        history_seconds: _,
        history_bytes: _,
        create: _,
        read_only: _,
        seed: _,
        now: _,
        threads: _,
    } = "durability=interval:7".parse().unwrap();
    assert!(match durability {
        Durability::Interval { ms } => ms == 7,
        Durability::Full | Durability::None => false,
    });
    let (Isolation::ReadCommitted | Isolation::RepeatableRead | Isolation::Serializable) =
        Isolation::Serializable;
    let (Flow::More | Flow::Full) = Flow::More;
    let Interval { months: _, days: _, micros: _ } = Interval::default();
}

/// A disk that records which kinds of requests and replies pass, and can be full.
#[derive(Default)]
struct Recording {
    disk: MemoryDriver,
    seen: Mutex<BTreeSet<&'static str>>,
    is_full: Mutex<bool>,
}

impl Driver for Recording {
    fn perform(&self, op: DiskOp) -> DiskResult {
        let mut seen = self.seen.lock().unwrap();
        seen.extend(op.file().map(file_id));
        seen.insert(disk_op(&op));
        if *self.is_full.lock().unwrap() && matches!(op, DiskOp::Write { .. } | DiskOp::Allocate { .. }) {
            return Err(DiskError { kind: DiskErrorKind::Full, os_code: None, message: "full".into() });
        }
        let result = self.disk.perform(op);
        seen.insert(result.as_ref().map_or_else(|error| error_kind(error.kind), disk_reply));
        result
    }
}

fn file_id(it: FileId) -> &'static str {
    match it {
        FileId::Data => "Data",
        FileId::Log(0..=u64::MAX) => "Log",
        FileId::Temp(0..=u64::MAX) => "Temp",
        FileId::Stream(0..=u64::MAX) => "Stream",
    }
}

fn disk_op(it: &DiskOp) -> &'static str {
    match it {
        DiskOp::List => "List",
        DiskOp::Len { file: _ } => "Len",
        DiskOp::Read { file: _, offset: _, len: _ } => "Read",
        DiskOp::Write { file: _, offset: _, data: AlignedBuf { .. } } => "Write",
        DiskOp::Sync { file: _ } => "Sync",
        DiskOp::Allocate { file: _, len: _, fill: _ } => "Allocate",
        DiskOp::Truncate { file: _, len: _ } => "Truncate",
        DiskOp::Remove { file: _ } => "Remove",
        DiskOp::OpenStream { name: _, write: _ } => "OpenStream",
    }
}

fn disk_reply(it: &DiskReply) -> &'static str {
    match it {
        DiskReply::Files(_) => "Files",
        DiskReply::Len(_) => "Len",
        DiskReply::Read(_) => "Read",
        DiskReply::Written(_) => "Written",
        DiskReply::Stream(_) => "Stream",
        DiskReply::Done => "Done",
    }
}

fn error_kind(it: DiskErrorKind) -> &'static str {
    match it {
        DiskErrorKind::NotFound => "NotFound",
        DiskErrorKind::Full => "Full",
        DiskErrorKind::Denied => "Denied",
        DiskErrorKind::Abandoned => "Abandoned",
        DiskErrorKind::Other => "Other",
    }
}

struct Pairs(Vec<Vec<u8>>);

impl RowSink for Pairs {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.0.extend(
            rows.iter()
                .map(|&RowRef { key_prefix, key_suffix, value }| [key_prefix, key_suffix, value].concat()),
        );
        Ok(Flow::More)
    }
}

#[test]
fn a_driver_and_a_sink_of_ones_own() -> Result<()> {
    let driver = Arc::new(Recording::default());
    let db = Database::with_driver(driver.clone(), &Options::default())?;
    db.key_value().set(b"key", b"=value")?;
    db.close()?;
    let db = Database::with_driver(driver.clone(), &Options::default())?;
    let Pairs(pairs) = db.key_value().reader()?.scan(KeyRange::all(), Pairs(Vec::new()))?;
    assert_eq!(pairs, [b"key=value"]);
    let seen = driver.seen.lock().unwrap().clone();
    assert!(
        seen.is_superset(&["Data", "Log", "Read", "Write", "Written", "Sync", "Files"].into()),
        "{seen:?}"
    );
    assert!(driver.disk.files().contains_key(&FileId::Data));
    *driver.is_full.lock().unwrap() = true;
    assert_eq!(db.key_value().set(b"key", b"other").unwrap_err().code().as_str(), "53100");
    Ok(())
}
