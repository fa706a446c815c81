"""Gives the threads and tasks of a simulation its clock and seeded random numbers. All others keep the real ones."""

import asyncio
import contextlib
import dataclasses
import functools
import os
import random
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from . import _gateway, _scope
from ._loop import Loop
from ._scope import Scope

# The patches are global, so simulations of one process take turns.
_one_at_a_time = threading.Lock()


def _nanoseconds(scope: Scope) -> int:
    return int(scope.run.stage.now()) * 1000


def _draw(name: str, scope: Scope, /, *arguments: Any, **options: Any) -> Any:
    return getattr(scope.generator, name)(*arguments, **options)


# Each replacement gets the scope before the real function's arguments.
_REPLACEMENTS: list[tuple[Any, str, Callable[..., Any]]] = [
    (time, "sleep", Scope.sleep),
    *((time, name, lambda scope: _nanoseconds(scope) / 1e9) for name in ("time", "monotonic")),
    *((time, name, _nanoseconds) for name in ("time_ns", "monotonic_ns")),
    # `uuid.uuid4` draws from the first, and `secrets` from the second.
    (os, "urandom", functools.partial(_draw, "randbytes")),
    (random, "_urandom", functools.partial(_draw, "randbytes")),
    *((random, name, functools.partial(_draw, name)) for name in random.__all__ if hasattr(random.Random, name)),
    # `asyncio.run` makes its loop with the second.
    *((module, "new_event_loop", lambda scope: Loop()) for module in (asyncio, asyncio.events)),
]


def _either(real: Callable[..., Any], simulated: Callable[..., Any], /, *arguments: Any, **options: Any) -> Any:
    scope = _scope.current()
    return real(*arguments, **options) if scope is None else simulated(scope, *arguments, **options)


def _inheriting(start: Callable[[threading.Thread], None]) -> Callable[[threading.Thread], None]:
    """Makes a thread part of the actor that starts it."""

    @functools.wraps(start)
    def start_in_scope(thread: threading.Thread) -> None:
        if scope := _scope.current():
            own, run = dataclasses.replace(scope, generator=random.Random(scope.generator.getrandbits(64))), thread.run

            def run_in_scope() -> None:
                _scope.enter(own)
                try:
                    run()
                except BaseException:
                    # The end of its run closes its connections, and interrupts its sleep.
                    if not own.run.stage.is_over():
                        raise

            _gateway.direct(scope.run.stage)
            vars(thread)["run"] = run_in_scope
        start(thread)

    return start_in_scope


def _set_wall_clock(undo: contextlib.ExitStack) -> str | None:
    """Reaches what no assignment can: `datetime.now()`, and names bound by `from time import time`. Returns why it cannot."""
    try:
        import time_machine

        traveller = undo.enter_context(time_machine.travel(time.time(), tick=False))
    except (ImportError, RuntimeError) as error:
        return str(error)
    # The library asks its traveller whenever the clock is read, on the thread that reads it.
    vars(traveller)["time_ns"] = functools.partial(_either, time_machine.escape_hatch.time.time_ns, _nanoseconds)
    return None


@contextlib.contextmanager
def patched() -> Iterator[str | None]:
    """Replaces the clock, sleeping and randomness for the length of a test. Yields why `datetime.now()` stays real, if it does."""
    if _scope.current() is not None:
        raise RuntimeError("a simulation cannot run inside another")
    with _one_at_a_time, contextlib.ExitStack() as undo:

        def replace(owner: Any, name: str, replacement: object) -> None:
            undo.callback(setattr, owner, name, getattr(owner, name))
            setattr(owner, name, replacement)

        undo.callback(random.setstate, random.getstate())
        obstacle = _set_wall_clock(undo)
        for module, name, simulated in _REPLACEMENTS:
            replace(module, name, functools.partial(_either, getattr(module, name), simulated))
        replace(threading.Thread, "start", _inheriting(threading.Thread.start))
        yield obstacle
