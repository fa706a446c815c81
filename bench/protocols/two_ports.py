"""A server with PostgreSQL's port and one more, and measurements that take turns."""

import os
import socket
import statistics
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager

HOST = "127.0.0.1"


@contextmanager
def serve(flag: str) -> Iterator[tuple[str, int, int]]:
    """Runs the program that ORRERY names. Yields the user, PostgreSQL's port and that of the flag."""
    with socket.create_server((HOST, 0)) as probe:
        port = probe.getsockname()[1]
    command = [os.path.abspath(os.environ["ORRERY"]), *f"serve --data data --socket . --trust --listen {HOST}:0 {flag} {port}".split()]
    with (
        tempfile.TemporaryDirectory() as home,
        subprocess.Popen(command, cwd=home, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process,
    ):
        try:
            assert process.stdout
            words = next(line for line in process.stdout if line.startswith("Ready")).split()
            yield words[words.index("-U") + 1], int(words[words.index("-p") + 1]), port
        finally:
            process.terminate()


def compare(title: str, rounds: int, rates: dict[str, Callable[[], float]]) -> None:
    """Prints each median rate, and the median ratio of the first to it."""
    measured = [[rate() for rate in rates.values()] for _ in range(rounds)]
    print(title)
    for place, name in enumerate(rates):
        ratio = f"  the first is {statistics.median(it[0] / it[place] for it in measured):.2f} x this" if place else ""
        print(f"  {name:28}{statistics.median(it[place] for it in measured):12,.0f}{ratio}")
