"""Replays a failure from its file."""

import os
import queue
import threading
from collections.abc import Callable
from typing import Any

from .. import _orrerydb


class Replay:
    """Runs a failure file again. Printing it shows the timeline, the finding and the trace hash.

    Raises `orrerydb.Error` for a file that is damaged (XX001), of another version (0A000) or no replay file (22023), and
    `TimeoutError` if the replay or a query takes more than `timeout` seconds.
    """

    def __init__(self, path: str | os.PathLike[str], *, timeout: float | None = 60) -> None:
        self._timeout = timeout
        self._native = self._call(_orrerydb.Replay, path)
        self.seed: int = self._native.seed
        #: The timeline: `steps[0]` is step 1.
        self.steps: list[str] = self._native.steps
        self.clients: list[str] = self._native.clients
        self.finding: str = self._native.finding
        self.trace_hash: str = self._native.trace_hash
        #: That of the run that wrote the file.
        self.recorded_hash: str = self._native.recorded_hash

    def query(self, sql: str, *, step: int | None = None, client: str | None = None) -> list[tuple[str | None, ...]]:
        """The rows of a query after a step (the last by default), as text. It sees what is committed, or what `client` sees."""
        return [tuple(row) for row in self._call(self._native.query, sql, len(self.steps) if step is None else step, client)]

    def export(self) -> str:
        """A Python script that takes the same steps on a real PostgreSQL, and compares the answers."""
        return str(self._call(self._native.export))

    def __str__(self) -> str:
        return str(self._native)

    def _call(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Calls it on another thread, so that Ctrl-C and the timeout end the wait. That thread is left to finish."""
        outcomes: queue.SimpleQueue[Any] = queue.SimpleQueue()

        def work() -> None:
            try:
                outcomes.put(function(*arguments))
            except BaseException as error:
                outcomes.put(error)

        threading.Thread(target=work, daemon=True).start()
        try:
            outcome = outcomes.get(timeout=self._timeout)
        except queue.Empty:
            raise TimeoutError(f"the replay takes more than {self._timeout} s") from None
        if isinstance(outcome, BaseException):
            raise outcome
        return outcome
