"""An S3 bucket in memory that fails on demand, and a plain server that archives."""

import hashlib
import json
import os
import re
import subprocess
import threading
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

import psycopg
from nodes import HOST, until

# Small, so that listings have several pages.
PAGE_SIZE = 3
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def etag(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'


class Bucket(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__((HOST, 0), Handler)
        self.objects: dict[str, bytes] = {}
        self.lock = threading.Lock()
        self.is_down = False
        self.range_count = 0
        # Called after each request has taken effect. If it returns true, the answer is lost.
        self.after: Callable[[], bool] = lambda: False

    def listing(self, query: dict[str, str]) -> bytes:
        prefix = query["prefix"]
        names = {prefix + "".join(key[len(prefix) :].partition("/")[:2]) for key in self.objects if key.startswith(prefix)}
        page = sorted(it for it in names if it > query.get("continuation-token", ""))[:PAGE_SIZE]
        folder, file = "<CommonPrefixes><Prefix>{}</Prefix></CommonPrefixes>", "<Contents><Key>{}</Key></Contents>"
        items = "".join((folder if it.endswith("/") else file).format(it) for it in page)
        more = f"<NextContinuationToken>{page[-1]}</NextContinuationToken>" if len(page) == PAGE_SIZE else ""
        return f"<ListBucketResult><Prefix>{prefix}</Prefix>{items}{more}</ListBucketResult>".encode()


class Handler(BaseHTTPRequestHandler):
    server: Bucket

    def perform(self, body: bytes) -> tuple[int, bytes]:
        url, objects = urlsplit(self.path), self.server.objects
        key = unquote(url.path).removeprefix("/backups/")
        if self.server.is_down:
            return 503, b"<Error><Code>SlowDown</Code></Error>"
        if url.query:
            return 200, self.server.listing(dict(parse_qsl(url.query)))
        if key in objects and (span := re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers["Range"] or "")):
            self.server.range_count += 1
            return 206, objects[key][int(span[1]) : int(span[2]) + 1]
        if self.command == "GET":
            return (200, objects[key]) if key in objects else (404, b"<Error><Code>NoSuchKey</Code></Error>")
        if self.command == "DELETE":
            objects.pop(key, None)
            return 204, b""
        if self.headers["If-Match"] not in (None, etag(objects.get(key, b""))) or self.headers["If-None-Match"] and key in objects:
            return 412, b""
        objects[key] = body
        return 200, b""

    def do_GET(self) -> None:
        length = int(self.headers["Content-Length"] or 0)
        with suppress(ConnectionError):
            if len(body := self.rfile.read(length)) < length:
                return
            with self.server.lock:
                status, answer = self.perform(body)
                if self.server.after():
                    return
            self.send_response_only(status)
            self.send_header("ETag", etag(body or answer))
            self.send_header("Content-Length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

    do_PUT = do_DELETE = do_GET


class Site:
    """A folder with data directories, and the S3 endpoint of all programs that run in it."""

    def __init__(self, home: Path, bucket: Bucket) -> None:
        self.home, self.bucket, self.archive = home, bucket, "s3://backups/site"
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
        self.environment.update(AWS_ENDPOINT_URL=f"http://{HOST}:{bucket.server_port}", AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY="key")
        self.processes: list[subprocess.Popen[str]] = []
        self.restore_count = 0

    def orrery(self, *arguments: str) -> str:
        """What it prints, or its error."""
        command = [os.environ["ORRERY"], *arguments]
        done = subprocess.run(command, cwd=self.home, env=self.environment, capture_output=True, text=True, check=False)
        return (done.stderr if done.returncode else done.stdout).strip()

    def restored(self, sql: str, *more: str, database: str = "postgres") -> str:
        """The answer of a restored database, or the restore's error."""
        self.restore_count += 1
        said = self.orrery("restore", self.archive, "--data", f"restored{self.restore_count}", *more)
        file = self.home / f"restored{self.restore_count}/{database}.db"
        return self.orrery(str(file), "-At", "-c", sql) if file.exists() else said


class Archiver:
    """A running server with `--archive`."""

    def __init__(self, site: Site, *more: str, data: str = "data") -> None:
        self.data, self.log = site.home / data, site.home / f"{data}.log"
        words = f"serve --data {data} --socket . --listen {HOST}:0 --http {HOST}:0 --trust -o memtable=1MB".split()
        with self.log.open("a") as log:
            command = [os.environ["ORRERY"], *words, "--archive", site.archive, *more]
            self.process = subprocess.Popen(command, cwd=site.home, env=site.environment, stdout=subprocess.PIPE, stderr=log, text=True)
        site.processes.append(self.process)
        assert self.process.stdout
        with self.process.stdout as out:
            told = re.search(r"browser: (\S+).* -p (\d+) -U (\S+)", out.readline() + out.readline(), re.DOTALL)
        assert told, self.log.read_text()
        self.url, self.port, self.user = told.groups()

    def sql(self, *statements: str, database: str = "postgres") -> Any:
        with psycopg.connect(host=HOST, port=self.port, user=self.user, dbname=database, autocommit=True) as connection:
            cursor = [connection.execute(it) for it in statements][-1]
            return cursor.fetchall()[0][0] if cursor.description else None

    def now(self) -> str:
        return str(self.sql("SELECT to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US+00')"))

    def get(self, route: str) -> str:
        headers = {"Authorization": f"Bearer {(self.data / 'http.token').read_text().strip()}"}
        with DIRECT.open(urllib.request.Request(f"{self.url}api/v1/{route}", headers=headers)) as response:
            return str(response.read().decode())

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.get("status"))["archive"])

    def alert(self, kind: str) -> str:
        """Waits for an alert, and returns its message."""
        return str(until(lambda: next((it["message"] for it in self.status()["alerts"] if it["kind"] == kind), None)))

    def wait(self, field: str = "through", database: str = "postgres") -> None:
        """Waits until a time in the database's status has reached the present."""
        now = self.now()
        until(lambda: any(it["name"] == database and (it[field] or "") >= now for it in self.status()["databases"]))

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait() == 0, self.log.read_text()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@contextmanager
def site_in(home: Path) -> Iterator[Site]:
    with Bucket() as bucket:
        threading.Thread(target=bucket.serve_forever, args=[0.02]).start()
        site = Site(home, bucket)
        try:
            yield site
        finally:
            for process in site.processes:
                process.kill()
                process.wait()
            bucket.shutdown()
