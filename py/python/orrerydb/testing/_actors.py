"""One run: the set-up, each client and the invariant have a thread, and take turns."""

import contextlib
import dataclasses
import inspect
import random
import sys
import threading
import traceback
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

import orrerydb

from .. import _orrerydb
from ._ambient import current

if TYPE_CHECKING:
    import sqlalchemy

# How often the waiting main thread looks for Ctrl-C.
_POLL_MILLIS = 50


@dataclasses.dataclass(frozen=True)
class Result:
    """How a client ended: with a return value, or with an error that the test tolerates."""

    name: str
    value: Any = None
    error: BaseException | None = None


def connect(*, autocommit: bool = False) -> orrerydb.Connection:
    """A new connection to the database of the simulation that calls this function."""
    if current.stage is None:
        raise RuntimeError("there is a simulated database only within the functions that are given to simulate(), on their own threads")
    connection: orrerydb.Connection = current.stage.connect(autocommit)
    return connection


def engine(**options: Any) -> "sqlalchemy.Engine":
    """A SQLAlchemy engine that connects to whichever simulation uses it. `options` go to `create_engine`."""
    import sqlalchemy

    # SQLAlchemy questions its first connection. An ordinary database answers, or the first run would differ from all others.
    first = [orrerydb.connect()]
    made = sqlalchemy.create_engine(
        "orrery://", creator=lambda: first.pop() if first else connect(), poolclass=sqlalchemy.NullPool, **options
    )
    # The pool would remember the time of a lost connection, and distrust those of later runs, whose clock starts anew.
    sqlalchemy.event.listen(made, "handle_error", lambda context: setattr(context, "invalidate_pool_on_disconnect", False))
    made.connect().close()
    return made


class Actor:
    """One of the user's functions."""

    def __init__(self, name: str, function: Callable[..., object], argument_count_max: int = 1) -> None:
        if not callable(function):
            raise TypeError(f"{name} must be a function, not {function!r}")
        parameters = [it for it in inspect.signature(function).parameters.values() if it.kind <= it.VAR_POSITIONAL]
        required = sum(it.default is it.empty and it.kind != it.VAR_POSITIONAL for it in parameters)
        if required > argument_count_max:
            raise TypeError(f"{name} needs {required} arguments; bind those after the connection with functools.partial or a lambda")
        self.name, self.function = name, function
        self.argument_count = max(required, min(len(parameters), 1))


@dataclasses.dataclass
class Run:
    stage: Any
    actors: Sequence[Actor]
    connect: Callable[[], Any]
    tolerated: tuple[type[BaseException], ...]
    results: dict[int, Result] = dataclasses.field(default_factory=dict)
    #: What made the run fail.
    error: BaseException | None = None

    def perform(self, timeout: float | None) -> None:
        # For `from random import ...`, which no patch reaches.
        random.seed(self.stage.seed)
        threads = [threading.Thread(target=self._act, args=(at,), name=it.name, daemon=True) for at, it in enumerate(self.actors)]
        try:
            for thread in threads:
                thread.start()
            last, stalled_millis = None, 0
            while (turn := self.stage.wait(_POLL_MILLIS)) is not None:
                last, stalled_millis = turn, stalled_millis + _POLL_MILLIS if turn == last else 0
                if timeout is not None and stalled_millis > timeout * 1000 and turn[1] is not None:
                    raise TimeoutError(_stalled(threads[turn[1]], self.stage.seed, timeout))
        except BaseException:
            self.stage.close()
            raise

    def _act(self, index: int) -> None:
        if not self.stage.enter(index):
            return
        actor, handle = self.actors[index], None
        current.stage, current.generator = self.stage, random.Random(self.stage.seed << 32 | index)
        try:
            handle = self.connect()
            results = [result for at, result in sorted(self.results.items()) if at > 0]
            value = actor.function(*(handle, results)[: actor.argument_count])
            if inspect.iscoroutine(value) or inspect.isgenerator(value):
                value.close()
                raise TypeError(f"{actor.name} must be an ordinary function, not async and not a generator")
            if index == len(self.actors) - 1 and value is not None and value is not True:
                raise AssertionError(f"it returned {value!r}" + ("" if value is False else ", and only None and True pass"))
            if index == 0 and hasattr(handle, "commit"):
                handle.commit()
            elif getattr(handle, "is_active", False) and hasattr(handle, "flush"):
                # What a SQLAlchemy session still holds is uncommitted too.
                handle.flush()
            self.results[index] = Result(actor.name, value)
            self.stage.finish(True)
        except _orrerydb.Stopped:
            self.stage.finish(False)
        except BaseException as error:
            self._fail(index, error)
        finally:
            with contextlib.suppress(Exception, _orrerydb.Stopped):
                if handle is not None:
                    handle.close()
            self.stage.leave()

    def _fail(self, index: int, error: BaseException) -> None:
        self.results[index] = Result(self.actors[index].name, error=error)
        if isinstance(error, self.tolerated) and 0 < index < len(self.actors) - 1:
            self.stage.finish(False)
            return
        frame, line = list(traceback.walk_tb(error.__traceback__))[-1]
        sqlstate = _sqlstate(error)
        # The database's errors are told apart by their code: which statement meets one depends on the order.
        site = type(error).__qualname__ + ("" if sqlstate else f" {frame.f_code.co_filename}:{line}")
        message = "".join(traceback.format_exception_only(error)).strip()
        if self.stage.fail(ascii(site), message.encode(errors="replace").decode(), sqlstate):
            self.error = error


def _sqlstate(error: BaseException | None) -> str | None:
    """That of the database's error, also through `raise ... from`, as SQLAlchemy wraps it."""
    seen = set()
    while error is not None and id(error) not in seen:
        if isinstance(error, orrerydb.Error):
            return error.sqlstate
        seen.add(id(error))
        error = error.__cause__
    return None


def _stalled(thread: threading.Thread, seed: int, timeout: float) -> str:
    stack = "".join(traceback.format_stack(sys._current_frames().get(thread.ident or 0), limit=4))
    return (
        f"at seed {seed}, {thread.name} has sent no statement for {timeout:g} s. Only one client runs at a time, "
        f"so it cannot wait for another's threading.Lock, queue or event. It is here:\n{stack}"
    )
