"""A TCP proxy on loopback that delays the requests of any PostgreSQL driver, and cuts connections to stand in for faults."""

import dataclasses
import itertools
import random
import re
import select
import socket
import socketserver
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

MAX_PAUSE_SECONDS = 0.025
MAX_FAULTS = 2
FAULT_PROBABILITY = 0.25
SUPPORTED_FAULTS = {"unknown_commit", "crash"}
# This matches the end of the answer to a commit: the tag of a write or of COMMIT, and then ReadyForQuery outside a transaction.
COMMIT_ANSWER = re.compile(rb"(COMMIT|(INSERT|UPDATE|DELETE)[ 0-9]+)\0Z\0\0\0\x05I\Z")


@dataclasses.dataclass
class Disturbance:
    """The pauses and faults of one run."""

    seed: int
    faults: tuple[str, ...]
    connection_numbers: Iterator[int] = dataclasses.field(default_factory=itertools.count)
    fault_numbers: Iterator[int] = dataclasses.field(default_factory=itertools.count)

    def takes_fault(self, rng: random.Random) -> bool:
        return rng.random() < FAULT_PROBABILITY and next(self.fault_numbers) < MAX_FAULTS


class Relay(socketserver.BaseRequestHandler):
    """Forwards one connection in both directions. Returning closes both sides, which makes PostgreSQL roll back."""

    def handle(self) -> None:
        client = self.request
        disturbance = self.server.disturbance
        rng = random.Random(f"{disturbance.seed}/{next(disturbance.connection_numbers)}") if disturbance else None
        faults = disturbance.faults if disturbance else ()
        logged_in = False
        with socket.create_connection(("127.0.0.1", self.server.postgres_port)) as postgres, suppress(ConnectionError):
            for side in (client, postgres):
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                sender = select.select([client, postgres], [], [])[0][0]
                data = sender.recv(65536)
                if not data:
                    return
                if sender is postgres:
                    # Either fault can lose the answer to a commit that took effect.
                    if faults and COMMIT_ANSWER.search(data) and disturbance.takes_fault(rng):
                        return
                    logged_in = logged_in or data.endswith(b"Z\0\0\0\x05I")
                    client.sendall(data)
                    continue
                if disturbance and logged_in:
                    # Most pauses are short and a few are long, so that one client can overtake several statements of another.
                    time.sleep(MAX_PAUSE_SECONDS * rng.random() ** 4)
                    if "crash" in faults and disturbance.takes_fault(rng):
                        return
                postgres.sendall(data)


class Proxy(socketserver.ThreadingTCPServer):
    """Connections that are opened inside `disturb` meet pauses and faults, and all others pass unchanged."""

    daemon_threads = True

    def __init__(self, postgres_port: int) -> None:
        super().__init__(("127.0.0.1", 0), Relay)
        self.postgres_port = postgres_port
        self.port: int = self.server_address[1]
        self.disturbance: Disturbance | None = None

    @contextmanager
    def disturb(self, seed: int, faults: tuple[str, ...] = ()) -> Iterator[None]:
        if unsupported := set(faults) - SUPPORTED_FAULTS:
            raise ValueError(f"the proxy cannot cause {sorted(unsupported)}")
        self.disturbance = Disturbance(seed, faults)
        try:
            yield
        finally:
            self.disturbance = None


@contextmanager
def proxy_to(postgres_port: int) -> Iterator[Proxy]:
    with Proxy(postgres_port) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
