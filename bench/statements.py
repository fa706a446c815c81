#!/usr/bin/env python3
"""Eleven everyday statements: embedded beside SQLite (apsw), and served beside PostgreSQL. Answers are compared first.

    python3 bench/statements.py target/dist/orrery [--quick] [--engines embedded | --engines served] [--only join upsert]

Embedded, both databases are in memory, a round is one transaction, and the figure is the median CPU time of this process.
Served, the client is `pgbench -M prepared` and every statement commits by itself; `engines.py` has the settings. pgbench has only
numeric variables, so there the server concatenates an email address from a number.
"""

import argparse
import itertools
import re
import statistics
import time
from collections import Counter
from collections.abc import Iterator
from importlib import import_module
from random import Random
from typing import Any

import engines
from figure import Figure

from server import number, run

SCHEMA = """
CREATE TABLE customer (id int PRIMARY KEY, email text NOT NULL UNIQUE, name text);
CREATE TABLE orders (id bigint PRIMARY KEY, customer int NOT NULL REFERENCES customer (id), status text NOT NULL, total int, made bigint);
CREATE TABLE item (id bigint PRIMARY KEY, order_id bigint NOT NULL REFERENCES orders (id), product int, quantity int, price int);
CREATE INDEX orders_customer ON orders (customer, made);
CREATE INDEX item_order ON item (order_id);
"""
STATEMENTS = {
    "by primary key": "SELECT * FROM orders WHERE id = :order",
    "by unique index": "SELECT * FROM customer WHERE email = :email",
    "by key, LIMIT 1": "SELECT * FROM orders WHERE id = :order ORDER BY id LIMIT 1",
    "latest ten": "SELECT * FROM orders WHERE customer = :customer ORDER BY made DESC LIMIT 10",
    "IN of five": "SELECT * FROM orders WHERE id IN (:order1, :order2, :order3, :order4, :order5)",
    "join of three": """SELECT o.id, o.status, c.name, i.product, i.price
        FROM orders o JOIN customer c ON c.id = o.customer JOIN item i ON i.order_id = o.id WHERE o.id = :order""",
    "count by index": "SELECT count(*) FROM orders WHERE customer = :customer",
    "exists": "SELECT EXISTS (SELECT 1 FROM item WHERE order_id = :order AND quantity > 2)",
    "insert returning": "INSERT INTO orders VALUES (:new_id, :customer, 'new', 1, 1) RETURNING id",
    "upsert": "INSERT INTO customer VALUES (:customer, :email, 'x') ON CONFLICT (id) DO UPDATE SET name = excluded.name",
    "update by index": "UPDATE item SET quantity = quantity + 1 WHERE order_id = :order",
}
CHECKSUM = """
SELECT (SELECT sum(id) FROM customer WHERE name = 'x'), (SELECT sum(customer) FROM orders), (SELECT sum(quantity * product) FROM item)"""
VARIABLE = re.compile(r":(\w+)")
ORDERS_PER_CUSTOMER = 5
COMPARED_CALLS = 20


class Workload:
    def __init__(self, customers: int) -> None:
        self.customers, self.orders = customers, customers * ORDERS_PER_CUSTOMER
        self.draw, self.new_ids = Random(1), itertools.count(self.orders)

    def script(self, is_sqlite: bool = False) -> str:
        def series(count: int) -> str:
            if is_sqlite:
                return f"(WITH RECURSIVE s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s LIMIT {count}) SELECT n FROM s)"
            return f"generate_series(0::bigint, {count - 1}) n"

        # Only a key that is declared `integer` is SQLite's rowid, its fastest access path.
        schema = re.sub(r"\w+ PRIMARY", "integer PRIMARY", SCHEMA) if is_sqlite else SCHEMA
        return f"""{schema}
        INSERT INTO customer SELECT n, 'u' || n || '@example.org', 'name ' || n FROM {series(self.customers)};
        INSERT INTO orders SELECT n, n * 7919 % {self.customers}, CASE n % 3 WHEN 0 THEN 'new' WHEN 1 THEN 'paid' ELSE 'sent' END,
            n % 500, n FROM {series(self.orders)};
        INSERT INTO item SELECT n, n / 3, n % 1000, 1 + n % 5, n % 90 FROM {series(3 * self.orders)};"""

    def values(self, sql: str) -> tuple[object, ...]:
        customer = self.draw.randrange(self.customers)
        known = {"customer": customer, "email": f"u{customer}@example.org", "new_id": next(self.new_ids)}
        return tuple(known.get(name, self.draw.randrange(self.orders)) for name in VARIABLE.findall(sql))

    def pgbench_script(self, sql: str, clients: int) -> str:
        sql = sql.replace(":email", "'u' || :customer || '@example.org'")
        known = {"customer": f"random(0, {self.customers - 1})", "new_id": f":base + :client_id\n\\set base :base + {clients}"}
        names = dict.fromkeys(VARIABLE.findall(sql))
        return "".join(f"\\set {name} {known.get(name, f'random(0, {self.orders - 1})')}\n" for name in names) + sql + ";\n"


def has_rows(sql: str) -> bool:
    return sql.startswith("SELECT") or "RETURNING" in sql


def cpu_us(cursor: Any, sql: str, calls: list[tuple[object, ...]]) -> float:
    fetches = has_rows(sql)
    begun = time.process_time()
    cursor.execute("BEGIN")
    for values in calls:
        cursor.execute(sql, values)
        if fetches:
            cursor.fetchall()
    cursor.execute("COMMIT")
    return (time.process_time() - begun) / len(calls) * 1e6


def compare_embedded(cursors: list[Any], sql: str, values: tuple[object, ...]) -> None:
    ours, theirs = (sorted(it.execute(sql, values).fetchall()) for it in cursors)
    if ours != theirs:
        raise SystemExit(f"{sql} with {values}: Orrery returns {ours}, SQLite {theirs}")


def measure_embedded(args: argparse.Namespace, statements: dict[str, str]) -> Iterator[Figure]:
    """Yields the microseconds of CPU time for each statement."""
    workload = Workload(args.customers)
    # Imported here, since the served half needs neither module.
    orrery, sqlite = import_module("orrerydb").connect(autocommit=True), import_module("apsw").Connection(":memory:")
    orrery.executescript(workload.script() + "ANALYZE; SET orrery.result_cache = off")
    sqlite.execute(f"PRAGMA foreign_keys = on; {workload.script(is_sqlite=True)} ANALYZE")
    cursors = [orrery.cursor(), sqlite.cursor()]
    for name, template in statements.items():
        sql = VARIABLE.sub("?", template)
        for _ in range(COMPARED_CALLS if has_rows(sql) else 0):
            compare_embedded(cursors, sql, workload.values(template))
        rounds = [[workload.values(template) for _ in range(args.calls)] for _ in range(args.rounds)]
        pairs = [[cpu_us(cursor, sql, calls) for cursor in cursors] for calls in rounds]
        yield Figure(name, *map(statistics.median, zip(*pairs, strict=True)))
    compare_embedded(cursors, CHECKSUM, ())
    orrery.close()


def embedded(args: argparse.Namespace, statements: dict[str, str]) -> None:
    ratios = []
    print("| statement | Orrery, µs | SQLite, µs | Orrery's time / SQLite's |\n|---|---|---|---|")
    for figure in measure_embedded(args, statements):
        ratios.append(figure.orrery / figure.peer)
        print(f"| {figure.name} | {figure.orrery:.1f} | {figure.peer:.1f} | {ratios[-1]:.2f} |", flush=True)
    print(f"\nembedded: geometric mean {statistics.geometric_mean(ratios):.2f} × SQLite's time, worst {max(ratios):.2f}\n")


def measure_served(args: argparse.Namespace, peers: list[engines.Engine], workload: Workload, template: str) -> dict[str, engines.Result]:
    positions = itertools.count(1)
    sql = VARIABLE.sub(lambda _: f"${next(positions)}", template)
    for _ in range(COMPARED_CALLS):
        values = workload.values(template)
        engines.require_equal(f"{sql} with {values}", {it.name: it.admin.run(sql, *values) for it in peers})
    rounds: Counter[str] = Counter()
    total = args.served_calls * args.clients

    def pgbench(engine: engines.Engine) -> float:
        assert engine.server
        rounds[engine.name] += 1
        script = engine.server.home / "statement.sql"
        script.write_text(workload.pgbench_script(template, args.clients))
        # Each round inserts its own range of keys, and draws the same values on both engines.
        options = [f"-Dbase={10**9 + rounds[engine.name] * total}", f"--random-seed={rounds[engine.name]}"]
        output = run(*engine.server.pgbench(f"-f{script}", f"-c{args.clients}", f"-t{args.served_calls}", *options))
        return float(total / number(r"tps = ([\d.]+)", output))

    return engines.interleave(peers, args.rounds, total, pgbench)


def served(args: argparse.Namespace, statements: dict[str, str]) -> None:
    workload, ratios = Workload(args.customers), []
    with engines.started(args, ["served", "postgres"]) as peers:
        for engine in peers:
            engine.load(workload.script())
        engines.print_header()
        for name, template in statements.items():
            results = measure_served(args, peers, workload, template)
            engines.print_results(name, results)
            ours, theirs = results.values()
            ratios.append(ours.per_second / theirs.per_second)
        engines.require_equal("checksum", {it.name: it.admin.run(CHECKSUM) for it in peers})
    print(f"\nserved: geometric mean {statistics.geometric_mean(ratios):.2f} × PostgreSQL's throughput, worst {min(ratios):.2f}")


def main() -> None:
    parser = engines.argument_parser(__doc__)
    parser.add_argument("--customers", type=int, default=20_000, help="each has 5 orders of 3 items")
    parser.add_argument("--calls", type=int, default=2000, help="in each round, embedded")
    parser.add_argument("--served-calls", type=int, default=10_000, help="in each round, by each client of a server")
    parser.add_argument("--only", nargs="+", default=[""], help="the statements whose names contain one of these words")
    args = engines.parse(parser, customers=2000, calls=500, served_calls=150)
    statements = {name: sql for name, sql in STATEMENTS.items() if any(word in name for word in args.only)}
    if not statements:
        parser.error(f"--only matches none of: {'; '.join(STATEMENTS)}")
    if "embedded" in args.engines:
        embedded(args, statements)
    if args.engines != ["embedded"]:
        served(args, statements)


if __name__ == "__main__":
    main()
