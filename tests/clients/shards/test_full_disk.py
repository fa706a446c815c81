"""A node whose disk is full under its shards says so."""

import contextlib
from pathlib import Path

import pytest
from nodes import cluster_in, until


@pytest.fixture
def database():
    """This test does not use the shared server."""


def test_a_replica_that_cannot_write_is_logged_and_keeps_other_nodes_from_stopping(tmp_path):
    with cluster_in(tmp_path, "--election-timeout", "2s") as cluster:
        cluster.found()
        cluster.value("CREATE TABLE t (id int PRIMARY KEY, body text); ALTER TABLE t SHARD BY HASH (id)")
        full = cluster.follower()
        other = cluster.leader()

        def may_stop(node):
            return cluster.orrery("cluster", "may-stop", "--data", f"data{node}").returncode == 0

        until(lambda: may_stop(full))
        cluster.stop(full)
        # The small disk exists only in the node's own mount namespace.
        mount = f'mount -t tmpfs -o size=100m,mode=700 tmpfs data{full} && exec "$@"'
        cluster.launchers[full] = ["unshare", "--mount", "sh", "-c", mount, "sh"]
        cluster.start(full)
        until(lambda: may_stop(other))
        with contextlib.suppress(OSError):
            Path(f"/proc/{cluster.processes[full].pid}/cwd/data{full}/filler").write_bytes(bytes(100 << 20))
        for first in range(0, 8000, 1000):
            cluster.value(f"INSERT INTO t SELECT n, repeat(md5(n::text), 62) FROM generate_series({first}, {first + 999}) n", other)
        until(lambda: "the disk refuses the writes of shard" in cluster.log(full))
        assert not may_stop(other)
        cluster.kill(full)
