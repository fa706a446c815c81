#!/usr/bin/env python3
"""ClickBench's 43 queries beside DuckDB, over generated rows of its schema.

python3 bench/clickbench.py target/release/orrery CLICKBENCH/postgresql [--rows 1000000] [--rounds 3]

CLICKBENCH is a clone of https://github.com/ClickHouse/ClickBench, such as its commit 4fb5e64356. The rows are not
ClickBench's own, so the figures cannot be compared with its published results.

The settings are those of `columns.py`: one thread each, in turns, CPU time. Answers are compared, but under LIMIT only by their
number of rows, since the queries leave ties open. Needs duckdb and psycopg. Linux only.
"""

import argparse
import re
import statistics
import tempfile
from contextlib import ExitStack
from pathlib import Path

import duckdb
from columns import Pair, Rows, are_equal
from figure import Figure

# Queries 40 and 41 look for these values.
REFERER_HASH = 3594120000172545465
URL_HASH = 2868770270353813622
# The lower salts belong to `shaped_columns`.
FIRST_FILLER_SALT = 20


def report(timing: Figure) -> None:
    print(f"| {timing.name} | {timing.orrery:,.1f} | {timing.peer:,.1f} | {timing.orrery / timing.peer:.2f} |", flush=True)


def uniform(salt: int, key: str = "hit") -> str:
    """DuckDB's SQL for 64 pseudorandom bits that depend only on the salt and on the column `key`."""
    return f"hash({key} * 211 + {salt})"


def skewed(salt: int, limit: int, key: str = "hit") -> str:
    """DuckDB's SQL for a log-uniform integer from 1 to `limit`."""
    return f"floor(pow({limit}, {uniform(salt, key)} % 1000003 / 1000003.0))::bigint"


def url(key: str) -> str:
    host = f"if({key} % 3 = 0, 'www.', '') || if({key} % 3001 = 3000, 'google', 'site' || {key} % 700)"
    return f"'http://' || {host} || '.ru/catalog/' || hash({key}) || repeat('&page=' || {key} % 97, {key} % 11)"


def event_time(row_count: int) -> str:
    """Each eighth of the rows runs through 30 days, with up to an hour of jitter."""
    run_length = row_count // 8
    return f"timestamp '2013-07-01' + to_seconds(hit % {run_length} * 30 * 86400 // {run_length} + ({uniform(3)} % 3600)::int)"


def shaped_columns(row_count: int) -> dict[str, str]:
    """Expressions for the columns whose distribution decides a query's work or the table's size."""
    is_search = f"{uniform(8)} % 100 < 13"
    return {
        "watchid": f"{uniform(1)} >> 1",
        "userid": f"{uniform(2, 'visitor')} >> 1",
        "funiqid": f"{uniform(4, 'visitor')} >> 1",
        "clientip": f"{uniform(5, 'visitor')} >> 34",
        "remoteip": f"{uniform(5, 'visitor')} >> 34",
        "hid": f"{uniform(6)} >> 34",
        # The rows are in the order of this column, and four large sites have half of them.
        "counterid": f"if(hit < {row_count // 2}, 60 + hit * 8 // {row_count}, 100 + hit // 700)",
        "regionid": skewed(7, 4000, "visitor"),
        "url": url("page"),
        "referer": f"if(hit % 5 = 0, '', {url('source')})",
        "title": "if(page % 997 = 996, 'Google ', '') || 'Объявления и новости ' || page // 2 || repeat(' купить', page // 2 % 7)",
        "searchphrase": f"if({is_search}, 'смотреть онлайн ' || {skewed(9, 10**7)}, '')",
        "mobilephonemodel": f"if({uniform(10, 'visitor')} % 100 < 6, 'Phone' || {skewed(11, 160, 'visitor')}, '')",
        "advengineid": f"if({uniform(12)} % 160 = 0, {skewed(13, 20)}, 0)",
        "searchengineid": f"if({is_search}, {skewed(14, 90)}, 0)",
        "traficsourceid": f"({uniform(15)} % 10)::int - 1",
        "resolutionwidth": f"1000 + {skewed(16, 900, 'visitor')}",
        "windowclientwidth": f"800 + {skewed(17, 900, 'visitor')}",
        "windowclientheight": f"500 + {skewed(18, 600, 'visitor')}",
        "urlhash": f"if(page = 1, {URL_HASH}, hash(page) >> 1)",
        "refererhash": f"if(source = 1, {REFERER_HASH}, hash(source) >> 1)",
        "hitcolor": "'5'",
        "originalurl": f"if({uniform(19)} % 7 = 0, {url('page')}, '')",
    }


def filler(name: str, sql_type: str, salt: int, row_count: int) -> str:
    """An expression for any other column: a time, a mostly empty text, a rare flag or a small number."""
    if sql_type in ("date", "timestamp"):
        return event_time(row_count)
    if "int" not in sql_type:
        return f"if(({uniform(salt, 'visitor')} & 15) = 0, 'ab', '')"
    if name.startswith(("is", "dont")):
        return f"({uniform(salt)} & 15) = 0"
    mask = (0, 3, 31, 1023)[salt % 4]
    return f"{uniform(salt, 'visitor')} & {mask}"


def write_rows(path: Path, schema: str, row_count: int) -> None:
    shaped = shaped_columns(row_count)
    declared = re.findall(r"(\w+) (\w+)(?:\(\d+\))? not null", schema.lower())
    values = ", ".join(
        f"({shaped.get(name) or filler(name, sql_type, salt, row_count)})::{sql_type} AS {name}"
        for salt, (name, sql_type) in enumerate(declared, FIRST_FILLER_SALT)
    )
    # A visitor makes about six hits, close together. A few pages get most of them.
    hits = f"""SELECT hit, hit // 6 + ({uniform(0)} % 3)::int AS visitor, {skewed(150, 2 * row_count)} AS page,
        {skewed(151, 2 * row_count)} AS source FROM range({row_count}) AS numbers (hit)"""
    with duckdb.connect() as generator:
        generator.sql(f"SELECT {values} FROM ({hits})").write_csv(str(path), header=True)


def answers_agree(sql: str, found: Rows, expected: Rows) -> bool:
    if len(found) != len(expected):
        return False
    if "LIMIT" in sql:
        return True
    # Rows that tie under ORDER BY may come in either order.
    pairs = zip(sorted(found, key=tuple), sorted(expected, key=tuple), strict=True)
    return all(all(map(are_equal, ours, theirs)) for ours, theirs in pairs)


def measure(pair: Pair, name: str, sql: str) -> Figure:
    # The run that checks the answers also warms the caches.
    _, found = pair.on_ours(sql)
    _, expected = pair.on_theirs(sql)
    if not answers_agree(sql, found, expected):
        raise SystemExit(f"the answers differ: {sql}\n{found[:3]}\n{expected[:3]}")
    ours, theirs = zip(*(pair.both(sql) for _ in range(pair.rounds)), strict=True)
    timing = Figure(name, 1000 * statistics.median(ours), 1000 * statistics.median(theirs))
    report(timing)
    return timing


def load(pair: Pair, schema: str, row_count: int) -> None:
    path = pair.home / "hits.csv"
    write_rows(path, schema, row_count)
    pair.both(schema)
    # Without another text for NULL, DuckDB would read the empty strings as NULL.
    pair.both(f"COPY hits FROM '{path}' (FORMAT csv, HEADER, NULL 'NA')")
    pair.both("CHECKPOINT")
    pair.on_ours("ANALYZE")
    pair.settle()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("clickbench", type=Path, help="the folder with ClickBench's create.sql and queries.sql for PostgreSQL")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--folder", default="/var/tmp", help="the databases are in a temporary folder under this one")
    args = parser.parse_args()
    if args.rows < 8 or args.rounds < 1:
        parser.error("it needs at least 8 rows and one round")
    try:
        schema = (args.clickbench / "create.sql").read_text()
        queries = (args.clickbench / "queries.sql").read_text().strip().splitlines()
    except OSError as error:
        parser.error(str(error))
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=args.folder)))
        pair = Pair(folder / "clickbench", args, stack)
        load(pair, schema, args.rows)
        print(f"| CPU ms | Orrery | DuckDB {duckdb.__version__} | ratio |\n|---|---|---|---|")
        timings = [measure(pair, f"query {number}", sql) for number, sql in enumerate(queries)]
    orrery_ms = statistics.geometric_mean(timing.orrery for timing in timings)
    duckdb_ms = statistics.geometric_mean(timing.peer for timing in timings)
    report(Figure("geometric mean", orrery_ms, duckdb_ms))
    worst = min(timings, key=Figure.speedup)
    report(worst._replace(name=f"worst: {worst.name}"))


if __name__ == "__main__":
    main()
