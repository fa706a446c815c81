"""Statements that change or lock many sharded rows take their locks ahead, and still do what they do to ordinary tables."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from nodes import cluster_in, until
from psycopg import errors

ROW_COUNT = 200
TABLES = f"""
CREATE SCHEMA {{0}}; SET search_path = {{0}};
CREATE TABLE users (id int PRIMARY KEY, name text UNIQUE);
CREATE TABLE orders (user_id int REFERENCES users ON DELETE CASCADE, id int, code text UNIQUE, PRIMARY KEY (user_id, id));
CREATE TABLE notes (id int PRIMARY KEY, user_id int REFERENCES users ON DELETE SET NULL, tag text);
CREATE TABLE bans (user_id int PRIMARY KEY REFERENCES users);
CREATE INDEX ON notes (user_id); CREATE INDEX ON notes (tag);
INSERT INTO users SELECT n, 'u' || n FROM generate_series(0, {ROW_COUNT}) n;
INSERT INTO orders SELECT id, 1, 'o' || id FROM users;
INSERT INTO orders SELECT 0, id + 2, 'p' || id FROM users;
INSERT INTO notes SELECT id, id, 't' || id FROM users;
INSERT INTO bans VALUES ({ROW_COUNT})"""
SHARD = """;
ALTER TABLE users SHARD BY HASH (id); ALTER TABLE orders SHARD BY HASH (user_id) COLOCATE WITH users;
ALTER TABLE notes SHARD BY HASH (id); ALTER TABLE bans SHARD BY HASH"""
HALF_NEW = f"INSERT INTO users SELECT n, 'u' || n FROM generate_series({ROW_COUNT // 2}, {ROW_COUNT * 3 // 2}) n"
ALL_NUMBERS = f"ARRAY(SELECT generate_series(1, {ROW_COUNT}))"
STATEMENTS = [
    f"{HALF_NEW} ON CONFLICT DO NOTHING RETURNING id",
    f"{HALF_NEW} ON CONFLICT (id) DO UPDATE SET name = excluded.name RETURNING id",
    f"{HALF_NEW} ON CONFLICT (name) DO UPDATE SET id = users.id RETURNING id",
    "UPDATE orders SET id = -id RETURNING code",
    f"DELETE FROM users WHERE id BETWEEN 1 AND {ROW_COUNT - 1} RETURNING id",
    "DELETE FROM users WHERE id = 0 RETURNING id",
    "SELECT id FROM users FOR UPDATE",
    "INSERT INTO orders SELECT id, -1 FROM users; INSERT INTO orders SELECT id, -2 FROM users",
    f"SELECT code FROM orders WHERE user_id = ANY ({ALL_NUMBERS})",
    f"SELECT id FROM notes WHERE tag = ANY (ARRAY(SELECT 't' || n FROM generate_series(1, {ROW_COUNT}) n))",
    f"SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off; SELECT n, code FROM unnest({ALL_NUMBERS} || NULL::int) n"
    " LEFT JOIN orders ON user_id = n",
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("bulk"), "--election-timeout", "5s") as made:
        made.found()
        made.value(TABLES.format("plain"))
        made.value(TABLES.format("sharded") + SHARD)
        made.value("ALTER TABLE sharded.users SPLIT INTO 2")
        yield made


def rows_of(connection, text):
    cursor = connection.execute(text)
    while cursor.nextset():
        pass
    return sorted(map(str, cursor.fetchall())) if cursor.description else []


@pytest.mark.parametrize("statement", STATEMENTS)
def test_batches_give_what_ordinary_tables_give(cluster, statement):
    outcomes = []
    for schema in ("plain", "sharded"):
        with cluster.connect(1, f"-c search_path={schema}") as client, client.transaction(force_rollback=True):
            returned = rows_of(client, statement)
            outcomes.append([returned, *(rows_of(client, f"TABLE {table}") for table in ("users", "orders", "notes"))])
    assert outcomes[0] == outcomes[1]


def test_a_referring_row_stops_a_bulk_deletion(cluster):
    with pytest.raises(errors.ForeignKeyViolation, match="bans"):
        cluster.value("DELETE FROM sharded.users", 1)


def test_skipped_rows_wait_for_a_deletion_and_keep_no_lock(cluster):
    insert = "INSERT INTO sharded.notes SELECT generate_series(1, 20) ON CONFLICT DO NOTHING"
    with ThreadPoolExecutor() as pool, cluster.connect(1) as inserter, cluster.connect(2) as other:
        with inserter.transaction(force_rollback=True):
            assert inserter.execute(insert).rowcount == 0
            other.execute("BEGIN; DELETE FROM sharded.notes WHERE id = 7")
        inserting = pool.submit(inserter.execute, insert)
        until(lambda: cluster.value("SELECT count(*) FROM pg_locks WHERE NOT granted", 1))
        other.execute("COMMIT")
        assert inserting.result().rowcount == 1
    cluster.value("UPDATE sharded.notes SET (user_id, tag) = (7, 't7') WHERE id = 7")
