"""REST's server CPU beside /api/v1/query, and ingest's rows a second beside COPY. It needs Linux and psycopg.

ORRERY=target/release/orrery python bench/protocols/http_port.py [ROUNDS]
"""

import json
import os
import re
import struct
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable
from datetime import datetime, timezone
from http.client import HTTPConnection
from pathlib import Path
from statistics import median
from typing import Any

import psycopg

ROUNDS = int(sys.argv[1]) if sys.argv[1:] else 7
SLICE_SECONDS = 0.5
HOSTS, STEPS, START = 100, 100, 1_700_000_000
SCHEMA = """
CREATE TABLE authors (id int PRIMARY KEY, name text);
CREATE TABLE books (id serial PRIMARY KEY, author int REFERENCES authors, title text);
INSERT INTO authors SELECT n, md5(n::text) FROM generate_series(0, 999) n;
INSERT INTO books (author, title) SELECT n % 1000, md5(n::text) FROM generate_series(1, 5000) n;
CREATE INDEX ON books (author);
ANALYZE
"""
BOOKS = "SELECT coalesce(json_agg(b), '[]') FROM (SELECT title FROM books WHERE author = a.id) b"
# A name, REST's path and body, and the same by hand.
CASES = [
    ("read by key", "authors?id=eq.#", "", "SELECT * FROM authors WHERE id = $1"),
    ("page of 100", "books?id=gt.#&order=id&limit=100", "", "SELECT * FROM books WHERE id > $1 ORDER BY id LIMIT 100"),
    ("embedding", "authors?select=name,books(title)&id=eq.#", "", f"SELECT name, ({BOOKS}) books FROM authors a WHERE id = $1"),
    ("insert", "books", '{"author": #, "title": "new"}', "INSERT INTO books (author, title) VALUES ($1, 'new')"),
]


class Bench:
    def __init__(self, pid: int, address: str, token: str, connection: psycopg.Connection[Any]) -> None:
        self.pid, self.http, self.token, self.connection = pid, HTTPConnection(address), token, connection

    def send(self, path: str, body: bytes) -> None:
        self.http.request("POST" if body else "GET", path, body or None, {"Authorization": f"Bearer {self.token}"})
        response = self.http.getresponse()
        text = response.read()
        assert response.status < 300, text

    def cpu_micros(self, path: str, body: str) -> float:
        """The server's, for one request."""
        # Linux's id of another process's CPU clock.
        clock = ~self.pid << 3 | 2
        before, end, count = time.clock_gettime(clock), time.monotonic() + SLICE_SECONDS, 0
        while time.monotonic() < end:
            key = str(count % 1000)
            self.send(path.replace("#", key), body.replace("#", key).encode())
            count += 1
        return (time.clock_gettime(clock) - before) / count * 1e6

    def rest(self) -> None:
        self.connection.execute(SCHEMA)
        for name, path, body, sql in CASES:
            query = f'{{"sql": {json.dumps(sql)}, "params": [#]}}'
            pairs = [(self.cpu_micros(f"/rest/v1/{path}", body), self.cpu_micros("/api/v1/query", query)) for _ in range(ROUNDS)]
            report(f"REST, {name}", "µs of CPU", "/api/v1/query", pairs)

    def ingest(self, path: str, encode: Callable[[range], bytes], table: str, row: str) -> None:
        """COPY loads as many rows of the same form into the same table. The first round creates it, and does not count."""
        pairs, series = [], [uuid.uuid4() for _ in range(HOSTS)]
        for number in range(ROUNDS + 1):
            seconds = range(START + number * STEPS, START + (number + 1) * STEPS)
            rows = (
                f"{datetime.fromtimestamp(at, timezone.utc)}\t{series[host]}\t{row % (host, at)}\n"
                for at in seconds
                for host in range(HOSTS)
            )
            body, text, begun = encode(seconds), "".join(rows), time.monotonic()
            self.send(path, body)
            sent = time.monotonic()
            with self.connection.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                copy.write(text)
            pairs.append((HOSTS * STEPS / (sent - begun), HOSTS * STEPS / (time.monotonic() - sent)))
        report(path, "rows a second", "COPY", pairs[1:])


def lines(seconds: range) -> bytes:
    return "".join(f"cpu,host=h{host},region=eu load={at}.5,tasks=3i {at}\n" for at in seconds for host in range(HOSTS)).encode()


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, value: bytes) -> bytes:
    return varint(number << 3 | 2) + varint(len(value)) + value


def write_request(seconds: range) -> bytes:
    """As Prometheus sends it, with the labels beside each sample. The Snappy block is one literal."""
    labels = [[(b"__name__", b"load"), (b"host", b"h%d" % host), (b"job", b"node")] for host in range(HOSTS)]
    series = [b"".join(field(1, field(1, name) + field(2, value)) for name, value in it) for it in labels]
    samples = [field(2, struct.pack("<BdB", 9, at + 0.5, 16) + varint(at * 1000)) for at in seconds]
    message = b"".join(field(1, it + sample) for sample in samples for it in series)
    return varint(len(message)) + struct.pack("<BI", 63 << 2, len(message) - 1) + message


def report(name: str, unit: str, peer: str, pairs: list[tuple[float, float]]) -> None:
    own, ratios = median(it[0] for it in pairs), [own / other for own, other in pairs]
    print(f"{name:20} {own:9,.0f} {unit}: {median(ratios):.2f} × {peer} ({min(ratios):.2f} to {max(ratios):.2f})")


def main() -> None:
    command = [os.path.abspath(os.environ["ORRERY"]), *"serve --data data --socket . --listen none --http 127.0.0.1:0".split()]
    with (
        tempfile.TemporaryDirectory() as home,
        subprocess.Popen(command, cwd=home, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as server,
    ):
        try:
            assert server.stdout
            told = re.search(r"http://(\S+)/ .* -p (\d+) -U (\S+)", server.stdout.readline() + server.stdout.readline(), re.DOTALL)
            assert told, "the server did not start"
            with psycopg.connect(host=home, port=told[2], user=told[3], dbname=told[3], autocommit=True) as connection:
                bench = Bench(server.pid, told[1], Path(home, "data/http.token").read_text().strip(), connection)
                bench.rest()
                bench.ingest("/write?precision=s", lines, "cpu", "0\th%d\teu\t%d.5\t3")
                bench.ingest("/prometheus/write", write_request, "prometheus", 'load\t{"host": "h%d", "job": "node"}\t%d.5')
        finally:
            server.terminate()


if __name__ == "__main__":
    main()
