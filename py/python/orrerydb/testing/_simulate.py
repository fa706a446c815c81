"""`simulate`: makes the runs that the search asks for, and reports its verdict."""

import dataclasses
import functools
import inspect
import json
import logging
import os
import re
import shlex
import time
import weakref
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from .. import _orrerydb
from . import _actors, _ambient
from ._actors import Actor, Run

#: Every kind of fault.
FAULTS = ("crash", "unknown_commit", "conflict", "disk_full", "failover")

Function = Callable[..., object]


@dataclasses.dataclass(frozen=True)
class Summary:
    """What the seeds of a passing test did. Equality looks at the first four fields only, which are all that release 0.1.0 had."""

    seeds: int
    statements: int
    faults: int
    seconds: float
    #: How many runs differed from all others in the order of their steps or in their faults.
    schedules: int = dataclasses.field(default=0, compare=False)
    #: For each kind of fault that the test allows, how often it happened.
    faults_by_kind: Mapping[str, int] = dataclasses.field(default_factory=dict, compare=False)
    #: Why the pass may mean little.
    warnings: tuple[str, ...] = dataclasses.field(default=(), compare=False)


class SimulationFailure(AssertionError):
    """A failing run, shrunk. Its message is the report, and its cause the exception that the test's own code raised."""

    __module__ = "orrerydb.testing"

    seed: int
    #: Such as "lost update"; None where it has no name.
    anomaly: str | None
    clients: int
    statements: int
    faults: int
    trace_hash: str
    #: The replay file; None if it could not be written.
    path: Path | None


@dataclasses.dataclass
class Overrides:
    """What the pytest plugin sets. It goes before the environment, and that before a test's arguments."""

    options: dict[str, Any] = dataclasses.field(default_factory=dict)
    test: str | None = None
    #: pytest's configuration.
    config: Any = None
    #: Those of the running test.
    summaries: list[Summary] = dataclasses.field(default_factory=list)

    def get(self, name: str, given: Any) -> Any:
        option = self.options.get(name)
        return option if option is not None else os.environ.get(f"ORRERY_{name.upper()}") or given


overrides = Overrides()

_log = logging.getLogger("orrerydb.testing")

# What each migration has made, by whether the database is a cluster. A function's are dropped with it.
_templates_of_functions: "weakref.WeakKeyDictionary[Function, dict[bool, Any]]" = weakref.WeakKeyDictionary()


@functools.lru_cache(maxsize=8)
def _templates_of_script(sql: str) -> dict[bool, Any]:
    return {}


def _templates(migrate: str | Function | None) -> dict[bool, Any]:
    if isinstance(migrate, str):
        return _templates_of_script(migrate)
    return _templates_of_functions.setdefault(migrate, {}) if inspect.isfunction(migrate) else {}


def simulate(
    setup: str | Function,
    clients: Iterable[Function] | Mapping[str, Function],
    invariant: Function | None = None,
    *,
    migrate: str | Function | None = None,
    faults: Iterable[str] = (),
    seeds: int | None = None,
    seed: int | None = None,
    seconds: float | None = None,
    isolation: str = "read committed",
    on_changed_row: str = "recheck",
    tolerate: Iterable[str | type[BaseException]] = (),
    connect: Callable[[], Any] = _actors.connect,
    max_faults: int = 2,
    max_statements: int = 2000,
    check_determinism: bool = True,
    timeout: float | None = 30,
) -> Summary:
    """For each seed, runs `setup` on an empty database, then the `clients` concurrently, then `invariant`.

    Each function gets a connection, or whatever `connect` makes, such as a SQLAlchemy session. `setup` may be a SQL script, and is
    committed. An invariant with a second parameter also gets the clients' `Result`s. Functions may be async, and may use any
    PostgreSQL driver with `url()`. `migrate` is like `setup`, but runs only once: each run begins with a copy of what it has made.

    200 seeds run, or `seeds`. With `seconds`, no seed starts after that time, and without `seeds` they run until then.

    `faults` are some of `FAULTS`. A client may end with a lost connection, a full disk, or one of the SQLSTATEs and exception classes
    in `tolerate`. Any other exception raises `SimulationFailure`, and so does an invariant that returns neither None nor True.
    """
    __tracebackhide__ = True
    named = list(clients.items()) if isinstance(clients, Mapping) else [(name_of(it), it) for it in clients]
    actors = [
        _preparer("setup", setup),
        *(Actor(name, function) for name, function in named),
        Actor("invariant", (lambda: None) if invariant is None else invariant, 2),
    ]
    tolerated = _listed(tolerate)
    classes = tuple(it for it in tolerated if isinstance(it, type))
    options = {
        "clients": [name for name, _ in named],
        "faults": _listed(faults),
        "seeds": _number(int, overrides.get("seeds", seeds)),
        "seed": _number(int, overrides.get("seed", seed)),
        "seconds": _number(float, overrides.get("seconds", seconds)),
        "isolation": isolation.lower(),
        "on_changed_row": on_changed_row,
        "tolerate": [str(it) for it in tolerated if it not in classes],
        "max_faults": max_faults,
        "max_statements": max_statements,
        "check_determinism": check_determinism,
        "migrates": migrate is not None,
    }
    test = _Test(options, actors, _preparer("migration", migrate or ""), _templates(migrate), connect, tolerated, timeout)
    start = time.perf_counter()
    with _ambient.patched() as clock_obstacle:
        if clock_obstacle is not None:
            options["real_clock"] = f"datetime.now() gave the real time. The simulated one needs the package time-machine: {clock_obstacle}"
        verdict = test.search(shares_loop=True) or test.search(shares_loop=False)
    assert verdict is not None
    if "Err" in verdict:
        raise _failure(verdict["Err"], named[0][0]) from test.errors.get(verdict["Err"]["run"])
    warnings = verdict["Ok"].pop("warnings")
    summary = Summary(**verdict["Ok"], warnings=tuple(warnings), seconds=time.perf_counter() - start)
    for warning in warnings:
        _log.warning("%s", warning)
    if overrides.test:
        overrides.summaries.append(summary)
    return summary


@dataclasses.dataclass
class _Test:
    options: dict[str, Any]
    actors: list[Actor]
    migration: Actor
    templates: dict[bool, Any]
    connect: Callable[[], Any]
    tolerated: list[Any]
    timeout: float | None
    #: By the number of the run that it made fail.
    errors: dict[int, BaseException] = dataclasses.field(default_factory=dict)

    def search(self, shares_loop: bool) -> dict[str, Any] | None:
        """The verdict. None if async functions use embedded connections: those block, so each function needs a loop of its own."""
        is_cluster = "failover" in self.options["faults"]
        search = _orrerydb.Search(json.dumps(self.options), self.templates.get(is_cluster))
        self.errors.clear()
        stage = search.advance(None)
        while not isinstance(stage, str):
            actors = [self.migration, *self.actors[1:]] if stage.is_migration else self.actors
            run = Run(stage, actors, self.connect, self.tolerated, shares_loop)
            run.perform(self.timeout)
            if shares_loop and run.has_awaited and stage.has_stray_call():
                return None
            if run.error is not None:
                self.errors[stage.number] = run.error
            stage = search.advance(stage)
        self.templates[is_cluster] = search.template()
        verdict: dict[str, Any] = json.loads(stage)
        return verdict


def _preparer(name: str, work: str | Function) -> Actor:
    return Actor(name, (lambda: _actors.connect(autocommit=True).executescript(work)) if isinstance(work, str) else work)


def _number(kind: Callable[[Any], float], given: Any) -> float | None:
    return None if given is None else kind(given)


def _listed(values: Any) -> list[Any]:
    return [values] if isinstance(values, (str, type)) else list(values)


def name_of(function: Function) -> str:
    if isinstance(function, functools.partial):
        return name_of(function.func)
    return getattr(function, "__name__", "client").replace("<lambda>", "client")


def _failure(found: dict[str, Any], client: str) -> SimulationFailure:
    seed, test = found["seed"], overrides.test
    name = re.sub(r"\W+", "-", (test or f"{client}-{found['trace_hash'][:6]}").replace(".py::", "-")).strip("-")[-100:]
    path, written = Path(overrides.get("failures", "orrery-failures"), f"{name}-{seed}.replay"), None
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(found["file"].encode())
        replay, written = f"Replay: python -m orrerydb.testing {shlex.quote(str(path))}", path
    except OSError as error:
        replay = f"Could not write the replay file: {error}"
    repeat = f"pytest {shlex.quote(test)} --orrery-seed={seed}" if test else f"ORRERY_SEED={seed}"
    failure = SimulationFailure(f"{found['report']}\n\nRepeat: {repeat}\n{replay}")
    vars(failure).update({it: found[it] for it in ("seed", "anomaly", "clients", "statements", "faults", "trace_hash")}, path=written)
    return failure
