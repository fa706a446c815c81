"""What the workload drivers share: Orrery embedded, Orrery served and PostgreSQL behind one interface, and interleaved rounds.

Each engine has a buffer pool of 1 GB, by default syncs every commit, and runs at READ COMMITTED. Servers get prepared statements over a
Unix socket. Clients are Python threads, which limit throughput, so CPU time is reported too: for a server that of its own processes,
and for the embedded engine that of this process, which includes the driver. Linux only.
"""

import argparse
import math
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from psycopg import pq

from server import Server

NAMES = {"embedded": "Orrery embedded", "served": "Orrery served", "postgres": "PostgreSQL"}
# Orrery's buffer pool is a quarter of this, which equals PostgreSQL's `shared_buffers`.
MEMORY = "4GB"
Rows = Sequence[Sequence[Any]]


class SqlError(Exception):
    def __init__(self, state: str, message: str) -> None:
        super().__init__(f"{state}: {message}")
        self.state = state


class Session(Protocol):
    """In autocommit mode. Servers return every value as text, so callers convert what they compute with."""

    def run(self, sql: str, *values: object) -> Rows: ...

    def close(self) -> None: ...


class EmbeddedSession:
    def __init__(self, path: Path, async_commit: bool) -> None:
        # Imported here so that the servers can be measured without building the module.
        import orrerydb

        self.error = orrerydb.Error
        self.connection = orrerydb.connect(str(path), autocommit=True, memory=MEMORY, durability="interval" if async_commit else "full")
        self.cursor = self.connection.cursor()
        self.cursor.execute("SET orrery.result_cache = off")
        self.has_rows: dict[str, bool] = {}

    def run(self, sql: str, *values: object) -> Rows:
        try:
            self.cursor.execute(sql, values)
            if sql not in self.has_rows:
                self.has_rows[sql] = self.cursor.description is not None
            return self.cursor.fetchall() if self.has_rows[sql] else []
        except self.error as error:
            raise SqlError(error.sqlstate or "", f"{error}\n{sql}") from error

    def close(self) -> None:
        self.connection.close()


class ServedSession:
    """Calls libpq directly, to keep the client's share of the time small."""

    def __init__(self, server: Server) -> None:
        self.connection = pq.PGconn.connect(f"host={server.home} port={server.port} user=orrery dbname=postgres".encode())
        self.names: dict[str, bytes] = {}

    def run(self, sql: str, *values: object) -> Rows:
        if sql not in self.names:
            name = b"s%d" % len(self.names)
            self.rows(sql, self.connection.prepare(name, sql.encode()))
            self.names[sql] = name
        return self.rows(sql, self.connection.exec_prepared(self.names[sql], [str(it).encode() for it in values]))

    def copy(self, sql: str, path: Path) -> None:
        self.rows(sql, self.connection.exec_(sql.encode()))
        with path.open("rb") as file:
            while chunk := file.read(1 << 16):
                self.connection.put_copy_data(chunk)
        self.connection.put_copy_end()
        while result := self.connection.get_result():
            self.rows(sql, result)

    @staticmethod
    def rows(sql: str, result: pq.abc.PGresult) -> Rows:
        if result.status == pq.ExecStatus.FATAL_ERROR:
            raise SqlError((result.error_field(pq.DiagnosticField.SQLSTATE) or b"").decode(), f"{result.get_error_message()}\n{sql}")
        fields = range(result.nfields)
        return [[None if (it := result.get_value(row, at)) is None else it.decode() for at in fields] for row in range(result.ntuples)]

    def close(self) -> None:
        self.connection.finish()


class Engine:
    def __init__(self, kind: str, folder: Path, args: argparse.Namespace, stack: ExitStack) -> None:
        self.name, self.is_orrery = NAMES[kind], kind != "postgres"
        self.path, self.stack = folder / kind, stack
        self.async_commit: bool = args.async_commit
        self.server = None if kind == "embedded" else Server(self.path, args.orrery.resolve() if self.is_orrery else None)
        if self.server:
            stack.callback(self.server.stop)
            self.server.stop()
            if self.is_orrery:
                self.server.command += [f"--option=memory={MEMORY}", f"--option=durability={'interval' if self.async_commit else 'full'}"]
            elif args.async_commit:
                self.server.command += ["--synchronous_commit=off", "--wal_writer_delay=10ms"]
            self.server.start()
        self.admin = self.connect()
        if self.is_orrery:
            # Whatever the default is, all engines must have the same indexes.
            self.admin.run("ALTER SYSTEM SET orrery.tuning = 'advise'")

    def connect(self) -> Session:
        session: Session = ServedSession(self.server) if self.server else EmbeddedSession(self.path, self.async_commit)
        return self.stack.enter_context(closing(session))

    def load(self, script: str) -> None:
        for sql in [*script.split(";"), "ANALYZE" if self.is_orrery else "VACUUM ANALYZE", "CHECKPOINT"]:
            if sql.strip():
                self.admin.run(sql)

    def cpu_seconds(self) -> float:
        return process_tree_seconds(self.server.process.pid) if self.server else time.process_time()


def process_tree_seconds(pid: int) -> float:
    children = Path(f"/proc/{pid}/task/{pid}/children")
    # When a child exits its time moves to the parent, so a reading that overlaps an exit is repeated.
    while True:
        before = children.read_text()
        with suppress(FileNotFoundError, ProcessLookupError):
            stats = [Path(f"/proc/{it}/stat").read_text().rpartition(")")[2].split() for it in [pid, *before.split()]]
            if children.read_text() == before:
                return sum(int(ticks) for stat in stats for ticks in stat[11:15]) / os.sysconf("SC_CLK_TCK")


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path, help="the server's binary; the embedded engine is the installed module `orrerydb`")
    parser.add_argument("--engines", nargs="+", choices=list(NAMES), default=list(NAMES))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--clients", type=int, default=1)
    parser.add_argument("--folder", default="/var/tmp", help="the databases are in a temporary folder under this one")
    parser.add_argument("--async-commit", action="store_true", help="sync the WAL every 10 ms, so that the disk does not set the pace")
    parser.add_argument("--quick", action="store_true", help="use small default sizes")
    return parser


def parse(parser: argparse.ArgumentParser, **quick_defaults: object) -> argparse.Namespace:
    if parser.parse_args().quick:
        parser.set_defaults(rounds=2, **quick_defaults)
    return parser.parse_args()


@contextmanager
def started(args: argparse.Namespace, kinds: Sequence[str]) -> Iterator[list[Engine]]:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=args.folder)))
        folder.chmod(0o755)
        yield [Engine(kind, folder, args, stack) for kind in kinds]


@dataclass
class Result:
    per_second: float
    cpu_us: float


def interleave(engines: list[Engine], rounds: int, operations: int, run: Callable[[Engine], float]) -> dict[str, Result]:
    """Calls `run`, which returns its seconds, on each engine in turn. The first round only warms up."""
    seconds: dict[str, list[float]] = {it.name: [] for it in engines}
    cpu = dict.fromkeys(seconds, 0.0)
    for engine in engines:
        run(engine)
    for number in range(rounds):
        for engine in reversed(engines) if number % 2 else engines:
            before = engine.cpu_seconds()
            seconds[engine.name].append(run(engine))
            cpu[engine.name] += engine.cpu_seconds() - before
    # CPU time is a mean: it is counted in clock ticks, and a median would leave out checkpoints.
    return {name: Result(operations / statistics.median(seconds[name]), cpu[name] / rounds / operations * 1e6) for name in seconds}


class Client(Protocol):
    def step(self) -> None: ...


def run_clients(clients: Sequence[Client], steps: int) -> float:
    """Every engine does the same number of steps, so that their tables grow alike."""
    begun = time.perf_counter()
    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(partial(repeat, steps), clients))
    return time.perf_counter() - begun


def repeat(steps: int, client: Client) -> None:
    for _ in range(steps):
        client.step()


def require_equal(what: str, answers: dict[str, Rows]) -> None:
    texts = {name: sorted([str(value) for value in row] for row in rows) for name, rows in answers.items()}
    if len(set(map(repr, texts.values()))) > 1:
        raise SystemExit(f"{what}: the answers differ: {texts}")


def ratio(numerator: float, denominator: float) -> float:
    return numerator / denominator if denominator else math.nan


def print_header() -> None:
    print("Ratios are to PostgreSQL; above 1 Orrery is better. CPU time is the server's or, embedded, includes the driver's.\n")
    print("| workload | engine | a second | ratio | CPU µs each | ratio |\n|---|---|---|---|---|---|")


def print_results(workload: str, results: dict[str, Result]) -> None:
    peer = results.get(NAMES["postgres"])
    for name, it in results.items():
        speed, cpu = "", ""
        if peer and it is not peer:
            speed, cpu = f"{it.per_second / peer.per_second:.2f}", f"{ratio(peer.cpu_us, it.cpu_us):.2f}"
        print(f"| {workload} | {name} | {it.per_second:,.0f} | {speed} | {it.cpu_us:,.0f} | {cpu} |", flush=True)
