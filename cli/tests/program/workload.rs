//! `orrery workload`, and that the database runs what the workloads hold.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::process::Stdio;

use orrery_workload::{Schema, Statement, Value, Workload, copy_line};
use orrerydb::{Connection, Database, Value as Datum};

use crate::common::{orrery, run};

#[test]
fn the_shell_runs_the_script() {
    let home = tempfile::tempdir().unwrap();
    for schema in Schema::ALL.map(Schema::name) {
        let parts = "schema,data,indexes,drift,statements";
        let arguments = ["workload", schema, "--seed=1", "--scale=0.01", "--statements=50", "--part", parts];
        let script = run(home.path(), &arguments, "").ok();
        assert_eq!(script.lines().filter(|line| line.starts_with("-- 2025-01-06 ")).count(), 50);
        run(home.path(), &[":memory:"], &script).ok();
    }
}

#[test]
fn wrong_arguments_are_named() {
    let home = tempfile::tempdir().unwrap();
    let check = |line: &str, status: i32, message: &str| {
        let arguments: Vec<&str> = ["workload"].into_iter().chain(line.split(' ')).collect();
        let ran = run(home.path(), &arguments, "");
        assert!(ran.status == status && ran.out.is_empty() && ran.err.contains(message), "{ran:?}");
    };
    check("bank --seed 1", 2, "shop, forum, telemetry");
    check("shop", 2, "--seed");
    check("shop --seed 1 --part rows", 2, "schema, data, statements, indexes, drift");
    check("shop --seed 1 --part data --statements 5", 1, "--statements has no effect");
    for scale in ["0", "-1", "NaN", "1e9", "large"] {
        check(&format!("shop --seed 1 --scale {scale}"), 2, "between 0.01 and 10000");
    }
}

#[test]
fn a_closed_pipe_ends_it_quietly() {
    let home = tempfile::tempdir().unwrap();
    let mut command = orrery(home.path());
    command.args(["workload", "shop", "--seed=1", "--scale=10000"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdout.take().unwrap().read_exact(&mut [0; 100]).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}

/// One database has no indexes and gets literals; the other has the indexes and gets parameters.
#[test]
fn every_template_finds_rows_and_the_same_in_both_forms() {
    for schema in Schema::ALL {
        let workload = Workload::new(schema, 2, 0.05).unwrap();
        let (mut plain, mut indexed) = (load(&workload, &[]), load(&workload, workload.best_indexes()));
        let mut found: BTreeMap<&str, usize> = workload.templates().map(|name| (name, 0)).collect();
        for statement in samples(&workload, 8) {
            let values: Vec<Datum> = statement.values.iter().map(datum).collect();
            let rows = answer(&mut plain, &statement.text, &[]);
            assert_eq!(rows, answer(&mut indexed, statement.parameterized, &values), "{}", statement.text);
            let is_found = rows.iter().flatten().flatten().any(|text| text != "0");
            *found.get_mut(statement.template).unwrap() += usize::from(is_found);
        }
        assert!(found.values().all(|times| *times > 0), "{found:?}");
        assert!(found.values().sum::<usize>() > 6 * found.len(), "of 8 each: {found:?}");
        for sql in workload.drift() {
            assert!(indexed.execute(sql, &[]).unwrap() > 50, "{sql}");
        }
    }
}

#[test]
fn plans_use_every_best_index() {
    for schema in Schema::ALL {
        let workload = Workload::new(schema, 3, 0.1).unwrap();
        let mut connection = load(&workload, workload.best_indexes());
        let mut words = BTreeSet::new();
        for statement in samples(&workload, 4) {
            for line in connection.query(&format!("EXPLAIN {}", statement.text), &[]).unwrap() {
                words.extend(line.unwrap().get::<String>(0).unwrap().split(' ').map(str::to_string));
            }
        }
        for index in workload.best_indexes() {
            assert!(words.contains(index.split(' ').nth(2).unwrap()), "unused: {index}");
        }
    }
}

fn load(workload: &Workload, indexes: &[&str]) -> Connection {
    let mut connection = Database::in_memory().expect("the workload loads").connect();
    for table in workload.tables() {
        connection.run(&table.definition()).expect("the workload loads");
        let mut copy =
            connection.copy_in(&format!("COPY {} FROM stdin", table.name())).expect("the workload loads");
        copy.write(workload.rows(table).map(|row| copy_line(&row)).collect::<String>().as_bytes())
            .expect("the workload loads");
        assert_eq!(copy.finish().expect("the workload loads"), workload.row_count(table));
    }
    indexes.iter().chain(&["ANALYZE"]).for_each(|sql| connection.run(sql).expect("the workload loads"));
    connection
}

/// The first statements of each template.
fn samples(workload: &Workload, each: usize) -> impl Iterator<Item = Statement> {
    let mut seen = BTreeMap::new();
    let is_wanted = move |statement: &Statement| {
        let times = seen.entry(statement.template).or_insert(0);
        *times += 1;
        *times <= each
    };
    workload.statements().filter(is_wanted).take(each * workload.templates().count())
}

/// A query's rows, or the count of those that were changed.
fn answer(connection: &mut Connection, sql: &str, values: &[Datum]) -> Vec<Vec<Option<String>>> {
    if !sql.starts_with("SELECT") {
        return vec![vec![Some(connection.execute(sql, values).expect(sql).to_string())]];
    }
    let rows = connection.query(sql, values).expect(sql).map(Result::unwrap);
    rows.map(|row| (0..row.len()).map(|column| row.text(column).expect(sql)).collect()).collect()
}

fn datum(value: &Value) -> Datum {
    match value {
        Value::Null => Datum::Null,
        Value::Integer(number) => (*number).into(),
        Value::Text(_) | Value::Timestamp(_) => value.to_string().into(),
    }
}
