"""Holds ten statements to their recorded instruction counts: python3 bench/instruction_budget.py target/debug/orrery [--write]

Callgrind counts all threads of a server that was built with the profile `dev`. `ci/instructions.txt` has the counts and their compiler.
Another compiler, processor or kind of build moves all counts, so there each one is held to its ratio to the others.
It needs valgrind and psycopg.
"""

import argparse
import os
import platform
import statistics
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

import psycopg
from monitor_cost import Server, run

RECORD = Path(__file__).parent.parent / "ci" / "instructions.txt"
HEAD = "# Instructions for one call, which bench/instruction_budget.py holds. A commit that writes larger ones says why.\n"
GROWTH_MAX = 1.08
WARM_UP_COUNT = 12
CALL_COUNT = 40
# A checkpoint or a timer may fall into a run, so a count that is too high is taken again. The record has the median of all attempts.
ATTEMPT_COUNT = 5

SHOP = """
CREATE TABLE customers (id int PRIMARY KEY, email text NOT NULL UNIQUE, name text);
CREATE TABLE orders (id bigserial PRIMARY KEY, customer int NOT NULL REFERENCES customers, status text, total numeric(10, 2));
CREATE TABLE items (id bigserial PRIMARY KEY, order_id bigint NOT NULL, product int, quantity int);
INSERT INTO customers SELECT n, n || '@example.org', 'customer ' || n FROM generate_series(1, 400) n;
INSERT INTO orders (customer, status, total) SELECT 1 + n % 400, 'status ' || n % 3, n % 500 FROM generate_series(1, 2000) n;
INSERT INTO items (order_id, product, quantity) SELECT 1 + n / 3, n % 100, 1 + n % 5 FROM generate_series(1, 1500) n;
CREATE INDEX ON orders (customer, id);
CREATE INDEX ON items (order_id)
"""
# What these parts do depends on the clock, which valgrind distorts.
SETTINGS = ["orrery.tuning = advise", "orrery.tuning_guard = off", "orrery.result_cache = off"]


@dataclass(frozen=True)
class Statement:
    text: str
    is_prepared: bool = True


STATEMENTS = {
    "read by key": Statement("SELECT * FROM orders WHERE id = %s"),
    "read by key, as text": Statement("SELECT * FROM orders WHERE id = %s", is_prepared=False),
    "read by a unique index": Statement("SELECT * FROM customers WHERE email = %s || '@example.org'"),
    "latest orders": Statement("SELECT * FROM orders WHERE customer = %s ORDER BY id DESC LIMIT 3"),
    "join of three tables": Statement(
        "SELECT o.status, c.name, i.product FROM orders o JOIN customers c ON c.id = o.customer"
        " JOIN items i ON i.order_id = o.id WHERE o.id = %s"
    ),
    "sum of a range": Statement("SELECT sum(total) FROM orders WHERE id BETWEEN %s AND 500"),
    "groups of a table": Statement("SELECT status, count(*) FROM orders WHERE total <> %s GROUP BY status"),
    "update by key": Statement("UPDATE orders SET total = total + 1 WHERE id = %s"),
    "insert with a foreign key": Statement("INSERT INTO orders (customer, total) VALUES (%s, 10) RETURNING id"),
    "upsert": Statement(
        "INSERT INTO customers VALUES (%s, 'new', 'new') ON CONFLICT (id) DO UPDATE SET name = excluded.name"
    ),
}


def build_name() -> str:
    compiler = subprocess.run(["rustc", "--version"], check=True, capture_output=True, text=True).stdout.split()[1]
    # An incremental build inlines less.
    kind = "whole" if os.environ.get("CARGO_INCREMENTAL") == "0" else "incremental"
    return f"rustc {compiler} on {platform.machine()}, {kind}"


def read_record() -> tuple[str, dict[str, int]]:
    _, build, *rows = RECORD.read_text().splitlines()
    return build, {name: int(count) for count, name in (row.split(maxsplit=1) for row in rows)}


class Meter:
    def __init__(self, server: Server, connection: psycopg.Connection) -> None:
        self.server = server
        self.connection = connection

    def call(self, statement: Statement, keys: range) -> None:
        for key in keys:
            if statement.is_prepared:
                self.connection.execute(statement.text.encode(), [key], prepare=True)
            else:
                self.connection.execute((statement.text % key).encode(), prepare=False)

    def count(self, statement: Statement, attempt: int) -> int:
        """Each attempt has keys of its own, so that no text has been seen before."""
        first_key = 1 + WARM_UP_COUNT + attempt * CALL_COUNT
        self.call(statement, range(first_key, first_key + CALL_COUNT))
        return self.server.instructions() // CALL_COUNT

    def prepare(self) -> None:
        for setting in SETTINGS:
            self.connection.execute(f"SET {setting}".encode())
        for script in (SHOP, "CHECKPOINT", "ANALYZE"):
            self.connection.execute(script.encode())
        for statement in STATEMENTS.values():
            self.call(statement, range(1, 1 + WARM_UP_COUNT))
        run("callgrind_control", "--instr=on", str(self.server.process.pid))


def growths(counts: dict[str, int]) -> dict[str, float]:
    build, recorded = read_record()
    ratios = {name: count / recorded[name] for name, count in counts.items()}
    scale = 1.0 if build == build_name() else statistics.median(ratios.values())
    return {name: ratio / scale for name, ratio in ratios.items()}


def typical_counts(meter: Meter) -> dict[str, int]:
    attempts = [{name: meter.count(statement, attempt) for name, statement in STATEMENTS.items()} for attempt in range(ATTEMPT_COUNT)]
    return {name: statistics.median_low(counts[name] for counts in attempts) for name in STATEMENTS}


def least_counts(meter: Meter) -> dict[str, int]:
    counts = {name: meter.count(statement, 0) for name, statement in STATEMENTS.items()}
    for attempt in range(1, ATTEMPT_COUNT):
        for name, statement in STATEMENTS.items():
            if growths(counts)[name] > GROWTH_MAX:
                counts[name] = min(counts[name], meter.count(statement, attempt))
    return counts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--write", action="store_true", help="record the counts")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        server = Server(arguments.program, Path(folder))
        try:
            with psycopg.connect(host=folder, dbname="postgres", autocommit=True) as connection:
                meter = Meter(server, connection)
                meter.prepare()
                counts = typical_counts(meter) if arguments.write else least_counts(meter)
        finally:
            server.process.kill()
            server.process.wait()
    if arguments.write:
        RECORD.write_text(HEAD + build_name() + "\n" + "".join(f"{count:>9} {name}\n" for name, count in counts.items()))
    ratios = growths(counts)
    for name, count in counts.items():
        print(f"{count:>11,} {ratios[name]:.3f} {name}")
    slower = [name for name, ratio in ratios.items() if ratio > GROWTH_MAX]
    if slower:
        sys.exit(f"Over {GROWTH_MAX} times the recorded instructions: {'; '.join(slower)}")


if __name__ == "__main__":
    main()
