"""A server's directory and a cluster as `kill -9` left them at commit 432e227c, served by that commit's flags, keys and routes.

Its backup and archive are opened in cli/tests/program/released.rs.
"""

import hashlib
import json
import os
import subprocess
import tarfile
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
from nodes import HOST, NODES, cluster_in, free_ports

ARCHIVE = Path(__file__).parents[2] / "cli/tests/data/released-432e227.tar.gz"
CONFIG = """
listen = ["{host}:{port}"]
socket = "."
http = "{host}:{http_port}"
rules = ["local all all scram-sha-256", "host all all 127.0.0.0/8 scram-sha-256"]
max_connections = 50
max_active = 20
drain_seconds = 1
log_format = "json"
[settings]
statement_timeout = "30s"
[[tokens]]
sha256 = "{token_hash}"
user = "ann"
database = "shop"
"""


@pytest.fixture
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("old")
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(folder, filter="data")
    return folder / "served"


class OldServer:
    def __init__(self, home: Path) -> None:
        self.home = home
        self.port, self.http_port = free_ports(2)
        self.owner = ""

    def value(self, sql: str, user: str = "", password: str = "", database: str = "shop") -> Any:
        host = HOST if user else str(self.home)
        with psycopg.connect(host=host, port=self.port, user=user or self.owner, password=password, dbname=database) as connection:
            return connection.execute(sql).fetchall()[0][0]

    def http(self, route: str, body: Any = None) -> str:
        data = json.dumps(body).encode() if body else None
        request = urllib.request.Request(f"http://{HOST}:{self.http_port}/api/v1/{route}", data, {"Authorization": "Bearer token"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return str(response.read().decode())


@pytest.fixture
def old(home: Path) -> Iterator[OldServer]:
    old = OldServer(home)
    token_hash = hashlib.sha256(b"token").hexdigest()
    (home / "server.toml").write_text(CONFIG.format(host=HOST, port=old.port, http_port=old.http_port, token_hash=token_hash))
    command = [os.environ["ORRERY"], "serve", "--data", "directory", "--config", "server.toml"]
    with subprocess.Popen(command, cwd=home, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            old.owner = next(line for line in process.stdout if line.startswith("Ready.")).split()[-1]
            yield old
        finally:
            process.terminate()
    assert process.returncode == 0
    subprocess.run([os.environ["ORRERY"], "check", "directory/shop.db"], cwd=home, check=True)


def test_roles_passwords_and_policies_hold(old: OldServer) -> None:
    assert old.value("select string_agg(body, ',') from notes", "ann", "rubber") == "hers"
    assert old.value("select all_notes()", "ann", "rubber") == 2
    assert old.value("select 1", "shop", "pencil", "postgres") == 1
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        old.value("select secret from notes", "ann", "rubber")
    with pytest.raises(psycopg.OperationalError, match="password"):
        old.value("select 1", "ann", "pencil")


def test_the_log_and_what_tuning_learned_are_there(old: OldServer) -> None:
    assert old.value("select count(*) from events where rare and kind >= 0") == 21
    assert old.value("select count(*) > 0 from orrery.decisions where kind = 'create index'")
    assert old.value("select max(calls) >= 80 from orrery.statements")


def test_routes_answer(old: OldServer) -> None:
    assert json.loads(old.http("query", {"sql": "select $1 + 1 as n", "params": [41]}))["rows"] == [{"n": 42}]
    answer = json.loads(old.http("transaction", {"statements": [{"sql": "select body from notes"}], "rows": "arrays"}))
    assert answer["results"][0]["rows"] == [["hers"]]
    assert "version" in json.loads(old.http("status"))
    assert "\norrery_commits_total" in old.http("metrics")


def test_a_killed_cluster_goes_on(home: Path) -> None:
    with cluster_in(home) as cluster:
        for node in NODES:
            (home / f"node{node}").rename(home / f"data{node}")
            cluster.start(node, key="cluster.key")
        cluster.leader()
        cluster.value("insert into t (v) values ('now')")
        assert [cluster.value("select count(distinct id) from t", node) for node in NODES] == [551] * 3


def test_a_killed_cluster_with_shards_and_its_archive(tmp_path: Path) -> None:
    with tarfile.open(ARCHIVE.with_name("released-8153ecc.tar.gz")) as archive:
        archive.extractall(tmp_path, filter="data")
    query = "select count(*) || ' ' || sum(balance) from entries join accounts on id = account"
    with cluster_in(tmp_path / "sharded", "--election-timeout", "1s") as cluster:
        assert cluster.orrery("restore", "archive", "--data", "restored").returncode == 0
        assert cluster.orrery("restored/postgres.db", "-Atc", query).stdout == "54 1620\n"
        for node in NODES:
            cluster.start(node, key="cluster.key")
        cluster.leader()
        cluster.value("update accounts set balance = 0 where owner = 'owner 7'")
        assert [cluster.value(query, node) for node in NODES] == ["54 1613"] * 3
