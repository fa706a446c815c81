"""The wheel's command, its listener and its fixtures."""

import asyncio
import contextlib
import json
import re
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

import asyncpg
import orrerydb
import psycopg
import pytest
from orrerydb._listeners import FileListener
from orrerydb.django import liveness
from workers import Worker

COMMAND = Path(sys.executable).with_name("orrery")


@pytest.fixture(scope="session")
def orrery_migrate():
    def migrate(url):
        with psycopg.connect(url) as connection:
            connection.execute("create table t (id serial primary key); insert into t default values")

    return migrate


@pytest.mark.parametrize("attempt", [1, 2])
def test_each_test_has_its_own_copy(orrery_url, orrery_connection, attempt):
    with psycopg.connect(orrery_url) as connection:
        connection.execute("insert into t default values")
    assert orrery_connection.execute("select id from t order by id").fetchall() == [(1,), (2,)]


@pytest.mark.parametrize("name", [None, "", "plain.db", "a name, with ü and " + "x" * 100])
def test_drivers_reach_the_url(name, tmp_path):
    async def notify(url):
        connection = await asyncpg.connect(url)
        await connection.execute("select pg_notify('news', $1)", "hello")
        await connection.close()

    with orrerydb.serve(None if name is None else tmp_path / name) as url, psycopg.connect(url, autocommit=True) as listener:
        listener.execute("listen news")
        asyncio.run(notify(url))
        assert [message.payload for message in listener.notifies(stop_after=1)] == ["hello"]
    with pytest.raises(psycopg.OperationalError):
        psycopg.connect(url)


def test_a_port_and_an_encrypted_file_need_the_password(tmp_path):
    for server in [orrerydb.serve(), orrerydb.serve(tmp_path / "secret.db", key=bytes(range(32)))]:
        with server:
            psycopg.connect(server).close()
            with pytest.raises(psycopg.OperationalError):
                psycopg.connect(server, password="wrong")
            with pytest.raises(psycopg.OperationalError):
                psycopg.connect(server, user="orrery", password="wrong")


def test_the_command_opens_a_file_that_is_in_use(tmp_path):
    with contextlib.closing(orrerydb.connect(tmp_path / "a.db", autocommit=True)) as connection:
        subprocess.run([COMMAND, tmp_path / "a.db", "-c", "create table t as select 7"], check=True)
        assert connection.execute("table t").fetchall() == [(7,)]
        assert subprocess.run([COMMAND, tmp_path / "a.db", "-c", "table absent"], check=False).returncode == 1


def test_the_url_keeps_durability_and_the_rules_of_roles(tmp_path, request):
    owner = Worker(tmp_path / "a.db", durability="none")
    request.addfinalizer(owner.kill)
    owner.script("create role team; create role reader login; alter role reader set search_path = 'shop'")
    with orrerydb.serve(tmp_path / "a.db") as url, psycopg.connect(url, user="reader") as reader:
        assert [reader.execute(f"show {name}").fetchone() for name in ["search_path", "durability"]] == [("shop",), ("full",)]
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            reader.execute("set session authorization orrery")
        with pytest.raises(psycopg.OperationalError, match="not permitted"):
            psycopg.connect(url, user="team")
        with pytest.raises(orrerydb.NotSupportedError):
            orrerydb.serve(tmp_path / "a.db", read_only=True)


def test_djangos_connection_names_a_stopped_owner(tmp_path, request):
    owner = Worker(tmp_path / "a.db")
    request.addfinalizer(owner.kill)
    with contextlib.ExitStack() as resources:
        listener = FileListener(tmp_path / "a.db", {}, resources)
        connection = liveness.watch(psycopg.connect(listener.url), listener)
        owner.process.send_signal(signal.SIGSTOP)
        with pytest.raises(psycopg.OperationalError, match=f"process {owner.process.pid}"):
            connection.execute("select pg_sleep(60)")


def test_the_console_of_a_file_needs_its_ticket(orrery_path, orrery_connection):
    def post(route, body, token=""):
        headers = {"Content-Type": "application/json", "Authorization": f"Bearer {token}"}
        with urllib.request.urlopen(urllib.request.Request(f"{address}api/v1/{route}", json.dumps(body).encode(), headers)) as response:
            return json.load(response)

    with subprocess.Popen([COMMAND, "console", orrery_path], stdout=subprocess.PIPE, text=True) as console:
        try:
            address, ticket = re.search(r"(http://\S+)#ticket=(\S+)", console.stdout.readline()).groups()
            for route, body in [("query", {"sql": "delete from t"}), ("login", {"ticket": "wrong"})]:
                with pytest.raises(urllib.error.HTTPError, match="401"):
                    post(route, body)
            post("query", {"sql": "insert into t values (7)"}, post("login", {"ticket": ticket})["access_token"])
        finally:
            console.terminate()
    assert orrery_connection.execute("select sum(id) from t").fetchone() == (8,)
