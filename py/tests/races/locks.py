"""Locks that are taken in the wrong order, in too strong a mode, or for too short a time."""

from functools import partial

from .race import Race
from .support import returned, scalar


def batch_update_deadlock(fixed: bool) -> Race:
    """OpenObserve's nodes each wrote a batch of pipeline errors in one transaction, in arbitrary order, and deadlocked.

    Here any two batches share only one row, so the cycle needs all three clients.
    """

    def flush(con, pipeline_ids):
        with con.transaction():
            for pipeline_id in sorted(pipeline_ids) if fixed else pipeline_ids:
                con.execute("UPDATE pipeline_errors SET occurrences = occurrences + 1 WHERE pipeline_id = %s", [pipeline_id])
        return len(pipeline_ids)

    def every_error_is_counted(con, results):
        assert scalar(con, "SELECT sum(occurrences) FROM pipeline_errors") == sum(returned(results))

    return Race(
        source="https://github.com/openobserve/openobserve/pull/13487",
        setup="""
            CREATE TABLE pipeline_errors (pipeline_id int PRIMARY KEY, occurrences int NOT NULL);
            INSERT INTO pipeline_errors VALUES (1, 0), (2, 0), (3, 0)""",
        clients=[partial(flush, pipeline_ids=batch) for batch in ((1, 2), (2, 3), (3, 1))],
        invariant=every_error_is_counted,
    )


def foreign_key_deadlock(fixed: bool) -> Race:
    """dstack stopped a run by locking it and then its jobs FOR UPDATE.

    A background task that updated a job needed FOR KEY SHARE on the run for the foreign key, and the two deadlocked.
    """
    lock = "FOR NO KEY UPDATE" if fixed else "FOR UPDATE"

    def stop_run(con):
        with con.transaction():
            con.execute(f"SELECT id FROM runs WHERE id = 1 {lock}")
            con.execute(f"SELECT id FROM jobs WHERE run_id = 1 ORDER BY id {lock}")
            con.execute("UPDATE jobs SET state = 'stopped' WHERE run_id = 1")
            con.execute("UPDATE runs SET state = 'stopped' WHERE id = 1")

    def start_job(con):
        with con.transaction():
            if scalar(con, f"SELECT state FROM jobs WHERE id = 1 {lock}") == "submitted":
                con.execute("UPDATE jobs SET host = 'worker-1' WHERE id = 1")
                # PostgreSQL checks an unchanged foreign key again when a transaction updates a row for the second time.
                con.execute("UPDATE jobs SET state = 'running' WHERE id = 1")

    def stopped_run_has_no_active_job(con, results):
        sql = "SELECT count(*) FROM jobs JOIN runs ON runs.id = run_id WHERE runs.state = 'stopped' AND jobs.state <> 'stopped'"
        assert scalar(con, sql) == 0

    return Race(
        source="https://github.com/dstackai/dstack/pull/2843",
        setup="""
            CREATE TABLE runs (id int PRIMARY KEY, state text NOT NULL);
            CREATE TABLE jobs (id int PRIMARY KEY, run_id int NOT NULL REFERENCES runs, state text NOT NULL, host text);
            INSERT INTO runs VALUES (1, 'active');
            INSERT INTO jobs VALUES (1, 1, 'submitted', NULL)""",
        clients=[stop_run, start_job],
        invariant=stopped_run_has_no_active_job,
    )


def advisory_lock_released_before_commit(fixed: bool) -> Race:
    """An application guarded a counter with a session lock of django-pglocks, inside a transaction that spanned the request.

    The lock was released before the commit, so its next holder read the old value.
    """

    def count_visit(con):
        with con.transaction():
            con.execute("SELECT pg_advisory_xact_lock(7)" if fixed else "SELECT pg_advisory_lock(7)")
            visits = scalar(con, "SELECT visits FROM pages WHERE id = 7")
            con.execute("UPDATE pages SET visits = %s WHERE id = 7", [visits + 1])
            if not fixed:
                con.execute("SELECT pg_advisory_unlock(7)")
            # The request goes on to build its response.
            return scalar(con, "SELECT title FROM pages WHERE id = 7")

    def every_visit_is_counted(con, results):
        visits = scalar(con, "SELECT visits FROM pages")
        assert visits == len(returned(results)), f"{visits} of {len(returned(results))} visits were counted"

    return Race(
        source="https://github.com/Xof/django-pglocks/issues/15",
        setup="CREATE TABLE pages (id int PRIMARY KEY, title text NOT NULL, visits int NOT NULL); INSERT INTO pages VALUES (7, 'Home', 0)",
        clients=[count_visit] * 2,
        invariant=every_visit_is_counted,
    )
