"""The .slt files with every table sharded and split, through a follower.

A record may differ from its expectation only if it does so without shards too.
"""

import random
import re
import shutil
import sys
from types import SimpleNamespace

import pytest
from harness import HERE, HOST
from nodes import cluster_in

sys.path.append(str(HERE.parent))
from verify_on_postgres import Connection, Record, ServerError, records  # noqa: E402

SLT = HERE.parent / "slt"
CREATE = re.compile(r"^create\s+table\s+(?:if not exists\s+)?([\w.]+)", re.IGNORECASE | re.MULTILINE)
# What shards lack: a long history, hypertables, column leaves, exact sizes, one statement log. The last file ends its own session.
LEFT_OUT = re.compile(
    r"eras|system_time|history_is_kept|partitions/past|time_series/|columns/|explain/|sizes|advice_[jt]|result_cache|unsupported/queries"
)
NAMES = sorted(str(it.relative_to(SLT)) for it in SLT.rglob("*.slt") if CREATE.search(it.read_text()))
SPLIT_COUNT_MAX = 3


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("slt"), "--election-timeout", "2s") as cluster:
        cluster.peers = cluster.peers.rsplit(",", 1)[0]
        cluster.start(1)
        cluster.start(2)
        cluster.command(1, "init")
        yield SimpleNamespace(host=HOST, port=cluster.ports[cluster.follower()], user=cluster.user)


class Sharder:
    """Colocates the tables of a file, so that a few splits divide them all."""

    def __init__(self, draw):
        self.draw, self.tables, self.split_count = draw, [], 0
        self.method = draw.choice(["HASH", "HASH", "RANGE"])

    def shard(self, connection, table):
        statement = f"ALTER TABLE {table} SHARD BY {self.method}"
        if any(attempt(connection, f"{statement} COLOCATE WITH {it}") for it in self.tables[:2] + self.tables[-1:]):
            self.tables.append(table)
        elif attempt(connection, statement):
            self.tables, self.split_count = [table], self.split_count + 1
            split = "INTO 3" if self.method == "HASH" else f"AT VALUES ('2'), ('{self.draw.randint(3, 9)}')"
            if self.split_count <= SPLIT_COUNT_MAX:
                attempt(connection, f"ALTER TABLE {table} SPLIT {split}")


class Session(Connection):
    def message(self):
        kind, body = super().message()
        if kind == b"Z":
            self.is_in_block = body != b"I"
        return kind, body


def attempt(connection, sql):
    try:
        return connection.run(f"SAVEPOINT sharding; {sql}; RELEASE sharding" if connection.is_in_block else sql)
    except ServerError as error:
        assert error.state[:2] in ("0A", "22", "42", "55", "3F"), error
        if connection.is_in_block:
            connection.run("ROLLBACK TO sharding; RELEASE sharding")


def differences(node, path, folder, sharder):
    control, sessions, found = Connection(node, "postgres"), {}, {}
    control.run("CREATE DATABASE slt")
    shutil.copytree(path.parent, folder, ignore=shutil.ignore_patterns("*.slt"))
    try:
        for start, lines in records(path.read_text().split("\n")):
            record = Record(lines, start + 1)
            if record.connection not in sessions:
                sessions[record.connection] = Session(node, "slt")
            # Plans name their sharded tables.
            if record.skipped or re.match(r"explain(?!.*analyze)", record.sql, re.IGNORECASE):
                continue
            try:
                outcome = sessions[record.connection].run(record.sql.replace("__TEMP__", str(folder)))
            except ServerError as error:
                outcome = error
            has_failed = isinstance(outcome, ServerError)
            if sharder and not has_failed and (created := CREATE.match(record.sql)):
                sharder.shard(sessions[record.connection], created[1])
            rendered = record.rendered(outcome, "errors" in path.parts)
            if rendered != lines and (has_failed or record.head[:2] != ["statement", "ok"]):
                found[record.number] = f"{rendered} {outcome if has_failed else record.expected}"
    finally:
        control.run("DROP DATABASE slt WITH (FORCE)")
        for (role,) in control.run("SELECT rolname FROM pg_roles WHERE rolname <> current_user AND rolname !~ '^pg_|^orrery$'")[1]:
            control.run(f'DROP ROLE "{role}"')
        for it in [control, *sessions.values()]:
            it.close()
    return found


@pytest.mark.parametrize("name", [it for it in NAMES if not LEFT_OUT.search(it)])
def test_file(node, tmp_path, name):
    sharded = differences(node, SLT / name, tmp_path / "sharded", Sharder(random.Random(name)))
    plain = differences(node, SLT / name, tmp_path / "plain", None) if sharded else {}
    wrong = [f"{name}:{line} {text}" for line, text in sharded.items() if line not in plain]
    assert not wrong, "\n".join(wrong)
