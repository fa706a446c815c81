"""An encrypted server and a sharded cluster as `kill -9` left them at commit ec3c1699, with their backup and archives.

They are opened by that commit's flags, routes and statements. The keys in the archive were made up for this test.
"""

import json
import os
import subprocess
import tarfile
import urllib.request
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest
import redis
from harness import run
from nodes import HOST, NODES, cluster_in, free_ports
from psycopg import errors
from test_rechecks import after_waiting

ARCHIVE = Path(__file__).parents[2] / "cli/tests/data/released-ec3c169.tar.gz"
# That commit's answers are in the archive, as expected.txt.
QUERIES = """
set timezone = 'UTC';
select count(*), total(edits), md5(string_agg(docs::text, '' order by id)) from docs;
select id from docs where mail = 'USER9@example.org';
select distinct name from docs where name < 'p' order by name;
select count(*) from docs where m > 'sad';
select id from docs where words @@ to_tsquery('english', 'cat');
select count(*) from docs where doc @> '{"k": 3}';
select id from docs where body like '%eping%';
select id from docs where lower(body) = 'running dogs 12';
select id from docs order by v <-> '[100,2,1]' limit 1;
select id from docs order by v <=> '[1,1,1]' limit 1;
select count(*), sum(price), max(label) from facts;
select sum(n), sum(total), min(top) from by_kind;
select count(*) from readings;
select * from daily order by day;
select * from graph_table (map match (x where x.id = 1) ->{2} (y) columns (y.name));
select tablename from pg_publication_tables;
"""


@dataclass(frozen=True)
class OldServer:
    home: Path
    address: str
    redis_port: int
    http_port: int

    def psql(self, script):
        return run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", self.address, given=script)


@pytest.fixture
def home(tmp_path_factory):
    folder = tmp_path_factory.mktemp("old")
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(folder, filter="data")
    return folder / "served"


def orrery(home, words, *more):
    return run(os.environ["ORRERY"], *words.split(), *more, folder=home)


@contextmanager
def served(home, data):
    """Serves a directory. Afterwards its database and its audit log must be intact."""
    port, redis_port, http_port = free_ports(3)
    flags = f"--data {data} --key-file test.key --listen {HOST}:{port} --redis {redis_port} --http {HOST}:{http_port} --socket ."
    with subprocess.Popen([os.environ["ORRERY"], "serve", *flags.split()], cwd=home, stdout=subprocess.PIPE, text=True) as process:
        try:
            owner = next(line for line in process.stdout if line.startswith("Ready.")).split()[-1]
            yield OldServer(home, f"host={home} port={port} user={owner} dbname=shop", redis_port, http_port)
        finally:
            process.terminate()
    assert process.returncode == 0
    orrery(home, f"check {data}/shop.db --key-file test.key")
    orrery(home, f"audit verify {data}/shop.db --key-file test.key")


def check_contents(old):
    assert old.psql(QUERIES) == (old.home / "expected.txt").read_text(encoding="utf-8")
    with redis.Redis(HOST, old.redis_port, username="shop", password="pencil", protocol=2, decode_responses=True) as keys:
        assert (keys.get("s"), keys.hget("h", "a"), keys.smembers("t")) == ("text", "1", {"m"})
        assert (keys.lrange("l", 0, -1), keys.zrange("z", 0, -1)) == (["x", "y"], ["a", "b"])
        assert keys.xreadgroup("g", "c", {"x": ">"}) == [["x", [("1-1", {"f": "v"})]]]
    # The trigger, the maintained view and the exclusion constraint still act on writes.
    assert old.psql("update docs set body = 'x' where id = 7 returning edits") == "2\n"
    assert old.psql("insert into facts values (30000, 1, 1, 'x'); select max(top) from by_kind") == "30000\n"
    with psycopg.connect(old.address) as connection, pytest.raises(errors.ExclusionViolation, match="conflicting key"):
        connection.execute("insert into rooms values (1, '[4,9)')")


@pytest.mark.parametrize("source", ["backup", "archive"])
def test_a_restored_server(home, source):
    orrery(home, f"restore {source} --data restored --key-file test.key")
    with served(home, "restored") as old:
        check_contents(old)


def test_a_waiting_statement_still_restarts_in_format_10(home):
    orrery(home, "restore backup --data restored --key-file test.key")
    with served(home, "restored") as old:
        old.psql("create table jobs as select 1 as id, 'docs'::regclass as relation")
        with psycopg.connect(old.address, autocommit=True) as holder, psycopg.connect(old.address, autocommit=True) as other:
            assert after_waiting(holder, other, "delete from jobs; insert into jobs values (2)", "delete from jobs returning id") == [(2,)]


def test_a_killed_server_keeps_its_api_key_slot_and_prepared_transaction(home):
    with served(home, "directory") as old:
        check_contents(old)
        headers = {"Authorization": "Bearer " + (home / "test-api.key").read_text().strip()}
        request = urllib.request.Request(f"http://{HOST}:{old.http_port}/api/v1/query", b'{"sql": "select current_user as u"}', headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            assert json.load(response)["rows"] == [{"u": "shop"}]
        assert old.psql("select slot_name from pg_replication_slots") == "reader\n"
        assert old.psql("commit prepared 'pending'; select count(*) from rooms") == "2\n"


def test_the_archive_of_a_sharded_cluster(home):
    orrery(home, "restore cluster-archive --data restored")
    assert orrery(home, "restored/postgres.db --format csv -c", "select count(*) from t") == "count\n500\n"


def test_a_killed_cluster_with_shards_and_two_databases(home):
    with cluster_in(home, "--election-timeout", "1s") as cluster:
        for node in NODES:
            (home / f"node{node}").rename(home / f"data{node}")
            cluster.start(node, key="test.key")
        cluster.leader()
        with psycopg.connect(cluster.address(3), dbname="second") as second:
            assert second.execute("table s").fetchall() == [(1,)]
        cluster.value("insert into t (u) values ('now')", 3)
        assert cluster.value("select count(distinct id) from t", 3) == 501
        with pytest.raises(errors.UniqueViolation, match="duplicate key"):
            cluster.value("insert into t (u) values ('u1')", 3)
