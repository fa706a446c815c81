"""A server of the tests' own, and a way to run client programs."""

import os
import re
import secrets
import subprocess
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Event
from typing import Any

import psycopg

HERE = Path(__file__).parent
HOST = "127.0.0.1"
Connection = psycopg.Connection[tuple[Any, ...]]


@dataclass(frozen=True)
class Server:
    port: str
    user: str
    password: str
    url: str
    token: str
    certificate: Path


def run(*command: str | Path, folder: Path = HERE, given: str = "") -> str:
    """What a program prints; it must succeed."""
    done = subprocess.run(command, cwd=folder, input=given, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@contextmanager
def repeating(steps: Sequence[Callable[[], object]]) -> Iterator[None]:
    """Repeats each step in a thread of its own. One that fails ends its thread, and is raised at the end."""
    stop = Event()

    def repeat(step: Callable[[], object]) -> None:
        while not stop.wait(0.01):
            step()

    with ThreadPoolExecutor(len(steps)) as pool:
        running = [pool.submit(repeat, it) for it in steps]
        try:
            yield
        finally:
            stop.set()
            for it in running:
                it.result()


def make_certificate(folder: Path, options: str = "") -> Path:
    key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key.pem"
    run(*f"openssl req -x509 {key} {options} -out certificate.pem -subj /CN=test -addext subjectAltName=IP:{HOST}".split(), folder=folder)
    return folder / "certificate.pem"


@contextmanager
def serve(home: Path, *flags: str) -> Iterator[Server]:
    """Runs the program that ORRERY names; at the end it must stop cleanly."""
    certificate = make_certificate(home)
    (home / "orrery.toml").write_text("tls_certificate = 'certificate.pem'\ntls_key = 'key.pem'\nlog_level = 'warn'\n")
    arguments = f"serve --data data --socket . --listen {HOST}:0 --http {HOST}:0 --config orrery.toml".split()
    with subprocess.Popen([os.environ["ORRERY"], *arguments, *flags], cwd=home, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            greeting = process.stdout.readline() + process.stdout.readline()
            told = re.search(r"browser: (\S+).* -p (\d+) -U (\S+)", greeting, re.DOTALL)
            assert told, greeting
            url, port, owner = told.groups()
            password = secrets.token_hex()
            with psycopg.connect(host=str(home), port=port, user=owner, dbname="postgres") as connection:
                connection.execute(f"CREATE ROLE tester SUPERUSER LOGIN PASSWORD '{password}'")
            yield Server(port, "tester", password, url, (home / "data/http.token").read_text().strip(), certificate)
        finally:
            process.terminate()
    assert process.returncode == 0
