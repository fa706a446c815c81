"""`orrerydb.testing.django`: the manual followed literally, and more tests in the project that it makes."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

MANUAL = (Path(__file__).parents[2] / "docs/guides/testing-your-application.md").read_text()
SECTION = MANUAL.partition("\n## Django\n")[2].partition("\n## ")[0]

MORE_TESTS = """
import unittest
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.contrib.auth.models import User
from django.db import connection, connections, transaction
from django.db.models import F
from django.http import HttpResponse
from django.test import Client
from django.urls import path
from django.utils import timezone
from orrerydb.testing import SimulationFailure
from orrerydb.testing.django import migrate_project, simulate
from stock.models import Order, Product, buy

def stocked():
    Product.objects.create(in_stock=10)

def all_counted(results):
    assert Product.objects.get().in_stock == 10 - len(results)

def test_async_queries():
    async def take():
        product = await Product.objects.aget()
        product.in_stock -= 1
        await product.asave()

    with pytest.raises(SimulationFailure, match="lost update"):
        simulate(stocked, [take, take], all_counted)

def test_views_clock_and_faults(settings):
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]

    def log_in():
        assert Client().post("/admin/login/", {"username": "ann", "password": "secret"}).status_code == 302
        assert User.objects.get().last_login.date().isoformat() == "2026-01-01" == timezone.now().date().isoformat()

    def setup():
        User.objects.create_superuser("ann", password="secret")

    assert simulate(setup, [log_in, log_in], seeds=3).schedules > 1
    assert simulate(stocked, [buy, buy], faults=["crash", "unknown_commit"], seeds=10).faults > 0

@pytest.mark.django_db
def test_the_real_database_is_as_it_was():
    assert connection.vendor == "sqlite" and not Product.objects.exists()

def test_no_thread_reaches_the_real_database():
    kept = connections["default"]
    with ThreadPoolExecutor(1) as executor:
        def vendor():
            return executor.submit(lambda: connection.vendor).result()

        def client(unused=None):
            assert unused is None and vendor() == "postgresql"
            with pytest.raises(RuntimeError, match="leads to the real database"):
                kept.cursor()
            executor.submit(stocked).result()

        assert vendor() == "sqlite"
        simulate(client, [client], seeds=2)
        assert vendor() == "sqlite"

class Router:
    def db_for_write(self, model, **hints):
        return "default"

    def allow_migrate(self, db, app_label, **hints):
        return app_label != "stock"

def view(request, divisor):
    return HttpResponse(Product.objects.count() / divisor + Product.objects.count())

urlpatterns = [path("<int:divisor>", view)]

def test_routers_and_the_exceptions_of_views(settings):
    settings.DATABASE_ROUTERS, settings.ROOT_URLCONF = [Router()], __name__

    def bad():
        with pytest.raises(ZeroDivisionError):
            Client().get("/0")

    assert simulate(stocked, [bad, lambda: Client().get("/1")], migrate=lambda: migrate_project(), seeds=8).schedules > 1

class WithoutPytest(unittest.TestCase):
    def test_buy(self):
        self.assertEqual(simulate(stocked, [buy], all_counted, seeds=2).seeds, 2)

@pytest.mark.slow
def test_twenty_statements():
    @transaction.atomic
    def order():
        product = Product.objects.select_for_update().get()
        Order.objects.create(product=product)
        Product.objects.update(in_stock=F("in_stock") - 1)

    summary = simulate(stocked, [order] * 4, all_counted, seeds=3)
    assert summary.statements == 20 * summary.seeds
"""


def blocks(language):
    return re.findall(f"```{language}\n(.*?)```", SECTION, re.DOTALL)


def shell(project, command, **variables):
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, "PYTHONPATH": "", "PYTHONDONTWRITEBYTECODE": "1", **variables}
    ran = subprocess.run(["sh", "-ec", command], cwd=project, env=environment, capture_output=True, text=True, check=False)
    return ran.stdout + ran.stderr


@pytest.fixture
def project(tmp_path):
    _, commands = blocks("sh")[0].split("\n", 1)
    assert shell(tmp_path, commands) == ""
    for name, program in zip(["stock/models.py", "test_stock.py"], blocks("python"), strict=True):
        (tmp_path / name).write_text(program)
    return tmp_path


def test_the_manual(project):
    output = shell(project, blocks("sh")[1])
    assert "1 failed" in output and blocks("text")[0] in output, output
    old, new = re.fullmatch(r"-(.*)\n\+(.*)\n", blocks("diff")[0]).groups()
    (project / "stock/models.py").write_text(blocks("python")[0].replace(old, new))
    output = shell(project, blocks("sh")[1], ORRERY_SEEDS="20")
    assert "1 passed" in output and "orrery: 20 seeds passed" in output and "warning" not in output, output
    # The project's own database was not written.
    assert shell(project, "python manage.py showmigrations stock").split() == ["stock", "[", "]", "0001_initial"]


@pytest.mark.slow
def test_more_of_django(project):
    (project / "test_more.py").write_text(MORE_TESTS)
    output = shell(project, "python manage.py makemigrations stock && pytest --ds=shop.settings test_more.py")
    assert "7 passed" in output, output
    assert "\nOK\n" in shell(project, "python manage.py test test_more")


def test_twenty_statements(project, pytestconfig):
    """With `-s`, it prints the seeds a second, which include the migration."""
    (project / "test_more.py").write_text(MORE_TESTS)
    seeds = str(pytestconfig.getoption("orrery_seeds") or 3)
    output = shell(project, "python manage.py makemigrations stock && pytest --ds=shop.settings test_more.py -k twenty", ORRERY_SEEDS=seeds)
    print(output)
    assert f"orrery: {seeds} seeds passed" in output
