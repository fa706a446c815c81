//! `check` holds indexes against their tables (I8): each kind of mismatch, made on purpose below SQL, is found and named.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_base::kv::{Flow, Isolation, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::{Error, Result, TreeId};
use orrery_drivers::{Driver, MemoryDriver, run};
use orrery_engine::{Database, DatabaseOptions, Task};
use orrery_sql::ddl::load_catalog;
use orrery_store::TxnOptions;
use std::sync::Arc;

/// A key, and what to put there (`None`: delete it).
type Change = (TreeId, Vec<u8>, Option<Vec<u8>>);

/// A key and its value.
type Entry = (Vec<u8>, Vec<u8>);

struct Opened {
    driver: Arc<MemoryDriver>,
    database: Database,
}

impl Opened {
    fn new() -> Opened {
        let driver = Arc::new(MemoryDriver::new());
        let open = Database::open(driver.hooks(), DatabaseOptions::default());
        let database = run(&*driver, open).unwrap();
        let opened = Opened { driver, database };
        opened.sql(
            "create table t (id integer primary key, a integer, b text);
             create index t_a on t (a desc); create unique index t_b on t (b);
             insert into t select g, g % 7, case when g % 3 = 0 then null else 'row ' || g end from generate_series(1, 50) g",
        );
        opened
    }

    fn sql(&self, text: &str) {
        let session = self.database.session();
        for statement in session.parse(text).unwrap() {
            run(&*self.driver, session.execute(&statement, Vec::new())).unwrap();
        }
    }

    /// Everything in one of the trees of `t`: its rows (`None`) or an index.
    fn entries(&self, index: Option<&'static str>) -> (TreeId, Vec<Entry>) {
        let store = self.database.store().clone();
        let task = Task::new(self.driver.hooks(), move |cx| async move {
            let options = TxnOptions { isolation: Isolation::RepeatableRead, read_only: true };
            let txn = store.begin(options)?;
            txn.begin_statement()?;
            let catalog = load_catalog(&cx, &*txn).await?;
            let table = catalog.table("t").expect("it was made").clone();
            let named = |name| table.indexes.iter().find(|it| it.name == name).expect("it was made").tree;
            let tree = index.map_or(table.tree, named);
            let mut all = All(Vec::new());
            let mut scan = txn.scan(tree, KeyRange::all(), ReadMode::Snapshot, false)?;
            while scan.next_batch(&cx, &mut all).await? {}
            drop(scan);
            txn.rollback();
            Ok::<_, Error>((tree, all.0))
        });
        run(&*self.driver, task).unwrap()
    }

    /// Writes past SQL.
    fn change(&self, changes: Vec<Change>) {
        let store = self.database.store().clone();
        let task = Task::new(self.driver.hooks(), move |cx| async move {
            let options = TxnOptions { isolation: Isolation::ReadCommitted, read_only: false };
            let txn = store.begin(options)?;
            for (tree, key, value) in changes {
                match value {
                    Some(value) => txn.put(tree, &key, &value)?,
                    None => txn.delete(tree, &key)?,
                }
            }
            txn.commit(&cx).await.map(drop)
        });
        run(&*self.driver, task).unwrap();
    }

    fn findings(&self) -> String {
        let (summary, findings) = run(&*self.driver, self.database.check()).unwrap();
        assert_eq!(summary.finding_count, findings.len() as u64);
        findings.iter().map(|finding| format!("{finding}\n")).collect()
    }
}

struct All(Vec<(Vec<u8>, Vec<u8>)>);

impl RowSink for All {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let mut key = Vec::new();
            row.key_into(&mut key);
            self.0.push((key, row.value.to_vec()));
        }
        Ok(Flow::More)
    }
}

#[test]
fn a_sound_database_has_no_findings() {
    let opened = Opened::new();
    assert_eq!(opened.findings(), "");
    opened.sql("update t set a = a + 1, b = b || '!' where id > 20; delete from t where id < 10");
    assert_eq!(opened.findings(), "");
}

#[test]
fn a_missing_entry_is_found() {
    for name in ["t_a", "t_b"] {
        let opened = Opened::new();
        let (tree, entries) = opened.entries(Some(name));
        opened.change(vec![(tree, entries[3].0.clone(), None)]);
        let found = opened.findings();
        assert!(found.contains(&format!("index {name} of table t: no entry for row")), "{found}");
        assert!(found.contains("it has 49 entries, and the table 50 rows"), "{found}");
    }
}

#[test]
fn an_entry_too_many_or_of_another_row_is_found() {
    let opened = Opened::new();
    let (tree, entries) = opened.entries(Some("t_b"));
    let (key, value) = entries[0].clone();
    opened.change(vec![(tree, [key.as_slice(), &[1]].concat(), Some(value))]);
    let found = opened.findings();
    assert!(found.contains("index t_b of table t: it has 51 entries, and the table 50 rows"), "{found}");
    let opened = Opened::new();
    opened.change(vec![(tree, key, Some(entries[1].1.clone()))]);
    let found = opened.findings();
    assert!(found.contains("leads to"), "{found}");
}

#[test]
fn a_row_under_another_key_and_a_row_that_is_none_are_found() {
    let opened = Opened::new();
    let (tree, rows) = opened.entries(None);
    opened.change(vec![(tree, rows[0].0.clone(), Some(rows[1].1.clone()))]);
    let found = opened.findings();
    assert!(found.contains("its primary key is"), "{found}");
    let opened = Opened::new();
    opened.change(vec![(tree, rows[0].0.clone(), Some(vec![1, 2, 3]))]);
    let found = opened.findings();
    assert!(found.starts_with("table t, row "), "{found}");
}

#[test]
fn orphans_are_found_and_are_no_damage() {
    let opened = Opened::new();
    opened.sql(
        "create table parts (id int primary key) partition by hash (id);
         create table even partition of parts for values with (modulus 2, remainder 0);
         create table odd partition of parts for values with (modulus 2, remainder 1);
         insert into parts select generate_series(1, 9);
         create table uses (id int primary key, part bigint references parts, b text references t (b));
         insert into uses select id, id, b from t where id < 10",
    );
    assert_eq!(opened.findings(), "");
    opened.sql(
        "set session_replication_role = replica; delete from parts where id > 7; delete from t where id = 1",
    );
    assert_eq!(
        opened.findings(),
        "table uses: foreign key uses_b_fkey is violated by the row (id)=(1)\n\
         table uses: foreign key uses_part_fkey is violated by 2 rows, first by (id)=(8)\n"
    );
    assert_eq!(run(&*opened.driver, opened.database.check_for_damage()).unwrap().1, []);
}

#[test]
fn a_period_without_cover_is_found() {
    let opened = Opened::new();
    opened.sql(
        "create table lease (room int4range, days int4range, primary key (room, days without overlaps));
         insert into lease values ('[1,2)', '[1,5)'), ('[1,2)', '[5,9)');
         create table stay (id int primary key, room int4range, days int4range,
             constraint leased foreign key (room, period days) references lease);
         insert into stay values (1, '[1,2)', '[2,4)'), (2, '[1,2)', '[3,7)')",
    );
    assert_eq!(opened.findings(), "");
    opened.sql("set session_replication_role = replica; delete from lease where days @> 6");
    assert_eq!(opened.findings(), "table stay: foreign key leased is violated by the row (id)=(2)\n");
}

#[test]
fn rows_that_break_a_check_or_not_null_are_found() {
    let opened = Opened::new();
    opened.sql("drop index t_a, t_b");
    let (tree, rows) = opened.entries(None);
    opened.sql(
        "delete from t where b is null or a = 0;
         alter table t alter b set not null, add constraint divides check (7 / a > 0), add check (a < 0) not valid",
    );
    assert_eq!(opened.findings(), "");
    opened.change(rows.into_iter().map(|(key, value)| (tree, key, Some(value))).collect());
    assert_eq!(
        opened.findings(),
        "table t: NOT NULL of column b is violated by 16 rows, first by (id)=(3)\n\
         table t: check constraint divides is violated by 7 rows, first by (id)=(7)\n"
    );
}

#[test]
fn equal_rows_under_a_deferrable_constraint_are_found() {
    let opened = Opened::new();
    opened.sql("drop index t_a, t_b; alter table t add constraint once unique (b) deferrable");
    let trees = [opened.entries(None), opened.entries(Some("once"))];
    opened.sql("update t set id = 99 where id = 1");
    assert_eq!(opened.findings(), "");
    for (tree, entries) in trees {
        opened.change(entries.into_iter().map(|(key, value)| (tree, key, Some(value))).collect());
    }
    assert_eq!(
        opened.findings(),
        "table t: unique constraint once is violated by 2 rows, first by (id)=(1)\n"
    );
}
