"""A PostgreSQL of the tests' own as the source of `orrery migrate`, and ways to run that command."""

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg
from harness import HOST, Connection, make_certificate, run
from nodes import free_ports, until

LEFTOVERS = "SELECT slot_name FROM pg_replication_slots WHERE database = current_database() UNION ALL SELECT pubname FROM pg_publication"


class Source:
    """It trusts `postgres`. Other roles need a password and TLS."""

    def __init__(self, home: Path, version: int) -> None:
        self.version = version
        self.home, self.port = home, free_ports(1)[0]
        self.user = "postgres" if os.geteuid() == 0 else None
        self.programs = Path(os.environ["POSTGRES_18_BIN"] if version == 18 else run("pg_config", "--bindir").strip())
        self.certificate = make_certificate(home)
        if self.user:
            for path in (home, home / "key.pem"):
                shutil.chown(path, self.user)
        initdb = [str(self.programs / "initdb"), *"-N -A trust -U postgres --locale=C -E UTF8 data".split()]
        subprocess.run(initdb, cwd=home, user=self.user, capture_output=True, check=True)
        (home / "data/pg_hba.conf").write_text(f"host all postgres {HOST}/32 trust\nhostssl all all {HOST}/32 md5\n")
        self.start()

    def start(self) -> None:
        options = f"-Ddata -k{self.home} -h{HOST} -p{self.port} -F --wal_level=logical"
        options += " --ssl=on --ssl_cert_file=../certificate.pem --ssl_key_file=../key.pem"
        with (self.home / "log").open("ab") as log:
            self.process = subprocess.Popen([str(self.programs / "postgres"), *options.split()], cwd=self.home, user=self.user, stderr=log)
        until(lambda: psycopg.pq.PGconn.ping(self.url("postgres").encode()) == psycopg.pq.Ping.OK)

    def crash(self) -> None:
        self.process.send_signal(signal.SIGQUIT)
        self.process.wait()

    def url(self, database: str, login: str = "postgres") -> str:
        return f"postgresql://{login}@{HOST}:{self.port}/{database}"

    def connect(self, database: str) -> Connection:
        return psycopg.connect(self.url(database), autocommit=True)


@contextmanager
def postgres_source(version: int = 15) -> Iterator[Source]:
    with tempfile.TemporaryDirectory() as folder:
        source = Source(Path(folder), version)
        try:
            yield source
        finally:
            source.crash()


def migrate(*arguments: str, status: int = 0) -> str:
    """All that it prints."""
    done = subprocess.run([os.environ["ORRERY"], "migrate", *arguments], capture_output=True, text=True, check=False, timeout=240)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


@contextmanager
def running(*arguments: str, up_to: str = "following") -> Iterator["subprocess.Popen[str]"]:
    """Waits for a line with this beginning, and kills the command at the end."""
    command = [os.environ["ORRERY"], "migrate", *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            assert process.stdout
            lines = [""]
            while not lines[-1].startswith(up_to):
                lines.append(process.stdout.readline())
                assert lines[-1], "".join(lines)
            yield process
        finally:
            process.kill()
