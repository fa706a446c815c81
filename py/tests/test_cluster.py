"""Connections by URL, to three nodes of the program that ORRERY names. `tests/clients` must be on PYTHONPATH."""

import datetime
import decimal
import io
import os
import subprocess
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import orrerydb
import pytest
from nodes import HOST, NODES, cluster_in, free_ports, until

SCHEMA = """
CREATE ROLE app LOGIN;
CREATE TABLE accounts (id int PRIMARY KEY, total int); INSERT INTO accounts SELECT generate_series(1, 30), 0;
CREATE TABLE names (name varchar(9), price numeric(5, 2), n int, PRIMARY KEY (name, price, n));
GRANT ALL ON accounts, names TO app;
ALTER TABLE accounts SHARD BY RANGE (id); ALTER TABLE accounts SPLIT AT VALUES (10);
ALTER TABLE names SHARD BY HASH (name, price); ALTER TABLE names SPLIT AT VALUES ('lamp', 1.5)"""
ADD = "UPDATE accounts SET total = total + 1 WHERE id = ?"


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("nodes")) as made:
        made.found()
        made.value(SCHEMA)
        yield made


def url(servers, user="app"):
    """Only one node, after a port that nobody listens on."""
    return f"postgresql://{user}@{HOST}:{free_ports(1)[0]},{HOST}:{servers.ports[1]}/postgres"


@pytest.fixture
def cluster(servers):
    with orrerydb.Cluster(url(servers), refresh_seconds=0.05, retry_seconds=120) as made:
        yield made


@contextmanager
def failing(code):
    with pytest.raises(orrerydb.Error) as caught:
        yield
    assert caught.value.sqlstate == code, caught.value


def node_of(con):
    return con.execute("SELECT node FROM orrery.cluster WHERE is_this").fetchone()[0]


def total(cluster, account):
    return cluster.transaction(lambda con: con.execute("SELECT total FROM accounts WHERE id = ?", [account]).fetchone()[0])


def test_values_are_those_of_an_embedded_database(servers):
    now = datetime.datetime(2026, 1, 2, 3, 4, 5, 6)
    values = [None, True, 2**40, 0.1, "é'\\", b"\0\xff", decimal.Decimal("1.50"), now, now.date(), now.time(), uuid.UUID(int=7)]
    values += [now.replace(tzinfo=datetime.timezone.utc), datetime.timedelta(-1, 5), [1, None], ["a,b"], {"a": [1]}, float("inf")]
    queries = [("SELECT ?", [it]) for it in values] + [("SELECT :a * :b, 1 = ANY(:c)", {"a": 200, "b": 300, "c": []})]
    queries += [("SELECT 1.5::numeric(4, 2), 'a'::char(3), (1, 'x'), 'pg_class'::regclass, 1::oid, '::1'::inet, int4range(1, 3)", [])]
    remote, embedded = orrerydb.connect(url(servers)), orrerydb.connect()
    for query in queries:
        assert repr(remote.execute(*query).fetchall()) == repr(embedded.execute(*query).fetchall())
    remote.set("datestyle", "SQL, DMY")
    with failing("0A000"):
        remote.execute("SELECT current_date")
    remote.close()


@pytest.mark.parametrize("is_leader", [True, False])
def test_loads_results_errors_and_interrupts(servers, is_leader):
    port = servers.ports[servers.leader() if is_leader else servers.follower()]
    con = orrerydb.Cluster(f"postgresql://{servers.user}@{HOST}:{port}/postgres", discover=False).connect()
    con.execute("CREATE TABLE loaded (id int PRIMARY KEY, body text)")
    assert con.executemany("INSERT INTO loaded VALUES (?, ?)", [(n, "x" * 900) for n in range(100)]).rowcount == 100
    assert con.copy_from("COPY loaded FROM STDIN", "100\ty\n") == 1
    long, out = con.execute("SELECT generate_series(1, 5000)"), io.StringIO()
    assert (con.copy_to("COPY (SELECT count(*) FROM loaded) TO STDOUT", out), out.getvalue()) == (1, "101\n")
    assert len(long.fetchall()) == 5000
    with failing("42601"):
        con.execute("SELEC")
    with failing("25P02"):
        con.commit()
    for autocommit in (False, True):
        con.autocommit = autocommit
        assert con.execute("SELECT * FROM generate_series(1, 10000000000)").fetchone() == (1,)
        con.rollback()
    con.execute("DO $$ BEGIN RAISE NOTICE 'hello'; END $$")
    assert [it.message for it in con.take_notices()] == ["hello"]
    with ThreadPoolExecutor() as pool, failing("57014"):
        sleeping = pool.submit(con.execute, "SELECT pg_sleep(600)")
        until(lambda: con.interrupt() or sleeping.done())
        sleeping.result()
    with failing("42P01"):
        con.execute("TABLE loaded")


def test_it_discovers_balances_and_reuses(servers, cluster):
    connections = [cluster.connect(autocommit=True) for _ in range(6)]
    assert sorted(map(node_of, connections)) == [1, 1, 2, 2, 3, 3]
    assert len({cluster.transaction(lambda con: con.execute("SELECT pg_backend_pid()").fetchone()) for _ in range(9)}) == 3
    until(lambda: {cluster.transaction(node_of, leader=True) for _ in NODES} == {servers.leader()})
    with failing("08000"):
        cluster.transaction(lambda con: con).execute("SELECT 1")


def test_routes_follow_the_leaders_of_shards(servers, cluster):
    shards = servers.value("SELECT array_agg(shard) FROM (SELECT DISTINCT shard FROM orrery.shards ORDER BY 1) s")
    keys = [("accounts", 9), ("public.accounts", "10"), ("names", ("lamp", 1.5, 7))]
    for leaders in ([1, 2, 3], [3, 1, 2]):
        for shard, node in zip(shards, leaders, strict=True):
            until(lambda: servers.value("SELECT bool_and(NOT is_changing AND cardinality(replicas) = 3) FROM orrery.shards"))
            servers.value(f"ALTER SYSTEM MOVE LEADER OF SHARD {shard} TO NODE {node}")
        wanted = [{it} for it in leaders]
        until(lambda wanted=wanted: [{cluster.transaction(node_of, table=table, key=key) for _ in NODES} for table, key in keys] == wanted)
    for table, key, code in [("nowhere", 1, "42P01"), ("accounts", "x", "22P02"), ("names", "lamp", "22023"), ("names", None, "22023")]:
        with failing(code):
            cluster.transaction(node_of, table=table, key=key)


def test_a_role_learns_no_key_that_it_cannot_read(servers):
    servers.value("CREATE ROLE guest LOGIN")
    guest = orrerydb.Cluster(url(servers, "guest"))
    routes = "SELECT relid::oid::regclass::text, max(length(start_position)) FROM orrery.shard_routes GROUP BY 1"
    assert guest.transaction(lambda con: con.execute(routes).fetchall(), table="accounts", key=1) == [("names", 1)]


def test_a_deadlock_is_retried(cluster):
    barrier, calls = threading.Barrier(2), []

    def both(con, first, second):
        con.execute(ADD, [first])
        calls.append(first)
        if calls.count(first) == 1:
            barrier.wait()
        con.execute(ADD, [second])

    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda pair: cluster.transaction(lambda con: both(con, *pair)), [(1, 21), (21, 1)]))
    assert (total(cluster, 1), total(cluster, 21)) == (2, 2) and len(calls) > 2


def test_what_is_not_retried(servers, cluster):
    conflict = "DO $$ BEGIN RAISE serialization_failure; END $$"
    with failing("40001"):
        cluster.transaction(lambda con: (con.execute(ADD, [2]), con.commit(), con.execute(conflict)))
    with pytest.raises(ZeroDivisionError):
        cluster.transaction(lambda con: con.execute(ADD, [2]).rowcount / 0)
    assert total(cluster, 2) == 1
    with failing("40001"):
        orrerydb.Cluster(url(servers), retry_seconds=0.01).transaction(lambda con: con.execute(conflict))


def test_a_forked_child_leaves_the_sessions_alone(cluster):
    con = cluster.connect()
    if not (child := os.fork()):
        try:
            del con
            with failing("55000"):
                cluster.connect()
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitpid(child, 0)[1] == 0 and node_of(con) in NODES


def test_a_lost_node_is_retried_unless_the_commit_was_sent(servers, cluster):
    def lose_node(con, goes_on):
        nodes.append(node_of(con))
        con.execute(ADD, [3])
        if len(nodes) == 1:
            servers.kill(nodes[0])
        return goes_on and node_of(con)

    nodes = []
    cluster.transaction(lambda con: lose_node(con, goes_on=True), leader=True)
    assert total(cluster, 3) == 1 and nodes[-1] != nodes[0]
    servers.start(nodes[0])
    servers.leader()
    nodes = []
    with failing("08007"):
        cluster.transaction(lambda con: lose_node(con, goes_on=False))
    servers.start(nodes.pop())
    assert not nodes


def test_a_rolling_restart(servers, cluster):
    is_over, outcomes = threading.Event(), []

    def work():
        while not is_over.wait(0.01):
            try:
                outcomes.append(cluster.transaction(lambda con: con.execute(ADD, [4]).rowcount, table="accounts", key=4))
            except orrerydb.Error as error:
                outcomes.append(error.sqlstate)

    with ThreadPoolExecutor() as pool:
        pool.submit(work)
        try:
            for node in NODES:
                servers.leader()
                servers.stop(node)
                before = outcomes.count(1)
                until(lambda before=before: outcomes.count(1) > before)
                servers.start(node)
        finally:
            is_over.set()
    assert set(outcomes) <= {1, "08007"} and outcomes.count(1) <= total(cluster, 4) <= len(outcomes)


def test_passwords_tls_and_an_address_that_cannot_be_reached(tmp_path):
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.pem -subj /CN=test"
    subprocess.run([*request.split(), "-addext", f"subjectAltName=IP:{HOST}"], cwd=tmp_path, check=True, capture_output=True)
    (tmp_path / "key").write_text("k" * 64)
    (tmp_path / "server.toml").write_text("tls_certificate = 'tls.pem'\ntls_key = 'tls.key'")
    port, peer, closed = free_ports(3)
    flags = f"serve --data data --config server.toml --socket . --listen {HOST}:{port} --advertise {HOST}:{closed}"
    flags += f" --node 1 --peers 1={HOST}:{peer} --cluster-key key"
    with subprocess.Popen([os.environ["ORRERY"], *flags.split()], cwd=tmp_path, stdout=subprocess.PIPE, text=True) as server:
        try:
            greeting = next(line for line in server.stdout if line.startswith("Ready")).split()
            local = f"postgresql://{greeting[greeting.index('-U') + 1]}@/postgres?host={tmp_path}&port={port}"
            status = [os.environ["ORRERY"], "cluster", "status", "--data", "data"]
            until(lambda: b"node 1: leader" in subprocess.run(status, cwd=tmp_path, capture_output=True, check=False).stdout)
            orrerydb.connect(local, autocommit=True).execute("CREATE ROLE app LOGIN PASSWORD 'p@ss'")
            good = f"postgresql://app:p%40ss@{HOST}:{port}/postgres?sslmode=verify-full&sslrootcert={tmp_path}/tls.pem"
            con = orrerydb.connect(good + "&options=-c%20lock_timeout%3D7s")
            facts = "SELECT ssl, client_address FROM pg_stat_ssl, orrery.cluster WHERE pid = pg_backend_pid()"
            assert (con.execute(facts).fetchall(), con.show("lock_timeout")) == ([(True, f"{HOST}:{closed}")], "7s")
            for old, new, code in [("p%40ss", "no", "28P01"), (HOST, "localhost", "08006"), ("sslmode", "mode", "22023")]:
                with failing(code):
                    orrerydb.connect(good.replace(old, new))
        finally:
            server.kill()
