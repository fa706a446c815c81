"""`orrerydb.testing`: the manual followed literally, and what it promises of connections, time, shrinking and misuse."""

import datetime
import decimal
import itertools
import random
import re
import subprocess
import sys
import threading
import time
import uuid
from pathlib import Path

import orrerydb
import pytest
import sqlalchemy
from orrerydb.testing import Replay, SimulationFailure, connect, engine, simulate
from sqlalchemy.orm import sessionmaker

COUNTER = "CREATE TABLE t (n int); INSERT INTO t VALUES (0)"
MANUAL = (Path(__file__).parents[2] / "docs/guides/testing-your-application.md").read_text()


@pytest.fixture(autouse=True)
def elsewhere(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def failure(*arguments, **options):
    with pytest.raises(SimulationFailure) as caught:
        simulate(*arguments, **options)
    print(caught.value)
    return caught.value


def read(con):
    return con.execute("SELECT n FROM t").fetchone()[0]


def increment(con):
    with con:
        con.execute("UPDATE t SET n = ?", [read(con) + 1])


def blocks(language, page):
    return re.findall(f"```{language}\n(.*?)```", page, re.DOTALL)


def python(*arguments):
    return subprocess.run([sys.executable, "-B", "-m", *arguments], capture_output=True, text=True).stdout


def test_the_manual():
    names, part = ["claim", "bank", "booking", "payment"], MANUAL.partition("\n## psycopg")[2]
    for name, program, diff in zip(names, blocks("python", part), blocks("diff", part), strict=True):
        Path(f"test_{name}.py").write_text(program)
        for old, new in re.findall(r"^-(.*)\n\+(.*)", diff, re.MULTILINE):
            program = program.replace(old, new)
        Path(f"test_fixed_{name}.py").write_text(program)
    output = python("pytest", "--orrery-seeds=15")
    assert "4 failed, 4 passed" in output and "orrery: 60 seeds passed" in output, output
    (report,) = blocks("text", part)
    assert report in output
    assert all(f"{name} at seed" in output for name in re.findall("The report names a `(.*?)`", part))
    report, command = re.search("(duplicate on retry at seed.*?)Repeat: ([^\n]*)", output, re.DOTALL).groups()
    assert "1 client, 6 statements, 1 fault" in report
    assert report in python(*command.split(), "--orrery-seeds=1")
    (path,) = Path("orrery-failures").glob("test_bank*")
    assert python("orrerydb.testing", path, "--step", "7", "-c", "TABLE accounts") == "1\t90\n2\t110\n"


def test_the_readme():
    section = (Path(__file__).parents[2] / "README.md").read_text().split("## Find your own")[1]
    with pytest.raises(SimulationFailure) as caught:
        exec(blocks("python", section)[0] + "test_withdraw()", {})
    assert str(caught.value).startswith(blocks("text", section)[0])


def test_values_cross_as_on_an_ordinary_connection():
    moment = datetime.datetime(2020, 1, 2, 3, 4, 5, 6)
    values = [None, True, 1, 2**40, 2**70, 0.1, float("inf"), decimal.Decimal("1.50"), "é'\n", b"\0\xff", uuid.UUID(int=7), {"a": [1]}]
    values += [moment, moment.replace(tzinfo=datetime.timezone.utc), moment.date(), moment.time(), datetime.timedelta(-1, 5)]
    values += [[1, None], [["a,", "NULL"]], [0.5]]

    def client(con):
        with con:
            con.execute("CREATE TABLE t (n int, j jsonb, a int[])")
            con.executemany("INSERT INTO t VALUES (?, ?, ?)", [(None, [1], [2]), (70000, {"a": None}, [])])
            con.executemany("INSERT INTO t (n, j) VALUES (?, ?)", [(1, None), (70000, None)])
            con.execute("DO $$ BEGIN RAISE NOTICE 'hello'; END $$")
            found = [con.execute("SELECT $1, pg_typeof($1)::text", [it]).fetchone() for it in values]
            return found, con.execute("TABLE t").fetchall(), [it.message for it in con.take_notices()]

    def same(con, results):
        assert results[0].value == client(orrerydb.connect())

    simulate("", [client], same, seeds=1)


def test_time_and_randomness_follow_the_seed():
    keys, real = [], time.sleep

    def client(con):
        start = time.time()
        time.sleep(3600)
        con.execute("SELECT pg_sleep(600), ?, ?", [random.random(), time.time()])
        assert 4200 <= time.time() - start < 4400
        assert abs(con.execute("SELECT clock_timestamp()").fetchone()[0].timestamp() - time.time()) < 1
        keys.append(uuid.uuid4())

    simulate("", [client], seeds=2)
    assert keys[0] == keys[1] != keys[2] and time.sleep is real


def test_code_that_is_not_deterministic_is_told_so():
    numbers = itertools.count()
    clients = [lambda con: con.execute("SELECT ?", [next(numbers)])]
    found = failure("", clients)
    assert found.anomaly == "nondeterministic test" and "first   client: SELECT ?  [0]" in str(found)
    simulate("", clients, seeds=1, check_determinism=False)


def test_shrinking_keeps_the_clients_that_the_invariant_counts_on():
    assert failure(COUNTER, [increment] * 3, lambda con: read(con) == 3).clients == 3
    found = failure(COUNTER, [increment] * 3, lambda con, results: read(con) == len(results))
    assert (found.anomaly, found.clients, Replay(found.path).query("TABLE t")) == ("lost update", 2, [("1",)])


def test_commits_overtake_each_other_before_a_reader():
    def publish(con):
        con.executescript("INSERT INTO events DEFAULT VALUES; COMMIT")

    def poll(con):
        assert con.execute("TABLE events").fetchall() != [(2,)]

    assert failure("CREATE TABLE events (id serial)", [publish, publish, poll]).clients == 3


def test_an_ordinary_bug_gets_no_name():
    found = failure(COUNTER, [increment, lambda con: con.execute("SELEC")])
    assert found.anomaly is None and "one after another" in str(found) and found.__cause__.sqlstate == "42601"
    assert (found.clients, found.statements) == (1, 1)
    assert "setup failed" in str(failure("TABLE missing", [increment]))


def test_other_names():
    def waits_for_itself(con):
        con.execute("UPDATE t SET n = 1")
        increment(connect())

    def catches_all(con):
        while True:
            try:
                con.execute("SELECT 1 / 0")
            except BaseException:
                pass

    def reads_twice(con):
        assert con.execute("TABLE t").fetchall() == con.execute("TABLE t").fetchall()

    assert failure(COUNTER, [increment, lambda con: con.execute("SELECT FROM t FOR UPDATE NOWAIT")]).anomaly == "lock timeout"
    assert failure(COUNTER, [waits_for_itself]).anomaly == "endless wait"
    assert failure(COUNTER, [catches_all], max_statements=5).anomaly == "no progress"
    assert failure(COUNTER, [lambda con: con.execute("DELETE FROM t")]).anomaly == "uncommitted writes"
    assert failure(COUNTER, [lambda: None], seeds=2).anomaly == "empty test"
    assert failure(COUNTER, [increment, reads_twice]).anomaly == "non-repeatable read"
    assert failure(COUNTER, [lambda con: con.executescript("INSERT INTO t VALUES (1); COMMIT"), reads_twice]).anomaly == "phantom read"
    found = failure(COUNTER, [increment], lambda con, results: read(con) == sum(not it.error for it in results), faults=["crash"])
    assert found.anomaly == "commit taken for failed"


def test_a_session_keeps_its_level_through_faults():
    def client(session):
        while True:
            try:
                assert session.scalar(sqlalchemy.text("SHOW transaction_isolation")) == "serializable"
                session.execute(sqlalchemy.text("UPDATE t SET n = 1"))
                return session.commit()
            except sqlalchemy.exc.OperationalError:
                session.rollback()

    sessions = sessionmaker(engine(isolation_level="SERIALIZABLE"))
    # One by one, so that each seed runs twice: the engine must remember nothing of a lost connection.
    assert sum(simulate(COUNTER, [client] * 2, connect=sessions, faults=["crash"], seed=it).faults for it in range(8)) > 3


def test_misuse():
    for options in [{"faults": ["flood"]}, {"seeds": 0}, {"seed": -1}, {"isolation": "strong"}, {"tolerate": ["deadlock"]}]:
        with pytest.raises(ValueError, match="invalid simulation option"):
            simulate("", [read], **options)
    with pytest.raises(RuntimeError, match="only within"):
        connect()

    def later(con):
        yield

    assert "it returned (False,)" in str(failure(COUNTER, [read], lambda con: con.execute("SELECT false").fetchone()))
    assert "not a generator" in str(failure("", [later]))
    event = threading.Event()
    with pytest.raises(TimeoutError, match="has sent no statement"):
        simulate("", [lambda: event.wait()], timeout=0.1)
    event.set()
