"""The audit log of a server and of a cluster, and REVERT TRANSACTION. `tests/slt/access/audit.slt` has the ways to reach a table."""

import json
import os

import psycopg
import pytest
from harness import HOST
from nodes import NODES, cluster_in, until
from psycopg import errors

pytestmark = pytest.mark.usefixtures("server")

SHOP = """
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE "The parent" (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text UNIQUE, row_end_transaction mood,
    loud text GENERATED ALWAYS AS (upper(name)) STORED);
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES "The parent" ON DELETE CASCADE) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF child FOR VALUES FROM (0) TO (10);
CREATE TABLE high PARTITION OF child DEFAULT;
CREATE TABLE journal (what text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO journal VALUES (TG_OP); RETURN NULL; END';
CREATE TRIGGER note AFTER INSERT OR DELETE ON "The parent" FOR EACH ROW EXECUTE FUNCTION note();
CREATE VIEW parent AS TABLE "The parent";
INSERT INTO parent (name, row_end_transaction) VALUES ('a', 'sad'), ('b', 'glad'), ('c', NULL);
INSERT INTO child VALUES (1, 1), (2, 2), (11, 1)
"""


@pytest.fixture
def shop(connection):
    connection.execute(SHOP)
    connection.execute('AUDIT WRITE ON "The parent", child')
    return connection


def commit(connection, sql):
    connection.execute(sql)
    return connection.execute("SELECT transaction FROM orrery.audit WHERE kind = 'commit' ORDER BY id DESC").fetchone()[0]


def contents(connection):
    return [connection.execute(f"TABLE {table} ORDER BY 1").fetchall() for table in ("parent", "child", "journal")]


def test_transactions_are_reverted_whole_and_the_latest_first(shop):
    before = contents(shop)
    changes = "DELETE FROM parent WHERE id = 1; UPDATE parent SET name = 'a' WHERE id = 2; INSERT INTO parent (name) VALUES ('b')"
    first = commit(shop, f"{changes}; UPDATE child SET id = 12")
    second = commit(shop, "UPDATE parent SET name = 'z' WHERE id = 2")
    shop.execute("CHECKPOINT")
    with pytest.raises(errors.ObjectNotInPrerequisiteState, match="later changes"):
        shop.execute(f"REVERT TRANSACTION {first}")
    with shop.transaction(force_rollback=True):
        shop.execute(f"REVERT TRANSACTION {second}")
    assert [shop.execute(f"REVERT TRANSACTION {it}").statusmessage[-2:] for it in (second, first)] == [" 1", " 9"]
    assert contents(shop) == before
    assert shop.execute("SHOW session_replication_role").fetchone() == ("origin",)
    with pytest.raises(errors.ObjectNotInPrerequisiteState):
        shop.execute(f"REVERT TRANSACTION {first}")


@pytest.mark.parametrize(
    ("first", "later", "code"),
    [
        ("INSERT INTO parent (name) VALUES ('d')", "INSERT INTO child VALUES (4, 4)", "23503"),
        ("DELETE FROM child", "DELETE FROM parent", "23503"),
        ("DELETE FROM parent", "INSERT INTO parent (name) VALUES ('a')", "23505"),
        ("DELETE FROM child", "TRUNCATE child", "55000"),
        ("DELETE FROM child; DELETE FROM journal", "SELECT", "55000"),
        ("DELETE FROM child; CREATE TABLE more ()", "SELECT", "0A000"),
    ],
)
def test_a_revert_that_is_refused_changes_nothing(shop, first, later, code):
    transaction = commit(shop, first)
    shop.execute(later)
    before = contents(shop)
    with pytest.raises(psycopg.Error) as refusal:
        shop.execute(f"REVERT TRANSACTION {transaction}")
    assert (refusal.value.sqlstate, contents(shop)) == (code, before)


def test_logins_copy_and_prepared_statements(connection):
    for sql in ["CREATE TABLE t (id int PRIMARY KEY)", "AUDIT LOGIN", "AUDIT ALL ON t"]:
        connection.execute(sql)
    with pytest.raises(psycopg.OperationalError):
        psycopg.connect(password="wrong", sslmode="require")
    with psycopg.connect(autocommit=True, prepare_threshold=0) as other:
        with other.cursor().copy("COPY t FROM STDIN") as copy:
            copy.write("100\n101\n")
        with pytest.raises(errors.UniqueViolation), other.cursor().copy("COPY t FROM STDIN") as copy:
            copy.write("100\n")
        with other.cursor().copy("COPY t TO STDOUT") as copy:
            list(copy)
        for number in range(20):
            other.execute("INSERT INTO t VALUES (%s)", [number])
            other.execute("SELECT id FROM t WHERE id = %s", [number])
        other.execute("SET ROLE pg_monitor")
        with pytest.raises(errors.InsufficientPrivilege):
            other.execute("DELETE FROM t WHERE id = %s", [1])
    counts = "SELECT kind || ' ' || sqlstate, sum(calls) FROM orrery.audit WHERE login = %s AND address = %s GROUP BY 1"
    assert dict(connection.execute(counts, [os.environ["PGUSER"], HOST]).fetchall()) == {
        **{"audit 00000": 2, "login 28P01": 1, "login 00000": 1, "read 00000": 21},
        **{"write 00000": 21, "commit 00000": 21, "write 23505": 1, "write 42501": 1},
    }


def test_followers_add_to_one_chain_through_a_failover(tmp_path):
    with cluster_in(tmp_path) as cluster:

        def is_enabled():
            try:
                return cluster.value("AUDIT READ ON t", cluster.follower()) is None
            except errors.ObjectNotInPrerequisiteState:
                return False

        cluster.found()
        cluster.value("CREATE TABLE t (id int PRIMARY KEY)")
        until(is_enabled)
        cluster.value("AUDIT LOGIN")
        leader = cluster.leader()
        followers = [node for node in NODES if node != leader]
        for node in followers:
            cluster.value("SELECT count(*) FROM t", node)
        cluster.kill(leader)
        cluster.start(leader)
        reads = "SELECT array_agg(node ORDER BY node) FROM orrery.audit WHERE kind = 'read'"
        until(lambda: cluster.value(reads, cluster.leader()) == followers)
        last = cluster.follower()
        with pytest.raises(psycopg.OperationalError):
            psycopg.connect(cluster.address(last), dbname="nowhere")
        cluster.value("SELECT count(*) FROM t", last)
        cluster.stop(last)
        file = f"data{cluster.leader()}/postgres.db"
        entries = [json.loads(line) for line in cluster.orrery("audit", "export", file, "--after", "1").stdout.splitlines()]
        assert [it["id"] for it in entries] == list(range(2, len(entries) + 2))
        assert [it["kind"] for it in entries if it["node"] == last][-3:] == ["login", "read", "system"]
        assert [it["detail"].split()[-1] for it in entries if it["sqlstate"] == "3D000"] == ["database=nowhere"]
        assert "entries verified" in cluster.orrery("audit", "verify", file, "--hash", entries[0]["hash"]).stdout
        assert cluster.orrery("audit", "verify", file, "--hash", "0" * 64).returncode == 1
