"""A server's instructions for reads and writes by key, in two builds: python3 bench/key_instructions.py OLD/orrery NEW/orrery

Callgrind counts all threads of the server under pgbench. It needs valgrind, psql and pgbench.
"""

import sys
import tempfile
from pathlib import Path

from monitor_cost import Server, run

READ = "SELECT abalance FROM pgbench_accounts WHERE aid = :id"
UPDATE = "UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :id"
INSERT = "INSERT INTO events (account) VALUES (:id)"
LOADS = {
    "read, prepared": (READ, "prepared"),
    "read, simple": (READ, "simple"),
    "update, prepared": (UPDATE, "prepared"),
    "insert, prepared": (INSERT, "prepared"),
}
STATEMENT_COUNT = 2000


def measure(program: str) -> dict[str, float]:
    counts = {}
    with tempfile.TemporaryDirectory() as folder:
        server = Server(program, Path(folder))
        try:
            run("pgbench", "-i", *server.address)
            server.sql("CREATE TABLE events (id bigserial PRIMARY KEY, account int)")
            server.sql("CHECKPOINT")
            run("callgrind_control", "--instr=on", str(server.process.pid))
            script = Path(folder) / "script"
            for load, (statement, protocol) in LOADS.items():
                script.write_text(f"\\set id random(1, 100000)\n{statement}\n")
                counts[load] = server.per_transaction(["-f", str(script), "-M", protocol], STATEMENT_COUNT)
        finally:
            server.process.terminate()
            server.process.wait()
    return counts


def main() -> None:
    old, new = (measure(program) for program in sys.argv[1:3])
    for load in LOADS:
        print(f"{load}: {old[load]:,.0f} and {new[load]:,.0f} instructions, {new[load] / old[load]:.3f}")


if __name__ == "__main__":
    main()
