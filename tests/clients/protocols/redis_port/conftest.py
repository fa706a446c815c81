"""A server for each test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from .servers import Orrery, orrery


@pytest.fixture(autouse=True)
def database() -> None:
    """Replaces the fixture that starts a server for PostgreSQL's clients."""


@pytest.fixture
def served(tmp_path: Path) -> Iterator[Orrery]:
    with orrery(tmp_path, "--trust") as server:
        yield server
