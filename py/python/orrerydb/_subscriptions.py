"""Change streams and live queries: iterators over a subscription that the native module polls."""

from __future__ import annotations

import datetime
import math
import threading
import time
from collections import deque
from itertools import islice
from typing import TYPE_CHECKING, Any, Generic, Literal, NamedTuple, Protocol, TypeVar

if TYPE_CHECKING:
    from concurrent.futures import ThreadPoolExecutor

    from typing_extensions import Self  # noqa: UP035 (Python 3.10 lacks it)

# A wait is cut into polls of this length, so that a thread whose task was cancelled ends soon.
_POLL_SECONDS = 0.25

_Operation = Literal["insert", "update", "delete", "truncate", "reset", "read", "ready"]
_Row = tuple[Any, ...]
_Event = tuple[_Operation, _Row | None, _Row | None, datetime.datetime | None, str | None, int]
_Batch = tuple[list[str], list[_Event], str | None]
_Item = TypeVar("_Item")


class Change(NamedTuple):
    """An event of a `ChangeStream`. A stream that is given its `position` resumes after it."""

    operation: _Operation
    old: dict[str, Any] | None
    new: dict[str, Any] | None
    commit_time: datetime.datetime | None
    position: str | None


class LiveUpdate(NamedTuple):
    """The new result of a `LiveQuery`. `removed` has indexes into the previous one, and `added` into `rows`."""

    rows: list[_Row]
    columns: list[str]
    is_first: bool
    removed: list[tuple[int, _Row]]
    added: list[tuple[int, _Row]]


class _Source(Protocol):
    def poll(self, seconds: float) -> _Batch: ...
    def close(self) -> None: ...


class _Subscription(Generic[_Item]):
    def __init__(self, connection: object, source: _Source, position: str | None) -> None:
        # The database closes with its last connection.
        self._connection = connection
        self._source = source
        self._position = position
        self._polled: list[_Batch] = []
        # Each with the position after it.
        self._pending: deque[tuple[_Item, str | None]] = deque()
        self._polling = threading.Lock()
        self._executor: ThreadPoolExecutor | None = None
        self._is_closed = False
        self._fill(0)

    @property
    def closed(self) -> bool:
        """Whether it was closed."""
        return self._is_closed

    def next(self, timeout: float | None = None) -> _Item | None:
        """The next item; None after `timeout` seconds, or once it is closed."""
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        while True:
            self._fill(min(deadline - time.monotonic(), _POLL_SECONDS))
            item = self._take()
            if item is not None or self._is_closed or time.monotonic() >= deadline:
                return item

    def close(self) -> None:
        """Ends it, and a loop over it in any thread or task."""
        self._is_closed = True
        self._source.close()
        self._connection = None
        # An executor's thread ends when the executor is collected.
        self._executor = None

    def _items(self, columns: list[str], events: list[_Event]) -> list[tuple[_Item, str | None]]:
        raise NotImplementedError

    def _fill(self, seconds: float) -> None:
        with self._polling:
            if self._pending or self._is_closed:
                return
            try:
                if not self._polled:
                    # No bytecode runs between the poll and keeping its result, so Ctrl-C cannot drop a batch.
                    self._polled.extend(map(self._source.poll, [seconds]))
            except Exception:
                if self._is_closed:
                    return
                raise
            finally:
                if self._is_closed:
                    self._source.close()
            columns, events, position = self._polled[0]
            if events:
                self._pending, self._polled = deque(self._items(columns, events)), []
            else:
                self._position, self._polled = position, []

    def _take(self) -> _Item | None:
        if self._is_closed:
            return None
        try:
            item, position = self._pending.popleft()
        except IndexError:
            return None
        self._position = position or self._position
        return item

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> _Item:
        item = self.next()
        if item is None:
            raise StopIteration
        return item

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> _Item:
        # Importing these takes longer than importing the whole module.
        import asyncio
        from concurrent.futures import ThreadPoolExecutor

        # The thread only fills the buffer, so a cancelled task loses nothing. The loop's own executor has too few threads to wait in.
        while (item := self._take()) is None:
            if self._is_closed:
                raise StopAsyncIteration
            self._executor = self._executor or ThreadPoolExecutor(1, "orrery-subscription")
            await asyncio.get_running_loop().run_in_executor(self._executor, self._fill, _POLL_SECONDS)
        return item

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        self.close()


class ChangeStream(_Subscription[Change]):
    """The committed changes of a table, in order: see `Connection.subscribe`."""

    @property
    def position(self) -> str | None:
        """Where to resume after the changes taken so far; None until the first snapshot is complete."""
        return self._position

    def _items(self, columns: list[str], events: list[_Event]) -> list[tuple[Change, str | None]]:
        def named(row: _Row | None) -> dict[str, Any] | None:
            return None if row is None else dict(zip(columns, row, strict=True))

        return [(Change(operation, named(old), named(new), at, position), position) for operation, old, new, at, position, _ in events]


class LiveQuery(_Subscription[LiveUpdate]):
    """The result of a query, and then its differences: see `Connection.live_query`."""

    _rows: tuple[_Row, ...] = ()

    def _items(self, columns: list[str], events: list[_Event]) -> list[tuple[LiveUpdate, str | None]]:
        is_first = events[0][0] == "reset"
        removed = [(index, old) for _, old, _, _, _, index in events if old is not None]
        added = [(index, new) for _, _, new, _, _, index in events if new is not None]
        gone = {index for index, _ in removed}
        kept = (row for index, row in enumerate(() if is_first else self._rows) if index not in gone)
        rows: list[_Row] = []
        for index, row in added:
            rows.extend(islice(kept, index - len(rows)))
            rows.append(row)
        rows.extend(kept)
        self._rows = tuple(rows)
        return [(LiveUpdate(rows, columns, is_first, removed, added), None)]
