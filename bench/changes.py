"""What writers pay for the change log and for maintained views.

    python3 bench/changes.py target/dist/orrery [--async-commit]

Four servers take turns under pgbench's TPC-B with eight clients, and under updates of 10,000 rows.
They differ only in what follows changes.
"""

import time
from collections.abc import Callable
from contextlib import ExitStack

from engines import Engine, argument_parser, interleave, parse, require_equal, started

from server import run

CLIENTS = 8
SLOT = "SELECT pg_create_logical_replication_slot('s', 'pgoutput')"
TOTALS = "SELECT bid, count(*), sum(abalance), avg(abalance) FROM pgbench_accounts GROUP BY 1"
SETUPS = {
    "nothing": "",
    "another table is published": f"CREATE TABLE other (id int PRIMARY KEY); CREATE PUBLICATION p FOR TABLE other; {SLOT}",
    "all tables are published": f"CREATE PUBLICATION p FOR ALL TABLES; {SLOT}",
    "a maintained view": f"CREATE MATERIALIZED VIEW totals WITH (incremental) AS {TOTALS}",
}


def tpcb(engine: Engine, count: int) -> None:
    assert engine.server
    run(*engine.server.pgbench(f"-c{CLIENTS}", f"-t{count // CLIENTS}"))


def bulk(engine: Engine, count: int) -> None:
    for first in range(0, count, 10_000):
        engine.admin.run("UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid > $1 AND aid <= $2", first, first + 10_000)


def compare(name: str, engines: list[Engine], rounds: int, count: int, work: Callable[[Engine, int], None]) -> None:
    def timed(engine: Engine) -> float:
        begun = time.perf_counter()
        work(engine, count)
        seconds = time.perf_counter() - begun
        # The CPU time includes what was left to the background.
        engine.admin.run("CHECKPOINT")
        return seconds

    results = interleave(engines, rounds, count, timed)
    base = results["nothing"]
    for setup, it in results.items():
        speed = f"{it.per_second:,.0f} | {it.per_second / base.per_second:.2f}"
        print(f"| {name} | {setup} | {speed} | {it.cpu_us:,.1f} | {it.cpu_us / base.cpu_us:.2f} |", flush=True)


def main() -> None:
    args = parse(argument_parser(__doc__))
    with ExitStack() as stack:
        engines = [stack.enter_context(started(args, ["served"]))[0] for _ in SETUPS]
        for engine, (name, script) in zip(engines, SETUPS.items(), strict=True):
            assert engine.server
            run(*engine.server.client("pgbench", "-i", f"-s{CLIENTS}"))
            engine.load(script)
            engine.name = name
        print("| writes | beside | a second | ratio | CPU µs each | ratio |\n|---|---|---|---|---|---|")
        compare("TPC-B", engines, args.rounds, 8_000, tpcb)
        compare("rows updated in bulk", engines, args.rounds, 200_000, bulk)
        require_equal("the view", {it: engines[-1].admin.run(it) for it in (TOTALS, "TABLE totals")})


if __name__ == "__main__":
    main()
