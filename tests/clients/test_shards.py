"""Sharded tables on real processes. The slice `shards` has the long tests."""

import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from nodes import NODES, cluster_in, until
from psycopg import errors

SCHEMA = """
CREATE TABLE tenants (id int PRIMARY KEY, name text UNIQUE);
CREATE TABLE orders (tenant int REFERENCES tenants ON DELETE CASCADE, id serial, total int, PRIMARY KEY (tenant, id));
CREATE TABLE plain AS SELECT 0 AS n;
INSERT INTO tenants SELECT n, 't' || n FROM generate_series(1, 30) n;
ALTER TABLE tenants SHARD BY RANGE (id);
ALTER TABLE orders SHARD BY RANGE (tenant) COLOCATE WITH tenants;
ALTER TABLE tenants SPLIT AT VALUES (10), (20);
INSERT INTO orders (tenant, total) SELECT id, 10 FROM tenants"""
TOTAL = "SELECT sum(total) FROM orders JOIN tenants ON tenants.id = tenant"
MOVE = "UPDATE orders SET total = total + {} WHERE tenant = {}"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("shards"), "--election-timeout", "1s") as made:
        made.found()
        made.value(SCHEMA)
        yield made


def ranges(cluster):
    return cluster.value("SELECT string_agg(concat(start_key, '..', end_key), ' ') FROM orrery.shards WHERE relation = 'orders'")


def test_constraints_and_refusals(cluster):
    for sql, code in [
        ("INSERT INTO tenants VALUES (99, 't1')", "23505"),
        ("INSERT INTO orders VALUES (99, 0, 0)", "23503"),
        ("ALTER TABLE orders SHARD BY HASH (id)", "42P16"),
        ("ALTER TABLE orders SHARD BY HASH (tenant) COLOCATE WITH tenants", "42804"),
        ("ALTER TABLE orders DROP CONSTRAINT orders_pkey", "0A000"),
        ("ALTER TABLE orders SPLIT AT VALUES (NULL)", "22023"),
        ("ALTER TABLE plain SPLIT AT VALUES (1)", "55000"),
        ("CREATE ROLE low; ALTER TABLE plain OWNER TO low; SET ROLE low; ALTER TABLE plain SHARD BY HASH", "42501"),
    ]:
        with pytest.raises(psycopg.Error) as caught:
            cluster.value(sql, 2)
        assert caught.value.sqlstate == code, sql
    assert [cluster.value(TOTAL, node) for node in NODES] == [300] * 3


def test_a_transaction_keeps_its_locks_over_a_split_and_its_reversal(cluster):
    with cluster.connect() as writer, writer.transaction():
        writer.execute(MOVE.format(1, 16))
        cluster.value("ALTER TABLE orders SPLIT AT VALUES (15)")
        assert ranges(cluster) == "..10 10..15 15..20 20.."
        with pytest.raises(errors.LockNotAvailable):
            cluster.value("SELECT FROM orders WHERE tenant = 16 FOR UPDATE NOWAIT")
        decision = cluster.value("SELECT id FROM orrery.shard_decisions WHERE action LIKE 'split % at (15)'")
        cluster.value(f"ALTER SYSTEM REVERT SHARD DECISION {decision}")
        writer.execute(MOVE.format(-1, 1))
    assert (ranges(cluster), cluster.value(TOTAL)) == ("..10 10..20 20..", 300)


@pytest.mark.parametrize("lock", ["UPDATE plain SET n = 1", "SELECT pg_advisory_xact_lock(1)"])
def test_a_deadlock_between_a_shard_and_another_lock(cluster, lock):
    with cluster.connect() as one, cluster.connect() as other, ThreadPoolExecutor() as pool:
        one.execute("BEGIN; " + MOVE.format(0, 25))
        other.execute(f"BEGIN; {lock}")
        waiting = pool.submit(one.execute, f"{lock}; COMMIT")
        with pytest.raises(errors.DeadlockDetected):
            other.execute(MOVE.format(0, 25))
        waiting.result()


def is_on_follower(connection):
    return connection.execute("SELECT pg_is_in_recovery()").fetchone()[0]


def begin_on_follower(connection, sql):
    """The first statement after a schema change may go to the leader."""
    until(lambda: connection.execute("ROLLBACK") and connection.execute(f"BEGIN; {sql}") and is_on_follower(connection))


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE plain SET n = 2",
        "SAVEPOINT s; DELETE FROM orders; UPDATE plain SET n = 3; ROLLBACK TO s",
        "SET work_mem = '5MB'",
        "NOTIFY c",
        "CREATE INDEX i ON orders (total); DROP INDEX i",
    ],
)
def test_a_writer_on_a_follower_moves_to_the_leader(cluster, statement):
    with cluster.connect(cluster.follower()) as writer:
        begin_on_follower(writer, MOVE.format(0, 3))
        (new,) = writer.execute("INSERT INTO orders (tenant, total) VALUES (%s, 7) RETURNING id", [25]).fetchone()
        assert is_on_follower(writer)
        with pytest.raises(errors.LockNotAvailable):
            cluster.value("BEGIN; LOCK TABLE orders IN SHARE MODE NOWAIT")
        writer.execute(statement)
        assert not is_on_follower(writer)
        with pytest.raises(errors.LockNotAvailable):
            cluster.value("SET lock_timeout = 50; " + MOVE.format(0, 3))
        assert writer.execute("SELECT id, total FROM orders WHERE id = lastval()").fetchall() == [(new, 7)]
        writer.execute("COMMIT")
        assert writer.execute("DELETE FROM orders WHERE id = %s", [new]).rowcount == 1
    assert cluster.value(TOTAL) == 300


@pytest.mark.parametrize(("end", "kept"), [("COMMIT", "b"), ("ROLLBACK", "a")])
def test_settings_move_with_their_transaction(cluster, end, kept):
    show = "SELECT current_setting('app.local'), current_setting('app.kept'), current_user::text"
    with cluster.connect(cluster.follower(), "-c app.local=a -c app.kept=a") as writer:
        begin_on_follower(writer, MOVE.format(0, 3))
        writer.execute("SELECT set_config('app.local', %s, true), set_config('app.kept', 'b', false)", ["b"])
        writer.execute("SET LOCAL ROLE pg_read_all_data")
        assert is_on_follower(writer)
        writer.execute("NOTIFY c")
        assert writer.execute(show).fetchone() == ("b", "b", "pg_read_all_data")
        writer.execute(end)
        assert writer.execute(show).fetchone() == writer.execute(f"{show} FROM plain FOR SHARE").fetchone() == ("a", kept, cluster.user)


def test_a_follower_locks_the_rows_that_it_refers_to(cluster):
    cluster.value("""CREATE TABLE kinds (id int PRIMARY KEY); INSERT INTO kinds VALUES (1), (2);
        CREATE TABLE things (kind int REFERENCES kinds); ALTER TABLE things SHARD BY HASH""")
    with cluster.connect(cluster.follower()) as writer, cluster.connect() as other, ThreadPoolExecutor() as pool:
        begin_on_follower(writer, "INSERT INTO things VALUES (1)")
        other.execute("BEGIN; DELETE FROM kinds WHERE id = 2")
        waiting = pool.submit(other.execute, "DELETE FROM kinds; COMMIT")
        with pytest.raises(errors.DeadlockDetected):
            writer.execute("INSERT INTO things VALUES (2)")
        waiting.result()


def test_only_the_leader_looks_for_referrers_that_are_not_sharded(cluster):
    with cluster.connect() as client, client.transaction(force_rollback=True):
        assert "on the transaction's node" in client.execute("EXPLAIN DELETE FROM tenants").fetchall()[-1][0]
        client.execute("CREATE TABLE notes (tenant int REFERENCES tenants)")
        assert "on the cluster's leader" in client.execute("EXPLAIN DELETE FROM tenants").fetchall()[-1][0]


def test_a_handover_waits_for_a_writer_on_a_follower(cluster):
    node = cluster.follower()
    with cluster.connect(node) as writer, ThreadPoolExecutor() as pool:
        begin_on_follower(writer, MOVE.format(0, 3))
        handover = pool.submit(cluster.command, node, "transfer", str(node))
        until(lambda: any("handing the leadership over" in cluster.log(it) for it in NODES))
        writer.execute("COMMIT")
        handover.result()
    assert cluster.leader() == node


def test_filters_and_aggregates_in_shards(cluster):
    query = "SELECT tenant % 2, count(*), avg(total), max(tenant) FILTER (WHERE tenant < 9) FROM {} WHERE total > 0 GROUP BY 1 ORDER BY 1"
    with cluster.connect() as client, client.transaction(force_rollback=True):
        plan = str(client.execute("EXPLAIN SELECT sum(total) FROM orders WHERE total > 1").fetchall())
        assert "In the shards of orders: a filter" in plan and "In the shards of orders: a partial aggregate" in plan
        for tenant in (7, 8):
            assert client.execute(query.format("orders")).fetchall() == client.execute(query.format("(TABLE orders OFFSET 0) o")).fetchall()
            client.execute(MOVE.format(-100, tenant))
    with pytest.raises(errors.DivisionByZero):
        cluster.value("SELECT sum(1 / (tenant - 25)) FROM orders")


def test_rows_count_before_their_checkpoint(cluster):
    assert until(lambda: cluster.value("SELECT min(bytes) > 0 AND pg_relation_size('orders') > 0 FROM orrery.shards"))


def test_time_travel_views_and_the_result_cache_follow_commits(cluster):
    query = "SELECT sum(total) FROM orders WHERE tenant < 10"
    with cluster.connect(cluster.follower(), "-c orrery.result_cache=always") as reader:
        # After a change of the leader, commit times may be ahead of the clock.
        time.sleep(1)
        (before,), then = reader.execute(query).fetchone(), cluster.value("SELECT now()::text")
        cluster.value(f"{MOVE.format(5, 2)}; {MOVE.format(-5, 22)}")
        assert reader.execute(query).fetchone() == (before + 5,)
    assert cluster.value(query.replace("orders", f"orders AS OF SYSTEM TIME '{then}'")) == before
    cluster.value(f"CREATE MATERIALIZED VIEW low WITH (incremental) AS {query}")
    cluster.value(f"{MOVE.format(5, 2)}; {MOVE.format(-5, 22)}")
    assert cluster.value("TABLE low", cluster.follower()) == before + 10
    cluster.value("DROP MATERIALIZED VIEW low")


def test_a_table_becomes_sharded_beside_a_writer(cluster):
    cluster.value("CREATE TABLE live (id int PRIMARY KEY, body text UNIQUE); INSERT INTO live VALUES (1, 'a'), (2, 'b')")
    with cluster.connect() as writer, ThreadPoolExecutor() as pool:
        writer.execute("BEGIN; DELETE FROM live WHERE id = 1; UPDATE live SET body = 'a'; INSERT INTO live VALUES (3, 'c')")
        sharding = pool.submit(cluster.value, "ALTER TABLE live SHARD BY HASH (id)")
        until(lambda: cluster.value("SELECT count(*) FROM pg_locks WHERE NOT granted"))
        writer.execute("COMMIT")
        sharding.result()
        assert writer.execute("INSERT INTO live VALUES (4, 'b'), (5, 'c') ON CONFLICT DO NOTHING").rowcount == 1
        assert writer.execute("TABLE live").fetchall() == [(2, "a"), (3, "c"), (4, "b")]
        assert "rows of live are in shards" in str(writer.execute("EXPLAIN TABLE live").fetchall())


@pytest.mark.slow
def test_an_index_is_built_beside_a_steady_writer_on_a_follower(cluster):
    with cluster.connect(cluster.follower()) as writer, ThreadPoolExecutor() as pool:
        begin_on_follower(writer, MOVE.format(0, 3))
        writer.execute("COMMIT")
        with cluster.connect(None, "-c lock_timeout=60s") as owner:
            for sql in ("CREATE INDEX CONCURRENTLY steady ON orders (total)", "DROP INDEX CONCURRENTLY steady"):
                changing = pool.submit(owner.execute, sql)
                while not changing.done():
                    writer.execute(MOVE.format(0, 3))
                changing.result()


def test_split_points_end_with_the_encoding_of_their_key(cluster):
    starts = "SELECT string_agg(start_key, ' ') FROM orrery.shards WHERE relation = 'scaled'"
    cluster.value("CREATE TABLE scaled (k numeric(5, 1) PRIMARY KEY); INSERT INTO scaled VALUES (1), (9)")
    cluster.value("ALTER TABLE scaled SHARD BY RANGE (k)")
    cluster.value("ALTER TABLE scaled SPLIT AT VALUES (3.5)")
    for ty, expected in [("numeric(4, 1)", "3.5"), ("numeric(8, 3)", None)]:
        cluster.value(f"ALTER TABLE scaled ALTER k TYPE {ty}")
        assert (cluster.value(starts), cluster.value("SELECT sum(k) FROM scaled")) == (expected, 10)
    cluster.value("DROP TABLE scaled")


def test_an_erasure_ends_only_the_snapshots_of_its_own_tables(cluster):
    cluster.value("CREATE TABLE people AS SELECT 1 AS id; ALTER TABLE people SHARD BY HASH")
    with cluster.connect(cluster.follower()) as reader:
        reader.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; {TOTAL}")
        cluster.value("ERASE FROM people")
        cluster.value("SELECT count(*) FROM people", cluster.follower())
        assert reader.execute(TOTAL).fetchone() == (300,)
        with pytest.raises(psycopg.Error, match="rows were erased"):
            reader.execute("TABLE people")


def test_a_backup_is_one_plain_file(cluster):
    cluster.value("CREATE TABLE gone AS SELECT 'a dropped ' || 'row' AS body; ALTER TABLE gone SHARD BY HASH")
    cluster.value("DROP TABLE gone")
    done = cluster.orrery("backup", f"data{cluster.leader()}/postgres.db", "copy.db")
    assert done.returncode == 0, done.stderr
    assert "300" in cluster.orrery("copy.db", "-c", TOTAL).stdout
    assert b"a dropped row" not in (cluster.home / "copy.db").read_bytes()
    assert cluster.orrery("check", "copy.db").returncode == 0


def test_a_node_that_lost_its_disk_gets_each_row_once(cluster):
    cluster.value("CREATE TABLE once AS SELECT 'a row of a shard' AS body; ALTER TABLE once SHARD BY HASH")
    node = cluster.follower()
    cluster.kill(node)
    shutil.rmtree(cluster.home / f"data{node}")
    cluster.start(node)
    cluster.leader()
    until(lambda: any(b"a row of a shard" in it.read_bytes() for it in cluster.home.glob(f"data{node}/shards/*/*/shard.db")))
    assert b"a row of a shard" not in (cluster.home / f"data{node}/postgres.db").read_bytes()
    assert cluster.value(TOTAL, node) == 300


@pytest.mark.slow
def test_a_node_with_shards_is_not_removed_and_all_can_restart(cluster):
    assert "drain 3" in cluster.command(1, "remove", "3")
    assert "needs 3 nodes" in cluster.command(1, "drain", "3")
    cluster.stop(1)
    assert "need a running cluster" in cluster.orrery("data1/postgres.db", "-c", TOTAL).stderr
    cluster.kill(2)
    cluster.kill(3)
    for node in NODES:
        cluster.start(node)
    assert cluster.value(TOTAL, cluster.follower()) == 300
    until(lambda: not cluster.value("SELECT bool_or(is_changing) FROM orrery.shards"))


def test_leaving_the_cluster_gathers_the_shards(cluster):
    for node in NODES:
        cluster.kill(node)
    (folder,) = cluster.home.glob("data2/shards/*")
    shutil.rmtree(next(folder.glob("[0-9]*")))
    assert "lacks some" in cluster.orrery("cluster", "leave", "data2/postgres.db").stderr
    shutil.copytree(cluster.home / "data3/shards", folder.parent, dirs_exist_ok=True)
    for command in (["cluster", "leave"], ["cluster", "leave"], ["check"]):
        done = cluster.orrery(*command, "data2/postgres.db")
        assert done.returncode == 0, done.stdout + done.stderr
    assert "301" in cluster.orrery("data2/postgres.db", "-c", MOVE.format(1, 1), "-c", TOTAL).stdout


@pytest.mark.slow
def test_no_row_is_lost_when_each_node_is_emptied_once_it_may_stop(tmp_path):
    with cluster_in(tmp_path, "--election-timeout", "1s") as cluster:
        cluster.found()
        cluster.value(SCHEMA)

        def may_stop(node):
            return cluster.orrery("cluster", "may-stop", "--data", f"data{node}").returncode == 0

        for node in NODES:
            until(lambda node=node: may_stop(node))
            cluster.stop(node)
            assert not may_stop(node % len(NODES) + 1)
            shutil.rmtree(tmp_path / f"data{node}")
            cluster.start(node)
        until(lambda: may_stop(1))
        assert cluster.value(TOTAL) == 300
