//! What the workloads promise without a database: the same bytes, skew, correlation, and the patterns of the week.

use std::collections::{BTreeMap, BTreeSet};

use orrery_base::hash::hash64;
use orrery_workload::{Part, START, Schema, Value, Workload};

const HOUR: u64 = 3_600_000_000;

/// A change of these hashes changes every figure that was measured on the workloads.
#[test]
fn a_seed_gives_the_same_bytes_everywhere() {
    let hash = |schema, seed| {
        let (workload, mut script) = (Workload::new(schema, seed, 0.01).unwrap(), Vec::new());
        for part in [Part::Schema, Part::Data, Part::Statements(2_000)] {
            workload.write(part, &mut script).unwrap();
        }
        format!("{:016x}", hash64(0, &script))
    };
    assert_eq!(
        Schema::ALL.map(|schema| hash(schema, 1)),
        ["500a2103a9719a50", "35fd998a15f50593", "106082ac75bfc68d"]
    );
    assert_ne!(hash(Schema::Shop, 1), hash(Schema::Shop, 2));
}

#[test]
fn every_scale_gives_rows_and_statements() {
    for schema in Schema::ALL {
        for scale in [0.01, 0.013, 1.0, 10_000.0] {
            let workload = Workload::new(schema, u64::MAX, scale).unwrap();
            assert!(workload.tables().iter().all(|table| workload.rows(table).take(30).count() == 30));
            assert_eq!(workload.statements().take(500).count(), 500);
        }
        assert!([0.0, -1.0, f64::NAN, 1e5].iter().all(|scale| Workload::new(schema, 1, *scale).is_err()));
    }
}

#[test]
fn references_are_skewed_and_lead_to_rows() {
    let check = |schema, child: &str, name: &str, parent: &str| {
        let (references, keys) = (column(schema, child, name), column(schema, parent, "id"));
        let counts = counts(&references);
        assert!(counts.keys().all(|key| keys.binary_search(key).is_ok()), "{child}.{name}");
        let mut counts: Vec<usize> = counts.into_values().collect();
        counts.sort_unstable();
        let top_tenth: usize = counts.iter().rev().take(keys.len() / 10).sum();
        assert!(top_tenth * 100 > references.len() * 35, "{child}.{name}: {top_tenth}");
    };
    check(Schema::Shop, "orders", "customer_id", "customers");
    check(Schema::Shop, "items", "product_id", "products");
    check(Schema::Forum, "posts", "thread_id", "threads");
    check(Schema::Forum, "follows", "followee_id", "users");
    check(Schema::Telemetry, "readings", "device_id", "devices");
}

#[test]
fn columns_depend_on_each_other() {
    let check = |schema, table, given, other| {
        assert_depends(&column(schema, table, given), &column(schema, table, other));
    };
    check(Schema::Shop, "customers", "city", "country");
    check(Schema::Shop, "products", "category_id", "brand");
    check(Schema::Telemetry, "devices", "site_id", "model");
}

#[test]
fn tables_depend_on_each_other() {
    let check = |schema, (child, reference, other), (parent, given)| {
        let parents: BTreeMap<_, _> =
            column(schema, parent, "id").into_iter().zip(column(schema, parent, given)).collect();
        let joined: Vec<Value> =
            column(schema, child, reference).iter().map(|id| parents[id].clone()).collect();
        assert_depends(&joined, &column(schema, child, other));
    };
    check(Schema::Shop, ("orders", "customer_id", "ship_country"), ("customers", "country"));
    check(Schema::Forum, ("threads", "author_id", "board_id"), ("users", "language"));
    check(Schema::Telemetry, ("tickets", "alert_id", "priority"), ("alerts", "severity"));
}

#[test]
fn a_week_has_its_rate_and_every_template() {
    for schema in Schema::ALL {
        let workload = Workload::new(schema, 5, 0.1).unwrap();
        let week: Vec<_> = workload.statements().take_while(|it| it.sent_at < START + 168 * HOUR).collect();
        assert!((9_700..10_500).contains(&week.len()), "{}", week.len());
        assert!(week.windows(2).all(|pair| pair[0].sent_at < pair[1].sent_at));
        let seen: BTreeSet<_> = week.iter().map(|statement| statement.template).collect();
        assert_eq!(seen, workload.templates().collect());
    }
}

#[test]
fn the_mix_follows_the_hour_and_the_day() {
    let stream = Workload::new(Schema::Shop, 5, 0.1).unwrap().statements();
    let week: Vec<_> = stream.take(10_000).map(|it| (it.template, (it.sent_at - START) / HOUR)).collect();
    let count = |template: &str, is_counted: fn(u64) -> bool| {
        week.iter().filter(|(name, hour)| *name == template && is_counted(*hour)).count()
    };
    assert!(count("product", |hour| hour % 24 == 20) > 8 * count("product", |hour| hour % 24 == 4));
    assert!(count("ship_order", |hour| hour / 24 == 1) > 5 * count("ship_order", |hour| hour / 24 == 6));
    assert_eq!(count("revenue_report", |hour| hour % 24 >= 4), 0);
}

fn column(schema: Schema, table: &str, name: &str) -> Vec<Value> {
    let workload = Workload::new(schema, 4, 0.1).expect("a scale");
    let table = workload.table(table).expect("a table");
    let is_it = |line: &str| line.split_whitespace().next() == Some(name);
    let at = table.definition().lines().skip(1).position(is_it).expect("a column");
    workload.rows(table).map(|mut row| row.swap_remove(at)).collect()
}

fn counts<T: Ord>(values: impl IntoIterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    values.into_iter().for_each(|value| *counts.entry(value).or_default() += 1);
    counts
}

/// A filter on both columns, with a row's values, finds many more rows than independence would let one expect.
fn assert_depends(left: &[Value], right: &[Value]) {
    let (lefts, rights) = (counts(left), counts(right));
    let excess =
        |((a, b), both): ((&Value, &Value), usize)| (both * both) as f64 / (lefts[a] * rights[b]) as f64;
    let mean: f64 = counts(left.iter().zip(right)).into_iter().map(excess).sum();
    assert!(mean > 2.5, "{mean}");
}
