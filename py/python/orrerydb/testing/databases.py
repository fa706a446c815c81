"""The pytest fixtures that give each test its own copy of a migrated database."""

import contextlib
import shutil
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

import orrerydb


@pytest.fixture(scope="session")
def orrery_migrate() -> str | Callable[[str], object]:
    """Override it with what makes your schema: a text of SQL, or a function that takes a `postgresql://` URL."""
    return ""


@pytest.fixture(scope="session")
def orrery_template(orrery_migrate: str | Callable[[str], object]) -> Iterator[Path]:
    """The file that is migrated once, and copied for each test."""
    with tempfile.TemporaryDirectory(prefix="orrery-") as folder:
        migrated = Path(folder, "migrated.db")
        template = Path(folder, "template.db")
        with contextlib.closing(orrerydb.connect(migrated, autocommit=True, durability="none")) as connection:
            if isinstance(orrery_migrate, str):
                connection.executescript(orrery_migrate)
            else:
                with orrerydb.serve(migrated, durability="none") as url:
                    orrery_migrate(url)
        # Only a clean close gives back the values that sequences have reserved. A backup is compact, and has no log.
        with contextlib.closing(orrerydb.connect(migrated)) as connection:
            connection.backup(template)
        yield template


@pytest.fixture
def orrery_path(orrery_template: Path) -> Iterator[Path]:
    """This test's own database file."""
    with tempfile.TemporaryDirectory(prefix="orrery-") as folder:
        yield Path(shutil.copyfile(orrery_template, Path(folder, "test.db")))


@pytest.fixture
def orrery_url(orrery_path: Path) -> Iterator[str]:
    """The URL of that file, for psycopg, asyncpg or SQLAlchemy."""
    with orrerydb.serve(orrery_path) as url:
        yield str(url)


@pytest.fixture
def orrery_connection(orrery_path: Path) -> Iterator[orrerydb.Connection]:
    """An embedded connection to that file."""
    with contextlib.closing(orrerydb.connect(orrery_path)) as connection:
        # The test's own driver may hold a lock, and nobody can tell that it is on the same thread.
        connection.set("lock_timeout", "10s")
        yield connection
