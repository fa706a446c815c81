//! Joins of ten relations and more: a schema and queries of our own (`tests/plans/joins`), whose plans are golden
//! (`ORRERY_WRITE_PLANS=1` writes them anew), and whose answers are the same whatever methods are switched off.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::{Connection, Database};
use std::path::Path;

fn rows(connection: &mut Connection, sql: &str) -> Vec<String> {
    let rows = connection.query(sql, &[]).unwrap_or_else(|error| panic!("{}\n{sql}", error.message()));
    let line = |row: orrerydb::Result<orrerydb::Row>| {
        let row = row.unwrap();
        let cells = (0..row.len()).map(|column| row.text(column).unwrap().unwrap_or("NULL".into()));
        cells.collect::<Vec<String>>().join("|")
    };
    rows.map(line).collect()
}

#[test]
fn plans_and_answers_of_the_join_order_set() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("plans/joins");
    let read = |name: &str| std::fs::read_to_string(folder.join(name)).unwrap_or_default();
    let database = Database::in_memory().unwrap();
    let mut connection = database.connect();
    connection.run(&read("schema.sql")).unwrap();
    let mut found = String::new();
    for query in read("queries.sql").split("\n\n").map(str::trim).filter(|it| !it.is_empty()) {
        let (title, sql) = query.split_once('\n').unwrap();
        let sql = sql.trim_end_matches(';');
        // The plan that the statistics alone give; the answer is that of one which the earlier queries have corrected.
        connection.set("orrery.tuning", "off").unwrap();
        let plan = rows(&mut connection, &format!("explain (costs off) {sql}"));
        connection.set("orrery.tuning", "advise").unwrap();
        let answer = rows(&mut connection, sql);
        found += &format!("{title}\n{}\n= {}\n\n", plan.join("\n"), answer.join("\n= "));
        for method in ["enable_nestloop", "enable_hashjoin", "enable_indexscan"] {
            connection.set(method, "off").unwrap();
            assert_eq!(rows(&mut connection, sql), answer, "{method} off\n{sql}");
            connection.set(method, "on").unwrap();
        }
    }
    if std::env::var_os("ORRERY_WRITE_PLANS").is_some() {
        std::fs::write(folder.join("plans.txt"), &found).unwrap();
    }
    let golden = read("plans.txt");
    assert!(found == golden, "the plans were\n{golden}\nand are\n{found}");
}
