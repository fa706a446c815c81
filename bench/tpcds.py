#!/usr/bin/env python3
"""The 99 queries of TPC-DS beside PostgreSQL. `engines.py` has the settings.

    python3 bench/tpcds.py target/dist/orrery [--scale 0.1] [--only 4 11] [--extension tpcds.duckdb_extension]

Data and queries come from DuckDB's extension `tpcds`. Tables have their primary keys and no other index. A time is the best wall time of
the rounds, without parallel workers or JIT in PostgreSQL; a query that reaches the timeout counts as that long.
"""

import argparse
import tempfile
import time
from pathlib import Path

import duckdb
import engines

# The key of a dimension is its first column.
FACT_KEYS = {
    "catalog_returns": "cr_item_sk, cr_order_number",
    "catalog_sales": "cs_item_sk, cs_order_number",
    "inventory": "inv_date_sk, inv_item_sk, inv_warehouse_sk",
    "store_returns": "sr_item_sk, sr_ticket_number",
    "store_sales": "ss_item_sk, ss_ticket_number",
    "web_returns": "wr_item_sk, wr_order_number",
    "web_sales": "ws_item_sk, ws_order_number",
}


def generate(args: argparse.Namespace, folder: Path) -> tuple[dict[str, str], dict[int, str]]:
    """Writes a CSV file for each table. Returns the tables' definitions and the queries."""
    source = duckdb.connect()
    source.load_extension(args.extension)
    source.execute(f"CALL dsdgen(sf = {args.scale})")
    tables = {}
    for (table,) in source.execute("SHOW TABLES").fetchall():
        columns = source.execute(f"DESCRIBE {table}").fetchall()
        listed = ", ".join(f"{it[0]} {it[1]}" for it in columns)
        tables[table] = f"CREATE TABLE {table} ({listed}, PRIMARY KEY ({FACT_KEYS.get(table, columns[0][0])}))"
        source.table(table).write_csv(str(folder / table), header=False)
    return tables, dict(source.execute("FROM tpcds_queries()").fetchall())


def load(engine: engines.Engine, tables: dict[str, str], folder: Path) -> None:
    assert isinstance(engine.admin, engines.ServedSession)
    for table, definition in tables.items():
        engine.admin.run(definition)
        engine.admin.copy(f"COPY {table} FROM STDIN (FORMAT csv)", folder / table)
    engine.load("SET work_mem = '64MB'" + ("" if engine.is_orrery else "; SET jit = off; SET max_parallel_workers_per_gather = 0"))


def rounded(value: str | None) -> str | None:
    """Averages and quotients may differ in their last digits."""
    try:
        return f"{float(value or ''):.9g}"
    except ValueError:
        return value


def measure(peers: list[engines.Engine], number: int, sql: str, rounds: int) -> list[float]:
    seconds: dict[str, list[float]] = {it.name: [] for it in peers}
    answers: dict[str, engines.Rows] = {}
    for turn in range(rounds):
        for engine in (it for it in peers if turn == 0 or it.name in answers):
            begun = time.perf_counter()
            try:
                answers[engine.name] = [[rounded(it) for it in row] for row in engine.admin.run(sql)]
            except engines.SqlError as error:
                print(f"query {number}, {engine.name}: {str(error).splitlines()[0]}")
            seconds[engine.name].append(time.perf_counter() - begun)
    if len({repr(sorted(map(repr, rows))) for rows in answers.values()}) > 1:
        print(f"query {number}: the answers differ")
    return [min(it) for it in seconds.values()]


def main() -> None:
    parser = engines.argument_parser(__doc__)
    parser.add_argument("--scale", type=float, default=0.1)
    parser.add_argument("--only", type=int, nargs="+", default=range(1, 100))
    parser.add_argument("--timeout", type=int, default=5, help="seconds")
    parser.add_argument("--extension", default="tpcds", help="the extension's name, if DuckDB has installed it, or its file")
    parser.set_defaults(rounds=3)
    args = engines.parse(parser, scale=0.01)
    with tempfile.TemporaryDirectory(dir=args.folder) as folder, engines.started(args, ["served", "postgres"]) as peers:
        tables, queries = generate(args, Path(folder))
        for engine in peers:
            load(engine, tables, Path(folder))
            engine.admin.run(f"SET statement_timeout = '{args.timeout}s'")
        times = {str(number): measure(peers, number, queries[number], args.rounds) for number in args.only}
    times["sum"] = [sum(column) for column in zip(*times.values(), strict=True)]
    print("| query | Orrery, ms | PostgreSQL, ms | Orrery by PostgreSQL |\n|---|---|---|---|")
    for name, (ours, theirs) in times.items():
        print(f"| {name} | {ours * 1e3:,.1f} | {theirs * 1e3:,.1f} | {ours / theirs:.2f} |")


if __name__ == "__main__":
    main()
