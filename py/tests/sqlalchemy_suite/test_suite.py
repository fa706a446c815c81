"""SQLAlchemy's compliance suite for dialects."""

from unittest import mock

import pytest
from orrerydb.sqlalchemy.dialect import OrreryExecutionContext
from sqlalchemy.testing import suite
from sqlalchemy.testing.suite import *  # noqa: F403


class ServerSideCursorsTest(suite.ServerSideCursorsTest):
    """The suite knows such a cursor only by the names of SQLAlchemy's own drivers."""

    @pytest.fixture(autouse=True)
    def record_cursors(self):
        self.made = []
        create = OrreryExecutionContext.create_server_side_cursor

        def record(context):
            self.made.append(create(context))
            return self.made[-1]

        with mock.patch.object(OrreryExecutionContext, "create_server_side_cursor", record):
            yield

    def _is_server_side(self, cursor):
        return cursor in self.made
