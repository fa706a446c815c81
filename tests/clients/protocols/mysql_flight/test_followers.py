"""MySQL's and Flight's clients on a cluster's follower, which has the leader run what needs it."""

from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pyarrow as pa
import pymysql
import pytest
from adbc_driver_flightsql import dbapi
from harness import HOST, run
from nodes import NODES, cluster_in, free_ports, until

DEADLOCK = 1213


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("followers"), "--election-timeout", "2s") as cluster:
        ports = iter(free_ports(2 * len(NODES)))
        cluster.mysql = {node: next(ports) for node in NODES}
        cluster.flight = {node: next(ports) for node in NODES}
        for node in NODES:
            cluster.start(node, "--mysql", str(cluster.mysql[node]), "--flight", str(cluster.flight[node]))
        cluster.found()
        yield cluster


@pytest.fixture(autouse=True)
def database(cluster):
    cluster.value("DROP TABLE IF EXISTS t CASCADE; CREATE TABLE t (id serial PRIMARY KEY, name text UNIQUE)")


def mysql(cluster, node=None, **options):
    return pymysql.connect(host=HOST, port=cluster.mysql[node or cluster.follower()], user=cluster.user, **options)


def rows(db, sql):
    with db.cursor() as cursor:
        cursor.execute(sql)
        return list(cursor.fetchall())


def refusal(db, sql):
    with pytest.raises(pymysql.Error) as raised:
        rows(db, sql)
    return raised.value.args[0]


def test_reads_stay_on_the_follower_and_see_every_write(cluster):
    # Even with --trust, a client that lacks a plugin waits for a switch to another.
    port = cluster.mysql[1]
    run("mariadb", "--no-defaults", f"-h{HOST}", f"-P{port}", f"-u{cluster.user}", "--default-auth=missing", given="SELECT 1")
    with mysql(cluster, autocommit=True) as follower, mysql(cluster, cluster.leader(), autocommit=True) as leader:
        for count, writer in enumerate([leader, follower] * 10, 1):
            rows(writer, f"INSERT INTO t (name) VALUES ('{count}')")
            assert writer.insert_id() == count
            assert rows(follower, "SELECT count(*), pg_is_in_recovery() FROM t") == [(count, 1)]


def test_an_error_undoes_only_its_statement(cluster):
    cluster.value("INSERT INTO t VALUES (0, 'old'); CREATE TABLE child (id int REFERENCES t); INSERT INTO child VALUES (0)")
    with mysql(cluster) as db:
        assert rows(db, "SELECT name FROM t") == [("old",)]
        assert refusal(db, "DELETE FROM t") == 1451
        rows(db, "INSERT INTO t (name) VALUES ('kept')")
        assert refusal(db, "INSERT INTO t (name) VALUES ('undone'), ('old')") == 1062
        assert refusal(db, "SELECT FROM FROM") == 1064
        assert rows(db, "SELECT name FROM t ORDER BY id") == [("old",), ("kept",)]
        assert cluster.value("SELECT count(*) FROM t") == 1
        db.commit()
        rows(db, "DELETE FROM t WHERE id > 0")
        db.rollback()
    assert cluster.value("SELECT count(*) FROM t") == 2


def test_the_role_and_the_settings_go_along(cluster):
    cluster.value("CREATE ROLE reader; GRANT SELECT ON t TO reader")
    with mysql(cluster, autocommit=True) as db:
        rows(db, "SET time_zone = 'Asia/Tokyo'")
        assert rows(db, "INSERT INTO t (name) VALUES (current_setting('TimeZone')) RETURNING name") == [("Asia/Tokyo",)]
        rows(db, "SET ROLE reader")
        assert refusal(db, "DELETE FROM t") == 1142


def test_variables_follow_a_transaction_on_the_leader(cluster):
    with mysql(cluster, autocommit=True) as db:
        before = rows(db, "SELECT @@time_zone")
        for end, after in ("ROLLBACK", before), ("COMMIT", [("Asia/Tokyo",)]):
            for statement in "BEGIN", "INSERT INTO t (name) VALUES ('moves')", "SET timezone TO 'Asia/Tokyo'":
                rows(db, statement)
            assert rows(db, "SELECT @@time_zone") == [("Asia/Tokyo",)]
            rows(db, end)
            assert rows(db, "SELECT @@time_zone") == after


def test_a_cancellation_reaches_the_leader(cluster):
    node = cluster.follower()
    with mysql(cluster, node, autocommit=True) as db, mysql(cluster, node, autocommit=True) as other, ThreadPoolExecutor() as pool:
        sleeping = pool.submit(refusal, db, "INSERT INTO t (name) SELECT 'late' FROM pg_sleep(100)")
        until(lambda: cluster.value("SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query ILIKE 'INSERT%'"))
        rows(other, f"KILL QUERY {db.thread_id()}")
        assert sleeping.result() == 1317
        assert rows(db, "SELECT count(*) FROM t") == [(0,)]


def test_flight_creates_loads_and_reads_in_one_transaction(cluster):
    table = pa.table({"n": range(50_000), "price": pa.array([Decimal("1.50")] * 50_000, pa.decimal128(9, 2))})
    login = {"username": cluster.user, "password": "unused"}
    with dbapi.connect(f"grpc://{HOST}:{cluster.flight[cluster.follower()]}", db_kwargs=login) as db, db.cursor() as cursor:
        for count in range(1, 10):
            cluster.value("INSERT INTO t DEFAULT VALUES")
            assert rows(db, "SELECT count(*) FROM t") == [(count,)]
        assert cursor.adbc_ingest("prices", table) == len(table)
        cursor.executemany("INSERT INTO t (name) VALUES ($1)", [("a",), ("b",)])
        assert cursor.execute("SELECT * FROM prices ORDER BY n").fetch_arrow_table() == table
        assert cluster.value("SELECT to_regclass('prices') IS NULL")
        db.commit()
    assert cluster.value("SELECT (SELECT count(*) FROM prices) + count(name) FROM t") == len(table) + 2


def test_connections_outlast_a_handover(cluster):
    connections = [mysql(cluster, node) for node in NODES]
    for _ in range(2):
        for db in connections:
            rows(db, "INSERT INTO t DEFAULT VALUES")
            db.commit()
        cluster.value(f"ALTER CLUSTER TRANSFER LEADERSHIP TO NODE {cluster.follower()}")
    assert cluster.value("SELECT count(*) FROM t") == 2 * len(NODES)


def test_a_lost_leader_takes_open_transactions_and_locks_with_it(cluster):
    writer, locker = mysql(cluster), mysql(cluster, autocommit=True)
    rows(writer, "INSERT INTO t (name) VALUES ('lost')")
    rows(locker, "SELECT pg_advisory_lock(1)")
    committer = mysql(cluster)
    rows(committer, "INSERT INTO t (name) VALUES ('late')")
    cluster.kill(cluster.leader())
    assert refusal(writer, "INSERT INTO t (name) VALUES ('refused')") == DEADLOCK
    assert refusal(locker, "SELECT 1")
    cluster.leader()
    assert refusal(committer, "COMMIT") == DEADLOCK
    assert rows(committer, "SELECT name FROM t") == []
    rows(writer, "INSERT INTO t (name) VALUES ('again')")
    writer.commit()
    assert rows(writer, "SELECT name FROM t") == [("again",)]
