"""These tests need no shared server, since each page starts its own."""

import pytest


@pytest.fixture(autouse=True)
def database() -> None:
    pass
