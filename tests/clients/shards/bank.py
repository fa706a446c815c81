"""Transfers across shards through every node, and audits that compare snapshots with what the clients were told."""

import random
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from itertools import count

import psycopg
from harness import repeating
from nodes import NODES, Cluster, until

ACCOUNTS = range(40)
SCHEMA = f"""CREATE TABLE accounts AS SELECT id, 0::bigint AS balance FROM generate_series(0, {ACCOUNTS[-1]}) id;
    CREATE UNIQUE INDEX ON accounts (id); CREATE TABLE transfers (id int PRIMARY KEY);
    ALTER TABLE accounts SHARD BY HASH; ALTER TABLE transfers SHARD BY HASH (id); ALTER TABLE accounts SPLIT INTO 4"""
SNAPSHOT = "SELECT ARRAY(SELECT balance FROM accounts ORDER BY id), ARRAY(SELECT id FROM transfers)"
LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
# None is a lost connection. Any other error promises that nothing was committed.
IN_DOUBT = {"08007", None}
EXPECTED = {"40001", "40P01", "57P01", "57P03", "25006", *IN_DOUBT}


class Bank:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.numbers, self.draw = cluster, count(1), random.Random(0)
        # By a transfer's number, which is also its amount: the change of each account.
        self.transfers: dict[int, dict[int, int]] = {}
        # Acknowledged, or seen by an audit.
        self.committed: set[int] = set()
        self.failed: set[int] = set()
        self.successes: Counter[tuple[str, int]] = Counter()
        self.errors: dict[str | None, str] = {}
        cluster.value(SCHEMA)

    def transfer(self, node: int) -> None:
        number, may_commit = next(self.numbers), False
        self.transfers[number] = changes = dict(zip(self.draw.sample(ACCOUNTS, 2), (number, -number), strict=True))
        writes = "".join(f"UPDATE accounts SET balance = balance + {by} WHERE id = {it};" for it, by in sorted(changes.items()))
        writes += f"INSERT INTO transfers VALUES ({number})"
        level = self.draw.choice([*LEVELS, None])
        try:
            with self.cluster.connect(node) as connection:
                if level:
                    connection.execute(f"BEGIN ISOLATION LEVEL {level}; {writes}")
                may_commit = True
                connection.execute("COMMIT" if level else writes)
        except psycopg.Error as error:
            self.errors[error.sqlstate] = str(error)
            if not (may_commit and error.sqlstate in IN_DOUBT):
                self.failed.add(number)
        else:
            self.committed.add(number)
            self.successes["transfer", node] += 1

    def audit(self, node: int) -> bool:
        """Returns whether the node answered."""
        time.sleep(0.1)
        earlier = self.committed.copy()
        try:
            with self.cluster.connect(node) as connection:
                [(balances, numbers)] = connection.execute(SNAPSHOT)
        except psycopg.Error as error:
            self.errors[error.sqlstate] = str(error)
            return False
        expected: Counter[int] = Counter()
        for number in numbers:
            expected.update(self.transfers[number])
        assert sum(balances) == 0, f"node {node} shows a total of {sum(balances)}"
        assert balances == [expected[it] for it in ACCOUNTS], f"node {node} shows a part of a transfer"
        assert not (lost := earlier.difference(numbers)), f"node {node} lacks the committed transfers {lost}"
        assert not (applied := self.failed.intersection(numbers)), f"node {node} shows the failed transfers {applied}"
        self.committed.update(numbers)
        self.successes["audit", node] += 1
        return True

    def await_progress(self, *nodes: int) -> None:
        """More successes than can be under way already, on each of these nodes."""
        goals = {(kind, node): self.successes[kind, node] + 4 for kind in ("transfer", "audit") for node in nodes}
        until(lambda: all(self.successes[it] >= goal for it, goal in goals.items()))


@contextmanager
def open_bank(cluster: Cluster) -> Iterator[Bank]:
    bank = Bank(cluster)
    with repeating([partial(step, node) for node in NODES for step in (bank.transfer, bank.transfer, bank.audit)]):
        bank.await_progress(*NODES)
        yield bank
    for node in NODES:
        until(partial(bank.audit, node))
    print(f"{len(bank.committed)} committed, {len(bank.failed)} failed; {dict(bank.successes)}; {bank.errors}")
    assert bank.errors.keys() <= EXPECTED, bank.errors
