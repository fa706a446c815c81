#!/usr/bin/env python3
"""What the audit log costs: two servers under the same pgbench in turns, one of which audits.

python3 bench/audit.py target/dist/orrery [--rounds 7] [--scale 1.0] [--async-commit]
"""

import argparse
import statistics
import tempfile
from contextlib import ExitStack
from pathlib import Path

from engines import process_tree_seconds

from server import Server, number, run

# What is audited, the workload, its transactions a round, and pgbench's arguments.
WORKLOADS = [
    ("LOGIN, DDL", "point reads", 40_000, ["-S"]),
    ("LOGIN, DDL", "logins", 2000, ["-S", "-C"]),
    ("LOGIN, DDL", "CREATE and DROP TABLE", 1000, ["-f{folder}/ddl.sql"]),
    ("ALL", "point reads", 40_000, ["-S"]),
    ("ALL", "point reads, not prepared", 40_000, ["-S", "-Msimple"]),
    ("ALL", "TPC-B", 4000, []),
]


def measure(server: Server, count: int, arguments: list[str]) -> tuple[float, float]:
    """Transactions a second, and the server's CPU microseconds for each."""
    before = process_tree_seconds(server.process.pid)
    speed = number(r"tps = ([\d.]+)", run(*server.pgbench(f"-t{count}", *arguments)))
    return speed, (process_tree_seconds(server.process.pid) - before) / count * 1e6


def start(home: Path, args: argparse.Namespace, stack: ExitStack) -> Server:
    server = Server(home, args.orrery.resolve())
    stack.callback(server.stop)
    if args.async_commit:
        server.stop()
        server.command.append("--option=durability=interval")
        server.start()
    run(*server.client("pgbench", "-iq"))
    server.sql("CHECKPOINT")
    return server


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies the length of a round")
    parser.add_argument("--folder", default="/var/tmp")
    parser.add_argument("--async-commit", action="store_true", help="so that the disk does not set the pace")
    args = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=args.folder)))
        (folder / "ddl.sql").write_text("CREATE TABLE t (id int PRIMARY KEY);\nDROP TABLE t;\n")
        plain, audited = (start(folder / name, args, stack) for name in ("plain", "audited"))
        print("| audited | workload | a second, plain | time, audited by plain (range) | CPU µs, plain | audited |\n" + "|---" * 6 + "|")
        for classes, name, count, arguments in WORKLOADS:
            audited.sql(f"AUDIT {classes}")
            rounds: dict[Server, list[tuple[float, float]]] = {plain: [], audited: []}
            for turn in range(args.rounds + 1):
                for server in (plain, audited) if turn % 2 else (audited, plain):
                    rounds[server].append(measure(server, int(count * args.scale), [it.format(folder=folder) for it in arguments]))
            # The first round only warms up.
            off, on = rounds[plain][1:], rounds[audited][1:]
            ratios = [a[0] / b[0] for a, b in zip(off, on, strict=True)]
            time = f"{statistics.median(ratios):.3f} ({min(ratios):.2f} to {max(ratios):.2f})"
            cpu = " | ".join(f"{statistics.mean(it[1] for it in side):.1f}" for side in (off, on))
            print(f"| {classes} | {name} | {statistics.median(it[0] for it in off):,.0f} | {time} | {cpu} |", flush=True)
        print(audited.sql("SELECT entries || ' entries verified, ' || bytes / entries || ' bytes each' FROM orrery.audit_chain"))


if __name__ == "__main__":
    main()
