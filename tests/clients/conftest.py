"""One server for all tests, and a database for each."""

import os
import secrets
import shutil
from collections.abc import Generator, Iterator
from pathlib import Path

import psycopg
import pytest
from harness import HERE, HOST, Connection, Server, serve

POSTGRES_PORT = os.environ.get("POSTGRES_PORT")


def pytest_configure() -> None:
    # The caller's settings must not lead a client to another server.
    for name in [name for name in os.environ if name.startswith(("PG", "OTEL_", "ORRERY_ASK_"))]:
        del os.environ[name]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """A skipped test fails, since its step would otherwise pass without it. Only a run on PostgreSQL leaves tests out."""
    report = yield
    if report.skipped and not POSTGRES_PORT:
        report.outcome = "failed"
        report.longrepr = f"no test may be skipped: {report.longrepr}"
    return report


@pytest.fixture(scope="session")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    if POSTGRES_PORT:
        pytest.skip("about Orrery's own server")
    with serve(tmp_path_factory.mktemp("server")) as running:
        yield running


@pytest.fixture(autouse=True)
def database(request: pytest.FixtureRequest) -> Iterator[str]:
    if POSTGRES_PORT:
        os.environ.update(PGPORT=POSTGRES_PORT, PGUSER="postgres", PGPASSWORD="")
    else:
        server: Server = request.getfixturevalue("server")
        os.environ.update(PGPORT=server.port, PGUSER=server.user, PGPASSWORD=server.password)
    name = f"clients_{secrets.token_hex(4)}"
    os.environ.update(PGHOST=HOST, PGDATABASE=name, PGTZ="UTC", PGCLIENTENCODING="UTF8", PGGSSENCMODE="disable")
    with psycopg.connect(dbname="postgres", autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
        yield name
        connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


@pytest.fixture
def connection() -> Iterator[Connection]:
    with psycopg.connect(autocommit=True) as opened:
        yield opened


@pytest.fixture
def node_project(tmp_path: Path) -> Path:
    shutil.copytree(HERE / "node", tmp_path, dirs_exist_ok=True)
    (tmp_path / "node_modules").symlink_to(os.environ["NODE_MODULES"])
    return tmp_path
