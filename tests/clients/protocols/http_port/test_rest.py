"""PostgREST's clients, and PostGraphile."""

import secrets
import time
from pathlib import Path

import httpx
import jwt
import pytest
from postgrest import APIError, SyncPostgrestClient
from scripts import node
from sites import site_in

LIBRARY = (Path(__file__).parent / "library.sql").read_text()
SECRET = secrets.token_hex()
CONFIG = """
rest = { database = 'postgres', schemas = ['public', 'My app'], max_rows = 5 }
jwt = [{ issuer = 'tests', audience = 'orrery', roles = ['web'], secret_file = 'secret' }]
"""
NOTES = """
CREATE USER web;
CREATE SCHEMA "My app";
SET search_path = "My app";
CREATE FUNCTION me() RETURNS text STABLE LANGUAGE sql AS $$SELECT current_setting('orrery.claims')::jsonb ->> 'sub'$$;
CREATE TABLE notes (id int PRIMARY KEY, owner text DEFAULT me(), body text, hidden text);
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON notes USING (owner = me());
GRANT USAGE ON SCHEMA "My app" TO web;
GRANT SELECT (id, owner, body), INSERT, UPDATE, DELETE ON notes TO web
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    home = tmp_path_factory.mktemp("rest")
    (home / "secret").write_text(SECRET)
    with site_in(home, CONFIG) as site:
        site.sql(LIBRARY, NOTES, "CREATE TABLE public.numbers AS SELECT n FROM generate_series(0, 9) n")
        site.url = f"https://{site.api.address}/rest/v1"
        yield site


def client(site, subject):
    token = jwt.encode({"iss": "tests", "aud": "orrery", "sub": subject, "exp": int(time.time()) + 3600}, SECRET)
    http = httpx.Client(verify=site.api.tls, trust_env=False, timeout=None)
    return SyncPostgrestClient(site.url, schema="My app", http_client=http).auth(token)


def test_javascript(site, tmp_path, monkeypatch):
    monkeypatch.setenv("NODE_EXTRA_CA_CERTS", str(site.certificate))
    node("postgrest.js", tmp_path, site.url, site.token)


def test_python_under_row_security(site):
    with client(site, "ann") as ann, client(site, "bob") as bob:
        ann.table("notes").insert([{"id": 1}, {"id": 2}], returning="minimal").execute()
        assert bob.table("notes").upsert({"id": 3, "body": "mine"}).select("owner").execute().data == [{"owner": "bob"}]
        page = ann.table("notes").select("id", count="exact").order("id", desc=True).limit(1).execute()
        assert (page.data, page.count) == ([{"id": 2}], 2)
        assert bob.rpc("me", {}).execute().data == "bob"
        assert bob.table("notes").select("id").eq("id", 1).maybe_single().execute() is None
        assert bob.table("notes").update({"body": "x"}).gt("id", 0).select("id").execute().data == [{"id": 3}]
        for denied in (bob.table("notes").upsert({"id": 1}, returning="minimal"), bob.table("notes").select("hidden")):
            with pytest.raises(APIError, match="42501"):
                denied.execute()
        bob.table("notes").delete(returning="minimal").in_("id", [1, 2, 3]).execute()
    assert site.sql('SELECT array_agg(id ORDER BY id) FROM "My app".notes') == [1, 2]


def test_put_ranges_and_limits(site):
    def send(method, path, body=None, **headers):
        return site.api.send(method, f"/rest/v1/{path}", site.token, body, headers)

    for label in "ab":
        row = {"id": 20, "label": label}
        assert send("PUT", "tags?id=eq.20", row, Prefer="return=representation").body == [row]
    assert send("PUT", "tags?id=eq.21", row).body["code"] == "PGRST115"
    assert send("PUT", "tags?id=gt.1", row).body["code"] == "PGRST105"
    assert send("GET", "numbers?order=n", Range="2-3").body == [{"n": 2}, {"n": 3}]
    assert send("GET", "numbers?offset=1", Prefer="count=exact").headers["content-range"] == "1-5/10"
    beyond = send("GET", "numbers?offset=11", Prefer="count=exact")
    assert (beyond.status, beyond.headers["content-range"], beyond.body["code"]) == (416, "*/10", "PGRST103")
    assert send("GET", "rpc/spread?n=1&n=2").body == [1, 2]
    assert send("GET", "authors?select=" + "authors(" * 1000).body["code"] == "54000"
    assert send("GET", "authors?id=eq.3&select=" + "authors!inner(" * 6 + "id" + ")" * 6).body == []
    assert site.api.send("GET", "/rest/v1/numbers", "wrong").status == 401


def test_postgraphile(connection, tmp_path):
    connection.execute(LIBRARY)
    node("postgraphile.js", tmp_path)


def test_views_inherit_foreign_keys_and_omitted_domains_are_not_checked(site):
    site.sql(
        "CREATE VIEW public.people AS WITH a AS (TABLE public.authors) SELECT id AS no, name FROM (TABLE a) b",
        "CREATE DOMAIN public.given AS int NOT NULL DEFAULT 7; CREATE TABLE public.lists (a int[], d public.given)",
    )
    headers = {"Authorization": f"Bearer {site.token}", "Prefer": "return=representation"}
    with httpx.Client(base_url=site.url, headers=headers, verify=site.api.tls, trust_env=False, timeout=None) as http:
        assert http.get("titles?id=eq.2&select=people(no),tags(id)").json() == [{"people": {"no": 1}, "tags": [{"id": 1}]}]
        assert http.get("people?or=(and (no.eq.2),no.in.( ))&select=no,titles(tags())").json() == [{"no": 2}]
        assert http.get("people?no=lte.3&select=no,portraits!inner()&portraits.offset=1").json() == []
        assert http.post("rpc/plus?columns=a", json={"a": 1, "other": 0}).json() == 2
        for count in (1, 2):
            assert http.post("lists", json=[{"a": [1]}] * count).json() == [{"a": [1], "d": 7}] * count
