"""Each port gets its largest legal input from a user with little memory. The server, which may not grow much, answers or refuses."""

import contextlib
import gzip
import re
import resource
import socket
from http.client import HTTPSConnection

import psycopg
import pyarrow as pa
import pymysql
import pytest
import redis
from adbc_driver_flightsql import dbapi
from harness import HOST
from sites import site_in

MIB = 1 << 20
PROCESS_BYTES = 512 * MIB
HTTP_BYTES = 16 * MIB - 1000
MESSAGE_BYTES = 64 * MIB - 1000


@pytest.fixture
def database():
    """These tests do not use the shared server."""


@pytest.fixture
def site(tmp_path):
    config = "".join(f"{name} = '{HOST}:0'\n" for name in ("redis", "mysql", "flight"))
    with site_in(tmp_path, config + "user_memory_mb = 32\noptions = 'memory=64MB'") as site:
        site.sql("CREATE USER app SUPERUSER PASSWORD 'secret'", "CREATE TABLE t (n int CHECK (n > 0), body text)")
        site.ports = {name: int(port) for name, port in re.findall(r'protocol="(\w+)" on=\S+:(\d+)', site.log())}
        resource.prlimit(site.process.pid, resource.RLIMIT_DATA, (PROCESS_BYTES, PROCESS_BYTES))
        yield site
        assert site.sql("SELECT 1") == 1


def filled(start, item, end, size):
    return start + item * ((size - len(start) - len(end)) // len(item)) + end


HTTP_BODIES = {
    "rest rows": ("/rest/v1/t", "[", '{"n":0},', '{"n":0}]'),
    "parameters": ("/api/v1/query", '{"sql":"SELECT $1","params":[', "0,", "0]}"),
    "array": ("/api/v1/query", '{"sql":"SELECT cardinality($1::int[])","params":[[', "0,", "0]]}"),
    "statements": ("/api/v1/transaction", '{"statements":[', '{"sql":"?"},', '{"sql":"?"}]}'),
    "mcp": ("/api/v1/mcp", '{"jsonrpc":"2.0","id":1,"method":"ping","params":{"a":[', '{"a":0},', "0]}}"),
}


def post(site, path, body, headers=()):
    key = site.sql("CREATE API KEY large FOR app")
    with contextlib.closing(HTTPSConnection(site.api.address, context=site.api.tls)) as http:
        # The server may answer before it has read all.
        with contextlib.suppress(OSError):
            http.request("POST", path, body, {"Authorization": f"Bearer {key}", "Content-Type": "application/json", **dict(headers)})
        response = http.getresponse()
        return response.status, response.read(300)


@pytest.mark.slow
@pytest.mark.parametrize("kind", HTTP_BODIES)
def test_http(site, kind):
    path, *parts = HTTP_BODIES[kind]
    status, body = post(site, path, filled(*parts, HTTP_BYTES))
    assert status in (200, 400, 409, 413, 503), body


def test_line_protocol(site):
    lines = "".join(f"cpu,host={number:040} load=1\n" for number in range(500_000))
    status, body = post(site, "/api/v2/write?bucket=postgres", gzip.compress(lines.encode(), 1), {"Content-Encoding": "gzip"})
    assert status == 413, body


@pytest.mark.parametrize("query", ["SELECT %s::int[]", "SELECT %s::text::int[]", "SELECT '{}'::int[]"])
def test_postgresql_array(site, query):
    array = filled("{", "0,", "0}", 16 * MIB)
    with site.local("postgres") as connection, pytest.raises(psycopg.errors.OutOfMemory):
        connection.execute(query.format(array), [array] * query.count("%s"))


def test_postgresql_message(site):
    # libpq would take minutes to send it.
    with contextlib.closing(site.local("postgres")) as connection:
        with socket.fromfd(connection.fileno(), socket.AF_UNIX, socket.SOCK_STREAM) as raw:
            raw.settimeout(120)
            raw.sendall(b"B" + (4 + 1000 * MIB).to_bytes(4))
            for _ in range(1000):
                raw.sendall(bytes(MIB))
            assert b"53200" in raw.recv(1000)


@pytest.mark.parametrize("parts", [("SELECT 0 IN (", "0,", "0)"), ("INSERT INTO t VALUES (0, '", "x", "')")])
def test_mysql(site, parts):
    login = {"user": "app", "password": "secret", "database": "postgres", "max_allowed_packet": 64 * MIB}
    with pymysql.connect(host=HOST, port=site.ports["mysql"], **login) as db:
        with pytest.raises(pymysql.Error):
            db.query(filled(*parts, MESSAGE_BYTES))
        db.query("SELECT 1")


FLIGHT_COLUMNS = {
    "bits": lambda: pa.repeat(False, 50_000_000),
    "dictionary": lambda: pa.DictionaryArray.from_arrays([0] * 400, ["x" * MIB]),
    "text": lambda: pa.array(["x" * MESSAGE_BYTES]),
}


@pytest.mark.parametrize("kind", FLIGHT_COLUMNS)
def test_flight(site, kind):
    options = {
        "username": "app",
        "password": "secret",
        "adbc.flight.sql.client_option.tls_root_certs": site.certificate.read_text(),
        "adbc.flight.sql.client_option.with_max_msg_size": str(64 * MIB),
    }
    with dbapi.connect(f"grpc+tls://{HOST}:{site.ports['flight']}", db_kwargs=options) as db, db.cursor() as cursor:
        with pytest.raises(dbapi.Error, match="54000"):
            cursor.executemany("INSERT INTO t VALUES (0, $1)", pa.table({"body": FLIGHT_COLUMNS[kind]()}))
        db.rollback()


def test_redis(site):
    client = redis.Redis(HOST, site.ports["redis"], username="app", password="secret", retry=None, socket_timeout=120)
    transaction = client.pipeline()
    for key in range(7):
        transaction.setrange(key, MESSAGE_BYTES, "x")
    with pytest.raises(redis.ResponseError, match="out of memory"):
        transaction.execute()
    with pytest.raises(redis.ResponseError, match=r"memory|too large"):
        client.eval("local all = {} for i = 1, 100 do all[i] = string.rep('x', 2 ^ 20) .. i end", 0)
    with pytest.raises(redis.RedisError):
        client.mset(dict.fromkeys(range(4), "x" * MESSAGE_BYTES))
    assert client.dbsize() == 0
