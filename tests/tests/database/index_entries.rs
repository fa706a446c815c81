//! Every way of writing a row against every kind of index, from a seed: what the model refuses is refused, what is there is what the model
//! has, through each index too, and `check` finds every entry where it belongs. And files whose entries an older version got wrong.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::differential::draw::Draw;
use orrerydb::{Connection, Database, Options, SqlState, Value};
use std::collections::BTreeMap;

/// The columns beside `id`.
type Row = [Option<i64>; 3];
type Rows = BTreeMap<i64, Row>;

/// A kind of index: its definition, and the key of a row in it (`None`: it has no entry).
struct Kind {
    words: &'static str,
    unique: bool,
    nulls_equal: bool,
    key: fn(i64, &Row) -> Option<Vec<Option<i64>>>,
}

const fn kind(
    words: &'static str,
    unique: bool,
    nulls_equal: bool,
    key: fn(i64, &Row) -> Option<Vec<Option<i64>>>,
) -> Kind {
    Kind { words, unique, nulls_equal, key }
}

fn sum(row: &Row) -> Option<i64> {
    Some(row[0]? + row[2]?)
}

const KINDS: &[Kind] = &[
    kind("(a)", false, false, |_, row| Some(vec![row[0]])),
    kind("(b desc, a) include (c)", false, false, |_, row| Some(vec![row[1], row[0]])),
    kind("(a)", true, false, |_, row| Some(vec![row[0]])),
    kind("(a) nulls not distinct", true, true, |_, row| Some(vec![row[0]])),
    kind("(a, b)", true, false, |_, row| Some(vec![row[0], row[1]])),
    kind("(a desc, b) nulls not distinct", true, true, |_, row| Some(vec![row[0], row[1]])),
    kind("(b desc nulls last, id) nulls not distinct", true, true, |id, row| Some(vec![row[1], Some(id)])),
    kind("(a, b) include (c) nulls not distinct", true, true, |_, row| Some(vec![row[0], row[1]])),
    kind("(a) where c > 1", true, false, |_, row| (row[2] > Some(1)).then(|| vec![row[0]])),
    kind("(a, b) nulls not distinct where c > 1", true, true, |_, row| {
        (row[2] > Some(1)).then(|| vec![row[0], row[1]])
    }),
    kind("(a) nulls not distinct where b is null", true, true, |_, row| {
        row[1].is_none().then(|| vec![row[0]])
    }),
    kind("((a + c))", true, false, |_, row| Some(vec![sum(row)])),
    kind("((a + c) desc, b) nulls not distinct", true, true, |_, row| Some(vec![sum(row), row[1]])),
    kind("((a + c)) where b > 0", false, false, |_, row| (row[1] > Some(0)).then(|| vec![sum(row)])),
];

/// Whether no two rows are equal in a unique index.
fn is_valid(rows: &Rows, kinds: &[&Kind]) -> bool {
    kinds.iter().filter(|kind| kind.unique).all(|kind| {
        let keys = rows.iter().filter_map(|(id, row)| (kind.key)(*id, row));
        let mut keys: Vec<_> = keys.filter(|key| kind.nulls_equal || !key.contains(&None)).collect();
        let count = keys.len();
        keys.sort();
        keys.dedup();
        keys.len() == count
    })
}

fn sql(value: Option<i64>) -> String {
    value.map_or("null::int8".to_owned(), |value| value.to_string())
}

fn tuple(id: i64, row: &Row) -> String {
    format!("({id}, {}, {}, {})", sql(row[0]), sql(row[1]), sql(row[2]))
}

struct Scenario {
    connection: Connection,
    db: Database,
    draw: Draw,
    rows: Rows,
    next_id: i64,
    has_key: bool,
    log: Vec<String>,
}

impl Scenario {
    fn row(&mut self) -> Row {
        std::array::from_fn(|_| self.draw.chance(2, 3).then(|| self.draw.below(4) as i64))
    }

    /// A row's id: mostly one that is there.
    fn id(&mut self) -> i64 {
        let ids: Vec<i64> = self.rows.keys().copied().collect();
        if ids.is_empty() || self.draw.chance(1, 8) { 1_000_000 } else { *self.draw.pick(&ids) }
    }

    fn new_id(&mut self) -> i64 {
        self.next_id += 1;
        self.next_id
    }

    /// A statement, and the rows as they are when it went through.
    fn statement(&mut self) -> (String, Rows) {
        let mut after = self.rows.clone();
        let text = match self.draw.below(11) {
            0..=2 => {
                let (id, row) = (self.new_id(), self.row());
                after.insert(id, row);
                format!("insert into t values {}", tuple(id, &row))
            }
            3 => {
                let new: Vec<(i64, Row)> = (0..3).map(|_| (self.new_id(), self.row())).collect();
                let shown: Vec<String> = new.iter().map(|(id, row)| tuple(*id, row)).collect();
                after.extend(new);
                match self.draw.chance(1, 2) {
                    true => format!("insert into t values {}", shown.join(", ")),
                    false => format!("insert into t select * from (values {}) v", shown.join(", ")),
                }
            }
            4 | 5 => {
                let (id, row) = (self.id(), self.row());
                let shown = [("a", 0), ("b", 1), ("c", 2)];
                let columns: Vec<_> = shown.into_iter().filter(|_| self.draw.chance(1, 2)).collect();
                let columns = if columns.is_empty() { vec![("a", 0)] } else { columns };
                if let Some(old) = after.get_mut(&id) {
                    columns.iter().for_each(|(_, at)| old[*at] = row[*at]);
                }
                let set: Vec<String> =
                    columns.iter().map(|(name, at)| format!("{name} = {}", sql(row[*at]))).collect();
                let returning = if self.draw.chance(1, 4) { " returning *" } else { "" };
                format!("update t set {} where id = {id}{returning}", set.join(", "))
            }
            6 => {
                let (from, to) = (self.row()[0], self.row()[1]);
                let is_it = |row: &&mut Row| from.is_some() && row[0] == from;
                after.values_mut().filter(is_it).for_each(|row| row[1] = to);
                format!("update t set b = {} where a = {}", sql(to), sql(from))
            }
            7 => {
                let id = self.id();
                after.remove(&id);
                format!("delete from t where id = {id}")
            }
            8 => {
                let from = self.row()[0].unwrap_or(0);
                after.retain(|_, row| row[0] != Some(from) || row[2].is_some());
                format!("delete from t where a = {from} and c is null returning id")
            }
            9 => {
                // One row that is there and one that is not.
                let (old, new, row) = (self.id(), self.new_id(), self.row());
                if let Some(old) = after.get_mut(&old) {
                    (old[0], old[2]) = (row[0], row[2]);
                }
                let is_there = after.contains_key(&old);
                after.insert(if is_there { new } else { old }, row);
                if !is_there {
                    after.insert(new, row);
                }
                format!(
                    "merge into t using (values {}, {}) v (id, a, b, c) on t.id = v.id when matched then update set a = v.a, c = v.c \
                     when not matched then insert values (v.id, v.a, v.b, v.c)",
                    tuple(old, &row),
                    tuple(new, &row)
                )
            }
            _ if self.has_key => {
                let (id, row) = (self.id(), self.row());
                match after.get_mut(&id) {
                    Some(old) => (old[0], old[1]) = (row[0], row[1]),
                    None => drop(after.insert(id, row)),
                }
                format!(
                    "insert into t values {} on conflict (id) do update set a = excluded.a, b = excluded.b",
                    tuple(id, &row)
                )
            }
            _ => "truncate t".to_owned(),
        };
        let after = if text == "truncate t" { Rows::new() } else { after };
        (text, after)
    }

    fn step(&mut self, kinds: &[&Kind]) {
        if self.draw.chance(1, 8) {
            return self.copy(kinds);
        }
        if self.draw.chance(1, 8) {
            return self.skip(kinds);
        }
        let (text, after) = self.statement();
        self.log.push(text.clone());
        let outcome = self.connection.run(&text);
        self.judge(outcome, after, kinds);
    }

    /// What went through must be valid; what did not left nothing, and would not have been. (Of several rows some may be in the way for a
    /// while: those that take values from each other do not come up here.)
    fn judge(&mut self, outcome: Result<(), orrerydb::Error>, after: Rows, kinds: &[&Kind]) {
        let is_valid = is_valid(&after, kinds);
        match outcome {
            Ok(()) if is_valid => self.rows = after,
            Ok(()) => panic!("equal rows came in:\n{}", self.log.join(";\n")),
            Err(error) if error.code() == SqlState::UNIQUE_VIOLATION && !is_valid => {}
            Err(error) => panic!("{error}:\n{}", self.log.join(";\n")),
        }
    }

    fn copy(&mut self, kinds: &[&Kind]) {
        let mut after = self.rows.clone();
        let mut lines = String::new();
        for _ in 0..self.draw.range(1..4) {
            let (id, row) = (self.new_id(), self.row());
            after.insert(id, row);
            let shown = |value: Option<i64>| value.map_or("\\N".to_owned(), |value| value.to_string());
            lines.push_str(&format!("{id}\t{}\t{}\t{}\n", shown(row[0]), shown(row[1]), shown(row[2])));
        }
        self.log.push(format!("copy t from stdin;\n{lines}\\."));
        let mut copy = self.connection.copy_in("copy t from stdin").unwrap();
        let outcome = copy.write(lines.as_bytes()).and_then(|()| copy.finish().map(drop));
        self.judge(outcome, after, kinds);
    }

    /// ON CONFLICT DO NOTHING: rows one after the other, those that are in the way of nobody.
    fn skip(&mut self, kinds: &[&Kind]) {
        let new: Vec<(i64, Row)> = (0..2).map(|_| (self.new_id(), self.row())).collect();
        let shown: Vec<String> = new.iter().map(|(id, row)| tuple(*id, row)).collect();
        let text = format!("insert into t values {} on conflict do nothing", shown.join(", "));
        self.log.push(text.clone());
        self.connection.run(&text).unwrap();
        for (id, row) in new {
            let mut after = self.rows.clone();
            after.insert(id, row);
            if is_valid(&after, kinds) {
                self.rows = after;
            }
        }
    }

    fn check(&mut self) {
        let (_, findings) = self.db.check().unwrap();
        assert!(findings.is_empty(), "{findings:?}:\n{}", self.log.join(";\n"));
        let due: Vec<String> = self.rows.iter().map(|(id, row)| tuple(*id, row)).collect();
        for order in ["id", "a, id", "b desc, a, id", "b, id", "a + c, id"] {
            let sql = format!("select id, a, b, c from t order by {order}");
            let found = self.connection.query(&sql, &[]).unwrap();
            let mut found: Vec<(i64, String)> = found
                .map(|row| {
                    let row = row.unwrap();
                    let value = |at| row.get::<Option<i64>>(at).unwrap();
                    (value(0).unwrap(), tuple(value(0).unwrap(), &[value(1), value(2), value(3)]))
                })
                .collect();
            found.sort();
            let found: Vec<String> = found.into_iter().map(|it| it.1).collect();
            assert_eq!(found, due, "{sql}, after\n{}", self.log.join(";\n"));
        }
    }
}

fn seed(number: u64) {
    let mut draw = Draw::new(number);
    let db = Database::in_memory().unwrap();
    let mut connection = db.connect();
    let has_key = draw.chance(2, 3);
    let key = if has_key { " primary key" } else { "" };
    let mut log = vec![format!("create table t (id int8{key}, a int8, b int8, c int8)")];
    let mut kinds = Vec::new();
    for _ in 0..draw.range(1..4) {
        let kind = draw.pick(KINDS);
        let unique = if kind.unique { "unique " } else { "" };
        log.push(format!("create {unique}index on t {}", kind.words));
        kinds.push(kind);
    }
    log.push("set enable_seqscan = off".to_owned());
    log.iter().for_each(|text| connection.run(text).unwrap());
    let mut scenario = Scenario { connection, db, draw, rows: Rows::new(), next_id: 0, has_key, log };
    for _ in 0..40 {
        scenario.step(&kinds);
        scenario.check();
    }
}

#[test]
fn every_way_of_writing_keeps_every_kind_of_index() {
    (0..40).for_each(seed);
}

/// A file of version 0.1 from before there was one way to make entries: NULLs of NULLS NOT DISTINCT are in two forms, entries are left
/// without rows (`a`, `b`, `e`), and a second NULL came in (`c`).
fn old_file(folder: &std::path::Path) -> std::path::PathBuf {
    let path = folder.join("old.db");
    let packed: &[u8] = include_bytes!("../../files/nulls-not-distinct.db.gz");
    let mut bytes = Vec::new();
    std::io::Read::read_to_end(&mut flate2::read::GzDecoder::new(packed), &mut bytes).unwrap();
    std::fs::write(&path, bytes).unwrap();
    path
}

fn code(connection: &mut Connection, sql: &str) -> String {
    connection.run(sql).map_or_else(|error| error.code().as_str().to_owned(), |()| String::new())
}

#[test]
fn indexes_of_an_older_version_are_made_anew() {
    let folder = tempfile::tempdir().unwrap();
    let path = old_file(folder.path());
    // Who only reads does not rely on them.
    let options = Options { read_only: true, ..Options::default() };
    let reader = Database::open_with(&path, &options).unwrap();
    let mut connection = reader.connect();
    connection.run("set enable_seqscan = off").unwrap();
    let count =
        connection.query("select count(*) from a where l is null", &[]).unwrap().next().unwrap().unwrap();
    assert_eq!(count.get::<i64>(0).unwrap(), 1);
    drop(connection);
    drop(reader);
    for _ in 0..2 {
        let db = Database::open(&path).unwrap();
        let mut connection = db.connect();
        assert_eq!(code(&mut connection, "insert into a values (9, null)"), "23505");
        assert_eq!(code(&mut connection, "insert into b values (9, null, 1)"), "23505");
        assert_eq!(code(&mut connection, "insert into d values (9, null)"), "23505");
        assert_eq!(code(&mut connection, "insert into e values (9, 4)"), "23505");
        assert_eq!(code(&mut connection, "insert into e values (9, null); delete from e where i = 9"), "");
        let (_, findings) = db.check().unwrap();
        let findings: Vec<String> = findings.iter().map(ToString::to_string).collect();
        assert_eq!(findings.len(), 1, "{findings:?}");
        assert!(findings[0].contains("index c_l_key of table c: rows of table"), "{findings:?}");
        db.close().unwrap();
    }
    // Equal rows stay until somebody decides.
    let db = Database::open(&path).unwrap();
    let mut connection = db.connect();
    let error = connection.run("insert into c values (9, null)").unwrap_err();
    assert_eq!(error.code(), SqlState::UNIQUE_VIOLATION);
    assert!(error.hint().unwrap().contains("REINDEX INDEX c_l_key"), "{error:?}");
    assert_eq!(code(&mut connection, "reindex index c_l_key"), "23505");
    assert_eq!(code(&mut connection, "insert into c values (9, 'x')"), "");
    assert_eq!(code(&mut connection, "delete from c where i = 2"), "");
    assert_eq!(code(&mut connection, "reindex table c"), "");
    let error = connection.run("insert into c values (8, null)").unwrap_err();
    assert!(error.message().contains("duplicate key value"), "{error:?}");
    assert_eq!(connection.execute("delete from c", &[Value::Null; 0]).unwrap(), 2);
    assert!(db.check().unwrap().1.is_empty());
}
