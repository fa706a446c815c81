"""TPC-C while a cluster grows and shrinks."""

import sys
import time
from types import SimpleNamespace

import psycopg
import pytest
from harness import HERE, repeating
from nodes import NODES, cluster_in, until

sys.path.append(str(HERE.parent.parent / "bench"))
from tpcc import Terminal  # noqa: E402
from tpcc_schema import CONSISTENCY, SECONDARY_INDEXES, Size, script  # noqa: E402

BY_WAREHOUSE = {"district": "d", "customer": "c", "orders": "o", "new_order": "no", "order_line": "ol", "stock": "s"}


@pytest.fixture
def cluster(tmp_path):
    with cluster_in(tmp_path, "--election-timeout", "1s") as made:
        made.found()
        yield made


def session(connection):
    def run(sql, *values):
        cursor = psycopg.RawCursor(connection).execute(sql, [str(it) for it in values])
        return cursor.fetchall() if cursor.description else []

    return SimpleNamespace(run=run)


def test_three_nodes_grow_to_five_and_shrink_without_a_failed_transaction(cluster):
    size = Size(warehouses=5, items=500, customers=30)
    cluster.value(script(size) + SECONDARY_INDEXES + "ALTER TABLE warehouse SHARD BY RANGE (w_id); ALTER TABLE history SHARD BY HASH")
    for table, prefix in BY_WAREHOUSE.items():
        cluster.value(f"ALTER TABLE {table} SHARD BY RANGE ({prefix}_w_id) COLOCATE WITH warehouse")
    holders = "SELECT count(DISTINCT node) FROM orrery.shards, unnest(replicas) node WHERE NOT is_changing"
    with repeating([Terminal(session(cluster.connect(NODES[it % 3])), it, size).step for it in range(size.warehouses)]):
        cluster.value("ALTER TABLE warehouse SPLIT AT VALUES (2), (3), (4), (5)")
        cluster.add(4)
        cluster.add(5)
        until(lambda: time.sleep(1) or cluster.value(holders) == 5)
        for node in (4, 5):
            assert "has no shards" in cluster.command(1, "drain", str(node))
            until(lambda node=node: not list(cluster.home.glob(f"data{node}/shards/*/[0-9]*")))
            cluster.command(1, "remove", str(node))
            cluster.stop(node)
    assert len(cluster.status(1)["members"]) == 3
    assert cluster.value("SELECT max(d_next_o_id) FROM district") > size.customers + 1
    with cluster.connect(2) as connection:
        for name, (one, other) in CONSISTENCY.items():
            assert sorted(connection.execute(one)) == sorted(connection.execute(other)), name


def test_a_shard_without_a_majority_is_reported(cluster):
    cluster.value("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); ALTER TABLE t SHARD BY RANGE (id)")
    shard = cluster.value("SELECT shard FROM orrery.shards")
    for old, new in [(2, 4), (3, 5)]:
        cluster.add(new)
        until(lambda: time.sleep(1) or cluster.value("SELECT NOT is_changing FROM orrery.shards"))
        cluster.value(f"ALTER SYSTEM MOVE SHARD {shard} FROM NODE {old} TO NODE {new}")
    until(lambda: cluster.value("SELECT replicas = '{1,4,5}' AND NOT is_changing FROM orrery.shards"))
    cluster.kill(4)
    cluster.kill(5)
    until(lambda: f"shard {shard} has no majority without the nodes [4, 5]" in cluster.command(2, "status"))
    alert = f"SELECT max(severity) FROM orrery.alerts WHERE subject = 'shard {shard}' AND state = 'firing'"
    assert [until(lambda node=node: time.sleep(1) or cluster.value(alert, node)) for node in NODES] == ["critical"] * 3
