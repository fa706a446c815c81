"""Mixed traffic on a table of twelve times the server's memory, with kills. Nothing is lost, and no cost grows with time.

SOAK_MINUTES and SOAK_MEGABYTES make it shorter and smaller. Latency is printed. What is judged in its place is the bytes that the server
reads and writes for an operation, since those do not depend on what else the machine does.
"""

import os
import re
import statistics
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from random import Random
from threading import Event

import psycopg
import pytest
from sites import site_in, value

MEMORY_MB = 256
PERIOD_COUNT = 6
PERIOD_SECONDS = 60 * float(os.environ.get("SOAK_MINUTES", "30")) / PERIOD_COUNT
ROW_COUNT = 1000 * int(os.environ.get("SOAK_MEGABYTES", "3000"))
CLIENT_COUNT = 3
SCHEMA = """
CREATE TABLE account (id int PRIMARY KEY, balance int, profile jsonb);
CREATE TABLE progress (client int PRIMARY KEY, done int);
CREATE TABLE page (id int PRIMARY KEY, views int, body text);
CREATE TABLE job (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), due timestamptz DEFAULT clock_timestamp());
CREATE INDEX ON job (due);
INSERT INTO progress SELECT generate_series(0, 9), 0;
INSERT INTO page SELECT i, 0, repeat(md5(i::text), 600) FROM generate_series(0, 999) i;
INSERT INTO job SELECT FROM generate_series(1, 2000)"""
ACCOUNTS = """
INSERT INTO account SELECT i, 0, jsonb_build_object('id', i, 'note', repeat(md5(i::text), 30)) FROM generate_series(%s::int, %s::int) i"""


@dataclass
class Period:
    peak_mb: float
    disk_mb: float
    io_kb_each: float
    p99_ms: float


@pytest.fixture
def database():
    """This test does not use the shared server."""


def operate(connection, client, draw):
    payer, payee = sorted(draw.sample(range(ROW_COUNT), 2))
    with connection.transaction():
        connection.execute("UPDATE account SET balance = balance - 1 WHERE id = %s", [payer])
        connection.execute("UPDATE account SET balance = balance + 1 WHERE id = %s", [payee])
        connection.execute("UPDATE page SET views = views + 1 WHERE id = %s", [payer % 1000])
        connection.execute("INSERT INTO job DEFAULT VALUES")
        connection.execute("DELETE FROM job WHERE id = (SELECT id FROM job ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED)")
        connection.execute("UPDATE progress SET done = done + 1 WHERE client = %s", [client])
        first = draw.randrange(ROW_COUNT - 100)
        count = "SELECT count(*) FROM account WHERE id >= %s AND id < %s AND (profile ->> 'id')::int = id"
        assert connection.execute(count, [first, first + 100]).fetchone() == (100,)


def latencies_until_killed(site, client, seed, is_killed):
    draw = Random(seed)
    latencies = []
    try:
        with site.local("postgres") as connection:
            while True:
                begun = time.monotonic()
                operate(connection, client, draw)
                latencies.append(time.monotonic() - begun)
                time.sleep(0.01)
    except psycopg.OperationalError:
        if not is_killed.is_set():
            raise
    return latencies


def proc_total(site, file, fields):
    return sum(map(int, re.findall(rf"(?:{fields}):\s+(\d+)", Path(f"/proc/{site.process.pid}/{file}").read_text())))


def disk_bytes(site):
    return sum(file.stat().st_size for file in (site.home / "data").rglob("*"))


def run_period(site, number, acknowledged):
    is_killed = Event()
    peak_kib = 0
    io_before = proc_total(site, "io", "rchar|wchar")
    # A snapshot stays open meanwhile, as that of a dump would.
    reader = site.local("postgres")
    reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM progress")
    with ThreadPoolExecutor(CLIENT_COUNT) as pool:
        clients = [pool.submit(latencies_until_killed, site, client, f"{number} {client}", is_killed) for client in range(CLIENT_COUNT)]
        try:
            end = time.monotonic() + PERIOD_SECONDS
            while time.monotonic() < end:
                peak_kib = max(peak_kib, proc_total(site, "status", "RssAnon"))
                time.sleep(0.1)
            io_bytes = proc_total(site, "io", "rchar|wchar") - io_before
            assert value(reader, "SELECT sum(views) FROM page") == acknowledged.total()
        finally:
            reader.close()
            is_killed.set()
            site.process.kill()
            site.process.wait()
    acknowledged.update({client: len(future.result()) for client, future in enumerate(clients)})
    latencies = [latency for future in clients for latency in future.result()]
    return Period(
        peak_kib / 1024, disk_bytes(site) / 1e6, io_bytes / len(latencies) / 1e3, 1e3 * statistics.quantiles(latencies, n=100)[-1]
    )


def verify(connection, acknowledged):
    for client, done in connection.execute("SELECT * FROM progress").fetchall():
        # The kill may have come between a commit and its answer.
        assert done - acknowledged[client] in (0, 1)
        acknowledged[client] = done
    assert connection.execute("SELECT count(*), sum(balance) FROM account").fetchone() == (ROW_COUNT, 0)
    assert value(connection, "SELECT sum(views) FROM page WHERE body = repeat(md5(id::text), 600)") == acknowledged.total()
    assert value(connection, "SELECT count(*) FROM job") == 2000


def test_costs_stay_level(tmp_path):
    acknowledged = Counter()
    periods = []
    with site_in(tmp_path, f"options = 'memory={MEMORY_MB}MB history=60'") as site:
        with site.local("postgres") as connection:
            connection.execute(SCHEMA)
            for first in range(0, ROW_COUNT, 100_000):
                connection.execute(ACCOUNTS, [first, min(first + 100_000, ROW_COUNT) - 1])
            connection.execute("ANALYZE")
        for number in range(PERIOD_COUNT):
            periods.append(run_period(site, number, acknowledged))
            print(periods[-1], flush=True)
            site.start()
            with site.local("postgres") as connection:
                verify(connection, acknowledged)
    assert max(period.peak_mb for period in periods) <= MEMORY_MB
    early = periods[1:3]
    assert periods[-1].disk_mb <= 1.2 * max(period.disk_mb for period in early)
    assert periods[-1].io_kb_each <= 1.5 * max(period.io_kb_each for period in early)
