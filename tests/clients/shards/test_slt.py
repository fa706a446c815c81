"""The .slt files with every table sharded and split, through a follower.

A record may differ from its expectation only if it does so without shards too. A table may stay unsharded only for a
reason that is named here, and `slt_floors.txt` says how much each file must test.
"""

import random
import re
import shutil
import sys
from collections import defaultdict
from contextlib import closing
from typing import NamedTuple

import pytest
from harness import HERE, HOST
from nodes import cluster_in

sys.path.append(str(HERE.parent))
from postgres_oracle.connection import Address, Connection, ServerError  # noqa: E402
from postgres_oracle.records import records  # noqa: E402

SLT = HERE.parent / "slt"
CREATE = re.compile(r"^create\s+table\s+(?:if not exists\s+)?([\w.]+)", re.IGNORECASE | re.MULTILINE)
# What shards lack: a long history, hypertables, column leaves, exact sizes, one statement log.
# The last file ends its own session.
LEFT_OUT = re.compile(
    r"eras|system_time|history_is_kept|partitions/past|time_series/|columns/|explain/|sizes|advice_[jt]|result_cache"
    r"|unsupported/queries"
)
NAMES = sorted(str(it.relative_to(SLT)) for it in SLT.rglob("*.slt") if CREATE.search(it.read_text()))
TESTED = [name for name in NAMES if not LEFT_OUT.search(name)]
FLOORS = HERE / "shards/slt_floors.txt"
SPLIT_COUNT_MAX = 3
QUALIFIED_NAME = "SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class WHERE oid = '{table}'::regclass"
SHARD_COUNTS = """
    SELECT c.oid, relname, count(DISTINCT shard) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    LEFT JOIN orrery.shards ON relation = concat_ws('.', nullif(nspname, 'public'), relname)
    WHERE c.oid IN ({oids}) GROUP BY c.oid, relname"""

# The expected refusals, as patterns for the SQLSTATE and the message.
SHARD_REFUSALS = [
    r"0A000 .*sharding a partitioned table as a whole",
    r"0A000 .*sharding a temporary table",
]
# The file may have dropped, renamed or replaced the partner.
COLOCATE_REFUSALS = [*SHARD_REFUSALS, r"55000 .* is not sharded", r"42P01 relation .* does not exist"]
# The split points are digits, which not every type of key accepts.
SPLIT_REFUSALS = [r"22(P02|007) invalid input"]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("slt"), "--election-timeout", "2s") as cluster:
        cluster.peers = cluster.peers.rsplit(",", 1)[0]
        cluster.start(1)
        cluster.start(2)
        cluster.command(1, "init")
        yield Address(host=HOST, port=cluster.ports[cluster.follower()], user=cluster.user)


class Coverage(NamedTuple):
    """What one file has tested. The tables are counted in `orrery.shards`."""

    sharded_tables: int
    tables_in_several_shards: int
    matching_records: int


class Sharder:
    """Colocates the tables of a file, so that a few splits divide them all."""

    def __init__(self, node, draw):
        self.node = node
        self.draw = draw
        self.method = draw.choice(["HASH", "HASH", "RANGE"])
        self.tables = []
        self.split_count = 0
        # The OIDs that each session has sharded in its current transaction.
        self.unconfirmed = defaultdict(list)
        self.shard_counts = {}

    def shard(self, session, table):
        """Only a superuser may shard, so another session does it for other roles once it can see the table."""
        if session.is_in_block or session.run("SELECT 1 FROM pg_roles WHERE rolname = current_user AND rolsuper").rows:
            self.shard_in(session, table)
            return
        ((qualified,),) = session.run(QUALIFIED_NAME.format(table=table)).rows
        with closing(Connection(self.node, "slt")) as superuser:
            self.shard_in(superuser, qualified)
            self.confirm(superuser)

    def shard_in(self, session, table):
        statement = f"ALTER TABLE {table} SHARD BY {self.method}"
        partners = self.tables[:2] + self.tables[-1:]
        if any(attempt(session, f"{statement} COLOCATE WITH {partner}", COLOCATE_REFUSALS) for partner in partners):
            self.tables.append(table)
        elif attempt(session, statement, SHARD_REFUSALS):
            self.tables = [table]
            self.split_count += 1
            split = "INTO 3" if self.method == "HASH" else f"AT VALUES ('2'), ('{self.draw.randint(3, 9)}')"
            if self.split_count <= SPLIT_COUNT_MAX:
                attempt(session, f"ALTER TABLE {table} SPLIT {split}", SPLIT_REFUSALS if self.method == "RANGE" else [])
        else:
            return
        ((oid,),) = session.run(f"SELECT '{table}'::regclass::oid").rows
        self.unconfirmed[session].append(oid)

    def confirm(self, session):
        """Each table that the session has sharded must be in `orrery.shards`, if it outlives its transaction."""
        if session.is_in_block or session not in self.unconfirmed:
            return
        with closing(Connection(self.node, "slt")) as observer:
            for oid, name, shard_count in observer.run(SHARD_COUNTS.format(oids=", ".join(self.unconfirmed.pop(session)))).rows:
                assert int(shard_count) > 0, f"SHARD BY succeeded, but orrery.shards does not list {name}"
                self.shard_counts[oid] = int(shard_count)


def attempt(session, sql, refusals):
    """Whether the statement succeeded. An error that is not one of `refusals` fails the test."""
    try:
        session.run(f"SAVEPOINT sharding; {sql}; RELEASE sharding" if session.is_in_block else sql)
    except ServerError as error:
        assert any(re.match(refusal, f"{error.state} {error.message}") for refusal in refusals), f"{sql}: {error}"
        if session.is_in_block:
            session.run("ROLLBACK TO sharding; RELEASE sharding")
        return False
    return True


def records_to_run(path):
    for record in records(path.read_text()):
        # Plans name their sharded tables.
        if "orrery" in record.engines and not re.match(r"explain(?!.*analyze)", record.sql, re.IGNORECASE):
            yield record


def differences(node, path, folder, sharder):
    control, sessions, found = Connection(node, "postgres"), {}, {}
    control.run("CREATE DATABASE slt")
    shutil.copytree(path.parent, folder, ignore=shutil.ignore_patterns("*.slt"))
    try:
        for record in records_to_run(path):
            if record.connection not in sessions:
                sessions[record.connection] = Connection(node, "slt")
            session = sessions[record.connection]
            outcome = record.run(session, folder)
            has_failed = isinstance(outcome, ServerError)
            if sharder:
                if not has_failed and (created := CREATE.match(record.sql)):
                    sharder.shard(session, created[1])
                sharder.confirm(session)
            if not record.accepts(outcome):
                found[record.number] = f"{record.rendered(outcome)} {outcome if has_failed else record.expected}"
    finally:
        control.run("DROP DATABASE slt WITH (FORCE)")
        for (role,) in control.run("SELECT rolname FROM pg_roles WHERE rolname <> current_user AND rolname !~ '^pg_|^orrery$'")[1]:
            control.run(f'DROP ROLE "{role}"')
        for it in [control, *sessions.values()]:
            it.close()
    return found


@pytest.fixture(scope="module")
def floors():
    rows = [line.split() for line in FLOORS.read_text().splitlines() if not line.startswith("#")]
    by_name = {name: Coverage(*map(int, counts)) for name, *counts in rows}
    no_longer_run = by_name.keys() - set(TESTED)
    assert not no_longer_run, f"{FLOORS.name} lists files that are not run"
    return by_name


@pytest.mark.parametrize("name", TESTED)
def test_file(node, floors, tmp_path, name):
    sharder = Sharder(node, random.Random(name))
    sharded = differences(node, SLT / name, tmp_path / "sharded", sharder)
    plain = differences(node, SLT / name, tmp_path / "plain", None) if sharded else {}
    wrong = [f"{name}:{line} {text}" for line, text in sharded.items() if line not in plain]
    assert not wrong, "\n".join(wrong)

    coverage = Coverage(
        sharded_tables=len(sharder.shard_counts),
        tables_in_several_shards=sum(count > 1 for count in sharder.shard_counts.values()),
        matching_records=sum(record.number not in sharded for record in records_to_run(SLT / name)),
    )
    line = " ".join([name, *map(str, coverage)])
    assert name in floors, f"add this line to {FLOORS.name}: {line}"
    assert all(count >= floor for count, floor in zip(coverage, floors[name], strict=True)), f"{coverage} is below {floors[name]}"
