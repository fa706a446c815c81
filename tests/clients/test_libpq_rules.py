"""URLs, variables and default files beside psql 18: the client connects where libpq does, and nowhere else."""

import os
import shutil
import subprocess

import pytest
from harness import HOST, run
from migration import postgres_source
from nodes import until

SCRAM = "postgresql://scram:pass%3Aword@localhost:{port}/postgres"
BARE = "postgresql://scram@localhost:{port}/postgres"
RULES = """
local all postgres trust
host all postgres 127.0.0.1/32 trust
hostnossl all plain 127.0.0.1/32 scram-sha-256
hostssl all scram 127.0.0.1/32 scram-sha-256
hostssl all clear 127.0.0.1/32 password
hostssl all certified 127.0.0.1/32 cert
"""
AUTHORITY = "[ca]\ndefault_ca = own\n[own]\ndatabase = index\ncrlnumber = number\ndefault_md = sha256\ndefault_crl_days = 1\n"


def certify(folder, name, subject, signer=None, extensions=""):
    """Without extensions it is of version 1 before OpenSSL 3.2, as by the recipe of PostgreSQL's manual."""
    request = f"openssl req -newkey rsa:2048 -nodes -keyout {name}.key -subj /CN={subject}"
    if not signer:
        return run(*f"{request} -x509 -out {name}.crt".split(), folder=folder)
    (folder / "extensions").write_text(extensions)
    signing = f"openssl x509 -req -CA {signer}.crt -CAkey {signer}.key -out {name}.crt" + " -extfile extensions" * bool(extensions)
    return run(*signing.split(), folder=folder, given=run(*request.split(), folder=folder))


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    folder = tmp_path_factory.mktemp("libpq")
    certify(folder, "ca", "ca")
    certify(folder, "other", "other")
    certify(folder, "old", "localhost", "ca")
    certify(folder, "new", "localhost", "ca", "subjectAltName=DNS:db.example.com")
    certify(folder, "client", "certified", "ca")
    (folder / "ca.cnf").write_text(AUTHORITY)
    (folder / "index").touch()
    (folder / "number").write_text("01")
    for step in ("-gencrl -out empty.crl", "-revoke new.crt", "-gencrl -out revoked.crl"):
        run(*f"openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key {step}".split(), folder=folder)
    return folder


@pytest.fixture(scope="module")
def source():
    with postgres_source(18) as running, running.connect("postgres") as admin:
        for role in ("scram", "plain", "clear", "certified"):
            admin.execute(f"CREATE USER {role} SUPERUSER PASSWORD 'pass:word'")
        (running.home / "data/pg_hba.conf").write_text(RULES)
        yield running


def present(source, files, name):
    """Makes the server show a certificate."""
    if source.certificate.read_bytes() != (files / f"{name}.crt").read_bytes():
        shutil.copyfile(files / f"{name}.crt", source.certificate)
        shutil.copyfile(files / f"{name}.key", source.home / "key.pem")
        with source.connect("postgres") as admin:
            loaded = admin.execute("SELECT pg_conf_load_time(), pg_reload_conf()").fetchone()[0]
            until(lambda: admin.execute("SELECT pg_conf_load_time()").fetchone()[0] > loaded)


def outcomes(source, files, home, url, variables=None, home_files=None):
    """Whether psql connects, and what the client says unless it does."""
    for name, (text, mode) in (home_files or {}).items():
        (path := home / name).parent.mkdir(exist_ok=True)
        path.write_text((files / text[1:]).read_text() if text.startswith("@") else text.format(port=source.port))
        path.chmod(mode)
    url = url.format(port=source.port, files=files, socket=source.home)
    environment = {"HOME": str(home), "PATH": os.environ["PATH"], **(variables or {})}

    def attempt(*command):
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    theirs = attempt(source.programs / "psql", "-Xw", url, "-c", "")
    ours = attempt(os.environ["ORRERY"], "migrate", url, home / "target", "--check", "--pg-dump", source.programs / "pg_dump")
    assert "pass:word" not in ours.stderr
    return theirs.returncode == 0, ours.stderr if ours.returncode else None


CASES = [
    (True, SCRAM + "?sslmode=require&channel_binding=require"),
    (True, SCRAM + "?channel_binding=require&ssl_max_protocol_version=TLSv1.2"),
    (True, SCRAM + "?target_session_attrs=read-write&keepalives=1&keepalives_idle=30&keepalives_count=3&tcp_user_timeout=9000"),
    (True, SCRAM + "?application_name=job@host&client_encoding=utf8&gssencmode=prefer&ssl=true&load_balance_hosts=random"),
    (True, SCRAM + "?sslmode=verify-full&sslrootcert={files}/ca.crt"),
    (False, SCRAM.replace("localhost", HOST) + "?sslmode=verify-full&sslrootcert={files}/ca.crt"),
    (False, SCRAM + "?sslmode=require&sslrootcert={files}/other.crt"),
    (False, SCRAM + "?sslrootcert=system"),
    (False, SCRAM + "?sslrootcert=system&sslmode=require"),
    (True, SCRAM + "?sslmode=require&sslnegotiation=direct"),
    (False, SCRAM + "?sslnegotiation=direct"),
    (True, SCRAM + "?sslmode=allow"),
    (True, SCRAM + "?require_auth=scram-sha-256,md5"),
    (False, SCRAM + "?require_auth=!scram-sha-256"),
    (False, SCRAM + "?require_auth=md5,!none"),
    (False, SCRAM + "?gssencmode=require"),
    (False, SCRAM + "?ssl_max_protocol_version=TLSv1.1"),
    (False, SCRAM + "?target_session_attrs=standby"),
    (False, SCRAM + "?target_session_attrs=read-only"),
    (True, SCRAM + "?target_session_attrs=prefer-standby"),
    (False, SCRAM + "?sslmod=require"),
    (False, SCRAM + "?sslmode"),
    (False, SCRAM + "?sslmode="),
    (False, SCRAM + "?channel_binding="),
    (False, SCRAM, {"PGSSLMODE": ""}),
    (False, SCRAM + "?channel_binding=require", {}, {".postgresql/root.crt": ("@other.crt", 0o644)}),
    (True, SCRAM.replace("scram", "plain")),
    (False, SCRAM.replace("scram", "plain") + "?sslmode=require"),
    (False, SCRAM.replace("scram", "plain"), {"PGREQUIRESSL": "1"}),
    (False, SCRAM.replace("scram", "plain"), {"PGCHANNELBINDING": "require"}),
    (True, SCRAM.replace("scram", "clear")),
    (False, SCRAM.replace("scram", "clear"), {"PGCHANNELBINDING": "require"}),
    (False, SCRAM.replace("scram", "clear"), {"PGREQUIREAUTH": "scram-sha-256"}),
    (False, SCRAM.replace("scram", "postgres"), {"PGREQUIREAUTH": "scram-sha-256"}),
    (True, "postgresql:///postgres?host={socket}&port={port}&user=postgres"),
    (False, "postgresql:///postgres?host={socket}&port={port}&user=postgres&requirepeer=nobody"),
    (False, BARE),
    (True, BARE, {}, {".pgpass": ("# a\nother:*:*:*:wrong\r\nlocalhost:{port}:*:scram:pass\\:word\r\n", 0o600)}),
    (False, BARE, {}, {".pgpass": ("*:*:*:*:pass\\:word", 0o644)}),
    (True, "postgresql://", {"PGSERVICE": "a"}, {".pg_service.conf": ("[b]\n[a]\nhost=localhost\nport={port}\nuser=postgres\n", 0o600)}),
    (False, SCRAM + "?service=a", {}, {".pg_service.conf": ("[a]\nrequire_auth=md5\n", 0o600)}),
    (False, SCRAM + "?service=absent"),
    (True, SCRAM + "?sslmode=require", {}, {".postgresql/root.crt": ("@ca.crt", 0o644)}),
    (False, SCRAM + "?sslmode=require", {}, {".postgresql/root.crt": ("@other.crt", 0o644)}),
    *[
        (mode == 0o600 and not query, BARE.replace("scram", "certified") + query, {}, {
            ".postgresql/postgresql.crt": ("@client.crt", 0o644), ".postgresql/postgresql.key": ("@client.key", mode)})
        for mode, query in [(0o600, ""), (0o644, ""), (0o600, "?sslcertmode=disable")]
    ],
]


@pytest.mark.slow
def test_the_client_connects_where_psql_does(source, files, tmp_path):
    present(source, files, "old")
    shutil.copyfile(files / "ca.crt", source.home / "ca.crt")
    with source.connect("postgres") as admin:
        admin.execute("ALTER SYSTEM SET ssl_ca_file = '../ca.crt'")
        loaded = admin.execute("SELECT pg_conf_load_time(), pg_reload_conf()").fetchone()[0]
        until(lambda: admin.execute("SELECT pg_conf_load_time()").fetchone()[0] > loaded)
    wrong = []
    for number, (connects, *case) in enumerate(CASES):
        (home := tmp_path / str(number)).mkdir()
        theirs, ours = outcomes(source, files, home, *case)
        # The client itself must refuse, and not only the pg_dump that it starts.
        if theirs != connects or (ours is None) != connects or "pg_dump" in (ours or ""):
            wrong.append((case, theirs, ours))
    assert wrong == []


@pytest.mark.parametrize(
    ("connects", "host", "query"),
    [
        (False, "localhost", ""),
        (True, "db.example.com", f"&hostaddr={HOST}"),
        (True, "db.example.com", f"&hostaddr={HOST}&sslcrl={{files}}/empty.crl"),
        (False, "db.example.com", f"&hostaddr={HOST}&sslcrl={{files}}/revoked.crl"),
    ],
)
def test_alternative_names_and_revocation(source, files, tmp_path, connects, host, query):
    present(source, files, "new")
    url = SCRAM.replace("localhost", host) + "?sslmode=verify-full&sslrootcert={files}/ca.crt" + query
    theirs, ours = outcomes(source, files, tmp_path, url)
    assert theirs == connects
    assert ours is None if connects else "invalid peer certificate" in ours
