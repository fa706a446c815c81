"""Known kinds of application bug. Each program has a wrong and a corrected form.

`cargo xtask test --full sim-applications` runs this file, and gives each corrected form 5,000 seeds.
"""

import contextlib
import time
from functools import partial

import orrerydb
import pytest
from orrerydb.testing import FAULTS, Replay, SimulationFailure, simulate

BANK = """CREATE TABLE accounts (id int PRIMARY KEY, balance int); INSERT INTO accounts VALUES (1, 100), (2, 100);
    CREATE TABLE payments (key text PRIMARY KEY)"""


def one(con, sql, *params):
    return con.execute(sql, params).fetchone()[0]


def add(con, account, amount):
    con.execute("UPDATE accounts SET balance = balance + ? WHERE id = ?", (amount, account))


def retried(body):
    def client(con):
        while True:
            try:
                with con:
                    return body(con)
            except orrerydb.OperationalError:
                time.sleep(0.1)

    return client


def money_is_kept(con):
    assert one(con, "SELECT sum(balance) FROM accounts") == 200


def lost_update(fixed):
    def transfer(con, amount):
        for _ in range(3):
            with con:
                balance = one(con, "SELECT balance FROM accounts WHERE id = 1" + " FOR UPDATE" * fixed)
                con.execute("UPDATE accounts SET balance = ? WHERE id = 1", (balance - amount,))
                add(con, 2, amount)

    return partial(simulate, BANK, [partial(transfer, amount=it) for it in (1, 2, 3)], money_is_kept, faults=["crash"])


def write_skew(fixed):
    def leave(con, doctor):
        if one(con, "SELECT count(*) FROM doctors WHERE on_call") > 1:
            con.execute("UPDATE doctors SET on_call = false WHERE id = ?", (doctor,))

    return partial(
        simulate,
        "CREATE TABLE doctors (id int PRIMARY KEY, on_call bool); INSERT INTO doctors VALUES (1, true), (2, true)",
        [retried(partial(leave, doctor=it)) for it in (1, 2)],
        lambda con: one(con, "SELECT bool_or(on_call) FROM doctors"),
        isolation="serializable" if fixed else "repeatable read",
    )


def phantom_write_skew(fixed):
    def book(con):
        with con:
            if fixed:
                con.execute("SELECT FROM rooms WHERE id = 1 FOR UPDATE")
            if not con.execute("SELECT room FROM bookings WHERE room = 1 FOR UPDATE").fetchall():
                con.execute("INSERT INTO bookings VALUES (1)")

    setup = "CREATE TABLE rooms (id int PRIMARY KEY); INSERT INTO rooms VALUES (1); CREATE TABLE bookings (room int)"
    return partial(simulate, setup, [book] * 4, lambda con: one(con, "SELECT count(*) FROM bookings") <= 1)


def check_then_insert_race(fixed):
    def register(con):
        with con:
            if not one(con, "SELECT count(*) FROM users WHERE name = 'ann'"):
                con.execute("INSERT INTO users VALUES ('ann')" + " ON CONFLICT DO NOTHING" * fixed)

    return partial(simulate, "CREATE TABLE users (name text PRIMARY KEY)", [register] * 3)


def check_then_act_race(fixed):
    def withdraw(con):
        with con:
            if one(con, "SELECT balance FROM accounts WHERE id = 1") >= 80:
                con.execute("UPDATE accounts SET balance = balance - 80 WHERE id = 1" + " AND balance >= 80" * fixed)

    return partial(simulate, BANK, [withdraw] * 3, lambda con: one(con, "SELECT min(balance) FROM accounts") >= 0)


def read_skew(fixed):
    def transfer(con):
        with con:
            add(con, 1, -10)
            add(con, 2, 10)

    def audit(con):
        if fixed:
            con.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        assert sum(one(con, "SELECT balance FROM accounts WHERE id = ?", it) for it in (1, 2)) == 200

    return partial(simulate, BANK, [transfer, transfer, audit])


def deadlock(fixed):
    def transfer(con, changes):
        with con:
            for account, amount in sorted(changes) if fixed else changes:
                add(con, account, amount)

    return partial(simulate, BANK, [partial(transfer, changes=[(a, -5), (b, 5)]) for a, b in [(1, 2), (2, 1), (1, 2)]], money_is_kept)


def missing_retry(fixed):
    def deposit(con):
        add(con, 1, 10)
        con.commit()

    return partial(simulate, BANK, [retried(deposit) if fixed else deposit] * 3, isolation="serializable")


def duplicate_on_retry(fixed):
    def pay(con):
        if not fixed or con.execute("INSERT INTO payments VALUES ('order 1') ON CONFLICT DO NOTHING").rowcount:
            add(con, 1, -30)

    return partial(simulate, BANK, [retried(pay)], lambda con: one(con, "SELECT min(balance) FROM accounts") == 70, faults=FAULTS)


def confirmed_are_there(con, results):
    assert {it.value for it in results if not it.error} <= {key for (key,) in con.execute("SELECT key FROM payments")}


def unacknowledged_commit_believed(fixed):
    def pay(con):
        con.execute("INSERT INTO payments VALUES ('a') ON CONFLICT DO NOTHING")
        try:
            con.commit()
        except orrerydb.OperationalError:
            if fixed:
                return pay(con)
        return "a"

    return partial(simulate, BANK, [pay], confirmed_are_there, faults=["failover"])


def swallowed_error(fixed):
    def pay(con, key):
        with contextlib.suppress(orrerydb.IntegrityError if fixed else orrerydb.Error), con:
            con.execute("INSERT INTO payments VALUES (?)", (key,))
        return key

    return partial(simulate, BANK, [partial(pay, key=it) for it in "ab"], confirmed_are_there, faults=["disk_full"])


def partial_update(fixed):
    def transfer(con):
        add(con, 1, -10)
        if not fixed:
            con.commit()
        add(con, 2, 10)
        con.commit()

    return partial(simulate, BANK, [transfer] * 2, money_is_kept, faults=["crash"])


def unsafe_retry(fixed):
    def order(con):
        mails = []

        def body(con):
            add(con, 1, -10)
            if not fixed:
                mails.append("receipt")

        retried(body)(con)
        if fixed:
            mails.append("receipt")
        return mails

    return partial(simulate, BANK, [order] * 2, lambda con, results: all(len(it.value) == 1 for it in results), faults=["conflict"])


# With the fewest clients and faults that show each.
PROGRAMS = {
    lost_update: (2, 0),
    write_skew: (2, 0),
    phantom_write_skew: (2, 0),
    check_then_insert_race: (2, 0),
    check_then_act_race: (2, 0),
    read_skew: (2, 0),
    deadlock: (2, 0),
    missing_retry: (2, 0),
    duplicate_on_retry: (1, 1),
    unacknowledged_commit_believed: (1, 1),
    swallowed_error: (1, 1),
    partial_update: (1, 1),
    unsafe_retry: (1, 1),
}


@pytest.mark.parametrize("program", PROGRAMS)
def test_the_bug_is_found_shrunk_and_named(program, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(SimulationFailure) as caught:
        program(fixed=False)()
    failure = caught.value
    print(failure)
    assert failure.anomaly.replace(" ", "_").replace("-", "_") == program.__name__
    assert failure.seed < 200 and failure.statements <= 12
    assert (failure.clients, failure.faults) == PROGRAMS[program]
    assert Replay(failure.path).trace_hash == failure.trace_hash


@pytest.mark.parametrize("program", PROGRAMS)
def test_the_corrected_form_passes(program):
    assert program(fixed=True)(seeds=6).statements > 0


def test_twenty_statements():
    """Run alone, the plugin's last line gives the seeds a second."""

    def transfer(con):
        with con:
            one(con, "SELECT balance FROM accounts WHERE id = 1 FOR UPDATE")
            add(con, 1, -10)
            add(con, 2, 10)

    summary = simulate(BANK, [transfer] * 4, money_is_kept, seeds=5)
    assert summary.statements == 20 * summary.seeds
