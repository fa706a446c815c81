"""Who blocks whom, as monitoring tools ask it."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from nodes import until
from sites import value


@pytest.mark.parametrize("sql", ["UPDATE t SET n = 2", "LOCK t", "SELECT pg_advisory_xact_lock(1)"])
def test_pg_blocking_pids_names_the_holder(connection, sql):
    connection.execute("CREATE TABLE t AS SELECT 1 AS n")
    with psycopg.connect() as waiter, ThreadPoolExecutor() as pool, psycopg.connect() as holder:
        waiting, holding = waiter.info.backend_pid, holder.info.backend_pid
        holder.execute(sql)
        pool.submit(waiter.execute, sql)
        until(lambda: value(connection, "SELECT count(*) FROM pg_locks WHERE NOT granted"))
        assert value(connection, f"SELECT pg_blocking_pids({waiting})") == [holding]
        assert value(connection, f"SELECT pg_blocking_pids({holding})") == []
