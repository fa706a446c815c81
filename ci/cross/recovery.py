"""`recovery.py NATIVE COMMAND…` kills the shell that COMMAND starts amid commits. Both shells must find all that it acknowledged."""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ACKNOWLEDGED = 20
NAME = "shöp.orrery"


def run(shell: list[str], folder: Path, sql: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run([*shell, "--csv", NAME, "-c", sql], cwd=folder, capture_output=True, text=True, check=False)


def crash(shell: list[str], folder: Path, table: str) -> None:
    command = [*shell, "--csv", "--option", "exclusive=on", NAME]
    with subprocess.Popen(command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as writer:
        assert writer.stdin is not None
        assert writer.stdout is not None
        try:
            print(f"create table {table} (n int primary key); select 'open';", file=writer.stdin, flush=True)
            assert "open\n" in writer.stdout
            second = run(shell, folder, "select 1")
            assert "in use by process" in second.stderr, second
            for number in range(1, 2 * ACKNOWLEDGED):
                print(f"insert into {table} values ({number}); select {number};", file=writer.stdin, flush=True)
            assert f"{ACKNOWLEDGED}\n" in writer.stdout
        finally:
            writer.kill()


def main(native: str, *foreign: str) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch, "data")
        folder.mkdir()
        for table in ["first_life", "second_life"]:
            crash(list(foreign), folder, table)
            copy = Path(shutil.copytree(folder, Path(scratch, table), ignore=shutil.ignore_patterns(".s.*")))
            for shell, place in [([native], copy), (list(foreign), folder)]:
                sql = f"copy {table} to 'rows.parquet'; select count(*) from '*.parquet' where n <= {ACKNOWLEDGED}"
                recovered = run(shell, place, sql)
                assert recovered.stdout.split()[-1:] == [str(ACKNOWLEDGED)], recovered
                subprocess.run([*shell, "check", NAME], cwd=place, check=True)
            assert sorted(path.name for path in folder.iterdir()) == ["rows.parquet", NAME]
    print("two crashes were recovered")


if __name__ == "__main__":
    main(*sys.argv[1:])
