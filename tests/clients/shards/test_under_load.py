"""TPC-C while a cluster grows and shrinks, and a bank while its nodes are killed and frozen."""

import random
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from threading import Event
from types import SimpleNamespace

import psycopg
import pytest
from harness import HERE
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


@contextmanager
def repeating(steps):
    stop = Event()

    def repeat(step):
        while not stop.wait(0.01):
            step()

    with ThreadPoolExecutor(len(steps)) as pool:
        running = [pool.submit(repeat, it) for it in steps]
        try:
            yield
        finally:
            stop.set()
    assert not [it.result() for it in running if it.exception()]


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
            until(lambda node=node: not list(cluster.home.glob(f"data{node}/shards/*/*")))
            cluster.command(1, "remove", str(node))
            cluster.stop(node)
    assert len(cluster.status(1)["members"]) == 3
    assert cluster.value("SELECT max(d_next_o_id) FROM district") > size.customers + 1
    with cluster.connect(2) as connection:
        for name, (one, other) in CONSISTENCY.items():
            assert sorted(connection.execute(one)) == sorted(connection.execute(other)), name


def test_a_bank_under_kills_and_freezes(cluster):
    cluster.value("""CREATE TABLE accounts AS SELECT id, 0 AS balance FROM generate_series(0, 19) id; CREATE UNIQUE INDEX ON accounts (id);
        CREATE TABLE transfers (id int PRIMARY KEY); ALTER TABLE accounts SHARD BY HASH; ALTER TABLE transfers SHARD BY HASH (id);
        ALTER TABLE accounts SPLIT INTO 4""")
    draw, numbers, told = random.Random(0), count(), {}

    def transfer():
        number, accounts = next(numbers), sorted(draw.sample(range(20), 2))
        moves = [f"UPDATE accounts SET balance = balance {sign} {number} WHERE id = {it}" for sign, it in zip("+-", accounts, strict=True)]
        try:
            cluster.value("; ".join([*moves, f"INSERT INTO transfers VALUES ({number})"]), draw.choice(NODES))
            told[number] = True
        except (psycopg.OperationalError, psycopg.errors.ReadOnlySqlTransaction) as error:
            if error.sqlstate == "40001":
                told[number] = False

    def audit():
        with suppress(psycopg.OperationalError):
            assert cluster.value("SELECT sum(balance) FROM accounts", draw.choice(NODES)) == 0

    with repeating([transfer] * 3 + [audit]):
        for round_number in range(10):
            goal, node = sum(list(told.values())) + 20, NODES[round_number % 3]
            until(lambda goal=goal: sum(list(told.values())) >= goal)
            if round_number % 2:
                cluster.processes[node].send_signal(signal.SIGSTOP)
                time.sleep(3)
                cluster.processes[node].send_signal(signal.SIGCONT)
            else:
                cluster.kill(node)
                cluster.start(node)
    found = set(cluster.value("SELECT array_agg(id) FROM transfers", cluster.leader()))
    assert not [it for it, is_there in told.items() if (it in found) != is_there]
    assert cluster.value("SELECT sum(balance) FROM accounts") == 0
