"""Commands a second of `orrery serve --redis` and of Valkey with `appendfsync always`, both driven by valkey-benchmark.

ORRERY names the program. VALKEY_TOOLS names the folder of Valkey's programs, if they are not on the PATH. The data goes under TMPDIR.
If NODE_PATH names a folder with the packages bullmq and ioredis, it also measures the servers' CPU time for a job of BullMQ.
"""

import os
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

HOST = "127.0.0.1"
ROUNDS = 3
RUN_SECONDS = 0.5
JOB_COUNT = 3000
# The test of valkey-benchmark, clients, and commands in a pipeline. The collections are one key each.
CASES = [("set", 1, 1), *((it, 50, 1) for it in ("set", "get", "incr", "lpush", "hset", "zadd", "xadd")), ("set", 50, 16)]


class Server(NamedTuple):
    port: int
    pid: int


def tool(name: str) -> str:
    return os.path.join(os.environ.get("VALKEY_TOOLS", ""), name)


@contextmanager
def serving(program: str, arguments: str) -> Iterator[Server]:
    """The port becomes the last argument."""
    with socket.create_server((HOST, 0)) as free:
        port = free.getsockname()[1]
    command = [program, *arguments.split(" "), str(port)]
    with (
        tempfile.TemporaryDirectory() as home,
        subprocess.Popen(command, cwd=home, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process,
    ):
        try:
            if not any(b"Ready" in line for line in process.stdout or ()):
                raise SystemExit(f"{program} did not start")
            yield Server(port, process.pid)
        finally:
            process.kill()


def rate(server: Server, case: tuple[str, int, int], count: float) -> float:
    test, clients, depth = case
    command_count = max(int(count), 4 * clients * depth)
    arguments = f"-h {HOST} -p {server.port} -t {test} -c {clients} -P {depth} -n {command_count} -r 100000 -d 64 --csv"
    output = subprocess.check_output([tool("valkey-benchmark"), *arguments.split()], text=True)
    return float(output.splitlines()[-1].split(",")[1].strip('"'))


def cpu_seconds(server: Server) -> float:
    fields = Path(f"/proc/{server.pid}/stat").read_text().rpartition(")")[2].split()
    user_ticks, system_ticks = fields[11:13]
    return (int(user_ticks) + int(system_ticks)) / os.sysconf("SC_CLK_TCK")


def job_milliseconds(server: Server) -> float:
    before = cpu_seconds(server)
    subprocess.check_call(["node", Path(__file__).with_name("bullmq.cjs"), str(server.port), str(JOB_COUNT)])
    return (cpu_seconds(server) - before) * 1000 / JOB_COUNT


def main() -> None:
    started = time.monotonic()
    with (
        serving(os.path.abspath(os.environ["ORRERY"]), "serve --data data --socket . --listen none --trust --redis") as ours,
        serving(tool("valkey-server"), f"--bind {HOST} --save  --appendonly yes --appendfsync always --port") as theirs,
    ):
        print("| command | clients | pipeline | Orrery | Valkey | ratio |\n|---|---|---|---|---|---|")
        for case in CASES:
            # A first run warms up, and each run sizes the next.
            rounds = [[rate(server, case, 100 + 20 * case[1]) for server in (ours, theirs)]]
            for _ in range(ROUNDS):
                rounds.append([rate(server, case, last * RUN_SECONDS) for server, last in zip((ours, theirs), rounds[-1], strict=True)])
            orrery, valkey = (statistics.median(it) for it in zip(*rounds[1:], strict=True))
            print(f"| {case[0].upper()} | {case[1]} | {case[2]} | {orrery:.0f} | {valkey:.0f} | {orrery / valkey:.2f} |", flush=True)
        if "NODE_PATH" in os.environ:
            rounds = [[job_milliseconds(server) for server in (ours, theirs)] for _ in range(ROUNDS)]
            orrery, valkey = (statistics.median(times) for times in zip(*rounds, strict=True))
            print(f"\nCPU time for a job of BullMQ: Orrery {orrery:.2f} ms, Valkey {valkey:.2f} ms.")
    print(f"\nMedians of {ROUNDS} interleaved runs, in {time.monotonic() - started:.0f} s.")


if __name__ == "__main__":
    main()
