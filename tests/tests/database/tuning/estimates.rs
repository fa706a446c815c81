//! Corrections and the network: what they learn, and that they step back when it is of no use.

use super::Bench;
use orrery_learn::{FEATURE_COUNT, Network};
use std::io::Read;
use std::path::Path;

fn estimate(bench: &mut Bench, sql: &str) -> f64 {
    let plan = bench.value(&format!("explain {sql}"));
    let rows = plan.split("rows=").nth(1).unwrap();
    rows[..rows.find(|it: char| !it.is_ascii_digit()).unwrap()].parse().unwrap()
}

fn q_error(estimate: f64, count: f64) -> f64 {
    (estimate.max(1.0) / count.max(1.0)).max(count.max(1.0) / estimate.max(1.0))
}

fn state(bench: &mut Bench, part: &str) -> String {
    bench.value(&format!("select state from orrery.tuning where part = '{part}'"))
}

#[test]
fn counted_rows_correct_other_statements_of_the_same_shape() {
    let mut bench = Bench::with_orders();
    let other = "select id from orders where country = 20 and city = 41";
    assert!(estimate(&mut bench, other) < 10.0);
    bench.repeat(200, 100, "select total from orders where city = # and country = # / 2");
    assert!(q_error(estimate(&mut bench, other), 100.0) < 2.0);
    assert!(bench.value(&format!("explain (why) {other}")).contains("  Corrected: "));
    bench.run("insert into orders (id) values (0)");
    let mut bench = bench.reopened();
    assert!(q_error(estimate(&mut bench, other), 100.0) < 2.0);
    bench.run("set orrery.tuning_estimates = off");
    assert!(estimate(&mut bench, other) < 10.0);
}

#[test]
fn corrections_that_mislead_are_demoted() {
    let mut bench = Bench::with_orders();
    // Statements of one shape. The statistics are right for most, and each fourth teaches what is wrong for those.
    for number in 0..100 {
        let (limit, count) = if number % 4 == 0 { (number, 0) } else { (number + 1, 1666) };
        let sql = format!("select id as n{number} from orders where id % 3 + {number} < {limit}");
        assert_eq!(bench.timed(100, &sql).len(), count);
    }
    assert_eq!(
        state(&mut bench, "estimates"),
        "in shadow",
        "{:?}",
        bench.lines("select * from orrery.tuning")
    );
    assert_eq!(bench.decisions(), ["trust|done"]);
    bench.replay_all();
    bench.run("revert decision 1");
    assert_eq!(state(&mut bench, "estimates"), "in use, by hand");
}

/// Statements that differ in what they do with how many rows.
fn varied(number: usize) -> String {
    let from = format!("from orders where id < {}", 2 << (number % 12));
    match number % 5 {
        0 => format!("select count(*) as n{number} {from}"),
        1 => format!("select email as n{number} {from} order by total"),
        2 => format!("select email as n{number}, count(*) {from} group by 1"),
        3 => format!("select total as n{number} {from} and email like '%9%'"),
        _ => format!(
            "select count(*) as n{number} from orders o join (select * {from}) p on p.total = o.customer"
        ),
    }
}

/// Runs statements that take as long as `nanos` says, from the network's prediction and from the cost.
fn run_varied(bench: &mut Bench, numbers: std::ops::Range<usize>, nanos: fn(u64, f64) -> f64) {
    let mut sampler = Bench::with_orders();
    for sql in numbers.map(varied) {
        sampler.repeat(2, 1, &sql);
        let sample = sampler.lines("select nodes, cost from orrery.plan_samples").pop().unwrap();
        let (digits, cost) = sample.split_once('|').unwrap();
        let byte = |at: usize| i8::from_str_radix(&digits[2 * at..2 * at + 2], 16).unwrap();
        let features: Vec<i8> = (0..digits.len() / 2).map(byte).collect();
        let log = Network::shipped().plan(features.as_chunks::<FEATURE_COUNT>().0);
        let step = nanos(orrery_learn::fixed::exp2(log), cost.parse().unwrap()) as u64 / 100 + 1;
        assert_eq!(bench.timed(step, &sql), sampler.lines(&sql));
        bench.timed(step, &sql);
    }
}

#[test]
fn the_network_takes_part_only_while_it_predicts_better() {
    let mut bench = Bench::with_orders();
    bench.run("set orrery.tuning_estimates = off");
    // The shipped model stays in shadow however well it predicts, until somebody sets it as their own.
    run_varied(&mut bench, 300..350, |predicted, _| predicted as f64);
    let verdict = "select state, predictions > 32 and 1.2 * error < error_without from orrery.tuning where part = 'network'";
    assert_eq!(bench.value(verdict), "in shadow|t");
    let digits: String = Network::shipped().to_bytes().iter().map(|it| format!("{it:02x}")).collect();
    bench.run(&format!("alter system set orrery.tuning_model = '{digits}'"));
    assert_eq!(state(&mut bench, "network"), "in shadow");
    run_varied(&mut bench, 0..100, |predicted, _| predicted as f64);
    assert_eq!(state(&mut bench, "network"), "in use", "{:?}", bench.lines("select * from orrery.tuning"));
    assert!(bench.value(&format!("explain (why) {}", varied(4))).contains(", predicted "));
    run_varied(&mut bench, 100..300, |_, cost| 100.0 * (1.0 + cost));
    assert_eq!(state(&mut bench, "network"), "in shadow", "{:?}", bench.lines("select * from orrery.tuning"));
    assert_eq!(
        bench.lines("select subject from orrery.decisions where kind = 'trust'"),
        ["network", "network"]
    );
    bench.replay_all();
}

#[test]
fn explain_predicts_the_time_that_this_machine_takes() {
    let sql = varied(1);
    for step in [100, 100_000] {
        let mut bench = Bench::with_orders();
        bench.repeat(8, step, &sql);
        let measured = bench.value("select min(nanos) / 1e6 from orrery.plan_samples");
        let line = bench.lines(&format!("explain (summary) {sql}")).pop().unwrap();
        let predicted = line.strip_prefix("Predicted Time: ").unwrap().strip_suffix(" ms").unwrap();
        assert!(
            q_error(1e3 * predicted.parse::<f64>().unwrap(), 1e3 * measured.parse::<f64>().unwrap()) < 1.5,
            "{line}, {measured}"
        );
    }
    let mut bench = Bench::with_orders();
    let predicts = |bench: &mut Bench, options: &str| {
        bench.value(&format!("explain {options} {sql}")).contains("Predicted Time")
    };
    assert!(["(summary, format json)", "(analyze, why)"].iter().all(|it| predicts(&mut bench, it)));
    assert!(!["", "analyze", "(summary, costs off)"].iter().any(|it| predicts(&mut bench, it)));
    bench.run("set orrery.tuning_network = off");
    assert!(!predicts(&mut bench, "(summary)"));
}

/// The counting queries on the tables of stats.stackexchange.com.
#[test]
#[ignore = "needs the STATS tables in ../shared/data"]
fn real_data_are_estimated_better_after_two_hundred_queries() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/data/stats");
    let counts = std::fs::read_to_string(folder.join("counts.tsv")).expect("the STATS tables are there");
    let mut bench = Bench::empty();
    bench.run(&std::fs::read_to_string(folder.join("schema.sql")).unwrap());
    for table in ["users", "posts", "badges", "postlinks", "tags"] {
        let (file, mut text) =
            (std::fs::File::open(folder.join(format!("{table}.csv.gz"))).unwrap(), Vec::new());
        flate2::read::GzDecoder::new(file).read_to_end(&mut text).unwrap();
        let mut copy =
            bench.connection.copy_in(&format!("copy {table} from stdin with (format csv, header)")).unwrap();
        copy.write(&text).unwrap();
        copy.finish().unwrap();
    }
    bench.run("checkpoint; analyze");
    let queries: Vec<(&str, &str)> = counts.lines().map(|line| line.split_once('\t').unwrap()).collect();
    let (run, others) = queries.split_at(200);
    let errors = |bench: &mut Bench| {
        let error = |(count, sql): &(&str, &str)| {
            q_error(estimate(bench, &sql.replace("count(*)", "1")), count.parse().unwrap())
        };
        let mut all: Vec<f64> = others.iter().map(error).collect();
        all.sort_by(f64::total_cmp);
        [50, 95].map(|percent| all[(all.len() - 1) * percent / 100])
    };
    let before = errors(&mut bench);
    run.iter().for_each(|(count, sql)| assert_eq!(bench.timed(100, sql), [*count]));
    let after = errors(&mut bench);
    println!(
        "Q-error of {} queries, median and 95th percentile: {before:.2?} before, {after:.2?} after",
        others.len()
    );
    // The gain is in the tail. The median must stay about what the statistics give.
    assert!(after[0] <= 1.05 * before[0] && after[1] <= 15.0);
}
