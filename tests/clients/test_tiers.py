"""Tables in object storage on a server and in a cluster, as docs/operating/tiers.md describes them."""

import os
import shutil
from pathlib import Path
from unittest.mock import patch

import psycopg
import pytest
from bucket import Archiver, site_in
from nodes import NODES, cluster_in, until

CREATE = "CREATE TABLE t WITH (layout = row) AS SELECT n, repeat(md5(n::text), 30) v FROM generate_series(1, 4000) n"
OFFLOAD = "ALTER TABLE t SET (tier = object)"
IS_REMOTE = "SELECT object_bytes > 0 FROM orrery.tiers WHERE relation = 't'"
COUNT = "SELECT count(*) FROM t WHERE v LIKE md5(n::text) || '%'"
STORE = ("--object-store", "s3://backups/cold")


@pytest.mark.slow
def test_a_bucket_through_an_outage_a_restore_and_a_drop(tmp_path: Path) -> None:
    with site_in(tmp_path) as site:
        site.archive = "archive"
        server = Archiver(site, *STORE)
        server.sql("CREATE DATABASE shop")
        server.sql(CREATE, "ANALYZE t", OFFLOAD, database="shop")
        until(lambda: server.sql(IS_REMOTE, database="shop"))
        server.wait(database="shop")
        server.stop()
        assert site.restored(COUNT, database="shop") == "4000"

        site.bucket.is_down = True
        server = Archiver(site, *STORE)
        for statement in (COUNT, "INSERT INTO t VALUES (0, '')"):
            with pytest.raises(psycopg.errors.IoError, match="SlowDown"):
                server.sql(statement, database="shop")
        server.sql("CREATE TABLE other AS SELECT 1", "CHECKPOINT", database="shop")
        site.bucket.is_down = False
        before = site.bucket.range_count
        assert server.sql(COUNT, database="shop") == 4000
        assert 0 < site.bucket.range_count - before < 50, "500 leaves are read ahead"

        site.bucket.is_down = True
        server.sql("DROP DATABASE shop")
        server.kill()
        assert site.bucket.objects
        site.bucket.is_down = False
        server = Archiver(site, *STORE)
        until(lambda: not site.bucket.objects and not list(server.data.glob("dropped-*")))


def test_each_node_has_its_own_objects(tmp_path: Path) -> None:
    cold = tmp_path / "cold"
    cold.mkdir()
    for node in NODES:
        (tmp_path / f"data{node}").mkdir(mode=0o700)
        (tmp_path / f"data{node}/orrery-objects").symlink_to(cold)

    def is_remote_everywhere(count: int) -> bool:
        for node in NODES:
            with cluster.connect(node) as connection:
                connection.execute("CHECKPOINT")
        return all(cluster.value(COUNT, it) == count and cluster.value(IS_REMOTE, it) for it in NODES)

    with cluster_in(tmp_path) as cluster:
        cluster.found()
        with cluster.connect() as leader:
            leader.execute(CREATE).execute(OFFLOAD)
            until(lambda: is_remote_everywhere(4000) and len(list(cold.glob("*/*/0"))) == len(NODES))
            before = set(cold.glob("*/*/0"))
            leader.execute("DELETE FROM t WHERE n = 7")
        until(lambda: is_remote_everywhere(3999) and not before & set(cold.glob("*/*/0")))
        assert len(list(cold.iterdir())) == len(NODES)

        # An erasure waits for the objects of a node that was replaced.
        replaced = cluster.follower()
        cluster.stop(replaced)
        shutil.rmtree(tmp_path / f"data{replaced}")
        (tmp_path / f"data{replaced}").mkdir(mode=0o700)
        (tmp_path / f"data{replaced}/orrery-objects").symlink_to(cold)
        cluster.start(replaced)
        until(lambda: cluster.status(replaced).get("role") == "follower")
        cluster.value("ERASE FROM t WHERE n = 8")
        folder = "SELECT substring(waiting_for, 'folder ([0-9a-f]+)') FROM orrery.erasures"
        shutil.rmtree(cold / until(lambda: cluster.value(folder, replaced)))
        until(lambda: cluster.value("SELECT state = 'done' FROM orrery.erasures"))


@pytest.mark.slow
def test_a_leader_says_why_it_cannot_send_a_snapshot(tmp_path: Path) -> None:
    with site_in(tmp_path) as site, patch.dict(os.environ, site.environment, clear=True), cluster_in(tmp_path, *STORE) as cluster:
        cluster.found()
        with cluster.connect() as leader:
            leader.execute(CREATE).execute(OFFLOAD)
        # A restart empties the caches, so the table's rows can then only come from the bucket.
        for node in NODES:
            with cluster.connect(node) as connection:
                until(lambda connection=connection: connection.execute("CHECKPOINT").execute(IS_REMOTE).fetchone() == (True,))
            cluster.stop(node)
            cluster.start(node)
            cluster.leader()

        site.bucket.is_down = True
        replaced = cluster.follower()
        cluster.stop(replaced)
        shutil.rmtree(tmp_path / f"data{replaced}")
        cluster.start(replaced)
        until(lambda: f"could not send node {replaced} a snapshot: object storage failed" in "".join(map(cluster.log, NODES)))

        site.bucket.is_down = False
        until(lambda: cluster.status(replaced).get("role") == "follower")
        assert cluster.value(COUNT, replaced) == 4000
