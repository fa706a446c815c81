//! What `auto` gains of what a hand-made set of indexes gains, which statement loses most by it, and how long one stays slow after a drift.

use super::Contender;
use crate::measure::median;
use orrery_tests::{tpch, workloads};
use orrery_workload::{Schema, Workload};
use orrerydb::Connection;
use std::collections::BTreeMap;

/// Statements of a workload's pass: a day.
const PASS_STATEMENT_COUNT: usize = 1440;
/// Passes of TPC-H after which the guard has had its runs, and of those, the last that count.
const TPCH_PASS_COUNT: usize = 16;
const RUN_COUNT: usize = 5;
const SLOW_FACTOR: f64 = 1.2;

/// A statement's name, and its text.
type Pass = Vec<(String, String)>;
/// The runs of each statement: each run's nanoseconds on each contender.
type Times<const N: usize> = BTreeMap<String, Vec<[f64; N]>>;

/// Prints the rows of one of `orrery workload`'s schemas.
pub fn of_workload(schema: Schema, name: &str) {
    let workload = Workload::new(schema, 7, 1.0).expect("a workload");
    let fill = |connection: &mut Connection| workloads::load(connection, &workload).expect("the load");
    let mut stream = workload.statements().map(|it| (it.template.to_owned(), it.text));
    let passes: Vec<Pass> = (0..5).map(|_| stream.by_ref().take(PASS_STATEMENT_COUNT).collect()).collect();
    let mut auto = compare(name, &fill, &workload.best_indexes().join(";"), &passes[..3], 1);

    // A twin has the same rows and indexes, and is told of the drift at once.
    let own = auto.texts("select definition from orrery.indexes").join(";");
    let mut twin = Contender::new("off", fill);
    twin.run(&own);
    run(&passes[..3], [&mut twin]);
    for contender in [&mut auto, &mut twin] {
        contender.run(&format!("{}; checkpoint", workload.drift().join(";")));
    }
    twin.run("analyze");
    let times = run(&passes[3..], [&mut auto, &mut twin]);
    let (count, slowest) =
        times.iter().map(|(name, runs)| (slow_run_count(runs), name)).max().expect("a statement");
    if is_verbose() {
        for (name, runs) in &times {
            let [ours, twins] =
                [0, 1].map(|at| median(&mut runs.iter().map(|it| it[at]).collect::<Vec<_>>()) / 1e3);
            println!(
                "    {name}: {ours:.1} µs, the twin {twins:.1}; slow for {} of {} runs",
                slow_run_count(runs),
                runs.len()
            );
        }
        show_decisions(&mut auto);
    }
    let [ours, twins] = total(&times);
    println!("  drift: {:.2} of the twin's time; slow for longest: {slowest}, {count} runs", ours / twins);
}

/// Prints the rows of TPC-H.
pub fn of_tpch(scale: f64) {
    let Some(corpus) = tpch::corpus() else {
        return println!("tuning tpch: left out, the queries are not here");
    };
    let query = |number| (format!("q{number:02}"), tpch::query(&corpus, number).expect("a query"));
    let passes = vec![(1..=tpch::QUERY_COUNT).map(query).collect(); TPCH_PASS_COUNT];
    let fill = |connection: &mut Connection| tpch::load(connection, scale).expect("the load");
    let mut auto = compare(&format!("tpch {scale}"), &fill, tpch::INDEXES, &passes, RUN_COUNT);
    if is_verbose() {
        show_decisions(&mut auto);
    }
}

/// The first pass teaches, the second is measured, and the last ones say what lasts. Gives the database that tuned itself.
fn compare(
    name: &str,
    fill: &dyn Fn(&mut Connection),
    indexes: &str,
    passes: &[Pass],
    last_count: usize,
) -> Contender {
    let [mut bare, mut by_hand, mut auto] = ["off", "off", "auto"].map(|mode| Contender::new(mode, fill));
    by_hand.run(&format!("{indexes}; checkpoint; analyze"));
    run(&passes[..1], [&mut bare, &mut by_hand, &mut auto]);
    auto.run("tune");
    let [none, theirs, ours] = total(&run(&passes[1..2], [&mut bare, &mut by_hand, &mut auto]));
    println!(
        "tuning {name}: a pass takes {:.0} ms without indexes, {:.0} by hand, {:.0} in auto: {:.0} % of the gain",
        none / 1e6,
        theirs / 1e6,
        ours / 1e6,
        100.0 * (none - ours) / (none - theirs)
    );
    let (middle, last) = passes[2..].split_at(passes.len() - 2 - last_count);
    run(middle, [&mut bare, &mut auto]);
    let times = run(last, [&mut bare, &mut auto]);
    for is_query in [true, false] {
        let is_of_kind = |name: &str| {
            let text = last.iter().flatten().find(|it| it.0 == name).map_or("", |it| &it.1);
            is_query != ["INSERT", "UPDATE", "DELETE"].iter().any(|verb| text.starts_with(verb))
        };
        let ratio = |runs: &[[f64; 2]]| median(&mut runs.iter().map(|it| it[1] / it[0]).collect::<Vec<_>>());
        let ratios = times.iter().filter(|it| is_of_kind(it.0)).map(|(name, runs)| (ratio(runs), name));
        if let Some((ratio, name)) = ratios.max_by(|a, b| a.0.total_cmp(&b.0)) {
            let kind = if is_query { "query" } else { "write" };
            println!("  the {kind} that loses most: {name}, {ratio:.2} of its time without tuning");
        }
    }
    auto
}

fn is_verbose() -> bool {
    std::env::var_os("ORRERY_DECISIONS").is_some()
}

fn show_decisions(auto: &mut Contender) {
    let listed =
        "select concat_ws('  ', id, kind, state, left(action, 150), left(reason, 80)) from orrery.decisions";
    let plans =
        "select concat_ws('  ', left(statement, 60), state, calls, median_ms, cost, plan) from orrery.plans";
    [listed, plans].iter().flat_map(|sql| auto.texts(sql)).for_each(|it| println!("    {it}"));
}

/// Each statement on one contender after the other, and each time on another one first.
fn run<const N: usize>(passes: &[Pass], contenders: [&mut Contender; N]) -> Times<N> {
    let mut times = Times::new();
    for (name, text) in passes.iter().flatten() {
        let (runs, mut nanos) = (times.entry(name.clone()).or_default(), [0.0; N]);
        for at in (0..N).map(|turn| (turn + runs.len()) % N) {
            nanos[at] = contenders[at].time(text);
        }
        runs.push(nanos);
    }
    times
}

fn total<const N: usize>(times: &Times<N>) -> [f64; N] {
    std::array::from_fn(|at| times.values().flatten().map(|it| it[at]).sum())
}

/// The most runs in a row in which the median of the last few was slow.
fn slow_run_count(runs: &[[f64; 2]]) -> usize {
    let ratios: Vec<f64> = runs.iter().map(|[ours, twins]| ours / twins).collect();
    let is_slow: Vec<bool> =
        ratios.windows(RUN_COUNT).map(|it| median(&mut it.to_vec()) > SLOW_FACTOR).collect();
    is_slow.split(|it| !it).map(<[bool]>::len).max().unwrap_or(0)
}
