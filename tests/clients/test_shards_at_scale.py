"""What keeps a large sharded database off any one node: loads, pushed-down work, the online check, and views of the whole cluster."""

import itertools
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from nodes import HOST, NODES, cluster_in, until
from psycopg import errors

TABLES = """
CREATE TABLE {0}users (id int PRIMARY KEY, name text, score int);
CREATE TABLE {0}orders (user_id int, id int, product int, total numeric, PRIMARY KEY (user_id, id));
CREATE TABLE {0}products (user_id int, id int, price int, PRIMARY KEY (user_id, id));
INSERT INTO {0}users SELECT n, 'u' || n % 5, nullif(n % 11, 3) FROM generate_series(1, 190) n;
INSERT INTO {0}orders SELECT n % 200, n, nullif(n % 4, 0), n % 97 FROM generate_series(1, 3000) n;
INSERT INTO {0}products SELECT n / 2, n % 2 + 1, n FROM generate_series(1, 300) n;
ANALYZE {0}users, {0}orders, {0}products"""
SHARD = """
ALTER TABLE {0}.users SHARD BY {0} (id); ALTER TABLE {0}.orders SHARD BY {0} (user_id) COLOCATE WITH {0}.users;
ALTER TABLE {0}.products SHARD BY {0} (user_id) COLOCATE WITH {0}.users; ALTER TABLE {0}.users SPLIT AT VALUES (70), (140)"""
JOIN, AGGREGATE, TOP = "a join'", "a join and a partial aggregate", "a top-N sort"
QUERIES = [
    (AGGREGATE, "SELECT name, count(*), sum(total * score) FROM users u JOIN orders o ON u.id = user_id GROUP BY 1 ORDER BY 1"),
    (AGGREGATE, "SELECT count(*), sum(score) FROM orders JOIN users u ON u.id = user_id WHERE u.id BETWEEN 20 AND 150 AND score > total"),
    (AGGREGATE, "SELECT count(*), count(score), max(name) FROM orders LEFT JOIN users u ON u.id = user_id AND score < total"),
    (AGGREGATE, "SELECT count(*) FROM orders WHERE NOT EXISTS (SELECT FROM users u WHERE u.id = user_id AND score > 4)"),
    (AGGREGATE, "SELECT sum(price * total) FROM orders o JOIN products p ON (p.user_id, p.id) = (o.user_id, product)"),
    (JOIN, "SELECT o.id, name FROM orders o JOIN users u ON u.id = user_id WHERE score > total ORDER BY 1"),
    (None, "SELECT o.id FROM orders o WHERE EXISTS (SELECT FROM users u WHERE u.id = user_id AND score = total) ORDER BY 1"),
    (None, "SELECT count(*), count(o.id), count(u.id) FROM users u FULL JOIN orders o ON u.id = user_id"),
    (None, "SELECT count(*) FROM orders JOIN users u ON u.id = product"),
    (TOP, "SELECT id, total::text AS shown FROM orders WHERE product > 1 ORDER BY total DESC, id LIMIT 7 OFFSET 2"),
    (TOP, "SELECT id FROM users ORDER BY score NULLS FIRST, name DESC, -id LIMIT 20"),
    (None, "SELECT count(*) FROM (SELECT FROM orders ORDER BY total FETCH FIRST 2 ROWS WITH TIES) AS tied"),
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("scale"), "--election-timeout", "2s") as made:
        made.found()
        made.value(TABLES.format(""))
        for method in ("hash", "range"):
            made.value(f"CREATE SCHEMA {method};" + TABLES.format(f"{method}."))
            made.value(SHARD.format(method))
        yield made


@pytest.mark.slow
@pytest.mark.parametrize("method", ["hash", "range"])
def test_joins_and_sorts_in_shards_give_what_ordinary_tables_give(cluster, method):
    own_writes = ["SELECT", "UPDATE users SET score = 2 WHERE id % 3 = 0", "DELETE FROM orders WHERE total > 94"]
    with cluster.connect() as plain, cluster.connect(cluster.follower(), f"-c search_path={method}") as sharded:
        for pushed, query in QUERIES:
            assert not pushed or pushed in str(sharded.execute(f"EXPLAIN {query}").fetchall()), query
        with plain.transaction(force_rollback=True), sharded.transaction(force_rollback=True):
            for write, (_, query) in itertools.product(own_writes, QUERIES):
                for connection in (plain, sharded):
                    connection.execute(write)
                assert sharded.execute(query).fetchall() == plain.execute(query).fetchall(), (write, query)
        with pytest.raises(errors.DivisionByZero):
            sharded.execute("SELECT sum(total / score) FROM orders JOIN users u ON u.id = user_id")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "key"),
    [
        ("CREATE UNIQUE INDEX ON wide (late)", "(late)=(1)"),
        ("CREATE UNIQUE INDEX CONCURRENTLY ON wide (late, body)", "(late, body)=(1, "),
        ("ALTER TABLE wide ADD UNIQUE (late) DEFERRABLE", "(late)=(1)"),
        ("ALTER TABLE wide ALTER id TYPE bigint USING late", "(id)=(1)"),
        ("ALTER TABLE wide ADD UNIQUE (rare) DEFERRABLE, ADD UNIQUE (id, late), ALTER late TYPE bigint", None),
    ],
)
def test_a_load_finds_equal_keys_that_are_far_apart(cluster, change, key):
    cluster.value("DROP TABLE IF EXISTS wide; CREATE TABLE wide (id int PRIMARY KEY, late int, rare int, body text)")
    cluster.value("ALTER TABLE wide SHARD BY HASH (id)")
    # The rows fill more than one batch of a load.
    cluster.value("INSERT INTO wide SELECT n, n % 2499, nullif(n, n / 2 * 2), repeat('x', 1000) FROM generate_series(1, 2500) n")
    if key is None:
        cluster.value(change)
    else:
        with pytest.raises(errors.UniqueViolation) as caught:
            cluster.value(change)
        assert caught.value.diag.message_detail.startswith(f"Key {key}")
    assert cluster.value("SELECT count(DISTINCT late) FROM wide", cluster.follower()) == 2499


def test_a_concurrent_build_does_not_take_another_for_abandoned(cluster):
    cluster.value("CREATE TABLE slow AS SELECT 1 AS n; CREATE TABLE quick (n int); ALTER TABLE slow SHARD BY HASH")
    waits = "SELECT count(*) FROM pg_locks WHERE relation = 'slow'::regclass AND NOT granted"
    with ThreadPoolExecutor() as pool, cluster.connect(cluster.leader()) as writer:
        with writer.transaction():
            writer.execute("INSERT INTO slow VALUES (2)")
            building = pool.submit(cluster.value, "CREATE INDEX CONCURRENTLY by_n ON slow (n)")
            until(lambda: cluster.value(waits, cluster.leader()))
            cluster.value("CREATE INDEX CONCURRENTLY second ON quick (n)")
        building.result()
    # A build that has lost its tree begins again, with a later one.
    assert cluster.value("SELECT 'by_n'::regclass::oid < 'second'::regclass::oid")


def test_the_check_covers_rows_and_replicas(cluster):
    assert cluster.command(cluster.follower(), "check") == "the check has found nothing wrong\n"
    cluster.value("CREATE TABLE notes (id int PRIMARY KEY REFERENCES hash.users); ALTER TABLE notes SHARD BY HASH (id)")
    cluster.value("SET session_replication_role = replica; INSERT INTO notes VALUES (1), (999)")
    assert "foreign key notes_id_fkey is violated by the row (id)=(999)" in cluster.command(cluster.follower(), "check")
    cluster.value("DROP TABLE notes")


def test_a_blocker_on_another_node_is_shown_and_can_be_ended(cluster):
    leader = cluster.leader()
    first, second = (node for node in NODES if node != leader)
    lock = "UPDATE hash.users SET name = name WHERE id = 1"
    with ThreadPoolExecutor() as pool, cluster.connect(second) as waiter, cluster.connect(first) as holder:
        pids = [connection.execute("SELECT pg_backend_pid()").fetchone()[0] for connection in (holder, waiter)]
        # The leader keeps an idle counterpart of a session that has forwarded a statement.
        holder.execute("CREATE TABLE forwarded ()")
        # A query makes the follower catch up. A write that met the new table only with its lease would move to the leader.
        holder.execute("SELECT 1")
        holder.execute("BEGIN")
        holder.execute(lock)
        waiting = pool.submit(waiter.execute, lock)
        until(lambda: cluster.value(f"SELECT pg_blocking_pids({pids[1]})", leader))
        locks = (
            "SELECT array_agg(concat_ws(' ', pid, granted) ORDER BY NOT granted, pid) FROM pg_locks WHERE relation = 'hash.users'::regclass"
        )
        sessions = "SELECT concat_ws(' ', node, state, wait_event, query) FROM orrery.cluster_activity WHERE pid = {} AND node <> {}"
        for node in NODES:
            assert cluster.value(f"{locks} AND locktype = 'tuple'", node) == [f"{pids[0]} t", f"{pids[1]} f"]
            assert {f"{pid} t" for pid in pids} <= set(cluster.value(f"{locks} AND mode = 'RowExclusiveLock'", node))
            assert cluster.value(sessions.format(pids[0], leader), node) == f"{first} idle in transaction {lock}"
            assert cluster.value(sessions.format(pids[1], leader), node) == f"{second} active tuple {lock}"
        cluster.value("CREATE ROLE low")
        with cluster.connect(leader, "-c role=low") as low:
            assert low.execute(sessions.format(pids[0], leader)).fetchone() == (f"{first} <insufficient privilege>",)
            with pytest.raises(errors.InsufficientPrivilege):
                low.execute(f"SELECT pg_terminate_backend({pids[0]})")
        assert cluster.value(f"SELECT pg_terminate_backend({pids[0]})", leader)
        assert waiting.result().rowcount == 1
        with pytest.raises(errors.AdminShutdown):
            holder.execute("COMMIT")
        until(lambda: not cluster.value(f"SELECT pg_cancel_backend({pids[0]})", second))
        assert cluster.value(f"SELECT pg_terminate_backend({pids[1]})", first)
        with pytest.raises(errors.AdminShutdown):
            waiter.execute("SELECT pg_sleep(60)")


def test_an_export_ignores_the_settings_of_its_database(cluster):
    cluster.value("CREATE DATABASE styled")
    with psycopg.connect(host=HOST, port=cluster.ports[cluster.leader()], user=cluster.user, dbname="styled", autocommit=True) as styled:
        styled.execute("CREATE TABLE t AS SELECT date '2020-02-03' AS day, 0.1234567890123456::float8 AS share, interval '-1 day -2h'")
        styled.execute("ALTER TABLE t SHARD BY HASH")
        for setting in [
            "datestyle = 'SQL, DMY'",
            "extra_float_digits = -10",
            "intervalstyle = sql_standard",
            "default_transaction_isolation = serializable",
        ]:
            styled.execute(f"ALTER DATABASE styled SET {setting}")
    exported = cluster.orrery("export", f"data{cluster.follower()}/styled.db")
    assert "2020-02-03\t0.1234567890123456\t-1 days -02:00:00\n" in exported.stdout, exported.stderr
