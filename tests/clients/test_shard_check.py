"""`orrery cluster check` beside a cluster that rearranges its shards."""

from concurrent.futures import ThreadPoolExecutor

from nodes import cluster_in

ROUND_COUNT = 6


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
            assert cluster.command(1, "check") == "the check has found nothing wrong\n"
            if changing.done():
                break
        changing.result()
