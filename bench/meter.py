"""Runs the same work on Orrery and on PostgreSQL, and reads what it costs their servers from /proc."""

import os
import re
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from threading import Event, Thread

import psycopg
from figure import Figure

from server import Server

Connection = psycopg.Connection[tuple[object, ...]]
MEGABYTE = 1e6


@dataclass
class Cost:
    cpu_seconds: float
    read_bytes: int
    written_bytes: int
    peak_bytes: int
    # The most CPU time that the server used while one step of the work waited.
    stall_seconds: float
    answer: object


class Engine:
    def __init__(self, home: Path, orrery: Path | None, memory_mb: int, stack: ExitStack) -> None:
        self.stack = stack
        self.is_orrery = orrery is not None
        self.server = Server(home, orrery)
        self.server.stop()
        # PostgreSQL's buffers get what Orrery's pool and memtable get together.
        self.server.command += [f"--option=memory={memory_mb}MB"] if orrery else [f"-B{memory_mb * 3 // 8}MB", "-N20"]
        self.server.start()
        stack.callback(self.server.stop)
        self.connection = self.connect()
        self.run("SET max_parallel_workers_per_gather = 0")
        if orrery:
            self.run("ALTER SYSTEM SET orrery.tuning = 'advise'")

    def connect(self) -> Connection:
        place = f"host={self.server.home} port={self.server.port} user=orrery dbname=postgres"
        return self.stack.enter_context(psycopg.connect(place, autocommit=True))

    def run(self, step: "Step") -> object:
        if not isinstance(step, str):
            return step(self)
        cursor = self.connection.execute(step.encode())
        return cursor.fetchall() if cursor.description else None

    def process_ids(self) -> list[int]:
        parent = self.server.process.pid
        return [parent, *map(int, Path(f"/proc/{parent}/task/{parent}/children").read_text().split())]

    def cpu_seconds(self) -> float:
        ended_children = Path(f"/proc/{self.server.process.pid}/stat").read_text().rpartition(")")[2].split()[13:15]
        seconds = sum(map(int, ended_children)) / os.sysconf("SC_CLK_TCK")
        for pid in self.process_ids():
            with suppress(OSError):
                # This is the clock of clock_getcpuclockid(3), which is finer than the ticks in /proc.
                seconds += time.clock_gettime(~pid << 3 | 2)
        return seconds

    def total(self, file: str, field: str) -> int:
        total = 0
        for pid in self.process_ids():
            with suppress(OSError):
                total += sum(map(int, re.findall(rf"{field}:\s+(\d+)", Path(f"/proc/{pid}/{file}").read_text())))
        return total

    def measure(self, steps: Sequence["Step"]) -> Cost:
        has_ended = Event()
        resident_kib = [self.total("status", "RssAnon")]

        def sample() -> None:
            while not has_ended.wait(0.05):
                resident_kib.append(self.total("status", "RssAnon"))

        Thread(target=sample, daemon=True).start()
        read = self.total("io", "rchar")
        written = self.total("io", "wchar")
        begun = latest = self.cpu_seconds()
        stall = 0.0
        answer = None
        for step in steps:
            answer = self.run(step)
            before = latest
            latest = self.cpu_seconds()
            if not isinstance(step, Settle):
                stall = max(stall, latest - before)
        has_ended.set()
        read = self.total("io", "rchar") - read
        written = self.total("io", "wchar") - written
        return Cost(latest - begun, read, written, 1024 * max(resident_kib), stall, answer)


Step = str | Callable[[Engine], object]


@dataclass
class Settle:
    """Pays for the work that was put off: a checkpoint, and in PostgreSQL a VACUUM of these tables."""

    tables: str = ""

    def __call__(self, engine: Engine) -> None:
        if self.tables and not engine.is_orrery:
            engine.run(f"VACUUM {self.tables}")
        engine.run("CHECKPOINT")


def transactions(sql: str, values: Sequence[Sequence[object]], size: int) -> list[Step]:
    """Each step runs a prepared statement `size` times in a pipeline, and commits."""

    def starting_at(first: int) -> Step:
        return lambda engine: engine.connection.cursor().executemany(sql.encode(), values[first : first + size])

    return [starting_at(first) for first in range(0, len(values), size)]


class Comparison:
    def __init__(self, engines: list[Engine]) -> None:
        self.engines = engines
        # Each row's milliseconds of CPU time.
        self.figures: list[Figure] = []

    def set_up(self, *steps: Step) -> None:
        for engine in self.engines:
            engine.measure(steps)

    def row(self, name: str, *steps: Step, rounds: int = 1) -> list[Cost]:
        """Prints the cheapest of some interleaved rounds."""
        measured = [[engine.measure(steps) for engine in self.engines] for _ in range(rounds)]
        own, peer = (min(costs, key=lambda cost: cost.cpu_seconds) for costs in zip(*measured, strict=True))
        if own.answer != peer.answer:
            raise SystemExit(f"{name}: Orrery answers {own.answer}, and PostgreSQL {peer.answer}")
        self.figures.append(Figure(name, 1000 * own.cpu_seconds, 1000 * peer.cpu_seconds))
        read, written, peak = (round(count / MEGABYTE) for count in (own.read_bytes, own.written_bytes, own.peak_bytes))
        unit = f"CPU ms; Orrery's MB: {read} read, {written} written, {peak} at its peak"
        self.figure(name, [1000 * own.cpu_seconds, 1000 * peer.cpu_seconds], unit)
        return [own, peer]

    def query(self, name: str, step: Step) -> None:
        self.row(name, step, rounds=3)

    @staticmethod
    def figure(name: str, values: Sequence[float], unit: str) -> None:
        own, peer = values
        print(f"{name:48} {own / peer:7.2f} {own:9.1f} {peer:10.1f} {unit}", flush=True)


@contextmanager
def compared(title: str, orrery: Path, memory_mb: int, parent: str) -> Iterator[Comparison]:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=parent)))
        folder.chmod(0o755)
        programs = {"orrery": orrery, "postgres": None}
        comparison = Comparison([Engine(folder / name, program, memory_mb, stack) for name, program in programs.items()])
        own, peer = comparison.engines
        [(work_mem,)] = own.connection.execute("SHOW work_mem").fetchall()
        peer.run(f"SET work_mem = '{work_mem}'; SET jit = off")
        print(f"\n{f'{title}, {memory_mb} MB of memory':48}   ratio    Orrery PostgreSQL")
        yield comparison
        ratios = [figure.orrery / figure.peer for figure in comparison.figures]
        print(f"{title}: geometric mean {statistics.geometric_mean(ratios):.2f}, worst {max(ratios):.2f}")
