"""Whether nodes add capacity: `ORRERY=target/dist/orrery PYTHONPATH=tests/clients python3 bench/scale_out.py`.

All nodes share this machine, so *capacity* is inferred: it is the transactions for one CPU-second of the busiest node.
It needs Linux, psycopg and pgbench.
"""

import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import psycopg
from nodes import HOST, NODES, cluster_in, free_ports, until

CLIENT_COUNT = 20
TRANSACTIONS_PER_CLIENT = 50
ROUND_COUNT = 3
USER_COUNT = 24_000
BULK_ROW_COUNT = 20_000
SHOP = f"""CREATE TABLE users (id int PRIMARY KEY, name text, order_count int);
CREATE TABLE orders (user_id int REFERENCES users, id bigint GENERATED ALWAYS AS IDENTITY (CACHE 100), total numeric,
    PRIMARY KEY (user_id, id));
INSERT INTO users SELECT n, 'user', 0 FROM generate_series(0, {USER_COUNT - 1}) n"""
# What an ORM sends for one order of a user between `first` and `last`.
ORDER = """\\set user random({first}, {last})
BEGIN;
SELECT * FROM users WHERE id = :user;
SAVEPOINT s;
INSERT INTO orders (user_id, total) VALUES (:user, 10) RETURNING id;
RELEASE s;
UPDATE users SET order_count = order_count + 1 WHERE id = :user;
COMMIT;
"""
ANY_ORDER = ORDER.format(first=0, last=USER_COUNT - 1)
BANK = """CREATE TABLE branches (id int PRIMARY KEY, balance int); INSERT INTO branches SELECT generate_series(0, 99), 0;
CREATE TABLE tellers (id int PRIMARY KEY, balance int); INSERT INTO tellers SELECT generate_series(0, 999), 0;
CREATE TABLE accounts (id int PRIMARY KEY, balance int); INSERT INTO accounts SELECT generate_series(0, 29999), 0;
CREATE TABLE history (teller int, branch int, account int, delta int, at timestamp)"""
TPC_B = """\\set account random(0, 29999)
\\set teller random(0, 999)
\\set branch random(0, 99)
BEGIN;
UPDATE accounts SET balance = balance + 1 WHERE id = :account;
SELECT balance FROM accounts WHERE id = :account;
UPDATE tellers SET balance = balance + 1 WHERE id = :teller;
UPDATE branches SET balance = balance + 1 WHERE id = :branch;
INSERT INTO history VALUES (:teller, :branch, :account, 1, now());
COMMIT;
"""
# Orders are measured before this table exists. While it is not sharded, its foreign key takes each of them to the cluster's leader.
PARCELS = "CREATE TABLE parcels (id int PRIMARY KEY, user_id int REFERENCES users, code text UNIQUE)"
BULK = [
    f"INSERT INTO parcels SELECT n, n, 'a' || n FROM generate_series(1, {BULK_ROW_COUNT}) n",
    "UPDATE parcels SET user_id = user_id + 1, code = 'b' || id",
    "DELETE FROM parcels WHERE id > 0",
]


@dataclass
class Server:
    pid: int
    address: str

    def cpu_micros(self) -> float:
        # This is the clock id that clock_getcpuclockid(3) gives on Linux.
        return time.clock_gettime(~self.pid << 3 | 2) * 1e6

    def run(self, *texts: str) -> None:
        with psycopg.connect(self.address, autocommit=True) as connection:
            for text in texts:
                connection.execute(text)

    def rows(self, query: str) -> list[tuple[Any, ...]]:
        with psycopg.connect(self.address, autocommit=True) as connection:
            return connection.execute(query).fetchall()


# It gives the CPU time of each server for one unit of work.
Load = Callable[[], list[float]]


@contextmanager
def plain_server() -> Iterator[Server]:
    [port] = free_ports(1)
    command = [os.environ["ORRERY"], *f"serve --data data --socket . --listen {HOST}:{port} --trust".split()]
    with (
        tempfile.TemporaryDirectory(dir=".") as home,
        subprocess.Popen(command, cwd=home, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process,
    ):
        try:
            assert process.stdout
            greeting = next(line for line in process.stdout if line.startswith("Ready")).split()
            server = Server(process.pid, f"host={HOST} port={port} dbname=postgres user={greeting[greeting.index('-U') + 1]}")
            server.run(SHOP)
            yield server
        finally:
            process.kill()


@contextmanager
def cluster_of(count: int) -> Iterator[list[Server]]:
    """The first server is the cluster's leader."""
    with tempfile.TemporaryDirectory(dir=".") as home, cluster_in(Path(home).resolve(), "--election-timeout", "2s") as cluster:
        cluster.found()
        for node in range(len(NODES) + 1, count + 1):
            cluster.add(node)
        until(lambda: cluster.value(f"SELECT count(*) = {count} FROM orrery.cluster WHERE is_heard", 1))
        assert cluster.leader() == 1
        servers = [Server(process.pid, cluster.address(node)) for node, process in cluster.processes.items()]
        servers[0].run(SHOP)
        yield servers


def shard_shop(servers: list[Server], method: str, split: str) -> None:
    servers[0].run(
        f"ALTER TABLE users SHARD BY {method} (id)",
        f"ALTER TABLE orders SHARD BY {method} (user_id) COLOCATE WITH users",
        f"ALTER TABLE users SPLIT {split}",
    )
    await_balance(servers[0])


def await_balance(server: Server) -> None:
    """Waits until the balancer has changed nothing for some seconds."""
    earlier = None
    while (layout := server.rows("SELECT shard, leader, replicas, is_changing FROM orrery.shards")) != earlier:
        earlier = layout
        time.sleep(8)


def cpu_micros(servers: list[Server], work: Callable[[], object]) -> list[float]:
    before = [server.cpu_micros() for server in servers]
    work()
    return [server.cpu_micros() - start for server, start in zip(servers, before, strict=True)]


def pgbench(clients: list[tuple[Server, str]], count: int) -> None:
    """Runs each script on the server beside it, all at once."""
    with tempfile.TemporaryDirectory() as folder:
        runs = []
        for number, (server, script) in enumerate(clients):
            path = Path(folder, str(number))
            path.write_text(script)
            options = ["-nMprepared", "--max-tries=10", f"-c{CLIENT_COUNT}", f"-t{count}", f"-f{path}"]
            runs.append(subprocess.Popen(["pgbench", *options, server.address], stdout=subprocess.DEVNULL))
        statuses = [run.wait() for run in runs]
        assert not any(statuses), "pgbench has failed"


def transactions(servers: list[Server], clients: list[tuple[Server, str]]) -> list[float]:
    # A run of one transaction for each client is subtracted, for the logins.
    logins = cpu_micros(servers, partial(pgbench, clients, 1))
    whole = cpu_micros(servers, partial(pgbench, clients, TRANSACTIONS_PER_CLIENT + 1))
    count = len(clients) * CLIENT_COUNT * TRANSACTIONS_PER_CLIENT
    return [(total - login) / count for total, login in zip(whole, logins, strict=True)]


def on_all(servers: list[Server], script: str = ANY_ORDER) -> Load:
    return partial(transactions, servers, [(server, script) for server in servers])


def on_leader(servers: list[Server], script: str) -> Load:
    return partial(transactions, servers, [(servers[0], script)])


def on_shard_leaders(servers: list[Server]) -> Load:
    """Gives each node a range of users, and clients that order only for those."""
    share = USER_COUNT // len(servers)
    starts = range(0, USER_COUNT, share)
    shard_shop(servers, "RANGE", "AT VALUES " + ", ".join(f"({start})" for start in starts[1:]))
    unused = set(range(1, len(servers) + 1))
    shards = "SELECT shard, replicas FROM orrery.shards WHERE relation = 'users' ORDER BY start_key::int NULLS FIRST"
    clients = []
    for (shard, replicas), start in zip(servers[0].rows(shards), starts, strict=True):
        node = min(unused.intersection(replicas))
        unused.remove(node)
        servers[0].run(f"ALTER SYSTEM MOVE LEADER OF SHARD {shard} TO NODE {node}")
        clients.append((servers[node - 1], ORDER.format(first=start, last=start + share - 1)))
    return partial(transactions, servers, clients)


def bulk_changes(servers: list[Server]) -> Load:
    return lambda: [micros / BULK_ROW_COUNT for micros in cpu_micros(servers, partial(servers[0].run, *BULK))]


def in_turns(measure: Callable[[list[float]], float], first: Load, second: Load) -> list[float]:
    """Runs two loads in turns, and returns their medians in microseconds."""
    rounds = [(measure(first()), measure(second())) for _ in range(ROUND_COUNT)]
    return [statistics.median(figures) for figures in zip(*rounds, strict=True)]


def compare(name: str, measure: Callable[[list[float]], float], first: Load, second: Load) -> None:
    above, below = in_turns(measure, first, second)
    print(f"{name}: {above:.0f} / {below:.0f} µs = {above / below:.2f}", flush=True)


def capacities() -> None:
    with plain_server() as plain:
        alone = on_all([plain])
        with ExitStack() as stack:
            unconnected = [stack.enter_context(plain_server()) for _ in range(6)]
            compare("capacity of six plain servers, by one's", max, alone, on_all(unconnected))
        with cluster_of(3) as three:
            compare("capacity of three unsharded nodes, by a plain server's", max, alone, on_all(three))
        with cluster_of(6) as routed:
            compare("capacity of six nodes with clients at their shards, by a plain server's", max, alone, on_shard_leaders(routed))
        with cluster_of(6) as six, cluster_of(12) as twelve:
            for servers in (six, twelve):
                shard_shop(servers, "HASH", f"INTO {2 * len(servers)}")
            compare("capacity of six nodes, by a plain server's", max, alone, on_all(six))
            compare("capacity of twelve nodes, by that of six", max, on_all(six), on_all(twelve))


def costs() -> None:
    with cluster_of(3) as sharded, cluster_of(3) as unsharded:
        compare("CPU for an order on its shard's leader, by unsharded", sum, on_shard_leaders(sharded), on_leader(unsharded, ANY_ORDER))
        for servers in (sharded, unsharded):
            servers[0].run(BANK, PARCELS)
        for table in ("branches", "tellers", "accounts", "history", "parcels"):
            sharded[0].run(f"ALTER TABLE {table} SHARD BY HASH", f"ALTER TABLE {table} SPLIT INTO 3")
        await_balance(sharded[0])
        compare("CPU for TPC-B, by unsharded", sum, on_all(sharded, TPC_B), on_leader(unsharded, TPC_B))
        compare("CPU for inserting, updating and deleting a row in bulk, by unsharded", sum, bulk_changes(sharded), bulk_changes(unsharded))


if __name__ == "__main__":
    capacities()
    costs()
