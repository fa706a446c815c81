"""A cluster of a released program is upgraded node by node to the one that ORRERY names.

ORRERY_RELEASED names the program of commit ec3c1699, and ORRERY_RELEASED_432E227 that of commit 432e227c.
"""

import os
import time
from dataclasses import dataclass

import psycopg
import pytest
from harness import repeating
from nodes import NODES, Cluster, cluster_in, until
from psycopg import errors

SCHEMA = """
CREATE TABLE accounts (id int PRIMARY KEY, total int, is_odd bool);
CREATE TABLE entries (account int, writer int, number int, PRIMARY KEY (account, writer, number));
CREATE TABLE receipts (writer int, number int, PRIMARY KEY (writer, number));
CREATE TABLE plain AS SELECT 0 AS n;
INSERT INTO accounts SELECT id, id, id % 2 = 1 FROM generate_series(0, 299) id;
ANALYZE accounts;
ALTER TABLE accounts SHARD BY RANGE (id);
ALTER TABLE entries SHARD BY RANGE (account) COLOCATE WITH accounts;
ALTER TABLE accounts SPLIT AT VALUES (100), (200)"""
FILTER = "SELECT id, total FROM accounts WHERE total % 7 = 0 ORDER BY id"
AGGREGATE = "SELECT is_odd, count(*), sum(total), min(total), max(total), avg(total) FROM accounts WHERE total > 50 GROUP BY 1 ORDER BY 1"
OF_FORMAT_10 = "CREATE TABLE watched AS SELECT 'plain'::regclass AS relation"
# A node that stops or hands over its leadership may cause these. A connection that is refused or cut has no SQLSTATE.
TRANSIENT_STATES = {None, "08006", "08007", "40001", "57P01", "57P03"}


@dataclass
class Writer:
    """Writes numbered rows through one node. It repeats a number only until that is acknowledged, so a lost commit leaves a gap."""

    cluster: Cluster
    node: int
    acknowledged: int = 0

    def write(self):
        row = f"{self.node}, {self.acknowledged}"
        try:
            with self.cluster.connect(self.node) as connection:
                connection.execute(f"INSERT INTO entries VALUES (0, {row}), (100, {row}), (200, {row}) ON CONFLICT DO NOTHING")
                connection.execute(f"INSERT INTO receipts VALUES ({row}) ON CONFLICT DO NOTHING")
            self.acknowledged += 1
        except psycopg.OperationalError as error:
            if error.sqlstate not in TRANSIENT_STATES:
                raise

    def check(self):
        """Waits for a further write, then finds all acknowledged ones on every node."""
        count = self.acknowledged + 1
        until(lambda: self.acknowledged >= count)
        own = f"writer = {self.node} AND number < {count}"
        for node in NODES:
            assert self.cluster.value(f"SELECT count(*) FROM entries WHERE {own}", node) == 3 * count
            assert self.cluster.value(f"SELECT count(*) FROM receipts WHERE {own}", node) == count
            assert self.cluster.value("SELECT count(*) % 3 FROM entries", node) == 0, "a commit reached only some of its shards"


@pytest.fixture
def cluster(tmp_path):
    with cluster_in(tmp_path) as made:
        yield made
        assert not list(tmp_path.glob("data*/**/aside-*")), "a node took its files for damaged"


def upgrade(cluster, node):
    cluster.stop(node)
    del cluster.programs[node]
    cluster.start(node)


def move_leader(cluster, node):
    until(lambda: cluster.command(cluster.leader(), "transfer", str(node)) and cluster.leader() == node)


def spread_shard_leaders(cluster):
    """Makes each node lead one shard, so that every scan and commit involves both releases."""

    def is_spread():
        with cluster.connect() as connection:
            shards = connection.execute("SELECT shard, leader FROM orrery.shards WHERE relation = 'accounts' ORDER BY shard").fetchall()
            moves = [(shard, node) for (shard, leader), node in zip(shards, NODES, strict=True) if leader != node]
            for shard, node in moves:
                connection.execute(f"ALTER SYSTEM MOVE LEADER OF SHARD {shard} TO NODE {node}")
                time.sleep(0.2)
            return not moves

    until(lambda: cluster.value("SELECT bool_and(NOT is_changing AND cardinality(replicas) = 3) FROM orrery.shards"))
    until(is_spread)


def check_writes(connection, number):
    """Adds one to each account. `number` counts the calls, from 1."""
    assert connection.execute("UPDATE accounts SET total = total + 1").rowcount == 300
    with pytest.raises(errors.UniqueViolation):
        connection.execute("INSERT INTO accounts VALUES (150, 0)")
    # A follower forwards schema changes, and writes to tables without shards.
    connection.execute(f"ALTER TABLE plain ADD c{number} int DEFAULT {number}")
    assert connection.execute(f"UPDATE plain SET n = n + %s RETURNING n, c{number}", [1]).fetchall() == [(number, number)]


def check_pushdown(connection, added):
    """Compares with answers computed here. A shard declines a program of another release, and sends its rows instead."""
    assert "In the shards of accounts: a filter" in str(connection.execute("EXPLAIN " + FILTER).fetchall())
    assert "In the shards of accounts: a partial aggregate" in str(connection.execute("EXPLAIN " + AGGREGATE).fetchall())
    rows = [(account, account + added) for account in range(300)]
    assert connection.execute(FILTER).fetchall() == [(account, total) for account, total in rows if total % 7 == 0]
    for parity, found in zip((0, 1), connection.execute(AGGREGATE), strict=True):
        totals = [total for account, total in rows if account % 2 == parity and total > 50]
        assert found == (parity, len(totals), sum(totals), min(totals), max(totals), sum(totals) / len(totals))


def test_from_ec3c169_with_shards_and_under_writes(cluster):
    cluster.programs = dict.fromkeys(NODES, os.environ["ORRERY_RELEASED"])
    cluster.options += ["--election-timeout", "1s"]
    cluster.found()
    cluster.value(SCHEMA)
    writers = [Writer(cluster, node) for node in NODES]
    added = 0
    with repeating([writer.write for writer in writers]):
        for upgraded in NODES:
            writers[0].check()
            if upgraded > 1:
                move_leader(cluster, 1)
                with pytest.raises(errors.ObjectNotInPrerequisiteState):
                    cluster.value(OF_FORMAT_10, 1)
            upgrade(cluster, upgraded)
            # Node 1 is the first to be upgraded, and node 3 the last. So followers are stopped, and at the end a leader.
            for leader in (1, 3):
                move_leader(cluster, leader)
                spread_shard_leaders(cluster)
                for writer in writers:
                    writer.check()
                for node in NODES:
                    added += 1
                    with cluster.connect(node) as connection:
                        check_writes(connection, added)
                        check_pushdown(connection, added)
    cluster.value(OF_FORMAT_10)
    assert {cluster.value("SELECT relation::text FROM watched", node) for node in NODES} == {"plain"}


def test_from_432e227(cluster):
    cluster.programs = dict.fromkeys(NODES, os.environ["ORRERY_RELEASED_432E227"])
    cluster.found()
    cluster.value("CREATE TABLE t (id serial); CREATE USER app; GRANT SELECT ON t TO app")
    for upgraded in NODES:
        with pytest.raises(errors.FeatureNotSupported):
            cluster.value("CREATE DATABASE early")
        upgrade(cluster, upgraded)
        for leader in reversed(NODES):
            move_leader(cluster, leader)
            cluster.value(f"ALTER TABLE t ADD c{upgraded}{leader} int; INSERT INTO t DEFAULT VALUES")
            assert len({cluster.value("SELECT string_agg(t::text, '') FROM t", node) for node in NODES}) == 1
    cluster.value("CREATE DATABASE shop OWNER app", 3)
    with psycopg.connect(cluster.address(2), dbname="shop", user="app", autocommit=True) as connection:
        connection.execute("CREATE TABLE t ()")
    with psycopg.connect(cluster.address(2), user="app") as connection:
        assert connection.execute("SELECT count(*) FROM t").fetchall() == [(9,)]
