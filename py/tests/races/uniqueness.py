"""Rows that must exist once, and that several clients create at the same time."""

from contextlib import nullcontext
from functools import partial

from psycopg.errors import UniqueViolation

from .race import Race
from .support import column, returned, scalar


def get_or_create_user(fixed: bool) -> Race:
    """Polar looked a user up by email and created one if there was none. Of two invitations of one new address, one got a 500."""
    email = "ann@example.com"

    def find_user(con):
        return scalar(con, "SELECT id FROM users WHERE lower(email) = lower(%s)", email)

    def create_user(con):
        return scalar(con, "INSERT INTO users (email) VALUES (%s) RETURNING id", email)

    def create_or_find_user(con):
        try:
            with con.transaction():
                return create_user(con)
        except UniqueViolation:
            return find_user(con)

    def invite(con, organization_id):
        with con.transaction():
            user_id = find_user(con)
            if user_id is None:
                user_id = create_or_find_user(con) if fixed else create_user(con)
            con.execute("INSERT INTO members VALUES (%s, %s)", [organization_id, user_id])
        return organization_id

    def every_invitation_is_stored(con, results):
        assert scalar(con, "SELECT count(*) FROM users") <= 1
        assert column(con, "SELECT organization_id FROM members ORDER BY 1") == sorted(returned(results))

    return Race(
        source="https://github.com/polarsource/polar/pull/13476",
        setup="""
            CREATE TABLE users (id serial PRIMARY KEY, email text NOT NULL);
            CREATE UNIQUE INDEX ON users (lower(email));
            CREATE TABLE members (organization_id int, user_id int REFERENCES users, PRIMARY KEY (organization_id, user_id))""",
        clients=[partial(invite, organization_id=organization_id) for organization_id in (1, 2)],
        invariant=every_invitation_is_stored,
    )


def unique_violation_without_savepoint(fixed: bool) -> Race:
    """Solid Queue relied on a unique index when two jobs created the same semaphore, and the loser carried on.

    Without a savepoint PostgreSQL had aborted the loser's transaction, so its job was not enqueued.
    """

    def acquire_semaphore(con):
        if scalar(con, "SELECT permits FROM semaphores WHERE key = 'reports'") is None:
            try:
                # A nested block is a savepoint.
                with con.transaction() if fixed else nullcontext():
                    con.execute("INSERT INTO semaphores VALUES ('reports', 1)")
                return True
            except UniqueViolation:
                pass
        return con.execute("UPDATE semaphores SET permits = permits - 1 WHERE key = 'reports' AND permits > 0").rowcount == 1

    def enqueue(con):
        with con.transaction():
            job_id = scalar(con, "INSERT INTO jobs (state) VALUES ('new') RETURNING id")
            state = "ready" if acquire_semaphore(con) else "blocked"
            con.execute("UPDATE jobs SET state = %s WHERE id = %s", [state, job_id])
        return job_id

    def at_most_two_jobs_are_ready(con, results):
        job_ids = sorted(returned(results))
        assert column(con, "SELECT id FROM jobs ORDER BY id") == job_ids
        assert scalar(con, "SELECT count(*) FROM jobs WHERE state = 'ready'") == min(2, len(job_ids))

    return Race(
        source="https://github.com/rails/solid_queue/pull/231",
        setup="""
            CREATE TABLE jobs (id serial PRIMARY KEY, state text NOT NULL);
            CREATE TABLE semaphores (key text PRIMARY KEY, permits int NOT NULL)""",
        clients=[enqueue] * 3,
        invariant=at_most_two_jobs_are_ready,
    )


def insert_or_select_returns_nothing(fixed: bool) -> Race:
    """chiwei-platform resolved an identity in one statement, with ON CONFLICT DO NOTHING and a SELECT as the fallback.

    The fallback's snapshot lacked the row of a concurrent insert, so the statement returned no row and messages were dropped.
    """
    insert_or_select = """
        WITH created AS (INSERT INTO identities (handle) VALUES (%(handle)s) ON CONFLICT (handle) DO NOTHING RETURNING id)
        SELECT id FROM created UNION ALL SELECT id FROM identities WHERE handle = %(handle)s"""
    upsert = "INSERT INTO identities (handle) VALUES (%(handle)s) ON CONFLICT (handle) DO UPDATE SET handle = excluded.handle RETURNING id"

    def resolve(con):
        return [identity_id for (identity_id,) in con.execute(upsert if fixed else insert_or_select, {"handle": "ann"})]

    def every_client_got_the_identity(con, results):
        stored = column(con, "SELECT id FROM identities")
        assert all(answer == stored for answer in returned(results)), f"the clients got {returned(results)} for {stored}"

    return Race(
        source="https://github.com/bezhai/chiwei-platform/pull/231",
        setup="CREATE TABLE identities (id serial PRIMARY KEY, handle text NOT NULL UNIQUE)",
        clients=[resolve] * 2,
        invariant=every_client_got_the_identity,
    )


def insert_where_not_exists(fixed: bool) -> Race:
    """Queuert looked for a job with the same deduplication key and inserted in one statement, with no unique index and no lock.

    Two concurrent callers both found none, and both created a job.
    """
    setup = "CREATE TABLE jobs (id serial PRIMARY KEY, deduplication_key text NOT NULL, finished bool NOT NULL DEFAULT false);"
    setup += f"CREATE {'UNIQUE' if fixed else ''} INDEX ON jobs (deduplication_key) WHERE NOT finished"

    def enqueue_once(con):
        sql = """
            INSERT INTO jobs (deduplication_key) SELECT 'refresh-7'
            WHERE NOT EXISTS (SELECT 1 FROM jobs WHERE deduplication_key = 'refresh-7' AND NOT finished)"""
        if fixed:
            sql += " ON CONFLICT (deduplication_key) WHERE NOT finished DO NOTHING"
        return scalar(con, sql + " RETURNING id")

    def at_most_one_job(con, results):
        job_ids = column(con, "SELECT id FROM jobs ORDER BY id")
        assert len(job_ids) <= 1, f"the jobs {job_ids} have the same key"

    return Race(source="https://github.com/kvet/queuert/issues/3", setup=setup, clients=[enqueue_once] * 2, invariant=at_most_one_job)


def delete_and_reinsert(fixed: bool) -> Race:
    """SQLMesh overwrote an interval of a model with a DELETE and an INSERT. Two runs on an empty interval both left their rows."""

    def rebuild_day(con):
        with con.transaction():
            if fixed:
                con.execute("LOCK TABLE daily_sales IN SHARE ROW EXCLUSIVE MODE")
            con.execute("DELETE FROM daily_sales WHERE day = '2025-03-01'")
            con.execute("INSERT INTO daily_sales SELECT day, shop, sum(amount) FROM sales WHERE day = '2025-03-01' GROUP BY day, shop")

    def one_row_per_shop_and_day(con, results):
        duplicated = column(con, "SELECT shop FROM daily_sales GROUP BY day, shop HAVING count(*) > 1 ORDER BY shop")
        assert not duplicated, f"the shops {duplicated} have several rows for one day"

    return Race(
        source="https://github.com/SQLMesh/sqlmesh/issues/3866",
        setup="""
            CREATE TABLE sales (day date, shop text, amount int);
            CREATE TABLE daily_sales (day date, shop text, total bigint);
            INSERT INTO sales VALUES ('2025-03-01', 'north', 5), ('2025-03-01', 'north', 7), ('2025-03-01', 'south', 3)""",
        clients=[rebuild_day] * 2,
        invariant=one_row_per_shop_and_day,
    )
