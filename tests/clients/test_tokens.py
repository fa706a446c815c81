"""API keys, JSON Web Tokens made by PyJWT, logins over HTTP, client certificates, and failed logins."""

import hmac
import json
import secrets
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer

import jwt
import psycopg
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from harness import HOST, make_certificate, run
from jwt.utils import base64url_encode
from nodes import NODES, cluster_in, free_ports, until
from sites import Api, Site, code, site_in, value

RSA = rsa.generate_private_key(65537, 2048)
KEYS = {
    **{f"{family}{bits}": RSA for family in ("RS", "PS") for bits in (256, 384, 512)},
    "ES256": ec.generate_private_key(ec.SECP256R1()),
    "ES384": ec.generate_private_key(ec.SECP384R1()),
    "EdDSA": ed25519.Ed25519PrivateKey.generate(),
}
SECRET = secrets.token_hex(32)
SUBJECT = "current_setting('orrery.claims')::jsonb ->> 'sub'"


def issuer(name, *lines):
    return "\n".join(["\n[[jwt]]", f"issuer = '{name}'", "audience = 'orrery'", "roles = ['web']", "leeway_seconds = 0", *lines])


def pem(key):
    return key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)


def key_set(*algorithms):
    keys = [{**jwt.get_algorithm_by_name(it).to_jwk(KEYS[it].public_key(), as_dict=True), "kid": it, "alg": it} for it in algorithms]
    return {"keys": [{"kty": "unknown"}, *keys]}


def token(algorithm="RS256", key=None, headers=None, **claims):
    claims = {"iss": "pem", "aud": "orrery", "exp": time.time() + 600, "sub": "ann", **claims}
    present = {name: it for name, it in claims.items() if it is not None}
    return jwt.encode(present, key or KEYS.get(algorithm), algorithm, {"kid": algorithm, **(headers or {})})


@pytest.fixture
def database():
    """These tests do not use the shared server."""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    home = tmp_path_factory.mktemp("tokens")
    (home / "keys.pem").write_bytes(b"".join(map(pem, KEYS.values())))
    (home / "keys.json").write_text(json.dumps(key_set(*KEYS)))
    (home / "secret").write_text(SECRET + "\n")
    config = "failed_login_delay_ms = 0\nrules = ['hostssl all web,job all token', 'hostssl all all all scram-sha-256']"
    config += issuer("pem", "key_file = 'keys.pem'", "database = 'web'") + issuer("set", "key_file = 'keys.json'")
    config += issuer("shared", "secret_file = 'secret'") + issuer("browser", "key_file = 'keys.pem'", "scopes = ['rest']")
    config += issuer("picky", "key_file = 'keys.pem'", "algorithms = ['RS256']", "role_claim = '/realm/roles'", "database_claim = 'db'")
    config += issuer("scoped", "key_file = 'keys.pem'", "role_claim = 'scope'")
    with site_in(home, config) as site:
        site.sql("CREATE USER web PASSWORD 'web'; CREATE USER job", "CREATE DATABASE web")
        yield site


def test_each_algorithm(site):
    tokens = [token(it, iss=name) for it in KEYS for name in ("pem", "set")]
    tokens += [token(f"HS{bits}", SECRET, iss="shared") for bits in (256, 384, 512)] + [token(aud=["other", "orrery"])]
    tokens += [token(aud=None, client_id="orrery")]
    assert {site.api.query(it).value for it in tokens} == {"web"}


def test_only_scopes_are_split_at_spaces(site):
    assert site.api.query(token(iss="scoped", scope="openid web"), database="web").value == "web"
    assert site.api.query(token(iss="scoped", scope="openid webmail"), database="web").status == 401
    assert site.api.query(token(iss="picky", realm={"roles": "not web"}, db="web")).status == 401


def test_wrong_tokens_are_refused(site):
    header, claims, signature = token().split(".")
    confused = token("HS256", SECRET).rpartition(".")[0]
    stranger = ec.generate_private_key(ec.SECP256R1())
    picky = {"iss": "picky", "realm": {"roles": ["other", "web"]}, "db": "web"}
    assert site.api.query(token(**picky)).value == "web"
    wrong = {
        "no algorithm": token("none"),
        "the public key as a secret": f"{confused}.{base64url_encode(hmac.digest(pem(RSA), confused.encode(), 'sha256')).decode()}",
        "not the key's algorithm": token("PS256", iss="set", headers={"kid": "RS256"}),
        "not the issuer's algorithm": token("ES256", **picky),
        "another issuer's key": token("HS256", SECRET),
        "its own key": token("ES256", stranger, {"jwk": jwt.get_algorithm_by_name("ES256").to_jwk(stranger.public_key(), as_dict=True)}),
        "audience": token(aud="other"),
        "no audience": token(aud=None),
        "another application": token(aud=None, client_id="other"),
        "an application beside another audience": token(aud="other", client_id="orrery"),
        "issuer": token(iss="other"),
        "no issuer": token(iss=None),
        "expired": token(exp=time.time() - 1),
        "no expiry": token(exp=None),
        "expiry as text": token(exp="9999999999"),
        "too early": token(nbf=time.time() + 300),
        "start as text": token(nbf="9999999999"),
        "changed claims": f"{header}.{token(sub='bob').split('.')[1]}.{signature}",
        "no signature": f"{header}.{claims}.",
        "extension": token(headers={"crit": ["x"], "x": 1}),
        "role": token(**{**picky, "realm": {"roles": [site.owner]}}),
        "no database": token(**{**picky, "db": None}),
        **{it: it for it in ["..", "orrery_key_", "orrery_key_____", "orrery_access_AAAA", "web"]},
    }
    for why, text in wrong.items():
        assert site.api.query(text).status == 401, why
        with pytest.raises(psycopg.OperationalError, match="no valid token"):
            site.remote("web", "web", text)
    assert signature not in site.log()


def test_a_token_is_for_one_role_and_database_under_tls(site):
    assert site.api.query(token(), database="postgres").status == 403
    assert site.api.call("status", token()).status == 403
    for database, user in [("postgres", "web"), ("web", "job")]:
        with pytest.raises(psycopg.OperationalError, match="another role or database"):
            site.remote(database, user, token())
    with pytest.raises(psycopg.OperationalError, match="no rule"):
        site.remote("web", "web", token(), sslmode="disable")


def test_policies_read_claims_that_no_session_can_change(site):
    site.sql(
        "CREATE TABLE notes (owner text); INSERT INTO notes VALUES ('ann'), ('bob'); ALTER TABLE notes ENABLE ROW LEVEL SECURITY",
        f"CREATE POLICY own ON notes USING (owner = {SUBJECT}); GRANT ALL ON notes TO web; GRANT ALL ON SCHEMA public TO web",
        database="web",
    )
    owners, bob = "SELECT string_agg(owner, ',') FROM notes", """'{"sub":"bob"}'"""
    assert [site.api.query(token(sub=it), owners).value for it in ("ann", "bob", None)] == ["ann", "bob", None]
    with site.remote("web", "web", token()) as ann:
        for sql in [
            f'SET "Orrery.Claims" = {bob}',
            "RESET orrery.claims",
            f"SELECT set_config('orrery.claims', {bob}, false)",
            f"ALTER ROLE web SET orrery.claims = {bob}",
            f"CREATE FUNCTION f() RETURNS text LANGUAGE sql SET orrery.claims = {bob} AS $$ {owners} $$; SELECT f()",
        ]:
            assert code(ann, sql) == "55P02", sql
        ann.execute("RESET ALL")
        ann.execute("DISCARD ALL")
        assert value(ann, owners) == "ann"
        ann.execute("CREATE PROCEDURE p() SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN ALTER ROLE web PASSWORD 'x'; END $$")
        for sql in ["CREATE API KEY mine", "ALTER ROLE web PASSWORD 'x'", "ALTER ROLE web SET statement_timeout = 1", "CALL p()"]:
            assert code(ann, sql) == "42501", sql
    with pytest.raises(psycopg.OperationalError, match="cannot be changed"):
        site.remote("web", "web", token(), options='-c orrery.claims={"sub":"bob"}')


@pytest.mark.slow
def test_a_session_ends_with_its_token(site):
    key = site.sql("CREATE API KEY brief FOR job", database="web")
    with site.remote("web", "web", token(exp=time.time() + 3)) as expiring, site.remote("web", "job", key) as revoked:
        assert value(revoked, "SELECT current_setting('orrery.claims')::jsonb") == {"role": "job", "api_key": "brief"}
        site.sql("DROP API KEY brief", database="web")
        assert site.api.query(key).status == 401
        assert until(lambda: code(revoked, "SELECT 1")) == until(lambda: code(expiring, "SELECT 1")) == "28P01"
        assert code(revoked, "SELECT 1") and revoked.closed


def test_a_null_claim_is_missing_and_a_nul_is_refused(site):
    claims = {"iss": "pem", "aud": "orrery", "exp": time.time() + 600, "team": None, "Team": "chosen"}
    anonymous = jwt.encode(claims, RSA, "RS256")
    assert site.api.query(anonymous, "SELECT current_setting('request.jwt.claim.team', true) IS NULL").value is True
    assert site.api.query(token(sub="ann\0bob")).status == 401


@pytest.mark.own_suite
def test_an_open_transaction_loses_its_locks_after_its_token(site):
    with closing(site.remote("web", "web", token(exp=time.time() + 5))) as holder:
        holder.execute("BEGIN; SELECT pg_advisory_xact_lock(7)")
        site.sql("SELECT pg_advisory_xact_lock(7)", database="web")
        assert code(holder, "COMMIT") and holder.closed


def test_a_listener_ends_with_its_role_s_validity(site):
    key = site.sql("CREATE API KEY listening FOR job", database="web")
    with site.remote("web", "job", key) as listener:
        listener.execute("LISTEN news")
        site.sql("ALTER ROLE job VALID UNTIL '2001-01-01'")
        with pytest.raises(psycopg.Error):
            list(listener.notifies(timeout=60))
    site.sql("ALTER ROLE job VALID UNTIL 'infinity'")


def test_scopes_limit_issuers_and_keys(site):
    site.sql("CREATE TABLE menu (dish text); GRANT SELECT ON menu TO web", database="web")
    key = site.sql("CREATE API KEY page FOR web SCOPES rest, ingest", database="web")
    assert site.sql("SELECT scopes FROM orrery.api_keys WHERE name = 'page' AND is_valid", database="web") == "rest,ingest"
    for limited in token(iss="browser"), key:
        assert site.api.send("GET", "/rest/v1/menu", limited).status == 200
        assert site.api.query(limited).status == 403
        with pytest.raises(psycopg.OperationalError, match='lacks the scope "postgres"'):
            site.remote("web", "web", limited)
    with site.local("web") as admin:
        assert code(admin, "CREATE API KEY typo SCOPES rst") == "22023"
    assert "has no `scopes`" in site.log()


def test_a_schema_written_for_postgrest_keeps_its_guards(site):
    site.sql(
        "CREATE TABLE todos (owner text); INSERT INTO todos VALUES ('ann'), ('bob'); ALTER TABLE todos ENABLE ROW LEVEL SECURITY",
        "CREATE POLICY own ON todos USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub')",
        "CREATE VIEW asked AS SELECT current_setting('request.method') || current_setting('request.path') AS line",
        "GRANT ALL ON todos, asked TO web",
        database="web",
    )
    assert site.api.send("GET", "/rest/v1/asked", token()).body == [{"line": "GET/asked"}]
    with pytest.raises(psycopg.OperationalError, match="cannot be changed"):
        site.remote("web", "web", token(), options='-c request.jwt.claims={"sub":"bob"}')
    with site.remote("web", "web", token()) as ann:
        for name in "request.jwt.claims", "Request.JWT.claim.sub", "request.jwt.claim", "request.headers":
            assert code(ann, f"SELECT set_config('{name}', 'bob', false)") == "55P02"
        ann.execute("DISCARD ALL")
        assert code(ann, "TRUNCATE todos") == code(ann, "DO $$BEGIN TRUNCATE todos; END$$") == "42501"
        assert value(ann, "SELECT string_agg(owner, ',') FROM todos") == "ann"
        assert value(ann, "SELECT current_setting('request.jwt.claim.sub')") == "ann"


def test_the_audit_log_names_a_token_s_holder(site):
    site.sql("CREATE DATABASE ward", "ALTER DATABASE ward SET orrery.audit_after = 1000000")
    site.sql("CREATE TABLE patients (); GRANT SELECT ON patients TO web", "AUDIT ALL", database="ward")
    for credential in token(iss="set"), site.sql("CREATE API KEY kiosk FOR web", database="ward"):
        assert site.api.query(credential, "SELECT count(*) FROM patients", database="ward").status == 200
    details = "SELECT array_agg(detail ORDER BY id) FROM orrery.audit WHERE role = 'web' AND kind = 'read'"
    until(lambda: site.sql(details, database="ward") == ['iss="set" sub="ann"', 'api_key="kiosk"'])


def test_api_keys(site):
    site.sql("CREATE USER kim; CREATE USER lee", "CREATE DATABASE keys")
    with site.local("keys", "kim") as kim, site.local("keys", "lee") as lee:
        key = kim.execute("CREATE API KEY main VALID UNTIL '2999-01-01' RATE LIMIT 1000", prepare=True).fetchone()[0]
        old = value(kim, "CREATE API KEY old VALID UNTIL '2001-01-01'")
        with kim.transaction(force_rollback=True):
            undone = value(kim, "CREATE API KEY undone")
        listed = "SELECT name, role, rate_limit, is_valid FROM orrery.api_keys"
        assert kim.execute(listed).fetchall() == [("main", "kim", 1000, True), ("old", "kim", None, False)]
        assert lee.execute(listed).fetchall() == []
        refused = ["DROP API KEY main", "CREATE API KEY x FOR kim", "CREATE API KEY main"]
        assert [code(lee, it) for it in refused] == ["42501", "42501", "42710"]
    site.sql("CREATE DATABASE copied TEMPLATE keys")
    assert site.sql("SELECT bool_or(is_valid) FROM orrery.api_keys", database="copied") is False
    site.process.kill()
    site.process.wait()
    assert not any(key[-30:].encode() in it.read_bytes() for it in site.home.rglob("*") if it.is_file())
    site.start()
    assert site.api.query(key, "SELECT current_user || current_database()").value == "kimkeys"
    assert site.api.query(key, database="copied").status == 403
    assert {site.api.query(it).status for it in (old, undone, key[:-12] + "A" * 12)} == {401}
    site.sql("ALTER ROLE kim NOLOGIN")
    assert site.api.query(key).status == 403
    site.sql("DROP ROLE kim", "CREATE USER kim")
    assert site.api.query(key).status == 401


def test_keys_rotate_live(tmp_path):
    documents, requests = {}, []

    class Provider(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self.path)
            body = json.dumps(documents.get(self.path)).encode()
            self.send_response_only(200 if self.path in documents else 503)
            self.send_header("Content-Length", len(body))
            self.end_headers()
            self.wfile.write(body)

    provider, tls = HTTPServer((HOST, 0), Provider), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority = make_authority(tmp_path / "ca")
    tls.load_cert_chain(*certify(authority, "provider"))
    provider.socket = tls.wrap_socket(provider.socket, server_side=True)
    threading.Thread(target=provider.serve_forever, args=(0.02,), daemon=True).start()
    url = f"https://{HOST}:{provider.server_port}/realm"
    (tmp_path / "keys.pem").write_bytes(pem(RSA))
    config = issuer(url, "ca_file = 'ca/certificate.pem'", "refresh_seconds = 1") + issuer("pem", "key_file = 'keys.pem'")
    config = "failed_login_delay_ms = 0" + config + issuer("direct", f"jwks_url = '{url}/keys'", "ca_file = 'ca/certificate.pem'")
    with provider, site_in(tmp_path, config) as site:
        begun = time.monotonic()

        def status(algorithm, name=url):
            return site.api.query(token(algorithm, iss=name), database="postgres").status

        site.sql("CREATE USER web")
        discovery = {"issuer": "another", "jwks_uri": f"{url}/keys"}
        documents.update({"/realm/.well-known/openid-configuration": discovery, "/realm/keys": key_set("RS256")})
        assert (status("RS256"), status("RS256", "pem")) == (503, 200)
        discovery["issuer"] = url
        until(lambda: status("RS256") == 200)
        documents["/realm/keys"] = key_set("ES256")
        (tmp_path / "keys.pem").write_bytes(pem(KEYS["ES256"]))
        until(lambda: status("RS256") == 401 and status("ES256", "pem") == 200)
        assert (status("ES256"), status("RS256", "pem")) == (200, 401)
        documents.clear()
        until(lambda: status("EdDSA") == 401 and "503 Service" in site.log())
        assert status("ES256") == 200, "known keys outlast an outage"
        assert len(requests) <= 2 * (time.monotonic() - begun + 1)

        documents["/realm/keys"] = key_set("RS256")
        assert status("RS256", "direct") == 200
        documents.clear()
        site.reload(config)
        assert status("RS256", "direct") == 200, "known keys outlast a reload during an outage"
        documents["/realm/keys"] = key_set("ES256")
        site.reload(config)
        assert (status("RS256", "direct"), status("ES256", "direct")) == (401, 200), "a reload drops a removed key at once"
        provider.shutdown()


@pytest.mark.parametrize(
    ("config", "reason"),
    [
        (issuer("x"), "https only"),
        (issuer("x", "secret_file = 'key.pem'"), "no public key"),
        (issuer("x", "key_file = 'key.pem'"), "no JWK"),
    ],
)
def test_a_wrong_issuer_stops_the_start(tmp_path, config, reason):
    with pytest.raises(AssertionError, match=reason):
        Site(tmp_path, config)


def test_login_and_refresh(site):
    site.sql("CREATE USER ann PASSWORD 'pässword'")
    ann = {"user": "ann", "password": "pässword", "database": "web"}
    first = site.api.call("login", **ann).body
    assert (first["expires_in"], site.api.query(first["access_token"]).value) == (900, "ann")
    second = site.api.call("login", refresh_token=first["refresh_token"]).body
    assert site.api.query(second["access_token"]).value == "ann"
    assert site.api.query(second["access_token"], database="postgres").status == 403
    for text in [first["refresh_token"], first["refresh_token"].replace("refresh", "access")]:
        assert site.api.query(text).status == 401
    for status, change in [
        (401, {"password": "wrong"}),
        (401, {"user": "nobody"}),
        (401, {"password": "wrong", "database": "none"}),
        (404, {"database": "none"}),
        (403, {"user": "web", "password": "web"}),
        (400, {"password": None}),
    ]:
        assert site.api.call("login", **{**ann, **change}).status == status, change
    site.sql("ALTER ROLE ann PASSWORD 'new'")
    assert site.api.query(second["access_token"]).status == site.api.call("login", refresh_token=second["refresh_token"]).status == 401


def test_refreshing_does_not_prolong_a_login(tmp_path):
    with site_in(tmp_path, "refresh_token_seconds = 2") as site:
        site.sql("CREATE USER ann PASSWORD 'right'")
        tokens = site.api.call("login", user="ann", password="right", database="postgres").body

        def refresh():
            tokens.update(site.api.call("login", refresh_token=tokens["refresh_token"]).body)
            return tokens.get("error")

        assert until(refresh)["detail"] == site.api.query(tokens["access_token"]).body["error"]["detail"] == "It has expired."


def test_failed_logins_are_slowed_down(tmp_path):
    with ThreadPoolExecutor(3) as pool, site_in(tmp_path, "failed_login_delay_ms = 1000") as site:
        site.sql("CREATE USER ann PASSWORD 'right'; CREATE USER bob PASSWORD 'right'")

        def guess():
            return site.api.call("login", user="ann", password="wrong", database="postgres")

        assert {guess().status for _ in range(4)} == {401}
        begun = time.monotonic()
        with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
            site.remote("postgres", "ann", "wrong")
        site.remote("postgres", "ann", "right").close()
        assert time.monotonic() - begun >= 1
        site.reload("failed_login_delay_ms = 8000")
        assert {guess().status for _ in range(5)} == {401}
        guesses = [pool.submit(guess) for _ in range(2)]
        refused = until(lambda: next((it.result() for it in guesses if it.done()), None))
        assert (refused.status, refused.headers["Retry-After"]) == (429, "10")
        with pytest.raises(psycopg.OperationalError, match="too many failed logins"):
            site.remote("postgres", "ann", "right")
        site.remote("postgres", "bob", "right").close()


def make_authority(folder):
    folder.mkdir()
    make_certificate(folder)
    (folder / "index").touch()
    (folder / "number").write_text("01")
    (folder / "ca.cnf").write_text("[ca]\ndefault_ca=own\n[own]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\ndefault_crl_days=1")
    return folder


def certify(authority, name):
    key = f"-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout {name}.key"
    more = f"-CA certificate.pem -CAkey key.pem -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{HOST}"
    run(*f"openssl req -x509 {key} -out {name}.pem -subj /O=shop/CN={name} {more}".split(), folder=authority)
    return authority / f"{name}.pem", authority / f"{name}.key"


def test_client_certificates(tmp_path):
    authority = make_authority(tmp_path / "ca")
    ann, bob, forged = certify(authority, "ann"), certify(authority, "bob"), certify(make_authority(tmp_path / "other"), "ann")
    config = "tls_client_ca = 'ca/certificate.pem'\n"
    config += "rules = ['hostssl all ann all cert', 'hostssl all all all scram-sha-256 clientcert=verify-full']\n"
    with site_in(tmp_path, config) as site:

        def enters(user, files=("none", "none"), password="wrong"):
            try:
                site.remote("postgres", user, password, sslcert=str(files[0]), sslkey=str(files[1])).close()
            except psycopg.OperationalError:
                return False
            return True

        key = site.sql("CREATE USER ann; CREATE USER bob PASSWORD 'right'", "CREATE API KEY hers FOR ann")
        assert [enters("ann", ann), enters("ann"), enters("ann", bob), enters("ann", forged)] == [True, False, False, False]
        assert [enters("bob", bob, "right"), enters("bob", bob), enters("bob", password="right")] == [True, False, False]
        assert site.api.query(key).status == 403
        site.api.tls.load_cert_chain(*ann)
        assert (site.api.query(key).value, site.api.query("").status) == ("ann", 401)
        for action in ["-revoke ann.pem", "-gencrl -out revoked.pem"]:
            run(*f"openssl ca -config ca.cnf -cert certificate.pem -keyfile key.pem {action}".split(), folder=authority)
        site.reload(config + "tls_client_crl = 'ca/revoked.pem'")
        assert [enters("ann", ann), enters("bob", bob, "right")] == [False, True]


def test_tokens_and_limits_hold_on_every_node(tmp_path):
    (tmp_path / "keys.pem").write_bytes(pem(RSA))
    config = "rules = []" + issuer("pem", "key_file = 'keys.pem'", "database = 'postgres'")
    (tmp_path / "orrery.toml").write_text(config)
    with cluster_in(tmp_path, "--config", "orrery.toml") as cluster:
        apis = {node: Api(f"{HOST}:{port}") for node, port in zip(NODES, free_ports(3), strict=True)}
        for node, api in apis.items():
            cluster.start(node, "--http", api.address)
        cluster.found()
        follower = cluster.follower()
        cluster.value("CREATE USER web PASSWORD 'right'; CREATE TABLE notes (owner text); GRANT ALL ON notes TO web")
        key, slow = (cluster.value(f"CREATE API KEY {it}", follower) for it in ("main FOR web", "slow FOR web RATE LIMIT 1"))
        access = apis[follower].call("login", user="web", password="right", database="postgres").body["access_token"]
        insert = f"INSERT INTO notes SELECT {SUBJECT} RETURNING owner"
        for api in apis.values():
            assert [api.query(it, insert).value for it in (key, access, token())] == [None, None, "ann"]
        until(lambda: apis[follower].query(slow, insert).status == 429)
        cluster.value("DROP API KEY main", follower)
        assert {api.query(key).status for api in apis.values()} == {401}
        cluster.value("CREATE DATABASE second")
        cluster.value("ALTER DATABASE postgres SET orrery.quota_bytes = 1")
        assert {api.query(access, insert).status for api in apis.values()} == {507}
        with psycopg.connect(cluster.address(follower), dbname="second", autocommit=True) as second:
            key = value(second, "CREATE API KEY main FOR web")
        assert {api.query(key, "SELECT current_database()").value for api in apis.values()} == {"second"}
        until(lambda: apis[follower].query(slow).status == 200)
