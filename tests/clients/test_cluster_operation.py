"""Forming a cluster, several databases, and an operator's commands and accidents."""

import shutil
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from nodes import HOST, NODES, cluster_in, free_ports, until
from psycopg import errors


@pytest.fixture
def cluster(tmp_path):
    with cluster_in(tmp_path) as made:
        yield made


def start_all(cluster, *more):
    for node in NODES:
        if node not in cluster.processes:
            cluster.start(node, *more)


def make_file(cluster, path, sql):
    (cluster.home / path).parent.mkdir(exist_ok=True)
    assert cluster.orrery(path, "-c", sql).returncode == 0


def run(cluster, node, database, sql, **login):
    with psycopg.connect(cluster.address(node), dbname=database, autocommit=True, **login) as connection:
        cursor = connection.execute(sql)
        return cursor.fetchall()[0][0] if cursor.description else None


def files(cluster, node):
    return sorted(it.stem for it in (cluster.home / f"data{node}").glob("*.db"))


def settle(cluster, count):
    """Waits until one node leads all databases, and all nodes vote in them."""

    def look():
        wanted = [(cluster.leader(), list(NODES))] * count
        return all([(it["leader"], it["voters"]) for it in cluster.status(node)["databases"]] == wanted for node in cluster.processes)

    until(look)


def test_nodes_wait_for_all_peers_and_start_from_the_one_with_data(cluster):
    make_file(cluster, "data3/postgres.db", "CREATE TABLE t AS SELECT 3")
    make_file(cluster, "data3/shop.db", "CREATE USER clerk; CREATE TABLE t AS SELECT 4; GRANT SELECT ON t TO clerk")
    cluster.start(1)
    cluster.start(2)
    until(lambda: "waiting for node 3" in cluster.command(1, "status"))
    cluster.start(3)
    settle(cluster, 2)
    assert (cluster.value("TABLE t", 1), run(cluster, 2, "shop", "TABLE t", user="clerk")) == (3, 4)
    for name, outcome in (("postgres", 'database "shop" cannot come'), ("shop", "node 2: leader")):
        for node in list(cluster.processes):
            cluster.kill(node)
        assert cluster.orrery("cluster", "leave", f"data2/{name}.db").returncode == 0
        cluster.start(2)
        assert outcome in cluster.command(2, "init")
    assert run(cluster, 2, "shop", "TABLE t", user="clerk") == 4


def test_two_nodes_with_data_form_no_cluster_until_one_is_chosen(cluster):
    for node in (1, 2):
        make_file(cluster, f"data{node}/postgres.db", f"CREATE TABLE t AS SELECT {node}")
    start_all(cluster)
    until(lambda: "both this node and node 2 have data" in cluster.command(1, "status"))
    assert "node 2: leader" in cluster.command(2, "init")
    assert "belongs to a cluster" in cluster.command(1, "init")
    cluster.command(1, "join")
    cluster.leader()
    assert cluster.value("TABLE t", 1) == 2


def test_init_everywhere_and_on_a_wiped_node_makes_one_cluster(cluster):
    cluster.start(1)
    cluster.start(2)
    with ThreadPoolExecutor() as pool:
        assert "ERROR" not in "".join(pool.map(lambda node: cluster.command(node, "init"), (1, 2)))
    cluster.start(3)
    cluster.value("CREATE TABLE t AS SELECT 1", cluster.leader())
    cluster.kill(1)
    shutil.rmtree(cluster.home / "data1")
    cluster.start(1)
    assert "ERROR" not in cluster.command(1, "init")
    cluster.leader()
    assert [cluster.value("TABLE t", node) for node in NODES] == [1, 1, 1]


@pytest.mark.slow
def test_databases_and_roles_reach_a_node_that_was_away(cluster):
    cluster.found()
    cluster.value("CREATE USER app CREATEDB; CREATE TABLE before AS SELECT 1; GRANT SELECT ON before TO app")
    for name in "abc":
        run(cluster, 2, "postgres", f"CREATE DATABASE {name}", user="app")
        run(cluster, 3, name, f"CREATE TABLE t AS SELECT '{name}' AS v", user="app")
    assert run(cluster, 3, "postgres", "TABLE before", user="app") == 1
    run(cluster, 2, "a", "CREATE USER reader; GRANT SELECT ON t TO reader")
    cluster.kill(1)
    settle(cluster, 4)
    with pytest.raises(errors.DependentObjectsStillExist):
        run(cluster, 2, "b", "DROP USER reader")
    for old, new in ("ax", "ba", "xb"):
        cluster.value(f"ALTER DATABASE {old} RENAME TO {new}", 2)
    cluster.value("DROP DATABASE c", 3)
    cluster.value("CREATE DATABASE c TEMPLATE b", 3)
    cluster.start(1)
    settle(cluster, 4)
    for node in NODES:
        assert [run(cluster, node, name, "TABLE t", user="app") for name in "abc"] == ["b", "a", "a"]
        assert run(cluster, node, "c", "TABLE t", user="reader") == "a"
        assert files(cluster, node) == ["a", "b", "c", "postgres"]
    for node in NODES:
        cluster.kill(node)
    shutil.rmtree(cluster.home / "data2")
    start_all(cluster)
    settle(cluster, 4)
    names = "SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database WHERE NOT datistemplate"
    assert run(cluster, 2, "b", names) == "a b c postgres"
    cluster.value("ALTER CLUSTER REMOVE NODE 3", 2)
    until(lambda: all(it["voters"] == [1, 2] for it in cluster.status(1)["databases"]))
    assert not list(cluster.home.glob("data*/aside-*"))


def test_a_replica_does_not_vote_and_the_preferred_zone_leads(cluster):
    cluster.start(3, "--non-voting")
    for node, zone in ((1, "east"), (2, "west")):
        cluster.start(node, "--zone", zone, "--preferred-leader", "west", "--election-timeout", "1s")
    until(lambda: (cluster.status(3).get("leader"), cluster.status(3).get("role")) == (2, "learner"))
    cluster.value("CREATE TABLE t ()", 3)
    assert [(it["zone"], it["is_voter"]) for it in cluster.status(3)["members"]] == [("east", True), ("west", True), (None, False)]
    cluster.stop(3)
    cluster.command(1, "remove", "3")
    cluster.start(3, "--non-voting")
    until(lambda: cluster.status(3).get("role") == "removed")
    cluster.command(3, "join")
    until(lambda: cluster.status(3).get("role") == "learner")
    cluster.stop(3)
    cluster.start(3)
    assert cluster.leader() == 2


def test_the_preferred_leader_can_be_removed(cluster):
    cluster.options += ["--preferred-leader", "3"]
    cluster.found()
    until(lambda: cluster.leader() == 3)
    cluster.value("CREATE DATABASE second")
    until(lambda: all(len(it["voters"]) == 3 for it in cluster.status(3)["databases"]))
    cluster.command(1, "remove", "3")
    until(lambda: cluster.status(3).get("role") == "removed")
    until(lambda: all(sorted(it["voters"]) == [1, 2] for it in cluster.status(1)["databases"]))


@pytest.mark.slow
def test_the_key_changes_without_a_stop(cluster):
    cluster.found()
    key, new = cluster.home / "key", "a new secret, which is long enough\n"
    old = key.read_text()
    (cluster.home / "old").write_text(old)
    for step, text in enumerate((f"{old}---\n{new}", f"{new}---\r\n{old}", new), 1):
        key.write_text(text)
        until(lambda step=step: all(cluster.log(node).count("key file has changed") == step for node in NODES))
        cluster.value(f"CREATE TABLE t{step} ()", cluster.follower())
    remote = ("cluster", "transfer", "2", "--host", cluster.peers.split("=")[-1], "--cluster-key")
    assert "no node answers" in cluster.orrery(*remote, "old").stderr
    assert (cluster.orrery(*remote, "key").returncode, cluster.leader()) == (0, 2)


@pytest.mark.slow
def test_a_clone_is_refused_and_a_needed_voter_is_kept(cluster):
    cluster.found()
    cluster.stop(3)
    (cluster.home / "c").mkdir()
    shutil.copytree(cluster.home / "data3", cluster.home / "c/data3", symlinks=True)
    assert "no quorum" in cluster.command(2, "remove", "2")
    assert "without this node's vote" in cluster.command(cluster.follower(), "join")
    cluster.start(3)
    until(lambda: not any("not " in cluster.command(node, "status") for node in NODES))
    with cluster_in(cluster.home / "c") as other:
        other.peers = f"{cluster.peers.rsplit('=', 1)[0]}={HOST}:{free_ports(1)[0]}"
        other.start(3, key="../key")
        until(lambda: all("two nodes have the number 3" in it.command(node, "status") for it, node in ((other, 3), (cluster, 1))))
        cluster.value("CREATE TABLE t ()", 3)
    cluster.kill(3)
    cluster.command(2, "remove", "3")
    cluster.start(3)
    until(lambda: cluster.status(3).get("role") == "removed")
