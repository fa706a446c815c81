//! Steady state: the same small transactions for long, so that checkpoints, history and free space have settled. What counts is
//! everything: the work of all threads, the checkpoint at the end, and the bytes given to the system to write. The last tenth of
//! a run beside the second one says whether time grows with the operations; the file's size at half of the run and at its end,
//! whether it does.
//!
//! Both contenders run the same SQL text, one after the other in each round. Ours closes each turn with a checkpoint, which leaves
//! nothing to do for its housekeeping while SQLite is measured.

use crate::Choice;
use crate::measure::{Cost, Keys, OURS_ONLY, median, per_unit, written_bytes};
use orrerydb::{Connection, Database, Durability, Options, Value};
use rusqlite::types::Assign;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

const ROUNDS: usize = 3;
/// Parts of a round that are timed apart.
const PARTS: u64 = 10;
/// `durability=interval` beside `synchronous=NORMAL`: either may lose the last moments, neither its integrity.
const INTERVAL: Durability = Durability::Interval { ms: 10 };

/// A parameter.
#[derive(Clone, Copy)]
enum Param<'a> {
    Int(i64),
    Text(&'a str),
}

impl rusqlite::ToSql for Param<'_> {
    fn to_sql(&self, parameter: Assign) -> rusqlite::Result<()> {
        match self {
            Param::Int(number) => number.to_sql(parameter),
            Param::Text(text) => text.to_sql(parameter),
        }
    }
}

impl From<&Param<'_>> for Value {
    fn from(param: &Param<'_>) -> Value {
        match *param {
            Param::Int(number) => Value::Int8(number),
            Param::Text(text) => text.into(),
        }
    }
}

/// What both contenders do.
trait Sql {
    /// Runs a statement that gives no rows.
    fn run(&mut self, sql: &str, params: &[Param<'_>]);
    /// The number in the first row.
    fn number(&mut self, sql: &str) -> i64;
    /// Folds everything into the file.
    fn checkpoint(&mut self);
}

struct Ours(Database, Connection);

impl Sql for Ours {
    fn run(&mut self, sql: &str, params: &[Param<'_>]) {
        let statement = self.1.prepare(sql).expect("prepare");
        let params: Vec<Value> = params.iter().map(Value::from).collect();
        self.1.execute_prepared(&statement, &params).expect("execute");
    }
    fn number(&mut self, sql: &str) -> i64 {
        let statement = self.1.prepare(sql).expect("prepare");
        self.1.query_row(&statement, &[], |row| row.i64(0)).expect("query").expect("a row")
    }
    fn checkpoint(&mut self) {
        self.0.checkpoint().expect("checkpoint");
    }
}

struct Peer(rusqlite::Connection);

impl Sql for Peer {
    fn run(&mut self, sql: &str, params: &[Param<'_>]) {
        let mut statement = self.0.prepare_cached(sql).expect("prepare");
        statement.execute(rusqlite::params_from_iter(params)).expect("execute");
    }
    fn number(&mut self, sql: &str) -> i64 {
        self.0.prepare_cached(sql).expect("prepare").query_row([], |row| row.get(0)).expect("a row")
    }
    fn checkpoint(&mut self) {
        self.0.query_row("pragma wal_checkpoint(truncate)", [], |_| Ok(())).expect("checkpoint");
    }
}

/// What is done for long.
struct Workload {
    /// Its name on the command line, and in words.
    names: [&'static str; 2],
    /// SQLite's `integer primary key` is a `bigint` here.
    schema: &'static str,
    /// Rows before it begins, each by [`Workload::insert`].
    row_count: fn(i64) -> i64,
    insert: &'static str,
    value_bytes: usize,
    /// Operations of one transaction; those of 1 are durable by and by, the others when they answer.
    batch: u64,
    operation_count: fn(i64) -> u64,
    /// One operation: its number, the rows there were at first, and 100 bytes or more of text.
    step: fn(&mut dyn Sql, u64, i64, &str),
}

const TABLE: &str = "create table t(id bigint primary key, a bigint not null, b text not null)";
const INSERT: &str = "insert into t values ($1, $2, $3)";

fn random_id(at: u64, row_count: i64) -> Param<'static> {
    Param::Int(Keys::new(at).below(row_count as u64) as i64)
}

const WORKLOADS: &[Workload] = &[
    Workload {
        names: ["interval", "insert a row, a transaction each, interval : NORMAL"],
        schema: TABLE,
        row_count: |_| 0,
        insert: INSERT,
        value_bytes: 100,
        batch: 1,
        operation_count: |rows| rows as u64 / 2,
        step: |sql, at, _, text| {
            sql.run(INSERT, &[Param::Int(at as i64), Param::Int(1), Param::Text(text)]);
        },
    },
    Workload {
        names: ["update", "update of a random row, 100 a transaction"],
        schema: TABLE,
        row_count: |rows| rows,
        insert: INSERT,
        value_bytes: 100,
        batch: 100,
        operation_count: |rows| rows.min(1_000_000) as u64,
        step: |sql, at, rows, _| {
            sql.run("update t set a = a + 1 where id = $1", &[random_id(at, rows)]);
        },
    },
    Workload {
        names: ["queue", "queue of 1,000 rows: insert, find the first, delete it"],
        schema: TABLE,
        row_count: |_| 1000,
        insert: INSERT,
        value_bytes: 100,
        batch: 1,
        operation_count: |rows| rows as u64 / 2,
        step: |sql, at, rows, text| {
            sql.run(INSERT, &[Param::Int(rows + at as i64), Param::Int(1), Param::Text(text)]);
            let first = sql.number("select id from t order by id limit 1");
            sql.run("delete from t where id = $1", &[Param::Int(first)]);
        },
    },
    Workload {
        names: ["counter", "one row of 100 updated, a transaction each"],
        schema: TABLE,
        row_count: |_| 100,
        insert: INSERT,
        value_bytes: 100,
        batch: 1,
        operation_count: |rows| rows as u64,
        step: |sql, _, _, _| sql.run("update t set a = a + 1 where id = $1", &[Param::Int(7)]),
    },
    Workload {
        names: ["indexed", "update of an indexed column, random rows, 100 a transaction"],
        schema: "create table t(id bigint primary key, a bigint not null, b text not null); create index i on t(a)",
        row_count: |rows| rows / 4,
        insert: INSERT,
        value_bytes: 100,
        batch: 100,
        operation_count: |rows| rows as u64 / 2,
        step: |sql, at, rows, _| {
            let new = Param::Int(Keys::new(!at).below(1 << 40) as i64);
            sql.run("update t set a = $1 where id = $2", &[new, random_id(at, rows)]);
        },
    },
    Workload {
        names: ["values", "update of a value of 64 KiB, random rows of 1,000, 10 a transaction"],
        schema: TABLE,
        row_count: |_| 1000,
        insert: INSERT,
        value_bytes: 64 << 10,
        batch: 10,
        operation_count: |rows| rows as u64 / 50,
        step: |sql, at, rows, text| {
            sql.run("update t set b = $1 where id = $2", &[Param::Text(text), random_id(at, rows)]);
        },
    },
];

/// What a round came to.
struct Round {
    cost: Cost,
    /// CPU nanoseconds of an operation in the second part and in the last.
    early_ns: f64,
    late_ns: f64,
    written_bytes: f64,
}

/// Prints the rows.
pub fn run(folder: &Path, row_count: i64, choice: &Choice) {
    for workload in WORKLOADS.iter().filter(|it| choice.wants(it.names[0])) {
        compare(folder, workload, row_count);
    }
}

fn compare(folder: &Path, workload: &Workload, row_count: i64) {
    let path = |name: &str| folder.join(format!("{}.{name}", workload.names[0]));
    let paths = [path("orrery"), path("sqlite")];
    let mut contenders: Vec<(&str, Box<dyn Sql>)> = vec![
        ("orrery", Box::new(open_ours(&paths[0], workload))),
        ("sqlite", Box::new(open_peer(&paths[1], workload))),
    ];
    if OURS_ONLY.load(Ordering::Relaxed) {
        contenders.truncate(1);
    }
    // Several: SQLite leaves pages alone that would be written as they are.
    let texts: Vec<String> = ('a'..='z').map(|it| it.to_string().repeat(workload.value_bytes)).collect();
    let first_rows = (workload.row_count)(row_count);
    for (_, sql) in &mut contenders {
        sql.run("begin", &[]);
        for id in 0..first_rows {
            sql.run(workload.insert, &[Param::Int(id), Param::Int(id), Param::Text(&texts[0])]);
        }
        sql.run("commit", &[]);
        sql.checkpoint();
    }
    let mut rounds: Vec<Vec<Round>> = contenders.iter().map(|_| Vec::new()).collect();
    let mut sizes = vec![[0; 2]; contenders.len()];
    let count = (workload.operation_count)(row_count) / ROUNDS as u64;
    for round in 0..ROUNDS as u64 {
        for (index, (_, sql)) in contenders.iter_mut().enumerate() {
            rounds[index].push(one_round(&mut **sql, workload, round * count, count, (first_rows, &texts)));
            sizes[index][usize::from(round > 0)] = file_bytes(&paths[index]);
        }
    }
    let all =
        |rounds: &[Round], pick: fn(&Round) -> f64| median(&mut rounds.iter().map(pick).collect::<Vec<_>>());
    let ours = all(&rounds[0], |it| it.cost.cpu_ns);
    for (index, (name, _)) in contenders.iter().enumerate() {
        let it = &rounds[index];
        let cpu_ns = all(it, |it| it.cost.cpu_ns);
        println!(
            "{:<78} {cpu_ns:>9.0} ns  {:>5.2}  wall {:>9.0} ns, {:>7.0} bytes written, last part by second {:.2}, file {} -> {} MiB",
            format!("{}: {name}", workload.names[1]),
            cpu_ns / ours,
            all(it, |it| it.cost.wall_ns),
            all(it, |it| it.written_bytes),
            it.last().map_or(0.0, |it| it.late_ns / it.early_ns),
            sizes[index][0] >> 20,
            sizes[index][1] >> 20,
        );
    }
}

fn one_round(sql: &mut dyn Sql, workload: &Workload, first: u64, count: u64, row: (i64, &[String])) -> Round {
    let written_before = written_bytes();
    let mut parts = Vec::new();
    let part = (count / PARTS).max(1);
    let cost = per_unit(count, || {
        for at in (0..count).step_by(part as usize) {
            let until = count.min(at + part);
            parts.push(per_unit(until - at, || {
                for at in first + at..first + until {
                    if workload.batch > 1 && (at % workload.batch == 0 || at == first) {
                        sql.run("begin", &[]);
                    }
                    (workload.step)(sql, at, row.0, &row.1[at as usize % row.1.len()]);
                    if workload.batch > 1
                        && (at % workload.batch == workload.batch - 1 || at + 1 == first + count)
                    {
                        sql.run("commit", &[]);
                    }
                }
            }));
        }
        sql.checkpoint();
    });
    let written_bytes = (written_bytes() - written_before) as f64 / count as f64;
    let (early_ns, late_ns) = (parts[1].cpu_ns, parts[parts.len() - 1].cpu_ns);
    Round { cost, early_ns, late_ns, written_bytes }
}

fn open_ours(path: &Path, workload: &Workload) -> Ours {
    let options = Options {
        pool_bytes: Some(256 << 20),
        memtable_bytes: Some(crate::peers::orrery::MEMTABLE_BYTES),
        durability: if workload.batch == 1 { INTERVAL } else { Durability::Full },
        ..Options::default()
    };
    let db = Database::open_with(path, &options).expect("orrery opens");
    let mut connection = db.connect();
    connection.set("orrery.result_cache", "off").expect("a setting");
    connection.run(workload.schema).expect("table");
    Ours(db, connection)
}

fn open_peer(path: &Path, workload: &Workload) -> Peer {
    let db = rusqlite::Connection::open(path).expect("sqlite opens");
    db.pragma_update(None, "journal_mode", "wal").expect("wal");
    let synchronous = if workload.batch == 1 { "normal" } else { "full" };
    db.pragma_update(None, "synchronous", synchronous).expect("synchronous");
    db.pragma_update(None, "cache_size", -262_144).expect("cache");
    db.execute_batch(&workload.schema.replace("bigint", "integer")).expect("table");
    Peer(db)
}

/// Bytes of a database: its file, and what is beside it.
fn file_bytes(path: &Path) -> u64 {
    let name = path.file_name().expect("a name").to_string_lossy().into_owned();
    let len = |path: PathBuf| std::fs::metadata(path).map_or(0, |it| it.len());
    let mut total = 0;
    for entry in std::fs::read_dir(path.parent().expect("a folder")).expect("the folder") {
        let path = entry.expect("an entry").path();
        let is_ours = path.file_name().is_some_and(|it| it.to_string_lossy().starts_with(&name));
        if is_ours && path.is_dir() {
            let files = std::fs::read_dir(path).expect("the log's folder");
            total += files.map(|it| len(it.expect("an entry").path())).sum::<u64>();
        } else if is_ours {
            total += len(path);
        }
    }
    total
}
