//! Bad and outsized input: typed errors with position; the session goes on.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::{Connection, Database, Error};

fn connection() -> Connection {
    let database = Database::in_memory().expect("a database in memory");
    let mut connection = database.connect();
    connection
        .run("create table t (id integer primary key, a integer); insert into t values (1, 10), (2, 20)")
        .expect("ok");
    connection
}

fn error(connection: &mut Connection, sql: &str) -> Error {
    let shown: String = sql.chars().take(80).collect();
    let error = connection.execute(sql, &[]).err().unwrap_or_else(|| panic!("no error: {shown}"));
    assert_eq!(one(connection, "select count(*) from t"), "2", "after {shown}");
    error
}

fn one(connection: &mut Connection, sql: &str) -> String {
    let mut rows = connection.query(sql, &[]).unwrap_or_else(|error| panic!("{error}"));
    let row = rows.next().expect("a row").unwrap_or_else(|error| panic!("{error}"));
    row.text(0).expect("a column").expect("not NULL")
}

#[test]
fn positions_in_copy_count_its_leading_comment() {
    let mut connection = connection();
    let mut position = |sql| connection.copy_in(sql).err().unwrap().position().unwrap();
    assert_eq!(position("copy t from stdin where nosuch"), 25);
    assert_eq!(position("/* é */ copy t from stdin where nosuch"), 33);
}

#[test]
fn ten_megabytes_of_statement() {
    let mut connection = connection();
    // One literal.
    let text = "x".repeat(10 << 20);
    assert_eq!(one(&mut connection, &format!("select length('{text}')")), (10 << 20).to_string());
    // Many rows.
    let rows: Vec<String> = (0..300_000).map(|n| format!("({n}, 'row number {n} of many')")).collect();
    connection.run("create table wide (id integer primary key, b text)").unwrap();
    let sql = format!("insert into wide values {}", rows.join(", "));
    assert!(sql.len() > 10 << 20);
    assert_eq!(connection.execute(&sql, &[]).unwrap(), 300_000);
    assert_eq!(one(&mut connection, "select count(*) from wide where b like '%9 of many'"), "30000");
    // An error at its end, with its position.
    let sql = format!("select '{text}', nosuch from t");
    let found = error(&mut connection, &sql);
    assert_eq!((found.code().as_str(), found.position()), ("42703", Some((10 << 20) + 12)));
    // Nonsense, a text without end.
    assert_eq!(error(&mut connection, &text).code().as_str(), "42601");
    assert_eq!(error(&mut connection, &format!("select '{text}")).code().as_str(), "42601");
    let huge = " ".repeat(65 << 20);
    assert_eq!(error(&mut connection, &format!("select {huge} 1")).code().as_str(), "54000");
}

#[test]
fn depth_is_an_error_and_never_a_stack_overflow() {
    let mut connection = connection();
    for depth in [SHALLOW, 1_000, 10_000, 100_000, 1_000_000] {
        let (open, close) = ("(".repeat(depth), ")".repeat(depth));
        deep(&mut connection, depth, &format!("select {open}1{close}"));
        deep(&mut connection, depth, &format!("select {}1", "- ".repeat(depth)));
        deep(&mut connection, depth, &format!("select {}true", "not ".repeat(depth)));
        if depth <= 100_000 {
            deep(&mut connection, depth, &format!("select {}1{close}", "abs(".repeat(depth)));
            deep(&mut connection, depth, &format!("select {}1{close}", "(select ".repeat(depth)));
            let (from, alias) = ("(select * from ".repeat(depth), ") s".repeat(depth));
            deep(&mut connection, depth, &format!("select * from {from}t{alias}"));
            let cases = "case when true then ".repeat(depth);
            deep(&mut connection, depth, &format!("select {cases}1{}", " end".repeat(depth)));
            deep(&mut connection, depth, &format!("select '1'{}", "::text".repeat(depth)));
        }
    }
}

/// What must work: the limit is 200 levels, and some of these forms take more than one each.
const SHALLOW: usize = 50;

/// Shallow ones work; a deep one is 54001.
fn deep(connection: &mut Connection, depth: usize, sql: &str) {
    match connection.execute(sql, &[]) {
        Ok(_) => {}
        Err(error) => {
            let shown: String = sql.chars().take(40).collect();
            assert_eq!(error.code().as_str(), "54001", "{depth} of {shown}: {error}");
            assert!(depth > SHALLOW, "{depth} of {shown} is not deep");
        }
    }
    assert_eq!(one(connection, "select 1"), "1");
}

#[test]
fn long_chains_are_not_deep() {
    let mut connection = connection();
    // Chains of one operator come as deep trees from a parser; they must work or be refused, not overflow the stack.
    for length in [100, 10_000, 200_000] {
        for (part, sql) in
            [(" + 1", "select 1"), (" or id = 1", "select id from t where id = 2"), (" || 'x'", "select 'x'")]
        {
            let sql = format!("{sql}{}", part.repeat(length));
            if let Err(error) = connection.execute(&sql, &[]) {
                assert_eq!(error.code().as_str(), "54001", "{length} of {part}: {error}");
                assert!(length > 100, "{length} of {part} is not long");
            }
        }
    }
    let list: Vec<String> = (0..100_000).map(|n| n.to_string()).collect();
    assert_eq!(
        one(&mut connection, &format!("select count(*) from t where id in ({})", list.join(","))),
        "2"
    );
    let columns: Vec<String> = (0..1600).map(|n| format!("c{n} integer")).collect();
    connection.run(&format!("create table most ({})", columns.join(", "))).unwrap();
    connection.run("insert into most (c0, c1599) values (1, 2)").unwrap();
    assert_eq!(one(&mut connection, "select c1599 from most"), "2");
    let sql = format!("create table more ({}, x integer)", columns.join(", "));
    assert_eq!(error(&mut connection, &sql).code().as_str(), "54011");
}

#[test]
fn nested_statements_and_long_paths() {
    let mut connection = connection();
    let with =
        |depth| format!("{}select 1{}", "with a as (".repeat(depth), ") select * from a".repeat(depth));
    assert_eq!(one(&mut connection, &with(SHALLOW)), "1");
    assert_eq!(error(&mut connection, &with(10_000)).code().as_str(), "54001");
    for word in ["explain ", "prepare p as ", "declare c cursor for "] {
        let sql = format!("{}select 1", word.repeat(10_000));
        assert_eq!(error(&mut connection, &sql).code().as_str(), "42601", "{word}");
    }
    for (start, link, length) in [("$", "+0", 50), ("$", "[*]", 900), ("1==1", "&&1==1", 50)] {
        let path = |length| format!("select jsonb_path_exists('1', '{start}{}')::int", link.repeat(length));
        assert_eq!(one(&mut connection, &path(length)), "1", "{link}");
        assert_eq!(error(&mut connection, &path(20_000)).code().as_str(), "54001", "{link}");
    }
}

#[test]
fn chains_of_nine_hundred() {
    let mut connection = connection();
    let sum = format!("a{}", " + id".repeat(900));
    assert_eq!(one(&mut connection, &format!("select {sum} from t where id = 1")), "910");
    assert_eq!(
        one(&mut connection, &format!("select {sum} from t where {sum} > 1000 group by a, id")),
        "1820"
    );
    let text = format!("select length(''{}) from t", " || a".repeat(900));
    assert_eq!(one(&mut connection, &text), "1800");
    connection.run(&format!("explain verbose {text}")).unwrap();
    let arms: Vec<String> = (0..900).map(|n| format!("select {}", n % 700)).collect();
    for (word, count) in [(" union all ", "900"), (" union ", "700")] {
        assert_eq!(one(&mut connection, &format!("select count(*) from ({}) s", arms.join(word))), count);
    }
}

#[test]
fn any_cut_or_garbled_statement_is_an_error_or_a_statement() {
    let mut connection = connection();
    let statements = [
        "select t.id, count(*) as n, sum(a * 2.5) from t left join (select 1 as id) s on s.id = t.id where a in (1, 2, null) \
         or a between 3 and 40 and not exists (select 1 from t where id = 7) group by t.id having count(*) > 0 order by n desc \
         nulls last, 1 limit 5 offset 0",
        "insert into t (id, a) values (99, 1), (98, case when true then 2 end) on conflict (id) do nothing returning id, a || 'é'",
        "create table x (id integer generated always as identity primary key, n numeric(10, 2) default 1.5 check (n > 0), \
         t varchar(20) not null unique)",
        "update t set a = coalesce(a, 0) + 1 where id = any_column and a::text like '1%' escape '!'",
    ];
    let mut seen = std::collections::BTreeSet::new();
    for statement in statements {
        let chars: Vec<char> = statement.chars().collect();
        for cut in 0..chars.len() {
            let prefix: String = chars[..cut].iter().collect();
            let suffix: String = chars[cut..].iter().collect();
            let without: String = chars[..cut].iter().chain(&chars[cut + 1..]).collect();
            let garbled: String = chars[..cut].iter().chain(&['\u{0}']).chain(&chars[cut..]).collect();
            for sql in [prefix, suffix, without, garbled] {
                connection.run("begin").unwrap();
                if let Err(error) = connection.execute(&sql, &[]) {
                    let code = error.code().as_str().to_owned();
                    assert!(!code.starts_with("XX"), "{error}: {sql}");
                    let length = sql.chars().count() as u32;
                    assert!(
                        error.position().is_none_or(|at| at >= 1 && at <= length + 1),
                        "{error} at {:?}: {sql}",
                        error.position()
                    );
                    seen.insert(code);
                }
                connection.run("rollback").unwrap();
            }
        }
    }
    assert!(seen.contains("42601") && seen.contains("42703") && seen.contains("42P01"), "{seen:?}");
    assert_eq!(one(&mut connection, "select count(*) from t"), "2");
}

#[test]
fn parameters_of_the_wrong_number_and_type() {
    let database = Database::in_memory().unwrap();
    let mut connection = database.connect();
    connection.run("create table t (id integer primary key, b text)").unwrap();
    let insert = connection.prepare("insert into t values ($1, $2)").unwrap();
    assert_eq!(insert.param_count(), 2);
    use orrerydb::Value;
    let good = [Value::Int4(1), Value::Text("x".into())];
    assert_eq!(connection.execute_prepared(&insert, &good).unwrap(), 1);
    for params in [&good[..1], &[Value::Int4(2), Value::Text("y".into()), Value::Null]] {
        let error = connection.execute_prepared(&insert, params).unwrap_err();
        assert_eq!(error.duty(), orrerydb::Duty::User, "{error}");
    }
    let error = connection.execute_prepared(&insert, &[Value::Text("abc".into()), Value::Null]).unwrap_err();
    assert_eq!(error.duty(), orrerydb::Duty::User, "{error}");
    let error = connection.execute_prepared(&insert, &[Value::Int8(3_000_000_000), Value::Null]).unwrap_err();
    assert_eq!(error.duty(), orrerydb::Duty::User, "{error}");
    assert_eq!(connection.execute_prepared(&insert, &[Value::Int4(2), Value::Null]).unwrap(), 1);
    assert_eq!(one(&mut connection, "select count(*) from t"), "2");
}

/// What random statements with parameters found against PostgreSQL 15, through psycopg 3.
#[test]
fn parameters_that_stand_in_several_places() {
    use orrerydb::Value;
    let database = Database::in_memory().unwrap();
    let mut connection = database.connect();
    let schema = "create table b (id int primary key, s text); insert into b select g, 'x' from generate_series(0, 20) g; \
                  create type mood as enum ('sad', 'ok', 'glad')";
    connection.run(schema).unwrap();
    let text = |text: &str| Value::Text(text.into());
    let mut check = |sql: &str, params: &[Value], expected: &str| {
        let found = connection.query(sql, params).and_then(|rows| {
            let row =
                |row: Result<orrerydb::Row, _>| row.map(|row| row.text(0).unwrap().unwrap_or("-".into()));
            rows.map(row).collect::<Result<Vec<String>, _>>()
        });
        let found = found.map_or_else(|error| error.code().as_str().to_owned(), |rows| rows.join(" "));
        assert_eq!(found, expected, "{sql}");
    };
    check("select id from b where $1 is null or id = $1", &[Value::Int2(1)], "1");
    check("select count(*) from b where $1 is null or id = $1", &[Value::Null], "21");
    check("select count(*) from b where $1 is not null and id = $1", &[Value::Int2(1)], "1");
    check("select ($1 is null)::text || (1 + $1)", &[Value::Int2(2)], "false3");
    check("select 1 where $1 between 'ok'::mood and $2", &[text("ok"), text("sad")], "");
    check("select 1 where $1 between 9 and $2", &[text("9"), text("10")], "1");
    check("select $1 in (9, $2)", &[text("9"), text("10")], "t");
    check("with x as (select array['sad'::mood, $1] as a) select a::text from x", &[text("ok")], "{sad,ok}");
    check("with x as (select 'ok'::mood is distinct from $1 as a) select a from x", &[text("ok")], "f");
    check(
        "select array['sad'::mood, $1]::text || array['ok'::mood, $1]::text",
        &[text("ok")],
        "{sad,ok}{ok,ok}",
    );
    check("select $1 in ($2, 'ok'::mood)", &[text("ok"), text("sad")], "t");
    check("select $1 not in ($2, greatest('ok'::mood, 'sad'))", &[text("ok"), text("sad")], "f");
    check("select id from b where $1 <> 0 and id < 12 / $1", &[Value::Int2(0)], "");
    check("select $1 union select 3 order by 1", &[text("4")], "3 4");
    check("select $1 intersect select least('glad'::mood, $1)", &[text("ok")], "ok");
    check(
        "with x(a) as (select $1 union select coalesce('sad'::mood, $1)) select a from x order by a",
        &[text("ok")],
        "sad ok",
    );
    check(
        "with recursive x(a) as (select $1 union select 'sad'::mood) select min(a) from x",
        &[text("ok")],
        "sad",
    );
    check("select $1 union select id + 1 from b where id = $1 order by 1", &[text("9")], "9 10");
    check("select $1::varchar(2) || pg_typeof($1)", &[text("a b")], "a character varying");
    check("select relname from pg_class where oid = $1::regclass", &[text("public.b")], "b");
    check("select $1::regtype::text", &[Value::Int2(23)], "integer");
    check(
        "with x as (select count(*) over (partition by $1::text) where 'ok'::mood = $1) table x",
        &[text("ok")],
        "1",
    );
    check("select count(*) over (partition by $1), 'ok'::mood = $1", &[text("ok")], "1");
    check("select count(*) over (partition by $1, $2) where 'ok'::mood = $1", &[text("ok"), text("x")], "1");
    check("select 'sad'::mood except select $1", &[text("ok")], "sad");
    check("select '[' || x || ']' from (select $1 union select 'b'::char(3)) y(x)", &[text("b")], "[b]");
}
