"""Passwords and TLS, as libpq and OpenSSL check them."""

import json
import ssl
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import pytest
from harness import Connection, Server, make_certificate

pytestmark = pytest.mark.usefixtures("server")


@pytest.mark.parametrize("sslmode", ["disable", "require"])
def test_scram(server: Server, sslmode: str) -> None:
    with psycopg.connect(sslmode=sslmode, require_auth="scram-sha-256") as connection:
        assert connection.execute("SELECT current_user").fetchall() == [(server.user,)]
    for user in [server.user, "nobody"]:
        with pytest.raises(psycopg.OperationalError, match=f'password authentication failed for user "{user}"'):
            psycopg.connect(sslmode=sslmode, user=user, password="wrong")


def test_a_password_that_the_client_hashed(connection: Connection) -> None:
    connection.execute("CREATE ROLE ann LOGIN")
    connection.pgconn.change_password(b"ann", "pässword".encode())
    with psycopg.connect(user="ann", password="pässword") as hers:
        assert hers.info.parameter_status("is_superuser") == "off"


def test_a_verified_and_bound_channel(server: Server, tmp_path: Path) -> None:
    with psycopg.connect(sslmode="verify-full", sslrootcert=str(server.certificate), channel_binding="require") as connection:
        assert connection.pgconn.ssl_in_use
    with pytest.raises(psycopg.OperationalError, match="certificate verify failed"):
        psycopg.connect(sslmode="verify-full", sslrootcert=str(make_certificate(tmp_path)))


@pytest.mark.parametrize(("version", "number"), [("3.0", 30000), ("3.2", 30002)])
def test_protocol_versions(version: str, number: int) -> None:
    with psycopg.connect(min_protocol_version=version, max_protocol_version=version) as connection:
        assert connection.pgconn.full_protocol_version == number


def test_https(server: Server) -> None:
    def ask(token: str) -> tuple[int, object]:
        context = ssl.create_default_context(cafile=server.certificate)
        with closing(HTTPSConnection(urlsplit(server.url).netloc, context=context)) as https:
            https.request("POST", "/api/v1/query", json.dumps({"sql": "SELECT 6 * 7 AS n"}), {"Authorization": f"Bearer {token}"})
            response = https.getresponse()
            return response.status, json.load(response).get("rows")

    assert ask(server.token) == (200, [{"n": 42}])
    assert ask("wrong") == (401, None)
