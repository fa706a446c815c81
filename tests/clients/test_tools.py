"""PostgreSQL's own programs."""

import os

import pytest
from harness import Connection, run

SCHEMA = """
CREATE SCHEMA archive;
CREATE TYPE mood AS ENUM ('sad', 'fine');
CREATE DOMAIN amount AS numeric(8,2);
CREATE TABLE author (id serial PRIMARY KEY, name varchar(20) NOT NULL UNIQUE, mood mood);
CREATE TABLE book (id bigint GENERATED ALWAYS AS IDENTITY, author int REFERENCES author, price amount, pages int CHECK (pages > 0));
CREATE INDEX by_author ON book (author);
CREATE VIEW names AS SELECT name FROM author;
CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM book;
CREATE FUNCTION twice(n int) RETURNS int LANGUAGE sql AS 'SELECT 2 * n';
COMMENT ON TABLE author IS 'who writes';
INSERT INTO author (name, mood) VALUES ('Zoë', 'fine');
INSERT INTO book (author, price, pages) VALUES (1, 9.5, 100);
"""
# By name and kind, most of these would come before what they need.
HARD_TO_DUMP = """
CREATE TYPE entry AS (moods mood[]);
CREATE DOMAIN two AS int DEFAULT 1 + 1;
CREATE SEQUENCE ticket START 7;
CREATE TABLE archive.log (n int DEFAULT nextval('ticket') CHECK (n < 0) NO INHERIT, entry entry);
CREATE TABLE archive.late () INHERITS (archive.log);
CREATE TABLE parted (n int PRIMARY KEY, s text) PARTITION BY RANGE (n);
CREATE TABLE part PARTITION OF parted FOR VALUES FROM (0) TO (9);
CREATE INDEX ON parted (s);
CREATE INDEX ON parted USING brin (n);
CREATE INDEX ON part USING brin (n);
CREATE INDEX by_range ON book USING gist (int4range(author, pages)) WHERE pages > 1;
CREATE INDEX by_pages ON book USING brin (pages) WITH (pages_per_range = 4);
COMMENT ON INDEX by_pages IS 'has no entries';
CREATE VIEW called (what) AS SELECT name FROM names;
CREATE VIEW thick AS SELECT pages FROM book WHERE pages > 500 WITH LOCAL CHECK OPTION;
CREATE MATERIALIZED VIEW unfilled AS SELECT 1 AS n WITH NO DATA;
CREATE FUNCTION after(n int) RETURNS int RETURN n + 1;
CREATE FUNCTION authors() RETURNS SETOF author LANGUAGE sql AS 'SELECT * FROM author';
INSERT INTO archive.late (entry) VALUES ('({sad})');
INSERT INTO parted VALUES (1, 'a');
"""


@pytest.fixture(params=[15, 18])
def each_version(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Runs the programs of a version in sessions that report it."""
    if request.param == 18:
        # Only Orrery has the setting, and this fixture skips a run on PostgreSQL.
        request.getfixturevalue("server")
        monkeypatch.setenv("PATH", os.environ["POSTGRES_18_BIN"], prepend=os.pathsep)
        monkeypatch.setenv("PGOPTIONS", "-c orrery.postgres_version=18")


def psql(script: str) -> str:
    return run("psql", "--no-psqlrc", "--quiet", "--no-align", "--set=ON_ERROR_STOP=1", given=script)


@pytest.mark.usefixtures("each_version")
def test_psql_describes(database: str) -> None:
    psql(SCHEMA)
    for command, expected in [
        (r"\d", "public|author_id_seq|sequence|"),
        (r"\d author", "name|character varying(20)||not null|"),
        (r"\d author", 'TABLE "book" CONSTRAINT "book_author_fkey" FOREIGN KEY (author) REFERENCES author(id)'),
        (r"\d+ book", '"book_pages_check" CHECK (pages > 0)'),
        (r"\d by_author", 'btree, for table "public.book"'),
        (r"\d author_id_seq", "Owned by: public.author.id"),
        (r"\d+ names", "FROM author"),
        (r"\dt+", "|who writes"),
        (r"\di", "public|by_author|index|"),
        (r"\dv", "public|names|view|"),
        (r"\dm", "public|counted|materialized view|"),
        (r"\ds", "public|book_id_seq|sequence|"),
        (r"\df", "public|twice|integer|n integer|func"),
        (r"\sf twice", "SELECT 2 * n"),
        (r"\dT+", "|sad\nfine|"),
        (r"\dD", "public|amount|numeric(8,2)|"),
        (r"\dn+", "archive|"),
        (r"\dp", "public|book|table|"),
        (r"\du", "Superuser"),
        (r"\l", f"{database}|"),
        (r"\l", "\npostgres|"),
        (r"SELECT name, mood FROM author \gdesc", "name|character varying(20)\nmood|mood"),
    ]:
        assert expected in psql(command), command


def test_psql_copies_and_fetches_in_parts() -> None:
    psql("CREATE TABLE t (n int, s text);\nCOPY t FROM STDIN;\n1\ta,b\n2\t\\N\n\\.\n")
    assert psql(r"\copy t TO STDOUT CSV") == '1,"a,b"\n2,\n'
    assert psql("\\set FETCH_COUNT 1\nSELECT n FROM t ORDER BY n;") == "n\n1\n2\n(2 rows)\n"


@pytest.mark.usefixtures("each_version")
def test_pg_dump_restores_what_it_wrote(database: str) -> None:
    psql(SCHEMA + HARD_TO_DUMP)
    state = r"""TABLE called; TABLE book; TABLE archive.log; TABLE parted; SELECT last_value FROM ticket; SELECT after(id) FROM authors();
        SELECT table_name, check_option FROM information_schema.views WHERE table_schema = 'public' ORDER BY 1;
        SELECT indexdef, obj_description(indexname::regclass) FROM pg_indexes WHERE schemaname = 'public' ORDER BY 1;
        SELECT matviewname, ispopulated FROM pg_matviews ORDER BY 1;
        \d author \d book \d archive.late \d part \dD"""
    before, dump = psql(state), run("pg_dump")
    copy = f"{database}_copy"
    psql(f"CREATE DATABASE {copy};\n\\connect {copy}\n{dump}")
    assert psql(f"\\connect {copy}\n{state}") == before
    psql(f"DROP DATABASE {copy} WITH (FORCE)")


@pytest.mark.parametrize(("mode", "steps"), [("simple", "dtgvp"), ("extended", "dtGvp"), ("prepared", "dtgvpf")])
def test_pgbench(connection: Connection, mode: str, steps: str) -> None:
    run("pgbench", "--initialize", f"--init-steps={steps}")
    for script in ["select-only", "tpcb-like"]:
        assert "processed: 200/200" in run("pgbench", f"--builtin={script}", f"--protocol={mode}", "--client=4", "--transactions=50")
    assert connection.execute("SELECT count(*) FROM pgbench_history").fetchall() == [(200,)]
    for table, count in [("accounts", 100_000), ("tellers", 10), ("branches", 1)]:
        key, balance = f"{table[0]}id", f"{table[0]}balance"
        balanced = f"""SELECT count(*) FROM pgbench_{table}
            LEFT JOIN (SELECT {key}, sum(delta) FROM pgbench_history GROUP BY 1) AS h USING ({key}) WHERE {balance} = coalesce(sum, 0)"""
        assert connection.execute(balanced).fetchall() == [(count,)]
