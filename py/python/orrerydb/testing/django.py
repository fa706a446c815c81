"""`simulate` for a Django project: its functions use the ORM as they are, and the project's migrations make the schema."""

import contextlib
import contextvars
import functools
import inspect
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any
from unittest import mock
from urllib.parse import urlsplit

from asgiref.local import Local
from asgiref.sync import ThreadSensitiveContext, sync_to_async
from django.apps import apps
from django.core.management import call_command
from django.db import connections, router
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.utils import load_backend
from django.test import AsyncClient, Client

from . import _simulate
from ._actors import Result
from ._gateway import url
from ._simulate import Function, Summary

__all__ = ["migrate_project", "simulate"]

# Other options of the real database, such as its certificates or its pool, must not reach the simulated one.
_KEPT_OPTIONS = ("isolation_level", "options", "server_side_binding", "prepare_threshold", "cursor_factory", "application_name")


def migrate_project() -> None:
    """Applies all migrations, and makes the tables of apps that have none."""
    # All aliases lead to one database, which therefore needs the tables of all.
    with mock.patch.object(router, "routers", []):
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

    Meanwhile every alias in `DATABASES` leads to the simulated database, on all threads.
    """
    __tracebackhide__ = True
    named: Any = {name: _actor(client) for name, client in clients.items()} if isinstance(clients, Mapping) else map(_actor, clients)
    with _pointed_at_simulation(), _unblocked(), _real_connections_refused(), _test_clients_kept_apart():
        return _simulate.simulate(
            _actor(setup) if callable(setup) else setup,
            named,
            invariant and _invariant(invariant),
            migrate=_migration(migrate) if callable(migrate) else migrate,
            connect=_Connections,
            **options,
        )


class _Connections:
    """Stands for the connections that Django opens on a function's thread."""

    def __init__(self) -> None:
        _clear_caches()

    def close(self) -> None:
        connections.close_all()


def _actor(function: Function) -> Function:
    def actor() -> object:
        return _in_own_thread(function())

    actor.__name__ = _simulate.name_of(function)
    return actor


# A migration is known by its function, so each must get the same wrapper every time.
_migration = functools.lru_cache(maxsize=8)(_actor)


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
    simulated = {alias: _simulated(database) for alias, database in connections.settings.items()}
    # A thread that has used Django before, as an executor's may have, keeps its connections in this storage.
    with mock.patch.dict(connections.settings, simulated), mock.patch.object(connections, "_connections", Local(thread_critical=True)):
        try:
            yield
        finally:
            _clear_caches()


def _real_connections_refused() -> contextlib.AbstractContextManager[object]:
    """Guards against code that has kept one of Django's connections from before the simulation."""
    ensure_connection, port = BaseDatabaseWrapper.ensure_connection, urlsplit(url()).port

    def ensure_simulated_connection(connection: Any) -> None:
        if connection.settings_dict["PORT"] != port:
            raise RuntimeError(f"the connection {connection.alias!r} from before the simulation leads to the real database")
        ensure_connection(connection)

    return mock.patch.object(BaseDatabaseWrapper, "ensure_connection", ensure_simulated_connection)


@contextlib.contextmanager
def _test_clients_kept_apart() -> Iterator[None]:
    """Django tells every test client that is in a request about the exception of any view. This lets each hear only its own."""
    requester: contextvars.ContextVar[object] = contextvars.ContextVar("requester")
    request, async_request, store_exc_info = Client.request, AsyncClient.request, Client.store_exc_info

    def own_request(client: object, **arguments: object) -> object:
        requester.set(client)
        return request(client, **arguments)

    async def own_async_request(client: object, **arguments: object) -> object:
        requester.set(client)
        return await async_request(client, **arguments)

    def store_own_exc_info(client: object, **arguments: object) -> None:
        if requester.get(client) is client:
            store_exc_info(client, **arguments)

    with (
        mock.patch.multiple(Client, request=own_request, store_exc_info=store_own_exc_info),
        mock.patch.multiple(AsyncClient, request=own_async_request, store_exc_info=store_own_exc_info),
    ):
        yield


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
