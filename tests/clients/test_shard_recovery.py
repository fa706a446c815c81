"""What an operator does when replicas of a shard are lost, and how a restored cluster gets its shards back."""

import contextlib
import re
import shutil
import tarfile
from pathlib import Path

import pytest
from nodes import NODES, cluster_in, until
from psycopg import errors

TABLE = "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 100); ALTER TABLE t SHARD BY RANGE (id)"
LAYOUT = """
CREATE TABLE "A b" (name text, n int, PRIMARY KEY (name, n)); CREATE TABLE near (name text PRIMARY KEY); CREATE TABLE spread (n int);
INSERT INTO "A b" VALUES ('a', 1), ('z', 2); INSERT INTO spread VALUES (3);
ALTER TABLE "A b" SHARD BY RANGE (name); ALTER TABLE near SHARD BY RANGE (name) COLOCATE WITH "A b"; ALTER TABLE spread SHARD BY HASH;
ALTER TABLE near SPLIT AT VALUES ('it''s'); ALTER TABLE spread SPLIT INTO 2"""
BOUNDS = "SELECT array_agg(concat_ws(' ', relation, start_key) ORDER BY relation, start_key) FROM orrery.shards WHERE relation IS NOT NULL"
SUM = 'SELECT (SELECT sum(n) FROM "A b") + (SELECT sum(n) FROM spread)'


def replicas(cluster):
    return cluster.value("SELECT CASE WHEN NOT is_changing THEN replicas END FROM orrery.shards", 1)


@pytest.fixture
def five(tmp_path):
    with cluster_in(tmp_path, "--election-timeout", "1s") as cluster:
        cluster.found()
        cluster.value(TABLE)
        cluster.add(4)
        cluster.add(5)
        until(lambda: len(cluster.status(1)["members"]) == 5)
        cluster.leader()
        yield cluster


@pytest.mark.slow
def test_five_replicas_outlast_two_nodes(five):
    five.value("ALTER SYSTEM SET SHARD REPLICAS TO 5")
    until(lambda: replicas(five) == [1, 2, 3, 4, 5])
    five.kill(2)
    five.kill(3)
    until(lambda: five.status(1).get("leader") in five.processes)
    assert five.value("WITH added AS (INSERT INTO t VALUES (0)) SELECT count(*) FROM t", 1) == 100


@pytest.mark.parametrize(("command", "row_count"), [("RECOVER", 100), pytest.param("ABANDON", 0, marks=pytest.mark.slow)])
def test_a_shard_without_a_majority_is_replaced_online(five, command, row_count):
    assert until(lambda: replicas(five)) == [1, 2, 3]
    lost = f"ALTER SYSTEM {command} SHARD {five.value('SELECT shard FROM orrery.shards')}"
    with pytest.raises(errors.ObjectNotInPrerequisiteState, match="is not lost"):
        five.value(lost)
    for node in range(1, 6):
        five.kill(node)
    # The survivors have not heard the lost nodes since their own start.
    for node in (1, 4, 5):
        five.start(node)
    until(lambda: five.status(1).get("leader") in five.processes)
    five.value(lost, 1)
    assert five.value("SELECT count(*) FROM t", 4) == row_count
    five.value("INSERT INTO t VALUES (0)", 5)
    until(lambda: replicas(five) == [1, 4, 5])
    # The lost nodes return with a majority of the old group.
    for node in (2, 3):
        five.start(node)
    for node in (2, 3):
        five.value(f"INSERT INTO t VALUES ({-node})", node)
    assert five.value("SELECT count(*) FROM t", 1) == row_count + 3


@pytest.mark.slow
def test_the_leader_names_a_shard_whose_replicas_were_wiped(five):
    assert until(lambda: replicas(five)) == [1, 2, 3]
    shard = five.value("SELECT shard FROM orrery.shards")
    for node in (2, 3):
        five.kill(node)
    for node in (2, 3):
        shutil.rmtree(five.home / f"data{node}")
        five.start(node)
    until(lambda: five.value("SELECT count(*) = 5 FROM orrery.cluster WHERE is_heard AND role <> 'learner'", 1))
    warning = f"shard {shard} has no majority without the nodes [2, 3]"
    until(lambda: warning in five.command(five.leader(), "status"))
    five.value(f"ALTER SYSTEM RECOVER SHARD {shard}", 1)
    assert five.value("SELECT count(*) FROM t", 2) == 100
    assert "no majority" not in five.command(five.leader(), "status")


@pytest.mark.parametrize("way", ["archive", pytest.param("backup", marks=pytest.mark.slow), "export"])
def test_a_new_cluster_gets_the_same_shards(tmp_path, way):
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
    with cluster_in(tmp_path / "old", "--archive", "archive") as old, cluster_in(tmp_path / "new") as new:
        old.found()
        old.value(LAYOUT)
        bounds, file = old.value(BOUNDS), f"data{old.leader()}/postgres.db"
        target = new.home / "data1"

        def is_restored():
            shutil.rmtree(target, ignore_errors=True)
            old.orrery("restore", "archive", "--data", str(target))
            return old.orrery(str(target / "postgres.db"), "-At", "-c", "TABLE last").stdout == "1\n"

        if way == "archive":
            old.value("CREATE TABLE last AS SELECT 1")
            until(is_restored)
        elif way == "backup":
            target.mkdir(mode=0o700)
            assert old.orrery("backup", file, str(target / "postgres.db")).returncode == 0
        new.found()
        if way == "export":
            (old.home / "script.sql").write_text(old.orrery("export", file).stdout)
            # The cluster has the superuser already.
            for database in (["plain.db"], [str(new.home / f"data{new.leader()}/postgres.db"), "--keep-going"]):
                done = old.orrery(*database, "-f", "script.sql", "-At", "-c", SUM)
                assert done.stdout.endswith("6\n"), done.stderr
        until(lambda: new.value(BOUNDS) == bounds)
        assert [new.value(SUM, node) for node in NODES] == [6] * 3


@pytest.mark.slow
def test_a_new_cluster_loads_its_shards_from_the_archive(tmp_path):
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
    archiving = ["--archive", "archive", "--archive-verify-interval", "2s"]
    with cluster_in(tmp_path / "old", *archiving) as old, cluster_in(tmp_path / "new") as new:
        old.found()
        old.value(LAYOUT)
        old.value("CREATE INDEX ON spread (n); INSERT INTO near VALUES ('erased'), ('deleted'), ('kept')")
        until(lambda: "postgres: from" in old.orrery("restore", "archive", "--list").stdout)

        def trials():
            return re.findall(r"a trial restore has (the same|failed)", "".join(map(old.log, NODES)))

        # The second of two further trials has begun after the tables were sharded.
        earlier_count = len(trials())
        until(lambda: len(trials()) > earlier_count + 1 or "failed" in trials())
        assert "failed" not in trials()
        old.value("DELETE FROM near WHERE name = 'deleted'; UPDATE spread SET n = 4")
        bounds, then = old.value(BOUNDS), old.value("SELECT now()::text")
        old.value("ERASE FROM near WHERE name = 'erased'")
        old.value("UPDATE spread SET n = 100")
        # The archive's writer stops first, because it needs a majority to read the shards' last commits.
        for node in sorted(NODES, key=lambda node: "a trial restore" not in old.log(node)):
            old.stop(node)
        done = old.orrery("restore", "archive", "--data", str(new.home / "data1"), "--to", then, "--shards")
        assert "database postgres loads its shards" in done.stdout, done.stderr
        assert "is being restored" in new.orrery("data1/postgres.db", "-c", "TABLE near").stderr
        assert "still to be restored" in new.orrery("check", "data1/postgres.db").stdout
        assert "is being restored" in new.orrery("cluster", "leave", "data1/postgres.db").stderr

        def restored_sum():
            with contextlib.suppress(errors.CannotConnectNow):
                return new.value(SUM, 2)

        new.found()
        assert until(restored_sum) == 7
        assert (new.value(BOUNDS), new.value("SELECT array_agg(name) FROM near", 3)) == (bounds, ["kept"])
        new.value("INSERT INTO spread VALUES (5)", 3)
        assert new.command(2, "check") == "the check has found nothing wrong\n"


@pytest.mark.slow
def test_a_batch_with_many_keys_is_staged_in_little_memory(tmp_path):
    with cluster_in(tmp_path, "-o", "memory=16MB", "--election-timeout", "3s") as cluster:
        cluster.found()
        cluster.value("CREATE TABLE t (id int PRIMARY KEY, a int UNIQUE, b int UNIQUE); ALTER TABLE t SHARD BY HASH (id)")
        cluster.value("INSERT INTO t SELECT n, n, n FROM generate_series(1, 5000) n", cluster.follower())
        with pytest.raises(errors.UniqueViolation):
            cluster.value("INSERT INTO t SELECT -n, -n, 4999 + n * (1 - n) FROM generate_series(5000, 1, -1) n")
        assert cluster.value("SELECT count(*) FROM t") == 5000
        # A rollback to a savepoint frees the staged locks after it, and only those.
        with cluster.connect(cluster.follower()) as writer:
            for sql in ["BEGIN", "SELECT FROM t WHERE id = 1 FOR SHARE", "SAVEPOINT s", "UPDATE t SET a = -a"]:
                writer.execute(sql)
            with pytest.raises(errors.LockNotAvailable):
                cluster.value("SELECT id FROM t WHERE id = 1 FOR SHARE NOWAIT")
            writer.execute("ROLLBACK TO s")
            cluster.value("SET lock_timeout = '20s'; SELECT FROM t WHERE id = 1 FOR SHARE; DELETE FROM t WHERE id = 2")
            with pytest.raises(errors.LockNotAvailable):
                cluster.value("SELECT id FROM t WHERE id = 1 FOR UPDATE NOWAIT")
            for sql in ["COMMIT", "BEGIN", "SAVEPOINT s", "UPDATE t SET a = -a", "ROLLBACK TO s", "COMMIT"]:
                writer.execute(sql)
        assert cluster.value("SELECT min(a) FROM t") == 1


def test_a_killed_cluster_of_format_13(tmp_path):
    """The journals have its last ten commits. A large update was open, with staged writes and a rollback to a savepoint."""
    with tarfile.open(Path(__file__).parents[2] / "cli/tests/data/released-2cc8257.tar.gz") as archive:
        archive.extractall(tmp_path, filter="data")
    with cluster_in(tmp_path / "shards", "--election-timeout", "2s") as cluster:
        for node in NODES:
            cluster.start(node, key="test.key")
        cluster.leader()
        assert cluster.value("SELECT array[count(*), sum(a)] FROM t") == [2010, 2010 * 2011 // 2]
        assert cluster.value("UPDATE t SET a = -a WHERE id = 1 RETURNING a") == -1
        assert cluster.command(1, "check") == "the check has found nothing wrong\n"
        assert cluster.orrery("restore", "archive", "--data", "again").returncode == 0
        for folder in ("restored", "again"):
            assert cluster.orrery(f"{folder}/postgres.db", "-Atc", "SELECT count(*) FROM t WHERE a <= 2000").stdout == "2000\n"
