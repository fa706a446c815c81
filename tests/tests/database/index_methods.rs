//! GIN against a table without an index, over generated rows, changes and searches; and GIN and exclusion constraints beside other writers.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use fastrand::Rng;
use orrery_tests::sessions::{code, database, number, start, until_waiting, value};
use orrerydb::SqlState;

const KEYS: [(&str, &str); 3] =
    [("int", "# * 97"), ("uuid", "md5(#::text)::uuid"), ("text", "repeat('k', # % 20) || #")];
const INDEXES: [&str; 4] =
    ["(tags, n, doc)", "(doc jsonb_path_ops, pairs)", "(to_tsvector('simple', body))", "(body gin_trgm_ops)"];
const ROW: &str = "<n>, <tags>, <doc>, <body>, <pairs>";

/// Expands the names in angle brackets, at random.
fn draw(rng: &mut Rng, template: &str) -> String {
    let Some((before, (name, after))) =
        template.split_once('<').and_then(|(a, b)| Some((a, b.split_once('>')?)))
    else {
        return template.to_owned();
    };
    let long = "x".repeat(130) + "<digit>";
    let forms: &[&str] = match name {
        "digit" => &["0", "1", "2", "3"],
        "n" => &["<digit>", "<digit>", "-<digit>", "null::int"],
        "word" => &["ab", "abc", "Abcd", "bcd", "éa", &long],
        "tags" => {
            &["array[<n>]", "array[<n>, <n>]", "array[[<n>], [<n>], [<n>]]", "'{}'::int[]", "null::int[]"]
        }
        "scalar" => &["<digit>", "<digit>.0", "\"<word>\"", "null", "true"],
        "json" => &[
            "<scalar>",
            "<scalar>",
            "<scalar>",
            "[]",
            "{}",
            "[<json>, <json>]",
            "{\"ab\": <json>}",
            "{\"ab\": <json>, \"<word>\": <json>}",
        ],
        "doc" => &["'<json>'::jsonb", "'{\"ab\": <json>}'::jsonb", "nullif('<json>'::jsonb, '1')"],
        "body" => &["'<word>'", "'<word> <word>'", "'<word> <word>, <word>'", "''", "null::text"],
        "pairs" => &["hstore('<word>', <body>)", "hstore('ab', '<word>') || <pairs>", "''::hstore"],
        "step" => &["", ".ab", ".ab", "[*]", ".*", ".ab<step>", " ? (@<step> == <scalar>)"],
        "test" => &[
            "$<step> == <scalar>",
            "$<step> == <scalar>",
            "exists($<step>)",
            "!(<test>)",
            "<test> && <test>",
            "<test> || <test>",
        ],
        "query" => &[
            "<word>",
            "<word>",
            "<word>",
            "<word>:*",
            "<word>:A",
            "!<query>",
            "(<query> & <query>)",
            "(<query> | <query>)",
            "(<query> ‹-> <query>)",
        ],
        "operator" => &["@>", "‹@", "&&", "="],
        "exists" => &["? '<word>'", "?| array[<body>, '<word>']", "?& array[<body>]", "?& '{}'"],
        "wild" => &["%", "%", "_", "", " %"],
        "search" => &[
            "tags <operator> <tags>",
            "<tags> <operator> tags",
            "n = <n>",
            "n ‹ <n>",
            "<n> ‹= n",
            "doc @> <doc>",
            "doc <exists>",
            "doc @? '$<step><step>'",
            "doc @@ '<test>'",
            "pairs <exists>",
            "pairs @> (<pairs>)",
            "body like '<wild><word><wild>'",
            "body ilike '<wild><word><wild>'",
            "body % <body>",
            "'<word>' ‹% body",
            "to_tsvector('simple', body) @@ to_tsquery('simple', '<query>')",
            "to_tsquery('simple', '<query> & <query>') @@ to_tsvector('simple', body)",
            "(<search> and <search>)",
            "(<search> or <search>)",
        ],
        _ => panic!("no forms for {name}"),
    };
    let form = forms[rng.usize(..forms.len())];
    format!("{before}{}{}", draw(rng, form), draw(rng, after))
}

/// In templates `‹` stands for `<`.
fn sql(rng: &mut Rng, template: &str) -> String {
    draw(rng, template).replace('‹', "<")
}

#[test]
fn generated_searches_give_the_rows_of_a_table_scan() {
    let (mut indexed_count, mut found_count) = (0, 0);
    for (seed, (key_type, key)) in (0..).zip(KEYS) {
        let db = database("create extension hstore; create extension pg_trgm; create extension btree_gin");
        let (mut session, rng) = (db.connect(), &mut Rng::with_seed(seed));
        for round in 0..12 {
            let rows: Vec<String> = (0..12)
                .map(|at| {
                    format!("({}, {})", key.replace('#', &(at * 12 + round).to_string()), sql(rng, ROW))
                })
                .collect();
            let changes = [
format!("create table if not exists # (id {key_type} primary key, n int, tags int[], doc jsonb, body text, pairs hstore)"),
format!("insert into # values {}", rows.join(", ")),
sql(rng, &format!("update # set (n, tags, doc, body, pairs) = ({ROW}) where <search> and md5(id::text) ~ '^.?<digit>'")),
sql(rng, "delete from # where <search> and md5(id::text) ~ '<digit>.?$'"),
].join("; ");
            for table in ["plain", "indexed"] {
                session.run(&changes.replace('#', table)).unwrap();
            }
            if let Some(index) = INDEXES.get(round) {
                session
                    .run(&format!("create index on indexed using gin {index}; set enable_seqscan = off"))
                    .unwrap();
            }
            if round % 3 == 0 {
                session.run("vacuum").unwrap();
            }
            for _ in 0..4 * round {
                let query = sql(
                    rng,
                    "select count(*) || coalesce(md5(string_agg(id::text, ',' order by id)), '') from # where <search>",
                );
                let (expected, query) =
                    (value(&mut session, &query.replace('#', "plain")), query.replace('#', "indexed"));
                assert_eq!(value(&mut session, &query), expected, "{query}");
                indexed_count += usize::from(
                    value(&mut session, &format!("explain (format json) {query}")).contains("_idx"),
                );
                found_count += usize::from(expected != "0");
            }
            assert_eq!(db.check().unwrap().1, []);
        }
    }
    assert!(indexed_count > 600 && found_count > 400, "{indexed_count}, {found_count}");
}

#[test]
fn writers_of_one_term_do_not_wait_and_old_snapshots_outlive_a_merge() {
    const COUNT: &str = "select count(*) from t where tags @> '{1}'";
    let db = database(
        "create table t (id int primary key, tags int[]); create index on t using gin (tags); insert into t select n, '{1}' from generate_series(1, 5000) n",
    );
    let (mut a, mut b) = (db.connect(), db.connect());
    a.run(
        "begin isolation level repeatable read; delete from t where id = 1; insert into t values (0, '{1}')",
    )
    .unwrap();
    b.run(
        "set lock_timeout = '1s'; delete from t where id = 2; insert into t values (-1, '{1}'), (-2, '{1}')",
    )
    .unwrap();
    b.run("vacuum").unwrap();
    a.run("delete from t where id = 3").unwrap();
    assert_eq!((number(&mut a, COUNT), number(&mut b, COUNT)), (4999, 5001));
    a.run("commit; set work_mem = '64kB'").unwrap();
    assert_eq!((number(&mut a, COUNT), number(&mut b, COUNT)), (5000, 5000));
    assert_eq!(db.check().unwrap().1, []);
}

#[test]
fn only_a_row_that_may_conflict_waits() {
    for (first, second, failing_end) in [
        ("insert into t values ('[10,20)')", "insert into t values ('[19,30)')", "commit"),
        ("delete from t", "insert into t values ('[0,2)')", "rollback"),
    ] {
        for (end, timing) in
            [("commit", ""), ("rollback", ""), ("commit", "deferrable"), ("rollback", "deferrable")]
        {
            let db = database(&format!(
                "create table t (r int4range, exclude using gist (r with &&) {timing}); insert into t values ('[1,5)')"
            ));
            let mut holder = db.connect();
            holder.run(&format!("begin; {first}")).unwrap();
            db.connect().run("set lock_timeout = '1s'; insert into t values ('[5,10)')").unwrap();
            let waiter = start(db.connect(), second);
            until_waiting(&db, 1);
            holder.run(end).unwrap();
            let outcome = waiter.join().unwrap().1;
            if end == failing_end {
                assert_eq!(code(outcome), SqlState::EXCLUSION_VIOLATION);
            } else {
                outcome.unwrap();
            }
            assert_eq!(db.check().unwrap().1, []);
        }
    }
}
