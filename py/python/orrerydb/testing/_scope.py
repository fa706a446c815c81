"""Whose code is running: what the threads and tasks of one actor have in common."""

import contextvars
import dataclasses
import itertools
import queue
import random
import threading
from collections.abc import Callable
from typing import Any

from .. import _orrerydb
from . import _gateway


class Timers:
    """Those of one run. The simulation knows them by their tickets."""

    def __init__(self, stage: Any) -> None:
        self._stage = stage
        self._tickets = itertools.count()
        self._callbacks: dict[int, Callable[[bool], object]] = {}

    def start(self, actor: int, seconds: float, callback: Callable[[bool], object], *, is_timeout: bool = False) -> int:
        """`callback` gets True when the time has come, and False if the run ends before."""
        ticket = next(self._tickets)
        self._callbacks[ticket] = callback
        _gateway.direct(self._stage)
        if not self._stage.set_timer(actor, seconds, is_timeout, ticket):
            self.end(ticket, has_rung=False)
        return ticket

    def cancel(self, ticket: int) -> None:
        if self._callbacks.pop(ticket, None):
            self._stage.cancel_timer(ticket)

    def end(self, ticket: int, *, has_rung: bool) -> None:
        if callback := self._callbacks.pop(ticket, None):
            callback(has_rung)

    def end_all(self) -> None:
        for ticket in list(self._callbacks):
            self.end(ticket, has_rung=False)


@dataclasses.dataclass
class Shared:
    """What all actors of a run have in common."""

    stage: Any
    timers: Timers
    is_over: bool = False
    #: The actors that have been told to unwind.
    stopped: set[int] = dataclasses.field(default_factory=set)


@dataclasses.dataclass(frozen=True)
class Scope:
    run: Shared
    actor: int
    #: Each actor has its own, so that its draws stay the same when shrinking removes another.
    generator: random.Random
    #: The thread that takes the actor's turns.
    thread: threading.Thread

    def sleep(self, seconds: float) -> None:
        if threading.current_thread() is self.thread:
            self.run.stage.sleep(seconds)
            return
        endings: queue.SimpleQueue[bool] = queue.SimpleQueue()
        self.run.timers.start(self.actor, seconds, endings.put)
        if not endings.get():
            # If it went on, its next statement would reach another run's database.
            raise Stopped("the run in which this thread was started is over")


_current: contextvars.ContextVar[Scope | None] = contextvars.ContextVar("orrerydb.testing", default=None)


def enter(scope: Scope) -> None:
    _current.set(scope)


def current() -> Scope | None:
    """None outside a simulation. A thread or task that outlives its run, as a pool's worker does, is outside from then on."""
    scope = _current.get()
    if scope is None or scope.run.is_over and threading.current_thread() is not scope.thread:
        return None
    return scope


def required() -> Scope:
    if scope := current():
        return scope
    raise RuntimeError("there is a simulated database only within the functions that are given to simulate(), on their own threads")


Stopped: type[BaseException] = _orrerydb.Stopped
