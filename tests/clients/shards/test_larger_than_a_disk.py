"""Nine nodes with small disks load a database that is larger than any of them, index it, back it up and restore it."""

import contextlib
import os
import random
import subprocess
import time

import pytest
from nodes import HOST, cluster_in, free_ports, until
from psycopg import errors

NINE = range(1, 10)
DISK_MB = 420
ROW_COUNT, BODY_BYTES, ROWS_PER_COPY = 60_000, 7500, 1000
SUMMARY = "SELECT array[count(*), sum(length(body)), sum(hashtext(body)), sum(tag)]::text FROM events"


@pytest.fixture
def database():
    """This test does not use the shared server."""


def start_nine(cluster, restored=None):
    """Each disk exists only in its node's own mount namespace. That of node 1 begins with the restored directory."""
    ports = free_ports(2 * len(NINE))
    cluster.ports = dict(zip(NINE, ports, strict=False))
    cluster.peers = ",".join(f"{node}={HOST}:{ports[-node]}" for node in NINE)
    for node in NINE:
        (cluster.home / f"data{node}").mkdir()
        fill = f"cp -a {restored}/. data1 &&" if restored and node == 1 else ""
        mount = f'mount -t tmpfs -o size={DISK_MB}m,mode=700 tmpfs data{node} && {fill} exec "$@"'
        cluster.launchers[node] = ["unshare", "--mount", "sh", "-c", mount, "sh"]
        cluster.start(node)


def on_node(cluster, node, *arguments):
    """Runs the program where it sees a node's disk."""
    enter = ["nsenter", "--mount", f"--target={cluster.processes[node].pid}", "env", f"--chdir={cluster.home}"]
    done = subprocess.run([*enter, os.environ["ORRERY"], *arguments], capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def answer_of(cluster, sql, node):
    with contextlib.suppress(errors.CannotConnectNow, errors.OperationalError):
        return cluster.value(sql, node)
    time.sleep(0.5)
    return None


@pytest.mark.timeout(1800)
def test_load_index_backup_and_restore(tmp_path):
    assert ROW_COUNT * BODY_BYTES > DISK_MB << 20
    archive = str(tmp_path / "archive")
    options = ["--election-timeout", "5s", "-o", "memory=128MB", "--archive", archive, "--archive-verify-interval", "20s"]
    for name in ("old", "new"):
        (tmp_path / name).mkdir()

    with cluster_in(tmp_path / "old", *options) as old:
        start_nine(old)
        until(lambda: answer_of(old, "SELECT count(*) = 9 FROM orrery.cluster WHERE is_heard", 1))
        old.value("CREATE TABLE events (id int PRIMARY KEY, tag int, body text); ALTER TABLE events SHARD BY HASH (id)")
        old.value("ALTER TABLE events SPLIT INTO 18")
        draw = random.Random(0)
        with old.connect() as connection:
            for first in range(0, ROW_COUNT, ROWS_PER_COPY):
                with connection.cursor().copy("COPY events FROM STDIN") as copy:
                    for row_id in range(first, first + ROWS_PER_COPY):
                        copy.write_row((row_id, row_id % 1000, draw.randbytes(BODY_BYTES // 2).hex()))
            connection.execute("CREATE INDEX ON events (tag)")
            connection.execute("CREATE UNIQUE INDEX CONCURRENTLY ON events (md5(body))")
        summary = old.value(SUMMARY, 5)
        assert summary.startswith(f"{{{ROW_COUNT},{ROW_COUNT * BODY_BYTES},")
        assert on_node(old, 4, "cluster", "check", "--data", "data4") == "the check has found nothing wrong\n"

        def trial_count():
            return sum(old.log(node).count("same state hash") for node in NINE)

        # The second of two further trials has begun after the last commit.
        for _ in range(2):
            before = trial_count()
            until(lambda before=before: time.sleep(0.5) or trial_count() > before)
        assert not any("has failed" in old.log(node) for node in NINE)

    with cluster_in(tmp_path / "new", *options) as new:
        done = new.orrery("restore", archive, "--data", "restored", "--shards")
        assert done.returncode == 0, done.stderr
        start_nine(new, "restored")
        end = time.monotonic() + 900
        while not (restored := answer_of(new, SUMMARY, 7)):
            assert time.monotonic() < end
        assert restored == summary
        assert new.value("SELECT count(*) FROM events WHERE tag = 7", 2) == ROW_COUNT // 1000
        assert on_node(new, 9, "cluster", "check", "--data", "data9") == "the check has found nothing wrong\n"
        # The new cluster archives to a timeline of its own.
        until(lambda: time.sleep(0.5) or new.orrery("restore", archive, "--list").stdout.count("postgres: from") > 1)
