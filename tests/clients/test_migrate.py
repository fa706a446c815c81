"""`orrery migrate` from a real PostgreSQL 15 and 18, into a file and into a server."""

import os
import socket
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from pathlib import Path

import psycopg
import pytest
from harness import HOST, Connection, Server, repeating, run
from migration import LEFTOVERS, Source, migrate, postgres_source, running
from nodes import until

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
only_on_18 = pytest.mark.parametrize("source", [18], indirect=True)
on_both_in_ci = pytest.mark.parametrize("source", [18, 15], indirect=True)


@pytest.fixture(scope="module", params=[18, pytest.param(15, marks=pytest.mark.slow)])
def source(request: pytest.FixtureRequest) -> Iterator[Source]:
    with postgres_source(request.param) as started, pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(started.programs), prepend=os.pathsep)
        with started.connect("postgres") as admin:
            admin.execute("CREATE ROLE mover LOGIN PASSWORD 'se@cret'")
            admin.execute("CREATE ROLE tenant LOGIN REPLICATION PASSWORD 'made-up'")
            admin.execute("SET password_encryption = md5; CREATE ROLE old_mover SUPERUSER LOGIN PASSWORD 'se@cret'")
        yield started


@pytest.fixture
def theirs(source: Source, database: str) -> Iterator[Connection]:
    with source.connect("postgres") as admin:
        admin.execute(f"CREATE DATABASE {database}")
    with source.connect(database) as opened:
        yield opened
    with source.connect("postgres") as admin:
        until(lambda: not admin.execute("SELECT 1 FROM pg_replication_slots WHERE active").fetchall())
        admin.execute(f"DROP DATABASE {database} WITH (FORCE)")


@pytest.fixture
def sides(source: Source, server: Server, database: str) -> tuple[str, str]:
    return source.url(database), f"postgresql://{server.user}@{HOST}:{server.port}/{database}?sslmode=require"


@pytest.mark.slow
@on_both_in_ci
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


@pytest.mark.slow
def test_losses_are_listed_before_anything_is_made(theirs: Connection, sides: tuple[str, str], tmp_path: Path) -> None:
    url, target = sides[0], str(tmp_path / "db")
    theirs.execute(f"{SIMPLE}; CREATE TABLE shapes (id serial, p gtsvector); CREATE TABLE keyless (n int); SELECT lo_create(7)")
    theirs.execute("GRANT SELECT ON LARGE OBJECT 7 TO PUBLIC")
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


@pytest.mark.slow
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


def query_file(path: Path, script: str) -> list[str]:
    return run(os.environ["ORRERY"], path, "-qAt", given=script).splitlines()


@pytest.mark.slow
@only_on_18
@pytest.mark.parametrize("kind", ["STORED", "VIRTUAL"])
def test_a_generated_column_stops_no_write(theirs: Connection, connection: Connection, sides: tuple[str, str], kind: str) -> None:
    theirs.execute(f"CREATE TABLE t (twice int GENERATED ALWAYS AS (n * 2) {kind}, n int)")
    theirs.execute("ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t (n) VALUES (1), (2)")
    migrate(*sides, "--rehearse")
    theirs.execute("INSERT INTO t (n) VALUES (3); DELETE FROM t WHERE n = 1; UPDATE t SET n = n + 10")
    migrate(*sides, "--switch")
    assert sorted(connection.execute("TABLE t")) == [(24, 12), (26, 13)]


def test_a_publication_that_would_stop_writes_is_rolled_back(theirs: Connection, sides: tuple[str, str]) -> None:
    # The event trigger stands for a rule of the source that the migration does not know.
    theirs.execute(f"""{SIMPLE}; CREATE FUNCTION spoil() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
        IF EXISTS (TABLE pg_publication_rel) THEN ALTER TABLE public.t REPLICA IDENTITY NOTHING; END IF; END $$;
        CREATE EVENT TRIGGER spoil ON ddl_command_end WHEN TAG IN ('ALTER PUBLICATION') EXECUTE FUNCTION spoil()""")
    assert "its writes would fail" in migrate(*sides, "--skip-unsupported", status=1)
    theirs.execute("UPDATE t SET n = 2")


@pytest.mark.slow
def test_a_table_that_loses_its_key_is_withdrawn(theirs: Connection, connection: Connection, sides: tuple[str, str]) -> None:
    theirs.execute(SIMPLE)
    migrate(*sides, "--rehearse")
    theirs.execute("ALTER TABLE t DROP CONSTRAINT t_pkey")
    assert "no longer published" in migrate(*sides, status=1)
    theirs.execute("UPDATE t SET n = 2; ALTER TABLE t ADD PRIMARY KEY (id)")
    migrate(*sides, "--switch")
    assert connection.execute("TABLE t").fetchall() == [(1, 2)]


@pytest.mark.slow
@on_both_in_ci
def test_a_role_without_superuser_moves_its_own_tables(source: Source, theirs: Connection, database: str, tmp_path: Path) -> None:
    sides = source.url(database, "tenant:made-up"), str(tmp_path / "db")
    theirs.execute(f"""ALTER DATABASE {database} OWNER TO tenant; CREATE SCHEMA provider; CREATE TABLE provider.jobs (id serial);
        SET ROLE tenant; {SIMPLE}; REVOKE DELETE ON t FROM tenant; RESET ROLE""")
    assert "must own table provider.jobs" in migrate(*sides, status=1)
    migrate(*sides, "--check", "--exclude-schema", "provider")
    assert "provider.jobs" in migrate(*sides, "--rehearse", "--skip-unsupported")
    theirs.execute("UPDATE t SET n = 2; ALTER TABLE provider.jobs ADD note text")
    with theirs.transaction():
        theirs.execute("INSERT INTO provider.jobs DEFAULT VALUES")
        migrate(*sides, "--switch")
    assert query_file(tmp_path / "db", "TABLE t; SELECT to_regclass('provider.jobs') IS NULL") == ["1|2", "t"]
    assert theirs.execute(LEFTOVERS).fetchall() == []


@pytest.mark.slow
def test_the_selection_is_remembered(theirs: Connection, connection: Connection, sides: tuple[str, str]) -> None:
    theirs.execute("""CREATE TYPE mood AS ENUM ('glad'); CREATE TABLE "Shop.a" (m mood); CREATE TABLE shopping (id serial);
        CREATE TABLE shop_b (id serial) PARTITION BY LIST (id); CREATE TABLE rest PARTITION OF shop_b DEFAULT;
        CREATE TABLE shop_log (id int GENERATED ALWAYS AS IDENTITY); CREATE SCHEMA other; CREATE TABLE other.shop_c ()""")
    assert "stock matches nothing" in migrate(*sides, "--table", "stock", status=1)
    migrate(*sides, "--rehearse", "--schema=public", "--table=SHOP_*", '--table=public."Shop.a"', "--exclude-table=*_log")
    theirs.execute("CREATE TABLE other.newer (); DROP TABLE shopping")
    assert "another selection" in migrate(*sides, "--schema=other", status=1)
    migrate(*sides, "--switch")
    moved = connection.execute("SELECT relname FROM pg_class WHERE relnamespace::regnamespace::text IN ('public', 'other')")
    assert sorted(name for (name,) in moved) == ["Shop.a", "rest", "shop_b", "shop_b_id_seq"]


@pytest.mark.slow
@only_on_18
@pytest.mark.parametrize(
    "locale", ["LOCALE 'C.UTF-8'", "LOCALE_PROVIDER icu ICU_LOCALE 'sv-SE'", "LOCALE_PROVIDER builtin BUILTIN_LOCALE 'PG_UNICODE_FAST'"]
)
def test_the_locale_arrives(source: Source, database: str, tmp_path: Path, locale: str) -> None:
    with source.connect("postgres") as admin:
        admin.execute(f"CREATE DATABASE {database} TEMPLATE template0 {locale}")
    with source.connect(database) as theirs:
        theirs.execute("CREATE TABLE towns (name text PRIMARY KEY, loud text GENERATED ALWAYS AS (upper(name)) STORED)")
        theirs.execute("INSERT INTO towns VALUES ('Örebro'), ('évora'), ('Gießen')")
        migrate(source.url(database), str(tmp_path / "db"), "--switch")
        query = "SELECT lower(loud) FROM towns ORDER BY name"
        assert query_file(tmp_path / "db", query) == [name for (name,) in theirs.execute(query)]


@pytest.mark.slow
def test_owner_and_settings_arrive(theirs: Connection, sides: tuple[str, str], database: str) -> None:
    theirs.execute(f"""ALTER DATABASE {database} OWNER TO mover; REVOKE ALL ON DATABASE {database} FROM PUBLIC;
        ALTER DATABASE {database} SET search_path = "My, app", public; ALTER DATABASE {database} SET timezone = 'Asia/Tokyo';
        ALTER ROLE mover IN DATABASE {database} SET app.motto = 'a=b, c';
        CREATE SCHEMA "My, app" AUTHORIZATION mover; SET search_path = "My, app"; SET timezone = 'Asia/Tokyo'; SET ROLE mover;
        CREATE FUNCTION one() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';
        CREATE FUNCTION bump(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 + one(); END';
        CREATE TABLE t (id int PRIMARY KEY, seen timestamptz, next int GENERATED ALWAYS AS (bump(id)) STORED);
        INSERT INTO t VALUES (1, '2020-01-01 20:00Z'); CREATE MATERIALIZED VIEW days AS SELECT seen::date::text, id FROM t""")
    migrate(*sides, "--switch")
    with psycopg.connect(user="mover", password="se@cret") as ours:
        assert ours.execute("SELECT *, current_setting('app.motto') FROM days").fetchall() == [("2020-01-02", 1, "a=b, c")]
        access = "SELECT datdba::regrole::text, has_database_privilege('public', oid, 'CONNECT') FROM pg_database WHERE datname = %s"
        assert ours.execute(access, [database]).fetchall() == [("mover", False)]


@pytest.mark.parametrize("key", ["PRIMARY KEY", pytest.param("", marks=pytest.mark.slow)])
def test_partitions_come_and_go(theirs: Connection, connection: Connection, sides: tuple[str, str], key: str) -> None:
    theirs.execute(f"""{SIMPLE}; CREATE TABLE e (id int {key}, t int REFERENCES t, day date CHECK (day <= current_date))
        PARTITION BY RANGE (id); CREATE INDEX ON e (t); CREATE TABLE rest PARTITION OF e DEFAULT;
        CREATE TABLE e0 PARTITION OF e FOR VALUES FROM (0) TO (10); CREATE TABLE e1 PARTITION OF e FOR VALUES FROM (10) TO (20);
        INSERT INTO e VALUES (1, 1), (11, 1), (21, 1)""")
    with running(*sides) as process:
        theirs.execute("""DROP TABLE e0; INSERT INTO e VALUES (2, 1); DELETE FROM e WHERE id = 21;
            CREATE TABLE "E 2" PARTITION OF e FOR VALUES FROM (20) TO (30); GRANT SELECT ON "E 2" TO PUBLIC; INSERT INTO e VALUES (22)""")
        until(lambda: process.poll() is not None or connection.execute("SELECT 1 FROM e WHERE id = 22").fetchall())
        assert process.poll() is None, process.communicate()[0]
    theirs.execute("""UPDATE e SET t = 1; ALTER TABLE e DETACH PARTITION e1;
        CREATE TABLE e3 PARTITION OF e FOR VALUES FROM (30) TO (40) PARTITION BY LIST (id); CREATE TABLE e31 PARTITION OF e3 DEFAULT""")
    migrate(*sides, "--rehearse")
    theirs.execute("DROP TABLE e1, e31; CREATE TABLE e31 PARTITION OF e3 DEFAULT; INSERT INTO e VALUES (31, 1)")
    migrate(*sides, "--switch")
    for query in ("SELECT tableoid::regclass::text, * FROM e", "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace"):
        assert sorted(connection.execute(query)) == sorted(theirs.execute(query))


@pytest.mark.slow
def test_a_foreign_key_to_changing_partitions_stays(theirs: Connection, connection: Connection, sides: tuple[str, str]) -> None:
    theirs.execute("""CREATE TABLE p (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1);
        CREATE TABLE r (id int REFERENCES p) PARTITION BY LIST (id); CREATE TABLE r1 PARTITION OF r FOR VALUES IN (1, 2, 3);
        INSERT INTO p VALUES (1); INSERT INTO r VALUES (1)""")
    migrate(*sides, "--rehearse")
    theirs.execute("""CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2); INSERT INTO p VALUES (2); INSERT INTO r VALUES (2);
        CREATE TABLE r4 PARTITION OF r FOR VALUES IN (4)""")
    migrate(*sides, "--rehearse")
    theirs.execute("DELETE FROM r WHERE id = 1; ALTER TABLE p DETACH PARTITION p1; DROP TABLE p1")
    assert "NOT VALID" not in migrate(*sides, "--switch")
    with pytest.raises(psycopg.errors.ForeignKeyViolation):
        connection.execute("INSERT INTO r VALUES (3)")


@pytest.mark.slow
def test_rows_that_the_source_has_are_not_checked_again(theirs: Connection, connection: Connection, sides: tuple[str, str]) -> None:
    theirs.execute(f"""{SIMPLE}; CREATE FUNCTION cap() RETURNS int LANGUAGE sql AS 'SELECT max(n) FROM t';
        CREATE DOMAIN capped AS int CONSTRAINT under_cap CHECK (VALUE <= cap());
        CREATE TABLE old (a int CONSTRAINT once CHECK (a <= cap()) CONSTRAINT still CHECK (a >= cap()), b capped, c int REFERENCES t);
        SET session_replication_role = replica; INSERT INTO old VALUES (1, 1, 7), (1, 1, 8); UPDATE t SET n = 0;
        ALTER TABLE old ADD CONSTRAINT never CHECK (a > 5) NOT VALID""")
    assert "becomes NOT VALID" in migrate(*sides, "--rehearse")
    theirs.execute("DELETE FROM old WHERE c = 8")
    migrate(*sides, "--switch")
    assert connection.execute("TABLE old").fetchall() == [(1, 1, 7)]
    query = "SELECT conname, convalidated FROM pg_constraint WHERE connamespace = 'public'::regnamespace AND contype IN ('c', 'f')"
    expected = {"under_cap": False, "once": False, "still": True, "never": False, "old_c_fkey": False}
    assert dict(connection.execute(query).fetchall()) == expected


@pytest.mark.slow
def test_a_rehearsal_warns_and_following_goes_on(theirs: Connection, connection: Connection, sides: tuple[str, str]) -> None:
    theirs.execute(f"{SIMPLE}; CREATE MATERIALIZED VIEW ratios AS SELECT 10 / n FROM t; UPDATE t SET n = 0")
    with running(*sides, up_to="the switch would fail: REFRESH"):
        theirs.execute("UPDATE t SET n = 2")
        until(lambda: connection.execute("TABLE t").fetchall() == [(1, 2)])
    with repeating([lambda: theirs.execute("UPDATE t SET n = n + 1")]):
        assert "would succeed" in migrate(*sides, "--rehearse")
    assert connection.execute("SELECT ispopulated FROM pg_matviews").fetchall() == [(False,)]
    connection.execute("INSERT INTO t VALUES (9, 9)")
    assert "the target has 2 rows" in migrate(*sides, "--rehearse", status=1)


@pytest.mark.slow
def test_the_switch_refuses_wider_privileges(theirs: Connection, connection: Connection, sides: tuple[str, str], database: str) -> None:
    group, member = f"{database}_group", f"{database}_member"
    theirs.execute(f"{SIMPLE}; CREATE ROLE {group}; CREATE ROLE {member} IN ROLE {group}; GRANT SELECT (n) ON t TO {group}")
    connection.execute(f"CREATE ROLE {member} IN ROLE pg_write_all_data")
    assert "gains DELETE on relation public.t" in migrate(*sides, "--check", status=1)
    connection.execute(f"DROP ROLE {member}")
    migrate(*sides, "--rehearse")
    theirs.execute(f"REVOKE {group} FROM {member}")
    assert "gains SELECT (n) on relation public.t" in migrate(*sides, "--switch", "--skip-unsupported", status=1)
    connection.execute(f"REVOKE {group} FROM {member}")
    migrate(*sides, "--switch")


@pytest.mark.slow
@on_both_in_ci
def test_createrole_keeps_its_reach(source: Source, theirs: Connection, sides: tuple[str, str], database: str) -> None:
    manager = f"{database}_manager"
    theirs.execute(f"CREATE USER {manager} CREATEROLE PASSWORD 'made-up'; GRANT CREATE ON SCHEMA public TO {manager}")
    migrate(*sides, "--switch")
    # This other database reports version 15.
    with psycopg.connect(dbname="postgres", user=manager, password="made-up", autocommit=True) as ours:
        ours.execute(f"CREATE ROLE {database}_made")
        ours.execute(f"DROP ROLE {database}_made")
        with pytest.raises(psycopg.errors.InsufficientPrivilege) if source.version == 18 else nullcontext():
            ours.execute(f"GRANT pg_signal_backend TO {manager}")


def test_writes_that_would_fail_after_the_switch_are_named(theirs: Connection, sides: tuple[str, str]) -> None:
    theirs.execute(f"""{SIMPLE}; CREATE TABLE child (id int PRIMARY KEY REFERENCES t ON DELETE CASCADE);
        CREATE RULE reached AS ON DELETE TO child DO INSTEAD NOTHING; CREATE RULE idle AS ON UPDATE TO child DO INSTEAD NOTHING;
        CREATE FUNCTION place() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN /* OLD.xmin */ RAISE 'OLD.xmax -- %', OLD.ctid; END $$;
        CREATE TRIGGER placed AFTER UPDATE ON child FOR EACH ROW EXECUTE FUNCTION place()""")
    said = migrate(*sides, "--check", status=1)
    assert "fires rule reached on public.child" in said and "rule idle" not in said
    assert "trigger placed on public.child reads ctid" in said
    migrate(*sides, "--check", "--exclude-table", "child")


def test_a_trigger_sees_the_comment_before_its_statement(theirs: Connection, connection: Connection) -> None:
    for side in (theirs, connection):
        side.execute(f"""{SIMPLE}; CREATE TABLE seen (query text); GRANT ALL ON t, seen TO PUBLIC;
            CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO seen SELECT current_query(); RETURN NULL; END';
            CREATE TRIGGER noted BEFORE DELETE ON t EXECUTE FUNCTION note(); SET ROLE pg_read_all_data""")
        queries = ["/* a */ DELETE FROM t", "DELETE FROM t", "/**/DELETE FROM t"]
        for is_prepared in (False, True):
            for query in queries:
                side.execute(query, prepare=is_prepared)
                assert side.execute("DELETE FROM seen RETURNING query").fetchall() == [(query,)]


@pytest.mark.slow
def test_large_objects_arrive(theirs: Connection, connection: Connection, sides: tuple[str, str]) -> None:
    theirs.execute("SELECT lo_from_bytea(n, 'old') FROM generate_series(1, 4) n; SELECT lo_put(1, 1 << 20, 'second chunk')")
    assert "4 large objects: 4 copied" in migrate(*sides, "--rehearse")
    theirs.execute("SELECT lo_put(1, 1 << 20, 'S'), lo_unlink(2), lo_create(4000000000)")
    assert "4 large objects: 2 copied" in migrate(*sides, "--switch")
    query = "SELECT oid, lomowner::regrole::text, md5(lo_get(oid)) FROM pg_largeobject_metadata"
    assert sorted(connection.execute(query)) == sorted(theirs.execute(query))


@pytest.mark.slow
@only_on_18
def test_a_membership_keeps_its_options(theirs: Connection, sides: tuple[str, str], tmp_path: Path) -> None:
    theirs.execute(f"""{SIMPLE}; CREATE ROLE payroll; GRANT ALL ON t TO payroll; CREATE ROLE desk; CREATE ROLE heir NOINHERIT;
        GRANT payroll TO desk WITH INHERIT false, SET false; GRANT payroll TO heir WITH INHERIT true""")
    migrate(sides[0], str(tmp_path / "db"), "--switch")
    query = "SELECT has_table_privilege(r, 't', 'MAINTAIN'), pg_has_role(r, 'payroll', 'SET') FROM unnest(ARRAY['desk', 'heir']) r"
    assert query_file(tmp_path / "db", query) == ["f|f", "t|t"]


@pytest.mark.slow
def test_the_source_is_answered_while_the_target_waits(
    source: Source, theirs: Connection, connection: Connection, sides: tuple[str, str]
) -> None:
    theirs.execute(SIMPLE)
    with running(f"{sides[0]}?options=-cwal_sender_timeout%3D2s", sides[1]):
        with connection.transaction():
            connection.execute("SELECT FROM t FOR UPDATE")
            theirs.execute("UPDATE t SET n = 2")
            time.sleep(4)
        until(lambda: connection.execute("TABLE t").fetchall() == [(1, 2)])
    assert "replication timeout" not in (source.home / "log").read_text()


@pytest.mark.slow
def test_the_state_of_an_earlier_release_goes_on(theirs: Connection, connection: Connection, sides: tuple[str, str]) -> None:
    theirs.execute(SIMPLE)
    migrate(*sides, "--rehearse")
    connection.execute("DROP TABLE orrery_migrate.facts")
    theirs.execute("INSERT INTO t VALUES (2, 2)")
    assert "verified public.t: 2 rows" in migrate(*sides, "--switch")


def test_a_newer_source_is_refused(tmp_path: Path) -> None:
    def message(tag: bytes, body: bytes) -> bytes:
        return tag + struct.pack("!I", len(body) + 4) + body

    with socket.create_server((HOST, 0)) as listener, ThreadPoolExecutor() as pool:
        url = f"postgresql://postgres@{HOST}:{listener.getsockname()[1]}/postgres?sslmode=disable"
        said = pool.submit(migrate, url, str(tmp_path / "db"), status=1)
        with listener.accept()[0] as client:
            # The mock lets anybody in, and answers each query with its version.
            answer = message(b"R", bytes(4))
            while client.recv(1 << 16)[:1] not in (b"", b"X"):
                client.sendall(answer + message(b"Z", b"I"))
                answer = message(b"D", struct.pack("!HI", 1, 6) + b"190000")
        assert "PostgreSQL 19" in said.result()
