#!/usr/bin/env python3
"""PL/pgSQL, triggers and text search beside PostgreSQL. `engines.py` has the settings.

    python3 bench/routines.py target/dist/orrery [--quick] [--documents 100000]
"""

import time
from functools import partial
from itertools import accumulate
from random import Random

import engines

SCHEMA = [
    "CREATE TABLE page (id int PRIMARY KEY, views int, changed timestamptz)",
    "INSERT INTO page SELECT n, 0 FROM generate_series(1, 20000) n",
    "CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.changed := now(); RETURN NEW; END'",
    "CREATE TRIGGER touch BEFORE UPDATE ON page FOR EACH ROW EXECUTE FUNCTION touch()",
    "CREATE TABLE document (id serial PRIMARY KEY, words tsvector)",
]
INDEX = "CREATE INDEX words ON document USING gin (words)"
SEARCH = "SELECT count(*) FROM document WHERE words @@ to_tsquery('english', $1)"
LOOP = "DO 'DECLARE s bigint := 0; BEGIN FOR i IN 1..{} LOOP {}; END LOOP; END'"


def timed(statements: list[tuple[str, ...]], engine: engines.Engine) -> float:
    begun = time.perf_counter()
    for sql, *values in statements:
        engine.admin.run(sql, *values)
    return time.perf_counter() - begun


def load_documents(peers: list[engines.Engine], count: int) -> list[str]:
    """Each has 50 words from a Zipf distribution. Returns the vocabulary, most frequent first."""
    random = Random(1)
    words = ["".join(random.choices("abcdefghiklmnoprstu", k=7)) for _ in range(30_000)]
    weights = list(accumulate(1 / rank for rank in range(1, len(words) + 1)))
    for _ in range(count // 1000):
        texts = ",".join(" ".join(random.choices(words, cum_weights=weights, k=50)) for _ in range(1000))
        for engine in peers:
            engine.admin.run("INSERT INTO document (words) SELECT to_tsvector('english', t) FROM unnest(string_to_array($1, ',')) t", texts)
    return words


def main() -> None:
    parser = engines.argument_parser(__doc__)
    parser.add_argument("--documents", type=int, default=100_000)
    parser.set_defaults(rounds=3, engines=["served", "postgres"])
    args = engines.parse(parser, documents=2000)
    with engines.started(args, args.engines) as peers:
        for engine in peers:
            timed([(it,) for it in SCHEMA], engine)
        words = load_documents(peers, args.documents)
        for engine in peers:
            engine.load(INDEX)
        engines.require_equal("search", {it.name: it.admin.run(SEARCH, f"{words[5]} & {words[50]}") for it in peers})
        sizes = {it.name: int(it.admin.run("SELECT pg_relation_size('words')")[0][0]) for it in peers}
        workloads: dict[str, list[tuple[str, ...]]] = {
            "a million additions": [(LOOP.format(1_000_000, "s := s + i"),)],
            "20,000 reads in a loop": [(LOOP.format(20_000, "SELECT views INTO s FROM page WHERE id = i"),)],
            "trigger, 20,000 rows": [("UPDATE page SET views = views + 1",)],
            "trigger, one row": [("UPDATE page SET views = views + 1 WHERE id = $1", str(n)) for n in range(1, 3000)],
            "search, one word": [(SEARCH, it) for it in words[200::100]],
            "search, two words": [(SEARCH, f"{words[n]} & {words[n * 10]}") for n in range(10, 300)],
            "build of the index": [("DROP INDEX words",), (INDEX,)],
        }
        engines.print_header()
        for name, statements in workloads.items():
            engines.print_results(name, engines.interleave(peers, args.rounds, len(statements), partial(timed, statements)))
        print("\nIndex size:", ", ".join(f"{name} {size / 1e6:.1f} MB" for name, size in sizes.items()))


if __name__ == "__main__":
    main()
