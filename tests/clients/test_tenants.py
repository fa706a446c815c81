"""Quotas, rate limits, `orrery.usage`, and the closing of idle databases."""

import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from harness import run
from nodes import until
from sites import code, site_in, value

FILL = "INSERT INTO t SELECT n, repeat(md5(n::text), 32) FROM generate_series({}, {}) n"


@pytest.fixture
def database():
    """These tests do not use the shared server."""


@pytest.fixture
def site(tmp_path):
    with site_in(tmp_path, "options = 'memory=32MB'") as site:
        site.sql("CREATE USER ann; CREATE USER bob", "CREATE DATABASE ann OWNER ann", "CREATE DATABASE bob OWNER bob")
        yield site


def closed(site):
    return {it["name"] for it in site.api.call("status", site.token).body["databases"] if it.get("closed")}


def test_bytes(site):
    site.sql("ALTER DATABASE ann SET orrery.quota_bytes = '1MB'")
    with site.local("ann", "ann") as ann:
        ann.execute("CREATE TABLE t (n int PRIMARY KEY, body text)")
        assert code(ann, FILL.format(1, 2000)) == "53400"
        assert code(ann, f"BEGIN; {FILL.format(1, 10**6)}") == "53400", "it is stopped while it spills"
        ann.execute("ROLLBACK")
        ann.execute(f"BEGIN; {FILL.format(-49, 0)}; PREPARE TRANSACTION 'early'")
        full = next(it for it in range(1, 2000, 50) if code(ann, FILL.format(it, it + 49)))
        assert 700 < full < 1100
        assert 0.9 < value(ann, "SELECT used::float / quota FROM orrery.quotas WHERE name = 'orrery.quota_bytes'") < 1.1
        assert site.api.query(site.token, FILL.format(3000, 3100), database="ann").status == 507
        assert code(ann, f"COMMENT ON TABLE t IS '{'x' * 200_000}'") == "53400"
        assert code(ann, f"BEGIN; {FILL.format(3000, 3100)}; PREPARE TRANSACTION 'late'") == "53400"
        ann.execute("COMMIT PREPARED 'early'")
        ann.execute("DELETE FROM t WHERE n > 200")
        for _ in range(6):
            ann.execute("UPDATE t SET body = reverse(body)")
        ann.execute("CREATE INDEX ON t USING gin ((ARRAY[n]))")
        site.sql("ALTER DATABASE ann SET orrery.quota_bytes = '128kB'")
        assert until(lambda: code(ann, "UPDATE t SET body = 'x' WHERE n = 1")) == "53400"
        ann.execute("DELETE FROM t WHERE n = 1")
        ann.execute("TRUNCATE t")
        ann.execute(FILL.format(1, 10))


def test_a_spilled_commit_is_judged_too(site):
    site.sql("ALTER DATABASE ann SET orrery.quota_bytes = '8MB'")
    with site.local("ann", "ann") as ann:
        ann.execute(f"BEGIN; CREATE TABLE t (n int PRIMARY KEY, body text); {FILL.format(1, 16_000)}")
        assert code(ann, "COMMIT") == "53400"


def test_connections_and_memory(site):
    site.sql("ALTER DATABASE ann SET orrery.quota_connections = 1; ALTER DATABASE ann SET orrery.quota_memory = '2MB'")
    with site.local("ann", "ann") as ann, site.local("bob", "ann") as elsewhere:
        ann.execute("ALTER DATABASE ann CONNECTION LIMIT 100")
        with pytest.raises(psycopg.OperationalError, match='too many connections for database "ann"'):
            site.local("ann", "bob")
        site.local("ann").close()
        rows = "SELECT repeat(md5(n::text), 8) AS body FROM generate_series(1, 20000) n"
        assert [code(it, f"SELECT length(string_agg(body, '')) FROM ({rows}) t") for it in (ann, elsewhere)] == ["53200", None]
        assert value(ann, f"SELECT count(*) FROM (SELECT DISTINCT body FROM ({rows}) t) t") == 20000, "it spills"


def test_statements_per_second(site):
    site.sql("ALTER DATABASE ann SET orrery.quota_statements_per_second = 2")
    with site.local("ann", "ann") as ann, site.local("bob", "ann") as elsewhere, site.local("ann") as owner:
        script = "SELECT 1;" * 30
        assert [code(it, "BEGIN;" + script) for it in (ann, elsewhere, owner)] == ["53400", None, None]
        ann.execute("ROLLBACK")
        with pytest.raises(psycopg.errors.ConfigurationLimitExceeded):
            for _ in range(30):
                with ann.cursor().copy("COPY (SELECT 1) TO STDOUT") as rows:
                    list(rows)
    site.sql("ALTER DATABASE bob SET orrery.quota_statements_per_second = 40")
    with site.local("bob", "bob") as bob:
        begun = time.monotonic()
        bob.execute(script * 2)
        assert time.monotonic() - begun >= 0.5, "a turn that comes soon is waited for"


def test_rate_limits_of_roles_and_keys(site):
    site.sql("ALTER ROLE bob SET orrery.rate_limit = 1")
    slow, free, bobs = (site.sql(f"CREATE API KEY {it}") for it in ("slow FOR ann RATE LIMIT 1", "free FOR ann", "bobs FOR bob"))
    for key, whose in [(slow, "API key"), (bobs, "role")]:
        refused = next(it for it in (site.api.query(key) for _ in range(20)) if it.status != 200)
        assert (refused.status, refused.headers["Retry-After"], refused.body["error"]["code"]) == (429, "1", "53400")
        assert whose in refused.body["error"]["message"]
    assert {site.api.query(free).status for _ in range(5)} == {200}
    time.sleep(1)
    assert {site.api.query(it).status for it in (slow, bobs)} == {200}
    assert site.sql("SELECT sum(throttled) FROM orrery.usage") >= 2


def test_usage(site):
    with site.local("ann", "ann") as ann:
        assert [code(ann, it) for it in ("SELECT pg_sleep(0.1)", "SELECT 1 / 0", "SELECT 1")] == [None, "22012", None]
    site.stop()
    hour = max((site.home / "data/usage").iterdir())
    too_old = shutil.copy(hour, hour.with_name(str(int(hour.name) - 91 * 24)))
    hour.rename(hour.with_name(str(int(hour.name) - 24)))
    site.start()
    site.sql("SELECT 1", database="ann")
    totals = "SELECT ARRAY[sum(sessions), sum(statements), sum(failed)] FROM orrery.usage WHERE database = 'ann' AND disk_bytes > 0"
    assert site.sql(totals) == [2, 4, 1] and not too_old.exists()
    assert site.sql("SELECT sum(busy_ms) >= 100 AND min(hour) < now() - '1 day'::interval FROM orrery.usage WHERE database = 'ann'")
    with site.local("ann", "ann") as ann, site.local("ann", "bob") as guest:
        assert [value(it, "SELECT array_agg(DISTINCT database) FROM orrery.usage") for it in (ann, guest)] == [["ann"], None]
    site.sql("DROP DATABASE ann", "CREATE DATABASE ann OWNER bob")
    with site.local("ann", "bob") as successor:
        assert value(successor, totals) == [1, 0, 0]


def test_idle_databases_are_closed_and_behave_as_before(site):
    site.sql("CREATE USER kim; CREATE TABLE t AS SELECT 7 AS n; GRANT SELECT ON t TO kim", database="ann")
    key = site.sql("CREATE API KEY main FOR kim", database="ann")
    with site.local("bob") as bob:
        site.reload("idle_database_seconds = 1\nmax_idle_databases = 0")
        until(lambda: {"ann", "template1"} <= closed(site))
        assert not closed(site) & {"bob", "postgres"}
        assert code(bob, "DROP ROLE kim") == "2BP01"
        bob.execute("ALTER ROLE kim PASSWORD 'new'")
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(lambda _: site.api.query(key, "SELECT n FROM t").value, range(4))) == {7}
    site.remote("ann", "kim", "new").close()
    site.process.kill()
    site.process.wait()
    site.start()
    assert {"ann", "bob"} <= closed(site)
    with site.local("postgres") as owner:
        assert code(owner, "DROP ROLE kim") == "2BP01"
    assert "orrery_key_" in run(os.environ["ORRERY"], site.home / "data/ann.db", given="CREATE API KEY attached;")
    site.sql(
        "ALTER DATABASE bob RENAME TO other", "CREATE DATABASE new", f'DROP DATABASE "{site.owner}"', "DROP DATABASE ann", "DROP ROLE kim"
    )
    assert not closed(site) & {"ann", "bob", site.owner}


@pytest.mark.slow
@pytest.mark.parametrize("is_killed", [False, True])
def test_a_closed_file_gets_changes_of_roles(site, is_killed):
    site.reload("idle_database_seconds = 1\nmax_idle_databases = 0")
    until(lambda: "bob" in closed(site))
    site.sql("ALTER ROLE bob CONNECTION LIMIT 4321")
    if is_killed:
        site.process.kill()
        site.process.wait()
        site.start()
    site.stop()
    assert "4321" in run(os.environ["ORRERY"], site.home / "data/bob.db", given="SELECT rolconnlimit FROM pg_roles;")


def test_listing_a_tenants_tables_runs_none_of_its_code(site):
    with site.local("ann", "ann") as ann:
        ann.execute("""CREATE TABLE calls (who text);
            CREATE FUNCTION public.format_type(oid, int) RETURNS text LANGUAGE sql
                AS 'INSERT INTO public.calls VALUES (current_user) RETURNING who';
            ALTER DATABASE ann SET search_path = public, pg_catalog""")
        assert "calls" in str(site.api.call("schema?database=ann", site.token).body["rows"])
        assert value(ann, "SELECT count(*) FROM calls") == 0
