"""Runs SQLAlchemy's compliance suite on a new database: `run.py orrery` or `run.py orrery+asyncio`, then pytest's arguments."""

import os
import sys
import tempfile

import orrerydb
import pytest

os.chdir(os.path.dirname(os.path.abspath(__file__)))
with tempfile.TemporaryDirectory() as folder:
    path = os.path.join(folder, "suite.orrery")
    connection = orrerydb.connect(path, autocommit=True, durability="none")
    connection.executescript("create schema test_schema; create schema test_schema_2")
    status = pytest.main(["--dburi", f"{sys.argv[1]}:///{path}?durability=none", *sys.argv[2:]])
    connection.close()
sys.exit(status)
