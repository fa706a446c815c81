"""Continuous backup as docs/operating/backup.md describes it."""

import itertools
import json
import secrets
import shutil
import subprocess
import zlib
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import psycopg
import pytest
from bucket import Archiver, Site, site_in
from harness import run
from nodes import HOST, NODES, cluster_in, free_ports, until
from programs import daemon

CREATE = "CREATE TABLE t (id int, v text)"
COUNT = "SELECT count(*) FROM t"
ROW = "INSERT INTO t SELECT count(*) + 1 FROM t"
LARGE = "INSERT INTO t SELECT n, repeat(md5(n::text), 100) FROM generate_series(1, 500) n"
SHORT_SCHEDULE = ("--archive-retention", "2s", "--archive-base-interval", "1s")


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with site_in(tmp_path) as made:
        yield made


def test_a_server_is_restored_with_the_databases_and_roles_of_a_time(site: Site) -> None:
    site.archive = "archive"
    server = Archiver(site)
    server.sql("CREATE ROLE ann LOGIN", "CREATE DATABASE shop OWNER ann", "CREATE DATABASE old")
    server.wait(database="old")
    server.sql(CREATE, LARGE, "ALTER ROLE ann CONNECTION LIMIT 7", database="shop")
    before = server.now()
    server.sql("DROP DATABASE shop", "DROP ROLE ann", "ALTER DATABASE old RENAME TO new")
    until(lambda: not {"shop", "old"} & {it["name"] for it in server.status()["databases"]})
    server.stop()
    assert not list(server.data.glob("*-log/*"))
    said = site.orrery("restore", "archive", "--data", "latest")
    assert "new.db" in said and "old.db" not in said and "shop.db" not in said
    assert "then dropped" in site.orrery("restore", "archive", "--list")
    assert site.restored(COUNT, "--database", "shop", "--as", "again", database="again") == "500"
    assert "ends before that time" in site.restored(COUNT, "--to", "2100-01-01")
    assert "begins after that time" in site.restored(COUNT, "--to", "2001-01-01")

    empty = Archiver(site, data="empty")
    assert "archive of other data" in empty.alert("second_writer")
    empty.kill()

    assert "old.db" in site.orrery("restore", "archive", "--data", "earlier", "--to", before)
    server = Archiver(site, data="earlier")
    assert server.sql("SELECT rolconnlimit FROM pg_roles r JOIN pg_database ON datdba = r.oid WHERE datname = 'shop'") == 7
    server.sql(ROW, database="shop")
    server.wait(database="shop")
    assert site.restored(COUNT, database="shop") == "501"
    assert site.restored(COUNT, "--to", before, database="shop") == "500"


@pytest.mark.slow
def test_an_outage_stops_no_commit_and_leaves_no_gap(site: Site) -> None:
    server, moments = Archiver(site), []
    server.sql(CREATE)
    server.wait()
    site.bucket.is_down = True
    for end in (Archiver.kill, Archiver.stop):
        server.sql(LARGE, "CHECKPOINT", ROW, "CHECKPOINT", "CHECKPOINT")
        moments.append(server.now())
        assert "503 Service Unavailable: SlowDown" in server.alert("storage")
        end(server)
        server = Archiver(site)
    site.bucket.is_down = False
    server.wait()
    assert [site.restored(COUNT, "--to", it) for it in moments] == ["501", "1002"]
    assert 'orrery_archive_raised_alerts_total{kind="gap"} 0' in server.get("metrics")
    until(lambda: not server.status()["alerts"])


@pytest.mark.own_suite
def test_a_gap_and_a_second_writer_are_alerts(site: Site) -> None:
    server = Archiver(site)
    server.sql(CREATE)
    server.wait()
    server.stop()
    moment = site.orrery("data/postgres.db", "-qAt", "-c", ROW, "-c", "SELECT now()").splitlines()[-1]
    shutil.copytree(server.data, site.home / "clone", symlinks=True)
    server = Archiver(site)
    server.wait()
    assert "has a gap" in server.log.read_text()
    assert 'orrery_archive_raised_alerts_total{kind="gap"} 1' in server.get("metrics")
    assert "has a gap at that time" in site.restored(COUNT, "--to", moment)
    clone = Archiver(site, data="clone")
    clone.sql(LARGE)
    server.sql("CREATE TABLE awake ()")
    assert "second writer is refused" in clone.alert("second_writer")
    server.stop()
    clone.alert("lag")
    assert site.restored(COUNT) == "1"


@pytest.mark.slow
def test_a_restored_server_never_displaces_its_original(site: Site) -> None:
    original = Archiver(site)
    original.sql(CREATE, ROW)
    original.wait()
    original.stop()
    site.orrery("restore", site.archive, "--data", "copy")
    copy = Archiver(site, data="copy")
    copy.sql(LARGE)
    copy.wait()
    assert site.restored(COUNT) == "501"
    original = Archiver(site)
    original.sql(ROW)
    original.wait()
    assert site.restored(COUNT) == "2"
    assert site.restored(COUNT, "--timeline", (copy.data / "archive.timeline").read_text().split()[1]) == "501"


def test_a_subscriber_is_refused_if_it_has_changes_that_a_restore_has_lost(site: Site) -> None:
    original = Archiver(site)
    original.sql(CREATE, "CREATE PUBLICATION p FOR TABLE t", "SELECT pg_create_logical_replication_slot('s', 'pgoutput')")
    original.wait()
    moment = original.now()
    lost = original.sql(ROW, "SELECT pg_current_wal_lsn()::text")
    original.stop()
    site.orrery("restore", site.archive, "--data", "restored", "--to", moment)
    restored = Archiver(site, data="restored")
    restored.sql(LARGE)
    address = f"host={HOST} port={restored.port} user={restored.user} dbname=postgres replication=database"
    with psycopg.connect(address, autocommit=True) as subscriber, pytest.raises(psycopg.Error, match="was restored"):
        subscriber.execute(f"START_REPLICATION SLOT s LOGICAL {lost} (proto_version '1', publication_names 'p')")


@pytest.mark.slow
def test_a_successor_expires_the_timeline_before_it(site: Site) -> None:
    original = Archiver(site)
    original.sql(CREATE, ROW)
    original.wait()
    original.stop()
    site.orrery("restore", site.archive, "--data", "successor")
    successor = Archiver(site, *SHORT_SCHEDULE, data="successor")

    def has_expired() -> bool:
        successor.sql(ROW)
        return "has no base" in site.restored(COUNT, "--timeline", "0")

    until(has_expired)
    count = successor.sql(COUNT)
    successor.stop()
    assert "other data" in Archiver(site, data="empty").alert("second_writer")
    assert site.restored(COUNT) == str(count)


@pytest.mark.own_suite
def test_a_trial_restore_finds_damage_and_a_new_base_ends_it(site: Site) -> None:
    server = Archiver(site, "--archive-verify-interval", "2s")
    server.wait()
    server.sql(CREATE, "INSERT INTO t VALUES (1, 'original')")
    server.wait("verified")
    with site.bucket.lock:
        key, body = next(it for it in site.bucket.objects.items() if b"original" in it[1])
        # With a checksum that fits, only the state hash can tell.
        body = body[:-4].replace(b"original", b"tampered")
        site.bucket.objects[key] = body + zlib.crc32(key.removeprefix("site/").encode() + body).to_bytes(4, "little")
    assert "state hash" in server.alert("verify")
    server.wait("verified")
    assert site.restored("SELECT v FROM t") == "original"
    with site.bucket.lock:
        site.bucket.objects.clear()
    until(lambda: site.restored("SELECT v FROM t") == "original")
    assert "manifest had disappeared" in server.log.read_text()


@pytest.mark.own_suite
@pytest.mark.timeout(900)
def test_it_is_restorable_after_any_request(site: Site) -> None:
    """Servers are killed in requests and answers are lost, while bases begin and expire. Each state of the bucket is then restored."""
    server = Archiver(site, *SHORT_SCHEDULE)
    server.sql(CREATE)
    server.wait()
    states, numbers = [dict(site.bucket.objects)], itertools.count(1)

    def after() -> bool:
        if site.bucket.objects != states[-1]:
            states.append(dict(site.bucket.objects))
        if (number := next(numbers)) % 41 == 0:
            server.kill()
        return number % 7 == 0

    site.bucket.after = after
    while len(states) < 150:
        with suppress(psycopg.OperationalError):
            while True:
                server.sql(ROW, "SELECT pg_sleep(0.1)")
        server.kill()
        server = Archiver(site, *SHORT_SCHEDULE)
    site.bucket.after = lambda: False
    server.wait()
    assert site.restored(COUNT) == str(server.sql(COUNT))
    server.kill()
    assert "has a gap" not in server.log.read_text()
    assert states[0].keys() - states[-1].keys(), "nothing has expired"
    counts = []
    for number, state in enumerate(states):
        for key, body in state.items():
            (file := site.home / f"state{number}" / key).parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(body)
        site.archive = f"state{number}/site"
        counts.append(int(site.restored(f"{COUNT} HAVING count(*) = coalesce(max(id), 0)")))
    assert counts == sorted(counts)


@pytest.mark.own_suite
def test_another_node_continues_a_shared_archive(site: Site) -> None:
    site.archive = "archive"
    with cluster_in(site.home, "--archive", "archive") as cluster:
        cluster.found()
        cluster.value(CREATE)
        until(lambda: site.restored(COUNT) == "0")
        cluster.kill(next(it for it in NODES if "archive: writing" in cluster.log(it)))
        leader = cluster.leader()
        cluster.value(LARGE)
        moment = cluster.value("SELECT now()::text")
        cluster.value(ROW)
        until(lambda: site.restored(COUNT) == "501")
        assert site.restored(COUNT, "--to", moment) == "500"
        for node in list(cluster.processes):
            cluster.stop(node)
        assert cluster.orrery("cluster", "leave", f"data{leader}/postgres.db").returncode == 0
    server = Archiver(site, data=f"data{leader}")
    server.sql(ROW)
    server.wait()
    assert site.restored(COUNT) == "502"


@pytest.mark.own_suite
@pytest.mark.parametrize("end", ["DROP DATABASE shop", "ALTER DATABASE shop RENAME TO store"])
def test_a_follower_archives_a_database_up_to_its_end(site: Site, end: str) -> None:
    site.archive = "archive"
    with cluster_in(site.home, "--archive", "archive") as cluster:
        cluster.found()
        writer = until(lambda: next((node for node in NODES if "archive: writing" in cluster.log(node)), None))
        cluster.command(1, "transfer", str(next(node for node in NODES if node != writer)))
        cluster.value("CREATE DATABASE shop")
        until(lambda: "shop: from" in site.orrery("restore", "archive", "--list"))
        with psycopg.connect(cluster.address(), dbname="shop") as connection:
            connection.execute(f"{CREATE}; {LARGE}")
        before = cluster.value("SELECT now()::text")
        cluster.value(end)
        until(lambda: "then dropped or renamed" in site.orrery("restore", "archive", "--list"))
        assert site.restored(COUNT, "--database", "shop", "--to", before, database="shop") == "500"


@pytest.mark.own_suite
@pytest.mark.parametrize("end", ["DROP DATABASE shop", "ALTER DATABASE shop RENAME TO store"])
def test_each_of_five_archives_has_a_database_up_to_its_end(site: Site, end: str) -> None:
    archives = {node: f"archive{node}" for node in range(1, 6)}
    with cluster_in(site.home) as cluster:
        for node in NODES:
            cluster.start(node, "--archive", archives[node])
        cluster.found()
        for node in (4, 5):
            cluster.add(node, "--archive", archives[node])
        until(lambda: len(cluster.status(1)["members"]) == 5)
        cluster.leader()
        cluster.value("CREATE DATABASE shop")
        until(lambda: all("shop: from" in site.orrery("restore", archive, "--list") for archive in archives.values()))
        with psycopg.connect(cluster.address(), dbname="shop") as connection:
            connection.execute(f"{CREATE}; {LARGE}")
        before = cluster.value("SELECT now()::text")
        cluster.value(end)
        until(lambda: all("then dropped or renamed" in site.orrery("restore", archive, "--list") for archive in archives.values()))
        for archive in archives.values():
            site.archive = archive
            assert site.restored(COUNT, "--database", "shop", "--to", before, database="shop") == "500"


@pytest.mark.own_suite
def test_a_drop_waits_for_a_standby_to_replace_a_dead_writer(site: Site) -> None:
    site.archive = "archive"
    with cluster_in(site.home, "--archive", "archive") as cluster:
        cluster.found()
        writer = until(lambda: next((node for node in NODES if "archive: writing" in cluster.log(node)), None))
        cluster.command(1, "transfer", str(next(node for node in NODES if node != writer)))
        cluster.value("CREATE DATABASE shop")
        until(lambda: "shop: from" in site.orrery("restore", "archive", "--list"))
        cluster.kill(writer)
        with psycopg.connect(cluster.address(), dbname="shop") as connection:
            connection.execute(f"{CREATE}; {LARGE}")
        before = cluster.value("SELECT now()::text")
        cluster.value("DROP DATABASE shop")
        until(lambda: "then dropped or renamed" in site.orrery("restore", "archive", "--list"))
        assert site.restored(COUNT, "--database", "shop", "--to", before, database="shop") == "500"


@pytest.mark.own_suite
def test_no_restore_lacks_a_renamed_database_silently(site: Site) -> None:
    with cluster_in(site.home, "--archive", "archive") as cluster:
        cluster.found()
        cluster.value("CREATE DATABASE shop0")
        for number in range(1, 4):
            old, new = f"shop{number - 1}", f"shop{number}"
            until(lambda old=old: f"{old}: from" in site.orrery("restore", "archive", "--list"))
            cluster.value(f"ALTER DATABASE {old} RENAME TO {new}")
            after = cluster.value("SELECT now()::text")
            until(lambda number=number: site.orrery("restore", "archive", "--list").count("then dropped or renamed") == number)
            restore = cluster.orrery("restore", "archive", "--data", f"restored{number}", "--to", after)
            assert restore.returncode == 0, restore.stderr
            assert list(site.home.glob(f"restored{number}/shop*.db")) or new in restore.stderr


@pytest.mark.own_suite
def test_a_cluster_is_restored_as_a_server_and_as_a_cluster(site: Site) -> None:
    site.archive = "archive"
    owner = "SELECT rolname || rolconnlimit FROM pg_roles r JOIN pg_database ON datdba = r.oid WHERE datname = 'shop'"

    def listed() -> str:
        return site.orrery("restore", "archive", "--list")

    with cluster_in(site.home, "--archive", "archive") as cluster:

        def in_shop(sql: str) -> None:
            with psycopg.connect(cluster.address(), dbname="shop") as connection:
                connection.execute(sql)

        cluster.found()
        for sql in ("CREATE ROLE ann LOGIN", "CREATE DATABASE first OWNER ann", "ALTER DATABASE first RENAME TO shop"):
            cluster.value(sql)
        until(lambda: "shop: from" in listed())
        in_shop(f"{CREATE}; {LARGE}; ALTER ROLE ann CONNECTION LIMIT 7")
        before = cluster.value("SELECT now()::text")
        cluster.value("DROP DATABASE shop")
        cluster.value("DROP ROLE ann")
        until(lambda: listed().endswith("then dropped or renamed"))
        assert "where a node of a cluster runs" in site.orrery("restore", "archive", "--data", "data1", "--database", "shop")
        site.orrery("restore", "archive", "--data", "scratch", "--database", "shop", "--to", before)
        cluster.value("CREATE DATABASE copy")
        assert "COPY 500" in run("psql", f"{cluster.address()} dbname=copy", given=site.orrery("export", "scratch/shop.db") + "\n")
        for node in NODES:
            cluster.kill(node)
            shutil.rmtree(site.home / f"data{node}")
        said = site.orrery("restore", "archive", "--data", "data2", "--to", before)
        assert "shop.db" in said and "first.db" not in said, said
        assert (site.home / "data2/roles").exists()

        server = Archiver(site, data="data2")
        assert server.sql(owner) == "ann7"
        server.wait(database="template1")
        server.stop()
        assert "WARN" not in server.log.read_text()

        for node in NODES:
            cluster.start(node)
        cluster.leader()
        assert cluster.value(owner) == "ann7"
        in_shop(ROW)
        until(lambda: site.restored(COUNT, "--to", cluster.value("SELECT now()::text"), database="shop") == "501")
        until(lambda: not any(cluster.status(it)["archive"]["alerts"] for it in NODES))
        assert not any("second_writer" in cluster.log(it) for it in NODES)


@pytest.fixture
def seaweed(site: Site) -> Iterator[Site]:
    """SeaweedFS under TLS, which checks signatures."""
    secret, ports = secrets.token_hex(), free_ports(8)
    identity = {"name": "test", "credentials": [{"accessKey": "id", "secretKey": secret}], "actions": ["Admin", "Read", "Write", "List"]}
    (site.home / "s3.json").write_text(json.dumps({"identities": [identity]}))
    request = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out s3.pem -subj /CN=test"
    run(*f"{request} -addext subjectAltName=IP:{HOST}".split(), folder=site.home)
    flags = [f"-{part}.port{kind}" for part in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]
    command = f"weed server -dir=. -ip={HOST} -ip.bind={HOST} -s3.ip.bind={HOST} -master.telemetry=false -master.volumeSizeLimitMB=64"
    command += " -volume.max=32 -s3 -s3.config=s3.json -s3.cert.file=s3.pem -s3.key.file=key.pem -s3.port.iceberg=0 "
    url = f"https://{HOST}:{ports[0]}"
    with daemon(site.home, command + " ".join(f"{flag}={port}" for flag, port in zip(flags, ports, strict=True))):
        create = f"curl -sf --noproxy * --cacert s3.pem --aws-sigv4 aws:amz:us-east-1:s3 -u id:{secret} -X PUT {url}/backups"
        until(lambda: subprocess.run(create.split(), cwd=site.home, check=False).returncode == 0)
        site.environment.update(AWS_ENDPOINT_URL=url, AWS_SECRET_ACCESS_KEY=secret, AWS_CA_BUNDLE="s3.pem")
        yield site


@pytest.mark.own_suite
def test_seaweedfs(seaweed: Site) -> None:
    seaweed.archive = "s3://backups/a b+c/é&=/"
    (seaweed.home / "debug.toml").write_text("log_level = 'debug'")
    server = Archiver(seaweed, *SHORT_SCHEDULE, "--archive-verify-interval", "4s", "--config", "debug.toml")
    server.wait()
    first = server.now()
    server.sql(CREATE, *[LARGE] * 8)
    until(lambda: "removed objects" in server.log.read_text())
    server.wait("verified")
    # The objects that went first may be of an earlier generation than the one that has this time.
    until(lambda: "begins after that time" in seaweed.restored(COUNT, "--to", first))
    until(lambda: not server.status()["alerts"])
    server.kill()
    assert seaweed.restored(COUNT) == "4000"
    secret, seaweed.environment["AWS_SECRET_ACCESS_KEY"] = seaweed.environment["AWS_SECRET_ACCESS_KEY"], "wrong"
    assert "SignatureDoesNotMatch" in Archiver(seaweed).alert("storage")
    seaweed.environment["AWS_SECRET_ACCESS_KEY"] = secret
    url = "s3://backups/files/é a=1/t.parquet"
    wide = "SELECT n, sha512(n::text::bytea) FROM generate_series(1, 600000) n"
    assert seaweed.orrery(":memory:", "-c", f"COPY ({wide}) TO '{url}'") == "COPY 600000"
    assert seaweed.orrery(":memory:", "-At", "-c", "SELECT max(n) FROM 's3://backups/files/**/*.parquet'") == "600000"
    del seaweed.environment["AWS_CA_BUNDLE"]
    assert "invalid peer certificate" in seaweed.restored(COUNT)
