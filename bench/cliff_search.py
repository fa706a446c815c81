"""Searches for performance cliffs: python3 bench/cliff_search.py ORRERY [--only PATTERN] [--all]

Runs each built-in function, operator, cast and aggregate that both servers have, and a query for each kind of plan node, beside
PostgreSQL at two sizes. For calls the sizes are those of the values, for plan nodes those of the tables. It prints what takes over three
times PostgreSQL's CPU time at either size, or grows over three times as fast, and then exits with 1.
"""

import argparse
import itertools
import re
import statistics
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import psycopg
from cliff_cases import CONSTANTS, PLAN_NODES, PLAN_TABLES, POLYMORPHIC, SAMPLES
from meter import Engine

RATIO_MAX = 3
# Both times get this much added, so that the noise of a short statement is no finding.
NOISE_SECONDS = 0.001
# Tables of samples: their rows, and how many parts a value of variable length has.
VALUE_SIZES = {"short_values": (10_000, 3), "long_values": (200, 300)}
TABLE_SIZES = {"small": 10_000, "large": 100_000}
# So many combinations of constants are tried for one signature.
ATTEMPT_COUNT_MAX = 24

FUNCTIONS = """
SELECT proname, proargtypes::regtype[]::text[], prokind, proretset FROM pg_proc
WHERE pronamespace IN ('pg_catalog'::regnamespace, 'public'::regnamespace) AND pronargs > 0 AND provolatile <> 'v'
  AND prokind IN ('f', 'a') AND proname NOT LIKE 'pg\\_%' ORDER BY 1, 2"""
OPERATORS = """
SELECT oprname, array_remove(ARRAY[oprleft, oprright], 0)::regtype[]::text[] FROM pg_operator ORDER BY 1, 2"""
CASTS = "SELECT castsource::regtype::text, casttarget::regtype::text FROM pg_cast WHERE castsource <> casttarget ORDER BY 1, 2"


@dataclass
class Case:
    name: str
    # Spellings of one statement over the table `@`. The first that both servers run is measured.
    statements: list[str]
    tables: list[str]
    row_count: int


def column(type_name: str) -> str:
    return "c_" + re.sub(r"\W", "_", type_name)


def argument_lists(types: list[str]) -> Iterator[list[str]]:
    """One argument is a column, and the others are constants. The last column comes first where it is no text, as in date_trunc."""
    types = [POLYMORPHIC.get(name, name) for name in types]
    if any(name not in SAMPLES and name not in CONSTANTS for name in types):
        return
    for varying in sorted((place for place, name in enumerate(types) if name in SAMPLES), key=lambda place: types[place] == "text"):
        choices = [[column(name)] if place == varying else constants(name) for place, name in enumerate(types)]
        yield from map(list, itertools.islice(itertools.product(*choices), ATTEMPT_COUNT_MAX))


def constants(type_name: str) -> list[str]:
    own = CONSTANTS.get(type_name) or [f"(SELECT {column(type_name)} FROM short_values WHERE i = 7)"]
    return [f"{value}::{type_name}" for value in own]


def call_cases(postgres: Engine) -> Iterator[Case]:
    def case(name: str, statements: list[str]) -> Case:
        return Case(name, statements, list(VALUE_SIZES), VALUE_SIZES["short_values"][0])

    def query(text: str) -> list[tuple[object, ...]]:
        return postgres.connection.execute(text.encode()).fetchall()

    def names(value: object) -> list[str]:
        assert isinstance(value, list)
        return list(map(str, value))

    for name, types, kind, gives_set in query(FUNCTIONS):
        form = "SELECT count({}) FROM @"
        if kind == "a" or gives_set:
            form = "SELECT count(value) FROM (SELECT {} AS value FROM @) AS results"
        calls = [f'"{name}"({", ".join(arguments)})' for arguments in argument_lists(names(types))]
        yield case(f"{name}({', '.join(names(types))})", [form.format(call) for call in calls])
    for name, types in query(OPERATORS):
        uses = [f"{' '.join(arguments[:-1])} {name} {arguments[-1]}" for arguments in argument_lists(names(types))]
        yield case(f"{name} ({', '.join(names(types))})", [f"SELECT count({use}) FROM @" for use in uses])
    through_text = [(name, "text") for name in SAMPLES if name != "text"]
    for source, target in dict.fromkeys([(str(source), str(target)) for source, target in query(CASTS)] + through_text):
        if source in SAMPLES:
            yield case(f"{source}::{target}", [f"SELECT count({column(source)}::{target}) FROM @"])
    for name in SAMPLES:
        yield case(f"{name}::text::{name}", [f"SELECT count({column(name)}::text::{name}) FROM @"])


def plan_cases() -> Iterator[Case]:
    for name, statement in PLAN_NODES.items():
        yield Case(f"plan: {name}", [statement], list(TABLE_SIZES), TABLE_SIZES["small"])


def set_up(engine: Engine) -> None:
    for extension in "pg_trgm", "hstore":
        engine.run(f"CREATE EXTENSION {extension}")
    for table, (row_count, part_count) in VALUE_SIZES.items():
        values = ", ".join(f"({value.replace('#', str(part_count))})::{name} AS {column(name)}" for name, value in SAMPLES.items())
        engine.run(f"CREATE TABLE {table} AS SELECT i, {values} FROM generate_series(1, {row_count}) AS i")
    for table, row_count in TABLE_SIZES.items():
        engine.run(PLAN_TABLES.replace("@", table).replace("#", str(row_count)))
    for statement in "ANALYZE", "CHECKPOINT", "SET statement_timeout = '10s'":
        engine.run(statement)
    engine.run("SET orrery.result_cache = off; SET orrery.tuning = off" if engine.is_orrery else "SET jit = off")


def on_table(statement: str, table: str) -> str:
    return re.sub(r"(FROM|JOIN|INTO|UPDATE|USING) @", rf"\1 {table}", statement)


def cpu_seconds(engine: Engine, statement: str) -> float:
    """A statement that is stopped counts with the time that it took."""
    begun = engine.cpu_seconds()
    try:
        engine.run(statement)
    except psycopg.errors.QueryCanceled:
        engine.run("ROLLBACK")
    # The time of a process that has ended is known only in ticks, so the sum may step back.
    return max(engine.cpu_seconds() - begun, 0) + NOISE_SECONDS


def measure(engines: list[Engine], case: Case) -> list[tuple[float, float]] | None:
    """The times of Orrery and PostgreSQL at each size, or None if no spelling runs on both."""
    for statement in case.statements:
        try:
            times = []
            for table in case.tables:
                own, peer = (cpu_seconds(engine, on_table(statement, table)) for engine in engines)
                # A second run tells a cliff from a cold cache or a busy moment.
                if own > RATIO_MAX / 2 * peer and own < 1:
                    own = min(own, cpu_seconds(engines[0], on_table(statement, table)))
                times.append((own, peer))
        except (psycopg.errors.UndefinedFunction, psycopg.errors.CannotCoerce, psycopg.errors.FeatureNotSupported):
            return None
        except psycopg.DatabaseError:
            for engine in engines:
                engine.run("ROLLBACK")
        else:
            return times
    return None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("--only", default="", help="a pattern for the names of cases")
    parser.add_argument("--all", action="store_true", help="prints every case, and those that do not run")
    options = parser.parse_args()
    ratios, cliff_count = [], 0
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        folder.chmod(0o755)
        engines = [Engine(folder / "orrery", options.orrery, 2048, stack), Engine(folder / "postgres", None, 2048, stack)]
        for engine in engines:
            set_up(engine)
        print(f"{'':64} {'ratios at two sizes':>20} {'ns a row':>9}")
        for case in itertools.chain(call_cases(engines[1]), plan_cases()):
            if not re.search(options.only, case.name):
                continue
            times = measure(engines, case)
            if times is None:
                if options.all:
                    print(f"{case.name:64} does not run on both")
                continue
            small, large = (own / peer for own, peer in times)
            ratios += [small, large]
            is_cliff = max(small, large) > RATIO_MAX or large > max(RATIO_MAX * small, RATIO_MAX / 2)
            cliff_count += is_cliff
            if is_cliff or options.all:
                nanos = 1e9 * (times[0][0] - NOISE_SECONDS) / case.row_count
                print(f"{case.name:64} {small:10.2f}{large:10.2f} {nanos:9.0f}{' cliff' * is_cliff}", flush=True)
    print(f"{len(ratios) // 2} cases, {cliff_count} cliffs; geometric mean of the ratios {statistics.geometric_mean(ratios):.2f}")
    sys.exit(cliff_count > 0)


if __name__ == "__main__":
    main()
