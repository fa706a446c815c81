"""`orrerydb.testing` with real drivers, which reach the simulated database through `url()`."""

import asyncio
import contextlib
import datetime
import itertools
import secrets
import socket
import subprocess
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit
from xml.etree import ElementTree

import asyncpg
import orrerydb.testing
import psycopg
import pytest
import sqlalchemy
from orrerydb.testing import FAULTS, Replay, SimulationFailure, simulate, url
from psycopg_pool import ConnectionPool, PoolTimeout
from races.runs import database_url, scratch_postgres
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

COUNTER = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)"
READ = "SELECT n FROM t WHERE id = 1"


@pytest.fixture(autouse=True)
def elsewhere(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def on_postgres():
    """Runs the export of a failure, and returns what it prints."""
    with scratch_postgres() as port:

        def run(found, *flags, status=0, change=lambda script: script):
            script = change(Replay(found.path).export())
            command = [sys.executable, "-", database_url(port), *flags]
            ran = subprocess.run(command, input=script, capture_output=True, text=True, check=False)
            assert ran.returncode == status, script.partition("def steps")[2] + ran.stdout + ran.stderr
            return ran.stdout + ran.stderr

        yield run


def failure(*arguments, **options):
    with pytest.raises(SimulationFailure) as caught:
        simulate(*arguments, **options)
    print(caught.value)
    assert Replay(caught.value.path).trace_hash == caught.value.trace_hash
    return caught.value


def connect():
    return psycopg.connect(url(), autocommit=True)


def increment(con, lock=""):
    with con.transaction():
        (count,) = con.execute(READ + lock).fetchone()
        con.execute("UPDATE t SET n = %s WHERE id = 1", [count + 1])


def all_counted(con, results):
    assert con.execute(READ).fetchone()[0] == sum(result.error is None for result in results)


@pytest.mark.slow
def test_a_seed_repeats_its_run():
    def client(con):
        increment(con)
        con.execute("SELECT %s, %s, %s, gen_random_uuid()", [datetime.datetime.now(), uuid.uuid4(), secrets.token_hex()])

    first = failure(COUNTER, [client] * 3, all_counted, connect=connect)
    again = failure(COUNTER, [client] * 3, all_counted, connect=connect, seed=first.seed)
    assert (first.anomaly, first.clients, first.trace_hash) == ("lost update", 2, again.trace_hash)
    replay = Replay(first.path)
    step = next(number for number, line in enumerate(replay.steps, 1) if "UPDATE" in line)
    writer = replay.steps[step - 1].split()[1]
    assert (replay.query(READ, step=step), replay.query(READ, step=step, client=writer)) == ([("0",)], [("1",)])


@pytest.mark.slow
def test_a_pool_keeps_its_connections_from_run_to_run():
    def configure(con):
        con.execute("SET lock_timeout = '77min'; LISTEN news; PREPARE one AS SELECT 1", prepare=False)
        con.execute("SELECT set_config('app.tenant', %s, false), set_config('search_path', 'a, public', false)", ["o'k"])

    def client(lock, is_undisturbed=False):
        with pool.connection() as con:
            settings = ", ".join(f"current_setting('{name}')" for name in ["lock_timeout", "app.tenant", "search_path"])
            state = f"SELECT {settings}, pg_listening_channels()"
            assert con.execute(state).fetchone() == ("77min", "o'k", "a, public", "news")
            # psycopg deallocates all statements after a rollback, which only a failure or a fault causes here.
            assert not is_undisturbed or con.execute("EXECUTE one", prepare=False).fetchone() == (1,)
            increment(con, lock)

    # It has fewer connections than there are clients, prepares every statement, and is opened outside any run.
    with ConnectionPool(url(), min_size=2, configure=configure, kwargs={"autocommit": True, "prepare_threshold": 0}) as pool:
        pool.wait()
        assert simulate(COUNTER, [lambda: client(" FOR UPDATE", True)] * 3, all_counted, seeds=12).schedules > 3
        assert pool.get_stats()["connections_num"] == 2
        assert failure(COUNTER, [lambda: client("")] * 3, all_counted).anomaly == "lost update"
        assert simulate(COUNTER, [lambda: client(" FOR UPDATE")] * 2, faults=["crash", "unknown_commit"], seeds=12).faults > 0


def test_a_client_that_waits_for_a_pool_is_not_blamed_for_another():
    engine = sqlalchemy.create_engine(url().replace("postgresql:", "postgresql+psycopg:"), pool_size=2, max_overflow=0)

    def add():
        with engine.begin() as con:
            con.execute(sqlalchemy.text("UPDATE t SET n = n + 1"))

    assert not simulate(COUNTER, [add] * 4, all_counted, seeds=25).warnings
    engine.dispose()


def test_the_timeout_of_a_pool_is_no_lost_connection():
    def client(con):
        with contextlib.suppress(psycopg.OperationalError):
            return increment(con)
        raise PoolTimeout("all connections have leaked")

    assert "PoolTimeout" in str(failure(COUNTER, [client], connect=connect, faults=["crash"]))


@pytest.mark.slow
def test_background_work_takes_turns():
    async def add(lock):
        con = await asyncpg.connect(url())
        async with con.transaction():
            count = await con.fetchval(READ + lock)
            await con.execute("UPDATE t SET n = $1 WHERE id = 1", count + 1)
            await asyncio.sleep(0.01)
        await con.close()

    async def view(lock):
        return [asyncio.create_task(add(lock))]

    assert failure(COUNTER, [lambda: view("")] * 2, all_counted).anomaly == "lost update"
    assert simulate(COUNTER, [lambda: view(" FOR UPDATE")] * 2, all_counted, seeds=10).schedules > 2


def test_a_background_thread_ends_with_its_run():
    threads = []

    def poll():
        with connect() as con:
            while con.execute(READ):
                time.sleep(1)

    def client():
        threads.append(threading.Thread(target=poll, daemon=True))
        threads[-1].start()

    assert simulate(COUNTER, [client], seeds=2).statements == 100
    for thread in threads:
        thread.join()


@pytest.mark.slow
def test_a_timeout_beats_a_longer_sleep_but_not_a_client_that_is_held_back():
    async def wait_until_one(con):
        while not await con.fetchval(READ):
            await asyncio.sleep(1)

    async def poll(con):
        await asyncio.wait_for(wait_until_one(con), 2.5)

    async def write(con):
        await con.execute("UPDATE t SET n = 1")

    def open_one():
        return asyncpg.connect(url())

    assert "TimeoutError" in str(failure(COUNTER, [poll], connect=open_one))
    assert simulate(COUNTER, [poll, write], connect=open_one, seeds=30).schedules > 3

    def impatient(con, seconds):
        con.execute("SET lock_timeout = '5s'")
        with con.transaction():
            con.execute("UPDATE t SET n = n + 1")
            time.sleep(seconds)

    simulate(COUNTER, [*[lambda con: impatient(con, 0)] * 2, lambda con: (time.sleep(10), con.execute(READ))], connect=connect, seeds=30)
    assert failure(COUNTER, [lambda con: impatient(con, 10)] * 2, connect=connect).anomaly == "lock timeout"


@pytest.mark.parametrize("other", [None, KeyError("a bug")])
def test_a_group_of_exceptions_is_tolerated_if_all_are(other):
    def client(con):
        try:
            increment(con)
        except psycopg.OperationalError as lost:
            raise ExceptionGroup("tasks", [lost, other or lost]) from None  # noqa: F821 - the tests run on Python 3.11

    if other:
        assert "a bug" in str(failure(COUNTER, [client], connect=connect, faults=["crash"]))
    else:
        assert simulate(COUNTER, [client], connect=connect, faults=["crash"], seeds=10).faults > 0


def test_outside_a_run_nothing_can_be_written():
    with connect() as con, pytest.raises(psycopg.Error, match="only by the functions"):
        con.execute("CREATE TABLE lost (n int)")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        ("crash", {("closed", 0), ("closed", 1), ("ok", 1)}),
        ("failover", {("closed", 0), ("closed", 1), ("ok", 1)}),
        ("unknown_commit", {("closed", 0), ("closed", 1), ("ok", 1)}),
        ("conflict", {("40001", 0), ("40P01", 0), ("ok", 1)}),
        ("disk_full", {("53100", 0), ("ok", 1)}),
    ],
)
def test_a_fault_arrives_as_a_driver_sees_it(fault, expected):
    seen = set()

    def client(con):
        try:
            with con.transaction():
                con.execute("UPDATE t SET n = 1 WHERE id = 1")
        except psycopg.OperationalError as error:
            assert con.closed or con.info.transaction_status == psycopg.pq.TransactionStatus.IDLE
            return "closed" if con.closed else error.sqlstate
        return "ok"

    def note(con, results):
        seen.add((results[0].value, con.execute(READ).fetchone()[0]))

    summary = simulate(COUNTER, [client], note, connect=connect, faults=[fault], seeds=40)
    assert seen == expected
    assert summary.faults_by_kind == {fault: summary.faults}


def test_a_lost_connection_is_tolerated_and_other_errors_are_not():
    assert simulate(COUNTER, [increment], connect=connect, faults=["crash", "unknown_commit"], seeds=15).faults > 0
    assert failure(COUNTER, [increment], connect=connect, faults=["conflict"]).anomaly == "missing retry"

    def uses_a_closed_connection(con):
        increment(con)
        con.close()
        increment(con)

    assert "connection is closed" in str(failure(COUNTER, [uses_a_closed_connection], connect=connect))


@pytest.mark.slow
def test_a_pipeline_is_one_transaction_that_others_can_interrupt(on_postgres):
    def add(con, *keys):
        with con.pipeline():
            for key in keys:
                con.execute("UPDATE t SET n = n + 1 WHERE id = %s", [key])

    def are_equal(con):
        assert len(con.execute("SELECT DISTINCT n FROM t").fetchall()) == 1

    summary = simulate(COUNTER, [lambda con: add(con, 1, 2), are_equal], are_equal, connect=connect, faults=FAULTS[:3], seeds=15,
                       tolerate=["40001", "40P01"])
    assert summary.faults > 0
    found = failure(COUNTER, [lambda con: add(con, 1, 2), lambda con: add(con, 2, 1)], connect=connect)
    assert found.anomaly == "deadlock"
    on_postgres(found)


def test_others_run_between_the_statements_of_one_text(on_postgres):
    texts = [f"UPDATE t SET n = 1 WHERE id = {first}; UPDATE t SET n = 1 WHERE id = {3 - first}" for first in (1, 2)]
    found = failure(COUNTER, [lambda con, text=text: con.execute(text) for text in texts], connect=connect)
    assert found.anomaly == "deadlock" and "goes on" in str(found)
    on_postgres(found)


@pytest.mark.slow
def test_copy_and_cursors(on_postgres):
    def load(con):
        with con.transaction(), con.cursor("keys") as keys:
            (last,) = keys.execute("SELECT max(id) FROM t").fetchone()
            with con.cursor().copy("COPY t FROM STDIN") as rows:
                rows.write_row([last + 1, 0])
        with con.cursor().copy("COPY t TO STDOUT") as rows:
            assert len(list(rows)) > 2

    assert simulate(COUNTER, [load, load], connect=connect, tolerate=["23505"], seeds=6).schedules > 1
    found = failure(COUNTER, [load, load], connect=connect)
    assert found.__cause__.sqlstate == "23505"
    on_postgres(found)


def test_a_listener_is_woken():
    def listen(con):
        con.execute("LISTEN done")
        if con.execute(READ).fetchone() == (0,):
            assert [notification.payload for notification in con.notifies(stop_after=1)] == ["1"]

    def notify(con):
        con.execute("UPDATE t SET n = 1; NOTIFY done, '1'")

    assert simulate(COUNTER, [listen, notify], connect=connect, seeds=12).schedules > 2
    with connect() as kept:
        kept.execute("LISTEN done")
        simulate(COUNTER, [lambda _: list(kept.notifies(stop_after=1)), notify], connect=connect, seeds=3)


@pytest.mark.slow
def test_one_client_with_threads_races_with_itself():
    def client(lock):
        def work(_):
            time.sleep(3600)
            with connect() as con:
                increment(con, lock)

        with ThreadPoolExecutor(2) as threads:
            list(threads.map(work, range(2)))

    def is_two(con):
        return con.execute(READ).fetchone()[0] == 2

    found = failure(COUNTER, {"app": lambda: client("")}, is_two)
    assert found.anomaly == "lost update" and Replay(found.path).clients == ["app:1", "app:2"]
    assert not simulate(COUNTER, [lambda: client(" FOR UPDATE")], is_two, seeds=8).warnings


def test_asyncpg_with_a_pool_and_tasks(on_postgres):
    pools = []

    async def setup():
        if not pools:
            pools.append(await asyncpg.create_pool(url(), min_size=2, max_size=2))
        await pools[0].execute(COUNTER)

    async def add(lock):
        async with pools[0].acquire() as con, con.transaction():
            count = await con.fetchval(READ + lock)
            await asyncio.sleep(60)
            await con.execute("UPDATE t SET n = $1 WHERE id = $2", count + 1, 1)

    async def client(lock):
        await asyncio.gather(add(lock), add(lock))

    async def is_two():
        return await pools[0].fetchval(READ) == 2

    found = failure(setup, [lambda: client("")], is_two)
    assert found.anomaly == "lost update" and "[1, 1]  -> 1 row" in str(found) and "-> (0)" in str(found)
    on_postgres(found, change=lambda script: script.replace("SLEEP_SECONDS_MAX = 5", "SLEEP_SECONDS_MAX = 0"))
    assert simulate(setup, [lambda: client(" FOR UPDATE")], is_two, seeds=8).schedules > 1
    assert simulate(setup, [lambda: add("")] * 2, faults=["crash", "unknown_commit"], seeds=12).faults > 0


def test_a_timeout_of_asyncio_cancels_a_statement_in_simulated_time():
    async def client(con):
        holder = await asyncpg.connect(url())
        async with holder.transaction():
            await holder.execute("UPDATE t SET n = 1")
            start = time.time()
            with pytest.raises(asyncio.TimeoutError):
                await con.execute("UPDATE t SET n = 2", timeout=3600)
            assert 3600 <= time.time() - start < 3601
        await holder.close()
        assert await con.fetchval(READ) == 1

    simulate(COUNTER, [client], connect=lambda: asyncpg.connect(url()), seeds=2)


@pytest.mark.slow
@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
def test_asynchronous_sqlalchemy(driver):
    sessions = async_sessionmaker(create_async_engine(url().replace("postgresql:", f"postgresql+{driver}:")))

    async def add(session, lock):
        count = await session.scalar(sqlalchemy.text(READ + lock))
        await session.execute(sqlalchemy.text("UPDATE t SET n = :n WHERE id = 1"), {"n": count + 1})
        await session.commit()

    async def counted(session, results):
        assert await session.scalar(sqlalchemy.text(READ)) == len(results)

    assert failure(COUNTER, [lambda session: add(session, "")] * 2, counted, connect=sessions).anomaly == "lost update"
    assert simulate(COUNTER, [lambda session: add(session, " FOR UPDATE")] * 3, counted, connect=sessions, seeds=8).schedules > 3
    assert simulate(COUNTER, [lambda session: add(session, "")] * 2, connect=sessions, faults=["crash"], seeds=12).faults > 0


@pytest.mark.slow
def test_async_functions_on_embedded_connections_interleave():
    async def client(con):
        count = con.execute(READ).fetchone()[0]
        await asyncio.sleep(5)
        con.execute("UPDATE t SET n = ? WHERE id = 1", [count + 1])
        con.commit()

    assert failure(COUNTER, [client, client], all_counted).anomaly == "lost update"
    assert failure(COUNTER, [lambda con: asyncio.run(client(con))] * 2, all_counted).anomaly == "lost update"


def test_a_lease_expires_by_one_clock():
    outside = []
    is_asked = threading.Event()
    bystander = threading.Thread(target=lambda: is_asked.wait() and outside.append(datetime.datetime.now()))

    def client(con):
        until = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(hours=1)
        has_expired = "SELECT %s < now()"
        assert until.date() == datetime.date(2026, 1, 1) and con.execute(has_expired, [until]).fetchone() == (False,)
        time.sleep(3601)
        assert con.execute(has_expired, [until]).fetchone() == (True,)
        is_asked.set()
        bystander.join()

    start = datetime.datetime.now()
    bystander.start()
    simulate("", [client], connect=connect, seeds=1)
    assert start <= outside[0] <= datetime.datetime.now()


def test_without_the_clock_library_a_creation_time_is_only_warned_of(monkeypatch):
    monkeypatch.setitem(sys.modules, "time_machine", None)
    summary = simulate("", [lambda con: con.execute("SELECT ?", [str(datetime.datetime.now())])], seeds=1)
    assert "time-machine" in summary.warnings[0]


@pytest.mark.slow
@pytest.mark.parametrize("faults", [["crash"], ["failover"]])
def test_a_migration_runs_once(faults, on_postgres):
    calls = itertools.count()

    def migrate(con):
        next(calls)
        con.execute(f"{COUNTER}; CREATE TABLE keys (key uuid PRIMARY KEY DEFAULT gen_random_uuid()); INSERT INTO keys DEFAULT VALUES")

    def setup(con):
        assert con.execute("INSERT INTO keys DEFAULT VALUES; SELECT count(*) FROM keys") and con.execute(READ).fetchone() == (0,)

    assert simulate(setup, [increment], migrate=migrate, connect=connect, faults=faults, seeds=10).faults > 0
    found = failure(setup, [increment] * 2, all_counted, migrate=migrate, connect=connect, faults=faults, max_faults=0)
    assert next(calls) == 1
    assert Replay(found.path).query("SELECT count(*) FROM keys", step=0) == [("2",)]
    on_postgres(found)
    assert "the migration failed" in str(failure("", [increment], migrate="TABLE missing", faults=faults))


def test_an_export_says_where_postgresql_differs(on_postgres):
    def claim(con):
        con.execute("UPDATE t SET n = (SELECT n FROM t WHERE id = ?) + 1 WHERE id = ? AND '?' <> ''", [1, 1])

    found = failure(COUNTER, [claim] * 2, all_counted, connect=lambda: orrerydb.testing.connect(autocommit=True))
    assert found.anomaly == "stale snapshot" and "Reproduced" in on_postgres(found)
    assert "step 5: PostgreSQL gave [['2']], and the simulation [['1']]" in on_postgres(
        found, status=1, change=lambda script: script.replace("(1, 0), (2, 0)", "(1, 1), (2, 0)")
    )


@pytest.mark.slow
def test_an_export_asks_before_it_leaves_its_database_and_skips_what_was_refused(on_postgres):
    def setup(con):
        con.execute(f"{COUNTER}; CREATE ROLE ann LOGIN; GRANT ALL ON t TO ann")
        con.execute("ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON t USING (id = 1)")
        for refused in ["DROP DATABASE template1", "COPY t TO PROGRAM 'true'"]:
            with pytest.raises(psycopg.Error):
                con.execute(refused)

    def as_ann():
        with psycopg.connect(url(), user="ann", autocommit=True) as con:
            assert len(con.execute("TABLE t").fetchall()) == 1
            increment(con)

    found = failure(setup, [as_ann] * 2, all_counted, connect=connect)
    script = Replay(found.path).export()
    assert "template1" not in script and "TO PROGRAM" not in script
    assert "'CREATE ROLE ann LOGIN'" in on_postgres(found, status=2)
    # The second time shows that the role was dropped.
    for _ in range(2):
        on_postgres(found, "--disposable-server")


def test_an_export_of_enums_and_of_rows_in_parts(on_postgres):
    async def client(con):
        async with con.transaction():
            await con.execute("INSERT INTO moods VALUES ($1)", ["sad", "ok"])
            rows = [row async for row in con.cursor("UPDATE t SET n = n + 1 RETURNING n", prefetch=1)]
        assert await con.fetchval(READ) == len(rows)

    setup = f"{COUNTER}; CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TABLE moods (all_of mood[])"
    found = failure(setup, [client], connect=lambda: asyncpg.connect(url()))
    assert "{sad,ok}" in str(found)
    on_postgres(found)


@pytest.mark.slow
def test_restarting_a_statement_hides_a_race_of_postgresql():
    def claim(con):
        con.execute("UPDATE t SET n = (SELECT n FROM t WHERE id = 1) + 1 WHERE id = 1")

    assert failure(COUNTER, [claim] * 2, all_counted, connect=connect).anomaly == "stale snapshot"
    assert simulate(COUNTER, [claim] * 2, all_counted, connect=connect, on_changed_row="restart", seeds=20).schedules > 2


@pytest.mark.slow
def test_clients_that_never_meet_are_warned_of():
    def own_row(con):
        (key,) = con.execute("INSERT INTO u DEFAULT VALUES RETURNING id").fetchone()
        con.execute("UPDATE u SET n = 1 WHERE id = %s", [key])
        con.execute("SELECT * FROM u WHERE id = %s", [key])

    def read_all(con):
        con.execute("SELECT count(*) FROM u")

    setup = "CREATE TABLE u (id serial PRIMARY KEY, n int)"
    apart = simulate(setup, [own_row, own_row], connect=connect, seeds=10)
    assert "never touched the same data" in apart.warnings[0] and 1 < apart.schedules <= 10
    assert not simulate(setup, [own_row, read_all], connect=connect, seeds=10).warnings
    assert simulate(setup, [read_all], connect=connect, seeds=5).schedules == 1


def test_a_time_budget_ends_a_test_that_has_no_count():
    assert simulate(COUNTER, [increment], connect=connect, seconds=1e-9).seeds == 1
    assert simulate(COUNTER, [increment], connect=connect, seconds=1e9, seeds=3).seeds == 3


def test_pytest_reports_the_coverage_in_junit():
    Path("test_it.py").write_text(
        "from orrerydb.testing import simulate\n"
        "def test_apart(): simulate('', [lambda con: con.execute('SELECT 1')] * 2, faults=['crash'])\n"
    )
    command = [sys.executable, "-B", "-m", "pytest", "--orrery-seconds=1e-9", "--junitxml=out.xml", "-o", "junit_family=xunit1"]
    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert "1 distinct schedules" in output and "warning: the clients never" in output and "in test_it.py::test_apart" in output
    properties = {found.get("name"): found.get("value") for found in ElementTree.parse("out.xml").iter("property")}
    assert (properties["orrery.seeds"], properties["orrery.faults.crash"]) == ("1", "0")


def test_other_names():
    def waits_for_itself(con):
        with con.transaction():
            con.execute("UPDATE t SET n = 1")
            increment(connect())

    def catches_all():
        while True:
            try:
                connect().execute("SELECT 1 / 0")
            except psycopg.Error:
                continue

    def closes(con):
        con.execute("DELETE FROM t")
        con.close()

    def manual():
        return psycopg.connect(url())

    assert failure(COUNTER, [waits_for_itself], connect=connect).anomaly == "endless wait"
    assert failure(COUNTER, [lambda con: con.execute("DELETE FROM t")], connect=manual).anomaly == "uncommitted writes"
    simulate(COUNTER, [closes], connect=manual, seeds=1)
    assert failure(COUNTER, [catches_all], max_statements=5, timeout=None).anomaly == "no progress"


def test_a_silent_client_gets_a_timeout_with_its_place():
    async def waits_for_nobody(con):
        await con.execute(READ)
        await asyncio.Event().wait()

    with pytest.raises(TimeoutError, match=r"(?s)waits_for_nobody has sent no statement.*Event\(\).wait.*SELECT n FROM t"):
        simulate(COUNTER, [waits_for_nobody], connect=lambda: asyncpg.connect(url()), timeout=1)


@pytest.mark.parametrize("garbage", [b"GET / HTTP/1.1\r\n\r\n", b"\0\0\0\x08\0\x02\0\0", b"\0\0\0\x12\0\x03\0\0user\0ann\0\0?\0\0\0\x04"])
def test_what_is_not_the_protocol_ends_only_its_connection(garbage):
    def client(con):
        with socket.create_connection(("127.0.0.1", urlsplit(url()).port)) as raw:
            raw.sendall(garbage)
            assert b"FATAL" in raw.makefile("rb").read()
        increment(con)

    simulate(COUNTER, [client], all_counted, connect=connect, seeds=1)
