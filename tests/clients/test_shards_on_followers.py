"""What a transaction on sharded tables can do on its own node, and what it takes along to the leader."""

import psycopg
import pytest
from nodes import cluster_in, until
from psycopg import errors

SCHEMA = """
CREATE TABLE users (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, at timestamptz);
CREATE TABLE posts (author int REFERENCES users DEFERRABLE INITIALLY DEFERRED, place int UNIQUE DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE history (id int);
CREATE TABLE plain (id int);
INSERT INTO users SELECT generate_series(1, 20);
CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.at = now();
    INSERT INTO history VALUES (NEW.id);
    RAISE NOTICE 'recorded';
    IF NEW.n < 0 THEN
        BEGIN
            INSERT INTO plain VALUES (NEW.id);
        EXCEPTION WHEN others THEN NULL;
        END;
    END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER record BEFORE UPDATE ON users FOR EACH ROW EXECUTE FUNCTION record();
CREATE FUNCTION visit() RETURNS int LANGUAGE sql AS 'INSERT INTO plain VALUES (0) RETURNING id';
CREATE FUNCTION page() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN visit(); END';
ALTER TABLE users SHARD BY HASH (id);
ALTER TABLE posts SHARD BY HASH;
ALTER TABLE history SHARD BY HASH;
ALTER TABLE users SPLIT INTO 2"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("followers"), "--election-timeout", "1s") as made:
        made.found()
        made.value(SCHEMA)
        yield made


def value(connection, sql):
    return connection.execute(sql).fetchone()[0]


def is_on_follower(connection):
    return value(connection, "SELECT pg_is_in_recovery()")


@pytest.fixture
def client(cluster):
    cluster.value("DELETE FROM history; DELETE FROM plain; DELETE FROM posts")
    with cluster.connect(cluster.follower()) as connection:

        def writes_on_follower():
            with connection.transaction(force_rollback=True):
                connection.execute("UPDATE users SET n = 0 WHERE id = 20")
                return is_on_follower(connection)

        until(writes_on_follower)
        yield connection


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_savepoints_triggers_and_deferred_keys_stay(client, level):
    client.execute(f"BEGIN ISOLATION LEVEL {level}")
    for sql in [
        "INSERT INTO posts VALUES (21, 1)",
        "SAVEPOINT s",
        "UPDATE users SET n = 1 WHERE id = 1",
        "ROLLBACK TO s",
        "UPDATE users SET n = 2 WHERE id = 2",
        "UPDATE posts SET author = 2",
    ]:
        client.execute(sql)
    assert is_on_follower(client)
    client.execute("COMMIT")
    assert client.execute("SELECT id, author FROM history, posts").fetchall() == [(2, 2)]


@pytest.mark.parametrize("moves", [False, True])
@pytest.mark.parametrize(
    ("statements", "error"),
    [
        (["INSERT INTO posts VALUES (99, 1)"], errors.ForeignKeyViolation),
        (["INSERT INTO posts VALUES (1, 1), (2, 1)"], errors.UniqueViolation),
        (["INSERT INTO posts VALUES (3, 1)", "SAVEPOINT s", "DELETE FROM users WHERE id = 3"], errors.ForeignKeyViolation),
    ],
)
def test_deferred_checks_run_at_the_commit(client, statements, error, moves):
    for sql in ["BEGIN", *statements]:
        client.execute(sql)
    assert is_on_follower(client)
    if moves:
        client.execute("INSERT INTO plain VALUES (1)")
    with pytest.raises(error):
        client.execute("COMMIT")
    assert value(client, "SELECT count(*) FROM posts") == 0


def test_a_moved_savepoint_takes_its_checks_back(client):
    for sql in ["BEGIN", "INSERT INTO posts VALUES (1, 1)", "SAVEPOINT s", "INSERT INTO posts VALUES (99, 2)", "NOTIFY c", "ROLLBACK TO s"]:
        client.execute(sql)
    client.execute("COMMIT")
    assert client.execute("TABLE posts").fetchall() == [(1, 1)]


@pytest.mark.parametrize("is_in_block", [False, True])
@pytest.mark.parametrize("parameters", [None, [-1]], ids=["simple", "extended"])
def test_a_statement_restarts_when_its_trigger_needs_the_leader(client, is_in_block, parameters):
    notices = []
    client.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    if is_in_block:
        client.execute("BEGIN")
        client.execute("INSERT INTO history VALUES (0)")
    # Each case has a text of its own, since a statement that has needed the leader goes there at once.
    sql = f"UPDATE users SET n = {'%s' if parameters else -1} WHERE id = 5 RETURNING {'id' if is_in_block else 'users.id + 0'}"
    assert client.execute(sql, parameters).fetchall() == [(5,)]
    if is_in_block:
        assert not is_on_follower(client)
        client.execute("COMMIT")
    assert notices == ["recorded"]
    assert value(client, "SELECT array_agg(id ORDER BY id) FROM history") == [0] * is_in_block + [5]
    assert client.execute("TABLE plain").fetchall() == [(5,)]


def test_an_error_of_a_trigger_fails_the_whole_block(client):
    client.execute("BEGIN")
    client.execute("INSERT INTO history VALUES (0)")
    with pytest.raises(errors.NotNullViolation):
        client.execute("UPDATE users SET n = NULL WHERE id = 1")
    assert client.info.transaction_status == psycopg.pq.TransactionStatus.INERROR
    client.execute("COMMIT")
    assert value(client, "SELECT count(*) FROM history") == 0


@pytest.mark.parametrize("sql", ["SELECT page()", "SELECT 1; SELECT page()"])
def test_a_stable_routine_may_call_one_that_writes(client, sql):
    client.execute(sql)
    assert client.execute("TABLE plain").fetchall() == [(0,)]


def test_a_held_cursor_outlasts_a_later_write(client):
    for sql in ["BEGIN READ ONLY", "DECLARE c CURSOR WITH HOLD FOR SELECT 1", "COMMIT", "BEGIN", "INSERT INTO plain VALUES (2)"]:
        client.execute(sql)
    assert value(client, "FETCH c") == 1


def test_a_moved_transaction_keeps_its_snapshot(cluster, client):
    cluster.value("INSERT INTO plain VALUES (1)")
    client.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    client.execute("INSERT INTO history VALUES (1)")
    assert is_on_follower(client)
    cluster.value("UPDATE plain SET id = 2")
    with pytest.raises(errors.SerializationFailure):
        client.execute("UPDATE plain SET id = id + 10")


@pytest.mark.parametrize("first", ["SELECT FROM users WHERE id = %s", "INSERT INTO history VALUES (%s)"])
def test_a_snapshot_that_parse_takes_can_still_write(client, first):
    client.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    client.execute(first, [1])
    client.execute("INSERT INTO history VALUES (%s)", [2])
    assert is_on_follower(client)
    client.execute("INSERT INTO plain VALUES (%s)", [3])
    client.execute("COMMIT")
    assert value(client, "SELECT max(history.id + plain.id) FROM history, plain") == 5


def test_a_snapshot_that_may_write_locks_what_it_reads(cluster, client):
    for sql in ["BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE history", "TABLE plain"]:
        client.execute(sql)
    assert is_on_follower(client)
    for table in ("history", "plain"):
        with pytest.raises(errors.LockNotAvailable):
            cluster.value(f"SET lock_timeout = 200; TRUNCATE {table}")


@pytest.mark.parametrize("earlier", ["SELECT 1", "INSERT INTO posts VALUES (1, 1)"])
def test_a_rollback_to_a_savepoint_frees_the_table(cluster, client, earlier):
    client.execute("BEGIN")
    for sql in [earlier, "SAVEPOINT s", "INSERT INTO history VALUES (1)", "ROLLBACK TO s"]:
        client.execute(sql)
    cluster.value("SET lock_timeout = '20s'; TRUNCATE history")
    assert client.execute("TABLE history").fetchall() == []
    client.execute("INSERT INTO history VALUES (2)")
    assert is_on_follower(client)
    with pytest.raises(errors.LockNotAvailable):
        cluster.value("SET lock_timeout = '300ms'; TRUNCATE history")
    client.execute("COMMIT")
    assert client.execute("TABLE history").fetchall() == [(2,)]


def test_a_writer_moves_to_learn_its_number(client):
    with client.transaction(force_rollback=True):
        for statement in ("SAVEPOINT s", "RELEASE s"):
            client.execute(statement)
            assert value(client, "SHOW transaction_read_only") == "off"
        client.execute("UPDATE users SET n = 0 WHERE id = 20")
        assert value(client, "SELECT pg_current_xact_id_if_assigned() = pg_current_xact_id()")
        assert not is_on_follower(client)


@pytest.mark.parametrize("first", ["SELECT", "SAVEPOINT s"])
def test_a_transaction_keeps_the_number_that_it_had_before_its_first_write(client, first):
    with client.transaction(force_rollback=True):
        client.execute(first)
        number = value(client, "SELECT txid_current()")
        client.execute("UPDATE users SET n = 0 WHERE id = 20")
        assert value(client, "SELECT txid_current()") == number


def test_a_locking_cursor_over_sharded_partitions_outlasts_a_delete(cluster, client):
    cluster.value("""CREATE TABLE jobs (id int PRIMARY KEY) PARTITION BY RANGE (id);
                     CREATE TABLE early_jobs PARTITION OF jobs FOR VALUES FROM (0) TO (5);
                     INSERT INTO jobs VALUES (1), (2), (3);
                     ALTER TABLE early_jobs SHARD BY RANGE""")
    with client.transaction():
        client.execute("DECLARE queue CURSOR FOR SELECT id FROM jobs ORDER BY id FOR UPDATE SKIP LOCKED")
        assert value(client, "FETCH 1 queue") == 1
        cluster.value("DELETE FROM jobs WHERE id IN (SELECT id FROM jobs WHERE id = 2 FOR UPDATE SKIP LOCKED)")
        # The cursor has each row that the other transaction has left.
        assert client.execute("FETCH ALL queue").fetchall() == client.execute("SELECT id FROM jobs WHERE id > 1 ORDER BY id").fetchall()
