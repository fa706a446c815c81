#!/usr/bin/env python3
"""`orrery serve` beside PostgreSQL, under the same pgbench, in turns.

    python3 bench/server.py target/dist/orrery [--seconds 5] [--rounds 3] [--only select,tpcb,calls,beside,memory,recovery]

Both servers are started here, in a temporary folder on the disk of `--folder`, and both sync every commit. PostgreSQL has
`shared_buffers = 1GB` and `max_wal_size = 4GB`; as root it runs as the user `postgres`. Linux only; the row `calls` needs strace.
"""

import argparse
import os
import re
import resource
import shutil
import signal
import socket
import statistics
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

SCALE = 10
# The columns of TPC-H's lineitem that its query 1 reads, with the row count of scale 0.1.
LINEITEM = """
CREATE TABLE lineitem AS SELECT (1 + n % 50)::numeric(15,2) AS quantity, (900 + n % 99991)::numeric(15,2) AS price,
    (n % 11 / 100.0)::numeric(15,2) AS discount, (n % 9 / 100.0)::numeric(15,2) AS tax, chr(65 + n % 3) AS flag,
    chr(70 + n % 2) AS status, date '1992-01-01' + n % 2526 AS shipped FROM generate_series(1, 600000) n;
ANALYZE lineitem"""
QUERY_1 = """
SELECT flag, status, sum(quantity), sum(price), sum(price * (1 - discount)), sum(price * (1 - discount) * (1 + tax)), avg(quantity),
    avg(price), avg(discount), count(*) FROM lineitem WHERE shipped <= date '1998-09-02' GROUP BY 1, 2 ORDER BY 1, 2"""


def run(*command: object, user: str | None = None) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, user=user, cwd="/", check=False)
    if done.returncode:
        raise SystemExit(f"{command[0]}: {done.stderr}")
    return done.stdout


PROGRAMS = Path(run("pg_config", "--bindir").strip())


class Server:
    """Either of the two: a database `postgres` that trusts the role `orrery`."""

    def __init__(self, home: Path, orrery: Path | None) -> None:
        self.home = home
        self.user = "postgres" if orrery is None and os.geteuid() == 0 else None
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port: int = probe.getsockname()[1]
        home.mkdir()
        if self.user:
            shutil.chown(home, self.user)
        if orrery:
            self.command = [str(orrery), "serve", "--data=data", "--socket=.", f"--listen=127.0.0.1:{self.port}", "--trust"]
            # The peers compute every result, so Orrery must too.
            (home / "orrery.toml").write_text('[settings]\n"orrery.result_cache" = "off"\n')
            self.command.append("--config=orrery.toml")
        else:
            run(PROGRAMS / "initdb", "-A", "trust", "-U", "orrery", "--locale=C", "-E", "UTF8", home / "data", user=self.user)
            self.command = [str(PROGRAMS / "postgres"), "-Ddata", f"-k{home}", "-h127.0.0.1", f"-p{self.port}"]
            self.command += ["-N1100", "-B1GB", "--max_wal_size=4GB"]
        self.start()

    def start(self) -> None:
        with open(self.home / "log", "ab") as log:
            self.process = subprocess.Popen(self.command, cwd=self.home, stdout=log, stderr=log, user=self.user)
        while subprocess.run(self.client("psql", "-c", ""), capture_output=True, check=False).returncode:
            if self.process.poll() is not None:
                raise SystemExit((self.home / "log").read_text())
            time.sleep(0.02)

    def stop(self) -> None:
        self.process.send_signal(signal.SIGINT)
        self.process.wait()

    def client(self, program: str, *arguments: object, tcp: bool = False) -> list[str]:
        place = f"host={'127.0.0.1' if tcp else self.home} port={self.port} user=orrery dbname=postgres"
        return [str(word) for word in (PROGRAMS / program, *arguments, place)]

    def pgbench(self, *arguments: object, tcp: bool = False) -> list[str]:
        return self.client("pgbench", "-n", "-Mprepared", *arguments, tcp=tcp)

    def sql(self, text: str) -> str:
        return run(*self.client("psql", "-XAtc", text)).strip()

    def resident_mb(self) -> float:
        """Of all its processes; a page that they share counts once."""
        pid = self.process.pid
        pids = [pid, *Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
        return sum(number(r"Pss:\s+(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text()) for pid in pids) / 1024


def number(pattern: str, text: str) -> float:
    return float(re.findall(pattern, text)[0])


class Bench:
    def __init__(self, ours: Server, theirs: Server, seconds: int, rounds: int) -> None:
        self.ours, self.theirs, self.seconds, self.rounds = ours, theirs, seconds, rounds

    def compare(self, name: str, measure: Callable[[Server], float], rounds: int = 0) -> None:
        pairs = [(measure(self.ours), measure(self.theirs)) for _ in range(rounds or self.rounds)]
        ours, theirs = (statistics.median(side) for side in zip(*pairs, strict=True))
        print(f"| {name} | {ours:,.0f} | {theirs:,.0f} | {ours / theirs:.2f} |", flush=True)

    def throughput(self, script: str, clients: int, tcp: bool) -> None:
        def measure(server: Server) -> float:
            command = server.pgbench(f"-b{script}", f"-c{clients}", f"-j{min(clients, 2)}", f"-T{self.seconds}", tcp=tcp)
            return number(r"tps = ([\d.]+)", run(*command))

        self.compare(f"{script}, {'TCP' if tcp else 'socket'}, {clients} at once, a second", measure)

    def select(self) -> None:
        for tcp in (False, True):
            for clients in (1, 4, 16):
                self.throughput("select-only", clients, tcp)

    def tpcb(self) -> None:
        for clients in (1, 4, 16):
            self.throughput("tpcb-like", clients, False)

    def calls(self) -> None:
        count, summary = 20000, self.ours.home / "calls"
        with subprocess.Popen(["strace", "-qfc", "-Ucalls,name", "-o", summary, "-p", str(self.ours.process.pid)]) as tracer:
            time.sleep(1)
            run(*self.ours.pgbench("-S", f"-t{count}"))
            tracer.send_signal(signal.SIGINT)
        shares = {name: int(calls) / count for calls, name in re.findall(r"(\d+) (\w+)", summary.read_text())}
        shown = ", ".join(f"{name} {share:.2f}" for name, share in shares.items() if share >= 0.01 and name != "total")
        print(f"| system calls a prepared read | {shown} | | |")

    def beside(self) -> None:
        def p99(server: Server) -> float:
            script = server.home / "query.sql"
            script.write_text(QUERY_1)
            with subprocess.Popen(server.pgbench(f"-f{script}", f"-T{self.seconds + 1}"), stdout=subprocess.DEVNULL):
                run(*server.pgbench("-S", f"-T{self.seconds}", "-l", f"--log-prefix={server.home}/latency"))
            (log,) = server.home.glob("latency.*")
            latencies = [int(line.split()[2]) for line in log.read_text().splitlines()]
            log.unlink()
            return statistics.quantiles(latencies, n=100)[-1]

        for server in (self.ours, self.theirs):
            server.sql(LINEITEM)
        self.compare("p99 of point reads beside TPC-H's query 1, µs", p99)

    def memory(self) -> None:
        def with_idle(server: Server, count: int = 1000) -> float:
            server.stop()
            server.start()
            hello = b"\0\3\0\0user\0orrery\0database\0postgres\0\0"
            with ExitStack() as connections:
                for _ in range(count):
                    connection = connections.enter_context(socket.create_connection(("127.0.0.1", server.port)))
                    connection.sendall(struct.pack("!i", len(hello) + 4) + hello)
                    while not (answer := connection.recv(4096)).endswith(b"Z\0\0\0\5I"):
                        assert answer, "the connection was refused"
                return server.resident_mb()

        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        self.compare("memory with 1,000 idle connections, MB", with_idle, rounds=1)
        print(f"| the same with 10,000 | {with_idle(self.ours, 10000):,.0f} | | |")

    def recovery(self) -> None:
        def seconds() -> float:
            with subprocess.Popen(self.ours.pgbench("-c16", "-T3600"), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
                time.sleep(2 * self.seconds)
                self.ours.process.kill()
                self.ours.process.wait()
            begun = time.monotonic()
            self.ours.start()
            return time.monotonic() - begun

        print(f"| from kill -9 under TPC-B to the first answer, at most, s | {max(seconds() for _ in range(self.rounds)):.2f} | | |")
        sums = [("abalance", "accounts"), ("tbalance", "tellers"), ("bbalance", "branches"), ("delta", "history")]
        assert len({self.ours.sql(f"SELECT sum({column}) FROM pgbench_{table}") for column, table in sums}) == 1


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--folder", default="/var/tmp")
    parser.add_argument("--only", default="select,tpcb,calls,beside,memory,recovery")
    arguments = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=arguments.folder)))
        folder.chmod(0o755)

        def loaded(name: str, orrery: Path | None) -> Server:
            server = Server(folder / name, orrery)
            stack.callback(server.stop)
            run(*server.client("pgbench", "-iq", f"-s{SCALE}"))
            server.sql("CHECKPOINT")
            run(*server.pgbench("-S", "-c4", "-T2"))
            return server

        bench = Bench(loaded("orrery", arguments.orrery.resolve()), loaded("postgres", None), arguments.seconds, arguments.rounds)
        print("| row | Orrery | PostgreSQL | ratio |\n|---|---|---|---|")
        for row in arguments.only.split(","):
            getattr(bench, row)()


if __name__ == "__main__":
    main()
