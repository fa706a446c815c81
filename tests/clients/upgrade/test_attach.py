"""A program of release 0.1.0 opens a file that a newer server holds."""

import os

from harness import run
from sites import site_in


def test_a_released_program_attaches(tmp_path):
    with site_in(tmp_path) as site:
        run(os.environ["ORRERY_RELEASED"], site.file, "-c", "CREATE TABLE attached AS SELECT 42")
        assert run(os.environ["ORRERY"], site.file, "-Atc", "TABLE attached") == "42\n"
