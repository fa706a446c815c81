"""MCP as raw messages: on a file, on a file that a server has open, and over HTTP. `test_sdks.py` has the official clients."""

import json
import os
import subprocess
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPSConnection
from types import SimpleNamespace

import pytest
from harness import HOST, run
from nodes import NODES, cluster_in, free_ports, until
from sites import Api, site_in

SCHEMA = """
CREATE TABLE t (id serial PRIMARY KEY, a int);
INSERT INTO t (a) SELECT generate_series(1, 2000);
CREATE FUNCTION run(sql text) RETURNS int LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN EXECUTE sql; RETURN 1; END';
CREATE ROLE clerk LOGIN PASSWORD 'p';
"""
META = {"io.modelcontextprotocol/protocolVersion": "2026-07-28", "io.modelcontextprotocol/clientCapabilities": {}}
PATH = "/api/v1/mcp?database=postgres"


def request(method, id=1, **params):
    return {"jsonrpc": "2.0", "id": id, "method": method, "params": params}


def tool(name, **arguments):
    return request("tools/call", name=name, arguments=arguments)


def stdio(file, messages, *flags):
    lines = "".join((it if isinstance(it, str) else json.dumps(it)) + "\n" for it in messages)
    return [json.loads(it) for it in run(os.environ["ORRERY"], "mcp", file, *flags, given=lines).splitlines()]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    home = tmp_path_factory.mktemp("mcp")
    (home / "key").write_text("ab" * 32)
    with site_in(home, "options = 'key_file=key'") as site:
        site.sql(SCHEMA)
        run(os.environ["ORRERY"], home / "file", "-c", SCHEMA)
        yield site


@dataclass
class Client:
    site: object
    transport: str
    flags: tuple = ()

    def configure(self, writes=False, timeout=30):
        self.flags = ("--timeout", str(timeout), *["--allow-writes"] * writes)
        self.site.reload(f"options = 'key_file=key'\n[mcp]\nallow_writes = {json.dumps(writes)}\ntimeout_seconds = {timeout}")

    def send(self, *messages):
        home = self.site.home
        if self.transport == "http":
            return [self.site.api.send("POST", PATH, self.site.token, it).body for it in messages]
        if self.transport == "file":
            return stdio(home / "file", messages, *self.flags)
        return stdio(home / "data/postgres.db", messages, "--key-file", home / "key", *self.flags)

    def __call__(self, name, **arguments):
        result = self.send(tool(name, **arguments))[0]["result"]
        return result.get("structuredContent") or result["content"][0]["text"]


@pytest.fixture(params=["file", "attached", "http"])
def client(request, site):
    client = Client(site, request.param)
    client.configure()
    return client


def test_reading(client):
    assert "CREATE TABLE t (id integer NOT NULL, a integer, PRIMARY KEY (id));" in client("schema")
    assert client("query", sql="SELECT a, $2::text AS b FROM t WHERE id = $1", params=[7, None]) == {
        "columns": [{"name": "a", "type": "integer"}, {"name": "b", "type": "text"}],
        "rows": [["7", None]],
        "command": "SELECT",
        "row_count": 1,
        "truncated": False,
    }
    assert "actual" in client("explain", sql="SELECT * FROM t", analyze=True)
    assert "unknown field `sq`" in client("query", sq="SELECT 1")


def test_advice(client):
    for about in ["indexes", "statements", "schema", "alerts"]:
        assert {"name": "statement", "type": "text"} in client("advice", about=about)["columns"]


def test_a_query_has_no_effects(client, tmp_path):
    effects = [
        "DELETE FROM t",
        "WITH d AS (DELETE FROM t RETURNING 1) SELECT * FROM d",
        "SELECT * INTO TEMP u FROM t",
        "SELECT nextval('t_id_seq')",
        "SELECT pg_terminate_backend(pg_backend_pid())",
        "SELECT pg_advisory_lock(1)",
        "SELECT set_config('statement_timeout', '0', false)",
        "LOCK TABLE t",
        f"COPY t TO '{tmp_path}/out'",
    ]
    effects += [f"SELECT run($${it}$$)" for it in effects] + ["ALTER SYSTEM SET orrery.tuning = off", "TUNE", "CHECKPOINT"]
    cases = dict.fromkeys(effects, "25006") | {"COMMIT; DELETE FROM t": "42601", "COMMIT": "25000", "CREATE DATABASE d": "2500"}
    for (sql, code), reply in zip(cases.items(), client.send(*[tool("query", sql=it) for it in cases]), strict=True):
        assert reply["result"]["isError"] and reply["result"]["content"][0]["text"].startswith(f"ERROR {code}"), (sql, reply)
    assert client.send(tool("execute", statements=["DELETE FROM t"]))[0]["error"]["code"] == -32602
    assert client("query", sql="SELECT count(*), run('SELECT 1') FROM t")["rows"] == [["2000", "1"]]
    assert not list(tmp_path.iterdir())


def test_limits(client):
    endless = client("query", sql="SELECT * FROM generate_series(1, 1000000000)")
    assert (len(endless["rows"]), endless["truncated"], endless["row_count"]) == (200, True, None)
    assert not client("query", sql="VALUES (1), (2)", max_rows=2)["truncated"]
    assert len(client("query", sql="SELECT repeat('x', 100000) FROM t LIMIT 5")["rows"]) == 2
    assert len(client("query", sql="SELECT repeat('é', 100000)::int")) < 3000
    client.configure(writes=True, timeout=1)
    assert "timeout" in client("execute", statements=["SET statement_timeout = 0", "SELECT pg_sleep(600)"])


def test_a_trial_changes_only_its_copy(client, site, tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    report = client(
        "trial", statements=["CREATE INDEX by_a ON t (a)", "DELETE FROM t WHERE a > 1990"], compare="DELETE FROM t WHERE a = 1995"
    )
    assert "by_a" not in report["before"] and "by_a" in report["after"] and report["results"][1]["row_count"] == 10
    report = client("trial", statements=["DISCARD ALL", f"COPY t TO '{tmp_path}/out'"])
    assert len(report["results"]) == 1 and "42501" in report["error"]
    assert "by_a" not in client("schema") and client("query", sql="SELECT count(*) FROM t")["rows"] == [["2000"]]
    assert not list(tmp_path.iterdir()) and not (site.home / "data/mcp-trial").exists()


def test_a_server_runs_one_trial_and_ends_it_when_its_client_leaves(site):
    client, folder = Client(site, "http"), site.home / "data/mcp-trial"
    client.configure(timeout=600)
    with closing(HTTPSConnection(site.api.address, context=site.api.tls)) as http:
        http.request(
            "POST", PATH, json.dumps(tool("trial", statements=["SELECT pg_sleep(600)"])), {"Authorization": f"Bearer {site.token}"}
        )
        until((folder / "copy").exists)
        assert b"EXECUTE sql" not in (folder / "copy").read_bytes()
        assert "55006" in client("trial", statements=["SELECT 1"])
    until(lambda: not folder.exists())


def test_the_sandbox_holds_for_what_a_follower_forwards(tmp_path):
    ports = dict(zip(NODES, free_ports(3), strict=True))
    (tmp_path / "config").write_text("[mcp]\nallow_writes = true")
    with cluster_in(tmp_path, "--config", "config") as cluster:
        for node in NODES:
            cluster.start(node, "--http", f"{HOST}:{ports[node]}")
        cluster.found()
        node = cluster.follower()
        token = (tmp_path / f"data{node}/http.token").read_text().strip()
        client = Client(SimpleNamespace(home=tmp_path, api=Api(f"{HOST}:{ports[node]}"), token=token), "http")
        assert client("execute", statements=["CREATE TABLE t AS SELECT generate_series(1, 300)", "TABLE t"])["results"][1]["truncated"]
        assert "restricted to queries" in client("query", sql="SELECT pg_advisory_lock(1)")
        assert client("trial", statements=["DELETE FROM t"])["results"][0]["row_count"] == 300
        assert len(client.site.api.call("nodes?database=postgres", token).body["rows"]) == 3


def test_writes_are_atomic_where_they_are_allowed(client):
    client.configure(writes=True)
    assert "22012" in client("execute", statements=["CREATE TABLE w (a int)", "SELECT 1 / 0"])
    done = client("execute", statements=["CREATE TABLE w (a int)", "INSERT INTO w SELECT a FROM t RETURNING a", "TABLE w", "SELECT 1"])
    assert [(it["row_count"], it["truncated"]) for it in done["results"]] == [(None, False), (2000, True), (None, True), (1, False)]
    assert "25006" in client("query", sql="DROP TABLE w")
    assert client("execute", statements=["DROP TABLE w"])["results"][0]["command"] == "DROP TABLE"


def test_roles(site):
    token = site.api.call("login", user="clerk", password="p", database="postgres").body["access_token"]
    query, trial = tool("query", sql="TABLE t"), tool("trial", statements=["TABLE t"])
    assert all("42501" in str(site.api.send("POST", PATH, token, it).body) for it in [query, trial])
    unknown, denied = stdio(site.home / "file", [trial, query], "--role", "clerk")
    assert unknown["error"]["code"] == -32602 and "42501" in str(denied)


def test_stdio_survives_bad_messages_and_hears_a_cancellation(site):
    cancel = {"jsonrpc": "2.0", "method": "notifications/cancelled", "params": {"requestId": 1}}
    bad = ["{", "", "[]", "x" * (2 << 20), request("ping", id=None), request("nothing", id=2)]
    messages = [tool("query", sql="SELECT pg_sleep(600)"), *bad, cancel, request("initialize", id="a", protocolVersion="1999")]
    *errors, last = stdio(site.home / "file", messages, "--timeout", "600")
    assert [it["error"]["code"] for it in errors] == [-32700, -32600, -32600, -32600, -32601]
    assert (last["id"], last["result"]["protocolVersion"]) == ("a", "2025-11-25")


def test_an_idle_process_locks_nothing_and_sees_later_commits(tmp_path):
    orrery, file = os.environ["ORRERY"], tmp_path / "db"
    run(orrery, file, "-c", "CREATE TABLE t (a int)")
    with subprocess.Popen([orrery, "mcp", file], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        for count in range(2):
            print(json.dumps(tool("query", sql="TABLE t")), file=process.stdin, flush=True)
            assert json.loads(process.stdout.readline())["result"]["structuredContent"]["row_count"] == count
            run(orrery, file, "-c", "INSERT INTO t VALUES (1)")


def test_http_checks_token_origin_and_headers(site):
    def post(message, headers, token=site.token):
        reply = site.api.send("POST", PATH, token, message, headers)
        return reply.status, reply.body and reply.body.get("error", {}).get("code")

    site.reload("options = 'key_file=key'\n[mcp]\norigins = ['https://app.example']")
    ping, modern = request("ping"), {"MCP-Protocol-Version": "2026-07-28", "Mcp-Method": "tools/call"}
    assert post(ping, {}, token="") == (401, "28P01")
    assert post(ping, {"Origin": f"https://{site.api.address}"}) == (403, "42501")
    assert post(ping, {"Origin": "https://app.example"}) == (200, None)
    assert post(ping, {"MCP-Protocol-Version": "1999"}) == (400, -32022)
    assert post({"jsonrpc": "2.0", "method": "notifications/initialized"}, {}) == (202, "")
    schema = request("tools/call", name="schema", _meta=META)
    assert post(schema, {**modern, "Mcp-Name": "=?base64?c2NoZW1h?="}) == (200, None)
    assert post(schema, {**modern, "Mcp-Name": "query"}) == post(schema, {}) == (400, -32020)
    assert post(request("nothing", _meta=META), {**modern, "Mcp-Method": "nothing"}) == (404, -32601)
    assert site.api.send("GET", PATH, site.token).status == 405
