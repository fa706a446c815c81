"""Job queues that keep their jobs in tables."""

import os
import shutil
from pathlib import Path

from harness import HERE, Connection
from home import Home, url

TASKS = """
import procrastinate

app = procrastinate.App(connector=procrastinate.PsycopgConnector())

@app.task(name="divide", retry=1, lock="calculator")
def divide(by):
    print(12 // by)
"""


def test_pg_boss(tmp_path: Path, connection: Connection) -> None:
    shutil.copy(HERE / "applications/boss.js", tmp_path / "boss.mjs")
    (tmp_path / "node_modules").symlink_to(os.environ["NODE_MODULES"])
    Home(tmp_path).run("node", "boss.mjs", url("postgresql"))
    assert connection.execute("SELECT state FROM pgboss.job WHERE name = 'mail' ORDER BY 1").fetchall() == [("completed",), ("failed",)]


def test_procrastinate(tmp_path: Path, connection: Connection) -> None:
    home = Home(tmp_path)
    home.write("tasks.py", TASKS)
    procrastinate = ["PYTHONPATH=.", "procrastinate", "--app=tasks.app"]
    home.run(*procrastinate, "schema", "--apply")
    home.run(*procrastinate, "healthchecks")
    for arguments in ['{"by": 4}', '{"by": 0}']:
        home.run(*procrastinate, "defer", "divide", arguments)
    # The queueing lock admits only the first of these.
    for arguments in ['{"by": 2}', '{"by": 1}']:
        home.run(*procrastinate, "defer", "--queueing-lock=once", "--ignore-already-enqueued", "divide", arguments)

    assert home.run(*procrastinate, "worker", "--one-shot").splitlines()[-2:] == ["3", "6"]
    jobs = connection.execute("SELECT status, attempts FROM procrastinate_jobs ORDER BY id").fetchall()
    assert jobs == [("succeeded", 1), ("failed", 2), ("succeeded", 1)]
    assert "succeeded: 2, failed: 1" in home.run(*procrastinate, "shell", "list_queues")
