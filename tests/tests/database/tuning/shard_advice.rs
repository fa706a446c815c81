//! `orrery.shard_advice`. `tests/clients/shards/test_advice.py` applies it to TPC-C on a cluster.

use super::Bench;

const KEYS: &str = "select relation, shard_key, colocate_with from orrery.shard_advice order by 1";
const SHARE: &str = "select distinct single_shard_share from orrery.shard_advice";

/// 100 transactions, of which 20 touch a second tenant. The key of tenant 255 ends in 0xff.
fn shop() -> Bench {
    let mut bench = Bench::empty();
    bench.run(
        "set orrery.tuning_log = off;
         create table tenants (id int primary key, total int);
         create table \"Or ders\" (tenant int, id int, primary key (tenant, id));
         create table events (id serial primary key, kind int, tenant int);
         create table rates (id int primary key);
         insert into tenants select generate_series(250, 260), 0; insert into rates values (1); reset orrery.tuning_log",
    );
    for id in 0..100 {
        let tenant = 250 + id % 10;
        let payer = tenant + i32::from(id >= 80);
        bench.run(&format!(
            "begin; table rates; update tenants set total = total + 1 where id = {payer}; insert into \"Or ders\" values ({tenant}, {id});
             select count(*) from \"Or ders\" where tenant = {tenant}; insert into events (kind, tenant) values (1, {tenant}); commit"
        ));
    }
    bench
}

#[test]
fn it_finds_the_tenant_and_counts_the_transactions_that_cross() {
    let mut bench = shop();
    assert_eq!(
        bench.lines(KEYS),
        ["Or ders|tenant|tenants", "events|tenant|tenants", "rates|-|-", "tenants|id|-"]
    );
    assert_eq!(bench.value(SHARE), "0.8");
    assert_eq!(
        bench.lines("select statement from orrery.shard_advice limit 2"),
        [
            "ALTER TABLE public.tenants SHARD BY HASH (id)",
            "ALTER TABLE public.\"Or ders\" SHARD BY HASH (tenant) COLOCATE WITH public.tenants"
        ]
    );
    let rekeyed = "select relation, share_if_skipped, transactions from orrery.shard_advice where evidence like '%primary key%'";
    assert_eq!(bench.value(rekeyed), "events|0|100");
}

#[test]
fn scans_over_tenants_ask_for_ranges() {
    let mut bench = shop();
    (0..60).for_each(|_| bench.run("select * from \"Or ders\" where tenant between 251 and 253"));
    assert_eq!(
        bench.value("select single_shard_share, statement like '%RANGE%' from orrery.shard_advice limit 1"),
        "0.5|t"
    );
}

#[test]
fn an_index_of_its_own_is_another_shard_and_the_sample_stays_fair() {
    let mut bench = Bench::empty();
    bench.run("create table users (id int primary key, email text unique, visits int)");
    for id in 0..750 {
        bench
            .connection
            .execute("insert into users values ($1, $2, 0)", &[id.into(), id.to_string().into()])
            .unwrap();
    }
    for id in 0..2250 {
        bench
            .connection
            .execute("update users set visits = visits + 1 where id = $1", &[(id % 750).into()])
            .unwrap();
    }
    let facts = "select single_shard_share between 0.72 and 0.78, transactions between 500 and 1024, evidence like '%users_email_key%'";
    assert_eq!(bench.value(&format!("{facts} from orrery.shard_advice")), "t|t|t");
}

#[test]
fn it_needs_privileges_and_forgets_at_an_erasure() {
    let mut bench = shop();
    bench.run("create role watcher; set role watcher");
    assert_eq!(bench.value(KEYS), "");
    bench.run("reset role; grant pg_read_all_stats to watcher; grant select on tenants to watcher; set role watcher");
    assert_eq!(bench.lines(KEYS), ["Or ders|-|-", "events|-|-", "rates|-|-", "tenants|id|-"]);
    bench.run("reset role; erase from tenants where id = 250");
    assert_eq!(bench.value(KEYS), "");
}
