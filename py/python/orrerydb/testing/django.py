"""`simulate` for a Django project: its functions use the ORM as they are, and the project's migrations make the schema."""

import contextlib
import functools
import inspect
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any
from urllib.parse import urlsplit

from asgiref.sync import ThreadSensitiveContext, sync_to_async
from django.apps import apps
from django.core.management import call_command
from django.db import connections
from django.db.utils import load_backend

from . import _simulate
from ._actors import Result
from ._gateway import url
from ._simulate import Function, Summary

__all__ = ["migrate_project", "simulate"]

# Other options of the real database, such as its certificates or its pool, must not reach the simulated one.
_KEPT_OPTIONS = ("isolation_level", "options", "server_side_binding", "prepare_threshold", "cursor_factory", "application_name")


def migrate_project() -> None:
    """Applies all migrations, and makes the tables of apps that have none."""
    call_command("migrate", run_syncdb=True, interactive=False, verbosity=0)


def simulate(
    setup: str | Function,
    clients: Iterable[Function] | Mapping[str, Function],
    invariant: Function | None = None,
    *,
    migrate: str | Function | None = migrate_project,
    **options: Any,
) -> Summary:
    """As `orrerydb.testing.simulate`, but the functions take no connection. An invariant with a parameter gets the clients' results.

    Meanwhile every alias in `DATABASES` leads to the simulated database, for the threads of these functions.
    """
    __tracebackhide__ = True
    named: Any = {name: _client(client) for name, client in clients.items()} if isinstance(clients, Mapping) else map(_client, clients)
    with _pointed_at_simulation(), _unblocked():
        return _simulate.simulate(
            setup, named, invariant and _invariant(invariant), migrate=migrate, connect=_Connections, **options
        )


class _Connections:
    """Stands for the connections that Django opens on a function's thread."""

    def __init__(self) -> None:
        _clear_caches()

    def close(self) -> None:
        connections.close_all()


def _client(function: Function) -> Function:
    def client() -> object:
        return _in_own_thread(function())

    client.__name__ = _simulate.name_of(function)
    return client


def _invariant(function: Function) -> Function:
    takes_results = any(parameter.default is parameter.empty for parameter in inspect.signature(function).parameters.values())

    def invariant(_: _Connections, results: list[Result]) -> object:
        return _in_own_thread(function(results) if takes_results else function())

    return invariant


def _in_own_thread(value: object) -> object:
    """Gives a coroutine a thread of its own for its queries, and so a connection, as Django's ASGI handler does for a request."""
    if not inspect.isawaitable(value):
        return value

    async def request() -> object:
        async with ThreadSensitiveContext():
            try:
                return await value
            finally:
                await sync_to_async(connections.close_all)()

    return request()


def _clear_caches() -> None:
    """Django remembers these rows for as long as the process lives, and each run has another database."""
    for label, model in (("contenttypes", "ContentType"), ("sites", "Site")):
        if apps.is_installed(f"django.contrib.{label}"):
            apps.get_model(label, model).objects.clear_cache()


@contextlib.contextmanager
def _pointed_at_simulation() -> Iterator[None]:
    real = dict(connections.settings)
    connections.settings.update({alias: _simulated(database) for alias, database in real.items()})
    try:
        yield
    finally:
        connections.settings.update(real)
        _clear_caches()


def _simulated(database: dict[str, Any]) -> dict[str, Any]:
    address = urlsplit(url())
    is_postgresql = _is_postgresql(database["ENGINE"])
    return {
        **database,
        "ENGINE": database["ENGINE"] if is_postgresql else "django.db.backends.postgresql",
        "HOST": address.hostname,
        "PORT": address.port,
        "NAME": address.path.lstrip("/"),
        "USER": address.username,
        "PASSWORD": "",
        "OPTIONS": {
            **{name: value for name, value in database["OPTIONS"].items() if is_postgresql and name in _KEPT_OPTIONS},
            # These override what the environment may say about the real server.
            "hostaddr": address.hostname,
            "sslmode": "disable",
            "gssencmode": "disable",
        },
    }


@functools.cache
def _is_postgresql(engine: str) -> bool:
    """Whether it is Django's backend or built on that. Orrery's own opens a file, and others may have no driver installed."""
    if engine == "orrerydb.django" or engine.startswith("django.db.backends."):
        return engine == "django.db.backends.postgresql"
    return bool(load_backend(engine).DatabaseWrapper.vendor == "postgresql")


def _unblocked() -> contextlib.AbstractContextManager[object]:
    """pytest-django refuses all connections of a test that has not asked for its database."""
    key = getattr(sys.modules.get("pytest_django.plugin"), "blocking_manager_key", None)
    config = _simulate.overrides.config
    if key is None or config is None:
        return contextlib.nullcontext()
    unblock: Callable[[], contextlib.AbstractContextManager[object]] = config.stash[key].unblock
    return unblock()
