"""Scans and aggregates beside DuckDB and SQLite: the same SQL, CPU time of all threads, answers compared.

    python bench/python/scans.py [--rows N]

Needs orrerydb (a release wheel) and duckdb.
"""

import argparse
import sqlite3
import statistics
import time
from typing import Any

import duckdb
import orrerydb

ROUND_COUNT = 7
FILL = "insert into t select id, id * 7 % 1000, 'text of row ' || id from {ids}"
SERIES = "generate_series(1, {rows}) as ids (id)"
SQLITE_SERIES = "(with recursive ids (id) as (select 1 union all select id + 1 from ids where id < {rows}) select id from ids)"
QUERIES = [
    "select sum(a) from t",
    "select count(*) from t where a % 7 = 3",
    "select max(c) from (select count(*) as c from t group by a) g",
    "select a from t where id = 4711",
]


def measure(connection: Any, sql: str) -> tuple[float, int]:
    """CPU milliseconds, and the query's one value."""
    start = time.process_time()
    value = connection.execute(sql).fetchall()[0][0]
    return (time.process_time() - start) * 1000, int(value)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000, help="at least 5,000")
    rows = parser.parse_args().rows
    peers: dict[str, Any] = {
        "Orrery": orrerydb.connect(),
        "DuckDB": duckdb.connect(config={"threads": 1}),
        "SQLite": sqlite3.connect(":memory:"),
    }
    for name, connection in peers.items():
        connection.execute("create table t (id bigint primary key, a integer, b text)")
        connection.execute(FILL.format(ids=(SQLITE_SERIES if name == "SQLite" else SERIES).format(rows=rows)))
        connection.commit()
    peers["Orrery"].execute("checkpoint")
    peers["Orrery"].execute("set orrery.result_cache = off")
    print(f"{rows} rows; DuckDB {duckdb.__version__}, SQLite {sqlite3.sqlite_version}; CPU ms, median of {ROUND_COUNT}")
    for sql in QUERIES:
        rounds = [{name: measure(connection, sql) for name, connection in peers.items()} for _ in range(ROUND_COUNT)]
        if len({value for one in rounds for _, value in one.values()}) != 1:
            raise SystemExit(f"the answers differ: {sql}: {rounds[0]}")
        print(sql, *(f"{name} {statistics.median(one[name][0] for one in rounds):.3f}" for name in peers), sep=" | ")


if __name__ == "__main__":
    main()
