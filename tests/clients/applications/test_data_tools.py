"""Programs that load, query and change rows."""

import os
import sqlite3
from contextlib import closing
from decimal import Decimal
from pathlib import Path

import psycopg
import pytest
from harness import Connection
from home import Home, url
from migration import postgres_source

# This is valid in SQLite too.
BOOKS = """
CREATE TABLE author (id integer PRIMARY KEY, name varchar(20) NOT NULL UNIQUE);
CREATE TABLE book (author integer REFERENCES author (id), price decimal(8,2) DEFAULT 1);
CREATE INDEX by_author ON book (author);
INSERT INTO author VALUES (1, 'Zoë'), (2, 'Al');
INSERT INTO book VALUES (1, 9.5), (1, 3), (2, NULL);
"""
TOTALS = "SELECT name, sum(price) FROM author JOIN book ON author = id GROUP BY name ORDER BY name"
FOREIGN_TABLES = """
CREATE EXTENSION postgres_fdw;
CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{PGHOST}', port '{PGPORT}', dbname '{PGDATABASE}', batch_size '10');
CREATE USER MAPPING FOR postgres SERVER far OPTIONS (user '{PGUSER}', password '{PGPASSWORD}');
IMPORT FOREIGN SCHEMA public FROM SERVER far INTO public OPTIONS (import_default 'true');
"""
# At its prompt, pgcli reads the catalog with these refreshers in a thread.
COMPLETE = """
import sys
from pgcli.completion_refresher import CompletionRefresher
from pgcli.pgcompleter import PGCompleter
from pgcli.pgexecute import PGExecute
from prompt_toolkit.document import Document

completer, executor = PGCompleter(), PGExecute(dsn=sys.argv[1])
for refresh in CompletionRefresher.refreshers.values():
    refresh(completer, executor)
print(completer.get_completions(Document(sys.argv[2]), None)[0].text)
"""


def test_pgloader(tmp_path: Path, connection: Connection) -> None:
    with closing(sqlite3.connect(tmp_path / "books.db")) as source:
        source.executescript(BOOKS.replace("PRIMARY KEY", "PRIMARY KEY AUTOINCREMENT"))
    # The second run replaces the tables of the first.
    for _ in range(2):
        report = Home(tmp_path).run("pgloader", f"--root-dir={tmp_path}", "books.db", url("postgresql"))
        assert "ERROR" not in report, report
        assert connection.execute(TOTALS).fetchall() == [("Al", None), ("Zoë", Decimal("12.5"))]
    assert connection.execute("INSERT INTO author (name) VALUES ('Bo') RETURNING id").fetchall() == [(3,)]
    with pytest.raises(psycopg.errors.ForeignKeyViolation):
        connection.execute("INSERT INTO book VALUES (9)")


@pytest.mark.parametrize("version", [15, 18])
def test_postgres_fdw(connection: Connection, version: int) -> None:
    connection.execute(BOOKS)
    with postgres_source(version) as postgres, postgres.connect("postgres") as near:
        near.execute(FOREIGN_TABLES.format_map(os.environ))
        near.execute("ANALYZE author, book")
        near.execute("ALTER SERVER far OPTIONS (use_remote_estimate 'true')")
        assert near.execute(TOTALS).fetchall() == [("Al", None), ("Zoë", Decimal("12.5"))]
        near.execute("INSERT INTO book (author) VALUES (2), (2)")
        # A join with a local table makes it address the remote rows by ctid.
        near.execute("CREATE TABLE chosen AS SELECT 1 AS id")
        near.execute("UPDATE author SET name = name || '!' FROM chosen WHERE chosen.id = author.id")
        assert near.execute("DELETE FROM book USING chosen WHERE author = id AND price < 5 RETURNING price").fetchall() == [(3,)]
        with near.transaction(force_rollback=True):
            near.execute("DELETE FROM book")
    assert connection.execute(TOTALS).fetchall() == [("Al", 2), ("Zoë!", Decimal("9.5"))]


def test_pgcli(tmp_path: Path, connection: Connection) -> None:
    connection.execute(BOOKS + "CREATE FUNCTION twice(n int) RETURNS int LANGUAGE sql AS 'SELECT 2 * n'")
    home = Home(tmp_path)
    home.write("config", "[main]\nkeyring = False\n")
    expected = {
        TOTALS: "12.50",
        r"\d+ author": "character varying(20)",
        r"\d book": "btree (author)",
        r"\di+": "| author_pkey",
        r"\df+": "n integer",
        r"\sf twice": "FUNCTION public.twice",
        r"\du": "rolsuper",
        r"\l": os.environ["PGDATABASE"],
    }
    printed = home.run("pgcli", "--pgclirc=config", *[f"--command={command}" for command in expected])
    for command, part in expected.items():
        assert part in printed, f"{command}\n{printed}"
    assert home.run("python", "-", url("postgresql"), "SELECT * FROM book JOIN ", given=COMPLETE) == "author ON author.id = book.author\n"
