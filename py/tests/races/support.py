"""Helpers that the clients and invariants of several races share."""

import time

import psycopg

CONNECTION_ATTEMPTS = 4


def scalar(con, sql, *params):
    """Returns the first value of the first row, or None if there is no row."""
    row = con.execute(sql, params).fetchone()
    return row[0] if row else None


def column(con, sql, *params):
    """Returns the first value of each row."""
    return [row[0] for row in con.execute(sql, params)]


def returned(results):
    """Returns the values of the clients that ended without an error and returned something other than None."""
    return [result.value for result in results if result.error is None and result.value is not None]


def retry_serialization_failures(con, action):
    """Calls `action(con)` until it ends without SQLSTATE 40001."""
    while True:
        try:
            return action(con)
        except psycopg.errors.SerializationFailure:
            time.sleep(0.01)


def retry_on_new_connections(con, action):
    """Calls `action(con)`, and after a lost connection calls it again on a new one. The last attempt's error is raised."""
    dsn = con.info.dsn
    for attempt in range(CONNECTION_ATTEMPTS):
        try:
            if attempt == 0:
                return action(con)
            with psycopg.connect(dsn, autocommit=True) as new_con:
                return action(new_con)
        except psycopg.OperationalError:
            if attempt == CONNECTION_ATTEMPTS - 1:
                raise
            time.sleep(0.01)
