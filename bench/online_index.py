#!/usr/bin/env python3
"""The longest wait of a writer during CREATE INDEX CONCURRENTLY, beside PostgreSQL. `engines.py` has the settings.

    python3 bench/online_index.py target/dist/orrery [--quick] [--rows 5000000] [--clients 2] [--key 'lower(email)']

Writers insert, update and delete single rows without a pause. A wait is the latency of a statement that overlaps the build; the longest
of all rounds is shown, beside the longest in the second before a build. After each build, the index must agree with the table.
"""

import argparse
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from random import Random
from threading import Event

import engines

# Each key, with a value below all of its own.
KEYS = {"score": "0", "email": "''", "lower(email)": "''"}
BATCH_ROWS = 250_000


@dataclass
class Build:
    seconds: float
    waits: list[float]
    waits_before: list[float]


class Writer:
    def __init__(self, session: engines.Session, number: int, clients: int, rows: int) -> None:
        self.run, self.draw, self.rows = session.run, Random(number), rows
        self.next_id, self.stride = rows + number, clients

    def write(self) -> None:
        row, score, choice = self.draw.randrange(self.rows), self.draw.randrange(10**6), self.draw.random()
        if choice < 0.6:
            self.run("UPDATE account SET score = $2, email = $3 WHERE id = $1", row, score, f"User{score}@example.org")
        elif choice < 0.9:
            self.run("INSERT INTO account VALUES ($1, $2, $3)", self.next_id, score, f"User{score}@example.org")
            self.next_id += self.stride
        else:
            self.run("DELETE FROM account WHERE id = $1", row)

    def write_until(self, stop: Event) -> list[tuple[float, float]]:
        spans = []
        while not stop.is_set():
            begun = time.perf_counter()
            self.write()
            spans.append((begun, time.perf_counter()))
        return spans


def script(rows: int) -> str:
    insert = "INSERT INTO account SELECT n, n * 7919 % 1000003, 'User' || n * 7919 % 1000003 || '@example.org' FROM generate_series"
    batches = [f"{insert}({first}::bigint, {min(first + BATCH_ROWS, rows) - 1}) n" for first in range(0, rows, BATCH_ROWS)]
    return ";".join(["CREATE TABLE account (id bigint PRIMARY KEY, score int, email text)", *batches])


def check_index(engine: engines.Engine, key: str) -> None:
    """The checksum depends on each row's position, so it also detects an entry under an outdated key."""
    ordered = f"SELECT id, {key} AS k FROM account WHERE {key} >= {KEYS[key]} ORDER BY {key} LIMIT {2**40}"
    sql = f"SELECT count(*), sum(id), sum(n * ascii(md5(k::text))) FROM (SELECT *, row_number() OVER () AS n FROM ({ordered}) a) b"
    run = engine.admin.run
    run("SET enable_seqscan = off")
    if "account_key" not in str(run(f"EXPLAIN {sql}")):
        raise SystemExit(f"{engine.name} does not use the new index")
    with_index = run(sql)
    run("RESET enable_seqscan")
    run("DROP INDEX account_key")
    engines.require_equal(engine.name, {"with the index": with_index, "without it": run(sql)})


def build(args: argparse.Namespace, engine: engines.Engine, writers: list[Writer]) -> Build:
    stop = Event()
    with ThreadPoolExecutor(len(writers)) as pool:
        futures = [pool.submit(it.write_until, stop) for it in writers]
        try:
            time.sleep(1)
            begun = time.perf_counter()
            engine.admin.run(f"CREATE INDEX CONCURRENTLY account_key ON account ({args.key})")
            ended = time.perf_counter()
        finally:
            stop.set()
        spans = [span for future in futures for span in future.result()]
    check_index(engine, args.key)
    return Build(ended - begun, [end - start for start, end in spans if end >= begun], [end - start for start, end in spans if end < begun])


def report(builds: dict[str, list[Build]]) -> None:
    longest = {name: max(max(it.waits, default=0) for it in rounds) for name, rounds in builds.items()}
    seconds = {name: statistics.median(it.seconds for it in rounds) for name, rounds in builds.items()}
    peer = engines.NAMES["postgres"]
    print("Ratios are to PostgreSQL; above 1 Orrery is better.\n")
    print("| engine | longest wait, ms | ratio | before the build, ms | build, s | ratio | writes a second |\n" + "|---" * 7 + "|")
    for name, rounds in builds.items():
        wait, speed = (f"{engines.ratio(it[peer], it[name]):.2f}" if peer in it and name != peer else "" for it in (longest, seconds))
        before = max(max(it.waits_before, default=0) for it in rounds)
        writes = statistics.median(len(it.waits) / it.seconds for it in rounds)
        print(f"| {name} | {longest[name] * 1e3:,.1f} | {wait} | {before * 1e3:,.1f} | {seconds[name]:.2f} | {speed} | {writes:,.0f} |")


def main() -> None:
    parser = engines.argument_parser(__doc__)
    parser.add_argument("--rows", type=int, default=5_000_000)
    parser.add_argument("--key", choices=list(KEYS), default="score")
    parser.set_defaults(rounds=3, clients=2, engines=["served", "postgres"])
    args = engines.parse(parser, rows=50_000)
    with engines.started(args, args.engines) as peers:
        for engine in peers:
            engine.load(script(args.rows))
        writers = {it: [Writer(it.connect(), n, args.clients, args.rows) for n in range(args.clients)] for it in peers}
        builds: dict[str, list[Build]] = {it.name: [] for it in peers}
        for _ in range(args.rounds):
            for engine in peers:
                builds[engine.name].append(build(args, engine, writers[engine]))
        report(builds)


if __name__ == "__main__":
    main()
