//! Vector indexes against plain sorts, over enough rows to be approximate.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{database, number, start, value};
use orrerydb::{Connection, Database};

const SCHEMA: &str = "create extension vector; create table t (id int primary key, kind int, v vector(64))";

/// Near one of the topic's centres, in all 64 dimensions.
fn vector(id: u64, topic: u64) -> String {
    let (mut centre, mut noise) =
        (fastrand::Rng::with_seed(1000 * topic + id % 23), fastrand::Rng::with_seed(!id));
    format!("'{:?}'", Vec::from_iter((0..64).map(|_| centre.i32(-99..99) + noise.i32(-99..99))))
}

fn insert(connection: &mut Connection, ids: std::ops::Range<u64>, topic: u64) {
    let rows = Vec::from_iter(ids.map(|id| format!("({id}, {}, {})", id % 100, vector(id, topic))));
    connection.run(&format!("insert into t values {}", rows.join(", "))).unwrap();
}

fn filled() -> (Database, Connection) {
    let db = database(SCHEMA);
    let mut connection = db.connect();
    insert(&mut connection, 0..1200, 1);
    connection.run("analyze").unwrap();
    (db, connection)
}

fn plan(connection: &mut Connection, query: &str) -> String {
    value(connection, &format!("explain (format json) {query}"))
}

/// `?` in the distance stands for the query's vector. Ties count for the index.
#[track_caller]
fn check_recall(connection: &mut Connection, from: &str, distance: &str, topic: u64) {
    let mut found_count = 0;
    for id in 9000..9010 {
        let distance = distance.replace('?', &vector(id, topic));
        let last =
            value(connection, &format!("select ({distance}) + 0 from {from} order by 1 offset 9 limit 1"));
        let query = format!("select t.id, {distance} as d from {from} order by d limit 10");
        assert!(plan(connection, &query).contains("by_v"), "{}", plan(connection, &query));
        found_count += number(
            connection,
            &format!(
                "select count(*) filter (where d <= {last}) from ({query}) n having count(distinct id) = 10"
            ),
        );
    }
    assert!(found_count >= 88, "{from}, {distance}: {found_count} of 100");
}

#[test]
fn each_kind_of_index_reaches_its_recall() {
    let (db, mut connection) = filled();
    for (index, distance) in [
        ("ivfflat (v)", "v <-> ?"),
        ("ivfflat (v vector_ip_ops) with (lists = 8)", "v <#> ?"),
        ("ivfflat (v vector_cosine_ops) with (quantizer = pq)", "? <=> v"),
        (
            "ivfflat ((binary_quantize(v)::bit(64)) bit_hamming_ops)",
            "binary_quantize(v)::bit(64) <~> binary_quantize(?::vector)",
        ),
        ("hnsw (v vector_ip_ops)", "v <#> ?"),
        ("hnsw ((v::halfvec(64)) halfvec_cosine_ops)", "v::halfvec(64) <=> ?"),
        (
            "hnsw ((v::sparsevec(64)) sparsevec_l1_ops) with (m = 8, ef_construction = 16)",
            "v::sparsevec(64) <+> ?::vector::sparsevec",
        ),
    ] {
        connection
            .run(&format!(
                "set enable_seqscan = off; drop index if exists by_v; create index by_v on t using {index}"
            ))
            .unwrap();
        assert_eq!(
            number(&mut connection, "select count(*) from orrery.vector_indexes where recall >= 0.95"),
            1,
            "{index}"
        );
        check_recall(&mut connection, "t", distance, 1);
        assert_eq!(db.check().unwrap().1, []);
    }
}

#[test]
fn an_index_of_an_empty_table_follows_growth_and_a_new_topic() {
    for method in ["ivfflat", "hnsw"] {
        let db = database(&format!("{SCHEMA}; create index by_v on t using {method} (v vector_cosine_ops)"));
        let (mut connection, mut old) = (db.connect(), db.connect());
        for step in 0..12 {
            if step == 8 {
                old.run(
                    "begin isolation level repeatable read; set enable_seqscan = off; select count(*) from t",
                )
                .unwrap();
            }
            insert(&mut connection, 100 * step..100 * (step + 1), step / 8);
            connection
                .run(&format!("delete from t where id < 100 * ({step} - 7); set enable_seqscan = off"))
                .unwrap();
            connection.run("vacuum t").unwrap();
            assert_eq!(db.check().unwrap().1, []);
        }
        assert_eq!(
            number(&mut connection, "select vectors - pending_removed from orrery.vector_indexes"),
            800
        );
        check_recall(&mut connection, "t", "v <=> ?", 1);
        check_recall(&mut old, "t", "v <=> ?", 0);
    }
}

#[test]
fn filters_and_joins_get_a_full_limit() {
    for method in ["ivfflat", "hnsw"] {
        let (_db, mut connection) = filled();
        connection
            .run(&format!("create index concurrently by_v on t using {method} (v vector_l2_ops)"))
            .unwrap();
        connection.run("create table kinds (kind int primary key); insert into kinds values (1), (2), (3); set enable_seqscan = off").unwrap();
        for from in
            ["t where kind < 50", "t where kind = 7", "t where id % 23 = 0", "t join kinds using (kind)"]
        {
            check_recall(&mut connection, from, "v <-> ?", 1);
        }
    }
}

#[test]
fn the_planner_takes_the_advised_index_unless_few_rows_pass() {
    let (_db, mut connection) = filled();
    connection.run("insert into t select id + 1200 * n, kind, v from t, generate_series(1, 3) n; create index by_kind on t (kind); analyze").unwrap();
    connection.run("checkpoint").unwrap();
    let distance = format!("v <=> {}", vector(1, 1));
    let query =
        |list: &str, filter: &str| format!("select {list} from t {filter} order by {distance} limit 5");
    (0..40).for_each(|_| connection.run(&query("id", "")).unwrap());
    connection.run("tune").unwrap();
    let advice = value(&mut connection, "select statement from orrery.advice where statement like 'CREATE%'");
    assert_eq!(advice, "CREATE INDEX ON public.t USING ivfflat (v vector_cosine_ops)");
    connection.run(&advice).unwrap();
    for (query, index) in [
        (query("id", "where kind < 90"), "t_v_idx"),
        (query(&format!("rank() over (order by {distance})"), ""), "t_v_idx"),
        (query("id", "").replace("limit 5", "limit least(5, 200)"), "t_v_idx"),
        (query("id", "where kind = 7"), "by_kind"),
    ] {
        assert!(plan(&mut connection, &query).contains(index), "{}", plan(&mut connection, &query));
    }
}

#[test]
fn a_new_graph_answers_distant_queries_and_looks_past_removed_rows() {
    let (_db, mut connection) = filled();
    connection.run("create index by_v on t using hnsw (v vector_l2_ops); set enable_seqscan = off").unwrap();
    check_recall(&mut connection, "t", "v <-> ?", 7);
    // Every row near a query is gone, and the pending ones are far.
    connection
        .run("begin; set hnsw.ef_search = 40; delete from t where (id + 23 - 9000 % 23) % 23 < 10")
        .unwrap();
    insert(&mut connection, 2000..2040, 5);
    check_recall(&mut connection, "t", "v <-> ?", 1);
}

#[test]
fn a_build_shows_its_progress() {
    let (db, mut connection) = filled();
    let builds = "select count(*) from pg_stat_progress_create_index where relid = 't'::regclass and tuples_total >= 1200";
    // A build may end between two looks.
    let was_seen = (0..20).any(|_| {
        let build = start(db.connect(), "create index concurrently on t using hnsw (v vector_l2_ops)");
        let mut was_seen = false;
        while !was_seen && !build.is_finished() {
            was_seen = number(&mut connection, builds) == 1;
        }
        build.join().unwrap().1.unwrap();
        was_seen
    });
    assert!(was_seen);
    assert_eq!(number(&mut connection, builds), 0);
}
