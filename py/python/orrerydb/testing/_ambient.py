"""Gives the threads of a simulation its clock and seeded random numbers. Other threads keep the real ones."""

import contextlib
import functools
import os
import random
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any


class _Current(threading.local):
    stage: Any = None
    generator: random.Random


current = _Current()

# The patches are global, so simulations of one process take turns.
_one_at_a_time = threading.Lock()


def _draw(name: str, *arguments: Any, **options: Any) -> Any:
    return getattr(current.generator, name)(*arguments, **options)


_REPLACEMENTS: list[tuple[Any, str, Callable[..., Any]]] = [
    (time, "sleep", lambda seconds: current.stage.sleep(seconds)),
    *((time, name, lambda: current.stage.now() / 1e6) for name in ("time", "monotonic")),
    *((time, name, lambda: current.stage.now() * 1000) for name in ("time_ns", "monotonic_ns")),
    # `uuid.uuid4` draws from it.
    (os, "urandom", functools.partial(_draw, "randbytes")),
    # Each actor has its own generator, so that its draws stay the same when shrinking removes another.
    *((random, name, functools.partial(_draw, name)) for name in random.__all__ if hasattr(random.Random, name)),
]


def _either(real: Callable[..., Any], simulated: Callable[..., Any], /, *arguments: Any, **options: Any) -> Any:
    return (real if current.stage is None else simulated)(*arguments, **options)


@contextlib.contextmanager
def patched() -> Iterator[None]:
    """Replaces the functions of `time`, `random` and `os.urandom` for the length of a test."""
    if current.stage is not None:
        raise RuntimeError("a simulation cannot run inside another")
    with _one_at_a_time, contextlib.ExitStack() as undo:
        undo.callback(random.setstate, random.getstate())
        for module, name, simulated in _REPLACEMENTS:
            real = getattr(module, name)
            undo.callback(setattr, module, name, real)
            setattr(module, name, functools.partial(_either, real, simulated))
        yield
