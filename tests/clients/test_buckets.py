"""Backups in buckets as the clouds have them: with roles, throttling, broken replies and a price for each request."""

import base64
import hashlib
import hmac
import itertools
import json
import os
import random
import subprocess
import tarfile
import time
import urllib.request
from email.utils import formatdate
from pathlib import Path

import pytest
from bucket import DIRECT, Answer, Archiver, refusal, site_in
from nodes import HOST, NODES, cluster_in, free_ports, until

COUNT = "SELECT count(*) FROM t"
SMALL = "CREATE TABLE t AS SELECT generate_series(1, 100) AS id"
MEGABYTES = "CREATE TABLE t AS SELECT n, sha512(n::text::bytea)::text || repeat(md5(n::text), 28) FROM generate_series(1, {}000) n"


@pytest.fixture
def site(tmp_path):
    with site_in(tmp_path) as made:
        yield made


def archive_and_restore(site, *flags):
    server = Archiver(site, *flags)
    server.sql(SMALL)
    server.wait()
    until(lambda: not server.status()["alerts"])
    assert site.restored(COUNT) == "100"
    return server


def manifest(site):
    return json.loads(site.bucket.objects["site/manifest"].splitlines()[0])


@pytest.mark.slow
def test_a_throttled_base_repeats_only_its_refused_objects(site):
    (site.home / "data").mkdir(mode=0o700)
    site.orrery("data/postgres.db", "-c", MEGABYTES.format(40))
    large = itertools.count(1)
    site.bucket.fault = lambda asked: refusal(503, "SlowDown") if len(asked.body) > 1 << 20 and next(large) % 3 == 0 else None
    Archiver(site).wait()
    assert next(large) > 3, "no upload was refused"
    assert site.bucket.received_bytes <= 1.7 * sum(map(len, site.bucket.objects.values()))
    assert site.restored(COUNT) == "40000"


@pytest.mark.slow
def test_a_base_outlasts_an_outage(site):
    (site.home / "data").mkdir(mode=0o700)
    site.orrery("data/postgres.db", "-c", MEGABYTES.format(20))
    uploads = []
    is_out = True

    def fault(asked):
        if "/base-" in asked.key and len(asked.body) > 1 << 20:
            uploads.append(asked.key)
            return refusal(500, "InternalError") if is_out and asked.key.endswith("1") else None
        return None

    site.bucket.fault = fault
    server = Archiver(site)
    assert "InternalError" in server.alert("storage")
    is_out = False
    server.wait()
    assert sum(key.endswith("0") for key in uploads) == 1
    assert site.restored(COUNT) == "20000"


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.slow), pytest.param(3, marks=pytest.mark.slow)])
def test_every_kind_of_bad_reply_is_outlasted(site, seed):
    rng, bucket = random.Random(seed), site.bucket

    def fault(asked):
        if rng.random() > 0.2:
            return None
        if "list-type" in asked.query:
            truncated = b"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"
            return Answer(200, rng.choice([b"<ListBucketResult><Name>ba", b"<html>Sign in</html>", b"", truncated]))
        if asked.method == "GET" and (answer := bucket.perform(asked)).status == 200 and rng.random() < 0.5:
            answer.cut_at = len(answer.body) // 2
            return answer
        if seed > 1 and rng.random() < 0.1:
            return Answer(500, delay_seconds=12)
        return rng.choice([refusal(503, "SlowDown"), refusal(400, "RequestTimeout"), Answer(429, headers={"Retry-After": "1"})])

    bucket.fault = fault
    server = Archiver(site)
    server.sql(SMALL)
    server.wait()
    bucket.fault = lambda _: None
    server.stop()
    bucket.fault = fault
    assert [site.restored(COUNT) for _ in range(2)] == ["100"] * 2


def test_a_wrong_page_is_no_empty_archive(site):
    site.bucket.fault = lambda _: Answer(404, b"<html>No such host</html>")
    assert "404 Not Found" in site.restored(COUNT)
    site.bucket.fault = lambda _: refusal(404, "NoSuchBucket")
    assert "NoSuchBucket" in site.restored(COUNT)


@pytest.mark.slow
def test_a_role_whose_credentials_expire(site):
    issued = {}

    def fault(asked):
        if asked.key == "/credentials":
            assert asked.headers["Authorization"] == "made-up"
            issued[token := f"token{len(issued)}"] = time.time() + 3
            expiration = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(issued[token]))
            credentials = {"AccessKeyId": "id", "SecretAccessKey": "key", "Token": token, "Expiration": expiration}
            return Answer(200, json.dumps(credentials).encode())
        if asked.method == "PUT" and not asked.headers["x-amz-checksum-sha256"]:
            return refusal(400, "InvalidRequest")
        return refusal(400, "ExpiredToken") if issued.get(asked.headers["x-amz-security-token"], 0) < time.time() else None

    site.bucket.fault = fault
    (site.home / "token").write_text("made-up")
    del site.environment["AWS_ACCESS_KEY_ID"], site.environment["AWS_SECRET_ACCESS_KEY"]
    assert "or a role" in site.restored(COUNT)
    site.environment["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = f"{site.bucket.url}/credentials"
    site.environment["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"] = "token"
    server = archive_and_restore(site)
    until(lambda: min(issued.values()) < time.time())
    server.sql("INSERT INTO t VALUES (0)")
    server.wait()
    assert site.restored(COUNT) == "101"


def test_a_throttling_with_status_400_is_outlasted(site):
    archive_and_restore(site).stop()
    refusals = [refusal(400, "Throttling")] * 2
    site.bucket.fault = lambda _: refusals.pop() if refusals else None
    assert (site.restored(COUNT), refusals) == ("100", [])


def test_a_proxy(site):
    site.environment.update(AWS_ENDPOINT_URL=f"http://{HOST}:{free_ports(1)[0]}", HTTP_PROXY=site.bucket.url)
    archive_and_restore(site)


def test_google_cloud_storage_fences_by_generation(site):
    site.archive = "gs://backups/site"
    account = {"gcs_base_url": site.bucket.url, "disable_oauth": True, "client_email": "", "private_key": "", "private_key_id": ""}
    site.environment["GOOGLE_SERVICE_ACCOUNT_KEY"] = json.dumps(account)
    site.bucket.fault = lambda asked: refusal(400, "InvalidArgument") if asked.method == "PUT" and asked.headers["If-Match"] else None
    assert "unfenced" not in archive_and_restore(site).log.read_text()


def test_storage_that_ignores_conditions_is_an_alert(site):
    site.bucket.fault = lambda asked: asked.headers.__delitem__("If-Match")
    assert "conditional writes" in Archiver(site).alert("unfenced")


@pytest.mark.own_suite
def test_azurite(site):
    [port], key = free_ports(1), os.urandom(32)
    program = Path(os.environ["NODE_MODULES"]) / ".bin/azurite-blob"
    command = f"{program} --blobHost {HOST} --blobPort {port} --inMemoryPersistence --disableTelemetry --skipApiVersionCheck --silent"
    accounts = {"AZURITE_ACCOUNTS": f"test:{base64.b64encode(key).decode()}"}
    site.processes.append(subprocess.Popen(command.split(), cwd=site.home, env=site.environment | accounts, text=True))

    def create_container():
        headers = {"x-ms-date": formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        signed = "PUT" + "\n" * 12 + "".join(f"{name}:{value}\n" for name, value in headers.items())
        signed += "/test/test/backups\nrestype:container"
        headers["Authorization"] = "SharedKey test:" + base64.b64encode(hmac.digest(key, signed.encode(), hashlib.sha256)).decode()
        try:
            return DIRECT.open(urllib.request.Request(f"http://{HOST}:{port}/test/backups?restype=container", None, headers, method="PUT"))
        except urllib.error.URLError as error:
            assert isinstance(error.reason, ConnectionError), error
            return None

    until(create_container).close()
    site.archive = "az://backups/site"
    site.environment.update(AZURE_STORAGE_ACCOUNT_NAME="test", AZURE_STORAGE_ACCOUNT_KEY=base64.b64encode(key).decode())
    site.environment.update(AZURE_STORAGE_ENDPOINT=f"http://{HOST}:{port}/test")
    (site.home / "debug.toml").write_text("log_level = 'debug'")
    server = archive_and_restore(site, "--archive-retention", "2s", "--archive-base-interval", "1s", "--config", "debug.toml")
    until(lambda: server.sql("UPDATE t SET id = id", "SELECT pg_sleep(0.2)") or "removed objects" in server.log.read_text())
    assert "unfenced" not in server.log.read_text()
    assert site.orrery(":memory:", "-c", "COPY (SELECT 7 AS a) TO 'az://backups/files/a.parquet'") == "COPY 1"
    assert site.orrery(":memory:", "-At", "-c", "SELECT a FROM 'az://backups/files/*.parquet'") == "7"


@pytest.mark.slow
def test_an_idle_server_says_so_and_wakes_for_a_commit(site):
    server = archive_and_restore(site)
    until(lambda: "idle_seconds" in manifest(site)["writer"])
    before = site.bucket.request_count
    for _ in range(3):
        server.wait()
    assert site.bucket.request_count == before
    server.sql("INSERT INTO t VALUES (0)")
    until(lambda: site.restored(COUNT) == "101")
    assert not server.status()["alerts"]


@pytest.mark.slow
def test_an_idle_cluster_is_quiet_and_still_fails_over(site, monkeypatch):
    for name, value in site.environment.items():
        monkeypatch.setenv(name, value)
    with cluster_in(site.home, "--archive", site.archive) as cluster:
        cluster.found()
        cluster.value(SMALL)
        until(lambda: site.restored(COUNT) == "100")
        until(lambda: "idle_seconds" in manifest(site)["writer"])
        time.sleep(3)
        before, session = site.bucket.request_count, manifest(site)["writer"]["session"]
        time.sleep(70)
        assert site.bucket.request_count - before <= 2 * len(NODES)
        assert manifest(site)["writer"]["session"] == session
        assert not any(cluster.status(node)["archive"]["alerts"] for node in NODES)
        cluster.kill(next(node for node in NODES if f"node {node} " in manifest(site)["writer"]["name"]))
        cluster.leader()
        cluster.value("INSERT INTO t VALUES (0)")
        until(lambda: site.restored(COUNT) == "101")


@pytest.mark.slow
def test_an_archive_of_ec3c169_is_restored_from_a_bucket_and_continued(site):
    with tarfile.open(Path(__file__).parents[2] / "cli/tests/data/released-ec3c169.tar.gz") as released:
        released.extractall(site.home, filter="data")
    old = site.home / "served"
    files = [path for path in (old / "archive").rglob("*") if path.is_file()]
    site.bucket.objects = {f"site/{path.relative_to(old / 'archive')}": path.read_bytes() for path in files}
    key = ("--key-file", "served/test.key")

    def count(data):
        site.orrery("restore", site.archive, "--data", data, *key)
        return int(site.orrery(f"{data}/shop.db", *key, "-At", "-c", "SELECT count(*) FROM facts"))

    before = count("first")
    server = Archiver(site, *key, data="served/directory")
    server.sql("INSERT INTO facts VALUES (30000, 1, 1, 'x')", database="shop")
    server.wait(database="shop")
    assert count("second") == before + 1
    assert "has a gap" not in server.log.read_text()
