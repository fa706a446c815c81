"""Runs copies of the Python examples outside the checkout, with the installed wheel."""

import concurrent.futures
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

import nbclient
import nbformat
import pytest


@pytest.fixture
def enter(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("LANGSMITH_TRACING", "false")
    monkeypatch.setenv("no_proxy", "*")
    return lambda name: monkeypatch.chdir(shutil.copytree(Path(__file__).parents[1] / name, tmp_path / name))


def python(*arguments):
    return subprocess.check_output([sys.executable, *arguments], text=True, timeout=600)


def test_django_runs_its_tests(enter):
    enter("django")
    assert "Found 2 test(s)" in python("manage.py", "test", "--parallel", "2")
    assert list(Path().glob("test_*")) == []


def test_django_under_gunicorn(enter):
    enter("django")
    python("manage.py", "migrate", "--run-syncdb")

    def visit(_):
        with urllib.request.urlopen(f"http://127.0.0.1:{listener.getsockname()[1]}/ada", b"", timeout=120) as response:
            return json.load(response)["visits"]

    with socket.create_server(("127.0.0.1", 0)) as listener, concurrent.futures.ThreadPoolExecutor(8) as clients:
        command = ["gunicorn", "--workers=4", "--preload", f"--bind=fd://{listener.fileno()}", "guestbook.wsgi"]
        with subprocess.Popen(command, pass_fds=[listener.fileno()]) as gunicorn:
            try:
                assert sorted(clients.map(visit, range(100))) == list(range(1, 101))
                owner = int(Path("guestbook.orrery-log/owner").read_text().split()[1])
                os.kill(owner, signal.SIGKILL)
                while Path(f"/proc/{owner}").exists():
                    time.sleep(0.01)
                assert sorted(clients.map(visit, range(100))) == list(range(101, 201))
            finally:
                gunicorn.terminate()


def test_the_notebook_in_a_kernel(enter):
    enter("notebook")
    notebook = nbclient.execute(nbformat.read("sales.ipynb", as_version=4), timeout=600)
    summary, frame, parquet, shell = (cell.outputs for cell in notebook.cells if cell.cell_type == "code")
    assert "amount" in summary[0].data["text/html"]
    assert frame[0].data["text/plain"].split()[4:7] == ["south", "40", "20.0"]
    assert parquet[0].data["text/plain"] == "[('south', Decimal('40')), ('west', Decimal('25'))]"
    assert "west" in "".join(output.text for output in shell)


def test_both_langchain_stores(enter):
    enter("langchain")
    lines = [f"{store} Titan {{'planet': 'Saturn'}} Europa" for store in ["PGVector", "PGVectorStore"]]
    assert python("stores.py").splitlines() == 2 * lines
