"""Logical replication: PostgreSQL as a subscriber, pg_recvlogical, and the commands of the protocol."""

import os
import signal
import ssl
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from urllib.parse import urljoin

import psycopg
import pytest
from harness import HOST, run, serve
from nodes import until
from subscriber import subscribed, wait_until_equal

PUBLISHED = "CREATE TABLE t (id int PRIMARY KEY, a text); CREATE PUBLICATION p FOR TABLE t"
SLOT = "SELECT pg_create_logical_replication_slot('s', 'pgoutput')"
RECEIVE = "pg_recvlogical -S s --start --no-loop -f - -o proto_version=1 -o publication_names=p -d".split()
START = "START_REPLICATION SLOT s LOGICAL {} (proto_version '1', publication_names 'p')"
CHANGES = "SELECT data FROM pg_logical_slot_get_binary_changes('s', NULL, NULL, 'proto_version', '1', 'publication_names', 'p')"


def replication(**options):
    return psycopg.connect(replication="database", autocommit=True, prepare_threshold=None, **options)


def value(connection, query):
    return connection.execute(query).fetchone()[0]


def code(connection, command):
    with pytest.raises(psycopg.Error) as caught:
        connection.execute(command)
    return caught.value.sqlstate


def address(server, database):
    return f"host={HOST} port={server.port} user={server.user} password={server.password} dbname={database}"


@contextmanager
def receiving(connection, target):
    with subprocess.Popen([*RECEIVE, target], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
        try:
            until(lambda: value(connection, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"))
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("options", ["binary = false", "binary, streaming"])
def test_postgres_subscribes(server, database, connection, options):
    connection.execute("""
        CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TYPE pair AS (n int, m mood); CREATE DOMAIN small AS int;
        CREATE TABLE kinds (id int PRIMARY KEY, u int UNIQUE, m mood DEFAULT 'ok', ms mood[] DEFAULT '{sad}', p pair DEFAULT '(1,ok)',
            s small DEFAULT 1, ss small[] DEFAULT '{1}', n numeric(8, 2) DEFAULT 1.5, f float8 DEFAULT random(), c char(3) DEFAULT 'é',
            at timestamptz DEFAULT now(), j jsonb DEFAULT '{"a": [1]}', b bytea DEFAULT '\\x00ff', i interval DEFAULT '-1 day 2s',
            r regclass DEFAULT 'pg_class', rs regtype[] DEFAULT '{mood}',
            span int4range DEFAULT '[1,3)', words varchar(5)[] DEFAULT '{a,NULL}', g int GENERATED ALWAYS AS (id * 2) STORED);
        CREATE TABLE heap (a int REFERENCES kinds ON DELETE CASCADE, b text); ALTER TABLE heap REPLICA IDENTITY FULL;
        CREATE TABLE part (k int NOT NULL UNIQUE, secret text, v int); ALTER TABLE part REPLICA IDENTITY USING INDEX part_k_key;
        CREATE TABLE whole (id int PRIMARY KEY) PARTITION BY LIST (id);
        CREATE TABLE one PARTITION OF whole FOR VALUES IN (1); CREATE TABLE rest PARTITION OF whole DEFAULT;
        INSERT INTO kinds VALUES (1, 1), (2, 2); INSERT INTO heap VALUES (1), (1), (2);
        INSERT INTO part VALUES (1, 'x', 1), (2, 'x', 2), (4, 'x', 4); INSERT INTO whole VALUES (1), (2);
        CREATE PUBLICATION p FOR TABLE kinds, heap, whole, part (k, v) WHERE (k % 2 = 0) WITH (publish_via_partition_root)""")
    with subscribed(address(server, database), "p", options) as subscriber:
        for change in [
            "UPDATE kinds SET u = 0 WHERE id = 1; UPDATE kinds SET u = 1 WHERE id = 2; UPDATE kinds SET u = 2 WHERE id = 1",
            "UPDATE heap SET b = 'x'; DELETE FROM kinds WHERE id = 2; UPDATE part SET k = k + 11; UPDATE whole SET id = 3 WHERE id = 1",
            "INSERT INTO heap SELECT 1, repeat('x', n) FROM generate_series(1, 1500) n",
            "TRUNCATE kinds, heap, whole; INSERT INTO kinds VALUES (3)",
        ]:
            connection.execute(change)
            for table in ("kinds", "heap", "whole"):
                wait_until_equal(connection, subscriber, table)
            wait_until_equal(connection, subscriber, "part", "SELECT k, NULL::text, v FROM part WHERE k % 2 = 0")
        until(lambda: value(connection, "SELECT bool_and(flush_lsn = pg_current_wal_lsn() AND flush_lag > '0') FROM pg_stat_replication"))
        assert value(subscriber, "SELECT apply_error_count + sync_error_count FROM pg_stat_subscription_stats") == 0
        subscriber.execute(f"DROP SUBSCRIPTION {value(subscriber, 'SELECT subname FROM pg_subscription')}")
    assert value(connection, "SELECT count(*) FROM pg_replication_slots") == 0


def test_pg_recvlogical_resumes(database, connection):
    connection.execute(PUBLISHED)
    run("pg_recvlogical", "-d", database, "-S", "s", "--create-slot", "-P", "pgoutput")
    for number, word in enumerate(["first", "second"]):
        connection.execute("INSERT INTO t VALUES (%s, %s)", [number, word])
        received = subprocess.check_output([*RECEIVE, database, "-E", value(connection, "SELECT pg_current_wal_lsn()")])
        assert [it for it in ("first", "second") if it.encode() in received] == [word]
        until(lambda: not value(connection, "SELECT active FROM pg_replication_slots"))
    run("pg_recvlogical", "-d", database, "-S", "s", "--drop-slot")


def test_exported_snapshot_of_a_temporary_slot(connection):
    connection.execute(f"{PUBLISHED}; INSERT INTO t VALUES (1, 'before')")
    with replication() as sender:
        snapshot = sender.execute("CREATE_REPLICATION_SLOT s TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT").fetchone()[2]
        connection.execute("INSERT INTO t VALUES (2, 'after')")
        connection.execute("CHECKPOINT")
        connection.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'")
        assert connection.execute("SELECT a FROM t; COMMIT").fetchall() == [("before",)]
        assert code(connection, CHANGES) == "55006"
        assert [data[-5:] for (data,) in sender.execute(CHANGES) if data[:1] == b"I"] == [b"after"]
    until(lambda: not value(connection, "SELECT count(*) FROM pg_replication_slots"))


def test_refusals(server, connection):
    connection.execute(PUBLISHED)
    connection.execute(SLOT)
    with pytest.raises(psycopg.OperationalError, match="physical replication"):
        psycopg.connect(replication="true")
    with replication() as sender:
        for command, expected in {
            "BASE_BACKUP": "0A000",
            "START_REPLICATION 0/0": "0A000",
            "CREATE_REPLICATION_SLOT x PHYSICAL": "0A000",
            "CREATE_REPLICATION_SLOT x LOGICAL wal2json": "0A000",
            "CREATE_REPLICATION_SLOT x LOGICAL pgoutput (TWO_PHASE)": "0A000",
            "CREATE_REPLICATION_SLOT x LOGICAL pgoutput (SNAPSHOT 'use')": "25000",
            'CREATE_REPLICATION_SLOT "': "42601",
            "DROP_REPLICATION_SLOT é": "42704",
            "START_REPLICATION SLOT s LOGICAL 0/0": "22023",
            START.format("F/0"): "55000",
            "SELECT pg_create_logical_replication_slot('t' || n, 'pgoutput', true) FROM generate_series(1, 64) n": "53400",
        }.items():
            assert code(sender, command) == expected, command
        sender.execute("SET orrery.sandbox = queries")
        assert code(sender, "DROP_REPLICATION_SLOT s") == "25006"


def test_the_attribute_is_needed_throughout(server, database, connection):
    connection.execute(f"{PUBLISHED}; CREATE ROLE {database} LOGIN REPLICATION PASSWORD '{server.password}'")
    connection.execute(SLOT)
    with receiving(connection, f"dbname={database} user={database}") as process:
        connection.execute(f"ALTER ROLE {database} NOREPLICATION")
        assert "replication role" in process.communicate()[1]
    with pytest.raises(psycopg.OperationalError, match="replication role"):
        replication(user=database)
    connection.execute(f"DROP ROLE {database}")


def test_a_silent_subscriber_loses_its_connection(database, connection):
    connection.execute(PUBLISHED)
    connection.execute(SLOT)
    with receiving(connection, f"dbname={database} options=-cwal_sender_timeout=2s") as process, replication() as sender:
        assert code(sender, START.format("0/0")) == "55006"
        process.send_signal(signal.SIGSTOP)
        sender.execute("DROP_REPLICATION_SLOT s WAIT")


def test_a_slot_beyond_the_limit_is_lost(server, database, connection):
    connection.execute(PUBLISHED)
    connection.execute(SLOT)
    connection.execute("ALTER SYSTEM SET max_slot_wal_keep_size = '64kB'")
    for number, status in enumerate(["reserved", "lost"]):
        connection.execute("INSERT INTO t VALUES (%s, repeat('x', 100000 * %s))", [number, number])
        until(lambda it=status: connection.execute("CHECKPOINT") and value(connection, "SELECT wal_status FROM pg_replication_slots") == it)
    assert code(connection, CHANGES) == code(connection, "SELECT pg_replication_slot_advance('s', 'F/0')") == "55000"
    request = urllib.request.Request(urljoin(server.url, "/api/v1/metrics"), headers={"Authorization": f"Bearer {server.token}"})
    metrics = urllib.request.urlopen(request, context=ssl.create_default_context(cafile=server.certificate)).read().decode()
    assert f'orrery_replication_slot_lag_bytes{{database="{database}",slot="s"}} 100' in metrics


def test_shutdown_with_a_sender_keeps_slots_and_limit(tmp_path):
    with ExitStack() as later:
        with serve(tmp_path) as own, psycopg.connect(address(own, "postgres"), autocommit=True) as connection:
            for statement in (PUBLISHED, SLOT, "ALTER SYSTEM SET max_slot_wal_keep_size = 5"):
                connection.execute(statement)
            process = later.enter_context(receiving(connection, address(own, "postgres")))
        assert process.wait() != 0
    query = "SELECT slot_name || '=' || current_setting('max_slot_wal_keep_size') FROM pg_replication_slots"
    assert "s=5MB" in run(os.environ["ORRERY"], tmp_path / "data/postgres.db", "-c", query)


def test_all_tables_include_one_that_is_being_created(connection):
    connection.execute(SLOT)
    with ThreadPoolExecutor() as pool, psycopg.connect() as creator, psycopg.connect(autocommit=True) as observer:
        creator.execute("CREATE TABLE t (a int)")
        published = pool.submit(connection.execute, "CREATE PUBLICATION p FOR ALL TABLES")
        until(lambda: published.done() or value(observer, "SELECT count(*) FROM pg_locks WHERE NOT granted"))
    connection.execute("INSERT INTO t VALUES (1)")
    assert bytes(data[0] for (data,) in connection.execute(CHANGES)) == b"BRIC"


def test_a_hypertable_is_one_table(connection):
    connection.execute("""
        CREATE EXTENSION timescaledb; CREATE TABLE m (at date NOT NULL, v int); SELECT create_hypertable('m', 'at');
        INSERT INTO m VALUES ('2020-01-01', 1); CREATE PUBLICATION p FOR ALL TABLES; ALTER TABLE m REPLICA IDENTITY FULL""")
    connection.execute(SLOT)
    assert connection.execute("SELECT tablename FROM pg_publication_tables").fetchall() == [("m",)]
    connection.execute("INSERT INTO m VALUES ('2021-01-01', 2); UPDATE m SET v = 3; DELETE FROM m; TRUNCATE m")
    messages = [data for (data,) in connection.execute(CHANGES)]
    assert bytes(it[0] for it in messages) == b"BRIUUDDTC" and b"public\0m\0f" in messages[1]


def test_dumps_and_psql(connection, tmp_path):
    schema = """
        CREATE SCHEMA s; CREATE TABLE t (id int NOT NULL UNIQUE, a text, b int); ALTER TABLE t REPLICA IDENTITY USING INDEX t_id_key;
        CREATE PUBLICATION "P" FOR TABLE t (id, a) WHERE (id > 1) WITH (publish = 'update'); COMMENT ON PUBLICATION "P" IS 'note';
        CREATE PUBLICATION q FOR TABLES IN SCHEMA s; CREATE PUBLICATION r FOR ALL TABLES"""
    run(os.environ["ORRERY"], tmp_path / "a.orrery", "-c", schema)
    run("psql", "-X", "-v", "ON_ERROR_STOP=1", given=run(os.environ["ORRERY"], "export", tmp_path / "a.orrery"))
    dump = run("pg_dump")
    for line in [
        "CREATE PUBLICATION \"P\" WITH (publish = 'update')",
        'ALTER PUBLICATION "P" ADD TABLE ONLY public.t (id, a) WHERE ((id > 1))',
        "COMMENT ON PUBLICATION \"P\" IS 'note'",
        "ALTER PUBLICATION q ADD TABLES IN SCHEMA s",
        "CREATE PUBLICATION r FOR ALL TABLES",
        "REPLICA IDENTITY USING INDEX t_id_key",
    ]:
        assert line in dump
    assert '"public.t" (id, a) WHERE (id > 1)' in run("psql", "-Xc", r"\dRp+")
    assert '"P" (id, a) WHERE (id > 1)\n    "r"' in run("psql", "-Xc", r"\d t")
