"""The lag of `orrery migrate` under TPC-B: `python3 bench/migrate.py target/dist/orrery [--rate 1000]`.

A probe commits a row at PostgreSQL every 10 ms, whatever the lag is. The lag is the time from sending that row until a client of Orrery,
which asks every millisecond, sees it. Both servers sync every commit.
"""

import argparse
import statistics
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

from engines import ServedSession

from server import Server, number, run

PROBES_PER_SECOND = 100


def send_probes(source: Server, count: int) -> list[float]:
    sent, begun = [], time.perf_counter()
    with closing(ServedSession(source)) as session:
        for probe in range(count):
            time.sleep(max(0, begun + probe / PROBES_PER_SECOND - time.perf_counter()))
            sent.append(time.perf_counter())
            session.run("UPDATE probe SET n = n + 1")
    return sent


def watch_probes(target: Server, count: int, migration: "subprocess.Popen[str]") -> list[float]:
    seen: list[float] = []
    with closing(ServedSession(target)) as session:
        while len(seen) < count and migration.poll() is None:
            arrived = int(session.run("SELECT n FROM probe WHERE id = 1")[0][0])
            seen += [time.perf_counter()] * (arrived - len(seen))
            time.sleep(0.001)
    return seen


def measure(source: Server, target: Server, args: argparse.Namespace, stack: ExitStack) -> None:
    command = [str(args.orrery.resolve()), "migrate", *(f"postgresql://orrery@127.0.0.1:{it.port}/postgres" for it in (source, target))]
    begun = time.perf_counter()
    migration = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
    stack.callback(migration.kill)
    if not any(line.startswith("following") for line in migration.stdout or []):
        raise SystemExit("the migration failed")
    print(f"initial load of scale {args.scale}: {time.perf_counter() - begun:.1f} s")
    count = args.seconds * PROBES_PER_SECOND
    with ThreadPoolExecutor() as pool:
        sent, seen = pool.submit(send_probes, source, count), pool.submit(watch_probes, target, count, migration)
        report = run(*source.pgbench("-c4", f"-T{args.seconds}", *([f"-R{args.rate}"] if args.rate else [])))
    lags = [(end - start) * 1e3 for start, end in zip(sent.result(), seen.result(), strict=True)]
    rate, cuts = number(r"tps = ([\d.]+)", report), statistics.quantiles(lags, n=100)
    print(f"lag at {rate:,.0f} transactions a second: median {cuts[49]:.1f} ms, p99 {cuts[98]:.1f} ms (aim: 100), max {max(lags):.1f} ms")
    migration.kill()
    begun = time.perf_counter()
    run(*command, "--switch")
    print(f"switch, with equal tables: {time.perf_counter() - begun:.1f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("orrery", type=Path)
    parser.add_argument("--scale", type=int, default=10)
    parser.add_argument("--seconds", type=int, default=30)
    parser.add_argument("--rate", type=int, default=1000, help="transactions a second; 0: as many as PostgreSQL manages")
    parser.add_argument("--folder", default="/var/tmp")
    args = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=args.folder)))
        folder.chmod(0o755)
        source = Server(folder / "source", None)
        stack.callback(source.stop)
        source.stop()
        source.command.append("--wal_level=logical")
        source.start()
        target = Server(folder / "target", args.orrery.resolve())
        stack.callback(target.stop)
        run(*source.client("pgbench", "-i", f"-s{args.scale}"))
        source.sql("CREATE TABLE probe (id int PRIMARY KEY, n int); INSERT INTO probe VALUES (1, 0)")
        measure(source, target, args, stack)


if __name__ == "__main__":
    main()
