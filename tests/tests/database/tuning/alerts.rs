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
    usual(&mut bench, 10);
    // One slow statement must not hide the regression below.
    bench.timed(10_000_000, "create table loaded as select 1");
    usual(&mut bench, 290);
    bench.repeat(200, 0, "select email from orders where id = #");
    (0..20).for_each(|_| _ = bench.code("select 'secret', price from orders"));
    bench.next(STEP_MICROS);
    assert_eq!(
        bench.lines(FIRING),
        ["load|select email from orders where id = ?", "errors|select ?, price from orders"]
    );
    bench.timed(100, "analyze orders");
    usual(&mut bench, 40);
    bench.timed(10_000_000, "analyze orders");
    usual(&mut bench, 2);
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

#[test]
fn a_sequence_ends_with_the_narrowest_column_that_it_fills() {
    let mut bench = Bench::empty();
    bench.run(
        "create sequence shared; create table wide (id bigint default nextval('shared'));
         create table parts (n int default nextval('shared'), day int) partition by range (day);
         create table part partition of parts default;
         create sequence of_domain; create domain number as int default nextval('of_domain'); create table typed (id number primary key);
         create table parent (id bigserial primary key); create table child (parent_id int references parent);
         create sequence signed minvalue -9000000000000000000 start 1; create table young (id int default nextval('signed'));
         select setval(name, 2140000000) from unnest(array['shared', 'of_domain', 'parent_id_seq']) name",
    );
    assert_eq!(
        bench.lines(&format!("{FIRING} and severity = 'critical' order by 2")),
        ["integer key|child.parent_id", "sequence|of_domain", "sequence|shared"]
    );
    bench.lines("select statement from orrery.alerts").iter().for_each(|it| bench.run(it));
    assert_eq!(bench.value(FIRING), "");
    bench.run("create user guest; set role guest");
    assert_eq!(bench.code(FIRING), SqlState::INSUFFICIENT_PRIVILEGE);
}

#[test]
fn a_failing_disk_is_reported_with_the_keys_that_it_hides() {
    let mut bench = Bench::with_orders();
    bench.run("create sequence tickets maxvalue 100; select setval('tickets', 1); checkpoint");
    let mut bench = bench.reopened();
    bench.run("select setval('tickets', 99); create table notes (body text)");
    bench.driver.is_broken.store(true, Relaxed);
    assert_eq!(bench.lines(FIRING), ["sequence|tickets", "integer key|orders.id"]);
    assert!(bench.value("select message from orrery.alerts where id = 2").contains("could not be read"));
    bench.driver.is_broken.store(false, Relaxed);
    assert_eq!(bench.value(FIRING), "sequence|tickets");
    bench.driver.is_broken.store(true, Relaxed);
    bench.code("insert into notes values ('lost')");
    let alert = bench.value("select severity, message from orrery.alerts where kind = 'disk'");
    assert!(alert.starts_with("critical|a write or a sync has failed"), "{alert}");
}
