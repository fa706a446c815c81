"""Django's backend for PostgreSQL, connected to the process that owns the file. That may be this one."""

import os
import select
import time
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.db.backends.base.client import BaseDatabaseClient
from django.db.backends.postgresql import base

import orrerydb
from orrerydb.__main__ import COMMAND

from . import files, liveness
from .creation import DatabaseCreation

# After this time the module looks for the owner, and names it if it is stopped.
CONNECT_SECONDS = 5
# Several owners in a row may be leaving, as when gunicorn reloads its workers.
ATTEMPT_COUNT = 8


class DatabaseClient(BaseDatabaseClient):
    executable_name = "orrery"

    @classmethod
    def settings_to_cmd_args_env(cls, settings_dict: dict[str, Any], parameters: list[str]) -> tuple[list[str], None]:
        return [*COMMAND, os.path.abspath(settings_dict["NAME"]), *parameters], None


class DatabaseWrapper(base.DatabaseWrapper):
    display_name = "Orrery"
    client_class = DatabaseClient
    creation_class = DatabaseCreation
    settings_dict: dict[str, Any]

    def get_connection_params(self) -> dict[str, Any]:
        own = self.settings_dict
        if not own["NAME"] or own["NAME"] == ":memory:":
            raise ImproperlyConfigured("The NAME of an Orrery database is the path of its file.")
        if own["OPTIONS"].get("pool"):
            raise ImproperlyConfigured("A pool cannot follow the file from owner to owner. Use CONN_MAX_AGE.")
        options = {name: value for name, value in own["OPTIONS"].items() if name != "orrery"}
        # The base class reads the attribute, and would refuse a long path as a database's name.
        self.settings_dict = {**own, "NAME": "orrery", "USER": own["USER"] or "orrery", "PORT": 5432, "OPTIONS": options}
        try:
            return {"connect_timeout": CONNECT_SECONDS, **super().get_connection_params()}
        finally:
            self.settings_dict = own

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        try:
            listener = files.listener_of(self.settings_dict)
            for attempt in range(ATTEMPT_COUNT):
                try:
                    connection = super().get_new_connection({**conn_params, "host": listener.host, "password": listener.password})
                    return liveness.watch(connection, listener)
                except self.Database.OperationalError:
                    if attempt + 1 == ATTEMPT_COUNT:
                        raise
                time.sleep(0.01 * attempt)
                listener.ensure_owner()
        except orrerydb.Error as error:
            raise self.Database.OperationalError(str(error)) from error

    def close_if_unusable_or_obsolete(self) -> None:
        # Between requests, a kept connection has input if its owner has gone.
        if self.connection is not None and not self.connection.closed:
            poll = select.poll()
            poll.register(self.connection.fileno(), select.POLLIN)
            self.errors_occurred: bool = self.errors_occurred or bool(poll.poll(0))
        super().close_if_unusable_or_obsolete()
