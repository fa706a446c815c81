"""One run: the set-up, each client and the invariant have a thread, and take turns."""

import asyncio
import contextlib
import dataclasses
import inspect
import random
import sys
import threading
import traceback
import types
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Any

import orrerydb

from . import _errors, _gateway, _loop, _scope
from ._scope import Scope, Shared, Stopped, Timers

if TYPE_CHECKING:
    import sqlalchemy


@dataclasses.dataclass(frozen=True)
class Result:
    """How a client ended: with a return value, or with an error that the test tolerates."""

    name: str
    value: Any = None
    error: BaseException | None = None


def connect(*, autocommit: bool = False) -> orrerydb.Connection:
    """A new connection to the database of the simulation that calls this function."""
    connection: orrerydb.Connection = _scope.required().run.stage.connect(autocommit)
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


class Run:
    def __init__(
        self,
        stage: Any,
        actors: Sequence[Actor],
        connect: Callable[[], Any],
        tolerated: Sequence[Any],
        shares_loop: bool,
    ) -> None:
        self._stage = stage
        self._actors = actors
        self._connect = connect
        self._tolerated_classes = tuple(kind for kind in tolerated if isinstance(kind, type))
        self._tolerated_codes = [str(code) for code in tolerated if not isinstance(code, type)]
        self._shares_loop = shares_loop
        self._shared = Shared(stage, Timers(stage))
        self._results: dict[int, Result] = {}
        #: By actor: the task that it awaits, and its loop if they share none.
        self._tasks: dict[int, asyncio.Task[Any]] = {}
        self._loops: dict[int, asyncio.AbstractEventLoop] = {}
        self.has_awaited = False
        #: What made the run fail.
        self.error: BaseException | None = None

    def perform(self, timeout: float | None) -> None:
        # For `from random import ...`, which no patch reaches.
        random.seed(self._stage.seed)
        threads = [threading.Thread(target=self._act, args=(at,), name=it.name, daemon=True) for at, it in enumerate(self._actors)]
        try:
            _gateway.attach(self._stage)
            for thread in threads:
                thread.start()
            while True:
                match self._stage.watch(timeout):
                    case "over", _:
                        return
                    case "alarm", ticket:
                        self._shared.timers.end(ticket, has_rung=True)
                    case "stop", actor:
                        self._stop(actor)
                    case "stalled", actor:
                        raise TimeoutError(self._describe_stall(actor, threads[actor], timeout))
                    case _:
                        _gateway.check()
        except BaseException:
            self._stage.close()
            raise
        finally:
            self._shared.is_over = True
            self._shared.timers.end_all()
            for actor in list(self._tasks):
                self._stop(actor)

    def _act(self, index: int) -> None:
        if not self._stage.enter(index):
            return
        actor, handle = self._actors[index], None
        _scope.enter(Scope(self._shared, index, random.Random(self._stage.seed << 32 | index), threading.current_thread()))
        try:
            handle = self._connect()
            handle = self._resolve(index, handle) if inspect.iscoroutine(handle) else handle
            results = [result for at, result in sorted(self._results.items()) if at > 0]
            value = self._resolve(index, actor.function(*(handle, results)[: actor.argument_count]))
            if inspect.isgenerator(value) or inspect.isasyncgen(value):
                raise TypeError(f"{actor.name} must be an ordinary or an async function, not a generator")
            if index == len(self._actors) - 1 and value is not None and value is not True:
                raise AssertionError(f"it returned {value!r}" + ("" if value is False else ", and only None and True pass"))
            if index == 0 and hasattr(handle, "commit") and not getattr(handle, "closed", False):
                self._resolve(index, handle.commit())
            elif getattr(handle, "is_active", False) and hasattr(handle, "flush"):
                # What a SQLAlchemy session still holds is uncommitted too.
                self._resolve(index, handle.flush())
            self._results[index] = Result(actor.name, value)
            self._stage.finish(True)
        except Stopped:
            self._stage.finish(False)
        except BaseException as error:
            self._fail(index, error)
        finally:
            with contextlib.suppress(Exception, Stopped, asyncio.CancelledError):
                if handle is not None:
                    self._resolve(index, handle.close())
            if loop := self._loops.pop(index, None):
                loop.close()
            self._stage.leave()

    def _resolve(self, index: int, value: Any) -> Any:
        """Awaits it, if it is awaitable."""
        if not inspect.isawaitable(value):
            return value
        self.has_awaited = True
        _gateway.direct(self._stage)
        if self._shares_loop:
            result, error = asyncio.run_coroutine_threadsafe(self._await(index, value), _loop.shared()).result()
        else:
            loop = self._loops[index] = self._loops.get(index) or _loop.Loop()
            result, error = loop.run_until_complete(self._await(index, value))
        if error is not None:
            raise error
        return result

    async def _await(self, index: int, awaitable: Awaitable[Any]) -> tuple[Any, BaseException | None]:
        """Returns the exception too, because `SystemExit` in a task would end the loop."""
        if task := asyncio.current_task():
            self._tasks[index] = task
        try:
            return await awaitable, None
        except BaseException as error:
            return None, Stopped() if index in self._shared.stopped else error
        finally:
            self._tasks.pop(index, None)

    def _stop(self, index: int) -> None:
        self._shared.stopped.add(index)
        if task := self._tasks.get(index):
            # Its loop is closed if it has just ended.
            with contextlib.suppress(RuntimeError):
                task.get_loop().call_soon_threadsafe(task.cancel)

    def _fail(self, index: int, error: BaseException) -> None:
        self._results[index] = Result(self._actors[index].name, error=error)
        whole = error
        if not isinstance(whole, self._tolerated_classes):
            error = min(_errors.members(whole), key=self._may_be_tolerated)
        if isinstance(error, self._tolerated_classes) and 0 < index < len(self._actors) - 1:
            self._stage.finish(False)
            return
        frame, line = list(traceback.walk_tb(error.__traceback__ or whole.__traceback__))[-1]
        sqlstate = _errors.sqlstate(error)
        # The database's errors are told apart by their code: which statement meets one depends on the order.
        site = type(error).__qualname__ + ("" if sqlstate else f" {frame.f_code.co_filename}:{line}")
        message = "".join(traceback.format_exception_only(error)).strip()
        if self._stage.fail(ascii(site), message.encode(errors="replace").decode(), sqlstate, _errors.is_disconnection(error)):
            self.error = whole

    def _may_be_tolerated(self, error: BaseException) -> bool:
        is_listed = isinstance(error, self._tolerated_classes) or _errors.sqlstate(error) in [*self._tolerated_codes, "53100"]
        return is_listed or _errors.is_disconnection(error)

    def _describe_stall(self, index: int, thread: threading.Thread, timeout: float | None) -> str:
        if task := self._tasks.get(index):
            stack = traceback.StackSummary.extract((frame, frame.f_lineno) for frame in _awaiting_frames(task))
        else:
            stack = traceback.extract_stack(sys._current_frames().get(thread.ident or 0))
        steps = self._stage.timeline()
        return (
            f"at seed {self._stage.seed}, {thread.name} has sent no statement for {timeout:g} s. It may wait for a threading.Lock, "
            "queue or event of a client that is held back or has ended, or for a service outside the simulation. It is here:\n"
            + "".join(stack.format()[-4:])
            + (f"The steps so far:\n{steps}" if steps else "")
        )


def _awaiting_frames(task: "asyncio.Task[Any]") -> list[types.FrameType]:
    """From the task's own coroutine to the one that waits."""
    frames = []
    coroutine: Any = task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append(frame)
        coroutine = coroutine.cr_await
    return frames
