"""The port on loopback through which drivers reach whichever simulation is running. The process has one, made on first use."""

import os
import threading
from typing import Any

from .. import _orrerydb

_lock = threading.Lock()
_gateway: Any = None
_stage: Any = None


def url() -> str:
    """The `postgresql://` URL of the simulated database. It is the same for all clients, runs and tests, so a pool can be made once."""
    return str(_opened().url())


def attach(stage: Any) -> None:
    """Makes this the run that drivers reach."""
    global _stage
    with _lock:
        _stage = stage
        if _gateway is not None:
            _gateway.attach(stage)


def direct(stage: Any) -> None:
    """Has the gateway direct this run, because some of its code cannot say when its turn ends."""
    if stage is _stage:
        _opened().direct(stage)


def check() -> None:
    if _gateway is not None:
        _gateway.check()


def _opened() -> Any:
    global _gateway
    with _lock:
        if _gateway is None:
            _gateway = _orrerydb.Gateway()
            if _stage is not None:
                _gateway.attach(_stage)
        return _gateway


def _forget() -> None:
    """A forked child has none of the parent's threads."""
    global _lock, _gateway, _stage
    _lock, _gateway, _stage = threading.Lock(), None, None


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget)
