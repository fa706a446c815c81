"""GRAPH_TABLE beside handwritten queries: `ORRERY=target/dist/orrery PYTHONPATH=tests/clients python3 bench/graphs.py`."""

import statistics
import tempfile
import time
from pathlib import Path

import psycopg
from harness import HOST, serve

SETUP = """
SELECT setseed(0.5);
CREATE TABLE v (id int PRIMARY KEY, kind int);
CREATE TABLE e (a int, b int, weight int, PRIMARY KEY (a, b));
INSERT INTO v SELECT n, n % 100 FROM generate_series(0, 20000) n;
INSERT INTO e SELECT random() * 20000, random() * 20000, random() * 9 FROM generate_series(1, 100000) ON CONFLICT DO NOTHING;
CREATE INDEX ON e (b);
CREATE PROPERTY GRAPH g VERTEX TABLES (v) EDGE TABLES (e SOURCE KEY (a) REFERENCES v (id) DESTINATION KEY (b) REFERENCES v (id));
ANALYZE"""
ONE = "v x JOIN e ON e.a = x.id JOIN v y ON y.id = e.b"
TWO = f"{ONE} JOIN e f ON f.a = y.id JOIN v z ON z.id = f.b"
STEP = "r JOIN e ON a = r.id JOIN v ON v.id = b"
WALK = f"WITH RECURSIVE r (id, depth) AS (SELECT id, 0 FROM v WHERE {{}} UNION ALL SELECT b, depth + 1 FROM {STEP} WHERE depth < {{}})"
ENDS = "SELECT kind FROM r JOIN v USING (id)"
# A pattern, and a query with the same rows. Like the pattern, it skips edges whose vertex is missing.
CASES = {
    "two edges": ("(x WHERE x.kind < 10)->()->(z) COLUMNS (z.kind)", f"SELECT z.kind FROM {TWO} WHERE x.kind < 10"),
    "triangles": ("(x)->()->()->(x) COLUMNS (x.kind)", f"SELECT x.kind FROM {TWO} JOIN e h ON h.a = z.id AND h.b = x.id"),
    "1 or 2 edges, with a sum": (
        "(x WHERE x.kind < 10)-[e]->{1,2}() COLUMNS (sum(e.weight))",
        f"SELECT weight FROM {ONE} WHERE x.kind < 10 UNION ALL SELECT e.weight + f.weight FROM {TWO} WHERE x.kind < 10",
    ),
    "up to 6 edges from one vertex": ("(x WHERE x.id = 7)->{0,6}(y) COLUMNS (y.kind)", f"{WALK.format('id = 7', 6)} {ENDS}"),
    "up to 5 edges from 20": ("(x WHERE x.id < 20)->{0,5}(y) COLUMNS (y.kind)", f"{WALK.format('id < 20', 5)} {ENDS}"),
    "all that one vertex reaches": (
        "ANY SHORTEST (x WHERE x.id = 7)->*(y) COLUMNS (y.kind)",
        f"WITH RECURSIVE r (id) AS (SELECT 7 UNION SELECT b FROM {STEP}) {ENDS}",
    ),
    "distances up to 8": (
        "p = ANY SHORTEST (x WHERE x.id = 7)->{0,8}() COLUMNS (path_length(p))",
        f"{WALK.format('id = 7', 8).replace('UNION ALL', 'UNION')} SELECT min(depth) FROM r GROUP BY id",
    ),
}


def compare(connection: psycopg.Connection[tuple[object, ...]], queries: list[str]) -> list[float]:
    """The median seconds of each. Their results must be equal."""
    times: dict[str, list[float]] = {it: [] for it in queries}
    results = set()
    for query in queries * 9:
        begun = time.perf_counter()
        results.add(connection.execute(f"SELECT count(*), sum(n) FROM {query} AS t (n)").fetchone())
        times[query].append(time.perf_counter() - begun)
    assert len(results) == 1, results
    return [statistics.median(it) for it in times.values()]


def main() -> None:
    with (
        tempfile.TemporaryDirectory() as home,
        serve(Path(home)) as it,
        psycopg.connect(host=HOST, port=it.port, user=it.user, password=it.password, dbname="postgres", autocommit=True) as connection,
    ):
        for statement in [*SETUP.split(";"), "SET orrery.result_cache = off"]:
            connection.execute(statement)
        for name, (pattern, handwritten) in CASES.items():
            graph, joins = compare(connection, [f"GRAPH_TABLE (g MATCH {pattern})", f"({handwritten})"])
            print(f"{name:32} {graph * 1e3:8.1f} ms  {graph / joins:5.2f}")


if __name__ == "__main__":
    main()
