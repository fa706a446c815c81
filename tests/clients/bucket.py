"""A bucket in memory that speaks as S3 or Google Cloud Storage and fails on demand, and a plain server that archives."""

import hashlib
import itertools
import json
import os
import re
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

import psycopg
from nodes import HOST, until

# Small, so that listings have several pages.
PAGE_SIZE = 3
# The caller's settings must not lead a program off this machine.
CLOUD_VARIABLE = re.compile(r"(AWS|GOOGLE|AZURE)_.*|.*_PROXY", re.IGNORECASE)
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def etag(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'


@dataclass
class Asked:
    method: str
    key: str
    query: dict[str, str]
    headers: Message
    body: bytes


@dataclass
class Answer:
    status: int
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    # The connection is closed after so many bytes of the body.
    cut_at: int | None = None
    delay_seconds: float = 0


def refusal(status: int, code: str) -> Answer:
    return Answer(status, f"<Error><Code>{code}</Code></Error>".encode())


class Bucket(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__((HOST, 0), Handler)
        self.url = f"http://{HOST}:{self.server_port}"
        self.objects: dict[str, bytes] = {}
        self.generations: dict[str, int] = {}
        self.uploads: dict[str, dict[int, bytes]] = {}
        self.numbers = itertools.count(2)
        self.lock = threading.Lock()
        self.is_down = False
        self.request_count = self.range_count = self.received_bytes = self.sent_bytes = 0
        # It may answer in the bucket's place.
        self.fault: Callable[[Asked], Answer | None] = lambda _: None
        # Called after each request has taken effect. If it returns true, the answer is lost.
        self.after: Callable[[], bool] = lambda: False

    def perform(self, asked: Asked) -> Answer:
        if self.is_down:
            return refusal(503, "SlowDown")
        if "list-type" in asked.query:
            return Answer(200, self.listing(asked.query))
        if "uploads" in asked.query or "uploadId" in asked.query:
            return self.upload_in_parts(asked)
        if asked.method == "DELETE":
            self.objects.pop(asked.key, None)
            return Answer(204)
        if asked.method == "PUT":
            return self.write(asked, asked.body)
        if asked.key not in self.objects:
            return refusal(404, "NoSuchKey")
        body, headers = self.objects[asked.key], self.describe(asked.key)
        if asked.headers["If-Match"] not in (None, etag(body)):
            return Answer(412)
        if span := re.fullmatch(r"bytes=(\d+)-(\d+)", asked.headers["Range"] or ""):
            self.range_count += 1
            first, last = int(span[1]), min(int(span[2]), len(body) - 1)
            return Answer(206, body[first : last + 1], headers | {"Content-Range": f"bytes {first}-{last}/{len(body)}"})
        return Answer(200, body, headers)

    def write(self, asked: Asked, body: bytes) -> Answer:
        old = self.objects.get(asked.key)
        generation = "0" if old is None else str(self.generations.get(asked.key))
        if (
            asked.headers["If-Match"] not in (None, etag(old or b""))
            or (asked.headers["If-None-Match"] and old is not None)
            or asked.headers["x-goog-if-generation-match"] not in (None, generation)
        ):
            return Answer(412)
        self.objects[asked.key], self.generations[asked.key] = body, next(self.numbers)
        return Answer(200, b"", self.describe(asked.key))

    def describe(self, key: str) -> dict[str, str]:
        generation = str(self.generations.get(key))
        return {"ETag": etag(self.objects[key]), "Last-Modified": "Thu, 01 Jan 2026 00:00:00 GMT", "x-goog-generation": generation}

    def upload_in_parts(self, asked: Asked) -> Answer:
        if "uploads" in asked.query:
            self.uploads[name := str(next(self.numbers))] = {}
            return Answer(200, f"<InitiateMultipartUploadResult><UploadId>{name}</UploadId></InitiateMultipartUploadResult>".encode())
        if asked.method == "PUT":
            self.uploads[asked.query["uploadId"]][int(asked.query["partNumber"])] = asked.body
            return Answer(200, b"", {"ETag": etag(asked.body), "x-amz-checksum-sha256": asked.headers["x-amz-checksum-sha256"]})
        parts = self.uploads.pop(asked.query["uploadId"])
        if asked.method == "DELETE":
            return Answer(204)
        tag = self.write(asked, b"".join(parts[number] for number in sorted(parts))).headers["ETag"]
        return Answer(200, f"<CompleteMultipartUploadResult><ETag>{tag}</ETag></CompleteMultipartUploadResult>".encode())

    def listing(self, query: dict[str, str]) -> bytes:
        prefix = query.get("prefix", "")
        names = {key for key in self.objects if key.startswith(prefix)}
        if "delimiter" in query:
            names = {prefix + "".join(key[len(prefix) :].partition("/")[:2]) for key in names}
        page = sorted(name for name in names if name > query.get("continuation-token", ""))[:PAGE_SIZE]
        folder = "<CommonPrefixes><Prefix>{}</Prefix></CommonPrefixes>"
        file = "<Contents><Key>{}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
        items = "".join((folder if name.endswith("/") else file).format(name) for name in sorted(page, key=lambda name: name[-1] == "/"))
        more = f"<NextContinuationToken>{page[-1]}</NextContinuationToken>" if len(page) == PAGE_SIZE else ""
        return f"<ListBucketResult><Prefix>{prefix}</Prefix>{items}{more}</ListBucketResult>".encode()


class Handler(BaseHTTPRequestHandler):
    server: Bucket

    def do_GET(self) -> None:
        bucket, url, length = self.server, urlsplit(self.path), int(self.headers["Content-Length"] or 0)
        with suppress(ConnectionError):
            if len(body := self.rfile.read(length)) < length:
                return
            asked = Asked(self.command, unquote(url.path).removeprefix("/backups/"), dict(parse_qsl(url.query, True)), self.headers, body)
            with bucket.lock:
                answer = bucket.fault(asked) or bucket.perform(asked)
                sent = b"" if self.command == "HEAD" else answer.body[: answer.cut_at]
                bucket.request_count += 1
                bucket.received_bytes += length
                bucket.sent_bytes += len(sent)
                if bucket.after():
                    return
            time.sleep(answer.delay_seconds)
            self.send_response_only(answer.status)
            for name, value in (answer.headers | {"Content-Length": str(len(answer.body))}).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(sent)

    do_PUT = do_POST = do_DELETE = do_HEAD = do_GET


class Site:
    """A folder with data directories, and the S3 endpoint of all programs that run in it."""

    def __init__(self, home: Path, bucket: Bucket) -> None:
        self.home, self.bucket, self.archive = home, bucket, "s3://backups/site"
        self.environment = {name: value for name, value in os.environ.items() if not CLOUD_VARIABLE.fullmatch(name)}
        self.environment.update(AWS_ENDPOINT_URL=bucket.url, AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY="key")
        self.environment.update(AWS_EC2_METADATA_DISABLED="true")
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
