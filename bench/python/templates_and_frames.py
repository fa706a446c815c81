"""A fresh test database beside PostgreSQL's CREATE DATABASE, and grouping a data frame beside DuckDB. Times are by the wall clock."""

import argparse
import contextlib
import shutil
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import duckdb
import orrerydb
import pandas
import psycopg

ROUND_COUNT = 9
SCHEMA = "".join(f"create table t{n} (id serial primary key, name text unique, added timestamptz default now());" for n in range(100))
FIRST_QUERY = "select count(*) from t99"


def compare(name: str, ours: Callable[[int], object], theirs: Callable[[int], object]) -> None:
    times: list[list[float]] = [[], []]
    for number in range(ROUND_COUNT):
        answers = []
        for run, own_times in zip([ours, theirs], times, strict=True):
            start = time.perf_counter()
            answers.append(run(number))
            own_times.append(1000 * (time.perf_counter() - start))
        assert answers[0] == answers[1]
    our_ms, their_ms = map(statistics.median, times)
    print(f"{name}: Orrery {our_ms:.1f} ms, peer {their_ms:.1f} ms, ratio {our_ms / their_ms:.2f}")


def templates(postgres_url: str, folder: Path, cleanup: contextlib.ExitStack) -> None:
    """Each side copies its template, and answers a first query of psycopg's."""
    with contextlib.closing(orrerydb.connect(folder / "migrated", autocommit=True)) as connection:
        connection.executescript(SCHEMA)
        connection.backup(folder / "template")
    admin = cleanup.enter_context(psycopg.connect(postgres_url, autocommit=True))

    def create(name: str, template: str) -> psycopg.Connection[Any]:
        admin.execute(f"create database {name} template {template}")
        cleanup.callback(admin.execute, f"drop database {name}")
        return psycopg.connect(postgres_url, dbname=name)

    def ours(number: int) -> object:
        url = cleanup.enter_context(orrerydb.serve(shutil.copyfile(folder / "template", folder / str(number))))
        with psycopg.connect(url) as client:
            return client.execute(FIRST_QUERY).fetchall()

    def theirs(number: int) -> object:
        with create(f"bench_copy_{number}", "bench_template") as client:
            return client.execute(FIRST_QUERY).fetchall()

    with create("bench_template", "template1") as client:
        client.execute(SCHEMA)
    compare("a database from a template", ours, theirs)


def frames(name: str, key_of: Callable[[int], object]) -> None:
    rows = range(1_000_000)
    frame = pandas.DataFrame({"key": [key_of(row * 7919 % 1000) for row in rows], "amount": [row % 97 / 4 for row in rows]})
    ours = orrerydb.connect()
    theirs = duckdb.connect()

    def group(connection: Any, **options: bool) -> object:
        connection.register("frame", frame, **options)
        return connection.execute("select key, count(*), sum(amount) from frame group by 1 order by 1").fetchall()

    compare(f"registering a frame and grouping it by {name}", lambda _: group(ours, temporary=True), lambda _: group(theirs))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("postgres", help="the URL of a PostgreSQL server on which databases may be made")
    with tempfile.TemporaryDirectory() as scratch, contextlib.ExitStack() as stack:
        templates(parser.parse_args().postgres, Path(scratch), stack)
    frames("an integer", int)
    frames("a text", str)
