"""A program of release 0.1.0 opens a file that a newer server holds."""

import os

from harness import run
from sites import site_in


def test_a_released_program_attaches(tmp_path):
    file = tmp_path / "data/postgres.db"
    with site_in(tmp_path):
        run(os.environ["ORRERY_RELEASED"], file, "-c", "CREATE TABLE attached AS SELECT 42")
        assert run(os.environ["ORRERY"], file, "-Atc", "TABLE attached") == "42\n"
