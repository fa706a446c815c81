"""Several processes on one file (docs/operating/sharing.md)."""

import concurrent.futures
import contextlib
import io
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import orrerydb
import pyarrow
import pytest
from workers import Worker


@pytest.fixture
def path(tmp_path):
    return tmp_path / "shared.db"


@pytest.fixture
def start(path):
    with contextlib.ExitStack() as workers:

        def start(**options):
            worker = Worker(path, **options)
            workers.callback(worker.kill)
            return worker

        yield start


@pytest.fixture
def owner(start):
    owner = start()
    owner.script("create table t (n int primary key)")
    return owner


@pytest.fixture
def guest(path, owner):
    with contextlib.closing(orrerydb.connect(path, autocommit=True)) as guest:
        yield guest


@contextlib.contextmanager
def fails(sqlstate, match=None):
    with pytest.raises(orrerydb.Error, match=match) as raised:
        yield
    assert raised.value.sqlstate == sqlstate, raised.value


def numbers(connection):
    return [n for (n,) in connection.execute("select n from t order by n")]


@pytest.mark.parametrize("end", [Worker.kill, Worker.exit])
def test_a_session_moves_to_the_next_owner(owner, guest, start, end):
    guest.execute("set timezone = 'Asia/Tokyo'")
    guest.create_function("twice(integer) returns integer", lambda n: 2 * n)
    guest.register("frame", pyarrow.table({"n": [1]}), temporary=True)
    insert = "insert into t select twice(n::int) + ? from frame"
    guest.execute(insert, (0,))
    third = start()
    end(owner)
    assert third.query("select n from t") == [(2,)]
    guest.execute(insert, (1,))
    end(third)
    guest.execute(insert, (2,))
    assert numbers(guest) == [2, 3, 4]
    assert guest.show("timezone") == "Asia/Tokyo"


def test_a_transaction_that_is_cut_off_can_be_retried(owner, guest):
    guest.execute("begin")
    guest.execute("insert into t values (1)")
    owner.kill()
    with fails("40001"):
        guest.execute("insert into t values (2)")
    with pytest.raises(orrerydb.Error):
        guest.execute("insert into t values (3)")
    guest.rollback()
    assert numbers(guest) == []


def test_a_statement_that_may_have_committed_is_not_run_again(owner, guest):
    guest.create_function("kill_owner() returns integer", lambda: owner.kill() or 1)
    with fails("08007"):
        guest.execute("insert into t values (kill_owner())")
    assert numbers(guest) == []


def test_a_view_that_writes_is_not_read_again(owner, guest):
    guest.executescript("""create function logs() returns int language plpgsql
        as 'begin insert into t values (1); return kill_owner(); end';
        create view v as select logs()""")
    guest.create_function("kill_owner() returns integer", lambda: owner.kill() or 1)
    with fails("08007"):
        guest.execute("select * from v").fetchall()


def test_a_transaction_whose_number_is_known_does_not_move(owner, guest):
    guest.execute("begin")
    guest.execute("select txid_current()").fetchall()
    owner.kill()
    with fails("40001"):
        guest.execute("select txid_current()")


def test_settings_that_were_committed_and_chained_move(owner, guest):
    for sql in ["create role reader", "begin", "set role reader", "commit and chain"]:
        guest.execute(sql)
    owner.kill()
    assert guest.execute("select current_user").fetchall() == [("reader",)]


def test_a_temporary_table_that_was_committed_and_chained_is_missed(owner, guest):
    for sql in ["begin", "create temporary table t (n int)", "commit and chain"]:
        guest.execute(sql)
    owner.kill()
    with fails("08006"):
        guest.execute("insert into t values (1)")


def test_deferred_constraints_do_not_move(owner, guest):
    guest.executescript("begin; set constraints all deferred")
    owner.kill()
    with fails("40001"):
        numbers(guest)


def test_closing_ends_the_owners_own_sessions_though_it_goes_on_serving(path, start):
    first = orrerydb.connect(path, autocommit=True)
    idle, writer, store = first.connect(), first.connect(), first.key_value()
    first.execute("create table t (n int primary key)")
    idle.execute("insert into t values (?)", (2,))
    writer.executescript("begin; insert into t values (1); select pg_advisory_lock(1); savepoint s")
    guest = start()
    guest.script("create temporary table kept (n int); set lock_timeout = '20s'")
    first.close()
    guest.script("insert into t values (1); select pg_advisory_lock(1); table kept")
    for refused in [lambda: idle.execute("insert into t values (?)", (3,)), lambda: store.set(b"a", b"1")]:
        with fails("57P03"):
            refused()


def test_what_cannot_move_is_reported(owner, guest):
    guest.execute("select pg_advisory_lock(1)").fetchall()
    owner.kill()
    with fails("08006"):
        guest.execute("insert into t values (1)")


def test_a_killed_guest_releases_its_locks(guest, start):
    other = start()
    other.script("begin; insert into t values (1)")
    other.kill()
    assert guest.execute("insert into t values (1)").rowcount == 1


def test_the_owner_serves_while_its_interpreter_is_held(owner, guest):
    owner.start("print(None, flush=True) or sum(range(10**13))")
    owner.answer()
    guest.executemany("insert into t values (?)", [(n,) for n in range(5000)])
    assert len(numbers(guest)) == 5000


def test_a_stopped_owner_is_named(owner, guest):
    assert numbers(guest) == []
    owner.process.send_signal(signal.SIGSTOP)
    os.waitpid(owner.process.pid, os.WUNTRACED)
    with pytest.raises(orrerydb.OperationalError, match=f"process {owner.process.pid}"):
        numbers(guest)
    owner.process.send_signal(signal.SIGCONT)
    assert numbers(guest) == []


def test_a_guest_has_the_whole_interface(owner, guest, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in.csv").write_text("n\n1\n2\n")
    guest.execute("insert into t select * from 'in.csv'")
    guest.copy_from("copy t from stdin", io.StringIO("3\n"))
    guest.insert_arrow("t", pyarrow.table({"n": [4]}))
    guest.execute("copy t to 'out.txt'")
    assert Path("out.txt").read_text().split() == ["1", "2", "3", "4"]
    guest.backup("copy.db")
    with contextlib.closing(orrerydb.connect("copy.db")) as copy:
        assert numbers(copy) == [1, 2, 3, 4]
    store = guest.key_value()
    store.set_all([(b"a", b"1"), (b"b", bytes(3 << 20))])
    assert owner.run("con.key_value().get(b'a')") == b"1"
    assert store.delete(b"a")
    assert store.list() == [(b"b", bytes(3 << 20))]
    guest.checkpoint()
    assert guest.state_hash() == owner.run("con.state_hash()")
    assert list(guest.describe()) == ["t"]
    guest.execute("do $$ begin raise notice 'hello'; end $$")
    assert guest.take_notices()[-1].message == "hello"


def test_a_guest_can_be_interrupted(guest):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(lambda: guest.execute("select pg_sleep(600)").fetchall())
        while not running.done():
            guest.interrupt()
            time.sleep(0.02)
    assert running.exception().sqlstate == "57014"


def test_a_subscription_goes_on_after_a_takeover(owner, guest):
    with guest.subscribe("t") as stream:
        owner.script("insert into t values (1)")
        owner.kill()
        guest.execute("insert into t values (2)")
        inserted = (change.new["n"] for change in stream if change.operation == "insert")
        assert [next(inserted), next(inserted)] == [1, 2]


def test_a_forked_child_attaches_and_outlives_its_parent(path):
    program = """
import os, sys, orrerydb
parent = orrerydb.connect(sys.argv[1], autocommit=True)
parent.execute("create table t as select 1 as n")
pid = os.getpid()
if os.fork():
    os.wait()
child = orrerydb.connect(sys.argv[1], autocommit=True)
child.execute("insert into t values (2)")
os.kill(pid, 9)
while os.getppid() == pid:
    pass
print(child.execute("select sum(n) from t").fetchone()[0])
"""
    assert subprocess.run([sys.executable, "-c", program, path], stdout=subprocess.PIPE, check=False).stdout == b"3\n"


def test_an_exclusive_file_is_not_shared(path, start):
    for first, second in [(True, False), (False, True)]:
        owner = start(exclusive=first)
        with fails("55006", f"process {owner.process.pid}"):
            orrerydb.connect(path, exclusive=second)
        owner.kill()


def test_an_encrypted_file_needs_its_key(path, start):
    key = bytes(range(32))
    owner = start(key=key)
    owner.script("create table t as select 1 as n")
    with fails("28K01"):
        orrerydb.connect(path)
    with fails("28K02"):
        orrerydb.connect(path, key=key[::-1])
    guest = start(key=key)
    assert guest.query("select n from t") == [(1,)]
    assert owner.run("con.rotate_key()") is None
    assert start(key=key).query("select n from t") == [(1,)]
    owner.kill()
    assert guest.query("select n from t") == [(1,)]


def test_the_socket_is_made_for_a_guest_and_is_its_users_alone(path, owner, start):
    assert not any(entry.is_socket() for entry in Path(f"{path}-log").iterdir())
    start()
    assert Path(f"{path}-log/.s.PGSQL.5432").stat().st_mode & 0o077 == 0


def test_a_folder_can_be_moved_while_its_file_is_shared(tmp_path):
    folder = tmp_path / "first"
    folder.mkdir()
    with contextlib.ExitStack() as stack:
        owner = Worker(folder / "shared.db")
        stack.callback(owner.kill)
        owner.script("create table t as select 1 as n")
        folder = folder.rename(tmp_path / "second")
        guest = stack.enter_context(contextlib.closing(orrerydb.connect(folder / "shared.db", autocommit=True)))
        guest.execute("insert into t values (2)")
        folder.rename(tmp_path / "third")
        owner.process.send_signal(signal.SIGSTOP)
        os.waitpid(owner.process.pid, os.WUNTRACED)
        with fails("08006", f"process {owner.process.pid}"):
            numbers(guest)
        owner.kill()
        assert numbers(guest) == [1, 2]


def test_a_guest_learns_why_there_is_no_socket(path, owner, start):
    obstacle = Path(f"{path}-log/.s.PGSQL.5432")
    obstacle.mkdir()
    with fails("08006", "could not make a socket"):
        orrerydb.connect(path)
    obstacle.rmdir()
    assert start().query("select 1") == [(1,)]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
def test_another_system_user_cannot_attach():
    program = "import orrerydb, os, sys; os.setuid(65534); orrerydb.connect(sys.argv[1])"
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "shared.db")
        with contextlib.closing(orrerydb.connect(path)), contextlib.closing(orrerydb.serve(path)):
            # Without the files' permissions, only the check of the peer is left.
            for entry in [Path(folder), *Path(folder).rglob("*")]:
                entry.chmod(0o777)
            stranger = subprocess.run([sys.executable, "-c", program, path], capture_output=True, text=True, check=False)
            assert "system user" in stranger.stderr


def test_a_wait_for_the_same_thread_ends(guest, tmp_path):
    def wait_for_itself(first):
        second = first.connect()
        first.executescript("create table u (n int primary key); begin; insert into u values (1)")
        with fails("55P03"):
            second.execute("insert into u values (1)")

    with contextlib.closing(orrerydb.connect(tmp_path / "own.db", autocommit=True)) as own, concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(wait_for_itself, [guest, own]))


def test_no_acknowledged_commit_is_lost_when_owners_are_killed():
    script = Path(__file__).parents[2] / "bench/python/sharing.py"
    report = subprocess.check_output([sys.executable, "-B", script, "kills", "--count", "12"], text=True)
    assert re.search(r"[1-9]\d* acknowledged, 0 lost, 0 applied after 40001, 0 torn or doubled", report), report
