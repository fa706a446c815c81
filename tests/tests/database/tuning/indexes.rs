//! The advisor, and the indexes that a database makes for itself.

use super::{Bench, DAY_MICROS};
use orrery_tests::workloads;
use orrery_workload::{Schema, Workload};
use orrerydb::SqlState;

const BY_CUSTOMER: &str = "select * from orders where customer = #";
const OWN: &str = "select count(*) from orrery.indexes";

fn advice_after(sql: &str) -> String {
    let mut bench = Bench::with_orders();
    bench.repeat(100, 1000, sql);
    bench.value("select statement from orrery.advice")
}

#[test]
fn advice_is_a_statement_to_run_and_nothing_is_built() {
    let mut bench = Bench::with_orders();
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.wait(DAY_MICROS);
    assert_eq!(bench.value(OWN), "0");
    let figures = "select relation, speedup > 10, gain_ms > 0, bytes > 50000, upkeep_ms, reason like '%of 30 calls%',
        helps = array(select id from orrery.statements where statement like 'select * from orders%') from orrery.advice";
    assert_eq!(bench.lines(figures), ["orders|t|t|t|0|t|t"]);
    let statement = bench.value("select statement from orrery.advice");
    bench.run(&statement);
    assert!(bench.reads_an_index("select * from orders where customer = 3"));
    assert_eq!(bench.value("select count(*) from orrery.advice"), "0");
}

#[test]
fn indexes_of_each_kind_are_advised() {
    for (sql, end) in [
        (BY_CUSTOMER, "(customer)"),
        ("select * from orders where city = # order by total limit 3", "(city, total)"),
        ("select * from orders where lower(email) = 'user#@example.org'", "(lower(email))"),
        (
            "select * from orders where state <> 'done' order by total limit 1",
            "(total) WHERE (state <> 'done'::text)",
        ),
        ("select sum(total) from orders where country = #", "(country, total)"),
    ] {
        let advice = advice_after(sql);
        assert!(advice.ends_with(end) && advice.lines().count() == 1, "{sql}: {advice}");
    }
}

fn with_documents() -> Bench {
    let mut bench = Bench::empty();
    bench.run(
        "create extension pg_trgm;
         create table notes (id int primary key, body text, labels text[], extra jsonb, during int4range);
         insert into notes select n, 'about part' || n, array['l' || n % 900, 'all'], jsonb_build_object('order', 'o' || n), int4range(n, n + 3)
         from generate_series(1, 2000) n;
         create table marks (id int primary key, note int references notes on delete cascade);
         insert into marks select n, n from generate_series(1, 2000) n; checkpoint; analyze",
    );
    bench.wait(1_000_000);
    bench
}

#[test]
fn searches_and_cascades_get_indexes_of_their_methods() {
    let mut bench = with_documents();
    let cases = [
        ("select id from notes where extra ->> 'order' = 'o#'", "((extra ->> 'order'::text))"),
        (r#"select id from notes where extra @> '{"order": "o#"}'"#, "USING gin (extra jsonb_path_ops)"),
        ("select id from notes where labels @> '{l#}'", "USING gin (labels)"),
        ("select id from notes where body ilike '%rt1#7%'", "USING gin (body gin_trgm_ops)"),
        (
            "select id from notes where to_tsvector('english', body) @@ 'part#'",
            "USING gin ((to_tsvector('english'::regconfig, body)))",
        ),
        ("select id from notes where during @> #", "USING gist (during)"),
        ("delete from notes where id = 1000 + #", "marks (note)"),
    ];
    cases.iter().for_each(|(sql, _)| bench.repeat(12, 1000, sql));
    bench.run("tune");
    let built = bench.lines("select definition from orrery.indexes");
    assert!(cases.iter().all(|(_, end)| built.iter().any(|index| index.ends_with(end))), "{built:#?}");
    assert_eq!(built.len(), cases.len(), "{built:#?}");
    // No write and no change of the schema fails for them.
    bench.run("insert into notes (id, body) select 0, string_agg(repeat('x', 200) || n, ' ') from generate_series(1, 5500) n");
    assert_eq!(
        bench.code("create table vectors as select to_tsvector('english', body) from notes where id = 0"),
        SqlState::PROGRAM_LIMIT_EXCEEDED
    );
    bench.run("drop extension pg_trgm; alter table notes alter labels type varchar[]; alter table notes drop during");
}

#[test]
fn an_automatic_index_gets_no_near_twin() {
    let mut bench = Bench::with_orders();
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.run("tune");
    bench.repeat(500, 1000, "select total from orders where customer = #");
    assert_eq!(bench.lines("select statement from orrery.advice"), [""; 0]);
}

#[test]
fn what_does_not_pay_is_not_advised() {
    assert_eq!(advice_after("select * from orders where total > #"), "");
    assert_eq!(advice_after("select * from orders where id = #"), "");
    let mut bench = Bench::with_orders();
    bench.repeat(10, 1000, BY_CUSTOMER);
    assert_eq!(bench.value("select count(*) from orrery.advice"), "1");
    bench.repeat(5, 1000, "update orders set customer = customer + 1");
    assert_eq!(bench.value("select count(*) from orrery.advice"), "0", "keeping it would cost more");
}

#[test]
fn auto_builds_in_the_background_measures_and_keeps() {
    let mut bench = Bench::with_orders();
    bench.run("set orrery.tuning = auto");
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.wait(2_000_000);
    assert_eq!(bench.decisions(), ["create index|on trial"]);
    bench.repeat(30, 10, BY_CUSTOMER);
    bench.run("tune");
    assert_eq!(bench.decisions(), ["create index|done", "keep index|done"]);
    let figures = "select predicted_ms < before_ms / 10, measured_ms < before_ms / 10 from orrery.decisions where id = 1";
    assert_eq!(bench.value(figures), "t|t");
    bench.replay_all();

    bench.run("revert decision 1");
    assert_eq!(bench.decisions(), ["create index|reverted", "keep index|reverted"]);
    assert_eq!(bench.code("revert decision 1"), SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE);
    let mut bench = bench.reopened();
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.run("tune");
    assert_eq!(bench.value(OWN), "0", "it stays away, and so does a wider one");
}

#[test]
fn an_index_that_measures_no_better_is_dropped() {
    let mut bench = Bench::with_orders();
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.run("tune");
    assert_eq!(bench.value(OWN), "1");
    bench.repeat(30, 1100, BY_CUSTOMER);
    bench.run("tune");
    assert_eq!(bench.decisions()[..2], ["create index|undone", "drop index|done"]);
    bench.replay_all();
    bench.run("revert decision 2");
    assert!(bench.reads_an_index("select * from orders where customer = 3"));
}

#[test]
fn unused_indexes_are_proposed_for_dropping_and_only_its_own_go() {
    let mut bench = Bench::with_orders();
    bench.run("create index by_hand on orders (total); create unique index by_email on orders (email)");
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.run("tune");
    bench.repeat(120, 10, BY_CUSTOMER);
    bench.run("tune");
    assert_eq!(bench.lines("select statement from orrery.advice"), ["DROP INDEX public.by_hand"]);
    let scans = "select scans from orrery.indexes";
    assert_eq!(bench.value(scans), "120");
    bench.wait(9 * DAY_MICROS);
    bench.repeat(120, 1000, "select count(*) from orders where city <> #");
    bench.run("tune");
    assert_eq!(
        bench.lines("select indexname from pg_indexes where tablename = 'orders' order by 1"),
        ["by_email", "by_hand", "orders_pkey"]
    );
    assert_eq!(bench.value(OWN), "0");
}

#[test]
fn the_twin_of_a_users_index_goes_and_the_users_stays() {
    let mut bench = Bench::with_orders();
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.run("tune; create index mine on orders (customer)");
    bench.repeat(120, 10, BY_CUSTOMER);
    bench.run("tune");
    assert_eq!([bench.value(OWN), bench.value("select statement from orrery.advice")], ["0", ""]);
}

#[test]
fn budgets_hold() {
    let mut bench = Bench::with_orders();
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.run("alter system set orrery.tuning_space = '64kB'; tune");
    assert_eq!(bench.value(OWN), "0");
    bench.run(
        "alter system reset orrery.tuning_space; alter system set orrery.tuning_build_timeout = 1; tune",
    );
    assert_eq!(bench.value(OWN), "0");
    assert!(bench.value("select reason from orrery.advice").contains("would take too long"));
    bench.run("alter system reset orrery.tuning_build_timeout; tune");
    assert_eq!(bench.value(OWN), "1");
}

#[test]
fn a_build_gives_way_to_a_writer() {
    let mut bench = Bench::with_orders();
    bench.repeat(30, 1000, BY_CUSTOMER);
    let mut writer = bench.db.connect();
    writer.run("begin; update orders set total = 0 where id = 1").unwrap();
    bench.run("tune");
    assert_eq!(bench.value(OWN), "0");
    writer.run("commit").unwrap();
    bench.run("tune");
    assert_eq!(bench.value(OWN), "1");
}

#[test]
fn no_statement_fails_for_an_index_that_nobody_asked_for() {
    let mut bench = Bench::with_orders();
    bench.repeat(100, 1000, "select * from orders where email = 'User#@example.org'");
    bench.repeat(100, 1000, "select * from orders where 5000 / (city + 1) + total = #");
    bench.run("tune");
    assert_eq!(bench.value(OWN), "1");
    bench.run("insert into orders (id, city, email) values (0, -1, repeat('x', 100000))");
    assert_eq!(bench.value("select length(email) from orders where id = 0"), "100000");
    assert_eq!(bench.value(OWN), "1");
}

#[test]
fn who_may_not_make_indexes_has_none_made_and_sees_nothing() {
    let mut bench = Bench::with_orders();
    bench.run("create role clerk; grant select on orders to clerk; set role clerk; set orrery.tuning = auto");
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.wait(2_000_000);
    bench.run("reset role");
    assert_eq!(bench.value(OWN), "0");
    bench.run("set role clerk");
    for relation in ["advice", "decisions", "plans", "plan_samples", "hot_statements"] {
        assert_eq!(bench.value(&format!("select count(*) from orrery.{relation}")), "0");
    }
    for sql in [
        "tune",
        "pin plan 1",
        "revert decision 1",
        "replay decision 1",
        "alter system set orrery.tuning = auto",
    ] {
        assert_eq!(bench.code(sql), SqlState::INSUFFICIENT_PRIVILEGE, "{sql}");
    }
}

#[test]
fn pg_catalog_hides_automatic_indexes() {
    let mut bench = Bench::with_orders();
    let listed = "select (select count(*) from pg_class), (select count(*) from pg_index), (select count(*) from pg_attribute),
        (select count(*) from pg_depend), (select count(*) from pg_indexes), (select count(*) from pg_stat_user_indexes)";
    let before = bench.value(listed);
    bench.repeat(100, 1000, "select * from orders where lower(email) = 'user#@example.org'");
    bench.run("tune");
    assert_eq!(
        bench.value("select relation, state, bytes = pg_indexes_size('orders') from orrery.indexes"),
        "orders|on trial|t"
    );
    assert_eq!(bench.value(listed), before);
    bench.run("set orrery.tuning_hide_indexes = off");
    let shown = bench.value(listed);
    assert_ne!(shown, before);
    let name = bench.value("select name from orrery.indexes");
    bench.run(&format!("reset all; alter index {name} rename to mine"));
    assert_eq!((bench.value(listed), bench.value(OWN)), (shown, "0".to_owned()));
}

#[test]
fn an_automatic_index_yields_to_a_change_of_type() {
    for key in ["(email)", "(lower(email))", "(total) where email = 'x'"] {
        let mut bench = Bench::with_orders();
        bench.run(&format!(
            "create index /*+ automatic */ a_orrery_0001 on orders {key}; alter table orders alter email type int using id"
        ));
        assert_eq!(bench.value(OWN), "0", "{key}");
        assert!(bench.db.check().unwrap().1.is_empty());
    }
}

#[test]
fn a_partitioned_index_adopts_no_automatic_one() {
    let attach = "alter table whole attach partition orders default";
    let index = "create index on whole (customer)";
    for [first, second] in [[attach, index], [index, attach]] {
        let mut bench = Bench::with_orders();
        bench.run("create index /*+ automatic */ a_orrery_0001 on orders (customer); create table whole (like orders) partition by range (id)");
        bench.run(&format!("{first}; {second}; drop index a_orrery_0001"));
        assert_eq!(bench.value("select count(*) from pg_indexes where indexdef ~ 'customer'"), "2");
    }
}

#[test]
fn a_hidden_index_yields_its_name() {
    for sql in [
        "create table # ()",
        "create view # as select 1",
        "create sequence #",
        "create unique index # on orders (email)",
        "alter table orders rename to #",
    ] {
        let mut bench = Bench::with_orders();
        bench.repeat(30, 1000, BY_CUSTOMER);
        bench.run("tune; create role clerk; grant create on schema public to clerk");
        let name = bench.value("select name from orrery.indexes");
        bench.run("set role clerk");
        assert_eq!(bench.code(&format!("create table {name} ()")), SqlState::DUPLICATE_TABLE);
        bench.run(&format!("reset role; {}", sql.replace('#', &name)));
        assert_eq!(bench.value(OWN), "0", "{sql}");
        assert!(bench.db.check().unwrap().1.is_empty());
    }
}

#[test]
fn copy_from_the_client_puts_long_values_into_automatic_indexes() {
    // In the first batch, in a later one, and in the last line, which has no end.
    for long in [5001, 9000, 12_000] {
        let mut bench = Bench::with_orders();
        bench.run("create index /*+ automatic */ a_orrery_0001 on orders (email); create index /*+ automatic */ b_orrery_0002 on orders (lower(email)); create index on orders ((id + 1))");
        let line = |id| format!("{id}\t{}", "x".repeat(if id == long { 9000 } else { 1 }));
        let text = (5001..=12_000).map(line).collect::<Vec<_>>().join("\n");
        let mut copy = bench.connection.copy_in("copy orders (id, email) from stdin").unwrap();
        copy.write(text.as_bytes()).unwrap();
        copy.finish().unwrap();
        assert_eq!(bench.value("select count(*), max(length(email)) from orders"), "12000|9000");
        assert_eq!(bench.value(OWN), "2");
        assert!(bench.db.check().unwrap().1.is_empty());
    }
}

#[test]
fn an_older_snapshot_changes_the_schema_after_self_tuning() {
    const FIND: &str = "select count(*) from orders where lower(email) = 'user7@example.org'";
    for (level, ddl) in [
        ("repeatable read", "create view v as select id from orders"),
        ("serializable", "alter table orders add note text"),
        ("repeatable read", "create index on orders ((city + 1))"),
    ] {
        let mut bench = Bench::with_orders();
        bench.run(&format!("begin isolation level {level}; select 1"));
        bench
            .db
            .connect()
            .run("create index /*+ automatic */ concurrently a_orrery_0001 on orders (lower(email))")
            .unwrap();
        bench.db.connect().run("analyze").unwrap();
        bench.run(&format!("{ddl}; insert into orders (id, email) values (0, 'USER7@example.org')"));
        assert_eq!(bench.value(FIND), "2");
        bench.run("commit");
        assert!(bench.value(&format!("explain {FIND}")).contains("a_orrery_0001"));
        assert!(bench.db.check().unwrap().1.is_empty());
    }
}

#[test]
fn a_wait_for_a_build_does_not_trip_the_lock_timeout() {
    let db = orrery_tests::sessions::database(
        "create table t (id int primary key, n int); insert into t select n, n from generate_series(1, 20000) n",
    );
    let (mut open, mut hasty) = (db.connect(), db.connect());
    (0..300).for_each(|n| drop(open.run(&format!("select * from t where n = {n}"))));
    open.run("begin; delete from t where id = 1").unwrap();
    hasty.run("set lock_timeout = 1").unwrap();
    let build = orrery_tests::sessions::start(db.connect(), "tune");
    while !build.is_finished() {
        if db.stats().lock_wait_count > 0 {
            hasty.run("delete from t where id = 2").unwrap();
        }
        std::thread::yield_now();
    }
}

/// Rows of all queries, the state's hash, and the decisions.
fn run_workload(schema: Schema, mode: &str) -> (Vec<Vec<String>>, u64, Vec<String>) {
    let (workload, mut bench) = (Workload::new(schema, 3, 0.05).unwrap(), Bench::empty());
    workloads::load(&mut bench.connection, &workload).unwrap();
    bench.run(&format!("set orrery.tuning = {mode}"));
    let mut answers = Vec::new();
    for (number, statement) in workload.statements().take(400).enumerate() {
        answers.push(bench.timed(100 + number as u64 * 7919 % 900, &statement.text));
        bench.wait(100_000);
        if number == 250 {
            bench.run(&workload.drift().join(";"));
        }
    }
    bench.replay_all();
    assert!(bench.db.check().unwrap().1.is_empty());
    (answers, bench.db.state_hash().unwrap(), bench.lines("select * from orrery.decisions"))
}

#[test]
fn answers_are_those_without_tuning_and_decisions_repeat() {
    for schema in [Schema::Shop, Schema::Forum, Schema::Telemetry] {
        let [off, advise, auto, again] =
            ["off", "advise", "auto", "auto"].map(|mode| run_workload(schema, mode));
        assert!(off.0 == advise.0 && off.0 == auto.0, "{schema:?}");
        assert_eq!(off.1, advise.1);
        assert!(off.2.is_empty() && auto.2.iter().any(|it| it.contains("create index")));
        assert_eq!(auto.2, again.2);
    }
}
