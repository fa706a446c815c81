//! Window functions and aggregates over one table, beside SQLite by the same SQL text; and how long joins of ten tables and more take to
//! plan.

use crate::measure::{Cost, Keys, OURS_ONLY, interleaved, median, per_unit};
use crate::{Choice, print};
use orrerydb::{Connection, Database};
use std::path::Path;
use std::sync::atomic::Ordering;

const ROW_COUNT: u64 = 200_000;
const ROUNDS: usize = 5;

const SCHEMA: &str = "create table m (id integer primary key, few integer not null, many integer not null, a integer not null)";

/// What is asked, each with one number as its answer, so that handing rows over is no part of it.
const QUERIES: [(&str, &str); 7] = [
    ("running sum", "select sum(s) from (select sum(a) over (order by id) as s from m) as t"),
    (
        "rank over partitions",
        "select sum(r) from (select rank() over (partition by few order by a) as r from m) as t",
    ),
    (
        "moving average",
        "select count(*) from (select avg(a) over (order by id rows between 9 preceding and current row) as v from m) as t
         where v > 500000",
    ),
    ("group by, 10 groups", "select max(s) from (select few, sum(a) as s, count(*) as n from m group by few) as t"),
    (
        "group by, 50,000 groups",
        "select max(s) from (select many, sum(a) as s, count(*) as n from m group by many) as t",
    ),
    ("count distinct", "select count(distinct many) from m"),
    ("count distinct, a group", "select sum(n) from (select few, count(distinct many) as n from m group by few) as t"),
];

/// Prints the rows.
pub fn run(folder: &Path, choice: &Choice) {
    if choice.wants("analysis") {
        analysis(folder);
    }
    if choice.wants("planning") {
        planning();
    }
}

fn analysis(folder: &Path) {
    let mut keys = Keys::new(7);
    let rows: Vec<String> = (1..=ROW_COUNT)
        .map(|id| format!("({id}, {}, {}, {})", keys.below(10), keys.below(50_000), keys.below(1_000_000)))
        .collect();
    let inserts: Vec<String> =
        rows.chunks(1000).map(|rows| format!("insert into m values {}", rows.join(", "))).collect();
    let inserts = format!("begin; {}; commit", inserts.join("; "));
    let orrery = Database::open(folder.join("analysis.orrery")).expect("orrery opens");
    let mut connection = orrery.connect();
    connection.set("orrery.result_cache", "off").expect("a setting");
    connection.run("set max_parallel_workers_per_gather = 0").ok();
    connection.run(SCHEMA).expect("schema");
    connection.run(&inserts).expect("rows");
    connection.run("checkpoint; analyze").expect("analyze");
    let sqlite = rusqlite::Connection::open(folder.join("analysis.sqlite")).expect("sqlite opens");
    sqlite.execute_batch("pragma journal_mode = wal; pragma cache_size = -262144").expect("pragmas");
    sqlite.execute_batch(&format!("{SCHEMA}; {inserts}; analyze")).expect("rows");
    for (name, query) in QUERIES {
        let (mut our_answer, mut their_answer) = (0, 0);
        let mut ours = || per_unit(ROW_COUNT, || our_answer = number(&mut connection, query));
        let mut theirs = || {
            per_unit(ROW_COUNT, || {
                their_answer = sqlite.query_row(query, [], |row| row.get(0)).expect("query");
            })
        };
        let costs = interleaved(ROUNDS, &mut [("orrery", &mut ours), ("sqlite", &mut theirs)]);
        assert!(OURS_ONLY.load(Ordering::Relaxed) || our_answer == their_answer, "{name}: one answer");
        print(&format!("{name}, a row"), &costs);
    }
}

fn number(connection: &mut Connection, query: &str) -> i64 {
    let mut rows = connection.query(query, &[]).expect("query");
    let row = rows.next().expect("a row").expect("a row");
    row.text(0).expect("a column").expect("a number").parse().expect("a whole number")
}

/// The join-order set of the tests: its plans are golden, here it is the clock's turn.
fn planning() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/plans/joins");
    let read = |name: &str| std::fs::read_to_string(folder.join(name)).expect("the join-order set");
    let mut connection = Database::in_memory().expect("a database").connect();
    connection.set("orrery.result_cache", "off").expect("a setting");
    connection.run(&read("schema.sql")).expect("schema");
    let queries = read("queries.sql");
    let queries = queries.split("\n\n").filter_map(|query| query.trim().split_once('\n'));
    let mut costs: Vec<Cost> = Vec::new();
    for (_, query) in queries {
        let mut rounds: Vec<f64> = (0..ROUNDS)
            .map(|round| {
                // Another text each time: plans are kept.
                let explain = format!("explain /* {round} */ {query}");
                per_unit(1, || connection.run(&explain).expect("a plan")).cpu_ns
            })
            .collect();
        let cpu_ns = median(&mut rounds);
        costs.push(Cost { cpu_ns, wall_ns: cpu_ns });
    }
    costs.sort_by(|one, other| one.cpu_ns.total_cmp(&other.cpu_ns));
    print("planning a join of 10 to 13 tables, median of queries", &[("orrery", costs[costs.len() / 2])]);
    print("planning a join of 10 to 13 tables, the longest", &[("orrery", costs[costs.len() - 1])]);
}
