#!/usr/bin/env python3
"""What corrected estimates, trials of rival plans and the model that ranks the rivals each save, on work that the model never saw.

    python3 bench/trials.py target/release/orrery [--model FILE] [--queries 60] [--runs 20] [--seed 1]

The work is joins of STATS, as counts and as first pages. Each server has one part more than the one before, and they run each query
in turn. Times are the servers' CPU time on one thread, with planning and trials in it.
"""

import argparse
import tempfile
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from random import Random

import cost_model
import engines
import plan_samples

# The settings of each server.
CONFIGURATIONS = {
    "the planner's prices alone": ["orrery.tuning_estimates = off", "orrery.tuning_guard = off"],
    "with corrected estimates": ["orrery.tuning_guard = off"],
    "with trials in the order of costs": [],
    "with trials that the model ranks": ["orrery.rank_by_network = on"],
}
RESULT_ROW_COUNT_MAX = 10**6


@dataclass
class Contender:
    name: str
    engine: engines.Engine
    total_ms: float = 0
    last_ms: float = 0


def workload(folder: Path, count: int, seed: int) -> list[str]:
    """Joins of three tables or more. Every other one asks for its first page in place of its count."""
    counted = [line.split("\t") for line in (folder / "counts.tsv").read_text().splitlines()]
    joins = [text for rows, text in counted if int(rows) < RESULT_ROW_COUNT_MAX and text.split(" where ")[0].count(",") >= 2]
    texts = Random(seed).sample(joins, count)
    texts[1::2] = [text.replace("count(*)", "posts.id, posts.score") + " order by posts.id desc limit 10" for text in texts[1::2]]
    return texts


def measure(contenders: list[Contender], texts: list[str], run_count: int) -> None:
    for place, text in enumerate(texts):
        # No server is always the first.
        first = place % len(contenders)
        for contender in contenders[first:] + contenders[:first]:
            times = [cost_model.cpu_ms(contender.engine, text) for _ in range(run_count)]
            contender.total_ms += sum(times)
            contender.last_ms += min(times[-3:])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("--model", type=Path, help="in place of the shipped one")
    parser.add_argument("--stats", type=Path, default=cost_model.ROOT / "../shared/data/stats", help="the folder of STATS")
    parser.add_argument("--queries", type=int, default=60)
    parser.add_argument("--runs", type=int, default=20, help="of each query")
    parser.add_argument("--seed", type=int, default=1, help="chooses the queries")
    parser.add_argument("--folder", default="/var/tmp")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=args.folder) as folder, ExitStack() as stack:
        contenders = [Contender(name, stack.enter_context(plan_samples.served(args))) for name in CONFIGURATIONS]
        cost_model.load_stats([contender.engine for contender in contenders], args.stats, Path(folder))
        for contender in contenders:
            for setting in [*CONFIGURATIONS[contender.name], "orrery.result_cache = off", "max_parallel_workers_per_gather = 0"]:
                contender.engine.admin.run(f"SET {setting}")
            if args.model:
                contender.engine.admin.run(f"ALTER SYSTEM SET orrery.tuning_model = '{args.model.read_bytes().hex()}'")
        measure(contenders, workload(args.stats, args.queries, args.seed), args.runs)
        print("| | all runs, ms | one run at the end, ms | plans changed by trials |\n|---|---|---|---|")
        for contender in contenders:
            changed = contender.engine.admin.run("SELECT count(*) FROM orrery.decisions WHERE kind = 'trial'")[0][0]
            print(f"| {contender.name} | {contender.total_ms:,.0f} | {contender.last_ms:,.0f} | {changed} |")


if __name__ == "__main__":
    main()
