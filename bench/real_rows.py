#!/usr/bin/env python3
"""Documents, long values, random keys and tables larger than memory, beside PostgreSQL. Above 1, Orrery costs more.

    python3 bench/real_rows.py target/dist/orrery [--only large values] [--scale 0.1]

A figure is the CPU time of the whole server, with its background work. Both run queries on one thread, and their answers are compared.
"""

import argparse
from pathlib import Path
from random import Random

from meter import Comparison, Cost, Engine, Settle, compared, transactions


def random_keys(count: int, highest: int, seed: int = 0) -> list[tuple[int]]:
    draw = Random(seed)
    return [(draw.randint(1, highest),) for _ in range(count)]


def spans(after: int, count: int) -> list[tuple[int, int]]:
    return [(first + 1, first + 500) for first in range(after, after + count, 500)]


def show_writes(costs: list[Cost], row_bytes: float) -> None:
    Comparison.figure("  bytes written for a byte of rows", [cost.written_bytes / row_bytes for cost in costs], "")


def show_stall(costs: list[Cost]) -> None:
    Comparison.figure("  longest stall", [1000 * cost.stall_seconds for cost in costs], "CPU ms")


def large(both: Comparison, scale: float) -> None:
    count = round(2_000_000 * scale)
    peer = both.engines[-1]
    file = peer.server.home / "rows.csv"
    peer.run(f"""COPY (SELECT i, 1 + abs(hashint4(i)::bigint) % {count // 20}, i % 1000, timestamp '2026-01-01' + i * interval '1 s',
        md5(i::text) || '@example.org', repeat(md5((-i)::text), 4) FROM generate_series(1, {count}) i) TO '{file}' (FORMAT csv)""")
    both.set_up("CREATE TABLE a (id bigint PRIMARY KEY, owner int, amount int, at timestamp, name text, note text)")
    show_writes(both.row("load", f"COPY a FROM '{file}' (FORMAT csv)", "ANALYZE a", Settle("a")), file.stat().st_size)
    read = "SELECT amount, name FROM a WHERE id = %s"
    update = "UPDATE a SET amount = amount + 1 WHERE id = %s"
    both.row("5,000 reads by key", *transactions(read, random_keys(5000, count), 500))
    both.row("scan of one narrow column", "SELECT sum(amount) FROM a")
    both.row("create an index", "CREATE INDEX ON a (owner)", Settle())
    both.row("200 reads by that index", *transactions("SELECT id, name FROM a WHERE owner = %s", random_keys(200, count // 20), 100))
    for seed, changed in enumerate([2000, count // 40, count // 40], 1):
        show_stall(both.row(f"{changed:,} updates by key", *transactions(update, random_keys(changed, count, seed), 100), Settle()))
    both.row("5,000 reads by key, afterwards", *transactions(read, random_keys(5000, count, 4), 500))
    both.query("sum, afterwards", "SELECT count(*), sum(amount) FROM a")


def inserts(both: Comparison, scale: float) -> None:
    count = round(200 * scale) * 500
    both.set_up(
        "CREATE TABLE log (id bigint PRIMARY KEY, body text)",
        "CREATE TABLE e (id uuid PRIMARY KEY, account int, token text UNIQUE, at bigint, body text)",
        "CREATE INDEX ON e (account, at)",
    )
    series = "FROM generate_series(%s::bigint, %s::bigint) i"
    append = f"INSERT INTO log SELECT i, repeat(md5(i::text), 6) {series}"
    show_writes(both.row("appends", *transactions(append, spans(0, 4 * count), 1), Settle()), 800 * count)
    insert = f"INSERT INTO e SELECT md5(i::text)::uuid, i * 7919 %% 100000, md5((-i)::text), i, repeat('event ', 23) {series}"
    for after in range(0, 4 * count, count):
        costs = both.row(f"random keys, up to {after + count:,} rows", *transactions(insert, spans(after, count), 1), Settle())
        show_writes(costs, 200 * count)
        show_stall(costs)


QUEUE = """
CREATE TABLE jobs (id bigserial PRIMARY KEY, state text DEFAULT 'ready', priority int,
    run_at timestamptz DEFAULT clock_timestamp(), args text DEFAULT repeat('x', 200));
CREATE INDEX ON jobs (priority, run_at) WHERE state = 'ready';
INSERT INTO jobs (priority) SELECT i % 3 FROM generate_series(1, 5000) i;
CREATE FUNCTION work(urgency int) RETURNS void LANGUAGE plpgsql AS $$ DECLARE job bigint; BEGIN
    INSERT INTO jobs (priority) VALUES (urgency % 3);
    UPDATE jobs SET state = 'running'
    WHERE id = (SELECT id FROM jobs WHERE state = 'ready' ORDER BY priority, run_at LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id INTO job;
    DELETE FROM jobs WHERE id = job;
END $$"""


def ageing(both: Comparison, scale: float) -> None:
    count = round(50_000 * scale)
    both.set_up(
        QUEUE,
        "CREATE TABLE hot (id int PRIMARY KEY, n bigint, at bigint); CREATE INDEX ON hot (at)",
        "INSERT INTO hot SELECT i, 0, i FROM generate_series(1, 2000) i",
        "CREATE TABLE s (id int PRIMARY KEY, n int, body text)",
        f"INSERT INTO s SELECT i, 0, repeat(md5(i::text), 6) FROM generate_series(1, {count}) i",
        "ANALYZE",
        Settle("s"),
    )
    for part in 1, 2, 3:
        both.row(f"queue, part {part}", *transactions("SELECT work(%s)", random_keys(round(4000 * scale), 99), 10))
    both.row("hot row", *transactions("UPDATE hot SET n = n + 1, at = at + 1 WHERE id = %s", [(1,)] * round(3000 * scale), 1))
    readers = {engine: engine.connect() for engine in both.engines}
    both.set_up(lambda engine: readers[engine].execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM s"))
    sweeps = transactions("UPDATE s SET n = n + 1 WHERE id BETWEEN %s AND %s", 4 * spans(0, count), 1)
    for part in 1, 2, 3:
        both.row(f"updates beside an old snapshot, part {part}", *sweeps)
    both.query("scan in the old snapshot", lambda engine: readers[engine].execute("SELECT sum(n) FROM s").fetchall())


def wide(both: Comparison, scale: float) -> None:
    count = round(1500 * scale)
    series = f"FROM generate_series(1, {count}) i"
    document = "(SELECT jsonb_object_agg('field' || k, md5(k::text)) FROM generate_series(1, 2000) k)"
    both.set_up("CREATE TABLE d (id int PRIMARY KEY, owner int, views int, title text, body jsonb)")
    both.row("load values of 100 KB", f"INSERT INTO d SELECT i, i % 50, 0, 'title ' || i, {document} {series}", "ANALYZE d", Settle("d"))
    both.query("count by a small column", "SELECT count(*) FROM d WHERE owner = 7")
    both.query("count the documents that are not NULL", "SELECT count(body) FROM d")
    both.query("whole rows, the first three of a sort", "SELECT * FROM d ORDER BY views, owner DESC, id LIMIT 3")
    keys = random_keys(1000, count)
    both.row("1,000 reads of a small column", *transactions("SELECT title FROM d WHERE id = %s", keys, 100))
    both.row("1,000 updates of a small column", *transactions("UPDATE d SET views = views + 1 WHERE id = %s", keys, 10), Settle("d"))
    both.query("the last field of each document", "SELECT max(body ->> 'field2000') FROM d")
    both.row("index on a small column", "CREATE INDEX ON d (owner)", Settle())
    item = """format('<li class="entry"><a href="/items/%s">Item %1$s</a></li>', k)"""
    page = f"(SELECT string_agg({item}, ' ') FROM generate_series(1, 300) k)"
    both.row("load repetitive texts", f"CREATE TABLE pages AS SELECT i, i || {page} AS body {series}", Settle())


def documents(both: Comparison, count: int) -> None:
    both.set_up("CREATE TABLE docs (id int PRIMARY KEY, j jsonb)")
    fields = ", ".join(f"'field{number}', 'value ' || i + {number}" for number in range(30))
    document = f"""jsonb_build_object('kind', 'k' || i % 10, 'price', i % 500, 'lines', jsonb_build_array(i, 2, 3),
        'user', jsonb_build_object('id', i % 999, 'city', 'c' || i % 40), {fields})"""
    both.row("jsonb: build documents of 1 KB", f"INSERT INTO docs SELECT i, {document} FROM generate_series(1, {count}) i")
    both.set_up("ANALYZE", Settle("docs"))
    both.query("jsonb: filter by a field", "SELECT count(*) FROM docs WHERE j ->> 'kind' = 'k3'")
    for name, numbers in ("first", range(10)), ("last", range(20, 30)):
        maxima = ", ".join(f"max(j ->> 'field{number}')" for number in numbers)
        both.query(f"jsonb: the {name} ten fields", f"SELECT {maxima} FROM docs")
    both.query("jsonb: the last field", "SELECT max(j ->> 'field29') FROM docs")
    both.query("jsonb: whole documents to the client", lambda engine: engine.connection.execute("SELECT j FROM docs").rowcount)
    both.query("jsonb: containment", """SELECT count(*) FROM docs WHERE j @> '{"user": {"city": "c3"}}'""")
    both.query("jsonb: a missing key", "SELECT count(*) FROM docs WHERE j ? 'nothing_there'")
    both.query("jsonb: a path with a filter", "SELECT count(*) FROM docs WHERE j @? '$.user ? (@.id > 500)'")
    both.query("jsonb: equality", """SELECT count(*) FROM docs WHERE j = '{"kind": "k3"}'""")
    both.query("jsonb: the five least documents", "SELECT id FROM docs ORDER BY j LIMIT 5")
    both.query("jsonb: members as rows", "SELECT count(*) FROM docs, jsonb_each_text(j)")
    both.query("jsonb: fields as a record", "SELECT sum(price) FROM docs, jsonb_to_record(j) r (price int, kind text)")
    both.query("jsonb: concatenate", """SELECT count(j || '{"seen": true}') FROM docs""")
    both.query("jsonb: set a field", "SELECT count(jsonb_set(j, '{user,id}', '5')) FROM docs")
    both.row("jsonb: build a GIN index", "CREATE INDEX ON docs USING gin (j jsonb_path_ops)")
    both.query("jsonb: search by GIN", """SELECT count(*) FROM docs WHERE j @> '{"kind": "k3", "user": {"city": "c3"}}'""")


def collections(both: Comparison, count: int) -> None:
    both.set_up(
        "CREATE TABLE things (id int PRIMARY KEY, tags int[], during tstzrange, address inet)",
        f"""INSERT INTO things SELECT i, ARRAY[i % 7, i % 101, i % 1009, i], tstzrange(to_timestamp(i * 600), to_timestamp(i * 600 + 3000)),
            format('10.%s.%s.1', i % 200, i % 251)::inet FROM generate_series(1, {count}) i""",
        "ANALYZE",
        Settle("things"),
    )
    both.query("arrays: overlap", "SELECT count(*) FROM things WHERE tags && ARRAY[5, 77]")
    both.query("arrays: ANY", "SELECT count(*) FROM things WHERE 5 = ANY (tags)")
    both.query("arrays: elements as rows", "SELECT sum(tag) FROM things, unnest(tags) tag")
    gathered = f"(SELECT array_agg(id ORDER BY id) a FROM things WHERE id <= {count // 10}) q"
    both.query("arrays: subscripts of a long one", f"SELECT sum(a[i]) FROM {gathered}, generate_series(1, {count // 10}) i")
    both.query("ranges: overlap", "SELECT count(*) FROM things WHERE during && tstzrange(to_timestamp(60000), to_timestamp(90000))")
    both.query("ranges: intersection", "SELECT count(during * tstzrange(to_timestamp(60000), NULL)) FROM things")
    both.query("inet: comparison", "SELECT count(*) FROM things WHERE address > '10.100.0.0'")
    both.query("inet: within a network", "SELECT count(*) FROM things WHERE address << '10.7.0.0/16'")


def texts(both: Comparison, count: int) -> None:
    draw = Random(1)
    words = ["".join(draw.choices("bcdfgklmnprtvaiou", k=draw.randint(4, 9))) for _ in range(20_000)]
    articles = [(number, " ".join(words[int(len(words) ** draw.random()) - 1] for _ in range(150))) for number in range(count)]

    def load(engine: Engine) -> None:
        with engine.connection.cursor().copy("COPY articles (id, body) FROM STDIN") as copy:
            for article in articles:
                copy.write_row(article)

    vector = "words tsvector GENERATED ALWAYS AS (to_tsvector('english', body)) STORED"
    both.set_up(f"CREATE TABLE articles (id int PRIMARY KEY, body text, {vector})")
    both.row("text search: load articles", load)
    both.set_up("ANALYZE", Settle("articles"))
    counted = "SELECT count(*) FROM articles WHERE"
    both.query("patterns: a regular expression", rf"{counted} body ~ 'ka[a-z]+ (ba|to)\w+'")
    both.query("patterns: replace all", r"SELECT sum(length(regexp_replace(body, '\s+', '_', 'g'))) FROM articles WHERE id % 10 = 0")
    both.query("patterns: ILIKE", f"{counted} body ILIKE '%KABA%'")
    both.query("text search: without an index", f"{counted} words @@ to_tsquery('english', '{words[300]}')")
    both.row("text search: build a GIN index", "CREATE INDEX ON articles USING gin (words)")
    matches = f"articles, to_tsquery('english', '{words[50]}') q WHERE words @@ q"
    both.query("text search: the best ten", f"SELECT id FROM {matches} ORDER BY ts_rank(words, q) DESC, id LIMIT 10")
    both.query("text search: a phrase", f"{counted} words @@ phraseto_tsquery('english', '{words[10]} {words[20]}')")
    additions = transactions("INSERT INTO articles (id, body) VALUES (-1 - %s, %s)", articles[:300], 1)
    both.row("text search: 300 new articles", *additions, Settle("articles"))


def values(both: Comparison, scale: float) -> None:
    documents(both, round(20_000 * scale))
    collections(both, round(50_000 * scale))
    texts(both, round(10_000 * scale))


MEMORY_MB = {large: 64, inserts: 32, ageing: 256, wide: 256, values: 1365}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("--only", nargs="+", choices=[group.__name__ for group in MEMORY_MB])
    parser.add_argument("--scale", type=float, default=1, help="multiplies the numbers of rows")
    parser.add_argument("--memory-mb", type=int, help="in place of each group's own")
    parser.add_argument("--folder", default="/var/tmp", help="the databases are in a temporary folder under this one")
    args = parser.parse_args()
    for group, memory_mb in MEMORY_MB.items():
        if not args.only or group.__name__ in args.only:
            with compared(group.__name__, args.orrery.resolve(), args.memory_mb or memory_mb, args.folder) as both:
                group(both, args.scale)


if __name__ == "__main__":
    main()
