"""Continuous backup, erasure and changes of encryption keys in a cluster with shards."""

import random
import secrets
import time

import pytest
from harness import repeating
from nodes import NODES, cluster_in, until
from psycopg import errors

BANK = """CREATE TABLE accounts (id int PRIMARY KEY, balance int, owner text UNIQUE); CREATE TABLE vault AS SELECT 0 AS balance;
    INSERT INTO accounts SELECT n, 0, 'owner-' || md5(n::text) FROM generate_series(0, 999) n"""
SHARD = "ALTER TABLE accounts SHARD BY HASH (id); ALTER TABLE accounts SPLIT INTO 3"
SUMS = "SELECT concat_ws(' ', count(*), sum(balance) + (TABLE vault), sum(id * balance)) FROM accounts"


def restored(cluster, sql, *options):
    name = secrets.token_hex(4)
    file = f"{name}/postgres.db"
    for command in (["restore", "archive", "--data", name, *options], ["check", file], [file, "-At", "-c", sql]):
        done = cluster.orrery(*command)
        assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


def now(cluster):
    return cluster.value("SELECT now()::text")


def start(cluster):
    cluster.found()
    cluster.value(BANK)
    until(lambda: "postgres: from" in cluster.orrery("restore", "archive", "--list").stdout)


@pytest.mark.parametrize("base_interval", ["1d", "3s"])
def test_a_restore_equals_time_travel(tmp_path, base_interval):
    options = ["--archive", "archive", "--archive-base-interval", base_interval, "--archive-verify-interval", "5s"]
    with cluster_in(tmp_path, "--election-timeout", "1s", *options) as cluster:
        start(cluster)
        draw, seen = random.Random(0), {}

        def transfer():
            low, high = sorted(draw.sample(range(1000), 2))
            other = draw.choice(["vault SET balance = balance - 1", f"accounts SET balance = balance - 1 WHERE id = {high}"])
            cluster.value(f"UPDATE accounts SET balance = balance + 1 WHERE id = {low}; UPDATE {other}", draw.choice(NODES))

        changes = ["SELECT 1", *SHARD.split(";"), "CREATE INDEX ON accounts (balance)", "ALTER TABLE accounts UNSHARD", SHARD]
        with repeating([transfer] * 2):
            for change in changes:
                cluster.value(change)
                time.sleep(1.5)
                then = now(cluster)
                seen[then] = cluster.value(f"{SUMS} AS OF SYSTEM TIME '{then}'")
        assert len(set(seen.values())) > 3
        assert {it: restored(cluster, SUMS, "--to", it) for it in seen} == seen
        until(lambda: "".join(map(cluster.log, NODES)).count("same state hash") > 1)
        assert "has failed" not in "".join(map(cluster.log, NODES))
        for node in NODES:
            cluster.kill(node)
        assert restored(cluster, SUMS).startswith("1000 0 ")


def test_an_erased_row_leaves_all_files(tmp_path):
    with cluster_in(tmp_path, "--election-timeout", "1s", "--archive", "archive") as cluster:
        start(cluster)
        cluster.value(SHARD)
        owner = cluster.value("UPDATE accounts SET balance = 1 WHERE id = 7 RETURNING owner")
        cluster.value("CREATE INDEX i ON accounts (owner, balance); DROP INDEX i")
        assert cluster.value("SELECT array_agg(balance) FROM accounts FOR SYSTEM_TIME ALL WHERE id = 7") == [0, 1]

        def files():
            return [it for it in cluster.home.glob("data*/**/*") if it.is_file() and owner[10:].encode() in it.read_bytes()]

        before = now(cluster)
        assert any("shards" in it.parts for it in files())
        cluster.value("ERASE FROM accounts WHERE id = 7", cluster.follower())
        assert cluster.value("SELECT count(*) FROM accounts FOR SYSTEM_TIME ALL WHERE id = 7") == 0
        with pytest.raises(errors.SnapshotTooOld):
            cluster.value(f"{SUMS} AS OF SYSTEM TIME '{before}'")
        until(lambda: time.sleep(0.5) or cluster.value("SELECT state = 'done' FROM orrery.erasures"))
        assert not files()
        assert restored(cluster, SUMS, "--to", before) == restored(cluster, SUMS) == cluster.value(SUMS) == "999 0 0"
        assert "gap" not in cluster.orrery("restore", "archive", "--list").stdout


def test_the_keys_of_shards_change_with_their_directory(tmp_path):
    for name in ("old", "new"):
        (tmp_path / name).write_text(secrets.token_hex(32))
    with cluster_in(tmp_path, "--election-timeout", "1s", "--key-file", "old") as cluster:
        cluster.found()
        cluster.value(f"{BANK}; {SHARD}")
        for node in NODES:
            for command in (
                "add {} second --key-file old --new-key-file new",
                "remove {} default --key-file new",
                "rotate {} --key-file new",
            ):
                done = cluster.orrery("key", *command.format(f"data{node}").split())
                assert done.returncode == 0, done.stderr
        cluster.value("ALTER TABLE accounts SPLIT INTO 2")
        until(lambda: not any(cluster.value("SELECT is_rotating FROM orrery.encryption_keys", it) for it in NODES))
        for node in NODES:
            cluster.kill(node)
        replicas = tmp_path.glob("data*/shards/*/[0-9]*/shard.db")
        assert {cluster.orrery("key", "list", str(replica)).stdout for replica in replicas} == {"second\tkey\n"}
        cluster.options[-1] = "new"
        for node in NODES:
            cluster.start(node)
        assert cluster.value(SUMS, cluster.follower()) == "1000 0 0"
