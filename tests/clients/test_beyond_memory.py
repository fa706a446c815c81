"""What a server reads and writes for tables that do not fit its pool."""

import re
from pathlib import Path

import pytest
from nodes import until
from sites import code, site_in, value

ROW_COUNT = 60_000
ROWS = f"SELECT i, nullif(i * 7 % 100, 0), md5(i::text) || md5((-i)::text) FROM generate_series(1, {ROW_COUNT}) i"
SUM = sum(number * 7 % 100 for number in range(1, ROW_COUNT + 1))


@pytest.fixture
def database():
    """These tests do not use the shared server."""


@pytest.fixture
def site(tmp_path):
    with site_in(tmp_path, "options = 'memory=64MB pool=1MB'") as site:
        site.sql("CREATE TABLE t (id int PRIMARY KEY, n int, body text)", f"INSERT INTO t {ROWS}", "ANALYZE", "CHECKPOINT")
        yield site


def read_bytes(site):
    return int(re.search(r"rchar: (\d+)", Path(f"/proc/{site.process.pid}/io").read_text())[1])


def column_bytes(connection):
    return value(connection, "SELECT column_bytes FROM orrery.layouts WHERE relation = 't'")


def test_a_scan_reads_only_its_columns(site):
    with site.local("postgres") as connection:
        before = read_bytes(site)
        assert value(connection, "SELECT sum(n) FROM t") == SUM
        assert read_bytes(site) - before < column_bytes(connection) / 10
        connection.execute("ALTER TABLE t ADD later int DEFAULT 1; UPDATE t SET n = 5 WHERE id = 100; DELETE FROM t WHERE id = 1")
        assert value(connection, "SELECT sum(n * later) FROM t") == SUM + 5 - 7


def test_reads_by_key_make_row_leaves_without_a_write(site):
    with site.local("postgres") as connection:
        assert column_bytes(connection) > 0
        for number in range(300):
            key = 1 + number * 7919 % ROW_COUNT
            assert value(connection, f"SELECT coalesce(n, 0) FROM t WHERE id = {key}") == key * 7 % 100
        until(lambda: column_bytes(connection) == 0)
        assert value(connection, "SELECT sum(n) FROM t") == SUM


def test_an_index_is_sorted_on_the_disk(site):
    with site.local("postgres") as connection:
        connection.execute("SET work_mem = '256kB'")
        assert code(connection, "CREATE UNIQUE INDEX ON t (n)") == "23505"
        connection.execute("CREATE UNIQUE INDEX ON t (n) WHERE id < 100 OR n IS NULL; CREATE UNIQUE INDEX ON t (upper(body) DESC)")
        assert value(connection, "SELECT id FROM t WHERE upper(body) = upper(md5('77') || md5('-77'))") == 77
        assert code(connection, "INSERT INTO t VALUES (0, 7)") == "23505"
        assert code(connection, "INSERT INTO t SELECT 0, NULL, body FROM t WHERE id = 59999") == "23505"
