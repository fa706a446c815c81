"""A server with a configuration of its own, for the tests of tokens and tenants."""

import json
import os
import re
import signal
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPMessage, HTTPSConnection
from pathlib import Path
from typing import Any

import psycopg
from harness import HOST, Connection, make_certificate
from nodes import until


@dataclass
class Reply:
    status: int
    body: Any
    headers: HTTPMessage

    @property
    def value(self) -> Any:
        assert self.status == 200, self.body
        return self.body["rows"][0][0]


@dataclass
class Api:
    address: str
    tls: ssl.SSLContext | None = None

    def call(self, route: str, token: str = "", **body: Any) -> Reply:
        return self.send("POST" if body else "GET", f"/api/v1/{route}", token, body)

    def send(self, method: str, path: str, token: str = "", body: Any = None, headers: dict[str, str] | None = None) -> Reply:
        with closing(HTTPSConnection(self.address, context=self.tls) if self.tls else HTTPConnection(self.address)) as http:
            http.request(method, path, json.dumps(body) if body else None, {"Authorization": f"Bearer {token}", **(headers or {})})
            response = http.getresponse()
            is_json = response.headers.get_content_type() == "application/json"
            return Reply(response.status, json.load(response) if is_json else response.read().decode(), response.headers)

    def query(self, token: str, sql: str = "SELECT current_user", **more: Any) -> Reply:
        return self.call("query", token, sql=sql, rows="arrays", **more)


def value(connection: Connection, sql: str) -> Any:
    cursor = connection.execute(sql)
    return cursor.fetchall()[0][0] if cursor.description else None


def code(connection: Connection, sql: str) -> str | None:
    """The SQLSTATE with which a statement fails."""
    try:
        connection.execute(sql)
    except psycopg.Error as error:
        return error.sqlstate or "lost"
    return None


class Site:
    def __init__(self, home: Path, config: str) -> None:
        self.home, self.certificate = home, make_certificate(home)
        self.configure(config)
        self.start()

    def configure(self, config: str) -> None:
        (self.home / "orrery.toml").write_text(f"tls_certificate = 'certificate.pem'\ntls_key = 'key.pem'\n{config}")

    def start(self) -> None:
        arguments = f"serve --data data --socket . --listen {HOST}:0 --http {HOST}:0 --config orrery.toml".split()
        with (self.home / "log").open("ab") as log:
            self.process = subprocess.Popen([os.environ["ORRERY"], *arguments], cwd=self.home, stdout=subprocess.PIPE, stderr=log)
        assert self.process.stdout
        with self.process.stdout as out:
            told = re.search(r"https://(\S+)/ .* -p (\d+) -U (\S+)", (out.readline() + out.readline()).decode(), re.DOTALL)
        assert told, self.log()
        address, self.port, self.owner = told.groups()
        self.api = Api(address, ssl.create_default_context(cafile=self.certificate))
        self.token = (self.home / "data/http.token").read_text().strip()

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait() == 0, self.log()

    def reload(self, config: str) -> None:
        count = self.log().count("reloaded the configuration")
        self.configure(config)
        self.process.send_signal(signal.SIGHUP)
        until(lambda: self.log().count("reloaded the configuration") > count)

    def log(self) -> str:
        return (self.home / "log").read_text()

    def local(self, database: str, user: str = "") -> Connection:
        """Through the socket, as any role."""
        return psycopg.connect(host=str(self.home), port=self.port, user=user or self.owner, dbname=database, autocommit=True)

    def remote(self, database: str, user: str, password: str, **more: Any) -> Connection:
        more = {"sslmode": "require", **more}
        return psycopg.connect(host=HOST, port=self.port, user=user, dbname=database, password=password, autocommit=True, **more)

    def sql(self, *statements: str, database: str = "postgres") -> Any:
        """The first value of the last statement, run by the server's owner."""
        with self.local(database) as connection:
            return [value(connection, it) for it in statements][-1]


@contextmanager
def site_in(home: Path, config: str = "") -> Iterator[Site]:
    site = Site(home, config)
    try:
        yield site
    finally:
        site.stop()
