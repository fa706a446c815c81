#!/usr/bin/env python3
"""Peak disk space and memory of a load, an update, a backup and a small, busy database. Linux only.

    python3 bench/disk.py target/dist/orrery
"""

import os
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

LOAD = "CREATE TABLE t (id int PRIMARY KEY, n int, p text); INSERT INTO t SELECT n, n, repeat('x', 200) FROM generate_series(1, {}) n;"


def megabytes(database: Path) -> int:
    """Of its file and its log, whose segments come and go meanwhile."""
    blocks = 0
    with suppress(FileNotFoundError):
        for path in [database, *Path(f"{database}-log").glob("*")]:
            blocks += path.stat().st_blocks
    return blocks >> 11


def measure(what: str, database: Path, *arguments: str | Path) -> None:
    child, peak = subprocess.Popen([sys.argv[1], *arguments], stdout=subprocess.DEVNULL), 0
    while not (ended := os.wait4(child.pid, os.WNOHANG))[0]:
        peak = max(peak, megabytes(database))
        time.sleep(0.02)
    if ended[1]:
        raise SystemExit(f"{what} failed")
    print(f"| {what} | {peak} | {megabytes(database)} | {ended[2].ru_maxrss >> 10} |", flush=True)


def main() -> None:
    print("| | peak disk, MB | afterwards | peak memory, MB |\n|---|---|---|---|")
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        large, spilled, small, copy, script = (Path(folder, it) for it in ("large", "spilled", "small", "copy", "script"))
        measure("a load of a million rows", large, large, "-c", LOAD.format(10**6))
        measure("the same with `memory=256MB`", spilled, spilled, "-o", "memory=256MB", "-c", LOAD.format(10**6))
        measure("a backup of it", large, "backup", large, copy)
        measure("an update of every row", large, large, "-c", "UPDATE t SET n = n + 1")
        measure("then `VACUUM FULL`", large, large, "-c", "VACUUM FULL")
        with script.open("w") as file:
            file.write(LOAD.format(1000))
            file.writelines(f"UPDATE t SET n = n + 1 WHERE id = {it % 1000 + 1};\n" for it in range(10**6))
        measure("a million commits on 1,000 rows", small, small, "-q", "-o", "durability=interval", "-f", script)


if __name__ == "__main__":
    main()
