"""Any node takes any statement: what a client of one follower sees, also while leaders change."""

import asyncio
import json
import os
import signal
import socket
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import asyncpg
import psycopg
import pytest
from nodes import HOST, NODES, Cluster, cluster_in, free_ports, until
from psycopg import errors

HERE = "SELECT pg_is_in_recovery()"


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("c")) as made:
        made.web = dict(zip(NODES, free_ports(3), strict=True))
        yield made


@pytest.fixture
def cluster(shared):
    for node in set(NODES) - set(shared.processes):
        shared.start(node, "--http", f"{HOST}:{shared.web[node]}")
    shared.leader()
    shared.value("DROP TABLE IF EXISTS t CASCADE; CREATE TABLE t (id serial PRIMARY KEY, v text)")
    return shared


@pytest.fixture
def client(cluster):
    with cluster.connect(cluster.follower()) as connection:
        yield connection


def one(connection, sql, *values, prepare=None):
    return connection.execute(sql, values or None, prepare=prepare).fetchone()[0]


def test_a_transaction_moves_at_its_first_write_and_reads_come_back(client):
    who = "(now(), pg_backend_pid(), inet_client_port(), current_user)::text"
    with client.transaction():
        before = one(client, f"SELECT {who}")
        assert one(client, HERE)
        assert one(client, f"INSERT INTO t (v) VALUES ({who}) RETURNING v") == before
        assert not one(client, HERE)
    assert (one(client, HERE), one(client, "SELECT count(*) FROM t"), one(client, "SELECT lastval()")) == (True, 1, 1)
    for modes, stays in (("REPEATABLE READ READ ONLY", True), ("REPEATABLE READ", False), ("SERIALIZABLE READ ONLY", False)):
        client.execute(f"BEGIN ISOLATION LEVEL {modes}")
        assert one(client, HERE) == stays
        client.execute("COMMIT")


@pytest.mark.parametrize("end", ["ROLLBACK", "COMMIT"])
def test_a_text_may_end_a_failed_block_and_write(client, end):
    client.execute("BEGIN")
    with pytest.raises(errors.DivisionByZero):
        client.execute("SELECT 1 / 0")
    with pytest.raises(errors.InFailedSqlTransaction):
        client.execute("INSERT INTO t DEFAULT VALUES; INSERT INTO t DEFAULT VALUES")
    assert client.execute(f"{end}; INSERT INTO t DEFAULT VALUES").statusmessage == "ROLLBACK"
    assert one(client, "SELECT count(*) FROM t") == 1


def exchange(connection, *messages):
    """Sends messages past the driver, and returns the types of the answers up to ReadyForQuery."""
    with socket.socket(fileno=os.dup(connection.fileno())) as raw, raw.makefile("rb") as answers:
        raw.settimeout(30)
        raw.sendall(b"".join(tag + (len(body) + 4).to_bytes(4) + body for tag, body in messages))
        tags = b""
        while not tags.endswith(b"Z"):
            tags += answers.read(1)
            answers.read(int.from_bytes(answers.read(4)) - 4)
        return tags


def test_a_bound_portal_moves_with_its_transaction(client):
    parse_query, bind = (b"P", b"q\0SELECT 7\0\0\0"), (b"B", b"\0q\0" + bytes(6))
    parse_write, execute = (b"P", b"w\0INSERT INTO t DEFAULT VALUES\0\0\0"), (b"E", bytes(5))
    assert exchange(client, parse_query, bind, parse_write, execute, (b"S", b"")) == b"121DCZ"


def test_a_text_is_complete_only_after_its_commit(client):
    client.execute("ALTER TABLE t ADD UNIQUE (v) DEFERRABLE INITIALLY DEFERRED")
    insert = b"INSERT INTO t (v) VALUES ('same');"
    assert exchange(client, (b"Q", insert * 2 + b"\0")) == b"CEZ"
    assert exchange(client, (b"Q", b"SELECT 1;" + insert + b"\0")) == b"TDCCZ"


def test_a_follower_explains_writes(client):
    with client.transaction():
        assert "Update" in one(client, "EXPLAIN UPDATE t SET v = 'a' WHERE id = 1")
        assert one(client, HERE)


def test_writes_that_the_text_does_not_show(client):
    body = "BEGIN INSERT INTO t DEFAULT VALUES; RETURN 1; EXCEPTION WHEN OTHERS THEN RETURN 0; END"
    client.execute(f"CREATE OR REPLACE FUNCTION f() RETURNS int LANGUAGE plpgsql AS '{body}'")
    client.execute("CREATE VIEW numbers AS SELECT nextval('t_id_seq'); PREPARE p (bigint) AS SELECT $1")
    hidden = ["SELECT * FROM f()", "TABLE numbers", "EXECUTE p (nextval('t_id_seq'))", "WITH d AS (DELETE FROM t RETURNING id) TABLE d"]
    assert [one(client, sql) for sql in hidden] == [1, 2, 3, 1]


def test_monitoring_that_guards_the_transaction_number_sees_a_follower(client):
    guarded = "SELECT pg_is_in_recovery(), CASE WHEN pg_is_in_recovery() THEN NULL ELSE txid_current() END"
    assert client.execute(guarded).fetchone() == (True, None)
    with client.transaction():
        assert client.execute(guarded).fetchone() == (True, None)


@pytest.mark.parametrize("body", ["txid_current()", "(SELECT txid_current() FROM pg_class LIMIT 1)"])
def test_a_stable_routine_gets_the_number_that_the_transaction_keeps(client, body):
    client.execute(f"CREATE OR REPLACE FUNCTION number() RETURNS bigint STABLE LANGUAGE plpgsql AS 'BEGIN RETURN {body}; END'")
    with client.transaction(force_rollback=True):
        number = one(client, "SELECT number()")
        client.execute("CREATE TABLE numbered ()")
        assert one(client, "SELECT number()") == number
    client.execute("BEGIN READ ONLY")
    assert one(client, "SELECT number() > 0 AND pg_is_in_recovery()")
    client.execute("COMMIT")


def test_a_number_beside_pg_is_in_recovery_is_the_one_that_is_kept(client):
    assert client.execute("SELECT pg_is_in_recovery(), txid_current_if_assigned()", prepare=True).fetchone() == (True, None)
    with client.transaction():
        number = one(client, "SELECT txid_current(), pg_is_in_recovery()")
        assert one(client, "INSERT INTO t (v) VALUES (txid_current()) RETURNING v::bigint") == number


def test_a_pipeline_without_begin_keeps_its_number(client):
    client.execute("CREATE OR REPLACE FUNCTION number() RETURNS bigint STABLE LANGUAGE plpgsql AS 'BEGIN RETURN txid_current(); END'")
    with client.pipeline():
        first = client.execute("SELECT number() AS in_a_pipeline")
        stored = client.execute("INSERT INTO t (v) VALUES (txid_current()) RETURNING v::bigint")
    assert first.fetchall() == stored.fetchall()


def test_settings_and_roles_are_the_same_on_both_nodes(client):
    shown = "concat_ws(' ', current_user, current_setting('a.b'), current_setting('work_mem'), timestamptz '2020-01-02 12:00Z')"
    client.execute("CREATE ROLE guest; GRANT ALL ON t, t_id_seq TO guest")
    client.execute("SET ROLE guest; SET a.b = 'x'; SET work_mem = '5MB'; SET TIME ZONE -3.5; SET DateStyle = 'German'")
    assert one(client, f"INSERT INTO t (v) VALUES ({shown}) RETURNING v") == one(client, f"SELECT {shown}")
    with pytest.raises(errors.InsufficientPrivilege):
        client.execute("DROP TABLE t")
    client.execute("BEGIN; DELETE FROM t; RESET ALL; RESET ROLE; SET a.b = 'y'; SET LOCAL work_mem = '6MB'; COMMIT")
    assert one(client, f"SELECT {shown}") == f"{client.info.user} y 64MB 2020-01-02 12:00:00+00"
    with client.transaction():
        client.execute("SELECT length(set_config('a.b', 'z', true))")
        assert one(client, "INSERT INTO t (v) VALUES (current_setting('a.b')) RETURNING v") == "z"


def test_copy_and_pipelines_larger_than_any_buffer(client):
    with client.cursor() as cursor:
        with cursor.copy("COPY t (v) FROM STDIN") as copy:
            copy.write("row\n" * 1000)
        with pytest.raises(errors.InvalidTextRepresentation), cursor.copy("COPY t (id) FROM STDIN") as copy:
            copy.write("no number\n" * 100_000)
        cursor.executemany("INSERT INTO t (v) VALUES ('') RETURNING %s::text", [("x" * 200_000,)] * 100, returning=True)
    assert one(client, "SELECT count(*) FROM t") == 1100


def test_asyncpg_with_and_without_named_statements(cluster):
    async def use(port, size):
        connection = await asyncpg.connect(host=HOST, port=port, user=cluster.user, database="postgres", statement_cache_size=size)
        await connection.executemany("INSERT INTO t (v) VALUES ($1)", [("a",), ("b",)])
        async with connection.transaction():
            async for row in connection.cursor("SELECT id FROM t", prefetch=1):
                await connection.execute("UPDATE t SET v = 'c' WHERE id = $1", row["id"])
        rows = await connection.fetch("SELECT id FROM t")
        await connection.reset()
        await connection.close()
        return len(rows)

    assert [asyncio.run(use(cluster.ports[cluster.follower()], size)) for size in (100, 0)] == [2, 4]


def test_notifications_locks_and_cancellation_cross_nodes(cluster, client):
    client.execute("LISTEN news; SELECT pg_advisory_lock(7)")
    for node in NODES:
        assert cluster.value(f"SELECT pg_try_advisory_lock(7), pg_notify('news', '{node}')", node) is False
    assert [it.payload for it in client.notifies(stop_after=3)] == ["1", "2", "3"]
    with cluster.connect(cluster.follower()) as waiter, ThreadPoolExecutor() as pool:
        waiting = pool.submit(waiter.execute, "SELECT pg_advisory_lock(7)")
        until(lambda: waiter.cancel() or waiting.done())
        assert isinstance(waiting.exception(), errors.QueryCanceled)
    cluster.value("ALTER CLUSTER TRANSFER LEADERSHIP")
    with pytest.raises(errors.AdminShutdown, match="advisory locks"):
        until(lambda: not one(client, "SELECT true"))


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP])
def test_a_connection_outlives_its_leader(cluster, client, how):
    insert, leader = "INSERT INTO t (v) VALUES (current_setting('a.b') || %s) RETURNING v", cluster.leader()
    client.execute("BEGIN; SET a.b = 'kept'; COMMIT")
    assert one(client, insert, "!", prepare=True) == "kept!"
    client.execute("BEGIN; DELETE FROM t")
    cluster.processes[leader].send_signal(how)
    with pytest.raises(errors.SerializationFailure):
        until(lambda: not one(client, "SELECT true"))
    with pytest.raises(errors.InFailedSqlTransaction):
        one(client, insert, "?", prepare=True)
    client.pgconn.exec_(b"ROLLBACK")  # Through psycopg it would deallocate the statement.
    assert (one(client, insert, "?", prepare=True), one(client, "SELECT count(*) FROM t")) == ("kept?", 2)
    cluster.kill(leader)


def test_settings_that_were_committed_and_chained_outlive_the_leader(cluster, client):
    client.execute("BEGIN; DELETE FROM t; SET a.b = 'kept'; COMMIT AND CHAIN; DELETE FROM t; SET a.b = 'undone'")
    cluster.kill(cluster.leader())
    with pytest.raises(errors.SerializationFailure):
        until(lambda: not one(client, "SELECT true"))
    client.execute("ROLLBACK")
    assert one(client, "SHOW a.b") == "kept"


def test_a_planned_stop_fails_no_transaction(cluster):
    leader, follower = cluster.leader(), cluster.follower()
    process = cluster.processes.pop(leader)

    def write():
        with cluster.connect(follower) as connection:
            count = 0
            while process.poll() is None:
                connection.execute("INSERT INTO t DEFAULT VALUES")
                with connection.transaction():
                    connection.execute("INSERT INTO t DEFAULT VALUES")
                count += 2
            return count

    with cluster.connect(leader) as slow, ThreadPoolExecutor() as pool:
        slow.execute("BEGIN; INSERT INTO t DEFAULT VALUES")
        writers = [pool.submit(write) for _ in range(3)]
        process.terminate()
        until(lambda: web(cluster, leader, "/health/ready")[0] == 503 and cluster.value("SELECT count(*) > 10 FROM t"))
        slow.execute("COMMIT")
        assert sum(it.result() for it in writers) + 1 == cluster.value("SELECT count(*) FROM t")


def web(cluster, node, path, body=None):
    token = (cluster.home / f"data{node}/http.token").read_text().strip()
    request = urllib.request.Request(f"http://{HOST}:{cluster.web[node]}{path}", body and json.dumps(body).encode())
    if body:
        request.add_header("Authorization", f"Bearer {token}")
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        with error:
            return error.code, json.load(error)


def test_http(cluster):
    leader, follower = cluster.leader(), cluster.follower()
    routes = ("", "/live", "/ready", "/leader", "/replica")
    assert [web(cluster, leader, f"/health{it}")[0] for it in routes] == [200, 200, 200, 200, 503]
    assert [web(cluster, follower, f"/health{it}")[0] for it in routes] == [200, 200, 200, 503, 200]
    insert = {"sql": "INSERT INTO t VALUES ($1) RETURNING id", "params": [5], "database": "postgres"}
    assert web(cluster, follower, "/api/v1/query", insert)[1]["rows"] == [{"id": 5}]
    code, answer = web(cluster, follower, "/api/v1/query", insert)
    assert (code, answer["error"]["constraint"]) == (409, "t_pkey")


def test_a_change_stream_moves_between_nodes(cluster: Cluster) -> None:
    def first_change(node: int, position: str, statement: str) -> tuple[int, str]:
        token = (cluster.home / f"data{node}/http.token").read_text().strip()
        url = f"http://{HOST}:{cluster.web[node]}/api/v1/changes?database=postgres&table=streamed"
        request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}", "Last-Event-ID": position})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as lines:
            cluster.value(statement)
            change = next(json.loads(line[5:]) for line in lines if line.startswith(b"data:"))
        return change["new"]["id"], change["position"]

    cluster.value("CREATE TABLE streamed (id int) WITH (changes = '1h')")
    first, position = first_change(cluster.follower(), "", "INSERT INTO streamed VALUES (1), (2)")
    assert [first, *(first_change(node, position, "SELECT 1")[0] for node in NODES)] == [1, 2, 2, 2]


def test_read_committed_on_a_follower_sees_each_commit(cluster, client):
    with cluster.connect() as leader, client.transaction():
        for count in range(1, 30):
            leader.execute("INSERT INTO t DEFAULT VALUES")
            assert client.execute(f"{HERE}, count(*) FROM t").fetchone() == (True, count)


def test_a_new_role_of_the_same_name_does_not_take_a_session_over(cluster):
    cluster.value("CREATE USER twice")
    with psycopg.connect(cluster.address(cluster.follower()), user="twice", autocommit=True) as old:
        old.execute("SELECT 1")
        cluster.value("DROP USER twice; CREATE USER twice SUPERUSER")
        with pytest.raises(psycopg.Error):
            old.execute("DROP TABLE t")
    assert cluster.value("SELECT count(*) FROM t") == 0


def test_guards_hold_in_forwarded_transactions(cluster, client):
    client.execute("SET client_encoding = 'LATIN1'; SET orrery.max_staleness = '1h'")
    for count in range(1, 10):
        client.execute("INSERT INTO t (v) VALUES ('é')")
        assert one(client, "SELECT count(*) FROM t WHERE v = chr(233)") == count
    with ThreadPoolExecutor() as pool:
        sleeping = pool.submit(client.execute, "DELETE FROM t WHERE pg_sleep(600) IS NOT NULL")
        cancel = "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'Leader' AND query LIKE 'DELETE%'"
        until(lambda: cluster.value(cancel, cluster.follower()) == 0 and sleeping.done())
        assert isinstance(sleeping.exception(), errors.QueryCanceled)
    client.execute("SET idle_in_transaction_session_timeout = 100")
    client.execute("BEGIN READ ONLY; LOCK t IN SHARE MODE")
    cluster.value("DELETE FROM t")
    with pytest.raises(errors.IdleInTransactionSessionTimeout):
        client.execute("SELECT 1")
