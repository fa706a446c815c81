"""Encryption at rest and erasure, judged by searching every file for a marker."""

import os
import secrets
import subprocess
from contextlib import contextmanager

import psycopg
import pytest
from nodes import cluster_in, until

MARKER = "zebra7marker"
PEOPLE = f"""
    CREATE TABLE people (name text PRIMARY KEY, id int, mail text UNIQUE, notes text);
    CREATE INDEX ON people USING gin (to_tsvector('simple', mail));
    INSERT INTO people SELECT w || n, n, 'to ' || w || n, repeat(w, CASE WHEN n % 50 = 0 THEN 1000 ELSE 9 END)
    FROM generate_series(1, 600) n, LATERAL (SELECT CASE WHEN n % 2 = 0 THEN '{MARKER}' ELSE 'other' END w) w;
    ANALYZE people
"""


@pytest.fixture(autouse=True)
def database(tmp_path, monkeypatch):
    """These tests have servers of their own."""
    for name in [name for name in os.environ if name.startswith("PG")]:
        monkeypatch.delenv(name)
    monkeypatch.chdir(tmp_path)
    for name in "ab":
        (tmp_path / name).write_text(secrets.token_hex(32) + "\n")


def orrery(words, *more, fails=None):
    command = [os.environ["ORRERY"], *words.split(), *more]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert (done.returncode == 0) if fails is None else (fails in done.stderr), done.stdout + done.stderr
    return done.stdout.strip()


def value(words, sql="SELECT count(*) FROM people", fails=None):
    return orrery(words, "-Atc", sql, fails=fails)


def marked(folder):
    return [str(it) for it in folder.rglob("*") if it.is_file() and MARKER.encode() in it.read_bytes()]


@contextmanager
def served(home, words, kills=False):
    command = [os.environ["ORRERY"], *f"serve --socket . --listen none {words}".split()]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
        try:
            user = process.stdout.readline().split()[-1]
            (home / "descriptors").unlink(missing_ok=True)
            (home / "descriptors").symlink_to(f"/proc/{process.pid}/fd")
            yield lambda: psycopg.connect(host=str(home), user=user, dbname="postgres", autocommit=True)
        finally:
            process.kill() if kills else process.terminate()


@pytest.mark.slow
def test_a_file_is_converted_copied_and_gets_other_keys(tmp_path):
    value("x.db", PEOPLE)
    assert marked(tmp_path)
    value("x.db --key-file a", fails="not encrypted")
    orrery("encrypt x.db -o key_file=a")
    value("x.db", fails="no key was given")
    value("x.db --key-file b", fails="wrong encryption key")
    orrery("key add x.db spare --key-file a --new-key-command", "echo a pass phrase")
    orrery("key add x.db --key-file a --new-key-file b")
    orrery("key remove x.db default --key-file a", fails="cannot remove")
    orrery("key remove x.db default --key-file b")
    before = (tmp_path / "x.db").read_bytes()
    orrery("key rotate x.db --key-file b")
    after = (tmp_path / "x.db").read_bytes()
    assert not [at for at in range(8176, len(before), 8192) if any(before[at : at + 16]) and before[at : at + 16] in after]
    orrery("backup x.db copy.db --key-file b")
    orrery("check x.db --salvage saved.db --key-file b")
    value("copy.db --key-file a", fails="wrong encryption key")
    assert orrery("saved.db -Atc", "SELECT count(*) FROM people", "-o", "key_command=echo a pass phrase") == "600"
    assert not marked(tmp_path)
    orrery("decrypt copy.db --key-file b")
    assert value("copy.db") == "600"


def test_exchanged_pages_are_damage(tmp_path):
    value("x.db --key-file a", PEOPLE)
    data = bytearray((tmp_path / "x.db").read_bytes())
    data[2 * 8192 : 60 * 8192] = data[3 * 8192 : 61 * 8192]
    (tmp_path / "x.db").write_bytes(data)
    value("x.db --key-file a", "SELECT max(notes) FROM people", fails="fails authentication")


@pytest.mark.slow
def test_a_server_writes_nothing_in_clear_while_its_key_is_replaced(tmp_path):
    with served(tmp_path, "--data data --archive archive --key-file a", kills=True) as connect, connect() as db:
        db.execute(PEOPLE)
        db.execute(f"CREATE ROLE {MARKER}; SET work_mem = '64kB'")
        db.execute("DECLARE c CURSOR WITH HOLD FOR SELECT notes FROM people, generate_series(1, 9) n ORDER BY mail, n")
        temporary = [it for it in (tmp_path / "descriptors").iterdir() if it.is_file() and it.stat().st_nlink == 0]
        assert {MARKER.encode() in it.read_bytes() for it in temporary} == {False}
        assert not marked(tmp_path)
        assert len(db.execute("FETCH ALL c").fetchall()) == 5400
        orrery("key add data --key-file a --new-key-file b")
        orrery("key remove data default --key-file b")
        orrery("key rotate data --key-file b")
        db.execute("CREATE DATABASE later")
        until(lambda: db.execute("SELECT name, epoch, is_rotating FROM orrery.encryption_keys").fetchall() == [("key2", 2, False)])
        orrery("backup data copy", fails="no key was given")
        orrery("backup data copy --key-file b")
        db.execute("DELETE FROM people WHERE id = 1")
    orrery("serve --data data --key-file a", fails="wrong encryption key")
    with served(tmp_path, "--data data --archive archive --key-file b"):
        until(lambda: "later: from" in orrery("restore archive --list"))
    orrery("restore archive --data restored", fails="no key was given")
    orrery("restore archive --data restored --key-file b --old-key-file a")
    assert not marked(tmp_path)
    orrery("decrypt restored --key-file b")
    with served(tmp_path, "--data restored") as connect, connect() as db:
        assert db.execute(f"SELECT count(*) FROM people, pg_roles WHERE rolname = '{MARKER}'").fetchall() == [(599,)]


@pytest.mark.slow
def test_erased_rows_leave_the_files_the_past_and_a_restore(tmp_path):
    with served(tmp_path, "--data data --archive archive") as connect, connect() as db, connect() as old:
        until(lambda: (tmp_path / "archive/manifest").exists() and '"postgres":[' in (tmp_path / "archive/manifest").read_text())
        db.execute(PEOPLE)
        db.execute("CHECKPOINT")
        (then,) = db.execute("SELECT clock_timestamp()::text").fetchone()
        db.execute("UPDATE people SET mail = mail || '.org'; DELETE FROM people WHERE id > 500")
        old.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT '{MARKER}'")
        assert db.execute("ERASE FROM people WHERE name LIKE %s", [MARKER + "%"]).statusmessage == "ERASE 300"
        assert db.execute("SELECT state FROM orrery.erasures").fetchall() == [("pending",)]
        with pytest.raises(psycopg.DatabaseError, match="rows were erased"):
            old.execute("SELECT * FROM people")
        old.execute("ROLLBACK")
        until(lambda: db.execute("SELECT state FROM orrery.erasures").fetchall() == [("done",)])
        assert not marked(tmp_path / "data")
        past = f"SELECT count(*) FROM people AS OF SYSTEM TIME '{then}'"
        assert [db.execute(past + it).fetchone() for it in ("", " WHERE mail = 'to other1'")] == [(300,), (1,)]
    assert "300 rows that were erased later" in orrery("restore archive --data earlier --to", then)
    orrery("restore archive --data latest")
    assert [value("earlier/postgres.db"), value("latest/postgres.db")] == ["300", "250"]
    assert not [file for name in ("data", "earlier", "latest") for file in marked(tmp_path / name)]


def test_an_erasure_is_pending_until_every_member_has_done_it(tmp_path):
    with cluster_in(tmp_path) as cluster:
        cluster.start(1, "--key-file", "a")
        cluster.found()
        cluster.value(PEOPLE)
        assert cluster.value("SELECT count(*) FROM people", 3) == 600
        cluster.stop(3)
        cluster.value("ERASE FROM people WHERE id % 2 = 0", cluster.follower())
        assert cluster.value("SELECT state FROM orrery.erasures") == "pending"
        assert marked(tmp_path / "data3")
        cluster.start(3)
        until(lambda: cluster.value("SELECT state FROM orrery.erasures", 2) == "done")
        assert not marked(tmp_path)


@pytest.mark.slow
def test_a_row_that_a_snapshot_has_replaced_is_erased(tmp_path):
    with cluster_in(tmp_path) as cluster:
        for node in (1, 2):
            cluster.start(node, "-o", "history=1")
        cluster.found()
        cluster.value(f"CREATE TABLE people (id int PRIMARY KEY, mail text); INSERT INTO people VALUES (1, '{MARKER}'), (2, '')")
        assert cluster.value("SELECT count(*) FROM people", 3) == 2
        cluster.stop(3)
        cluster.value("DELETE FROM people WHERE id = 1")

        def has_left_the_history():
            cluster.value("UPDATE people SET mail = repeat(md5(random()::text), 5000)")
            cluster.value("CHECKPOINT")
            return cluster.value("SELECT count(*) FROM people FOR SYSTEM_TIME ALL WHERE id = 1") == 0

        def transfer_to(node):
            cluster.command(cluster.leader(), "transfer", str(node))
            until(lambda: cluster.leader() == node)

        until(has_left_the_history)
        # A new leader has kept no log for the stopped node, and so sends it a snapshot.
        old_leader, new_leader = cluster.leader(), cluster.follower()
        transfer_to(new_leader)
        for statement in ("UPDATE people SET mail = ''", "CHECKPOINT", "CHECKPOINT"):
            cluster.value(statement)
        cluster.start(3)
        assert cluster.value("SELECT count(*) FROM people", 3) == 1
        assert marked(tmp_path / "data3")
        transfer_to(old_leader)
        cluster.value(f"ERASE FROM people WHERE mail = '{MARKER}'")
        until(lambda: cluster.value("SELECT state FROM orrery.erasures") == "done")
        assert not marked(tmp_path)
