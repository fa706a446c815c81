"""Three nodes of the program that ORRERY names, on loopback."""

import json
import os
import random
import secrets
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from itertools import cycle, islice
from pathlib import Path
from typing import Any, TypeVar

import psycopg

HOST = "127.0.0.1"
NODES = (1, 2, 3)
PATIENCE_SECONDS = 120
T = TypeVar("T")
# Linux gives outgoing connections the ports from 32768 on, so one of those might be taken before its node starts.
# Each process goes through these in an order of its own, and so hands none out twice.
PORTS = cycle(random.SystemRandom().sample(range(20_000, 32_000), 12_000))


def until(look: Callable[[], T | None]) -> T:
    """Waits for something that is true."""
    end = time.monotonic() + PATIENCE_SECONDS
    while not (found := look()):
        assert time.monotonic() < end, "waited in vain"
        time.sleep(0.02)
    return found


def is_free(port: int) -> bool:
    with suppress(OSError), socket.create_server((HOST, port)):
        return True
    return False


def free_ports(count: int) -> list[int]:
    return list(islice(filter(is_free, PORTS), count))


class Cluster:
    def __init__(self, home: Path, options: list[str]) -> None:
        self.home, self.options = home, options
        ports = free_ports(2 * len(NODES))
        self.ports = dict(zip(NODES, ports, strict=False))
        self.peers = ",".join(f"{node}={HOST}:{ports[-node]}" for node in NODES)
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.user, self.host = "", HOST
        # The words that precede a node's command.
        self.launchers: dict[int, list[str]] = {}
        # The program of each node that runs another one than ORRERY.
        self.programs: dict[int, str] = {}
        (home / "key").write_text(secrets.token_hex(32) + "\n")

    def program(self, node: int | None) -> str:
        return self.programs[node] if node in self.programs else os.environ["ORRERY"]

    def orrery(self, *arguments: str, node: int | None = None) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.program(node), *arguments], cwd=self.home, capture_output=True, text=True, check=False)

    def command(self, node: int, *words: str) -> str:
        """`orrery cluster …` at a node: what it prints, or its error."""
        done = self.orrery("cluster", *words, "--data", f"data{node}", node=node)
        return done.stdout + done.stderr

    def start(self, node: int, *more: str, key: str = "key") -> None:
        arguments = f"serve --data data{node} --node {node} --peers {self.peers} --cluster-key {key} -o format=preview"
        arguments += f" --listen {HOST}:{self.ports[node]} --socket . --trust"
        with (self.home / f"log{node}").open("ab") as log:
            command = [*self.launchers.get(node, []), self.program(node), *arguments.split(), *self.options, *more]
            self.processes[node] = process = subprocess.Popen(command, cwd=self.home, stdout=subprocess.PIPE, stderr=log)
        assert process.stdout
        with process.stdout as out:
            greeting = next((line for line in out if line.startswith(b"Ready")), b"").decode().split()
        assert "-U" in greeting, self.log(node)
        self.user = greeting[greeting.index("-U") + 1]

    def add(self, node: int, *more: str) -> None:
        """Starts a node beyond the three."""
        self.ports[node], peer_port = free_ports(2)
        self.peers += f",{node}={HOST}:{peer_port}"
        self.start(node, *more)

    def stop(self, node: int) -> None:
        process = self.processes.pop(node)
        process.terminate()
        assert process.wait() == 0, self.log(node)

    def kill(self, node: int) -> None:
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def log(self, node: int) -> str:
        return (self.home / f"log{node}").read_text()

    def status(self, node: int) -> dict[str, Any]:
        """Empty while its database is not open."""
        said = self.command(node, "status", "--json")
        return dict(json.loads(said)) if said.startswith("{") else {}

    def leader(self) -> int:
        """Waits until all that run are the voters, and know one leader."""

        def look() -> int | None:
            statuses = [self.status(node) for node in self.processes]
            leaders = {it.get("leader") for it in statuses}
            is_whole = all(it.get("role") in ("leader", "follower") and all(m["is_voter"] for m in it["members"]) for it in statuses)
            return leaders.pop() if is_whole and len(leaders) == 1 and leaders <= set(self.processes) else None

        return until(look)

    def follower(self) -> int:
        leader = self.leader()
        return next(node for node in self.processes if node != leader)

    def address(self, node: int | None = None) -> str:
        """Of one node; or of all, for the leader."""
        ports = [self.ports[node]] if node else list(self.ports.values())
        hosts = f"host={','.join([self.host] * len(ports))} port={','.join(map(str, ports))} user={self.user} dbname=postgres"
        return hosts if node else f"{hosts} target_session_attrs=read-write"

    def connect(self, node: int | None = None, options: str = "") -> psycopg.Connection[tuple[Any, ...]]:
        return psycopg.connect(self.address(node), autocommit=True, options=options)

    def value(self, sql: str, node: int | None = None) -> Any:
        with self.connect(node) as connection:
            cursor = connection.execute(sql)
            return cursor.fetchall()[0][0] if cursor.description else None

    def found(self) -> None:
        for node in NODES:
            if node not in self.processes:
                self.start(node)
        assert "node 1: leader" in self.command(1, "init")
        self.leader()


@contextmanager
def cluster_in(home: Path, *options: str) -> Iterator[Cluster]:
    """Nothing runs yet; what runs at the end is killed."""
    cluster = Cluster(home, list(options))
    try:
        yield cluster
    finally:
        for node in list(cluster.processes):
            cluster.kill(node)
