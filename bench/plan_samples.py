#!/usr/bin/env python3
"""Measures the plans that the shipped cost model is trained on, and writes them as `train/README.md` describes.

    python3 bench/plan_samples.py target/dist/orrery samples.jsonl

The work is the streams of `orrery workload`, and random queries over their tables and over random schemas, each with and without indexes.
The same queries run on both sides of that, so that a statement has two plans for the model to rank.
No table or query of a benchmark is among it. Only a plan's shortest run is kept, since other processes can only lengthen a run.
"""

import argparse
import json
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from random import Random
from typing import TextIO

import engines
import random_queries

RUN_COUNT = 3
# The database keeps 1,024 samples.
BATCH_SIZE = 250
QUERY_CANCELED = "57014"
# The rows of a random schema's largest table, and its share of `--queries`.
SIZES = [(6_000, 1.5), (20_000, 1), (50_000, 1), (10_000, 1.5), (100_000, 0.6), (300_000, 0.35)]
REFERENCES = {
    "shop": "products.category_id.categories orders.customer_id.customers items.order_id.orders items.product_id.products "
    "reviews.product_id.products reviews.customer_id.customers",
    "forum": "threads.board_id.boards threads.author_id.users posts.thread_id.threads posts.author_id.users follows.follower_id.users "
    "messages.sender_id.users",
    "telemetry": "devices.site_id.sites readings.device_id.devices alerts.device_id.devices tickets.alert_id.alerts",
}


@contextmanager
def served(args: argparse.Namespace) -> Iterator[engines.Engine]:
    with tempfile.TemporaryDirectory(dir=args.folder) as folder, ExitStack() as stack:
        yield engines.Engine("served", Path(folder), argparse.Namespace(orrery=args.orrery, async_commit=True), stack)


def run(engine: engines.Engine, sql: str) -> bool:
    """Sends a text and ignores its rows. Returns whether it ended before the timeout."""
    assert isinstance(engine.admin, engines.ServedSession)
    result = engine.admin.connection.exec_(sql.encode())
    try:
        if not result.ntuples:
            engine.admin.rows(sql, result)
    except engines.SqlError as error:
        if error.state != QUERY_CANCELED:
            raise
        return False
    return True


class Sampler:
    def __init__(self, engine: engines.Engine) -> None:
        self.engine = engine
        self.shortest: dict[tuple[int, str], tuple[int, float]] = {}

    def measure(self, texts: list[str], run_count: int) -> None:
        for start in range(0, len(texts), BATCH_SIZE):
            # The guard would hold a query to its first plan, and the result cache would answer without any.
            run(self.engine, "SET orrery.tuning_guard = off; SET orrery.result_cache = off; SET max_parallel_workers_per_gather = 0")
            run(self.engine, "SET work_mem = '64MB'; SET statement_timeout = 400")
            for text in texts[start : start + BATCH_SIZE]:
                all(run(self.engine, text) for _ in range(run_count))
            run(self.engine, "RESET statement_timeout")
            for statement, nodes, nanos, cost in self.engine.admin.run("SELECT * FROM orrery.plan_samples"):
                key, measured = (int(statement), nodes), (int(nanos), float(cost))
                self.shortest[key] = min(measured, self.shortest.get(key, measured))

    def write(self, out: TextIO) -> None:
        for (statement, nodes), (nanos, cost) in self.shortest.items():
            print(json.dumps({"statement": statement, "nodes": nodes, "nanos": nanos, "cost": cost}), file=out, flush=True)


def sample_workload(sampler: Sampler, args: argparse.Namespace, name: str) -> None:
    def script(part: str) -> str:
        return subprocess.check_output([args.orrery, "workload", name, f"--seed={args.seed}", "--scale=0.3", f"--part={part}"], text=True)

    engine = sampler.engine
    assert engine.server
    subprocess.run(engine.server.client("psql", "-Xq", "-vON_ERROR_STOP=1"), input=script("schema,data"), text=True, check=True)
    references = [(table, column, target) for table, column, target in (it.split(".") for it in REFERENCES[name].split())]
    queries = random_queries.Queries(engine.admin, references, Random(f"{name} {args.seed}"))
    stream = [it for it in script("statements").splitlines() if not it.startswith("--")]
    drawn = [queries.query() for _ in range(args.queries)]
    for indexes, texts in (("", stream[: len(stream) // 2]), (script("indexes"), stream[len(stream) // 2 :])):
        engine.load(indexes)
        sampler.measure(drawn, RUN_COUNT)
        sampler.measure(texts, 1)


def sample_schema(sampler: Sampler, random: Random, row_count: int, query_count: int) -> None:
    statements, references = random_queries.schema(random, row_count)
    sampler.engine.load(";".join(statements))
    queries = random_queries.Queries(sampler.engine.admin, references, random)
    drawn = [queries.query() for _ in range(query_count)]
    sampler.measure(drawn, RUN_COUNT)
    sampler.engine.load(";".join(queries.indexes()))
    sampler.measure(drawn, RUN_COUNT)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--schemas", type=int, default=12, help="how many random schemas")
    parser.add_argument("--queries", type=int, default=150, help="for each schema, with and without indexes")
    parser.add_argument("--folder", default="/var/tmp")
    args = parser.parse_args()
    with args.out.open("w") as out:
        for name in [*range(args.schemas), *REFERENCES]:
            with served(args) as engine:
                sampler = Sampler(engine)
                if isinstance(name, int):
                    row_count, share = SIZES[name % len(SIZES)]
                    sample_schema(sampler, Random(f"{name} {args.seed}"), row_count, int(args.queries * share))
                else:
                    sample_workload(sampler, args, str(name))
                sampler.write(out)
                print(f"schema {name}: {len(sampler.shortest)} plans, {engine.cpu_seconds():.0f} s of CPU", flush=True)


if __name__ == "__main__":
    main()
