"""What a server reads and writes for tables that do not fit its pool."""

import re
import time
from pathlib import Path
from random import Random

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


def written_bytes(site):
    return int(re.search(r"wchar: (\d+)", Path(f"/proc/{site.process.pid}/io").read_text())[1])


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


@pytest.mark.slow
def test_an_index_is_sorted_on_the_disk(site):
    with site.local("postgres") as connection:
        connection.execute("SET work_mem = '256kB'")
        assert code(connection, "CREATE UNIQUE INDEX ON t (n)") == "23505"
        connection.execute("CREATE UNIQUE INDEX ON t (n) WHERE id < 100 OR n IS NULL; CREATE UNIQUE INDEX ON t (upper(body) DESC)")
        assert value(connection, "SELECT id FROM t WHERE upper(body) = upper(md5('77') || md5('-77'))") == 77
        assert code(connection, "INSERT INTO t VALUES (0, 7)") == "23505"
        assert code(connection, "INSERT INTO t SELECT 0, NULL, body FROM t WHERE id = 59999") == "23505"


@pytest.mark.slow
def test_zone_maps_spare_reading_columns(site):
    with site.local("postgres") as connection:
        connection.execute("CREATE TABLE u AS SELECT * FROM t ORDER BY id")
        connection.execute("CHECKPOINT")
        before = read_bytes(site)
        assert value(connection, "SELECT sum(length(body)) FROM u WHERE id BETWEEN 30001 AND 30010") == 640
        assert read_bytes(site) - before < column_bytes(connection) / 3


def test_long_values_are_read_and_written_only_when_used(site):
    body = "(SELECT string_agg(body, '' ORDER BY id) FROM t WHERE id <= 1000)"
    body_bytes = 200 * 64_000
    site.sql(f"CREATE TABLE d AS SELECT id, 0 AS views, {body} AS body, repeat('a', 3000) AS summary FROM t WHERE id <= 200")
    site.sql("ANALYZE", "CHECKPOINT")
    with site.local("postgres") as connection:
        before = read_bytes(site)
        connection.execute("CREATE INDEX ON d (id); UPDATE d SET views = 1 WHERE id % 25 = 0; DELETE FROM d WHERE id > 195")
        assert value(connection, "SELECT sum(length(summary)) FROM d") == 195 * 3000
        assert value(connection, "SELECT sum(length(body)) FROM d WHERE views = 1") == 7 * 64_000
        assert read_bytes(site) - before < body_bytes / 10
        # An application that saves whole objects sends the same value again.
        before = written_bytes(site)
        for key in range(1, 196):
            connection.execute("UPDATE d SET views = 2, body = body || '' WHERE id = %s", [key])
        connection.execute("CHECKPOINT")
        assert written_bytes(site) - before < body_bytes / 2
        assert value(connection, f"SELECT count(*) FROM d WHERE views = 2 AND body = {body}") == 195


def test_long_values_of_discarded_rows_are_not_read(site):
    with site.local("postgres") as connection:
        connection.execute("CREATE TABLE d (id int PRIMARY KEY, body bytea)")
        load_noise(connection, "d", 400, 20_000)
        site.sql("ANALYZE d", "CHECKPOINT")
        expected = connection.execute("SELECT * FROM d WHERE id IN (300, 301) ORDER BY id").fetchall()
        before = read_bytes(site)
        for clauses in "ORDER BY abs(id - 300.4) LIMIT 2", "WHERE id > 0 ORDER BY id OFFSET 299 LIMIT 2":
            assert connection.execute(f"SELECT * FROM d {clauses}").fetchall() == expected
        connection.execute("ALTER TABLE d ADD CHECK (id < 1000)")
        assert value(connection, "SELECT count(body) FROM d") == 400
        assert value(connection, "SELECT sum((body IS NULL)::int) FROM d") == 0
        assert value(connection, "SELECT id FROM d WHERE body IS NULL OR id = 399 ORDER BY -id LIMIT 1") == 399
        assert read_bytes(site) - before < 400 * 20_000 / 10


def load_noise(connection, table, row_count, width):
    draw = Random(0)
    with connection.cursor().copy(f"COPY {table} FROM STDIN (FORMAT binary)") as copy:
        copy.set_types(["int4", "bytea"])
        for key in range(row_count):
            copy.write_row((key, draw.randbytes(width)))
    connection.execute("CHECKPOINT")


def test_the_versions_of_a_long_value_are_read_once(tmp_path):
    bodies = [Random(version // 2).randbytes(15_000) for version in range(200)]
    with site_in(tmp_path) as site, site.local("postgres") as connection:
        connection.execute("CREATE TABLE d (version int, body bytea); INSERT INTO d VALUES (-1, '')")
        for version in enumerate(bodies):
            connection.execute("UPDATE d SET version = %s, body = %s", version)
        connection.execute("CHECKPOINT")
        before = read_bytes(site)
        assert [body for (body,) in connection.execute("SELECT body FROM d FOR SYSTEM_TIME ALL ORDER BY version")] == [b"", *bodies]
        assert read_bytes(site) - before < 2 * sum(map(len, bodies))


@pytest.mark.slow
def test_long_values_without_a_history_displace_no_other(tmp_path):
    with site_in(tmp_path, "options = 'history_bytes=8MB'") as site, site.local("postgres") as connection:
        connection.execute("CREATE TABLE kept AS SELECT 1 AS n; CREATE TABLE logs (id int PRIMARY KEY, body bytea) WITH (history = 0)")
        load_noise(connection, "logs", 10_100, 2200)
        moment = value(connection, "SELECT now()::text")
        site.sql("UPDATE kept SET n = 2", "CHECKPOINT", "SELECT pg_sleep(2)", "DELETE FROM logs WHERE id < 10050", "CHECKPOINT")
        assert value(connection, f"SELECT n FROM kept AS OF SYSTEM TIME '{moment}'") == 1
        assert value(connection, "SELECT sum(length(body)) FROM logs FOR SYSTEM_TIME ALL") == 50 * 2200


@pytest.mark.slow
def test_a_history_ends_with_that_of_its_long_values(tmp_path):
    with site_in(tmp_path, "options = 'memory=128MB memtable=32MB'") as site, site.local("postgres") as connection:
        site.sql("CREATE TABLE d (id int PRIMARY KEY, body bytea) WITH (history = '3s')", "CREATE TABLE other (LIKE d)")
        load_noise(connection, "d", 1100, 4000)
        load_noise(connection, "other", 1000, 1000)
        # The deleted parts need two runs of history, and the next checkpoint takes the smaller one into its own.
        site.sql("DELETE FROM d WHERE id >= 50", "CHECKPOINT", "UPDATE other SET body = body || 'x'", "CHECKPOINT")
        time.sleep(4)
        site.sql("CREATE TABLE later (n int)", "CHECKPOINT")
        until(lambda: value(connection, "SELECT count(body) FROM d FOR SYSTEM_TIME ALL") == 50)
        assert connection.execute("ERASE FROM d WHERE id = 1").statusmessage.endswith(" 1")
