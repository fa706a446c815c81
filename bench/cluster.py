"""A cluster of three on one machine: `ORRERY=target/dist/orrery PYTHONPATH=tests/clients python3 bench/cluster.py`.

It needs psycopg and pgbench.
A commit is measured in turns with one on a plain server, and with a program that only writes and syncs three files side by side.
"""

import os
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
from nodes import NODES, Cluster, cluster_in

ROUND_COUNT, RUN_COUNT = 10, 100
KILL_COUNT = 10
LOAD_SECONDS = 10
TABLE = "CREATE TABLE counter (id int PRIMARY KEY, n bigint); INSERT INTO counter VALUES (1, 0)"
WRITE = "UPDATE counter SET n = n + 1 WHERE id = 1 RETURNING n"
READ = "SELECT n FROM counter WHERE id = 1"


def in_turns(works: dict[str, Callable[[], object]]) -> None:
    times: dict[str, list[float]] = {name: [] for name in works}
    for _ in range(ROUND_COUNT):
        for name, work in works.items():
            for _ in range(RUN_COUNT):
                begun = time.perf_counter()
                work()
                times[name].append(time.perf_counter() - begun)
    first = statistics.median(next(iter(times.values())))
    for name, taken in times.items():
        print(f"{name:40} {statistics.median(taken) * 1e3:7.3f} ms  {statistics.median(taken) / first:5.2f}")


def latency(cluster: Cluster) -> None:
    files = [os.open(cluster.home / f"file{number}", os.O_CREAT | os.O_WRONLY) for number in range(3)]
    for file in files:
        os.pwrite(file, bytes(1 << 20), 0)

    def sync(file: int) -> None:
        os.pwrite(file, os.urandom(512), 0)
        os.fdatasync(file)

    command = [os.environ["ORRERY"], *"serve --data plain --socket . --listen 127.0.0.1:0 --trust".split()]
    with subprocess.Popen(command, cwd=cluster.home, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as server:
        try:
            assert server.stdout
            port = server.stdout.readline().split()[-3]
            plain = psycopg.connect(host="127.0.0.1", port=port, user=cluster.user, dbname="postgres", autocommit=True)
            plain.execute(TABLE)
            leader, follower, pool = cluster.connect(), cluster.connect(cluster.follower()), ThreadPoolExecutor(3)
            stale = cluster.connect(cluster.follower(), "-c orrery.max_staleness=1s")
            in_turns(
                {
                    "three files written and synced": lambda: list(pool.map(sync, files)),
                    "a commit, plain server": lambda: plain.execute(WRITE),
                    "a commit, cluster": lambda: leader.execute(WRITE),
                    "a commit, through a follower": lambda: follower.execute(WRITE),
                }
            )
            in_turns(
                {
                    "a read, plain server": lambda: plain.execute(READ),
                    "a read, leader": lambda: leader.execute(READ),
                    "a read, follower": lambda: follower.execute(READ),
                    "a read, follower, 1 s of staleness": lambda: stale.execute(READ),
                }
            )
            writers(cluster, f"host=127.0.0.1 port={port} user={cluster.user} dbname=postgres")
        finally:
            server.kill()


def writers(cluster: Cluster, plain: str) -> None:
    """Eight clients that each insert one row in a transaction."""
    script = cluster.home / "insert.sql"
    script.write_text("INSERT INTO events (body) VALUES ('something has happened')")
    rates: dict[str, list[float]] = {plain: [], cluster.address(): []}
    for address in rates:
        with psycopg.connect(address) as connection:
            connection.execute("CREATE TABLE events (id bigserial PRIMARY KEY, body text)")
    for address in list(rates) * 3:
        said = subprocess.check_output(["pgbench", *"-n -M prepared -c 8 -T 3 -f".split(), str(script), address], text=True)
        rates[address].append(float(re.findall(r"tps = (\d+)", said)[0]))
    alone, replicated = map(statistics.median, rates.values())
    print(f"8 writers: plain server {alone:.0f} a second, cluster {replicated:.0f}, ratio {replicated / alone:.2f}")


def handover(cluster: Cluster) -> None:
    """The longest commit of a follower's client while the leader stops. An error ends the run."""
    pauses = []
    for _ in range(KILL_COUNT):
        leader, times = cluster.leader(), []
        with cluster.connect(cluster.follower()) as client, ThreadPoolExecutor() as pool:
            stopping = pool.submit(cluster.stop, leader)
            while not stopping.done():
                begun = time.perf_counter()
                client.execute(WRITE)
                times.append(time.perf_counter() - begun)
        pauses.append(max(times))
        cluster.start(leader)
    print(f"the longest commit during a planned stop: median {statistics.median(pauses):.3f} s, at most {max(pauses):.3f}")


def load(cluster: Cluster, seconds: int) -> subprocess.Popen[str]:
    command = ["pgbench", "-n", "-M", "prepared", "-c", "8", "-T", str(seconds), cluster.address()]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)


def lag(cluster: Cluster) -> None:
    """From a commit's answer until a follower shows it without asking the leader."""
    leader, follower, lags = cluster.connect(), cluster.connect(cluster.follower(), "-c orrery.max_staleness=1h"), []
    for node in NODES:
        cluster.value(READ, node)  # It has applied the load.
    with load(cluster, LOAD_SECONDS) as pgbench:
        while pgbench.poll() is None:
            written, begun = leader.execute(WRITE).fetchall(), time.perf_counter()
            while follower.execute(READ).fetchall() != written:
                pass
            lags.append((time.perf_counter() - begun) * 1e3)
            time.sleep(0.01)
        rate = re.findall(r"tps = (\d+)", pgbench.communicate()[0])
    median, last = statistics.median(lags), statistics.quantiles(lags, n=100)[-1]
    print(f"a follower's lag under TPC-B ({rate[0]} a second): median {median:.1f} ms, 99 % {last:.1f}, at most {max(lags):.1f}")


def failover(cluster: Cluster) -> None:
    times = []
    for _ in range(KILL_COUNT):
        leader = cluster.leader()
        with load(cluster, 3):
            time.sleep(1)
            begun = time.perf_counter()
            cluster.kill(leader)
            while True:
                try:
                    cluster.value(WRITE)
                    break
                except psycopg.OperationalError:
                    continue
            times.append(time.perf_counter() - begun)
        cluster.start(leader)
    print(f"from the leader's kill under TPC-B to the next commit: median {statistics.median(times):.2f} s, at most {max(times):.2f}")


def main() -> None:
    with tempfile.TemporaryDirectory(dir=".") as home, cluster_in(Path(home).resolve()) as cluster:
        cluster.found()
        cluster.value(TABLE)
        latency(cluster)
        subprocess.run(["pgbench", "-i", "-q", "-s", "10", cluster.address()], check=True, capture_output=True)
        lag(cluster)
        failover(cluster)
        handover(cluster)


if __name__ == "__main__":
    main()
