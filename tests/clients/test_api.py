"""The routes of the console's actions. Every answer is checked against the OpenAPI description."""

import re
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import jsonschema
import pytest
from harness import HERE
from nodes import until
from sites import code, site_in


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with site_in(tmp_path_factory.mktemp("api"), "archive = 'archive'\nfailed_login_delay_ms = 0") as site:
        site.sql(
            "ALTER SYSTEM SET orrery.tuning = advise",
            "CREATE ROLE boss SUPERUSER LOGIN PASSWORD 'p'; CREATE ROLE clerk LOGIN PASSWORD 'p'",
            "CREATE TABLE t (id int PRIMARY KEY, a int, b int); GRANT SELECT (id) ON t TO clerk; CREATE TABLE hidden (x int)",
            "INSERT INTO t SELECT n, n, n FROM generate_series(1, 5000) n; ANALYZE",
        )
        yield site


@pytest.fixture(scope="module")
def description(site):
    return site.api.send("GET", "/api/v1/openapi.json").body


@pytest.fixture(scope="module")
def call(site, description):
    tokens = {}

    def call(line, user="boss", **body):
        method, path = line.replace(" ", " /api/v1").split()
        reply = site.api.send(method, path, tokens.get(user, ""), body or None)
        [item] = [it for key, it in description["paths"].items() if re.fullmatch(re.sub("{.*}", "[^/]+", key), path.split("?")[0])]
        operation = item[method.lower()]
        content = operation["responses"].get(str(reply.status), operation["responses"]["default"])["content"]
        jsonschema.validate(reply.body, {**description, **content[reply.headers.get_content_type()]["schema"]})
        if body and reply.status == 200:
            jsonschema.validate(body, {**description, **operation["requestBody"]["content"]["application/json"]["schema"]})
        return reply

    for user in ("boss", "clerk"):
        login = site.api.call("login", user=user, password="p", database="postgres").body
        jsonschema.validate(login, description["components"]["schemas"]["Tokens"])
        tokens[user] = login["access_token"]
    return call


def test_the_description_matches_the_routes_and_the_manual(site, description, call):
    manual = (HERE / "../../docs/clients/http.md").read_text()
    for key, item in description["paths"].items():
        path = re.sub("{.*}", "1", key)
        assert key.removeprefix("/api/v1") + "`" in manual
        assert set(site.api.send("PATCH", path).headers["Allow"].lower().split(",")) - {"head"} == set(item)
        for method, operation in item.items():
            line = f"{method.upper()} {path.removeprefix('/api/v1')}"
            assert (call(line, user=None).status == 401) == ("security" not in operation), line
            if method == "get":
                lacks_argument = any(it["required"] for it in operation["parameters"])
                assert call(line).status == (400 if lacks_argument else 503 if key.endswith("replica") else 200), line
    assert call("POST /transaction", statements=[{"sql": "DO 'BEGIN RAISE NOTICE ''x''; END'"}]).body["results"][0]["notices"]
    assert call("GET /metrics/history?metric=errors&step_seconds=3600&since=2020-01-01+12:00").status == 200


def test_every_file_of_the_console_is_served(site):
    page = HERE / "../../server/page"
    files = {file for file in page.rglob("*") if file.suffix in (".html", ".css", ".js") and "node_modules" not in file.parts}
    # The script that makes the bundles is no part of the page.
    for file in files - {page / "vendor/build.js"}:
        assert site.api.send("GET", f"/{file.relative_to(page)}".removesuffix("index.html")).status == 200, file


def test_routes_have_the_callers_privileges(call):
    [table] = call("GET /schema", "clerk").body["rows"]
    assert (table["name"], [it["name"] for it in table["columns"]], table["keys"]) == ("t", ["id"], ["PRIMARY KEY (id)"])
    for line in ["GET /backups", "GET /status", "POST /decisions/1/revert", "DELETE /settings/orrery.tuning"]:
        assert call(line, "clerk").status == 403, line
    assert call("GET /schema?database=other").status == 403


def test_arguments_are_checked_and_stay_values(call):
    assert len(call("GET /statements?limit=1&rows=arrays").body["rows"]) == 1
    for query in ["limit=-1", "limt=1", "limit=1&limit=2", "rows=x", "database=%ff"]:
        assert call(f"GET /statements?{query}").body["error"]["code"] == "08P01", query
    assert call("POST /decisions/1;TUNE/replay").body["error"]["code"] == "08P01"
    assert "missing argument `value`" in call("PUT /settings/orrery.tuning").body["error"]["message"]
    assert call("PUT /settings/orrery.tuning", value="off' --").body["error"]["code"] == "22023"
    assert call("PUT /settings/" + quote('orrery.tuning" = off --'), value="x").body["error"]["code"] == "42704"


def test_settings(call):
    def shown():
        return next(it["setting"] for it in call("GET /settings").body["rows"] if it["name"] == "orrery.tuning_guard")

    assert (call("PUT /settings/orrery.tuning_guard", value="off").status, shown()) == (200, "off")
    assert (call("DELETE /settings/orrery.tuning_guard").status, shown()) == (200, "on")


def test_explain_and_queries_only_have_no_effects(call):
    plan = call("POST /explain", sql="SELECT * FROM t WHERE id < 3", analyze=True, format="json", rows="arrays").value
    assert plan[0]["Plan"]["Actual Rows"] == 2
    assert call("POST /explain", sql="SELECT nope").body["error"]["position"] == 8
    assert call("POST /explain", sql="DELETE FROM t", analyze=True).body["error"]["code"] == "25006"
    assert call("POST /query", sql="SELECT pg_reload_conf()", queries_only=True).body["error"]["code"] == "25006"


def test_advice_is_applied_once_and_a_decision_is_reverted(site, call):
    site.sql(*[f"SELECT id FROM t WHERE {column} = {n}" for n in range(1, 40) for column in "ab"])
    statement = call("GET /advice").body["rows"][0]["statement"]
    assert call("GET /advice", "clerk").body["rows"] == []
    assert call("POST /apply", source="advice", statement=statement).body["command"] == "CREATE INDEX"
    for stale in [statement, "DROP TABLE t"]:
        assert call("POST /apply", source="advice", statement=stale).body["error"]["code"] == "55000"
    site.sql("TUNE")
    [number] = [it["id"] for it in call("GET /decisions").body["rows"] if it["kind"] == "create index"]
    assert any(it["wins"] for it in call(f"POST /decisions/{number}/replay").body["rows"])
    assert call(f"POST /decisions/{number}/revert").status == 200
    assert site.sql(f"SELECT state FROM orrery.decisions WHERE id = {number}") == "reverted"


def test_a_blocked_session_is_shown_and_cancelled(site, call):
    with ThreadPoolExecutor() as pool, site.local("postgres") as waiter, site.local("postgres") as holder:
        holder.execute("BEGIN; UPDATE t SET a = a WHERE id = 1")
        waiting = pool.submit(code, waiter, "UPDATE t SET a = a WHERE id = 1")
        [blocked] = until(lambda: [it for it in call("GET /sessions").body["rows"] if it["blocked_by"]])
        assert blocked["blocked_by"] == [holder.info.backend_pid]
        assert call(f"POST /sessions/{blocked['pid']}/cancel", "clerk").status == 403
        assert call(f"POST /sessions/{blocked['pid']}/cancel").body["rows"] == [{"signalled": True}]
        assert waiting.result() == "57014"
        call(f"POST /sessions/{holder.info.backend_pid}/terminate")
        assert code(holder, "SELECT 1") in ("57P01", "lost")
