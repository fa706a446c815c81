"""The result cache: a hit beside a read by key, what misses cost, and a dashboard.

    python3 bench/result_cache.py target/dist/orrery [--engines served]

The dashboard asks for six panels of 20 regions, of which a few are popular. A sale is written after every 200 panels.
"""

import itertools
import random
import statistics
import time
from collections.abc import Iterator

from engines import Engine, Rows, Session, argument_parser, parse, require_equal, started

SCHEMA = """
CREATE TABLE products (id int PRIMARY KEY, category int);
CREATE TABLE sales (id serial PRIMARY KEY, region int, product int, day int, amount int);
INSERT INTO products SELECT n, n % 12 FROM generate_series(0, 996) n;
INSERT INTO sales (region, product, day, amount) SELECT n % 20, n % 997, n % 31, n % 499 FROM generate_series(1, {rows}) n"""
BY_KEY = "SELECT amount, day FROM sales WHERE id = $1"
TOTAL = "SELECT sum(amount), count(DISTINCT product) FROM sales WHERE region <> $1"
PANELS = [
    "SELECT sum(amount), count(*) FROM sales WHERE region = $1",
    "SELECT day, sum(amount) FROM sales WHERE region = $1 GROUP BY 1 ORDER BY 1",
    "SELECT product, sum(amount) FROM sales WHERE region = $1 GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10",
    "SELECT category, sum(amount) FROM sales JOIN products p ON p.id = product WHERE region = $1 GROUP BY 1 ORDER BY 1",
    "SELECT count(DISTINCT product) FROM sales WHERE region = $1",
    "SELECT region, avg(amount) FROM sales WHERE region <> $1 GROUP BY 1 ORDER BY 1",
]
WRITE = "INSERT INTO sales (region, product, day, amount) VALUES ($1, 1, 1, 1)"
Times = dict[str, list[float]]


def timed(times: list[float], session: Session, sql: str, value: int) -> Rows:
    begun = time.perf_counter()
    rows = session.run(sql, value)
    times.append((time.perf_counter() - begun) * 1e6)
    return rows


def compare(sessions: dict[str, Session], calls: Iterator[tuple[str, int]]) -> Times:
    """Runs each call with and without the cache, in alternating order."""
    times: Times = {mode: [] for mode in sessions}
    for number, (sql, value) in enumerate(calls):
        modes = sorted(sessions, reverse=number % 2 == 1)
        require_equal(sql, {mode: timed(times[mode], sessions[mode], sql, value) for mode in modes})
    return times


def with_writes(writer: Session, calls: Iterator[tuple[str, int]], period: int) -> Iterator[tuple[str, int]]:
    for number, call in enumerate(calls):
        if number % period == 0:
            writer.run(WRITE, call[1])
        yield call


def measure(engine: Engine, rounds: int) -> None:
    def report(name: str, times: Times, aim: float, is_mean: bool = False) -> None:
        ours, base = (statistics.fmean(times[it]) if is_mean else statistics.median(times[it]) for it in ("auto", "off"))
        print(f"| {engine.name} | {name} | {ours:,.1f} | {base:,.1f} | {ours / base:.3f} | {aim} |", flush=True)

    sessions = {mode: engine.connect() for mode in ("auto", "off")}
    for mode, session in sessions.items():
        session.run(f"SET orrery.result_cache = {mode}")
    times: Times = {"auto": [], "off": []}
    for _ in range(1000 * rounds):
        timed(times["auto"], sessions["auto"], TOTAL, 7)
        timed(times["off"], sessions["auto"], BY_KEY, 7)
    report("a hit, beside a read by key", times, 2)
    count = 100 * rounds
    report("misses: new parameters", compare(sessions, ((TOTAL, 100 + n) for n in range(count))), 1.02)
    report("misses: a write before each", compare(sessions, with_writes(engine.admin, itertools.repeat((TOTAL, 7), count), 1)), 1.02)
    draw = random.Random(1)
    regions = draw.choices(range(20), [1 / n for n in range(1, 21)], k=count)
    panels = ((sql, region) for region in regions for sql in PANELS)
    report("dashboard, mean", compare(sessions, with_writes(engine.admin, panels, 200)), 0.6, is_mean=True)


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000)
    args = parse(parser, rows=100_000)
    print("| engine | figure | with the cache, µs | without, µs | ratio | aim |\n|---|---|---|---|---|---|")
    with started(args, [it for it in args.engines if it != "postgres"]) as engines:
        for engine in engines:
            engine.load(SCHEMA.format(rows=args.rows))
            measure(engine, args.rounds)


if __name__ == "__main__":
    main()
