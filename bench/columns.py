#!/usr/bin/env python3
"""Column leaves beside DuckDB: the same data and SQL in turns, answers compared, CPU time of all threads.

python3 bench/columns.py target/dist/orrery [--only scans tpch tpch-1 flights devops points mixed import] [--rounds 5]

Orrery is a server, and DuckDB runs in this process. Both keep their data in a file, and run a query on one thread. The last
column is Orrery's elapsed time on one thread by that on all cores. Needs duckdb, psycopg and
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
import threading
import time
import timeit
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from decimal import Decimal
from functools import partial
from pathlib import Path
from typing import Any

import duckdb
import loads
import psycopg
import tpcc_schema
from column_queries import DEVOPS_ROWS, DEVOPS_TABLES, FLIGHT_QUERIES, FLIGHTS, REPORTS, SCANS, devops_queries
from engines import ServedSession
from figure import Figure
from tpcc import Terminal

from server import Server, run

ROOT = Path(__file__).resolve().parent.parent
SHARED = ROOT.parent / "shared"
Rows = Sequence[Sequence[Any]]


def are_equal(ours: object, theirs: object) -> bool:
    if isinstance(ours, Decimal | float | int) and isinstance(theirs, Decimal | float | int):
        return math.isclose(ours, theirs, rel_tol=1e-9)
    # DuckDB does not pad char(n).
    return ours.rstrip() == str(theirs).rstrip() if isinstance(ours, str) else ours == theirs


class Pair:
    """An empty database of each."""

    def __init__(self, home: Path, args: argparse.Namespace, stack: ExitStack) -> None:
        self.home, self.rounds, self.program = home, args.rounds, args.orrery
        # The milliseconds of CPU time of each query that was compared.
        self.figures: list[Figure] = []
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
        self.ours.execute("SET orrery.tuning = off; SET max_parallel_workers_per_gather = 0; SET work_mem = '1GB'")
        self.clock = ctypes.c_int()
        ctypes.CDLL(None).clock_getcpuclockid(self.server.process.pid, ctypes.byref(self.clock))
        return size

    def on_ours(self, sql: str) -> tuple[float, Rows]:
        # The client's time counts too, because DuckDB's includes making Python's objects of its rows.
        before = time.clock_gettime(self.clock.value) + time.process_time()
        cursor = self.ours.execute(sql.encode(), prepare=False)
        rows = cursor.fetchall() if cursor.description else []
        return time.clock_gettime(self.clock.value) + time.process_time() - before, rows

    def on_theirs(self, sql: str) -> tuple[float, Rows]:
        before = time.process_time()
        rows = self.theirs.execute(sql).fetchall()
        return time.process_time() - before, rows

    def both(self, sql: str) -> tuple[float, float]:
        return self.on_ours(sql)[0], self.on_theirs(sql)[0]

    def settle(self) -> None:
        """Waits for the server's background work, which would count as a query's."""
        before = 0.0
        while (now := time.clock_gettime(self.clock.value)) > before + 0.005:
            before = now
            time.sleep(0.5)

    def speedup(self, sql: str) -> float:
        def elapsed(workers: int) -> float:
            self.on_ours(f"SET max_parallel_workers_per_gather = {workers}")
            before = time.perf_counter()
            self.ours.execute(sql.encode(), prepare=False)
            return time.perf_counter() - before

        rounds = [(elapsed(2), elapsed(0)) for _ in range(self.rounds)]
        return statistics.median(it[1] for it in rounds) / statistics.median(it[0] for it in rounds)

    def compare(self, name: str, sql: str) -> tuple[float, float]:
        """Prints the medians, and returns Orrery's by DuckDB's, and its speedup. The first round only warms up."""
        rounds = [(self.on_ours(sql), self.on_theirs(sql)) for _ in range(self.rounds + 1)]
        (_, found), (_, expected) = rounds[0]
        if len(found) != len(expected) or not all(all(map(are_equal, a, b)) for a, b in zip(found, expected, strict=True)):
            raise SystemExit(f"the answers differ: {sql}\n{found[:3]}\n{expected[:3]}")
        ours, theirs = (statistics.median(it[side][0] for it in rounds[1:]) for side in (0, 1))
        self.figures.append(Figure(name, 1000 * ours, 1000 * theirs))
        speedup = self.speedup(sql)
        report(name, 1000 * ours, 1000 * theirs, speedup=f"{speedup:.2f}")
        return ours / theirs, speedup

    def load(self, name: str, files: dict[str, Path], options: str) -> None:
        copies = [self.both(f"COPY {table} FROM '{path}' (FORMAT csv, HEADER{options})") for table, path in files.items()]
        ours, theirs = (sum(side) for side in zip(*copies, self.both("CHECKPOINT"), strict=True))
        report(f"{name}: loading {sum(it.stat().st_size for it in files.values()) >> 20} MB of CSV", 1000 * ours, 1000 * theirs)
        self.on_ours("ANALYZE")
        report(f"{name}: the file, MB", self.restart() / 2**20, (self.home / "peer.duckdb").stat().st_size / 2**20)
        self.settle()


def report(name: str, ours: float, theirs: float, *, speedup: str = "") -> None:
    print(f"| {name} | {ours:,.1f} | {theirs:,.1f} | {ours / theirs:.2f} | {speedup} |", flush=True)


def summarise(name: str, results: list[tuple[float, float]]) -> None:
    ratio, speedup = (statistics.geometric_mean(it) for it in zip(*results, strict=True))
    print(f"| {name}: geometric mean; worst | | | {ratio:.2f}; {max(results)[0]:.2f} | {speedup:.2f} |", flush=True)


def scans(pair: Pair, args: argparse.Namespace) -> None:
    pair.both("CREATE TABLE t (id bigint PRIMARY KEY, a int, b text, c int)")
    values = "id, id::bigint * id % 1000003 % 1000, 'text ' || id % 5000, id::bigint * id % 50021"
    pair.both(f"INSERT INTO t SELECT {values} FROM generate_series(1, {args.rows}) AS ids (id)")
    pair.both("CHECKPOINT")
    pair.on_ours("ANALYZE")
    pair.settle()
    for name, sql in SCANS.items():
        pair.compare(name, sql)
    # In small commits, which stay in the memtable: a large one starts a checkpoint.
    pair.on_ours("ALTER SYSTEM SET memory.memtables = '256MB'")
    for first in range(0, args.rows, 100_000):
        pair.both(f"UPDATE t SET c = c + 1 WHERE id % 20 = 0 AND id > {first} AND id <= {first + 100_000}")
    pair.settle()
    for name, sql in SCANS.items():
        first_scan = Figure(f"{name}, the first time after 5 % were updated", *(1000 * seconds for seconds in pair.both(sql)))
        pair.figures.append(first_scan)
        report(*first_scan)
    # Scans that keep merging changes start a checkpoint.
    for _ in range(40):
        pair.on_ours(SCANS["sum"])
    pair.settle()
    for name, sql in SCANS.items():
        pair.compare(f"{name}, 40 scans later", sql)


def tpch(scale: float, pair: Pair, args: argparse.Namespace) -> None:
    run("tpchgen-cli", "csv", "-s", scale, f"--output-dir={pair.home}")
    schema = re.findall(r'SCHEMA: &str = "(.*?)"', (ROOT / "tests/src/tpch.rs").read_text(), re.DOTALL)[0]
    pair.both(schema)
    name = f"TPC-H {scale}"
    pair.load(name, {it.stem: it for it in sorted(pair.home.glob("*.csv"))}, "")
    summarise(name, [pair.compare(it.stem, it.read_text()) for it in sorted(args.tpch.glob("q??.sql"))])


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


def devops(pair: Pair, _: argparse.Namespace) -> None:
    pair.both(DEVOPS_TABLES)
    pair.on_ours("CREATE EXTENSION timescaledb")
    pair.on_ours("SELECT create_hypertable('cpu', by_range('time', interval '12 hours'), create_default_indexes => false)")
    pair.both(DEVOPS_ROWS)
    pair.both("CHECKPOINT")
    pair.on_ours("ANALYZE")
    pair.settle()
    summarise("devops", [pair.compare(name, sql) for name, sql in devops_queries().items()])


def mixed(pair: Pair, args: argparse.Namespace) -> None:
    """One client runs TPC-C's transactions, alone and beside another that runs reports without a pause."""
    size, is_done = tpcc_schema.Size(1, 100_000, 3000), threading.Event()
    for sql in [*(tpcc_schema.script(size) + tpcc_schema.SECONDARY_INDEXES).split(";"), "ANALYZE", "CHECKPOINT"]:
        pair.on_ours(sql)

    def run_reports() -> None:
        while not is_done.is_set():
            for sql in REPORTS:
                pair.on_ours(sql)

    with closing(ServedSession(pair.server)) as session, ThreadPoolExecutor(1) as threads:
        terminal = Terminal(session, 0, size)
        timeit.timeit(terminal.step, number=200)
        alone, beside = [], dict[int, list[float]]()
        for _ in range(args.rounds):
            alone += timeit.repeat(terminal.step, number=1, repeat=500)
            for workers in (0, 2):
                pair.on_ours(f"SET max_parallel_workers_per_gather = {workers}")
                is_done.clear()
                reports = threads.submit(run_reports)
                try:
                    beside.setdefault(workers, []).extend(timeit.repeat(terminal.step, number=1, repeat=500))
                finally:
                    is_done.set()
                reports.result()
    for workers, seconds in beside.items():
        name = f"TPC-C's p99, elapsed: beside reports on {'all cores' if workers else 'one thread'}, alone"
        report(name, *(1000 * statistics.quantiles(it, n=100)[-1] for it in (seconds, alone)))


PARTS: dict[str, Callable[[Pair, argparse.Namespace], None]] = {
    "scans": scans,
    "tpch": lambda pair, args: tpch(args.scale, pair, args),
    "tpch-1": partial(tpch, 1),
    "flights": flights,
    "devops": devops,
    "points": points,
    "mixed": mixed,
    "import": lambda pair, _: loads.compare(pair.program, pair.home, 300),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("--only", nargs="+", choices=list(PARTS), default=list(PARTS))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--rows", type=int, default=10_000_000, help="of the scans")
    parser.add_argument("--scale", type=float, default=0.1, help="of the part tpch")
    parser.add_argument("--tpch", type=Path, default=SHARED / "corpora/tpch", help="the folder with q01.sql to q22.sql")
    parser.add_argument("--years", type=int, default=15, help="of flights, 336,776 each")
    parser.add_argument("--folder", default="/var/tmp")
    args = parser.parse_args()
    print(f"| CPU ms | Orrery | DuckDB {duckdb.__version__} | ratio | speedup |\n|---|---|---|---|---|")
    for name in args.only:
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=args.folder)))
            PARTS[name](Pair(folder / name, args, stack), args)


if __name__ == "__main__":
    main()
