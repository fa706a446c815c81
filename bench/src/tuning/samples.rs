//! What the shipped network is trained on (`cargo xtask train`): the streams of `orrery workload`, and queries drawn at random over the
//! tables of TPC-H, each at two sizes, with and without indexes. No query of a benchmark is among them.

use super::Contender;
use crate::measure::Keys;
use orrery_tests::{tpch, workloads};
use orrery_workload::{Schema, Workload};
use std::collections::BTreeSet;

const QUERY_COUNT: usize = 300;
const RUN_COUNT: usize = 3;

/// A referencing table, the table that it references, and how.
const JOINS: [(&str, &str, &str); 8] = [
    ("lineitem", "orders", "l_orderkey = o_orderkey"),
    ("lineitem", "part", "l_partkey = p_partkey"),
    ("lineitem", "supplier", "l_suppkey = s_suppkey"),
    ("orders", "customer", "o_custkey = c_custkey"),
    ("customer", "nation", "c_nationkey = n_nationkey"),
    ("partsupp", "part", "ps_partkey = p_partkey"),
    ("partsupp", "supplier", "ps_suppkey = s_suppkey"),
    ("nation", "region", "n_regionkey = r_regionkey"),
];

/// A table, columns of numbers with about their greatest values, and a column of text.
type Columns = (&'static str, &'static [(&'static str, u64)], &'static str);
const COLUMNS: [Columns; 8] = [
    (
        "lineitem",
        &[("l_orderkey", 60_000), ("l_partkey", 2000), ("l_suppkey", 100), ("l_quantity", 50)],
        "l_shipmode",
    ),
    ("orders", &[("o_orderkey", 60_000), ("o_custkey", 1500), ("o_totalprice", 400_000)], "o_clerk"),
    ("customer", &[("c_custkey", 1500), ("c_nationkey", 25), ("c_acctbal", 10_000)], "c_mktsegment"),
    ("part", &[("p_partkey", 2000), ("p_size", 50)], "p_type"),
    ("partsupp", &[("ps_partkey", 2000), ("ps_suppkey", 100), ("ps_availqty", 10_000)], "ps_comment"),
    ("supplier", &[("s_suppkey", 100), ("s_acctbal", 10_000)], "s_name"),
    ("nation", &[("n_nationkey", 25)], "n_name"),
    ("region", &[("r_regionkey", 5)], "r_name"),
];

/// JSON Lines, as `train/README.md` describes them.
pub fn lines() -> String {
    let (mut all, mut keys) = (BTreeSet::new(), Keys::new(1));
    let mut measure = |contender: &mut Contender, texts: &mut dyn Iterator<Item = String>| {
        for (number, text) in texts.enumerate() {
            contender.time(&text);
            if number % 100 == 99 {
                all.extend(contender.texts("select row_to_json(s) from orrery.plan_samples s"));
            }
        }
    };
    for size in [1.0, 4.0] {
        let mut contender = Contender::new("advise", |it| tpch::load(it, size / 100.0).expect("the load"));
        for indexes in ["", tpch::INDEXES] {
            contender.run(&format!("{indexes} checkpoint"));
            measure(&mut contender, &mut (0..QUERY_COUNT).flat_map(|_| vec![query(&mut keys); RUN_COUNT]));
        }
        for schema in [Schema::Shop, Schema::Forum, Schema::Telemetry] {
            let workload = Workload::new(schema, 1, size / 8.0).expect("a workload");
            let mut contender =
                Contender::new("advise", |it| workloads::load(it, &workload).expect("the load"));
            let mut stream = workload.statements().map(|it| it.text);
            for indexes in [String::new(), workload.best_indexes().join(";")] {
                contender.run(&format!("{indexes}; checkpoint; analyze"));
                measure(&mut contender, &mut stream.by_ref().take(1000));
            }
        }
    }
    all.into_iter().map(|line| line + "\n").collect()
}

fn pick<T: Copy>(keys: &mut Keys, all: &[T]) -> T {
    all[keys.below(all.len() as u64) as usize]
}

/// A table and some of those that it references, so that no join has more rows than that table.
fn query(keys: &mut Keys) -> String {
    let mut tables =
        vec![pick(keys, &["lineitem", "lineitem", "orders", "orders", "partsupp", "customer", "part"])];
    let mut conditions = Vec::new();
    for (from, to, on) in JOINS {
        if tables.contains(&from) && keys.below(5) < 2 {
            tables.push(to);
            conditions.push(on.to_owned());
        }
    }
    let columns: Vec<Columns> = COLUMNS.into_iter().filter(|it| tables.contains(&it.0)).collect();
    for _ in 0..keys.below(4) {
        let (_, numbers, text) = pick(keys, &columns);
        let (number, max) = pick(keys, numbers);
        let (value, width) = (keys.below(max), max >> keys.below(10));
        conditions.push(match keys.below(6) {
            0 => format!("{number} = {value}"),
            1 => format!("{number} < {width}"),
            2 => format!("{text} like '%{}%'", pick(keys, &["A", "AI", "1", "the"])),
            _ => format!("{number} between {value} and {}", value + width),
        });
    }
    let (_, numbers, text) = pick(keys, &columns);
    let (number, other) = (pick(keys, numbers).0, pick(keys, columns[0].1).0);
    conditions.extend(conditions.is_empty().then(|| format!("{number} > 0")));
    let from = format!("from {} where {}", tables.join(", "), conditions.join(" and "));
    match keys.below(6) {
        0 => format!("select count(*), sum({number}) {from}"),
        1 => format!("select {text}, count(*), avg({other}) {from} group by 1 order by 2 desc"),
        2 => format!("select {number}, sum({other}) {from} group by 1"),
        3 => format!("select {text}, {other} {from} order by {number} limit {}", 1 << keys.below(8)),
        4 => format!("select {text}, {other} {from} order by 1, 2"),
        _ => format!("select {number}, {other}, {text} {from}"),
    }
}
