"""What commit ec3c1699 added to the Python package. It is never edited: if it fails, so do users' programs.

ORRERY names the program that serves, and `tests/clients` must be on PYTHONPATH.
"""

import asyncio
import base64
import contextlib
import datetime
import io
import subprocess
import sys
from pathlib import Path

import numpy
import orrerydb
import pyarrow
import pytest
import sqlalchemy
from alembic.migration import MigrationContext
from alembic.operations import Operations
from harness import HOST, serve
from orrerydb import testing
from orrerydb.encryption import ColumnCipher, DecryptionError, Keyring, UnknownKeyError, generate_key
from orrerydb.sqlalchemy import OrreryAsyncDialect, OrreryDialect
from orrerydb.sqlalchemy.encryption import EncryptedBytes, EncryptedText, search_token
from sqlalchemy.ext.asyncio import create_async_engine

SETUP = "create table t (id int primary key, n int); insert into t values (1, 0)"


@pytest.fixture(autouse=True)
def in_an_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def con():
    with contextlib.closing(orrerydb.connect(autocommit=True, gpu=False)) as opened:
        opened.executescript(SETUP)
        yield opened


@contextlib.contextmanager
def fails(sqlstate):
    with pytest.raises(orrerydb.Error) as caught:
        yield
    assert caught.value.sqlstate == sqlstate


def value(con, sql, parameters=None):
    return con.sql(query=sql, params=parameters).fetchone()[0]


def python(*arguments):
    return subprocess.run([sys.executable, *arguments], capture_output=True, text=True, check=False).stdout


def test_parameters(con):
    assert con.executemany("insert into t values (:id, :n)", [{"id": 2, "n": 5}]).rowcount == 1
    assert value(con, "select n from t where id = %(id)s", {"id": 2}) == value(con, "select %s + 1", [4]) == 5
    marked = orrerydb.Json(value=[1])
    assert (marked.value, value(con, "select jsonb_typeof(?) || jsonb_typeof(?)", [marked, {"a": 1}])) == ([1], "arrayobject")
    con.execute("create extension vector")
    assert value(con, "select ?::vector", [numpy.array([1.5, -2], dtype="float32")]) == [1.5, -2]


def test_rows_and_their_display(con, capsys):
    cursor = con.sql("values ('first'), ('second')")
    cursor.show(max_rows=1)
    shown = capsys.readouterr().out
    assert "first" in shown and "second" not in shown
    assert "second" in repr(cursor) and "<table" in cursor._repr_html_() and cursor.lastrowid is None
    con.row_factory = orrerydb.Row
    row = con.execute("table t").fetchone()
    assert (row[0], row["N"], len(row), row.keys(), tuple(row), dict(row)) == (1, 0, 2, ["id", "n"], (1, 0), {"id": 1, "n": 0})
    assert row in {orrerydb.Row(cursor=con.execute("table t"), values=(1, 0))}


def test_functions_and_notices(con):
    con.create_function(signature="twice(int) returns int", function=lambda number: 2 * number)
    con.execute("do $$ begin raise warning '%', twice(21) using detail = 'd', hint = 'h'; end $$")
    (notice,) = con.take_notices()
    assert isinstance(notice, orrerydb.Notice)
    assert (notice.severity, notice.sqlstate, notice.message, notice.detail, notice.hint) == ("WARNING", "01000", "42", "d", "h")


def test_copy_frames_and_backup(con):
    for source in ("2,0\n", b"3,0\n", io.StringIO("4,0\n"), io.BytesIO(b"5,0\n")):
        assert con.copy_from(operation="copy t from stdin csv", source=source) == 1
    for file, expected in ((io.StringIO(), "15\n"), (io.BytesIO(), b"15\n")):
        assert (con.copy_to(operation="copy (select sum(id) from t) to stdout", file=file), file.getvalue()) == (1, expected)
    con.register("frame", pyarrow.table({"n": [1]}))
    assert (con.unregister(name="frame"), con.unregister("frame")) == (True, False)
    con.backup(target=Path("copy.db"))
    with contextlib.closing(orrerydb.connect("copy.db", read_only=True)) as copy:
        assert (copy.read_only, copy.closed, value(copy, "select count(*) from t")) == (True, False, 5)
    assert copy.closed


@pytest.mark.parametrize(
    "key", [{"key": bytes(range(32))}, {"key_file": Path("key")}, {"key_command": "cat key"}, {"passphrase": "correct horse battery"}]
)
def test_encrypted_files(key):
    first = generate_key()
    Path("key").write_text(generate_key().hex())
    with contextlib.closing(orrerydb.connect("secret.db", key=first, autocommit=True)) as con:
        con.executescript(SETUP)
        con.add_key(name="second", **key)
    with contextlib.closing(orrerydb.connect("secret.db", **key)) as con:
        con.remove_key(name="default")
        con.rotate_key()
        assert value(con, "table t") == 1
    with fails("28K02"):
        orrerydb.connect("secret.db", key=first)


def test_change_streams(con):
    with con.subscribe(table="t", snapshot=True) as stream:
        assert [next(stream).operation for _ in range(3)] == ["reset", "read", "ready"]
    assert isinstance(stream, orrerydb.ChangeStream) and stream.closed and list(stream) == []
    for sql in ("update t set n = 1", "delete from t", "insert into t values (2, 2)", "truncate t"):
        con.execute(sql)
    with contextlib.closing(con.subscribe("t", from_=stream.position)) as resumed:
        change = resumed.next(timeout=60)
        operation, old, new, commit_time, position = change
        assert change == orrerydb.Change(operation=operation, old=old, new=new, commit_time=commit_time, position=position)
        assert (operation, old, new, position) == ("update", {"id": 1, "n": 0}, {"id": 1, "n": 1}, resumed.position)
        assert isinstance(commit_time, datetime.datetime)
        assert [resumed.next().operation for _ in range(3)] == ["delete", "insert", "truncate"]


def test_live_queries(con):
    async def follow():
        async with con.live_query(query="select n from t where id = ?", parameters=[1]) as live:
            assert isinstance(live, orrerydb.LiveQuery)
            assert await anext(aiter(live)) == ([(0,)], ["n"], True, [], [(0, (0,))])
            con.execute("update t set n = 1")
            return await anext(live)

    assert asyncio.run(follow()) == orrerydb.LiveUpdate(rows=[(1,)], columns=["n"], is_first=False, removed=[(0, (0,))], added=[(0, (1,))])


def test_connections_by_url(tmp_path_factory):
    with serve(tmp_path_factory.mktemp("server")) as server:
        url = f"postgresql://{server.user}:{server.password}@{HOST}:{server.port}/postgres"
        with contextlib.closing(orrerydb.connect(url, autocommit=True)) as con:
            con.executescript(SETUP)
        with orrerydb.Cluster(url=url, retry_seconds=1.5, refresh_seconds=0.5) as cluster:
            assert cluster.transaction(function=lambda con: con.execute("update t set n = 7").rowcount, table="t", key=1) == 1
            assert cluster.transaction(lambda con: con.in_transaction, leader=True)
            with contextlib.closing(cluster.connect(table="t", key=1, autocommit=True)) as con:
                assert (value(con, "select n from t"), con.in_transaction) == (7, False)
        with contextlib.closing(orrerydb.Cluster(url, discover=False)) as cluster:
            with contextlib.closing(cluster.connect(leader=True, read_only=True)) as con, fails("25006"):
                con.execute("delete from t")


def test_encrypted_columns():
    keys = {1: bytes(range(32)), 2: generate_key()}
    stored = base64.b64decode("AgAAAAGRxB/JnnQjiaylQ/mwTY/YisuvL5XaJ3O/tce7vxMvd4ZTZlpcqvq4sH3D7nHuMfaoktPikCykR3ZJ/Q==")
    cipher = Keyring(keys=keys).column(name="customer.email", searchable=True)
    assert (type(cipher), cipher.name, cipher.searchable, cipher.prefix) == (ColumnCipher, "customer.email", True, b"\2\0\0\0\2")
    assert cipher.decrypt_text(stored) == "ann@example.com"
    assert cipher.search_tokens(value="ann@example.com")[0] == stored[:21]
    older = Keyring(keys, current=1).column(cipher.name).encrypt(value="a", context="row 1")
    rotated = cipher.rotate(envelope=older, context="row 1")
    assert (older[4], rotated[4], cipher.decrypt(envelope=rotated, context="row 1")) == (1, 2, b"a")
    with pytest.raises(DecryptionError):
        cipher.decrypt_text(envelope=rotated, context="row 2")
    with pytest.raises(UnknownKeyError):
        Keyring({2: keys[2]}).column(cipher.name).decrypt(stored)


@pytest.mark.parametrize("url", ["orrery://", "orrery+orrerydb:///shop.db?create=true&read_only=false&seed=7&now=1700000000000000"])
def test_sqlalchemy_and_alembic(url):
    cipher = Keyring({1: generate_key()}).column("people", searchable=True)
    name = sqlalchemy.Column("name", EncryptedText(cipher=cipher))
    photo = sqlalchemy.Column("photo", EncryptedBytes(cipher=cipher))
    engine = sqlalchemy.create_engine(url)
    assert isinstance(engine.dialect, OrreryDialect)
    with engine.begin() as con:
        people = Operations(MigrationContext.configure(con)).create_table("people", name, photo)
        con.execute(people.insert(), [{"name": "ann", "photo": b"\1"}, {"name": "bob", "photo": None}])
        found = con.execute(sqlalchemy.select(people, search_token(column=people.c.name)).where(people.c.name == "ann"))
        assert found.all() == [("ann", b"\1", cipher.search_tokens("ann")[0])]
    engine.dispose()


@pytest.mark.parametrize("url", ["orrery://", "orrery+asyncio://"])
def test_sqlalchemy_with_asyncio(url):
    async def query():
        engine = create_async_engine(url)
        assert isinstance(engine.dialect, OrreryAsyncDialect)
        async with engine.connect() as con:
            assert await con.scalar(sqlalchemy.text("select 42")) == 42
        await engine.dispose()

    asyncio.run(query())


def test_a_simulation_that_passes():
    def level(con):
        return con.scalar(sqlalchemy.text("show transaction_isolation"))

    def invariant(_con, results):
        assert results[0] == testing.Result(name="level", value="serializable", error=None)
        assert results[1].error.sqlstate == "22012" and isinstance(results[2].error, ValueError)

    faults = {"crash", "unknown_commit", "conflict", "disk_full", "failover"}
    assert faults <= set(testing.FAULTS)
    summary = testing.simulate(
        setup=SETUP,
        clients=[level, lambda: value(testing.connect(autocommit=True), "select 1 / n from t"), lambda: int("x")],
        invariant=invariant,
        faults=sorted(faults),
        max_faults=0,
        seed=7,
        isolation="serializable",
        tolerate=["22012", ValueError],
        connect=testing.engine(echo=False).connect,
        max_statements=50,
        check_determinism=False,
        timeout=60,
    )
    assert summary == testing.Summary(seeds=1, statements=summary.statements, faults=0, seconds=summary.seconds)
    assert summary.statements >= 2


def test_a_simulation_that_fails_and_its_replay():
    def increment(con):
        con.execute("update t set n = ?", [value(con, "select n from t") + 1])
        con.commit()

    with pytest.raises(testing.SimulationFailure) as caught:
        testing.simulate(SETUP, {"a": increment, "b": increment}, lambda con: value(con, "select n from t") == 2, seeds=100)
    failure = caught.value
    assert (failure.anomaly, failure.clients, failure.statements, failure.faults) == ("lost update", 2, 8, 0)
    replay = testing.Replay(path=failure.path, timeout=60)
    assert (replay.seed, replay.clients) == (failure.seed, ["a", "b"])
    assert replay.trace_hash == replay.recorded_hash == failure.trace_hash
    assert "invariant failed" in replay.finding and replay.trace_hash in str(replay)
    step, client, *_ = next(line for line in replay.steps if "update t" in line).split()
    assert replay.query(sql="select n from t", step=int(step), client=client) == [("1",)]
    flags = ["--step", step, "--client", client, "-c", "table t", "--command", "select 2"]
    assert python("-m", "orrerydb.testing", failure.path, *flags) == "1\t1\n2\n"


def test_the_pytest_plugin():
    Path("test_own.py").write_text(
        "from orrerydb.testing import simulate\n"
        "def test_passes(): simulate('select 1', [lambda con: con.execute('select 1')])\n"
        "def test_fails(): simulate('select 1', [lambda: 1 / 0])\n"
    )
    assert "3 seeds passed" in python("-m", "pytest", "--orrery-seeds=3")
    assert "1 failed" in python("-m", "pytest", "--orrery-seed=5", "--orrery-failures=kept")
    assert [testing.Replay(path).seed for path in Path("kept").iterdir()] == [5]
