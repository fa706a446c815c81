"""`orrery migrate` from a real PostgreSQL, into a file and into a server."""

import os
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
from harness import HOST, Connection, Server, run
from migration import LEFTOVERS, Source, migrate, postgres_source, running

SCHEMA = """
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TABLE people (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text UNIQUE, body text,
    size int GENERATED ALWAYS AS (length(name)) STORED);
ALTER TABLE people ALTER body SET STORAGE EXTERNAL, OWNER TO mover;
CREATE TABLE pets (id serial PRIMARY KEY, owner int REFERENCES people ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE log (id serial PRIMARY KEY, what text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
-- a comment; within a body
INSERT INTO public.log (what) VALUES (TG_OP); RETURN NULL; END $$;
CREATE TRIGGER noted AFTER INSERT OR DELETE ON pets FOR EACH ROW EXECUTE FUNCTION note();
ALTER TABLE pets ENABLE ALWAYS TRIGGER noted;
CREATE TABLE "Odd ""'; name" (n numeric, "j;" json, b bytea, m mood, p pair, d positive, a text[], t timestamptz, i interval, f float8,
    c char(3), bits bit(3), k jsonb, r int4range, ip inet, yes boolean);
ALTER TABLE "Odd ""'; name" REPLICA IDENTITY FULL;
CREATE TABLE events (id int PRIMARY KEY, pet int REFERENCES pets) PARTITION BY RANGE (id);
CREATE TABLE early PARTITION OF events FOR VALUES FROM (0) TO (10);
CREATE TABLE late PARTITION OF events DEFAULT;
CREATE INDEX ON events (pet);
CREATE TABLE coded (code text NOT NULL UNIQUE, n int);
ALTER TABLE coded REPLICA IDENTITY USING INDEX coded_code_key;
CREATE TABLE keyless (n int);
CREATE UNLOGGED TABLE unlogged (n int PRIMARY KEY);
CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM people;
INSERT INTO people (name, body) SELECT 'p' || n, repeat('long', 2000) FROM generate_series(1, 4) n;
INSERT INTO pets (owner) VALUES (1); INSERT INTO events VALUES (3, 1); INSERT INTO keyless VALUES (1), (2);
INSERT INTO coded VALUES ('a', 1)"""
CHANGES = [
    "TRUNCATE pets CASCADE; INSERT INTO pets (owner) VALUES (1), (2), (3)",
    "UPDATE people SET name = E'tab\\t''é\\\\' WHERE id = 1; UPDATE people SET id = DEFAULT WHERE id = 2; DELETE FROM people WHERE id = 3",
    """INSERT INTO "Odd ""'; name" SELECT n, '{"a":  1}', '\\x00ff', 'glad', (1, 'x y')::pair, 7, '{a,NULL,"b c"}', now(), '1 mon -2 s',
        0.1, 'a', '101', '"text"', '[1,5)', '10.0.0.1', true FROM unnest('{1.0,1.00,1.00,2}'::numeric[]) n;
    INSERT INTO "Odd ""'; name" DEFAULT VALUES""",
    """UPDATE "Odd ""'; name" SET m = 'sad' WHERE ctid = '(0,2)' OR n IS NULL; DELETE FROM "Odd ""'; name" WHERE n = 2""",
    "INSERT INTO events VALUES (1, 3), (2, 3); UPDATE events SET id = 20 WHERE id = 2; UPDATE coded SET code = 'b'",
    "INSERT INTO keyless VALUES (3); DELETE FROM keyless WHERE n = 1; INSERT INTO unlogged VALUES (1); REFRESH MATERIALIZED VIEW totals",
]
RELATIONS = ["people", "pets", "log", '"Odd ""\'; name"', "early", "late", "coded", "keyless", "unlogged", "totals"]
SIMPLE = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)"


@pytest.fixture(scope="module")
def source() -> Iterator[Source]:
    with postgres_source() as started:
        with started.connect("postgres") as admin:
            admin.execute("CREATE ROLE mover LOGIN PASSWORD 'se@cret'")
            admin.execute("SET password_encryption = md5; CREATE ROLE old_mover SUPERUSER LOGIN PASSWORD 'se@cret'")
        yield started


@pytest.fixture
def theirs(source: Source, database: str) -> Iterator[Connection]:
    with source.connect("postgres") as admin:
        admin.execute(f"CREATE DATABASE {database}")
    with source.connect(database) as opened:
        yield opened


@pytest.fixture
def sides(source: Source, server: Server, database: str) -> tuple[str, str]:
    return source.url(database), f"postgresql://{server.user}@{HOST}:{server.port}/{database}?sslmode=require"


@pytest.mark.parametrize("is_file", [True, False])
def test_every_kind_of_change_arrives_once(theirs: Connection, sides: tuple[str, str], tmp_path: Path, is_file: bool) -> None:
    url, target = sides[0], str(tmp_path / "db") if is_file else sides[1]
    theirs.execute(SCHEMA)
    with running(url, target, up_to="copied"):
        pass
    theirs.execute("INSERT INTO pets (owner) VALUES (4); INSERT INTO people (name) VALUES ('between two snapshots')")
    with running(url, target):
        for change in CHANGES:
            theirs.execute(change)
    assert "verified public.people: 4 rows" in migrate(url, target, "--switch")
    assert theirs.execute(LEFTOVERS).fetchall() == []

    # Sequences, triggers and foreign keys work again.
    script = "SET timezone = 'UTC'; INSERT INTO people (name) VALUES ('new'); DELETE FROM people WHERE name = 'p2';"
    script += "".join(f"COPY (SELECT * FROM {it}) TO STDOUT;" for it in RELATIONS)
    script += "SELECT attidentity, relowner::regrole FROM pg_attribute JOIN pg_class c ON c.oid = attrelid WHERE attidentity <> '';"
    script += "SELECT indexname FROM pg_indexes WHERE schemaname IN ('public', 'orrery_migrate');"
    ours = run(*([os.environ["ORRERY"]] if is_file else ["psql", "-X"]), target, "-qAt", given=script)
    assert sorted(ours.splitlines()) == sorted(run("psql", url, "-XqAt", "-vON_ERROR_STOP=1", given=script).splitlines())
    if not is_file:
        psycopg.connect(user="mover", password="se@cret").close()


def test_losses_are_listed_before_anything_is_made(theirs: Connection, sides: tuple[str, str], tmp_path: Path) -> None:
    url, target = sides[0], str(tmp_path / "db")
    theirs.execute(f"{SIMPLE}; CREATE TABLE shapes (id serial, p polygon); CREATE TABLE keyless (n int); SELECT lo_create(0)")
    said = migrate(url, target, status=1)
    assert all(it in said for it in ("large objects (1)", "the rows of table public.shapes", "keyless has no replica identity")), said
    assert "--pg-dump" in migrate(url, target, "--pg-dump", str(tmp_path / "missing"), status=1)
    assert "2 tables can be" in migrate(url, target, "--check", "--skip-unsupported")
    assert not Path(target).exists() and theirs.execute(LEFTOVERS).fetchall() == []
    assert "verified public.t" in migrate(url, target, "--skip-unsupported", "--switch")
    assert "the target is not empty" in migrate(url, target, "--skip-unsupported", status=1)


def test_passwords_and_tls(source: Source, server: Server, theirs: Connection, database: str, tmp_path: Path) -> None:
    def check(login: str, options: str, status: int, host: str = HOST) -> str:
        said = migrate(f"{source.url(database, login)}?{options}".replace(HOST, host), str(tmp_path / "db"), "--check", status=status)
        assert "cret" not in said
        return said

    theirs.execute(SIMPLE)
    verified = f"sslmode=verify-full&sslrootcert={source.certificate}"
    check("old_mover:se%40cret", verified, 0)
    said = check("mover:se%40cret", "", 1)
    assert "must own table public.t" in said and "cannot open a replication connection" in said
    assert "28P01" in check("mover:wrong-secret", "", 1)
    assert "malformed" in check("mover:se/cret", "", 1)
    assert "no encryption" in check("mover:se%40cret", "sslmode=disable", 1)
    assert "invalid peer certificate" in check("postgres", verified, 1, host="localhost")
    assert "invalid peer certificate" in check("postgres", f"sslmode=verify-ca&sslrootcert={server.certificate}", 1)


@pytest.mark.parametrize("change", ["ADD more int; UPDATE t SET n = 2", "DROP CONSTRAINT small; UPDATE t SET n = 9"])
def test_a_schema_change_stops_it(theirs: Connection, sides: tuple[str, str], change: str) -> None:
    theirs.execute(f"{SIMPLE}; ALTER TABLE t ADD CONSTRAINT small CHECK (n < 5)")
    with running(*sides) as process:
        theirs.execute(f"ALTER TABLE t {change}")
        assert "the source's schema has changed" in process.communicate()[0]
    migrate(*sides, "--abort")
    assert theirs.execute(LEFTOVERS).fetchall() == []


def test_the_switch_refuses_writers_and_differences(theirs: Connection, connection: Connection, sides: tuple[str, str]) -> None:
    theirs.execute(SIMPLE)
    with running(*sides) as first, theirs.transaction():
        theirs.execute("INSERT INTO t VALUES (2, 2)")
        assert "still being written" in migrate(*sides, "--switch", status=1)
        assert "another run" in first.communicate()[0]
    connection.execute("UPDATE t SET n = 7 WHERE id = 1")
    assert "public.t: the source has 2 rows" in migrate(*sides, "--switch", status=1)
    connection.execute("UPDATE t SET n = 1 WHERE id = 1")
    migrate(*sides, "--switch")
