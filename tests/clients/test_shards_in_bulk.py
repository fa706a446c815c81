"""Statements that change or lock many sharded rows take their locks ahead, and still do what they do to ordinary tables."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from nodes import NODES, cluster_in, until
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
    with cluster_in(tmp_path_factory.mktemp("bulk"), "--election-timeout", "2s", "-o", "memory=32MB") as made:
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


def upsert(*numbers):
    return f"INSERT INTO sharded.users SELECT n, 'u' || n FROM unnest(ARRAY{list(numbers)}) n ON CONFLICT (id) DO UPDATE SET id = users.id"


@pytest.mark.parametrize(
    ("first", "batch", "second"),
    [
        (upsert(1), upsert(1, 1000, 1001, 1002), upsert(1000)),
        (upsert(-1), upsert(-1, 1, 2, 3), upsert(2)),
        (
            "UPDATE sharded.orders SET code = code WHERE user_id = 1",
            "DELETE FROM sharded.users WHERE id BETWEEN 1 AND 9",
            "UPDATE sharded.notes SET tag = tag WHERE id = 2",
        ),
    ],
)
def test_a_batch_that_waits_has_no_lock_from_further_on(cluster, first, batch, second):
    with ThreadPoolExecutor() as pool, cluster.connect(1) as waiter, cluster.connect(2) as holder, waiter.transaction(force_rollback=True):
        with holder.transaction(force_rollback=True):
            holder.execute(first)
            waiting = pool.submit(waiter.execute, batch)
            until(lambda: cluster.value("SELECT count(*) FROM pg_locks WHERE NOT granted", 1))
            holder.execute(second)
        waiting.result()


@pytest.mark.parametrize("node", NODES)
def test_a_short_insert_that_waits_has_no_lock_from_further_on(cluster, node):
    # One of the nodes leads the shard, and so gets the second lock without a request.
    with ThreadPoolExecutor() as pool, cluster.connect(node) as waiter, cluster.connect(2) as holder:
        with waiter.transaction(force_rollback=True):
            with holder.transaction(force_rollback=True):
                holder.execute("INSERT INTO sharded.notes (id) VALUES (-1)")
                waiting = pool.submit(waiter.execute, "INSERT INTO sharded.notes (id) VALUES (-1), (-2)")
                until(lambda: cluster.value("SELECT count(*) FROM pg_locks WHERE NOT granted", 1))
                holder.execute("INSERT INTO sharded.notes (id) VALUES (-2)")
            assert waiting.result().rowcount == 2


def test_a_row_that_goes_during_a_wait_is_not_skipped(cluster):
    cluster.value("CREATE TABLE ensured (id int PRIMARY KEY); ALTER TABLE ensured SHARD BY HASH; INSERT INTO ensured VALUES (2), (3), (4)")
    with ThreadPoolExecutor() as pool, cluster.connect(2) as other:
        with other.transaction():
            other.execute("INSERT INTO ensured VALUES (1)")
            inserting = pool.submit(cluster.value, "INSERT INTO ensured VALUES (1), (2), (3), (4) ON CONFLICT DO NOTHING RETURNING id", 1)
            until(lambda: cluster.value("SELECT count(*) FROM pg_locks WHERE NOT granted", 1))
            other.execute("DELETE FROM ensured WHERE id = 3")
        assert inserting.result() == 3


def test_a_routine_keeps_no_lock_on_the_rows_that_it_has_skipped(cluster):
    # It goes on, without waiting for a lock, until another session has locked one of the skipped rows.
    routine = """DO $$ BEGIN
        INSERT INTO sharded.notes SELECT generate_series(1, 9) ON CONFLICT DO NOTHING;
        PERFORM pg_advisory_xact_lock(1);
        WHILE NOT EXISTS (TABLE signals) LOOP PERFORM pg_sleep(0.02); END LOOP;
    END $$"""
    cluster.value("CREATE TABLE signals (n int)")
    with ThreadPoolExecutor() as pool, cluster.connect(2, "-c lock_timeout=60s") as other:
        running = pool.submit(cluster.value, routine, 1)
        try:
            until(lambda: cluster.value("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'", 1))
            other.execute("SELECT FROM sharded.notes WHERE id = 3 FOR UPDATE")
        finally:
            other.execute("INSERT INTO signals VALUES (1)")
        running.result()


def test_a_row_that_repeats_one_of_its_batch_keeps_no_lock(cluster):
    with cluster.connect(1) as inserter, cluster.connect(2, "-c lock_timeout=60s") as other, inserter.transaction(force_rollback=True):
        inserter.execute("INSERT INTO sharded.users SELECT 1000 + n / 2, 'k' || n FROM generate_series(0, 9) n ON CONFLICT DO NOTHING")
        with other.transaction(force_rollback=True):
            other.execute("INSERT INTO sharded.users VALUES (2000, 'k1')")


def test_a_cursor_locks_only_the_rows_that_were_fetched(cluster):
    with cluster.connect(1) as reader, reader.transaction(force_rollback=True):
        reader.execute("DECLARE c CURSOR FOR SELECT id FROM sharded.notes ORDER BY id FOR UPDATE; FETCH 3 FROM c")
        assert cluster.value("SELECT min(id) FROM (SELECT id FROM sharded.notes FOR UPDATE SKIP LOCKED) free", 2) == 3


@pytest.mark.slow
def test_a_cursor_keeps_its_snapshot_through_splits_and_staged_writes(cluster):
    cluster.value("CREATE TABLE paged (id int PRIMARY KEY, n int); ALTER TABLE paged SHARD BY RANGE")
    cluster.value("INSERT INTO paged SELECT id, 0 FROM generate_series(1, 9000) id")
    with cluster.connect(1) as reader, reader.transaction(force_rollback=True):
        reader.execute("UPDATE paged SET n = 1 WHERE id % 1000 = 0; DECLARE c CURSOR FOR SELECT * FROM paged ORDER BY id")
        rows = reader.execute("FETCH 10 FROM c").fetchall()
        cluster.value("ALTER TABLE paged SPLIT AT VALUES (5000)", 2)
        cluster.value("DELETE FROM paged WHERE id = 8999", 2)
        # This outgrows the memory, so the transaction stages its writes.
        reader.execute("UPDATE paged SET n = 2")
        rows += reader.execute("FETCH ALL FROM c").fetchall()
    assert rows == [(id, int(id % 1000 == 0)) for id in range(1, 9001)]


def test_a_cascade_finds_a_row_that_an_earlier_action_has_changed(cluster):
    with cluster.connect(1) as client, client.transaction(force_rollback=True):
        client.execute("""CREATE TABLE p (id int PRIMARY KEY, k int UNIQUE);
            CREATE TABLE c (id int PRIMARY KEY, x int DEFAULT 3 REFERENCES p (k) ON DELETE SET DEFAULT REFERENCES p ON DELETE CASCADE);
            CREATE INDEX ON c (x); ALTER TABLE p SHARD BY HASH; ALTER TABLE c SHARD BY HASH;
            INSERT INTO p VALUES (1, 5), (2, 22), (3, 33), (5, 55), (7, 3); INSERT INTO c VALUES (1, 5)""")
        assert rows_of(client, "DELETE FROM p WHERE id <= 3; TABLE c") == []


@pytest.mark.slow
def test_rows_that_are_too_large_for_one_batch_still_conflict(cluster):
    cluster.value("CREATE TABLE wide (id int PRIMARY KEY, body text); ALTER TABLE wide SHARD BY HASH")
    cluster.value("INSERT INTO wide SELECT n, repeat('x', 100000) FROM generate_series(1, 100) n")
    with cluster.connect(2) as client:
        assert client.execute("INSERT INTO wide SELECT generate_series(1, 110) ON CONFLICT DO NOTHING").rowcount == 10


@pytest.mark.slow
def test_a_statement_of_a_transaction_that_has_lost_its_locks_is_not_restarted(cluster):
    lost = NODES[-1]
    for shard in cluster.value("SELECT array_agg(DISTINCT shard) FROM orrery.shards"):
        cluster.value(f"ALTER SYSTEM MOVE LEADER OF SHARD {shard} TO NODE {lost}")
    until(lambda: cluster.value(f"SELECT bool_and(leader = {lost}) FROM orrery.shards"))
    with cluster.connect(1) as client:
        client.execute("BEGIN; UPDATE sharded.notes SET tag = 'lost' WHERE id = 1")
        cluster.kill(lost)
        # This outgrows the memory, so the transaction stages its locks.
        with pytest.raises(errors.SerializationFailure, match="lost a row lock"):
            client.execute("INSERT INTO sharded.notes (id) SELECT generate_series(1000, 9000)")
    cluster.start(lost)
