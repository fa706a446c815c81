"""Runs clients against a scratch PostgreSQL and judges the outcome, for both scripts named `on_postgres.py`."""

import argparse
import dataclasses
import itertools
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import psycopg

ATTEMPTS = 60
# This is the role that the scratch server trusts.
USER = "orrery"


@dataclasses.dataclass(frozen=True)
class Result:
    value: object = None
    error: Exception | None = None


def database_url(port: int, database: str = "postgres") -> str:
    # The proxy reads the protocol, so the connection must not be encrypted.
    return f"postgresql://{USER}@127.0.0.1:{port}/{database}?sslmode=disable&gssencmode=disable"


@contextmanager
def scratch_postgres() -> Iterator[int]:
    """Starts PostgreSQL on loopback and yields its port."""
    sys.path.append(str(Path(__file__).resolve().parents[3] / "tests"))
    from postgres_oracle.scratch import postgres_for

    with postgres_for(argparse.Namespace(port=None)) as address:
        with psycopg.connect(database_url(address.port), autocommit=True) as con:
            # A deadlock is reported soon, and a client that would wait for ever fails.
            con.execute(f"ALTER ROLE {USER} SET deadlock_timeout = '100ms'")
            con.execute(f"ALTER ROLE {USER} SET statement_timeout = '30s'")
        yield address.port


def serial_orders(clients: Sequence) -> Iterator[tuple]:
    """Yields every order of every non-empty subset of the clients. Equal clients give one order only."""
    for size in range(1, len(clients) + 1):
        yield from dict.fromkeys(itertools.permutations(clients, size))


def run_clients(clients: Sequence[Callable[[], object]], concurrently: bool) -> list[Result]:
    def run(client: Callable[[], object]) -> Result:
        try:
            return Result(value=client())
        except Exception as error:
            return Result(error=error)

    with ThreadPoolExecutor(len(clients) if concurrently else 1) as pool:
        return list(pool.map(run, clients))


def find_failure(
    results: list[Result], invariant: Callable[[list[Result]], None], is_tolerated: Callable[[Exception], bool] = lambda error: False
) -> str | None:
    """Describes why a run failed, or returns None. An invariant that raises anything but an AssertionError is itself broken."""
    for result in results:
        if result.error is not None and not is_tolerated(result.error):
            return describe(result.error)
    try:
        invariant(results)
    except AssertionError as error:
        return describe(error)
    return None


def describe(error: Exception) -> str:
    first_line = str(error).partition("\n")[0]
    return f"{type(error).__name__}: {first_line}"


def confirm(name: str, fixed: bool, serial: list[str | None], concurrent: list[str | None]) -> bool:
    """Prints one line, and returns whether no serial run failed and concurrent runs failed exactly if the form is racy."""
    serial_failures = [failure for failure in serial if failure]
    failures = [failure for failure in concurrent if failure]
    confirmed = not serial_failures and bool(failures) != fixed
    example = next(iter(serial_failures + failures), "")
    counts = f"serial {len(serial_failures)}/{len(serial)}, concurrent {len(failures)}/{len(concurrent)} failed"
    print(f"{'ok   ' if confirmed else 'WRONG'} {name}, {'corrected' if fixed else 'racy'}: {counts}  {example}".rstrip(), flush=True)
    return confirmed
