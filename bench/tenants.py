#!/usr/bin/env python3
"""A tenant's latency beside one that floods, and the memory of many idle tenants. It needs Linux, pgbench and psycopg.

    python3 bench/tenants.py target/dist/orrery [--tenants 1000] [--seconds 5] [--rounds 3] [--only flood|idle]

The quiet tenant reads one row by its key, 500 times a second. The other sends statements on 16 connections as fast as they are answered,
and retries at once when it is refused. Latencies are the medians of the rounds' percentiles.
"""

import argparse
import multiprocessing
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg

TABLE = "CREATE TABLE t (id int PRIMARY KEY, body text); INSERT INTO t SELECT n, md5(n::text) FROM generate_series(1, {}) n"
FLOOD_CONNECTIONS = 16
# Each statement, with its quota of statements per second.
FLOODS = {
    "point reads": ("SELECT body FROM t WHERE id = 7", 500),
    "updates": ("UPDATE t SET body = md5(body) WHERE id = pg_backend_pid()", 200),
    "scans": ("SELECT count(*) FROM t WHERE body LIKE '%abc%'", 20),
}


@dataclass
class Server:
    home: Path
    pid: int
    owner: str

    def address(self, database: str, user: str) -> str:
        return f"host={self.home} port=5432 dbname={database} user={user}"

    def connect(self, tenant: str = "") -> psycopg.Connection[tuple[Any, ...]]:
        return psycopg.connect(self.address(tenant or "postgres", tenant or self.owner), autocommit=True)

    def add_tenant(self, name: str, rows: int) -> None:
        with self.connect() as owner:
            owner.execute(f"CREATE USER {name}")
            owner.execute(f"CREATE DATABASE {name} OWNER {name}")
        with self.connect(name) as tenant:
            tenant.execute(TABLE.format(rows))

    def memory(self) -> str:
        sizes = dict(re.findall(r"(Vm\w+):\s+(\d+)", Path(f"/proc/{self.pid}/status").read_text()))
        return f"{int(sizes['VmRSS']) >> 10} MB resident, {int(sizes['VmHWM']) >> 10} MB at the peak"


@contextmanager
def serve(program: Path, home: Path) -> Iterator[Server]:
    (home / "orrery.toml").write_text("log_level = 'error'")
    arguments = "serve --data data --socket . --listen none --config orrery.toml".split()
    with subprocess.Popen([program.resolve(), *arguments], cwd=home, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            yield Server(home, process.pid, process.stdout.readline().split()[-1])
        finally:
            process.terminate()


def flood(server: Server, sql: str) -> None:
    with server.connect("noisy") as connection:
        connection.execute("SET orrery.result_cache = off")
        while True:
            with suppress(psycopg.errors.ConfigurationLimitExceeded):
                connection.execute(sql)


def measure(server: Server, seconds: int, sql: str | None) -> tuple[float, float]:
    """The quiet tenant's median and 99th percentile, in microseconds."""
    flooders = [multiprocessing.Process(target=flood, args=(server, sql), daemon=True) for _ in range(FLOOD_CONNECTIONS if sql else 0)]
    for flooder in flooders:
        flooder.start()
    time.sleep(1.5)
    (server.home / "read.sql").write_text("\\set id random(1, 100000)\nSELECT body FROM t WHERE id = :id;\n")
    command = [*f"pgbench -n -M prepared -f read.sql -R 500 -T {seconds} -l".split(), server.address("quiet", "quiet")]
    subprocess.run(command, cwd=server.home, check=True, stdout=subprocess.DEVNULL)
    for flooder in flooders:
        assert flooder.is_alive()
        flooder.kill()
        flooder.join()
    log = next(server.home.glob("pgbench_log.*"))
    # The last field is how late pgbench sent the statement.
    cuts = statistics.quantiles([int(it[2]) - int(it[-1]) for it in map(str.split, log.read_text().splitlines())], n=100)
    log.unlink()
    return cuts[49], cuts[98]


def neighbours(server: Server, seconds: int, rounds: int) -> None:
    for name in ("quiet", "noisy"):
        server.add_tenant(name, 100_000)
    cases: dict[str, tuple[str | None, int | str]] = {"alone": (None, "DEFAULT")}
    for name, (statement, rate) in FLOODS.items():
        cases |= {f"{name}, no quota": (statement, "DEFAULT"), f"{name}, {rate} a second": (statement, rate)}
    results: dict[str, list[tuple[float, float]]] = {name: [] for name in cases}
    for name, (sql, quota) in list(cases.items()) * rounds:
        with server.connect() as owner:
            owner.execute(f"ALTER DATABASE noisy SET orrery.quota_statements_per_second = {quota}")
        results[name].append(measure(server, seconds, sql))
    medians = {name: [statistics.median(it) for it in zip(*cuts, strict=True)] for name, cuts in results.items()}
    for name, (p50, p99) in medians.items():
        print(f"{name:28} p50 {p50:6.0f} µs   p99 {p99:6.0f} µs   {p99 / medians['alone'][1]:5.2f} × alone", flush=True)


def idle(program: Path, home: Path, count: int) -> None:
    names = [f"tenant{it}" for it in range(count)]
    with serve(program, home) as server:
        begun = time.monotonic()
        for name in names:
            server.add_tenant(name, 1000)
        seconds = time.monotonic() - begun
        time.sleep(5)
        print(f"{count} tenants, each with a role and 1,000 rows, made in {seconds:.0f} s: {server.memory()}", flush=True)
    begun = time.monotonic()
    with serve(program, home) as server:
        print(f"started again in {time.monotonic() - begun:.1f} s: {server.memory()}", flush=True)
        waits = []
        for name in names:
            begun = time.monotonic()
            with server.connect(name) as tenant:
                assert tenant.execute("SELECT count(*) FROM t").fetchall() == [(1000,)]
            waits.append(time.monotonic() - begun)
        time.sleep(5)
        print(f"a login and a query in each, median {1000 * statistics.median(waits):.0f} ms: {server.memory()}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--only", choices=["flood", "idle"])
    for name, default in [("tenants", 1000), ("seconds", 5), ("rounds", 3)]:
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    if options.only != "idle":
        with tempfile.TemporaryDirectory() as home, serve(options.program, Path(home)) as server:
            neighbours(server, options.seconds, options.rounds)
    if options.only != "flood":
        with tempfile.TemporaryDirectory() as home:
            idle(options.program, Path(home), options.tenants)


if __name__ == "__main__":
    main()
