#!/usr/bin/env python3
"""What a large schema costs: the questions of ORMs and drivers beside PostgreSQL's, schema changes, `search_path`.

    python bench/python/catalog.py --port 5432 [--tables 400]

It needs a release wheel of ours, django, sqlalchemy, psycopg, and a PostgreSQL server on this machine (Linux) with `trust`, on which it
makes a database and drops it. The ORMs' statements are recorded and then run without them. All figures are CPU time: of this process for
Orrery, Python's rows included; of the server's process alone for PostgreSQL.
"""

import argparse
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import orrerydb
import psycopg
import sqlalchemy
from django.db.backends.postgresql.introspection import DatabaseIntrospection
from sqlalchemy.dialects import registry
from sqlalchemy.dialects.postgresql.base import PGDialect
from sqlalchemy.engine import ObjectKind, ObjectScope

# Statements with their parameters.
Questions = list[tuple[str, Any]]

# As drivers load the types when they connect: all of them, with what arrays, ranges and domains are made of.
TYPES = """
select n.nspname, t.oid, t.typname, t.typtype, t.typnotnull, e.typname, r.rngsubtype, t.typbasetype, p.proname = 'array_recv'
from pg_type t join pg_namespace n on n.oid = t.typnamespace left join pg_proc p on p.oid = t.typreceive
left join pg_class c on c.oid = t.typrelid left join pg_range r on r.rngtypid = t.oid
left join pg_type e on e.oid = t.typelem left join pg_class ec on ec.oid = e.typrelid
where coalesce(c.relkind, ec.relkind, 'c') = 'c' order by t.typtype, t.oid"""


def schema(table_count: int) -> Iterator[str]:
    for n in range(table_count):
        yield (f"create table t{n} (id serial primary key, parent integer references t{n // 2}, name varchar(80) not null unique, "
               "note text, price numeric(10, 2) check (price > 0), added timestamptz default now(), active boolean, count bigint)")
        yield f"create index on t{n} (parent, added)"


def of_django(method: str, table_count: int) -> Questions:
    """What a method asks about each table. Django writes the parameters into the text, so each is a new statement."""
    cursor, connection = MagicMock(), MagicMock()
    connection.ops.quote_name = str
    for n in range(table_count):
        getattr(DatabaseIntrospection(connection), method)(cursor, f"t{n}")
    calls = (call.args for call in cursor.execute.call_args_list)
    return [(sql % tuple(f"'{value}'" for values in rest for value in values), ()) for sql, *rest in calls]


def of_sqlalchemy(connection: sqlalchemy.Connection) -> Questions:
    """What PostgreSQL's dialect asks to reflect all tables."""
    asked: Questions = []
    sqlalchemy.event.listen(connection, "before_cursor_execute", lambda *args: asked.append((args[2], args[3])))
    options: dict[str, Any] = {"schema": None, "filter_names": None, "scope": ObjectScope.DEFAULT, "kind": ObjectKind.TABLE, "info_cache": {}}
    for what in ("columns", "pk_constraint", "foreign_keys", "indexes", "unique_constraints", "check_constraints", "table_comment"):
        list(getattr(PGDialect, f"get_multi_{what}")(connection.dialect, connection, **options))
    return asked


def measure(connection: Any, questions: Questions, clock: Callable[[], int] = time.process_time_ns) -> tuple[float, int]:
    """Milliseconds a statement, and the rows of all."""
    begin, row_count = clock(), 0
    for sql, values in questions:
        cursor = connection.execute(sql, values) if values else connection.execute(sql)
        row_count += len(cursor.fetchall()) if cursor.description else 0
    return (clock() - begin) / 1e6 / len(questions), row_count


def introspection(url: str, table_count: int) -> None:
    registry.register("orrery", "orrerydb.sqlalchemy", "OrreryDialect")
    both = [sqlalchemy.create_engine(it, isolation_level="AUTOCOMMIT").connect() for it in ("orrery://", url)]
    raw: list[Any] = [it.connection.dbapi_connection for it in both]
    ours, theirs = raw
    for sql in schema(table_count):
        ours.execute(sql)
        theirs.execute(sql)
    theirs.execute("analyze")
    figures = Path(f"/proc/{theirs.info.backend_pid}/schedstat")

    def row(name: str, our_questions: Questions, their_questions: Questions) -> None:
        our_ms, our_rows = measure(ours, our_questions)
        their_ms, their_rows = measure(theirs, their_questions, lambda: int(figures.read_text().split()[0]))
        print(f"{name:32} {our_ms:8.2f} ms, PostgreSQL {their_ms:6.2f} ms: {our_ms / their_ms:6.2f} ({our_rows} and {their_rows} rows)")

    for method in ("get_table_description", "get_sequences", "get_relations", "get_constraints"):
        questions = of_django(method, table_count)
        row(f"Django, {method}", questions, questions)
    row("SQLAlchemy, all tables", *map(of_sqlalchemy, both))
    for name, count in (("pg_type, first", 1), ("pg_type, again", 20)):
        row(name, [(TYPES, ())] * count, [(TYPES, ())] * count)
    for connection in both:
        connection.close()


def growth() -> None:
    for count in (500, 1000, 2000):
        db = orrerydb.connect(":memory:", autocommit=True)
        ms, _ = measure(db, [(f"create table t{n} (id integer primary key, a text)", ()) for n in range(count)])
        print(f"{count} CREATE TABLEs: {ms * count:.0f} ms")
    db.execute("insert into t0 select n, 'x' from generate_series(0, 999) n")
    db.execute("create schema app")
    reads: Questions = [("select a from t0 where id = ?", (n % 1000,)) for n in range(20_000)]
    for setting in ("reset search_path", "set search_path = app, public"):
        db.execute(setting)
        print(f"point read, {setting}: {min(measure(db, reads)[0] for _ in range(5)) * 1000:.2f} µs")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--port", type=int, required=True, help="PostgreSQL's, on 127.0.0.1")
    parser.add_argument("--tables", type=int, default=400)
    args = parser.parse_args()
    growth()
    name = f"orrery_bench_{os.getpid()}"
    with psycopg.connect(host="127.0.0.1", port=args.port, user="postgres", autocommit=True) as server:
        server.execute(f"create database {name} template template0 encoding 'UTF8'")
        try:
            introspection(f"postgresql+psycopg://postgres@127.0.0.1:{args.port}/{name}", args.tables)
        finally:
            server.execute(f"drop database {name} with (force)")


if __name__ == "__main__":
    main()
