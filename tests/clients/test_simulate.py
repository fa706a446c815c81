"""`orrery simulate`: programs with their own drivers as clients of a simulated database."""

import os
import re
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path
from xml.etree import ElementTree

import pytest

ORRERY = os.environ["ORRERY"]
MANUAL = (Path(__file__).parents[2] / "docs/guides/testing-your-application.md").read_text()
COUNTER = "CREATE TABLE t (n int); INSERT INTO t VALUES (0)"
PSQL = "psql -XAtq -v ON_ERROR_STOP=1"
INCREMENT = f"""n=$({PSQL} -c 'TABLE t') && {PSQL} -c "UPDATE t SET n = $n + 1" """


@pytest.fixture(autouse=True)
def database(tmp_path, monkeypatch):
    """In place of the server's: these tests need none."""
    monkeypatch.chdir(tmp_path)


def orrery(*arguments, status):
    ran = subprocess.run([ORRERY, *arguments], capture_output=True, text=True, check=False)
    assert ran.returncode == status, ran.stdout + ran.stderr
    return ran.stdout + ran.stderr


def simulate(*arguments, status):
    return orrery("simulate", *arguments, status=status)


def is_running(process):
    status = Path(f"/proc/{process}/status")
    return status.exists() and "State:\tZ" not in status.read_text()


@pytest.mark.slow
def test_the_manual_with_node_postgres(node_project):
    section = MANUAL.partition("\n## node-postgres")[2].partition("\n## ")[0]
    program, command, diff = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)
    arguments = shlex.split(command.replace("\\\n", ""))[2:]
    Path("redeem.mjs").write_text(program)
    report = simulate(*arguments, status=1)
    assert report.startswith("lost update at seed") and "2 clients, 6 statements" in report
    # The file has the random keys of the run that wrote it.
    path = re.search("Replay: orrery replay (.*)", report)[1]
    assert "as recorded" in orrery("replay", path, status=0)
    compile(orrery("replay", path, "--export", status=0), "export", "exec")

    for old, new in re.findall(r"^-(.*\n)(?:\+(.*\n))?", diff, re.MULTILINE):
        program = program.replace(old, new)
    Path("redeem.mjs").write_text(program)
    assert re.fullmatch(r"8 seeds passed: \d distinct schedules, 24 statements, 0 faults\n", simulate(*arguments, "--seeds=8", status=0))
    assert "partial update at seed" in simulate(*arguments, "--faults", "unknown_commit", status=1)


@pytest.mark.slow
def test_one_program_races_with_itself_through_a_pool(node_project):
    Path("both.mjs").write_text("""
        import pg from "pg";
        const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
        async function increment() {
          const client = await pool.connect();
          await client.query("BEGIN");
          const { rows } = await client.query({ name: "read", text: `SELECT n FROM t ${process.argv[2] ?? ""}` });
          await new Promise((resolve) => setTimeout(resolve, 5));
          await client.query("UPDATE t SET n = $1", [rows[0].n + 1]);
          await client.query("COMMIT");
          client.release();
        }
        await Promise.all([increment(), increment()]);
        await pool.end();""")
    options = ["--setup", COUNTER, "--check", "SELECT n = 2 FROM t"]
    assert "node both.mjs:2" in simulate(*options, "--client", "node both.mjs", status=1)
    assert "warning" not in simulate(*options, "--client", "node both.mjs 'FOR UPDATE'", "--seeds=4", status=0)


def test_a_migration_runs_once_and_files_come_as_people_save_them():
    Path("schema.sql").write_bytes(b"\xef\xbb\xbf-- the schema\r\nCREATE TABLE t (n int);\r\n")
    Path("check.sql").write_text("SELECT n FROM t WHERE n <> 2;\n")
    options = ["--migrate", "schema.sql", "--migrate", "echo once >> migrated", "--setup", f"{PSQL} -c 'INSERT INTO t VALUES (0)'"]
    report = simulate(*options, *["--client", INCREMENT] * 2, "--check", "check.sql", "--name", "a <b>", "--junit", "out/it.xml", status=1)
    assert "lost update" in report and "the check returned (1), and must return no rows" in report
    assert Path("migrated").read_text() == "once\n"
    (case,) = ElementTree.parse("out/it.xml").iter("testcase")
    assert case.get("name") == "a <b>" and case.find("failure").text == report.strip()
    assert orrery("replay", *map(str, Path("orrery-failures").iterdir()), "--step=0", "-c", "TABLE t", "--format=csv", status=0) == "n\n0\n"


@pytest.mark.slow
def test_an_exit_is_put_down_to_the_error_before_it():
    write = ["--setup", COUNTER, "--client", f"{PSQL} -c 'UPDATE t SET n = 1'", "--seeds=12"]
    assert re.search(r"[1-9]\d* faults \(\d+ crash, \d+ unknown_commit\)", simulate(*write, "--faults=crash,unknown_commit", status=0))
    assert "missing retry" in simulate(*write, "--faults=conflict", status=1)
    simulate(*write, "--faults=conflict", "--tolerate=40001,40P01", status=0)
    # After a statement that succeeded, the error is not to blame.
    goes_on = f"{PSQL} -c 'SELECT 1 / 0'; {PSQL} -c 'SELECT 1'; printf 'no \\033[2Jluck'; exit 3"
    report = simulate("--client", goes_on, "--tolerate=22012", status=1)
    assert "exit status: 3" in report and "no  [2Jluck" in report


def test_a_silent_program_gets_a_timeout_and_is_ended():
    silent = f"{PSQL} -c 'SELECT 7'; sleep 600 & echo $! > sleeper; wait"
    report = simulate("--client", silent, "--timeout=2", "--junit=out.xml", status=1)
    assert "has neither sent a statement nor exited for 2 s" in report and "SELECT 7  -> (7)" in report
    assert ElementTree.parse("out.xml").find("testsuite").get("errors") == "1"
    assert not is_running(Path("sleeper").read_text().strip())


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_ends_the_programs(ending):
    with subprocess.Popen([ORRERY, "simulate", "--client", "echo $$ > partial; mv partial sleeper; exec sleep 600"]) as running:
        while not Path("sleeper").exists():
            time.sleep(0.01)
        running.send_signal(ending)
    assert running.returncode == 128 + ending
    while is_running(Path("sleeper").read_text().strip()):
        time.sleep(0.01)


def test_a_program_cannot_be_led_to_another_server(monkeypatch):
    monkeypatch.setenv("PGSERVICE", "missing")
    program = "import os, psycopg; assert psycopg.connect(os.environ['DATABASE_URL']).execute('TABLE t').fetchall() == [(0,)]"
    simulate("--setup", COUNTER, "--client", shlex.join([sys.executable, "-c", program]), "--seeds=1", status=0)


def test_mistakes_are_named():
    assert "empty test" in simulate("--client", "true", "--seeds=1", status=1)
    assert "warning: true never sent" in simulate("--client", "true", "--client", f"{PSQL} -c 'SELECT 1'", "--seeds=1", status=0)
    assert "as SQL the text fails" in simulate("--setup", "CRATE TABLE t ()", "--client", "true", status=1)
    assert "missing.sql" in simulate("--setup", "missing.sql", "--client", "true", status=1)
    assert "the migration failed" in simulate("--migrate", "false", "--client", "true", status=1)
    assert "returned no row" in simulate("--client", f"{PSQL} -c 'SELECT 1'", "--check", "SELECT true WHERE false", status=1)
    assert "flood" in simulate("--client", "true", "--faults=flood", status=2)
