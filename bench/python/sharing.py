"""Four processes on one file: `kills` ends the owner again and again, and `writes` compares durable commits with sqlite3's."""

import argparse
import contextlib
import itertools
import multiprocessing
import os
import re
import sqlite3
import statistics
import tempfile
import time
from collections.abc import Callable
from multiprocessing.process import BaseProcess
from pathlib import Path

import orrerydb

WORKER_COUNT = 4
ROUND_COUNT = 5
ROUND_SECONDS = 2.0


def write_until_killed(path: Path, journal: Path) -> None:
    """Commits pairs of rows, by one statement and by two in turn, and appends each outcome to the journal."""
    connection = orrerydb.connect(path, autocommit=True)
    with journal.open("ab", buffering=0) as outcomes:
        for key in itertools.count(os.getpid() << 32):
            started = time.monotonic()
            outcome = "ok"
            try:
                if key % 2:
                    connection.execute("insert into t values ($1), ($1)", (key,))
                else:
                    connection.begin()
                    connection.execute("insert into t values ($1)", (key,))
                    connection.execute("insert into t values ($1)", (key,))
                    connection.commit()
            except orrerydb.Error as error:
                outcome = error.sqlstate
                connection.rollback()
            outcomes.write(f"\n{key} {outcome} {started} {time.monotonic()};".encode())


def outcomes_in(journal: Path, offset: int = 0) -> list[tuple[int, str, float, float]]:
    with journal.open() as file:
        file.seek(offset)
        found = re.findall(r"\n(\d+) (\w+) (\S+) (\S+);", file.read())
    return [(int(key), outcome, float(started), float(ended)) for key, outcome, started, ended in found]


def seconds_to_next_commit(journal: Path, event: Callable[[], None]) -> float:
    offset = journal.stat().st_size
    before = time.monotonic()
    event()
    after = time.monotonic()
    while time.monotonic() < after + 120:
        time.sleep(0.1)
        ends = [ended for _, outcome, started, ended in outcomes_in(journal, offset) if outcome == "ok" and started > after]
        if ends:
            return min(ends) - before
    raise TimeoutError("no worker commits any more")


def kills(folder: Path, count: int) -> None:
    path = folder / "kills.db"
    journal = folder / "journal"
    journal.touch()
    with contextlib.closing(orrerydb.connect(path, autocommit=True)) as connection:
        connection.execute("create table t (key bigint)")
    workers: dict[int | None, BaseProcess] = {}

    def start_workers() -> None:
        while len(workers) < WORKER_COUNT:
            worker = multiprocessing.Process(target=write_until_killed, args=(path, journal), daemon=True)
            worker.start()
            workers[worker.pid] = worker

    def kill_owner() -> None:
        owner = workers.pop(int(Path(f"{path}-log/owner").read_text().split()[1]))
        owner.kill()
        owner.join()

    takeovers = []
    for _ in range(count):
        seconds_to_next_commit(journal, start_workers)
        takeovers.append(seconds_to_next_commit(journal, kill_owner))
    for worker in workers.values():
        assert worker.is_alive()
        worker.kill()
        worker.join()

    with contextlib.closing(orrerydb.connect(path)) as connection:
        stored = dict(connection.execute("select key, count(*) from t group by key").fetchall())
    # Any other outcome is an error of this program.
    keys: dict[str, set[int]] = {"ok": set(), "40001": set(), "08007": set()}
    for key, outcome, _started, _ended in outcomes_in(journal):
        keys[outcome].add(key)
    print(
        f"{len(keys['ok'])} acknowledged, {len(keys['ok'] - stored.keys())} lost,",
        f"{len(keys['40001'] & stored.keys())} applied after 40001,",
        f"{sum(rows != 2 for rows in stored.values())} torn or doubled; {len(keys['40001'])} times 40001, {len(keys['08007'])} times 08007",
    )
    print(f"from a kill to the next commit: median {statistics.median(takeovers):.3f} s, longest {max(takeovers):.3f} s")


def connect(path: Path) -> orrerydb.Connection | sqlite3.Connection:
    if path.suffix == ".orrery":
        return orrerydb.connect(path, autocommit=True)
    connection = sqlite3.connect(path, isolation_level=None, timeout=60)
    connection.executescript("pragma journal_mode = wal; pragma synchronous = full")
    return connection


def count_commits(path: Path, worker: int, start: float) -> int:
    with contextlib.closing(connect(path)) as connection:
        time.sleep(max(0, start - time.monotonic()))
        count = 0
        while time.monotonic() < start + ROUND_SECONDS:
            connection.execute("insert into t values (?, ?)", (count * WORKER_COUNT + worker, "x" * 100))
            count += 1
        return count


def commits_a_second(path: Path) -> float:
    with contextlib.closing(connect(path)) as connection:
        connection.execute("create table t (id integer primary key, body text)")
    start = time.monotonic() + 0.5
    with multiprocessing.Pool(WORKER_COUNT) as pool:
        return sum(pool.starmap(count_commits, [(path, worker, start) for worker in range(WORKER_COUNT)], 1)) / ROUND_SECONDS


def writes(folder: Path) -> None:
    rounds = [[commits_a_second(folder / f"{number}.{engine}") for engine in ("orrery", "sqlite")] for number in range(ROUND_COUNT)]
    ours, theirs = map(statistics.median, zip(*rounds, strict=True))
    print(f"commits a second: Orrery {ours:.0f}, SQLite {sqlite3.sqlite_version} {theirs:.0f}, ratio {ours / theirs:.2f}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=["kills", "writes"])
    parser.add_argument("--count", type=int, default=100, help="how often the owner is killed")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        if arguments.part == "kills":
            kills(Path(scratch), arguments.count)
        else:
            writes(Path(scratch))
