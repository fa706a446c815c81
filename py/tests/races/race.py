"""The description of one race."""

import dataclasses
from collections.abc import Callable

import psycopg


@dataclasses.dataclass(frozen=True)
class Race:
    """The racy or the corrected form of a program. A run fails if the invariant raises, or a client raises what is not tolerated."""

    # The address of the public report.
    source: str
    # An SQL script, which runs once per run on an empty database.
    setup: str
    # Each client gets a new connection of its own, with autocommit=True.
    clients: list[Callable[[psycopg.Connection], object]]
    # The list has an object for each client that ran, with its return `value` and its tolerated `error` or None.
    # The invariant also holds when some of the clients are left out.
    invariant: Callable[[psycopg.Connection, list], None]
    # The SQLSTATEs with which a client may end. A lost connection is always tolerated.
    tolerate: tuple[str, ...] = ()
    # The faults that the bug needs, out of "unknown_commit", "conflict" and "crash".
    faults: tuple[str, ...] = ()
