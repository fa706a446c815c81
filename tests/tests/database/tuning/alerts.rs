//! `orrery.alerts`: anomalies, dates of exhaustion and long transactions.

use super::*;

const FIRING: &str = "select kind, subject from orrery.alerts where state = 'firing'";
const LOOKUP: &str = "select sum(total) from orders where customer = #";

#[test]
fn an_anomaly_names_its_statement_and_ends() {
    let mut bench = Bench::with_orders();
    bench.run("create index orders_c on orders (customer)");
    let usual = |bench: &mut Bench, step_count| {
        for _ in 0..step_count {
            bench.repeat(2, 100, LOOKUP);
            bench.next(STEP_MICROS);
        }
        assert_eq!(bench.value(FIRING), "");
    };
    usual(&mut bench, 300);
    bench.repeat(200, 0, "select email from orders where id = #");
    (0..20).for_each(|_| _ = bench.code("select 'secret', price from orders"));
    bench.next(STEP_MICROS);
    assert_eq!(
        bench.lines(FIRING),
        ["load|select email from orders where id = ?", "errors|select ?, price from orders"]
    );
    usual(&mut bench, 40);
    bench.run("drop index orders_c");
    bench.repeat(2, 1_000_000, LOOKUP);
    bench.next(STEP_MICROS);
    let alert = bench.value("select message, statement from orrery.alerts where kind = 'latency'");
    assert!(
        alert.contains("index orders_c") && alert.contains("scan orders") && alert.contains("|PIN PLAN "),
        "{alert}"
    );
    bench.run("checkpoint");
    assert_eq!(bench.reopened().lines("select state from orrery.alerts"), ["resolved", "resolved", "firing"]);
}

#[test]
fn keys_and_sequences_get_a_date_and_a_remedy() {
    let mut bench = Bench::empty();
    bench.run(
        r#"create table "Own keys" (id int primary key);
           create table wide (id bigint primary key);
           create table narrow (wide_id int references wide);
           create table marker (id int primary key); insert into marker values (2147483647);
           create table numbered (id serial primary key);
           create sequence down as int increment -1;
           create sequence round as int cycle"#,
    );
    for day in 1..=20_i64 {
        let value = day * i64::from(i32::MAX) / 45;
        bench.run(&format!(
            r#"insert into "Own keys" values ({value}); insert into wide values ({value});
               select setval('numbered_id_seq', {value}), setval('down', -{value}), setval('round', {value})"#
        ));
        bench.next(DAY_MICROS);
        assert!(day >= 15 || bench.value(FIRING).is_empty());
    }
    assert_eq!(
        bench.lines("select subject, severity, round(extract(epoch from due_at - now()) / 86400) from orrery.alerts order by lower(subject)"),
        ["down|warning|25", "narrow.wide_id|warning|25", "numbered_id_seq|warning|25", "Own keys.id|warning|25"]
    );
    // A serial's column comes first, and then its sequence.
    for _ in 0..2 {
        bench
            .lines("select statement from orrery.alerts where state = 'firing'")
            .iter()
            .for_each(|it| bench.run(it));
    }
    assert_eq!(bench.value(FIRING), "");
}

#[test]
fn a_long_transaction_is_reported_while_it_lasts() {
    let mut bench = Bench::with_orders();
    let mut other = bench.db.connect();
    other.run("delete from orders where id > 4990").unwrap();
    bench.wait(HOUR_MICROS);
    other.run("begin").unwrap();
    assert_eq!(bench.value(FIRING), "");
    other.run("delete from orders where id = 1").unwrap();
    bench.wait(HOUR_MICROS);
    assert_eq!(bench.value(FIRING), "long transaction|session 2");
    other.run("prepare transaction 'lost'").unwrap();
    bench.wait(DAY_MICROS);
    assert_eq!(
        bench.value(&format!("{FIRING} and severity = 'critical'")),
        "long transaction|prepared transaction lost"
    );
    bench.run("alter system set orrery.tuning_alerts = off");
    assert_eq!(bench.value(FIRING), "");
}
