"""The DB-API for SQLAlchemy's asyncio extension: calls run on the connection's thread while the event loop goes on."""

import asyncio
import collections
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

from sqlalchemy.engine import AdaptedConnection
from sqlalchemy.util.concurrency import await_only, in_greenlet

import orrerydb

T = TypeVar("T")

INTERRUPT_SECONDS = 0.01


class ThreadedConnection(AdaptedConnection):
    """A shared pool of threads would not do: all of them could wait for the lock of a transaction that needs one to commit."""

    __slots__ = ("_thread", "closed")

    _connection: Any

    def __init__(self, connect: Callable[[], orrerydb.Connection]) -> None:
        self._thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix="orrery-connection")
        self._connection = None
        self.closed = False
        try:
            self._connection = self.run(connect)
        except BaseException:
            self._thread.shutdown(wait=False)
            raise

    def run(self, work: Callable[[], T]) -> T:
        # After closing there is no thread, and the work raises the module's error at once.
        return work() if self.closed else await_only(self._run(work))

    async def _run(self, work: Callable[[], T]) -> T:
        future = self._thread.submit(work)
        try:
            return await asyncio.wrap_future(future)
        except asyncio.CancelledError:
            # An interrupt before the statement has started is forgotten, so it is repeated.
            while not future.cancel() and not future.done() and self._connection is not None:
                self._connection.interrupt()
                await asyncio.sleep(INTERRUPT_SECONDS)
            raise

    @property
    def autocommit(self) -> bool:
        return bool(self._connection.autocommit)

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        self._connection.autocommit = value

    def cursor(self, server_side: bool = False) -> "ThreadedCursor":
        return ThreadedCursor(self, server_side)

    def show(self, name: str) -> str:
        return str(self.run(lambda: self._connection.show(name)))

    def set(self, name: str, value: str) -> None:
        self.run(lambda: self._connection.set(name, value))

    def commit(self) -> None:
        self.run(self._connection.commit)

    def rollback(self) -> None:
        self.run(self._connection.rollback)

    def close(self) -> None:
        try:
            self.run(self._connection.close)
        finally:
            self.closed = True
            self._thread.shutdown(wait=False)

    def terminate(self) -> None:
        """Closes it, also from the garbage collector, where nothing can be awaited."""
        self._connection.interrupt()
        if in_greenlet():
            self.close()
        elif not self.closed:
            self.closed = True
            self._thread.submit(self._connection.close)
            self._thread.shutdown(wait=False)


class ThreadedCursor:
    """Reads all rows when it executes, since they are fetched outside of any `await`; a server-side one reads them on demand."""

    def __init__(self, connection: ThreadedConnection, server_side: bool) -> None:
        self._connection = connection
        self._server_side = server_side
        self._cursor: Any = None
        self._rows: collections.deque[Any] = collections.deque()
        self.description: Any = None
        self.rowcount = -1
        self.arraysize = 1

    def execute(self, operation: str, parameters: Any = None) -> None:
        self._start(lambda: self._connection.driver_connection.execute(operation, parameters))

    def executemany(self, operation: str, seq_of_parameters: Iterable[Any]) -> None:
        self._start(lambda: self._connection.driver_connection.executemany(operation, seq_of_parameters))

    def _start(self, execute: Callable[[], orrerydb.Cursor]) -> None:
        def work() -> None:
            cursor = execute()
            self.description, self.rowcount = cursor.description, cursor.rowcount
            self._rows = collections.deque(() if self._server_side or self.description is None else cursor.fetchall())
            self._cursor = cursor if self._server_side else None

        self._connection.run(work)

    def fetchone(self) -> Any:
        return next(iter(self.fetchmany(1)), None)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        count = self.arraysize if size is None else size
        if self._cursor is not None:
            return list(self._connection.run(lambda: self._cursor.fetchmany(count)))
        return [self._rows.popleft() for _ in range(min(count, len(self._rows)))]

    def fetchall(self) -> list[Any]:
        if self._cursor is not None:
            return list(self._connection.run(self._cursor.fetchall))
        return self.fetchmany(len(self._rows))

    def close(self) -> None:
        self._cursor = None
        self._rows.clear()

    async def _async_soft_close(self) -> None:
        """SQLAlchemy calls it before it hands the rows to synchronous code. Nothing is left to release."""
