"""What self-tuning and the monitor cost a server, in instructions: python3 bench/monitor_cost.py target/release/orrery

Callgrind counts all threads of the server under pgbench, with everything on, with the monitor's parts off, and with `orrery.tuning = off`.
The monitor works every five minutes of the real clock, so this takes 15 minutes, mostly idle. It needs valgrind, psql and pgbench.
"""

import subprocess
import sys
import tempfile
import time
from pathlib import Path

STEP_SECONDS = 300
PARTS = ["history", "alerts", "warm_up", "quiet_hours", "memory"]
# Each begins where the one before has ended.
CONFIGURATIONS = {
    "all on": ["orrery.tuning = auto", *(f"orrery.tuning_{part} = on" for part in PARTS)],
    "monitor off": [f"orrery.tuning_{part} = off" for part in PARTS],
    "all off": ["orrery.tuning = off"],
}
LOADS = {
    "select-only, prepared": (["-S", "-M", "prepared"], 5000),
    "select-only, simple": (["-S"], 3000),
    "TPC-B, prepared": (["-M", "prepared"], 500),
}


def run(*command: str) -> None:
    subprocess.run(command, check=True, capture_output=True)


class Server:
    def __init__(self, program: str, folder: Path) -> None:
        self.folder, self.dump_count = folder, 0
        self.address = ["-h", str(folder), "postgres"]
        valgrind = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={folder}/counts"]
        serve = [program, "serve", "--data", f"{folder}/data", "--listen", "none", "--socket", str(folder)]
        self.process = subprocess.Popen(valgrind + serve, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if not any("Ready" in line for line in self.process.stdout or []):
            raise RuntimeError("the server did not start")

    def sql(self, text: str) -> None:
        run("psql", "-c", text, *self.address)

    def pgbench(self, flags: list[str], count: int) -> None:
        run("pgbench", "-n", "--random-seed=1", "-t", str(count), *flags, *self.address)

    def instructions(self) -> int:
        """Since the last call."""
        run("callgrind_control", "--dump", str(self.process.pid))
        self.dump_count += 1
        lines = (self.folder / f"counts.{self.dump_count}").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith("totals:"))

    def per_transaction(self, flags: list[str], count: int) -> float:
        """The least of three runs, since a checkpoint or a step of the monitor may fall into one."""
        counts = []
        for _ in range(3):
            self.instructions()
            self.pgbench(flags, count)
            counts.append(self.instructions())
        return min(counts) / count

    def step(self) -> int:
        """The forty seconds around the end of a step in which statements ran."""
        for flags, _ in LOADS.values():
            self.pgbench(flags, 100)
        time.sleep(-(time.time() + 10) % STEP_SECONDS)
        self.instructions()
        time.sleep(40)
        return self.instructions()


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        server = Server(sys.argv[1], Path(folder))
        try:
            run("pgbench", "-i", *server.address)
            server.sql("CHECKPOINT")
            run("callgrind_control", "--instr=on", str(server.process.pid))
            for load, (flags, count) in LOADS.items():
                for name, settings in CONFIGURATIONS.items():
                    for setting in settings:
                        server.sql(f"ALTER SYSTEM SET {setting}")
                    server.sql("CHECKPOINT")
                    print(f"{load}, {name}: {server.per_transaction(flags, count):,.0f} a transaction", flush=True)
            for setting in CONFIGURATIONS["all on"]:
                server.sql(f"ALTER SYSTEM SET {setting}")
            # The first whole step, and the one at half past, also do the hourly work.
            for _ in range(3):
                print(f"a step: {server.step():,} at {time.strftime('%H:%M')}", flush=True)
        finally:
            server.process.terminate()
            server.process.wait()


if __name__ == "__main__":
    main()
