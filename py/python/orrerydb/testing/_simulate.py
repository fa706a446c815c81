"""`simulate`: makes the runs that the search asks for, and reports its verdict."""

import dataclasses
import functools
import json
import os
import re
import shlex
import time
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
    """What the seeds of a passing test did."""

    seeds: int
    statements: int
    faults: int
    seconds: float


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
    summaries: list[Summary] = dataclasses.field(default_factory=list)

    def get(self, name: str, given: Any) -> Any:
        option = self.options.get(name)
        return option if option is not None else os.environ.get(f"ORRERY_{name.upper()}") or given


overrides = Overrides()


def simulate(
    setup: str | Function,
    clients: Iterable[Function] | Mapping[str, Function],
    invariant: Function | None = None,
    *,
    faults: Iterable[str] = (),
    seeds: int = 200,
    seed: int | None = None,
    isolation: str = "read committed",
    tolerate: Iterable[str | type[BaseException]] = (),
    connect: Callable[[], Any] = _actors.connect,
    max_faults: int = 2,
    max_statements: int = 2000,
    check_determinism: bool = True,
    timeout: float | None = 30,
) -> Summary:
    """For each seed, runs `setup` on an empty database, then the `clients` concurrently, then `invariant`.

    Each function gets a connection, or whatever `connect` makes, such as a SQLAlchemy session. `setup` may be a SQL script, and is
    committed. An invariant with a second parameter also gets the clients' `Result`s.

    `faults` are some of `FAULTS`. A client may end with a lost connection, a full disk, or one of the SQLSTATEs and exception classes
    in `tolerate`. Any other exception raises `SimulationFailure`, and so does an invariant that returns neither None nor True.
    """
    __tracebackhide__ = True
    named = list(clients.items()) if isinstance(clients, Mapping) else [(_name(it), it) for it in clients]
    actors = [
        Actor("setup", (lambda: _actors.connect(autocommit=True).executescript(setup)) if isinstance(setup, str) else setup),
        *(Actor(name, function) for name, function in named),
        Actor("invariant", (lambda: None) if invariant is None else invariant, 2),
    ]
    tolerated, seed = _listed(tolerate), overrides.get("seed", seed)
    classes = tuple(it for it in tolerated if isinstance(it, type))
    options = {
        "clients": [name for name, _ in named],
        "faults": _listed(faults),
        "seeds": int(overrides.get("seeds", seeds)),
        "seed": None if seed is None else int(seed),
        "isolation": isolation.lower(),
        "tolerate": [str(it) for it in tolerated if it not in classes],
        "max_faults": max_faults,
        "max_statements": max_statements,
        "check_determinism": check_determinism,
    }
    search, start = _orrerydb.Search(json.dumps(options)), time.perf_counter()
    errors: dict[int, BaseException] = {}
    with _ambient.patched():
        stage = search.advance(None)
        while not isinstance(stage, str):
            run = Run(stage, actors, connect, classes)
            run.perform(timeout)
            if run.error is not None:
                errors[stage.number] = run.error
            stage = search.advance(stage)
    verdict = json.loads(stage)
    if "Err" in verdict:
        raise _failure(verdict["Err"], named[0][0]) from errors.get(verdict["Err"]["run"])
    summary = Summary(**verdict["Ok"], seconds=time.perf_counter() - start)
    if overrides.test:
        overrides.summaries.append(summary)
    return summary


def _listed(values: Any) -> list[Any]:
    return [values] if isinstance(values, (str, type)) else list(values)


def _name(function: Function) -> str:
    if isinstance(function, functools.partial):
        return _name(function.func)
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
