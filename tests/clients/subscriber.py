"""A PostgreSQL of the tests' own as a subscriber."""

import secrets
from collections.abc import Iterator
from contextlib import contextmanager

from harness import Connection, run
from migration import postgres_source
from nodes import until
from psycopg import sql


@contextmanager
def subscribed(publisher: str, publication: str, options: str = "enabled") -> Iterator[Connection]:
    """Gives PostgreSQL the publisher's schema, subscribes, and waits until the tables are copied."""
    with postgres_source() as postgres, postgres.connect("postgres") as connection:
        try:
            connection.execute("ALTER SYSTEM SET wal_retrieve_retry_interval = '100ms'")
            connection.execute("SELECT pg_reload_conf()")
            schema = run("pg_dump", "--schema-only", "--no-owner", "--no-publications", publisher)
            run("psql", "-X", "-v", "ON_ERROR_STOP=1", postgres.url("postgres"), given=schema)
            create = f"CREATE SUBSCRIPTION s_{secrets.token_hex(4)} CONNECTION {sql.quote(publisher)}"
            connection.execute(f"{create} PUBLICATION {publication} WITH ({options})")
            until(lambda: not connection.execute("SELECT 1 FROM pg_subscription_rel WHERE srsubstate <> 'r'").fetchall())
            yield connection
        except BaseException:
            print((postgres.home / "log").read_text()[-3000:])
            raise


def wait_until_equal(publisher: Connection, subscriber: Connection, table: str, published: str = "") -> None:
    """`published` is a query for what the subscriber should have, if that is not the whole table."""
    rows = "SELECT count(*), md5(string_agg(r::text, ' ' ORDER BY r::text)) FROM ({}) r"
    expected = publisher.execute(rows.format(published or f"TABLE {table}")).fetchall()
    until(lambda: subscriber.execute(rows.format(f"TABLE {table}")).fetchall() == expected)
