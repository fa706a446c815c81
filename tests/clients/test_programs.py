"""Clients that are programs of their own. Each checks its answers, and fails by its exit status."""

import shutil
import sys
from pathlib import Path

import pytest
from harness import HERE, Server, run


def test_django(tmp_path: Path) -> None:
    def manage(*arguments: str) -> str:
        return run(sys.executable, "-m", "django", *arguments, "--settings=shop.settings", folder=tmp_path)

    shutil.copytree(HERE / "shop", tmp_path / "shop")
    manage("makemigrations", "shop")
    assert "Applying shop.0001_initial... OK" in manage("migrate")
    assert "total = models.DecimalField(max_digits=8, decimal_places=2)" in manage("inspectdb", "shop_order")
    assert "Found 2 test(s)" in manage("test", "--noinput")
    assert "Unapplying auth.0001_initial... OK" in manage("migrate", "auth", "zero")


@pytest.mark.parametrize("script", ["postgres.js", "drizzle.js"])
def test_node(node_project: Path, script: str) -> None:
    run("node", script, folder=node_project)


def test_page_in_chromium(node_project: Path, server: Server) -> None:
    run("node", "browser.js", server.url, folder=node_project, given=server.token)


def test_jdbc() -> None:
    run("java", "-cp", "/usr/share/java/postgresql.jar", "Jdbc.java")


def test_pgx() -> None:
    run("env", "GO111MODULE=off", "GOPATH=/usr/share/gocode", "CGO_ENABLED=0", "go", "run", "pgx.go")
