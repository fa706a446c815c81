#!/usr/bin/env python3
"""Selective queries through GiST and BRIN, beside PostgreSQL. Answers are compared first, and each planner must choose the index by itself.

python3 bench/index_methods.py target/dist/orrery [--quick] [--only point brin]
"""

import time
from dataclasses import dataclass
from functools import partial
from random import Random

import engines

# It scatters the numbers up to the row count, so that only BRIN's key follows the table's order.
SCATTERED = "id::bigint * 7919 % {rows}"
START = "timestamp '2024-01-01' + {n} * interval '1 minute'"
POINT = "point({n} % 1000, {n} / 1000)"
SQUARE = f"box({POINT}, {POINT} + point(4, 4))"


@dataclass
class Case:
    """`{n}` stands for a row's number in the key, and for a random one in the condition."""

    key: str
    index: str
    condition: str
    number: str = SCATTERED


CASES = {
    "ranges": Case(f"tsrange({START}, {START} + {{n}} % 60 * interval '1 minute')", "gist (k)", f"k @> ({START})"),
    "inet": Case("inet '10.0.0.0' + {n} * 8", "gist (k inet_ops)", "k << set_masklen(inet '10.0.0.0' + {n} * 8, 24)"),
    "ltree": Case(
        "('a' || {n} / 1000 || '.b' || {n} / 25 || '.c' || {n})::ltree", "gist (k)", "k <@ ('a' || {n} / 1000 || '.b' || {n} / 25)::ltree"
    ),
    "point": Case(POINT, "gist (k)", f"k <@ {SQUARE}"),
    "box": Case(f"box({POINT}, {POINT} + point(0.5, 1.5))", "gist (k)", f"k && {SQUARE}"),
    "trigram": Case("left(md5({n}::text), 16)", "gist (k gist_trgm_ops)", "k LIKE '%' || substr(md5({n}::text), 3, 8) || '%'"),
    "brin": Case(START, "brin (k)", f"k BETWEEN {START} AND {START} + interval '1 hour'", number="id"),
}


def timed(sql: str, numbers: list[int], engine: engines.Engine) -> float:
    begun = time.perf_counter()
    for number in numbers:
        engine.admin.run(sql, number)
    return time.perf_counter() - begun


def load(engine: engines.Engine, table: str, case: Case, rows: int) -> None:
    source = f"SELECT id, {case.number.format(rows=rows)} AS n FROM generate_series(1, {rows}) id"
    engine.load(
        f"CREATE TABLE {table} AS SELECT id, {case.key.format(n='n')} AS k FROM ({source}) numbers;"
        f"CREATE INDEX {table}_k ON {table} USING {case.index}"
    )
    plan = engine.admin.run(f"EXPLAIN SELECT sum(id) FROM {table} WHERE {case.condition.format(n=rows // 2)}")
    if f"{table}_k" not in str(plan):
        raise SystemExit(f"{engine.name} does not use the index: {plan}")


def main() -> None:
    parser = engines.argument_parser(__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--calls", type=int, default=3000, help="in each round; for trigrams a tenth of it")
    parser.add_argument("--only", nargs="+", choices=list(CASES), default=list(CASES))
    parser.set_defaults(rounds=3, engines=["served", "postgres"])
    args = engines.parse(parser, rows=100_000, calls=300)
    sizes = []
    with engines.started(args, args.engines) as peers:
        for engine in peers:
            engine.load("CREATE EXTENSION ltree; CREATE EXTENSION pg_trgm")
            if engine.is_orrery:
                engine.admin.run("SET orrery.result_cache = off")
        engines.print_header()
        for name in args.only:
            table = f"by_{name}"
            for engine in peers:
                load(engine, table, CASES[name], args.rows)
                size = int(engine.admin.run(f"SELECT pg_relation_size('{table}_k')")[0][0])
                sizes.append(f"| {name} | {engine.name} | {size / 1e6:.2f} |")
            sql = f"SELECT count(*), sum(id) FROM {table} WHERE {CASES[name].condition.format(n='$1::int')}"
            numbers = Random(1).sample(range(args.rows), args.calls // 10 if name == "trigram" else args.calls)
            for number in numbers[:20]:
                engines.require_equal(f"{sql} with {number}", {engine.name: engine.admin.run(sql, number) for engine in peers})
            engines.print_results(name, engines.interleave(peers, args.rounds, len(numbers), partial(timed, sql, numbers)))
    print("\n| index | engine | MB |\n|---|---|---|", *sizes, sep="\n")


if __name__ == "__main__":
    main()
