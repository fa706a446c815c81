"""Django's test databases, as files beside the real one."""

import os
import shutil
import sys
from pathlib import Path
from typing import Any

from django.db.backends.base.creation import BaseDatabaseCreation

from . import files


class DatabaseCreation(BaseDatabaseCreation):
    def _get_test_db_name(self) -> str:
        settings = self.connection.settings_dict
        real = Path(settings["NAME"])
        return os.fspath(settings["TEST"]["NAME"] or real.with_name(f"test_{real.name}"))

    def _create_test_db(self, verbosity: int, autoclobber: bool, keepdb: bool = False) -> str:
        name = self._get_test_db_name()
        if not keepdb and os.path.exists(name):
            if not autoclobber and input(f"Type 'yes' to delete the earlier test database {name}, or 'no' to cancel: ") != "yes":
                sys.exit("Tests cancelled.")
            self._destroy_test_db(name, verbosity)
        return name

    def _clone_test_db(self, suffix: str, verbosity: int, keepdb: bool = False) -> None:
        name = self.get_test_db_clone_settings(suffix)["NAME"]
        if not (keepdb and os.path.exists(name)):
            self._destroy_test_db(name, verbosity)
            # The workers that are about to be forked must not inherit it.
            self.connection.close()
            files.listener_of(self.connection.settings_dict).connection.backup(name)

    def _destroy_test_db(self, test_database_name: str, verbosity: int) -> None:
        files.close(test_database_name)
        Path(test_database_name).unlink(missing_ok=True)
        if os.path.exists(log := f"{test_database_name}-log"):
            shutil.rmtree(log)

    def test_db_signature(self) -> tuple[Any, ...]:
        return self.connection.settings_dict["ENGINE"], os.path.abspath(self._get_test_db_name())
