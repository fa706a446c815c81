"""A cluster as docs/operating/cluster.md has its users run it, through libpq."""

import gzip
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
from harness import HERE, run
from nodes import NODES, Cluster, cluster_in, until
from psycopg import errors

HASH = "SELECT md5(string_agg(t::text, '' ORDER BY t::text)) FROM t"
LARGE = "INSERT INTO t SELECT n, repeat(md5(n::text), 30) FROM generate_series({}, {}) n"


@pytest.fixture
def unfounded(tmp_path: Path) -> Iterator[Cluster]:
    with cluster_in(tmp_path, "-o", "memory=128MB", "-o", "memtable=1MB") as made:
        yield made


@pytest.fixture
def cluster(unfounded: Cluster) -> Cluster:
    unfounded.found()
    unfounded.value("CREATE TABLE t (id serial PRIMARY KEY, v text)")
    return unfounded


@pytest.mark.slow
def test_a_file_becomes_the_first_node_and_a_plain_file_again(unfounded: Cluster) -> None:
    cluster, file = unfounded, "data1/postgres.db"
    (cluster.home / "data1").mkdir()
    cluster.orrery(file, "-c", "CREATE TABLE t (id int PRIMARY KEY, v text)", "-c", LARGE.format(1, 3000))
    cluster.start(1)
    with pytest.raises(psycopg.OperationalError, match="has data of its own"):
        cluster.connect(1)
    cluster.found()
    assert "node 2: follower" in cluster.command(2, "init")
    cluster.value(LARGE.format(3001, 6000))
    assert len({cluster.value(HASH, node) for node in NODES}) == 1
    cluster.kill(3)
    count = ("data3/postgres.db", "-At", "-c", "SELECT count(*) FROM t")
    assert cluster.orrery(*count).stdout == "6000\n"
    assert cluster.orrery("check", count[0]).returncode == 0
    assert "orrery cluster leave" in cluster.orrery(count[0], "-c", "DELETE FROM t").stderr
    assert cluster.orrery("cluster", "leave", file).returncode == 1, "it is open"
    assert cluster.orrery("cluster", "leave", count[0]).returncode == 0
    assert cluster.orrery(count[0], "-c", "DELETE FROM t WHERE id > 5").returncode == 0
    assert cluster.orrery(*count).stdout == "5\n"
    cluster.start(3)
    assert "has data of its own" in until(lambda: re.search(".*has data.*", cluster.command(3, "status")))[0]
    cluster.command(3, "join")
    cluster.leader()
    assert cluster.value("SELECT count(*) FROM t", 3) == 6000
    assert (cluster.home / "data3/aside-1/postgres.db").exists()


def test_a_range_tombstone_reaches_every_node(cluster: Cluster) -> None:
    def is_used() -> bool:
        # Until the leader knows that all nodes read them, it deletes row by row.
        cluster.value("INSERT INTO t SELECT generate_series(1, 11000) ON CONFLICT DO NOTHING")
        return "Range Tombstones" in str(cluster.value("EXPLAIN (ANALYZE, FORMAT JSON) DELETE FROM t WHERE id > 3"))

    until(is_used)
    assert [cluster.value("SELECT sum(id) FROM t", node) for node in NODES] == [6, 6, 6]


def test_tuning_settings_reach_every_node(cluster: Cluster) -> None:
    def is_everywhere() -> bool:
        # Until the leader knows that all nodes run this release, it keeps the setting to itself.
        cluster.value("ALTER SYSTEM SET orrery.tuning_space = '3MB'")
        return all(cluster.value("SHOW orrery.tuning_space", node) == "3MB" for node in NODES)

    until(is_everywhere)
    cluster.kill(cluster.leader())
    assert cluster.value("SHOW orrery.tuning_space", cluster.leader()) == "3MB"


def test_a_follower_reads_what_was_just_committed(cluster: Cluster) -> None:
    with cluster.connect() as leader, cluster.connect(cluster.follower()) as follower:
        for step in range(30):
            leader.execute(f"ALTER TABLE t ADD COLUMN c{step} int; INSERT INTO t (c{step}) VALUES ({step})")
            assert follower.execute(f"SELECT max(c{step}), count(*) FROM t").fetchone() == (step, step + 1)
        for then in ("follower_read()", "'-1 microsecond'"):
            assert follower.execute(f"SELECT count(*) FROM t AS OF SYSTEM TIME {then}").fetchone() == (30,)
        assert follower.execute("SELECT pg_is_in_recovery(), current_setting('transaction_read_only')").fetchone() == (True, "on")
        assert leader.execute("SELECT pg_is_in_recovery(), current_setting('in_hot_standby')").fetchone() == (False, "off")
        roles = "SELECT role, count(*), count(*) FILTER (WHERE is_this) FROM orrery.cluster GROUP BY 1 ORDER BY 1"
        assert leader.execute(roles).fetchall() == [("follower", 2, 0), ("leader", 1, 1)]
        caught_up = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND replay_lsn = pg_current_wal_lsn()"
        until(lambda: leader.execute(caught_up).fetchone() == (2,))


def test_what_a_node_keeps_in_memory_follows_the_other_leaders(cluster: Cluster) -> None:
    def lead(node: int) -> None:
        assert re.search(rf"{node} .* leader", cluster.command(1, "transfer", str(node)))

    lead(1)
    with cluster.connect(1) as first:
        first.execute("BEGIN; INSERT INTO t (v) VALUES ('begun on the first leader')")
        lead(2)
        with pytest.raises(errors.SerializationFailure):
            first.execute("COMMIT")
        assert first.info.parameter_status("in_hot_standby") == "on"
    cluster.value("SELECT setval('t_id_seq', 1000); ALTER TABLE t RENAME v TO w")
    lead(1)
    assert cluster.value("INSERT INTO t (w) VALUES ('') RETURNING id") == 1001
    assert cluster.value("SELECT count(*) FROM t") == 1


@pytest.mark.slow
def test_without_a_quorum_only_stale_reads_are_served(cluster: Cluster) -> None:
    cluster.value("INSERT INTO t DEFAULT VALUES")
    survivor = cluster.follower()
    assert cluster.value("SELECT count(*) FROM t", survivor) == 1
    for node in set(NODES) - {survivor}:
        cluster.kill(node)
    with pytest.raises(psycopg.OperationalError, match="hears no leader"):
        cluster.connect(survivor)
    with cluster.connect(survivor, "-c orrery.max_staleness=1h") as stale:
        assert stale.execute("SELECT count(*) FROM t AS OF SYSTEM TIME follower_read()").fetchone() == (1,)


@pytest.mark.slow
def test_nodes_are_restarted_in_turn_and_removed(cluster: Cluster) -> None:
    for node in NODES:
        cluster.stop(node)
        cluster.value(LARGE.format(node * 5000, node * 5000 + 3000))
        cluster.start(node)
        cluster.leader()
    assert len({cluster.value(HASH, node) for node in NODES}) == 1
    leader, gone = cluster.leader(), cluster.follower()
    assert "no member" in cluster.command(leader, "remove", "9")
    cluster.stop(gone)
    assert "ERROR" not in cluster.command(leader, "remove", str(gone))
    assert cluster.value("SELECT count(*) FROM orrery.cluster") == 2


@pytest.mark.slow
@pytest.mark.parametrize(("damaged", "logged"), [(b"in no other page", "pages were replaced"), (b"a_name_in_the_catalog", "put aside")])
def test_a_damaged_node_gets_rows_from_the_others(cluster: Cluster, damaged: bytes, logged: str) -> None:
    cluster.value("INSERT INTO t (v) VALUES ('a text that is in no other page'); CREATE TABLE a_name_in_the_catalog ()")
    cluster.value(LARGE.format(2, 3000))
    node = cluster.follower()
    cluster.value("SELECT 1", node)
    cluster.stop(node)
    file = cluster.home / f"data{node}/postgres.db"
    assert damaged in file.read_bytes()
    file.write_bytes(file.read_bytes().replace(damaged, damaged.upper()))
    cluster.start(node)

    def read() -> str | None:
        try:
            return str(cluster.value("SELECT v FROM t WHERE id = 1", node))
        except (errors.DataCorrupted, psycopg.OperationalError):
            return None

    assert until(read) == "a text that is in no other page"
    until(lambda: logged in cluster.log(node))
    assert (cluster.home / f"data{node}/aside-1").exists() == (logged == "put aside")
    assert len({cluster.value(HASH, it) for it in NODES}) == 1
    cluster.stop(node)
    assert cluster.orrery("check", str(file)).returncode == 0


def test_the_indexes_of_an_older_release_are_put_right_before_they_are_everybodys(unfounded: Cluster) -> None:
    (unfounded.home / "data1").mkdir()
    (unfounded.home / "data1/postgres.db").write_bytes(gzip.decompress((HERE / "../files/nulls-not-distinct.db.gz").read_bytes()))
    unfounded.found()
    with pytest.raises(errors.UniqueViolation):
        unfounded.value("INSERT INTO a VALUES (9, NULL)")
    unfounded.value("DELETE FROM a; INSERT INTO a VALUES (9, NULL)")


def test_a_node_with_another_key_stays_out(unfounded: Cluster) -> None:
    cluster = unfounded
    (cluster.home / "other").write_text("another secret, and long enough for one")
    cluster.start(1)
    cluster.start(2, key="other")
    cluster.command(1, "init")
    until(lambda: "is not reached: invalid peer certificate" in cluster.log(2))
    assert (len(cluster.status(1)["members"]), cluster.status(2)["role"]) == (1, "joining")


def test_an_archive_is_restored_to_any_moment(unfounded: Cluster) -> None:
    cluster, moments = unfounded, []
    cluster.start(2, "--archive", "archive")
    cluster.found()
    until(lambda: "postgres: from" in cluster.orrery("restore", "archive", "--list").stdout)
    for step, change in enumerate(["CREATE TABLE t (id int, v text)", LARGE.format(1, 3000), "DELETE FROM t WHERE id > 7", "TRUNCATE t"]):
        cluster.value(change)
        moments.append(cluster.value("SELECT now()::text", 2))
        if step in (1, 2):
            (cluster.kill if step == 1 else cluster.stop)(2)
            cluster.start(2, "--archive", "archive")
    cluster.stop(2)
    for moment, count in zip(moments, (0, 3000, 7, 0), strict=True):
        done = cluster.orrery("restore", "archive", "--data", "restored", "--to", moment)
        assert done.returncode == 0, done.stderr
        assert cluster.orrery("restored/postgres.db", "-At", "-c", "SELECT count(*) FROM t").stdout == f"{count}\n"
        shutil.rmtree(cluster.home / "restored")

    def refusal(*more: str) -> str:
        return cluster.orrery("restore", "archive", "--data", "restored", *more).stderr

    assert "begins after that time" in refusal("--to", "2001-01-01")
    assert "invalid input syntax" in refusal("--to", "teatime")
    largest = max(cluster.home.glob("archive/objects/*/base-*"), key=lambda it: it.stat().st_size)
    for part in (largest, cluster.home / "archive/manifest"):
        whole = part.read_bytes()
        part.write_bytes(whole[:9] + bytes([whole[9] ^ 0x20]) + whole[10:])
        assert "is damaged" in refusal()
        part.write_bytes(whole)
    largest.unlink()
    assert "is missing" in refusal()
    assert not (cluster.home / "restored/postgres.db").exists()


def test_pgbench_goes_on_when_the_leader_is_killed(cluster: Cluster) -> None:
    """pgbench ends a client whose connection is lost; the others, each with a connection for each transaction, find the next leader."""
    run("pgbench", "-i", "-q", cluster.address())
    history = "SELECT count(*) FROM pgbench_history"
    command = ["pgbench", "-n", "-C", "-c", "8", "-j", "8", "-R", "8", "-T", "10", cluster.address()]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as pgbench:
        until(lambda: cluster.value(history) > 3)
        cluster.kill(cluster.leader())
        cluster.leader()
        before, said = cluster.value(history), pgbench.communicate()[0]
    processed = re.search(r"actually processed: (\d+)", said)
    assert processed, said
    assert 0 <= cluster.value(history) - int(processed[1]) <= said.count("aborted"), said
    assert cluster.value(history) > before, said
    assert cluster.value("SELECT (SELECT sum(delta) FROM pgbench_history) = (SELECT sum(abalance) FROM pgbench_accounts)")
