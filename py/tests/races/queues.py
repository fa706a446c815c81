"""Job queues and event logs that hand an item out twice, or never."""

import time
from functools import partial

from .race import Race
from .support import column, returned, scalar


def claim_with_unlocked_subquery(fixed: bool) -> Race:
    """rtcstats claimed the oldest pending dump with an UPDATE whose subquery took no lock, so two workers could pick one row.

    The original matched the row by ctid. This program matches it by its key.
    """

    def claim(con, worker):
        oldest = "SELECT id FROM dumps WHERE worker IS NULL ORDER BY id LIMIT 1" + (" FOR UPDATE SKIP LOCKED" if fixed else "")
        return scalar(con, f"UPDATE dumps SET worker = %s WHERE id = ({oldest}) RETURNING id", worker)

    def no_dump_is_claimed_twice(con, results):
        claimed = returned(results)
        assert len(claimed) == len(set(claimed)), f"the workers claimed {claimed}"

    return Race(
        source="https://github.com/rtcstats/rtcstats/pull/336",
        setup="CREATE TABLE dumps (id int PRIMARY KEY, worker text); INSERT INTO dumps (id) VALUES (1), (2), (3)",
        clients=[partial(claim, worker=worker) for worker in ("first", "second")],
        invariant=no_dump_is_claimed_twice,
    )


def blocked_job_is_never_woken(fixed: bool) -> Race:
    """Solid Queue read a semaphore without locking it when it enqueued a job.

    If the holder released the semaphore before that transaction committed, the job stayed blocked although a permit was free.
    """

    def take_permit(con):
        return con.execute("UPDATE semaphores SET permits = permits - 1 WHERE key = 'reports' AND permits > 0").rowcount == 1

    def enqueue(con):
        with con.transaction():
            job_id = scalar(con, "INSERT INTO jobs (state) VALUES ('new') RETURNING id")
            permits = scalar(con, "SELECT permits FROM semaphores WHERE key = 'reports'" + (" FOR UPDATE" if fixed else ""))
            state = "ready" if permits > 0 and take_permit(con) else "blocked"
            con.execute("UPDATE jobs SET state = %s WHERE id = %s", [state, job_id])

    def finish_running_job(con):
        con.execute("UPDATE jobs SET state = 'finished' WHERE id = 1")
        con.execute("UPDATE semaphores SET permits = permits + 1 WHERE key = 'reports'")
        with con.transaction():
            job_id = scalar(con, "SELECT id FROM jobs WHERE state = 'blocked' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED")
            if job_id is not None and take_permit(con):
                con.execute("UPDATE jobs SET state = 'ready' WHERE id = %s", [job_id])

    def no_job_waits_for_a_free_permit(con, results):
        blocked = column(con, "SELECT id FROM jobs WHERE state = 'blocked'")
        assert not (blocked and scalar(con, "SELECT permits FROM semaphores")), f"the jobs {blocked} wait for a permit that is free"

    return Race(
        source="https://github.com/rails/solid_queue/issues/456",
        setup="""
            CREATE TABLE jobs (id serial PRIMARY KEY, state text NOT NULL);
            CREATE TABLE semaphores (key text PRIMARY KEY, permits int NOT NULL);
            INSERT INTO jobs (state) VALUES ('running');
            INSERT INTO semaphores VALUES ('reports', 0)""",
        clients=[enqueue, finish_running_job],
        invariant=no_job_waits_for_a_free_permit,
    )


def poller_skips_an_event(fixed: bool) -> Race:
    """Commanded's EventStore read its log forward by a serial id, so a reader could miss an event that committed after a higher one.

    The bug needs all three clients: two writers and the reader.
    """

    def append(con, stream):
        with con.transaction():
            if fixed:
                # Writers commit in the order of their ids if each holds this lock from before it draws one.
                con.execute("SELECT pg_advisory_xact_lock(1)")
            con.execute("INSERT INTO events (stream) VALUES (%s)", [stream])
            con.execute("UPDATE streams SET version = version + 1 WHERE name = %s", [stream])

    def follow(con):
        seen = []
        for _ in range(6):
            seen += column(con, "SELECT id FROM events WHERE id > %s ORDER BY id", max(seen, default=0))
            time.sleep(0.002)
        return seen

    def no_event_was_passed_over(con, results):
        for seen in returned(results):
            expected = column(con, "SELECT id FROM events WHERE id <= %s ORDER BY id", max(seen, default=0))
            assert seen == expected, f"the reader saw {seen} of {expected}"

    return Race(
        source="https://github.com/commanded/eventstore/issues/3",
        setup="""
            CREATE TABLE streams (name text PRIMARY KEY, version int NOT NULL);
            CREATE TABLE events (id bigserial PRIMARY KEY, stream text NOT NULL REFERENCES streams);
            INSERT INTO streams VALUES ('orders', 0), ('payments', 0)""",
        clients=[partial(append, stream="orders"), partial(append, stream="payments"), follow],
        invariant=no_event_was_passed_over,
    )
