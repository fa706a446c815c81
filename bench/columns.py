#!/usr/bin/env python3
"""Column leaves beside DuckDB: the same data and SQL in turns, answers compared, CPU time of all threads.

python3 bench/columns.py target/dist/orrery [--only scans tpch flights points] [--scale 0.1] [--rounds 5]

Orrery is a server, and DuckDB runs in this process on one thread. Both keep their data in a file. Needs duckdb, psycopg and
tpchgen-cli, and TPC-H's queries and nycflights13 in `../shared`. Linux only.
"""

import argparse
import ctypes
import gzip
import math
import random
import re
import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from decimal import Decimal
from pathlib import Path
from typing import Any

import duckdb
import psycopg

from server import Server, run

ROOT = Path(__file__).resolve().parent.parent
SHARED = ROOT.parent / "shared"
Rows = Sequence[Sequence[Any]]

SCANS = {
    "sum": "SELECT sum(a) FROM t",
    "filter and count": "SELECT count(*) FROM t WHERE a % 7 = 3",
    "a range, and a sum": "SELECT sum(c) FROM t WHERE a BETWEEN 100 AND 199",
    "1,000 groups": "SELECT max(s) FROM (SELECT sum(c) AS s FROM t GROUP BY a) g",
}
FLIGHTS = """CREATE TABLE flights (year int, month int, day int, dep_time int, sched_dep_time int, dep_delay int, arr_time int,
    sched_arr_time int, arr_delay int, carrier text, flight int, tailnum text, origin text, dest text, air_time int, distance int,
    hour int, minute int, time_hour timestamp)"""
# Of the kinds that ClickBench has.
FLIGHT_QUERIES = [
    "count(*) FROM flights",
    "count(*) FROM flights WHERE dep_delay <> 0",
    "sum(distance), count(*), avg(air_time) FROM flights",
    "count(DISTINCT flight) FROM flights",
    "count(DISTINCT tailnum) FROM flights",
    "min(time_hour), max(time_hour) FROM flights",
    "hour, count(*) FROM flights WHERE arr_delay > 60 GROUP BY 1 ORDER BY 2 DESC, 1",
    "carrier, count(DISTINCT flight) FROM flights GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10",
    "dest, sum(distance), count(*), avg(arr_delay) FROM flights GROUP BY 1 ORDER BY 3 DESC, 1 LIMIT 10",
    "tailnum, count(*) FROM flights WHERE tailnum <> '' GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10",
    "origin, dest, carrier, count(*) FROM flights GROUP BY 1, 2, 3 ORDER BY 4 DESC, 1, 2, 3 LIMIT 10",
    "flight, tailnum, count(*) FROM flights GROUP BY 1, 2 ORDER BY 3 DESC, 1, 2 LIMIT 10",
    "count(*) FROM flights WHERE flight = 1545",
    "count(*) FROM flights WHERE tailnum LIKE '%28%'",
    "dest, min(tailnum), count(*) FROM flights WHERE tailnum LIKE 'N5%' GROUP BY 1 ORDER BY 3 DESC, 1 LIMIT 10",
    "dep_delay, tailnum FROM flights WHERE dep_delay IS NOT NULL ORDER BY 1 DESC, 2 LIMIT 10",
    "carrier, avg(length(tailnum)) FROM flights GROUP BY 1 HAVING count(*) > 100000 ORDER BY 1",
    "sum(distance), sum(distance + 1), sum(distance + 2), sum(distance + 3) FROM flights",
    "flight, flight - 1, count(*) FROM flights GROUP BY 1, 2 ORDER BY 3 DESC, 1 LIMIT 10",
    "date_trunc('day', time_hour), count(*) FROM flights WHERE month = 7 AND origin = 'JFK' GROUP BY 1 ORDER BY 1",
]


def are_equal(ours: object, theirs: object) -> bool:
    if isinstance(ours, Decimal | float | int) and isinstance(theirs, Decimal | float | int):
        return math.isclose(ours, theirs, rel_tol=1e-9)
    # DuckDB does not pad char(n).
    return ours.rstrip() == str(theirs).rstrip() if isinstance(ours, str) else ours == theirs


class Pair:
    """An empty database of each."""

    def __init__(self, home: Path, args: argparse.Namespace, stack: ExitStack) -> None:
        self.home, self.rounds = home, args.rounds
        self.server = Server(home, args.orrery.resolve())
        stack.callback(lambda: self.server.stop())
        self.server.command.append("--option=memory=4GB")
        self.restart()
        self.theirs = stack.enter_context(duckdb.connect(home / "peer.duckdb", config={"threads": 1}))

    def restart(self) -> int:
        """Returns the bytes of Orrery's files while it is stopped."""
        self.server.stop()
        size = sum(it.stat().st_size for it in (self.home / "data").rglob("*") if it.is_file())
        self.server.start()
        self.ours = psycopg.connect(host=str(self.home), port=self.server.port, user="orrery", dbname="postgres", autocommit=True)
        self.ours.execute("SET orrery.tuning = off")
        self.clock = ctypes.c_int()
        ctypes.CDLL(None).clock_getcpuclockid(self.server.process.pid, ctypes.byref(self.clock))
        return size

    def on_ours(self, sql: str) -> tuple[float, Rows]:
        before = time.clock_gettime(self.clock.value)
        cursor = self.ours.execute(sql.encode(), prepare=False)
        return time.clock_gettime(self.clock.value) - before, cursor.fetchall() if cursor.description else []

    def on_theirs(self, sql: str) -> tuple[float, Rows]:
        before = time.process_time()
        rows = self.theirs.execute(sql).fetchall()
        return time.process_time() - before, rows

    def both(self, sql: str) -> tuple[float, float]:
        return self.on_ours(sql)[0], self.on_theirs(sql)[0]

    def compare(self, name: str, sql: str) -> float:
        """Prints the medians, and returns Orrery's by DuckDB's. The first round only warms up."""
        rounds = [(self.on_ours(sql), self.on_theirs(sql)) for _ in range(self.rounds + 1)]
        (_, found), (_, expected) = rounds[0]
        if len(found) != len(expected) or not all(all(map(are_equal, a, b)) for a, b in zip(found, expected, strict=True)):
            raise SystemExit(f"the answers differ: {sql}\n{found[:3]}\n{expected[:3]}")
        ours, theirs = (statistics.median(it[side][0] for it in rounds[1:]) for side in (0, 1))
        return report(name, 1000 * ours, 1000 * theirs)

    def load(self, name: str, files: dict[str, Path], options: str) -> None:
        copies = [self.both(f"COPY {table} FROM '{path}' (FORMAT csv, HEADER{options})") for table, path in files.items()]
        ours, theirs = (sum(side) for side in zip(*copies, self.both("CHECKPOINT"), strict=True))
        report(f"{name}: loading {sum(it.stat().st_size for it in files.values()) >> 20} MB of CSV", 1000 * ours, 1000 * theirs)
        self.on_ours("ANALYZE")
        report(f"{name}: the file, MB", self.restart() / 2**20, (self.home / "peer.duckdb").stat().st_size / 2**20)


def report(name: str, ours: float, theirs: float) -> float:
    print(f"| {name} | {ours:,.1f} | {theirs:,.1f} | {ours / theirs:.2f} |", flush=True)
    return ours / theirs


def summarise(name: str, ratios: list[float]) -> None:
    print(f"| {name}: geometric mean; worst | | | {statistics.geometric_mean(ratios):.2f}; {max(ratios):.2f} |", flush=True)


def scans(pair: Pair, args: argparse.Namespace) -> None:
    pair.both("CREATE TABLE t (id bigint PRIMARY KEY, a int, b text, c int)")
    values = "id, id::bigint * id % 1000003 % 1000, 'text ' || id % 5000, id::bigint * id % 50021"
    pair.both(f"INSERT INTO t SELECT {values} FROM generate_series(1, {args.rows}) AS ids (id)")
    pair.both("CHECKPOINT")
    pair.on_ours("ANALYZE")
    for name, sql in SCANS.items():
        pair.compare(name, sql)
    pair.both("UPDATE t SET c = c + 1 WHERE id % 20 = 0")
    for name, sql in SCANS.items():
        pair.compare(f"{name}, 5 % updated", sql)


def tpch(pair: Pair, args: argparse.Namespace) -> None:
    run("tpchgen-cli", "csv", "-s", args.scale, f"--output-dir={pair.home}")
    schema = re.findall(r'SCHEMA: &str = "(.*?)"', (ROOT / "tests/src/tpch.rs").read_text(), re.DOTALL)[0]
    pair.both(schema)
    name = f"TPC-H {args.scale}"
    pair.load(name, {it.stem: it for it in sorted(pair.home.glob("*.csv"))}, "")
    summarise(name, [pair.compare(it.stem, it.read_text()) for it in sorted((SHARED / "corpora/tpch").glob("q??.sql"))])


def flights(pair: Pair, args: argparse.Namespace) -> None:
    head, body = gzip.decompress((SHARED / "data/nycflights13/flights.csv.gz").read_bytes()).split(b"\n", 1)
    # The one year is repeated as earlier ones.
    years = (body.replace(b"2013,", b"%d," % year).replace(b"2013-", b"%d-" % year) for year in range(2014 - args.years, 2014))
    path = pair.home / "flights.csv"
    path.write_bytes(b"".join([head, b"\n", *years]))
    pair.both(FLIGHTS)
    pair.load("flights", {"flights": path}, ", NULL 'NA'")
    summarise("flights", [pair.compare(it[:60], f"SELECT {it}") for it in FLIGHT_QUERIES])


def points(pair: Pair, args: argparse.Namespace) -> None:
    """The peer is Orrery with row leaves. A loop in PL/pgSQL keeps the protocol out of the time."""
    count, seconds = 1_000_000, dict[str, list[float]](column=[], row=[])
    for layout in seconds:
        pair.on_ours(f"CREATE TABLE by_{layout} (id bigint PRIMARY KEY, a int, b text) WITH (layout = {layout})")
        pair.on_ours(f"INSERT INTO by_{layout} SELECT n, n % 1000, repeat(md5(n::text), 3) FROM generate_series(1, {count}) n")
    pair.on_ours("CHECKPOINT")
    for _ in range(args.rounds):
        for layout, all_rounds in seconds.items():
            read = f"SELECT * INTO r FROM by_{layout} WHERE id = 1 + (n * {random.randrange(count // 3, count)}::bigint) % {count}"
            all_rounds.append(pair.on_ours(f"DO $$ DECLARE r record; BEGIN FOR n IN 1..50000 LOOP {read}; END LOOP; END $$")[0])
    report("50,000 reads by key: column leaves, row leaves", *(1000 * statistics.median(it) for it in seconds.values()))


PARTS: dict[str, Callable[[Pair, argparse.Namespace], None]] = {"scans": scans, "tpch": tpch, "flights": flights, "points": points}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("--only", nargs="+", choices=list(PARTS), default=list(PARTS))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--rows", type=int, default=10_000_000, help="of the scans")
    parser.add_argument("--scale", type=float, default=0.1, help="of TPC-H")
    parser.add_argument("--years", type=int, default=15, help="of flights, 336,776 each")
    parser.add_argument("--folder", default="/var/tmp")
    args = parser.parse_args()
    print(f"| CPU ms | Orrery | DuckDB {duckdb.__version__} | ratio |\n|---|---|---|---|")
    for name in args.only:
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=args.folder)))
            PARTS[name](Pair(folder / name, args, stack), args)


if __name__ == "__main__":
    main()
