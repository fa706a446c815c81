//! GRAPH_TABLE on random graphs, against an enumeration of their paths.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::database;
use orrerydb::Connection;
use std::collections::BTreeSet;

const VERTEX_COUNT: usize = 6;

/// Its vertices and its edges.
type Path = (Vec<usize>, Vec<usize>);

/// With loops, parallel edges, and edges to a missing vertex. With two tables of vertices, their keys collide.
fn random_graph(rng: &mut fastrand::Rng, table_count: usize) -> (String, Vec<[usize; 2]>) {
    let edges = Vec::from_iter((0..8).map(|_| [rng.usize(..VERTEX_COUNT), rng.usize(..=VERTEX_COUNT)]));
    let mut script = "create property graph g;".to_owned();
    for table in 0..table_count {
        script += &format!(
            "create table v{table} as select n / {table_count} as id, n from generate_series({table}, {VERTEX_COUNT} - 1, {table_count}) n;
            alter property graph g add vertex tables (v{table} key (id));"
        );
    }
    for (from, to) in (0..table_count * table_count).map(|it| (it / table_count, it % table_count)) {
        script += &format!(
            "create table e{from}{to} (n int primary key, a int, b int); alter property graph g add edge tables
            (e{from}{to} source key (a) references v{from} (id) destination key (b) references v{to} (id));"
        );
    }
    for (n, [a, b]) in edges.iter().enumerate() {
        script += &format!(
            "insert into e{}{} values ({n}, {}, {});",
            a % table_count,
            b % table_count,
            a / table_count,
            b / table_count
        );
    }
    (script, edges)
}

fn walks(edges: &[[usize; 2]], sides: &[usize], max: usize) -> Vec<Path> {
    let (mut all, mut done) = (Vec::from_iter((0..VERTEX_COUNT).map(|it| (vec![it], Vec::new()))), 0);
    while let Some((vertices, passed)) = all.get(done).filter(|it| it.1.len() < max).cloned() {
        for (n, ends) in edges.iter().enumerate() {
            let next = sides.iter().find(|it| Some(&ends[**it]) == vertices.last()).map(|it| ends[1 - it]);
            all.extend(
                next.filter(|it| *it < VERTEX_COUNT)
                    .map(|it| ([&vertices[..], &[it]].concat(), [&passed[..], &[n]].concat())),
            );
        }
        done += 1;
    }
    all
}

fn fits((vertices, edges): &Path, mode: &str) -> bool {
    let is_distinct = |all: &[usize]| BTreeSet::from_iter(all).len() == all.len();
    match mode {
        "trail" => is_distinct(edges),
        "acyclic" => is_distinct(vertices),
        "simple" => {
            is_distinct(vertices) || vertices.first() == vertices.last() && is_distinct(&vertices[1..])
        }
        _ => true,
    }
}

/// Each row's ends, length and sum, then its edges.
fn matches(session: &mut Connection, query: &str) -> Vec<Vec<usize>> {
    let numbers = |text: String| text.split_whitespace().map(|it| it.parse().unwrap()).collect();
    let rows = session.query(query, &[]).unwrap_or_else(|error| panic!("{query}: {error}"));
    let mut rows: Vec<Vec<usize>> = rows.map(|row| numbers(row.unwrap().get(0).unwrap())).collect();
    rows.sort();
    rows
}

#[test]
fn patterns_match_the_paths_of_random_graphs() {
    for seed in 0..8 {
        let rng = &mut fastrand::Rng::with_seed(seed);
        let (script, edges) = random_graph(rng, 1 + seed as usize % 2);
        let db = database(&script);
        let session = &mut db.connect();
        for mode in ["walk", "trail", "acyclic", "simple", "any shortest"].repeat(3) {
            let (arrow, sides) =
                rng.choice([("-[e]->", &[0][..]), ("<-[e]-", &[1]), ("-[e]-", &[0, 1])]).unwrap();
            let (min, max, last) =
                (rng.usize(..=2), rng.choice([2, 3, 5]).unwrap(), rng.choice([None, Some(3)]).unwrap());
            let filter = last.map_or(String::new(), |it| format!("where b.n < {it}"));
            let mut query = format!(
                "select * from graph_table (g match p = {mode} (a) {arrow}{{{min},{max}}} (b {filter})
                columns (concat_ws(' ', a.n, b.n, path_length(p), coalesce(sum(e.n), 0), string_agg(e.n::text, ' '))))"
            );
            let case = format!("seed {seed}: {query}");
            if rng.usize(..4) == 0 {
                session.run(&format!("create or replace view stored as {query}")).expect(&case);
                query = "table stored".to_owned();
            }
            let paths =
                walks(&edges, sides, max).into_iter().filter(|it| it.1.len() >= min && fits(it, mode));
            let rows = paths.map(|(all, edges)| {
                [vec![all[0], all[edges.len()], edges.len(), edges.iter().sum()], edges].concat()
            });
            let mut expected = Vec::from_iter(rows.filter(|row| last.is_none_or(|it| row[1] < it)));
            expected.sort();
            let mut found = matches(session, &query);
            if mode == "any shortest" {
                assert!(found.iter().all(|it| expected.contains(it)), "{case}");
                expected.dedup_by_key(|it| (it[0], it[1]));
                expected.iter_mut().chain(&mut found).for_each(|it| it.truncate(3));
            }
            assert_eq!(found, expected, "{case}");
        }
    }
}
