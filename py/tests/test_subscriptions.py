"""Change streams and live queries."""

import asyncio
import signal
import threading
from collections.abc import Iterator
from decimal import Decimal

import orrerydb
import pytest


@pytest.fixture
def con() -> Iterator[orrerydb.Connection]:
    con = orrerydb.connect(autocommit=True)
    con.executescript("create table t (id int primary key, price numeric(6,2)); insert into t values (1, 1.5)")
    yield con
    con.close()


def test_a_stream_follows_its_snapshot_and_resumes(con: orrerydb.Connection) -> None:
    with con.subscribe("t", snapshot=True) as stream:
        con.execute("insert into t values (2), (3)")
        changes = [next(stream) for _ in range(4)]
    assert [it.operation for it in changes] == ["reset", "read", "ready", "insert"]
    assert changes[1].new == {"id": 1, "price": Decimal("1.50")}
    assert changes[3].commit_time and changes[3].commit_time.tzinfo
    assert list(stream) == []
    with con.subscribe("t", from_=stream.position) as resumed:
        assert next(resumed).new == {"id": 3, "price": None}
        assert resumed.next(timeout=0.01) is None


def test_the_first_subscription_does_not_wait_for_its_own_connection(con: orrerydb.Connection) -> None:
    con.executescript("begin; insert into t select generate_series(2, 20000)")
    with pytest.raises(orrerydb.Error) as refusal:
        con.subscribe("t")
    assert refusal.value.sqlstate == "25001"
    con.commit()
    unread = con.execute("select * from t")
    con.subscribe("t").close()
    assert len(unread.fetchall()) == 20000


def test_a_live_query_has_parameters_and_the_connections_functions(con: orrerydb.Connection) -> None:
    con.create_function("twice(int) returns int", lambda it: 2 * it)
    with con.live_query("select twice(id) as n from t where id < :most order by id", {"most": 5}) as live:
        assert next(live) == ([(2,)], ["n"], True, [], [(0, (2,))])
        con.execute("insert into t values (0), (2), (9)")
        assert next(live).rows == [(0,), (2,), (4,)]
        con.execute("delete from t where id = 1")
        assert next(live) == ([(0,), (4,)], ["n"], False, [(1, (2,))], [])
    with pytest.raises(orrerydb.ProgrammingError):
        con.live_query("select nothing from t")


def test_ctrl_c_and_close_end_a_wait(con: orrerydb.Connection) -> None:
    stream = con.subscribe("t")
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    with pytest.raises(KeyboardInterrupt):
        threading.Timer(0.05, signal.raise_signal, [signal.SIGINT]).start()
        next(stream)
    signal.signal(signal.SIGINT, before)
    con.execute("delete from t")
    assert next(stream).operation == "delete"
    threading.Timer(0.05, stream.close).start()
    assert list(stream) == []


def test_a_cancelled_task_loses_nothing(con: orrerydb.Connection) -> None:
    async def follow() -> list[str]:
        async with con.subscribe("t") as stream:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(stream), 0.01)
            con.executescript("update t set price = 2; truncate t")
            operations: list[str] = []
            async for change in stream:
                operations.append(change.operation)
                if change.operation == "truncate":
                    stream.close()
        return operations

    assert asyncio.run(follow()) == ["update", "truncate"]
