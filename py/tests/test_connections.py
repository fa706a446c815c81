"""Connections as users of sqlite3, psycopg and DuckDB expect them."""

import decimal
import io
import os
import signal
import subprocess
import sys
import threading

import orrerydb
import pytest


@pytest.fixture
def con():
    con = orrerydb.connect()
    con.execute("create table t (n bigint primary key, small smallint, doc jsonb, tags text[])")
    con.commit()
    yield con
    con.close()


def one(con, sql, parameters=None):
    return con.execute(sql, parameters).fetchone()[0]


def sqlstate(work, *arguments, **options):
    with pytest.raises(orrerydb.Error) as caught:
        work(*arguments, **options)
    return caught.value.sqlstate


@pytest.mark.parametrize(
    ("first", "setting", "value"),
    [
        ("set transaction isolation level serializable", "transaction_isolation", "serializable"),
        ("set transaction_isolation = 'repeatable read'", "transaction_isolation", "repeatable read"),
        ("set transaction read only", "transaction_read_only", "on"),
        ("set local app.tenant = '7'", "app.tenant", "7"),
    ],
)
def test_a_first_statement_sets_the_transaction(con, first, setting, value):
    con.execute(first)
    assert one(con, "select current_setting(?)", (setting,)) == value
    con.rollback()
    assert one(con, "select current_setting(?, true)", (setting,)) != value


def test_a_savepoint_begins_a_transaction_and_a_session_setting_does_not(con):
    con.execute("set statement_timeout = '9s'")
    assert not con.in_transaction
    con.executescript("savepoint s; insert into t values (1); rollback to s")
    assert one(con, "select count(*) from t") == 0


@pytest.mark.parametrize("earlier", [0, 1])
def test_a_failed_source_leaves_nothing_and_keeps_earlier_work(con, earlier):
    def rows():
        yield from ((n,) for n in range(5000))
        raise ValueError("a bad line")

    if earlier:
        con.execute("insert into t values (-1)")
    with pytest.raises(ValueError):
        con.executemany("insert into t values (?)", rows())
    assert sqlstate(con.executemany, "insert into t values (?)", [*((n,) for n in range(5000)), (object(),)]) == "0A000"
    con.commit()
    assert one(con, "select count(*) from t") == earlier


def test_named_and_percent_parameters(con):
    for sql in ("select :a::int + :b * :a", "select $a::int + @b * $a", "select %(a)s::int + %(b)s * %(a)s %% 100"):
        assert one(con, sql, {"a": 2, "b": 3, "unused": 4}) == 8
    assert one(con, "select %s || ':x %%'", ["a"]) == "a:x %"
    assert con.executemany("insert into t values (:n, :s)", [{"n": 1, "s": 2}, {"s": 4, "n": 3}]).rowcount == 2
    assert con.executemany("insert into t values (:n)", []).rowcount == 0
    assert con.execute("select n, small from t order by n").fetchall() == [(1, 2), (3, 4)]
    assert sqlstate(con.execute, "select :a, :b", {"a": 1}) == "42P02"
    assert sqlstate(con.executemany, "insert into t values (:n)", [{"n": 7}, (8,)]) == "42P02"
    with pytest.raises(orrerydb.ProgrammingError) as caught:
        con.execute("select :first, nope", {"first": 1})
    assert caught.value.position == 16


def test_small_integers_compute_as_their_literals_do(con):
    con.execute("insert into t values (1, 200)")
    assert one(con, "select ? * ?", (200, 300)) == 60000
    assert one(con, "select abs(?) + abs(?)", (30000, 30000)) == 60000
    assert one(con, "select small * ? from t", (300,)) == one(con, "select small * ? from t where n = 1", (300,)) == 60000


def test_dictionaries_are_json_and_so_are_lists_where_json_is_asked_for(con):
    insert = "insert into t (n, doc, tags) values (?, ?, ?)"
    unfinished = con.execute("select generate_series(1, 5000)")
    con.execute(insert, (1, [], []))
    assert len(unfinished.fetchall()) == 5000
    con.executemany(insert, [(2, {"é": [1, None]}, ["a"]), (3, [1, "x", {}], None), (4, orrerydb.Json("x"), None)])
    rows = con.execute("select doc, tags from t order by n").fetchall()
    assert rows == [("[]", []), ('{"é": [1, null]}', ["a"]), ('[1, "x", {}]', None), ('"x"', None)]
    assert one(con, "select n from t where doc @> ?", ({"é": [1]},)) == 2
    assert one(con, "select ? ->> 'a'", ({"a": 5},)) == "5"
    for value in (float("nan"), decimal.Decimal(1)):
        assert sqlstate(con.execute, "select ?", ({"a": value},)) == "22023"


def test_a_file_is_shared_until_its_last_connection_closes(tmp_path):
    path = tmp_path / "a.db"
    first = orrerydb.connect(path, autocommit=True)
    first.execute("create table t (n int)")
    (tmp_path / "link").symlink_to(path)
    second = orrerydb.connect(tmp_path / "link", autocommit=True)
    first.close()
    second.execute("insert into t values (1)")
    second.close()
    assert sorted(os.listdir(tmp_path)) == ["a.db", "link"]

    def work():
        for _ in range(5):
            orrerydb.connect(path, autocommit=True).execute("insert into t values (2)")

    threads = [threading.Thread(target=work) for _ in range(3)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
    lax = orrerydb.connect(path, durability="none")
    assert one(lax, "select count(*) from t") == 16
    assert sqlstate(orrerydb.connect, path) == "55006"


def test_read_only(tmp_path):
    path = tmp_path / "a.db"
    assert sqlstate(orrerydb.connect, path, read_only=True) == "58P01"
    writer = orrerydb.connect(path, autocommit=True)
    shared = orrerydb.connect(path, read_only=True, autocommit=True)
    writer.executescript("create table t (n int); insert into t values (1)")
    writer.backup(tmp_path / "b.db")
    for reader in (shared, shared.connect(), orrerydb.connect(tmp_path / "b.db", read_only=True)):
        assert one(reader, "select n from t") == 1
        assert sqlstate(reader.execute, "delete from t") == sqlstate(reader.key_value().set, b"a", b"b") == "25006"


@pytest.mark.parametrize(
    "attempt",
    [
        "reset all",
        "discard all",
        "set default_transaction_read_only = off",
        "select set_config('default_transaction_read_only', 'off', false)",
        "set session characteristics as transaction read write",
        "reset orrery.read_only",
        "begin read write",
        "begin; set transaction read write",
        "begin; set transaction_read_only = off",
    ],
)
def test_no_statement_lifts_read_only(tmp_path, attempt):
    writer = orrerydb.connect(tmp_path / "a.db", autocommit=True)
    writer.execute("create table t (n int primary key)")
    reader = orrerydb.connect(tmp_path / "a.db", read_only=True, autocommit=True)

    def write():
        for statement in [*attempt.split(";"), "insert into t values (1)"]:
            reader.execute(statement)

    assert sqlstate(write) == "25006"


@pytest.mark.parametrize(("parent", "child"), [(":memory:", ":memory:"), ("a.db", "b.db")])
def test_a_forked_child_has_its_own_database_and_ends_in_order(tmp_path, parent, child):
    program = f"""
import orrerydb, os, signal, sys
con = orrerydb.connect({parent!r})
rows = con.execute("select generate_series(1, 100000)")
if os.fork() == 0:
    signal.alarm(60)
    own = orrerydb.connect({child!r})
    try:
        con.execute("select 1")
    except orrerydb.Error as error:
        print(error.sqlstate, own.execute("select 1").fetchone())
    con.close()
    sys.exit()
print(os.wait()[1], len(rows.fetchall()))
"""
    done = subprocess.run([sys.executable, "-W", "ignore", "-c", program], cwd=tmp_path, capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("55000 (1,)\n0 100000\n", "")


def test_a_child_keeps_no_lock_of_a_killed_parent(tmp_path):
    program = "import orrerydb, os, sys; con = orrerydb.connect('a.db'); os.fork() or print(flush=True); sys.stdin.read()"
    with subprocess.Popen([sys.executable, "-c", program], cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        parent.stdout.readline()
        parent.send_signal(signal.SIGKILL)
        parent.wait()
        assert one(orrerydb.connect(tmp_path / "a.db"), "select 1") == 1


def test_a_printed_result_keeps_its_rows(con):
    rows = con.sql("select n, nullif('<b>' || n, '<b>2') as \"<i>\" from generate_series(1, 2) as s(n)")
    assert repr(rows) == "n | <i>\n--+-----\n1 | <b>1\n2 | NULL\n(2 rows)"
    page = rows._repr_html_()
    assert "&lt;b&gt;1" in page and "&lt;i&gt;" in page and "<b>" not in page and "<i>" not in page
    assert rows.fetchall() == [(1, "<b>1"), (2, None)]
    endless = con.sql("select * from generate_series(1, 100000000000)")
    assert endless.fetchone() == (1,) and repr(endless).endswith("21\n(first 20 rows)") and endless.fetchone() == (2,)
    endless.close()
    assert repr(con.execute("delete from t")) == "<orrerydb.Cursor rowcount=0>"


def test_rows_by_name(con):
    con.row_factory = orrerydb.Row
    row = con.execute("select 1 as id, 'x' as name").fetchone()
    assert (row[0], row["NAME"], tuple(row), dict(row)) == (1, "x", (1, "x"), {"id": 1, "name": "x"})


def test_copy_from_and_to_files(con):
    class Broken(io.StringIO):
        def read(self, size):
            return super().read(size) or 1 / 0

    with pytest.raises(ZeroDivisionError):
        con.copy_from("copy t (n) from stdin", Broken("9\n"))
    con.rollback()
    for source in ("1\n", b"2\n", io.StringIO("3\n"), io.BytesIO(b"4\n")):
        assert con.copy_from("copy t (n) from stdin", source) == 1
    text, data = io.StringIO(), io.BytesIO()
    assert con.copy_to("copy t (n) to stdout", text) == con.copy_to("copy t (n) to stdout", data) == 4
    assert text.getvalue() == data.getvalue().decode() == "1\n2\n3\n4\n"


def test_a_file_keeps_the_locale_that_it_was_made_with(tmp_path):
    for locale in ("en_US.UTF-8", "C"):
        con = orrerydb.connect(tmp_path / "db", locale=locale, autocommit=True)
        con.execute("create table if not exists t (n integer)")
        assert con.execute("select lower('É'), 'a' < 'B'").fetchall() == [("é", True)]
        con.close()
