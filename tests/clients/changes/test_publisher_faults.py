"""TPC-B from a cluster of three to PostgreSQL, while leaders are killed and handed over."""

import subprocess
import threading

from harness import run
from nodes import cluster_in, until
from subscriber import subscribed, wait_until_equal

FAULT_COUNT = 20
HISTORY = "SELECT count(*) FROM pgbench_history"
ROWS = """INSERT INTO pgbench_branches VALUES (1, 0); INSERT INTO pgbench_tellers SELECT n, 1, 0 FROM generate_series(1, 10) n;
    INSERT INTO pgbench_accounts SELECT n, 1, 0 FROM generate_series(1, 100000) n; CREATE PUBLICATION p FOR ALL TABLES"""


def test_tables_are_equal_after_kills_and_failovers(tmp_path):
    def write():
        while not stop.wait(0.05):
            subprocess.run(["pgbench", "-n", "-c2", "-R50", "-T2", cluster.address()], capture_output=True, check=False)

    stop, writer = threading.Event(), threading.Thread(target=write)
    with cluster_in(tmp_path) as cluster:
        cluster.found()
        run("pgbench", "-i", "-Itp", cluster.address())
        cluster.value(ROWS)
        writer.start()
        try:
            with subscribed(cluster.address(), "p") as subscriber:
                for number in range(FAULT_COUNT):
                    (count,) = subscriber.execute(HISTORY).fetchone()
                    until(lambda least=count + 10: subscriber.execute(HISTORY).fetchone()[0] > least)
                    if number % 4 == 1:
                        cluster.command(cluster.leader(), "transfer", str(cluster.follower()))
                    victims = list(cluster.processes) if number % 5 == 4 else [cluster.leader()]
                    for node in victims:
                        cluster.kill(node)
                    for node in victims:
                        cluster.start(node)
                    cluster.leader()
                stop.set()
                writer.join()
                with cluster.connect() as publisher:
                    # The history has no key, so it shows a transaction that came twice as well as one that is missing.
                    for table in ("history", "accounts", "tellers", "branches"):
                        wait_until_equal(publisher, subscriber, f"pgbench_{table}")
        finally:
            stop.set()
            writer.join()
