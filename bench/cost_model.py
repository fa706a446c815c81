#!/usr/bin/env python3
"""The learned cost model on work that it was not trained on: the CPU time that its plans save, and how well it predicts times.

    python3 bench/cost_model.py target/dist/orrery stats|tpcds [--model core/learn/model.bin] [--extension tpcds.duckdb_extension]

Two servers in `advise` run each query in turn: one without the network, one with it held in use. Each round has texts of its own, so
planning counts. A query's CPU time is the server's least of the rounds after the first. A prediction is made before the run, and scaled
by the moving average of the earlier errors, as the database calibrates it; here that average is of CPU times.
"""

import argparse
import gzip
import math
import re
import statistics
import tempfile
import time
from pathlib import Path
from random import Random

import engines
import plan_samples
import tpcds

ROOT = Path(__file__).parent.parent
CALIBRATION_RUN_COUNT = 16


def load_stats(peers: list[engines.Engine], source: Path, folder: Path) -> list[str]:
    for engine in peers:
        assert isinstance(engine.admin, engines.ServedSession)
        engine.load((source / "schema.sql").read_text())
        for file in sorted(source.glob("*.csv.gz")):
            (folder / "rows").write_bytes(gzip.decompress(file.read_bytes()))
            engine.admin.copy(f"COPY {file.name.split('.')[0]} FROM STDIN (FORMAT csv, HEADER)", folder / "rows")
        engine.load("")
    return [line.split("\t")[1] for line in (source / "counts.tsv").read_text().splitlines()]


def load_tpcds(peers: list[engines.Engine], args: argparse.Namespace, folder: Path) -> list[str]:
    tables, queries = tpcds.generate(args, folder)
    for engine in peers:
        tpcds.load(engine, tables, folder)
    return list(queries.values())


def hold_in_use(engine: engines.Engine) -> None:
    """If the network has stepped back, reverts that decision."""
    if engine.admin.run("SELECT state FROM orrery.tuning WHERE part = 'network'")[0][0] == "in shadow":
        decision = engine.admin.run("SELECT max(id) FROM orrery.decisions WHERE kind = 'trust' AND subject = 'network'")[0][0]
        if decision is None:
            raise SystemExit("the model did not leave shadow on generated queries")
        engine.admin.run(f"REVERT DECISION {decision}")


def cpu_ms(engine: engines.Engine, sql: str) -> float:
    """Infinite at the timeout."""
    assert engine.server
    # What `clock_getcpuclockid` returns on Linux.
    clock = ~engine.server.process.pid << 3 | 2
    begun = time.clock_gettime(clock)
    return (time.clock_gettime(clock) - begun) * 1e3 if plan_samples.run(engine, sql) else math.inf


def accuracy(pairs: list[tuple[float, float]]) -> str:
    """Of pairs of a prediction and a time, in their order."""
    offset, errors = 0.0, []
    for count, (predicted, measured) in enumerate(pairs, 1):
        error = math.log2(measured / max(predicted, 0.005)) - offset
        offset += error / min(count, CALIBRATION_RUN_COUNT)
        errors.append(2 ** abs(error))
    return f"{sum(it <= 2 for it in errors) / len(errors):.0%} within 2 times, median {statistics.median(errors):.2f}"


class Query:
    def __init__(self, sql: str) -> None:
        self.sql = sql
        self.without: list[float] = []
        self.with_network: list[float] = []
        # By round: the cost, and the predicted milliseconds.
        self.expected: dict[int, tuple[float, float]] = {}
        self.is_changed = False

    def explain(self, engine: engines.Engine, turn: int) -> None:
        # WHY plans a query many times over.
        plan_samples.run(engine, "BEGIN; SET LOCAL statement_timeout = 0")
        why = next(row[0] for row in engine.admin.run(f"EXPLAIN (WHY) /* {turn} */ {self.sql}") if row[0].startswith("Why: "))
        plan_samples.run(engine, "COMMIT")
        cost, predicted = re.findall(r"cost=([\d.]+), predicted ([\d.]+) ms", why)[0]
        self.expected[turn] = float(cost), float(predicted)
        self.is_changed |= "chosen by the network" in why


def measure(plain: engines.Engine, learned: engines.Engine, texts: list[str], rounds: int) -> list[Query]:
    queries = [Query(it) for it in texts]
    for turn in range(rounds):
        for query in queries:
            hold_in_use(learned)
            if turn in (0, rounds - 1):
                query.explain(learned, turn)
            sides = [(plain, query.without), (learned, query.with_network)]
            for engine, times in reversed(sides) if turn % 2 else sides:
                times.append(cpu_ms(engine, f"/* round {turn} */ {query.sql}"))
        queries = [it for it in queries if min(it.without + it.with_network) < math.inf]
        print(f"round {turn + 1}: {len(queries)} of {len(texts)} queries", flush=True)
    return queries


def report(queries: list[Query], rounds: int, timeout_ms: int) -> None:
    for name, some in (("all", queries), ("with a plan of the network's", [it for it in queries if it.is_changed])):
        before = sum(min(*it.without[1:], timeout_ms) for it in some)
        after = sum(min(*it.with_network[1:], timeout_ms) for it in some)
        print(f"{name}, {len(some)} queries: {before:,.0f} ms without, {after:,.0f} ms with it, {engines.ratio(after, before):.3f}")
    for name, turn in (("first", 0), ("last", rounds - 1)):
        for place, predictor in enumerate(["costs", "network"]):
            pairs = [(it.expected[turn][place], min(it.with_network[turn], timeout_ms)) for it in queries]
            print(f"{name} round, {predictor}: {accuracy(pairs)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("workload", choices=["stats", "tpcds"])
    parser.add_argument("--model", type=Path, default=ROOT / "core/learn/model.bin")
    parser.add_argument("--stats", type=Path, default=ROOT / "../shared/data/stats", help="the folder of STATS")
    parser.add_argument("--extension", default="tpcds", help="as for tpcds.py")
    parser.add_argument("--scale", type=float, default=0.1)
    parser.add_argument("--rounds", type=int, default=4, choices=range(2, 20), metavar="N")
    parser.add_argument("--timeout-ms", type=int, default=2000, help="a query whose first run reaches it on both servers is left out")
    parser.add_argument("--folder", default="/var/tmp")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=args.folder) as folder, plan_samples.served(args) as plain, plan_samples.served(args) as learned:
        peers = [plain, learned]
        plain.admin.run("ALTER SYSTEM SET orrery.tuning_network = off")
        learned.admin.run(f"ALTER SYSTEM SET orrery.tuning_model = '{args.model.read_bytes().hex()}'")
        # A model leaves shadow only by predicting well. Both servers do that work, so that they differ in nothing else.
        for engine in peers:
            plan_samples.sample_schema(plan_samples.Sampler(engine), Random(0), 10_000, 60)
        hold_in_use(learned)
        texts = load_stats(peers, args.stats, Path(folder)) if args.workload == "stats" else load_tpcds(peers, args, Path(folder))
        for engine in peers:
            engine.admin.run(f"SET statement_timeout = {args.timeout_ms}")
        report(measure(plain, learned, texts, args.rounds), args.rounds, args.timeout_ms)


if __name__ == "__main__":
    main()
