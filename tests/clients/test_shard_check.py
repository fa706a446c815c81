"""`orrery cluster check` tells missing and damaged replicas from those that a cluster rearranges."""

import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from nodes import cluster_in, until

ROUND_COUNT = 6
CLEAN = "the check has found nothing wrong\n"
ON_ALL_NODES = "SELECT count(*) = 3 AND bool_and(NOT is_changing AND replicas = '{1,2,3}') FROM orrery.shards"


@pytest.fixture
def cluster(tmp_path):
    """Each node has a replica of each of three shards."""
    with cluster_in(tmp_path, "--election-timeout", "1s") as made:
        made.found()
        made.value("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 100); ALTER TABLE t SHARD BY RANGE")
        made.value("ALTER TABLE t SPLIT AT VALUES (30), (60)")
        until(lambda: made.value(ON_ALL_NODES) and made.command(1, "check") == CLEAN)
        yield made


def first_replica(cluster, node):
    """The folder of the replica that a node starts first."""
    files = (cluster.home / f"data{node}" / "shards").glob("*/*/shard.db")
    return min((file.parent for file in files if file.parent.name.isdigit()), key=lambda folder: int(folder.name))


def check_with_all_nodes(cluster):
    """Waits until the nodes have heard each other, and returns what the check says."""

    def look():
        said = cluster.command(cluster.leader(), "check")
        return None if "has not been heard" in said or "does not answer" in said else said

    return until(look)


@pytest.mark.slow
def test_a_replica_that_cannot_start_is_reported_and_stops_no_other(cluster):
    node = cluster.follower()
    folder = first_replica(cluster, node)
    cluster.stop(node)
    shutil.rmtree(folder)
    folder.symlink_to(cluster.home / "unmounted" / "disk")
    cluster.start(node)
    said = check_with_all_nodes(cluster)
    assert said.count(f"node {node}, shard") == said.count("its replica has not started") == 1, said


def test_a_replica_that_was_deleted_while_open_is_reported(cluster):
    node = cluster.follower()
    shutil.rmtree(first_replica(cluster, node))
    said = check_with_all_nodes(cluster)
    assert said.count(f"node {node}, shard") == 1, said


def test_an_overwritten_replica_is_replaced(cluster):
    node = cluster.follower()
    file = first_replica(cluster, node) / "shard.db"
    cluster.stop(node)
    file.write_bytes(os.urandom(file.stat().st_size))
    cluster.start(node)
    until(lambda: not file.exists() and cluster.value(ON_ALL_NODES) and check_with_all_nodes(cluster) == CLEAN)
    assert cluster.value("SELECT count(*) FROM orrery.shard_decisions WHERE reason LIKE '%is damaged'") == 1


@pytest.mark.slow
def test_a_node_that_stops_during_the_check_is_not_taken_for_whole(cluster):
    leader, node = cluster.leader(), cluster.follower()
    folder = first_replica(cluster, node)
    cluster.stop(node)
    # The check waits for this replica, so the node stops in the middle of it.
    shutil.rmtree(folder)
    folder.symlink_to(cluster.home / "unmounted" / "disk")
    cluster.start(node)
    cluster.leader()
    with ThreadPoolExecutor() as pool:
        checking = pool.submit(cluster.command, leader, "check")
        time.sleep(2)
        cluster.stop(node)
        assert f"node {node}: it does not answer" in checking.result()


@pytest.mark.slow
def test_replicas_that_come_and_go_are_no_damage(tmp_path):
    with cluster_in(tmp_path, "--election-timeout", "2s") as cluster, ThreadPoolExecutor() as pool:
        cluster.found()
        cluster.value("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 100); ALTER TABLE t SHARD BY RANGE")

        def split_and_merge():
            for _ in range(ROUND_COUNT):
                cluster.value("ALTER TABLE t SPLIT AT VALUES (50)")
                cluster.value("ALTER TABLE t UNSPLIT AT VALUES (50)")

        changing = pool.submit(split_and_merge)
        while True:
            assert cluster.command(1, "check") == CLEAN
            if changing.done():
                break
        changing.result()
