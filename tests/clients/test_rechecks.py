"""What a READ COMMITTED statement does after it has waited for a row, over pairs of statements, compared with PostgreSQL."""

import itertools
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from migration import postgres_source
from sites import value

SCHEMA = """
    DROP TABLE IF EXISTS items, owners CASCADE;
    CREATE TABLE owners (name text PRIMARY KEY, bonus int);
    CREATE TABLE items (id int PRIMARY KEY, owner text REFERENCES owners ON DELETE CASCADE, n int) {};
    CREATE OR REPLACE FUNCTION newest(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM items WHERE id = $1); END';
    CREATE SEQUENCE turns OWNED BY items.n;
    CREATE VIEW small WITH (security_barrier) AS SELECT id, n, n * 2 AS twice FROM items WHERE n < 50
"""
LAYOUTS = {
    "plain": "",
    "partitioned": """PARTITION BY RANGE (id); CREATE TABLE low PARTITION OF items FOR VALUES FROM (0) TO (10);
        CREATE TABLE high PARTITION OF items DEFAULT""",
}
ROWS = """
    SELECT setval('turns', 1);
    DELETE FROM owners; INSERT INTO owners VALUES ('ann', 5), ('bob', 7);
    INSERT INTO items VALUES (1, 'ann', 10), (2, 'ann', 20), (3, 'bob', 30)
"""
CHANGES = [
    "UPDATE items SET n = n + 1",
    "UPDATE items SET n = 99 WHERE id = 1; INSERT INTO items VALUES (4, 'bob', 1)",
    "UPDATE items SET owner = 'bob' WHERE id = 1",
    "UPDATE items SET n = 0; UPDATE owners SET bonus = -bonus",
    "DELETE FROM items WHERE id = 1; INSERT INTO items VALUES (4, 'ann', 1)",
    "DELETE FROM items WHERE id = 1; INSERT INTO items VALUES (1, 'ann', 1)",
    "UPDATE items SET id = 9 WHERE id = 1",
    "UPDATE items SET id = 9 WHERE id = 1; UPDATE items SET id = 1 WHERE id = 2; UPDATE items SET id = 2 WHERE id = 9",
    "DELETE FROM items WHERE id = 2; UPDATE items SET id = 2 WHERE id = 1",
    "UPDATE items SET n = 11 WHERE id = 1; SAVEPOINT s; UPDATE items SET id = 9 WHERE id = 1; ROLLBACK TO s",
    "UPDATE items SET id = 11 WHERE id = 1",
]
REFERENTIAL = ["DELETE FROM owners WHERE name = 'ann' RETURNING name", "UPDATE owners SET name = 'eve' WHERE name = 'ann' RETURNING name"]
WAITERS = [
    "UPDATE items SET n = n + 100 WHERE id = 1 RETURNING *",
    "UPDATE items SET n = n + 100 WHERE owner = 'ann' RETURNING *",
    "DELETE FROM items WHERE n < 25 RETURNING *",
    "UPDATE items SET n = n + (SELECT sum(n) FROM items) RETURNING *",
    "UPDATE items SET n = n + bonus FROM owners WHERE name = owner RETURNING *",
    "DELETE FROM items USING owners WHERE name = owner AND n > bonus RETURNING id",
    "DELETE FROM items WHERE n > (SELECT bonus FROM owners WHERE name = owner) AND n <= (SELECT max(n) FROM items) RETURNING *",
    "UPDATE items SET n = -n WHERE id IN (SELECT id FROM items WHERE n < 50 ORDER BY id LIMIT 1 FOR UPDATE) RETURNING *",
    "UPDATE small SET n = twice RETURNING *",
    "WITH gone AS (DELETE FROM items WHERE id = 1 RETURNING n) UPDATE items SET n = items.n + gone.n FROM gone RETURNING *",
    """MERGE INTO items USING (VALUES (1), (2)) v (wanted) ON id = wanted WHEN MATCHED AND n > 50 THEN DELETE
        WHEN MATCHED AND n > 0 THEN UPDATE SET n = n + wanted WHEN NOT MATCHED THEN INSERT VALUES (wanted + 5, 'bob', 0)""",
    "UPDATE items SET n = newest(id) + wanted FROM (VALUES (1)) v (wanted) WHERE id = wanted RETURNING *",
    "UPDATE items SET n = 1 WHERE id = 1 AND (SELECT newest(items.id)) = 10 RETURNING *",
    "UPDATE items SET n = n + (SELECT nextval('turns')) FROM (VALUES (0)) v RETURNING id, n",
    "DELETE FROM items WHERE EXISTS (SELECT FROM owners WHERE name = 'ann' AND name = owner AND bonus < n) RETURNING id",
    "SELECT * FROM items WHERE owner = 'ann' FOR UPDATE",
    "SELECT id, n + bonus FROM items JOIN owners ON name = owner AND n > bonus FOR NO KEY UPDATE",
    "SELECT bonus, id FROM items LEFT JOIN owners ON name = owner FOR SHARE OF items",
    "SELECT * FROM small FOR UPDATE",
    *REFERENTIAL,
]


@pytest.fixture(scope="module")
def postgres():
    with postgres_source() as source:
        yield source


def result(session, statement):
    try:
        cursor = session.execute(statement)
    except psycopg.Error as error:
        return error.sqlstate
    return sorted(cursor, key=repr) if cursor.description else cursor.rowcount


def after_waiting(holder, other, change, statement):
    holder.execute(f"BEGIN; {change}")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(result, other, statement)
        while not waiting.done() and not value(holder, "SELECT count(*) FROM pg_locks WHERE NOT granted"):
            pass
        holder.execute("COMMIT")
        return waiting.result()


def outcomes(url, layout, pairs, setting=""):
    found = {}
    with psycopg.connect(url, autocommit=True) as holder, psycopg.connect(url, autocommit=True) as other:
        holder.execute(SCHEMA.format(LAYOUTS[layout]))
        other.execute(setting)
        for change, statement in pairs:
            holder.execute(ROWS)
            found[change, statement] = after_waiting(holder, other, change, statement), result(holder, "TABLE items")
    return found


@pytest.mark.parametrize(
    ("layout", "executor"), [("plain", "row"), ("plain", "batch"), pytest.param("partitioned", "auto", marks=pytest.mark.slow)]
)
def test_waiting_statements_give_postgresqls_rows(postgres, layout, executor):
    pairs = list(itertools.product(CHANGES, WAITERS))
    expected = outcomes(postgres.url("postgres"), layout, pairs)
    found = outcomes("", layout, pairs, f"SET orrery.executor = '{executor}'")
    differences = [f"{pair}\n  {found[pair]}\n  {expected[pair]}" for pair in pairs if found[pair] != expected[pair]]
    assert not differences, "\n".join(differences)


def test_rows_that_only_a_restart_can_judge(postgres):
    waiters = [
        "DELETE FROM items WHERE ctid IN (SELECT ctid FROM items WHERE n = 10 LIMIT 100)",
        "DELETE FROM items USING (VALUES (10), (11)) v (most) WHERE n <= most",
    ]
    pairs = list(itertools.product(CHANGES[:1], waiters))
    assert outcomes("", "plain", pairs) == outcomes(postgres.url("postgres"), "plain", pairs)


def test_erase_takes_a_row_that_was_inserted_again():
    pair = "DELETE FROM items WHERE id = 1; INSERT INTO items VALUES (1, 'ann', 10)", "ERASE FROM items WHERE id < 3"
    _, left = outcomes("", "plain", [pair])[pair]
    assert left == [(3, "bob", 30)]


def test_a_restart_sees_the_newer_rows():
    pair = "DELETE FROM items WHERE id = 1; INSERT INTO items VALUES (4, 'ann', 1)", "DELETE FROM items WHERE owner = 'ann' RETURNING id"
    deleted, _ = outcomes("", "plain", [pair], "SET orrery.on_changed_row = restart")[pair]
    assert deleted == [(2,), (4,)]


def test_a_running_function_stores_no_renamed_label(connection):
    connection.execute("""
        CREATE TYPE state AS ENUM ('new'); CREATE TABLE jobs (states state[]);
        CREATE FUNCTION add_job(states state[]) RETURNS void LANGUAGE plpgsql AS
            'BEGIN PERFORM pg_advisory_xact_lock(1); INSERT INTO jobs VALUES (states); END'
    """)
    with psycopg.connect(autocommit=True) as other:
        rename = "SELECT pg_advisory_xact_lock(1); ALTER TYPE state RENAME VALUE 'new' TO 'queued'"
        assert after_waiting(connection, other, rename, "SELECT add_job('{new}')") == "22P02"
