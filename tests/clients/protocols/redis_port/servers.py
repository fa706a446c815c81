"""Servers with a Redis port, on loopback."""

import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
import redis
from harness import HOST, Connection
from nodes import free_ports, until
from redis.backoff import NoBackoff
from redis.retry import Retry


def connect(port: int, **options: Any) -> redis.Redis:
    """A client that never repeats a command."""
    return redis.Redis(HOST, port, retry=Retry(NoBackoff(), 0), **{"socket_timeout": 120, **options})


def valkey_program(name: str) -> Path:
    return Path(os.environ["VALKEY_TOOLS"]) / name


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


@contextmanager
def running(*command: str | Path, **options: Any) -> Iterator["subprocess.Popen[Any]"]:
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def valkey(home: Path, *options: str) -> Iterator[int]:
    [port] = free_ports(1)
    with running(
        valkey_program("valkey-server"), "--bind", HOST, "--port", str(port), "--save", "", "--logfile", "log", *options, cwd=home
    ):
        until(lambda: is_listening(port))
        yield port


class Orrery:
    def __init__(self, home: Path, port: int, process: "subprocess.Popen[str]") -> None:
        assert process.stdout
        words = process.stdout.readline().split()
        self.home, self.port, self.process, self.url = home, port, process, f"redis://{HOST}:{port}"
        self.sql_port, self.owner = (words[words.index(it) + 1] for it in ("-p", "-U"))

    def sql(self) -> Connection:
        return psycopg.connect(host=str(self.home), port=self.sql_port, user=self.owner, dbname="postgres", autocommit=True)


@contextmanager
def orrery(home: Path, *flags: str, config: str = "") -> Iterator[Orrery]:
    [port] = free_ports(1)
    (home / "orrery.toml").write_text(f"log_level = 'warn'\n{config}")
    arguments = f"serve --data data --socket . --listen none --config orrery.toml --redis {port}".split()
    with running(Path(os.environ["ORRERY"]).resolve(), *arguments, *flags, cwd=home, stdout=subprocess.PIPE, text=True) as process:
        yield Orrery(home, port, process)
