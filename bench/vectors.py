#!/usr/bin/env python3
"""Vector search beside pgvector, hnswlib and faiss: cosine distance, k = 10. `engines.py` has the settings.

    python3 bench/vectors.py target/dist/orrery FILE.npy [--rows 100000] [--parts hnswlib exact filters inserts drift]

`embeddings.py` writes the file. Rows beyond it are generated, by mixing pairs of its vectors. Orrery runs at its defaults,
and each peer at the least `ef` that gives these very queries a recall of 0.95. Times are CPU time, background work included.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeAlias

import engines
import faiss
import hnswlib
import numpy as np
import psycopg
from numpy.typing import NDArray
from pgvector.psycopg import register_vector

Floats: TypeAlias = NDArray[np.float32]
Ids: TypeAlias = NDArray[np.int64]
QUERY_COUNT = 1000
INSERT_COUNT = 4000


@dataclass
class Contender:
    name: str
    search: Callable[[Floats], Any]
    cpu_seconds: Callable[[], float] = time.process_time
    insert: Callable[[int, Floats], object] = lambda _id, _vector: None


class Table:
    """One table for each method, with the method's name."""

    def __init__(self, engine: engines.Engine, method: str) -> None:
        self.engine, self.method, self.name = engine, method, f"{engine.name}, {method}"
        self.connection: Any = getattr(engine.connect(), "connection", None)
        if server := engine.server:
            address = f"host={server.home} port={server.port} user=orrery dbname=postgres"
            self.connection = engine.stack.enter_context(psycopg.connect(address, autocommit=True, cursor_factory=psycopg.RawCursor))
        self.run("CREATE EXTENSION IF NOT EXISTS vector")
        if engine.server:
            register_vector(self.connection)
        self.run("SET maintenance_work_mem = '1GB'")
        self.run("SET hnsw.iterative_scan = relaxed_order")
        self.run(f"CREATE TABLE {method} (id int PRIMARY KEY, kind int, v vector(384))")

    def run(self, sql: str, *values: object) -> Any:
        return self.connection.execute(sql, values)

    def load(self, first: int, vectors: Floats) -> None:
        rows = [(number, number * 7919 % 1000, vector) for number, vector in enumerate(vectors, first)]
        if not self.engine.server:
            for start in range(0, len(rows), 5000):
                self.connection.executemany(f"INSERT INTO {self.method} VALUES ($1, $2, $3)", rows[start : start + 5000])
            return
        with self.connection.cursor().copy(f"COPY {self.method} FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(["int4", "int4", "vector"])
            for row in rows:
                copy.write_row(row)

    def build(self, vectors: Floats) -> None:
        self.load(0, vectors)
        self.engine.load("")
        begun = self.engine.cpu_seconds()
        self.run(f"CREATE INDEX by_{self.method} ON {self.method} USING {self.method} (v vector_cosine_ops)")
        self.run("CHECKPOINT")
        seconds, (size,) = self.engine.cpu_seconds() - begun, self.run(f"SELECT pg_relation_size('by_{self.method}')").fetchone()
        print(f"| build | {self.name} | {seconds:.1f} s | {size / vectors.nbytes:.2f} of the vectors' size |", flush=True)

    def contender(self, where: str = "") -> Contender:
        search = f"SELECT id FROM {self.method} {where} ORDER BY v <=> $1 LIMIT 10"
        insert = partial(self.run, f"INSERT INTO {self.method} VALUES ($1, 0, $2)")
        return Contender(self.name, lambda query: self.run(search, query).fetchall(), self.engine.cpu_seconds, insert)


def nearest(vectors: Floats, queries: Floats) -> Ids:
    return np.asarray(faiss.knn(queries, vectors, 10, faiss.METRIC_INNER_PRODUCT)[1])


def recall(contender: Contender, queries: Floats, truth: Ids) -> tuple[float, int]:
    """With the fewest rows that a query gave."""
    found = [np.ravel(contender.search(query)) for query in queries]
    return float(np.mean([np.isin(true, ids) for true, ids in zip(truth, found, strict=True)])), min(map(len, found))


def tune(contender: Contender, set_ef: Callable[[int], object], queries: Floats, truth: Ids) -> None:
    set_ef(ef := 10)
    while recall(contender, queries, truth)[0] < 0.95:
        set_ef(ef := ef + ef // 8)


def compare(what: str, contenders: list[Contender], queries: Floats, truth: Ids, rounds: list[list[tuple[int, Floats]]]) -> None:
    """Each round has its rows to insert, one before each query."""
    seconds = [0.0] * len(contenders)
    for rows in rounds:
        for place, contender in enumerate(contenders):
            begun = contender.cpu_seconds()
            for number, query in enumerate(queries):
                if rows:
                    contender.insert(*rows[number])
                contender.search(query)
            seconds[place] += contender.cpu_seconds() - begun
    for contender, total in zip(contenders, seconds, strict=True):
        share, fewest = recall(contender, queries, truth)
        micros = total / len(rounds) / len(queries) * 1e6
        print(
            f"| {what} | {contender.name} | {micros:,.0f} µs | recall {share:.3f}, at least {fewest} rows |",
            flush=True,
        )


def library(vectors: Floats, queries: Floats, truth: Ids) -> Contender:
    index, begun = hnswlib.Index("cosine", 384), time.process_time()
    index.init_index(len(vectors) + INSERT_COUNT, M=16, ef_construction=64)
    index.set_num_threads(1)
    index.add_items(vectors)
    print(f"| build | hnswlib | {time.process_time() - begun:.1f} s | |")
    contender = Contender("hnswlib", lambda query: index.knn_query(query, 10)[0], insert=lambda row, vector: index.add_items(vector, row))
    tune(contender, index.set_ef, queries, truth)
    return contender


def settle(tables: list[Table], queries: Floats) -> None:
    """Searches until Orrery's background work is done."""
    for table in (it for it in tables if it.engine.is_orrery):
        for query in queries:
            table.contender().search(query)
        before = -1.0
        while table.engine.cpu_seconds() - before > 0.1:
            before = table.engine.cpu_seconds()
            time.sleep(2.5)


def exact(table: Table, vectors: Floats, queries: Floats, truth: Ids) -> None:
    flat = faiss.IndexFlatIP(384)
    flat.add(vectors)
    table.run("SET enable_indexscan = off")
    compare("exact", [table.contender(), Contender("faiss", lambda query: flat.search(query[None], 10)[1])], queries, truth, [[]] * 3)
    table.run("RESET enable_indexscan")


def drift(table: Table, by_topic: Floats) -> None:
    """The first third gives way to the last, a tenth at a time. Each hundredth vector is a query."""
    queries, vectors = by_topic[::100], np.delete(by_topic, np.s_[::100], axis=0)
    third, asked = len(vectors) // 30 * 10, len(queries) // 3
    table.run(f"DROP INDEX by_{table.method}")
    table.run(f"TRUNCATE {table.method}")
    table.build(vectors[: 2 * third])
    compare("before the change", [table.contender()], queries[: 2 * asked], nearest(vectors[: 2 * third], queries[: 2 * asked]), [[]])
    for first in range(0, third, third // 10):
        table.run(f"DELETE FROM {table.method} WHERE id < $1", first + third // 10)
        table.load(2 * third + first, vectors[2 * third + first :][: third // 10])
        settle([table], queries[:1])
    compare("half replaced", [table.contender()], queries[asked:], third + nearest(vectors[third : 3 * third], queries[asked:]), [[]])


def shuffled(real: Floats, count: int) -> Floats:
    random = np.random.default_rng(1)
    if count <= len(real):
        return real[random.permutation(len(real))[:count]]
    mixed = real[random.integers(len(real), size=count)] + real[random.integers(len(real), size=count)] / 2
    faiss.normalize_L2(mixed)
    return mixed


def main() -> None:
    parser = engines.argument_parser(__doc__)
    parser.add_argument("embeddings")
    parser.add_argument("--rows", type=int, default=100_000)
    parser.add_argument("--methods", nargs="+", default=["ivfflat", "hnsw"])
    parser.add_argument("--parts", nargs="*", default=["hnswlib", "exact", "filters", "inserts", "drift"])
    parser.set_defaults(async_commit=True)
    args = engines.parse(parser, rows=10_000)
    faiss.omp_set_num_threads(1)
    real = np.load(args.embeddings)
    queries, every = np.split(shuffled(real, QUERY_COUNT + args.rows + INSERT_COUNT), [QUERY_COUNT])
    vectors = every[: args.rows]
    truth = nearest(vectors, queries)
    with engines.started(args, args.engines) as peers:
        tables = [Table(engine, method) for engine in peers for method in (args.methods if engine.is_orrery else ["hnsw"])]
        for table in tables:
            table.build(vectors)
            if not table.engine.is_orrery:
                tune(table.contender(), partial(table.run, "SELECT set_config('hnsw.ef_search', $1::text, false)"), queries, truth)
        contenders = [it.contender() for it in tables] + ([library(vectors, queries, truth)] if "hnswlib" in args.parts else [])
        settle(tables, every[-500:])
        compare("search", contenders, queries, truth, [[]] * args.rounds)
        if "exact" in args.parts:
            exact(tables[0], vectors, queries[:20], truth[:20])
        for kept in (500, 10, 1) if "filters" in args.parts else ():
            ids = np.flatnonzero(np.arange(args.rows) * 7919 % 1000 < kept)
            filtered = [it.contender(f"WHERE kind < {kept}") for it in tables]
            compare(f"filter, {kept / 10} %", filtered, queries[:100], ids[nearest(vectors[ids], queries[:100])], [[]])
        if "inserts" in args.parts:
            rows = list(enumerate(every[args.rows :], args.rows))
            compare(
                "insert and search",
                contenders,
                queries,
                nearest(every, queries),
                [rows[it:][:QUERY_COUNT] for it in range(0, INSERT_COUNT, QUERY_COUNT)],
            )
        for table in tables[: len(args.methods)] if "drift" in args.parts else ():
            drift(table, real)


if __name__ == "__main__":
    main()
