"""What shards cost: `ORRERY=target/dist/orrery PYTHONPATH=tests/clients python3 bench/shards.py [MEGABYTES]`.

Three nodes on one machine have a database with sharded tables, and one without. It needs Linux, psycopg and pgbench.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
from cluster import in_turns
from nodes import NODES, Cluster, cluster_in, until

ROW_COUNT = 100_000
TABLE = f"CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(1, {ROW_COUNT}), 0"
WRITE = "UPDATE t SET n = n + 1 WHERE id = {}"
# Statements, and how often each of eight clients runs them.
LOADS = {
    "an update by key": (WRITE.format(":id"), 500),
    "a read by key": ("SELECT n FROM t WHERE id = :id", 3000),
    "an update of 100 rows": ("UPDATE t SET n = n + 1 WHERE id BETWEEN :id AND :id + 99", 40),
    "a scan of the table": ("SELECT sum(n) FROM t WHERE n <> :id", 5),
}
# Of 100 operations each.
BATCHES = {
    "pipelined reads": "\\startpipeline\n" + "".join(f"SELECT n FROM t WHERE id = :id + {it};\n" for it in range(100)) + "\\endpipeline",
    "batched writes": LOADS["an update of 100 rows"][0],
    "batched upserts": "INSERT INTO t SELECT generate_series(:id::int, :id::int + 99), 1 ON CONFLICT (id) DO UPDATE SET n = 1",
}


def cpu_seconds(cluster: Cluster, nodes: Iterable[int], work: Callable[..., object], *arguments: object) -> float:
    def total() -> int:
        return sum(int(it) for node in nodes for it in Path(f"/proc/{cluster.processes[node].pid}/stat").read_text().split()[13:15])

    before = total()
    work(*arguments)
    return (total() - before) / os.sysconf("SC_CLK_TCK")


def pgbench(cluster: Cluster, node: int, database: str, statement: str, count: int) -> None:
    script = cluster.home / "load.sql"
    script.write_text(f"\\set id random(1, {ROW_COUNT - 100})\n{statement}\n")
    subprocess.check_output(["pgbench", "-nMprepared", "-c8", f"-t{count}", f"-f{script}", f"{cluster.address(node)} dbname={database}"])


def lead_shards(cluster: Cluster, node: int) -> None:
    for shard in cluster.value("SELECT array_agg(shard) FROM orrery.shards"):
        cluster.value(f"ALTER SYSTEM MOVE LEADER OF SHARD {shard} TO NODE {node}")
    until(lambda: cluster.value(f"SELECT bool_and(leader = {node}) FROM orrery.shards"))


def costs(cluster: Cluster, client_node: int, shard_node: int) -> None:
    print(f"node {cluster.leader()} leads the cluster, node {shard_node} the shards, and the clients are on node {client_node}")
    for name, (statement, count) in LOADS.items():
        lead_shards(cluster, shard_node)
        taken: dict[str, list[float]] = {"plain": [], "postgres": []}
        for database in list(taken) * 3:
            taken[database].append(cpu_seconds(cluster, NODES, pgbench, cluster, client_node, database, statement, count) / count / 8e-6)
        plain, sharded = map(statistics.median, taken.values())
        print(f"  CPU of all nodes for {name}: {plain:.0f} µs, sharded {sharded:.0f}, ratio {sharded / plain:.2f}", flush=True)
    for name, statement in BATCHES.items() if client_node == shard_node else []:
        lead_shards(cluster, shard_node)
        seconds = cpu_seconds(cluster, [shard_node], pgbench, cluster, client_node, "postgres", statement, 100)
        print(f"  {name}: {8 * 100 * 100 / seconds:.0f} for a CPU-second of the shard's leader", flush=True)


def pause(cluster: Cluster, name: str, change: Callable[[], object]) -> None:
    """The longest commit in the shard that changes. An error ends the run."""
    times = []
    with cluster.connect() as client, ThreadPoolExecutor() as pool:
        changing = pool.submit(change)
        while not changing.done():
            begun = time.perf_counter()
            client.execute("UPDATE large SET n = n + 1 WHERE id = 5")
            times.append(time.perf_counter() - begun)
        changing.result()
    print(f"{name}: {sum(times):.0f} s, {len(times)} commits, the longest {max(times) * 1e3:.0f} ms", flush=True)


def changes(cluster: Cluster, megabytes: int) -> None:
    cluster.value("CREATE TABLE large (id int PRIMARY KEY, n int, body text); ALTER TABLE large SHARD BY RANGE (id)")
    for first in range(0, 1000 * megabytes, 5000):
        cluster.value(f"INSERT INTO large SELECT n, 0, repeat(md5(n::text), 31) FROM generate_series({first}, {first + 4999}) n")
    where = "FROM orrery.shards WHERE relation = 'large' AND start_key = '1'"

    def move() -> None:
        cluster.value(cluster.value(f"SELECT format('ALTER SYSTEM MOVE SHARD %s FROM NODE %s TO NODE 4', shard, leader) {where}"))
        until(lambda: cluster.value(f"SELECT NOT is_changing, pg_sleep(0.5) {where}"))

    pause(cluster, f"a split that copies {megabytes} MB", lambda: cluster.value("ALTER TABLE large SPLIT AT VALUES (1)"))
    # A shard that a user has placed is not moved by the balancer.
    cluster.value(cluster.value(f"SELECT format('ALTER SYSTEM MOVE LEADER OF SHARD %s TO NODE 2', shard) {where}"))
    cluster.add(4)
    time.sleep(10)
    pause(cluster, "a move of its leading replica", move)


def idle(cluster: Cluster) -> None:
    cluster.value("CREATE TABLE many (id int PRIMARY KEY); ALTER TABLE many SHARD BY HASH")
    for count in (1, 50):
        cluster.value(f"ALTER TABLE many SPLIT INTO {count}")
        time.sleep(5)
        print(f"a node with {count} idle shards: {cpu_seconds(cluster, NODES, time.sleep, 10) / 3 * 10:.1f} % of a core", flush=True)


def transactions(cluster: Cluster) -> None:
    cluster.value("CREATE DATABASE plain")
    plain, sharded = psycopg.connect(cluster.address(), dbname="plain", autocommit=True), cluster.connect()
    plain.execute(TABLE)
    sharded.execute(f"{TABLE}; ALTER TABLE t SHARD BY RANGE (id); ALTER TABLE t SPLIT AT VALUES ({ROW_COUNT // 2})")
    in_turns(
        {
            "a commit without shards": lambda: plain.execute(WRITE.format(1)),
            "a commit in one shard": lambda: sharded.execute(WRITE.format(ROW_COUNT)),
            "a commit in two": lambda: sharded.execute(f"{WRITE.format(1)}; {WRITE.format(ROW_COUNT)}"),
        }
    )
    for client_node, shard_node in [(1, 1), (2, 2), (1, 2)]:
        costs(cluster, client_node, shard_node)


def main() -> None:
    megabytes = int(sys.argv[1]) if sys.argv[1:] else 1000
    parts: list[Callable[[Cluster], None]] = [transactions, idle, lambda it: changes(it, megabytes)]
    for part in parts if megabytes else parts[:2]:
        with tempfile.TemporaryDirectory(dir=".") as home, cluster_in(Path(home).resolve(), "--shard-size-mb", "4096") as cluster:
            cluster.found()
            part(cluster)


if __name__ == "__main__":
    main()
