"""TPC-B from PostgreSQL into a cluster of three, while the command, the source and the cluster's leader are killed."""

import random
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import HOST, run
from migration import LEFTOVERS, migrate, postgres_source, running
from nodes import Cluster, cluster_in, until

ROUND_COUNT = 7
HISTORY = "SELECT count(*) FROM pgbench_history"


@contextmanager
def tpcb(url: str) -> Iterator[None]:
    def repeat() -> None:
        while not stop.wait(0.05):
            subprocess.run(["pgbench", "-n", "-c2", "-R100", "-T2", url], capture_output=True, check=False)

    stop, thread = threading.Event(), threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def fail_over(cluster: Cluster) -> None:
    leader = cluster.leader()
    cluster.kill(leader)
    cluster.leader()
    cluster.start(leader)


def wait_for_progress(cluster: Cluster, process: "subprocess.Popen[str]") -> None:
    leader = cluster.leader()
    before = cluster.value(HISTORY, leader)
    until(lambda: process.poll() is not None or cluster.value(HISTORY, leader) > before)
    assert process.poll() is None, process.communicate()[0]


def test_tables_are_equal_after_kills_and_failovers(tmp_path: Path) -> None:
    draw = random.Random(1)
    with postgres_source() as source, cluster_in(tmp_path) as cluster:
        cluster.found()
        url = source.url("postgres")
        target = f"postgresql://{cluster.user}@{','.join(f'{HOST}:{it}' for it in cluster.ports.values())}/postgres"
        run("pgbench", "-i", "--foreign-keys", url)
        # Otherwise the switch would copy this table again, and so hide a lost or repeated transaction.
        run("psql", "-Xc", "ALTER TABLE pgbench_history REPLICA IDENTITY FULL", url)
        with tpcb(url):
            for phase in ("checked", "creating slot", "taking a snapshot", "copied"):
                with running(url, target, up_to=phase):
                    time.sleep(draw.uniform(0, 0.02))
            # The first round meets the initial load.
            for number in range(ROUND_COUNT):
                with running(url, target, up_to="following" if number else "") as process:
                    time.sleep(draw.uniform(1, 1.5))
                    fail_over(cluster)
                    wait_for_progress(cluster, process)
                    source.crash()
                    source.start()
                    wait_for_progress(cluster, process)
                    time.sleep(draw.uniform(0, 0.3))
        with running(url, target, "--switch", up_to="verified"):
            pass
        migrate(url, target, "--switch")
        with source.connect("postgres") as theirs, cluster.connect() as ours:
            assert theirs.execute(LEFTOVERS).fetchall() == []
            for table in ("accounts", "branches", "tellers", "history"):
                assert sorted(ours.execute(f"TABLE pgbench_{table}")) == sorted(theirs.execute(f"TABLE pgbench_{table}")), table
