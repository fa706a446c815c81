"""asyncio in simulated time."""

import asyncio
import contextlib
import contextvars
import functools
import os
import threading
from collections.abc import Callable
from typing import Any

from . import _scope


class _Timer(asyncio.TimerHandle):
    withdraw: Callable[[], None]

    def cancel(self) -> None:
        self.withdraw()
        super().cancel()


class Loop(asyncio.SelectorEventLoop):
    """An event loop whose timers are the simulation's, for code that runs in one."""

    def create_task(self, coro: Any, **options: Any) -> "asyncio.Task[Any]":
        task: asyncio.Task[Any] = super().create_task(coro, **options)
        if scope := _scope.current():
            task.add_done_callback(functools.partial(_excuse, scope))
        return task

    # The exact type of the arguments needs `TypeVarTuple`, which Python 3.10 lacks.
    def call_at(  # type: ignore[override]
        self, when: float, callback: Callable[..., object], *args: Any, context: Any = None
    ) -> asyncio.TimerHandle:
        scope = _scope.current()
        if scope is None:
            return super().call_at(when, callback, *args, context=context)
        context = context or contextvars.copy_context()
        timer = _Timer(when, callback, args, self, context)
        # Only its callback tells the timer of `asyncio.sleep` from those of timeouts.
        is_sleep = getattr(callback, "__name__", "") == "_set_result_unless_cancelled"

        def end(has_rung: bool) -> None:
            if has_rung and not timer.cancelled():
                callback(*args)
            elif is_sleep:
                # A task that still sleeps when its run is over is cancelled, as at the end of `asyncio.run`.
                args[0].cancel()

        def end_soon(has_rung: bool) -> None:
            # A loop that is closed has nobody left to wake.
            with contextlib.suppress(RuntimeError):
                self.call_soon_threadsafe(end, has_rung, context=context)

        ticket = scope.run.timers.start(scope.actor, max(when - self.time(), 0), end_soon, is_timeout=not is_sleep)
        timer.withdraw = functools.partial(scope.run.timers.cancel, ticket)
        return timer


def _excuse(scope: _scope.Scope, task: "asyncio.Task[Any]") -> None:
    """Keeps asyncio from logging the exception of a task whose connection the simulation has closed in order to stop it."""
    if not task.cancelled() and (scope.actor in scope.run.stopped or scope.run.stage.is_over()):
        task.exception()


@functools.cache
def shared() -> Loop:
    """The loop of all async functions. It lives as long as the process, because pools and their connections are bound to it."""
    loop = Loop()
    # The thread belongs to no actor, although one starts it.
    thread = threading.Thread(target=loop.run_forever, name="orrery-asyncio", daemon=True)
    contextvars.Context().run(thread.start)
    return loop


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=shared.cache_clear)
