"""Who waits for whom, over pairs of statements and kinds of index, compared with PostgreSQL."""

import itertools
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from migration import postgres_source
from nodes import until
from sites import code, value

WAITS = "55P03"
SCHEMA = """
    DROP TABLE IF EXISTS children, parents;
    CREATE TABLE parents (id int PRIMARY KEY, mail text, n int) {partitioning};
    CREATE TABLE children (parent int REFERENCES parents);
    {index};
    INSERT INTO parents VALUES (1, 'a', 0)
"""
INDEXES = {
    "none": "",
    "plain": "CREATE INDEX ON parents (mail)",
    "unique": "CREATE UNIQUE INDEX ON parents (mail)",
    "covering": "CREATE UNIQUE INDEX ON parents (mail) INCLUDE (n)",
    "expression": "CREATE UNIQUE INDEX ON parents (lower(mail))",
    "partial": "CREATE UNIQUE INDEX ON parents (mail) WHERE n >= 0",
    "deferrable": "ALTER TABLE parents ADD UNIQUE (mail) DEFERRABLE",
    "gin": "CREATE INDEX ON parents USING gin ((ARRAY[mail]))",
    "generated": "ALTER TABLE parents ADD folded text UNIQUE GENERATED ALWAYS AS (lower(mail)) STORED",
    "partitioned": "CREATE TABLE low PARTITION OF parents FOR VALUES IN (1); CREATE TABLE high PARTITION OF parents DEFAULT",
}
LOCKS = [f"SELECT FROM parents WHERE id = 1 FOR {strength}" for strength in ("KEY SHARE", "SHARE", "NO KEY UPDATE", "UPDATE")]
REFER = "INSERT INTO children VALUES (1)"
UPDATES = [f"UPDATE parents SET {change} WHERE id = 1" for change in ("n = n + 1", "id = 1, mail = 'a'", "mail = 'b'", "id = 2")]
UPSERTS = [f"INSERT INTO parents VALUES (1) ON CONFLICT (id) DO UPDATE SET {change}" for change in ("n = 1", "id = 1")]
DUPLICATES = ["INSERT INTO parents VALUES (1) ON CONFLICT (id) DO NOTHING", "INSERT INTO parents VALUES (1)"]
HOLDERS = [*LOCKS, REFER, *UPDATES, *UPSERTS, DUPLICATES[0], "DELETE FROM parents WHERE id = 1"]
PAIRS = list(itertools.product(HOLDERS, [*HOLDERS, DUPLICATES[1]]))


@pytest.fixture(scope="module")
def postgres():
    with postgres_source() as source:
        yield source


def create(connection, kind):
    connection.execute(SCHEMA.format(index=INDEXES[kind], partitioning="PARTITION BY LIST (id)" if kind == "partitioned" else ""))


def waiting_pairs(url, kind, setting=""):
    found = set()
    with psycopg.connect(url) as holder, psycopg.connect(url) as other:
        create(holder, kind)
        other.execute("SET lock_timeout = 1")
        for session in holder, other:
            session.execute(setting)
            session.commit()
        for first, second in PAIRS:
            holder.execute(first)
            if code(other, second) == WAITS:
                found.add((first, second))
            other.rollback()
            holder.rollback()
    return found


@pytest.mark.parametrize("kind", [pytest.param(kind, marks=() if kind in ("plain", "unique") else pytest.mark.slow) for kind in INDEXES])
def test_the_same_statements_wait(postgres, kind):
    expected = waiting_pairs(postgres.url("postgres"), kind)
    # The one difference: a duplicate key waits for whoever may remove its row, and in PostgreSQL for whoever has written that.
    expected -= set(itertools.product(HOLDERS, DUPLICATES))
    expected |= {(first, duplicate) for first, second in expected if second == REFER for duplicate in DUPLICATES}
    for executor in "row", "batch":
        assert waiting_pairs("", kind, f"SET orrery.executor = '{executor}'") == expected


def await_waiters(connection, count):
    until(lambda: value(connection, "SELECT count(*) FROM pg_locks WHERE NOT granted") == count)


def test_a_waiting_change_of_a_key_lets_the_referrer_update_the_row(connection):
    create(connection, "unique")
    with psycopg.connect(autocommit=True) as changer, ThreadPoolExecutor() as pool, psycopg.connect() as referrer:
        referrer.execute(REFER)
        changing = pool.submit(changer.execute, "UPDATE parents SET mail = 'b' WHERE id = 1 RETURNING n")
        await_waiters(connection, 1)
        referrer.execute(UPDATES[0])
        referrer.commit()
        assert changing.result().fetchall() == [(1,)]


def test_of_two_inserts_that_wait_for_a_delete_one_succeeds(connection):
    def insert():
        with psycopg.connect(autocommit=True) as session:
            return session.execute(DUPLICATES[0]).rowcount

    create(connection, "none")
    with ThreadPoolExecutor() as pool, psycopg.connect() as deleter:
        deleter.execute("DELETE FROM parents")
        inserts = [pool.submit(insert) for _ in range(2)]
        await_waiters(connection, 2)
        deleter.commit()
        assert sum(done.result() for done in inserts) == 1


def test_a_restarted_statement_undoes_its_settings_with_its_rows(connection):
    create(connection, "none")
    connection.execute("""
        CREATE TABLE visits (what text);
        CREATE FUNCTION log_once() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
            INSERT INTO visits SELECT set_config('my.logged', 'yes', true) WHERE current_setting('my.logged', true) IS NULL;
            RETURN NULL;
        END$$;
        CREATE TRIGGER log_once BEFORE UPDATE ON parents EXECUTE FUNCTION log_once()
    """)
    with psycopg.connect(autocommit=True) as updater, ThreadPoolExecutor() as pool, psycopg.connect() as deleter:
        updater.execute("SET orrery.on_changed_row = restart")
        deleter.execute("DELETE FROM parents")
        updating = pool.submit(updater.execute, UPDATES[0])
        await_waiters(connection, 1)
        deleter.commit()
        assert updating.result().rowcount == 0
    assert value(connection, "SELECT count(*) FROM visits") == 1
