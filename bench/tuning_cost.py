"""What self-tuning costs where it can gain nothing: python3 bench/tuning_cost.py target/release/orrery

Callgrind counts all threads of a server for the statements of `instruction_budget.py`, with `orrery.tuning` at `advise` and at `off`.
In `auto` the servers would soon differ by their indexes. It needs valgrind and psycopg.
"""

import argparse
import statistics
import tempfile
from pathlib import Path

import psycopg
from instruction_budget import SHOP, STATEMENTS, Meter
from monitor_cost import Server, run

# The sample of transactions takes every one at first, and fewer as it fills.
WARM_UP_READS = range(20_000)
WARM_UP_KEYS = range(1, 101)
# Each round has keys of its own. A checkpoint or a timer may fall into one, so the least counts.
ROUNDS = [range(first, first + 100) for first in (101, 201, 301)]


def counts(program: str, mode: str) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as folder:
        server = Server(program, Path(folder))
        try:
            with psycopg.connect(host=folder, dbname="postgres", autocommit=True) as connection:
                for script in (f"ALTER SYSTEM SET orrery.tuning = {mode}", "SET orrery.result_cache = off", SHOP, "CHECKPOINT", "ANALYZE"):
                    connection.execute(script.encode())
                meter = Meter(server, connection)
                meter.call(STATEMENTS["read by key"], WARM_UP_READS)
                for statement in STATEMENTS.values():
                    meter.call(statement, WARM_UP_KEYS)
                run("callgrind_control", "--instr=on", str(server.process.pid))
                rounds: dict[str, list[float]] = {name: [] for name in STATEMENTS}
                for keys in ROUNDS:
                    for name, statement in STATEMENTS.items():
                        meter.call(statement, keys)
                        rounds[name].append(server.instructions() / len(keys))
                return {name: min(measured) for name, measured in rounds.items()}
        finally:
            server.process.kill()
            server.process.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    program = parser.parse_args().program
    tuned, plain = counts(program, "advise"), counts(program, "off")
    for name in STATEMENTS:
        print(f"{tuned[name]:>11,.0f} {plain[name]:>11,.0f} {tuned[name] / plain[name]:.3f} {name}")
    print(f"geometric mean {statistics.geometric_mean(tuned[name] / plain[name] for name in STATEMENTS):.3f}")


if __name__ == "__main__":
    main()
