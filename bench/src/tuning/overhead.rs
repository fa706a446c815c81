//! What self-tuning costs a database that has the indexes it needs, on the system's clock; and what the network takes for a statement.

use super::Contender;
use crate::measure::{Keys, interleaved, per_unit};
use crate::print;
use orrery_learn::{FEATURE_COUNT, Network};
use orrerydb::MemoryDriver;
use orrerydb::Value;
use std::hint::black_box;
use std::sync::Arc;

const ROW_COUNT: u64 = 100_000;
const ROUNDS: usize = 41;

/// Prints a row a statement.
pub fn run() {
    let table = format!(
        "create table t (id bigint primary key, a bigint, b text); create index ta on t (a);
         insert into t select n, n / 10, repeat('x', 100) from generate_series(0, {ROW_COUNT}) as s(n)"
    );
    let contender =
        |mode| Contender::on(Arc::new(MemoryDriver::new()), mode, |it| it.run(&table).expect("the load"));
    let mut contenders = ["off", "auto"].map(contender);
    for (name, sql, count) in [
        ("a row by its key", "select b from t where id = $1", 50_000),
        ("ten rows by an index", "select max(b) from t where a = $1 / 10", 5_000),
        ("a thousand rows", "select max(b) from t where id between $1 and $1 + 999", 500),
    ] {
        let [mut off, mut auto] = contenders.each_mut().map(|contender| {
            let (statement, mut keys) = (contender.connection.prepare(sql).expect("SQL"), Keys::new(1));
            move || {
                per_unit(count, || {
                    for _ in 0..count {
                        let key = Value::Int8(keys.below(ROW_COUNT) as i64);
                        let rows = contender.connection.query_prepared(&statement, &[key]).expect("rows");
                        assert_eq!(rows.count(), 1);
                    }
                })
            }
        });
        print(
            &format!("tuning, {name}"),
            &interleaved(ROUNDS, &mut [("off", &mut off), ("auto", &mut auto)]),
        );
    }
    let plan: Vec<[i8; FEATURE_COUNT]> =
        (0..16).map(|node| std::array::from_fn(|at| (node * at % 100) as i8)).collect();
    let mut infer =
        || per_unit(100, || (0..800).for_each(|_| _ = black_box(Network::shipped().plan(black_box(&plan)))));
    print("tuning, 8 plans of 16 operators", &interleaved(ROUNDS, &mut [("network", &mut infer)]));
}
