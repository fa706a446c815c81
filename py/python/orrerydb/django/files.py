"""The files that this process keeps open for Django, which makes a connection for each request."""

import atexit
import contextlib
import os
import threading
from typing import Any

from orrerydb._listeners import FileListener

# Aliases of one file may have different options, and each set of them is checked by opening the file with it.
_open: dict[str, tuple[dict[str, FileListener], contextlib.ExitStack]] = {}
_lock = threading.Lock()


def listener_of(settings: dict[str, Any]) -> FileListener:
    path = os.path.abspath(settings["NAME"])
    options = settings["OPTIONS"].get("orrery", {})
    with _lock:
        listeners, resources = _open.setdefault(path, ({}, contextlib.ExitStack()))
        if repr(options) not in listeners:
            with contextlib.ExitStack() as own:
                listeners[repr(options)] = FileListener(path, options, own)
                resources.push(own.pop_all())
        return listeners[repr(options)]


def close(name: str) -> None:
    with _lock:
        _, resources = _open.pop(os.path.abspath(name), (None, contextlib.ExitStack()))
        resources.close()


@atexit.register
def _close_all() -> None:
    for path in list(_open):
        close(path)


def _forget_all() -> None:
    """The files stay with the parent, one of whose threads may have held the lock."""
    global _lock
    _lock = threading.Lock()
    _open.clear()


os.register_at_fork(after_in_child=_forget_all)
