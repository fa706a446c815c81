"""Seeded sessions whose owner is killed. Each must go on as an undisturbed one does, or report the loss."""

import contextlib
import os
import random

import orrerydb
import pytest
from workers import Worker

SETUP = """create table t (n int); create sequence s; create role reader; grant all on t to reader; grant all on s to reader;
    create schema other; create table other.t (n int)"""
CONTROL = [
    "begin",
    "begin read only",
    "begin isolation level repeatable read",
    "commit",
    "commit and chain",
    "rollback",
    "rollback and chain",
]
WORK = [
    "savepoint p",
    "release p",
    "rollback to p",
    "set transaction read only",
    "set default_transaction_isolation = serializable",
    "set a.b = '{n}'",
    "set local a.b = '{n}'",
    "select set_config('a.b', '{n}', true)",
    "select set_config('a.b', '{n}', false)",
    "set role reader",
    "set session authorization reader",
    "set search_path = other, public",
    "reset all",
    "discard all",
    "prepare q as select {n}",
    "deallocate all",
    "select setval('s', {n})",
    "insert into t values ({n})",
    "table t",
    "create temporary table t (n int)",
    "declare c cursor with hold for select {n}",
    "select pg_advisory_lock(1)",
    "select pg_advisory_xact_lock(2)",
    "lock t",
    "select 1 / 0",
]
STATE = """select current_user, session_user, nullif(current_setting('a.b', true), ''), current_setting('transaction_read_only'),
    current_setting('transaction_isolation'), (select sum(n) from t), (select count(*) from pg_locks where locktype = 'advisory'),
    (select relpersistence from pg_class where oid = 't'::regclass), current_schema"""
AFTERWARDS = [STATE, "commit", STATE, "execute q", "fetch c", "select currval('s')"]


def outcome(connection, sql):
    try:
        cursor = connection.execute(sql)
        return cursor.description and cursor.fetchall()
    except orrerydb.Error as error:
        return error.sqlstate


@pytest.mark.parametrize("seed", range(int(os.environ.get("TAKEOVER_SEEDS", "25"))))
def test_a_takeover_changes_nothing_silently(tmp_path, seed):
    chance = random.Random(seed)
    script = [chance.choice(chance.choice([CONTROL, WORK])).format(n=n) for n in range(1, chance.randint(4, 10))]
    with contextlib.ExitStack() as stack:
        owner = Worker(tmp_path / "db")
        stack.callback(owner.kill)
        owner.script(SETUP)
        guest = stack.enter_context(contextlib.closing(orrerydb.connect(tmp_path / "db", autocommit=True)))
        twin = stack.enter_context(contextlib.closing(orrerydb.connect(autocommit=True)))
        twin.executescript(SETUP)
        assert [outcome(guest, sql) for sql in script] == [outcome(twin, sql) for sql in script], script
        owner.kill()
        for sql in AFTERWARDS:
            found = outcome(guest, sql)
            if found == "08006":
                assert any(word in " ".join(script) for word in ["temporary", "with hold", "pg_advisory_lock"]), script
                break
            if found == "40001":
                assert twin.in_transaction, script
                guest.rollback()
                twin.rollback()
            else:
                assert found == outcome(twin, sql), (script, sql)
