"""Ends a wait of psycopg's for an owner that is stopped."""

import time
from collections.abc import Generator
from typing import Any

import orrerydb
from orrerydb._listeners import FileListener

CHECK_SECONDS = 2


def watch(connection: Any, listener: FileListener) -> Any:
    """psycopg runs each exchange as a generator, and from version 3.2 on also resumes it while nothing arrives."""
    if not hasattr(connection, "wait"):
        return connection
    wait = connection.wait

    def watched(exchange: Generator[Any, Any, Any]) -> Generator[Any, Any, Any]:
        checked = time.monotonic()
        ready = None
        try:
            while True:
                ready = yield exchange.send(ready)
                if not ready and time.monotonic() > checked + CHECK_SECONDS:
                    listener.ensure_owner()
                    checked = time.monotonic()
        except StopIteration as end:
            return end.value
        except orrerydb.Error as error:
            connection.close()
            raise connection.OperationalError(f"{error}; a commit that was under way may still happen") from error

    connection.wait = lambda exchange, *arguments, **options: wait(watched(exchange), *arguments, **options)
    return connection
