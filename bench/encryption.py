#!/usr/bin/env python3
"""The cost of encryption at rest, beside SQLCipher's: `python3 bench/encryption.py`. Needs `orrerydb` and `sqlcipher3`.

Each engine runs with a raw key and without, in turns, with a cache that holds all rows and a sync for each commit. A cold scan is
the first after opening, with the file in the system's cache: the worst case, since no disk hides the cipher.
"""

import argparse
import random
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orrerydb
import sqlcipher3

KEY = bytes(range(32))


def connect(engine: str, path: Path, is_encrypted: bool) -> Any:
    if engine == "Orrery":
        ours = orrerydb.connect(path, autocommit=True, memory="4GB", key=KEY if is_encrypted else None)
        ours.execute("SET orrery.result_cache = off")
        return ours
    db = sqlcipher3.connect(path, isolation_level=None)
    for pragma in [f"key = \"x'{KEY.hex()}'\""] * is_encrypted + ["journal_mode = wal", "synchronous = full", "cache_size = -1000000"]:
        db.execute(f"PRAGMA {pragma}")
    return db


def work(engine: str, path: Path, is_encrypted: bool, rows: list[tuple[int, str]]) -> Iterator[str]:
    """Yields the name of each part when it is done."""
    db = connect(engine, path, is_encrypted)
    db.execute("CREATE TABLE t (id integer PRIMARY KEY, body text)")
    db.execute("BEGIN")
    db.executemany("INSERT INTO t VALUES (?, ?)", rows)
    db.execute("COMMIT")
    db.close()
    yield "load"
    db = connect(engine, path, is_encrypted)
    db.execute("SELECT sum(length(body)) FROM t").fetchall()
    yield "cold scan"
    for number in range(100_000):
        db.execute("SELECT body FROM t WHERE id = ?", (number * 7919 % len(rows),)).fetchall()
    yield "100,000 warm reads"
    for number, body in rows[:2000]:
        db.execute("INSERT INTO t VALUES (?, ?)", (len(rows) + number, body))
    yield "2,000 commits"
    db.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=500_000)
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    rows = [(number, random.randbytes(50).hex()) for number in range(args.rows)]
    sides = [(engine, is_encrypted) for engine in ("Orrery", "SQLCipher") for is_encrypted in (False, True)]
    times: dict[str, dict[tuple[str, bool], list[float]]] = defaultdict(lambda: defaultdict(list))
    for number in range(args.rounds):
        for engine, is_encrypted in reversed(sides) if number % 2 else sides:
            with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
                begun = time.perf_counter()
                for part in work(engine, Path(folder) / "x.db", is_encrypted, rows):
                    times[part][engine, is_encrypted].append(1000 * (time.perf_counter() - begun))
                    begun = time.perf_counter()
    print("| ms | Orrery | encrypted | ratio | SQLCipher | encrypted | ratio |\n|---|---|---|---|---|---|---|")
    for part, by_side in times.items():
        a, b, c, d = (statistics.median(by_side[it]) for it in sides)
        print(f"| {part} | {a:.0f} | {b:.0f} | {b / a:.2f} | {c:.0f} | {d:.0f} | {d / c:.2f} |")


if __name__ == "__main__":
    main()
