"""The sections of the benchmark page. Each function runs one, with the workloads of the scripts in the folder above."""

import argparse
import statistics
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import pairwise
from pathlib import Path

import clickbench
import columns
import engines
import meter
import real_rows
import scale_out
import statements
from figure import Figure
from model import Section, Series

from server import number, run

MICROS = 1e6
WORKLOADS = ["shop", "forum", "telemetry"]
STATEMENTS_A_DAY = 1440
ROW_GROUPS = {
    real_rows.values: "JSON, arrays, ranges and text search",
    real_rows.wide: "Values of 100 KB",
    real_rows.ageing: "Queues, hot rows and old snapshots",
    real_rows.inserts: "Appends and random keys",
    real_rows.large: "A table that is larger than memory",
}


def scaled(count: int, args: argparse.Namespace) -> int:
    return max(1, round(count * float(args.size)))


@contextmanager
def scratch(args: argparse.Namespace) -> Iterator[tuple[Path, ExitStack]]:
    """A folder for databases, and the stack that stops their servers before the folder is removed."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=args.folder)))
        folder.chmod(0o755)
        yield folder, stack


def embedded(args: argparse.Namespace) -> Section:
    customers = scaled(20_000, args)
    options = argparse.Namespace(customers=customers, calls=scaled(2000, args), rounds=args.rounds)
    method = f"""Prepared statements run from Python on a shop with {customers:,} customers, whose orders have {15 * customers:,} items.
Both databases are in memory, and a round is one transaction. SQLite is called through apsw, and checks its foreign keys."""
    series = Series("Everyday statements", list(statements.measure_embedded(options, statements.STATEMENTS)))
    return Section("In a process", "SQLite", "CPU µs", method, [series])


def pgbench_script(peers: list[engines.Engine], options: argparse.Namespace, script: str) -> Figure:
    total = options.clients * options.served_calls

    def seconds(engine: engines.Engine) -> float:
        assert engine.server
        output = run(*engine.server.pgbench(f"-b{script}", f"-c{options.clients}", f"-t{options.served_calls}"))
        return float(total / number(r"tps = ([\d.]+)", output))

    return elapsed(script, engines.interleave(peers, options.rounds, total, seconds))


def elapsed(name: str, results: dict[str, engines.Result]) -> Figure:
    return Figure(name, *(MICROS / result.per_second for result in results.values()))


def served(args: argparse.Namespace) -> Section:
    options = argparse.Namespace(**vars(args), async_commit=False, clients=4, served_calls=scaled(5000, args))
    workload = statements.Workload(scaled(20_000, args))
    scale = scaled(10, args)
    with engines.started(options, ["served", "postgres"]) as peers:
        for engine in peers:
            assert engine.server
            run(*engine.server.client("pgbench", "-iq", f"-s{scale}"))
            engine.load(workload.script())
        everyday = [elapsed(name, statements.measure_served(options, peers, workload, sql)) for name, sql in statements.STATEMENTS.items()]
        engines.require_equal("checksum", {engine.name: engine.admin.run(statements.CHECKSUM) for engine in peers})
        built_in = [pgbench_script(peers, options, script) for script in ("select-only", "tpcb-like")]
    method = f"""Four clients of pgbench send prepared statements over a Unix socket, and share the cores with the server. Both servers
sync every commit, and have 1 GB of buffers, beside which Orrery keeps its latest changes in memory.
The statements are those of the shop above, and pgbench's own scripts run at scale {scale}, with no comparison of answers.
A figure is the elapsed time of a round divided by its transactions, so 50 µs mean 20,000 a second."""
    series = [Series("Everyday statements", everyday), Series("pgbench", built_in)]
    return Section("As a server", "PostgreSQL", "elapsed µs", method, series)


def rows_of_applications(args: argparse.Namespace) -> Section:
    series = []
    for group, title in ROW_GROUPS.items():
        with meter.compared(title, args.orrery, real_rows.MEMORY_MB[group], args.folder) as both:
            group(both, args.size)
        series.append(Series(title, both.figures, is_listed=False))
    memory_mb = real_rows.MEMORY_MB
    method = f"""One client loads, changes and queries the tables of `bench/real_rows.py`. A figure is the CPU time of the whole server with
its background work. For most loads it includes a checkpoint, and PostgreSQL's VACUUM. A query whose answer is compared is mostly the
fastest of three runs, and everything else runs once. Orrery has {min(memory_mb.values())} to {max(memory_mb.values()):,} MB of memory,
depending on the group. PostgreSQL has as much for buffers as Orrery takes of that, and the same `work_mem`.

The large table has {scaled(2_000_000, args):,} rows of 200 bytes, for {memory_mb[real_rows.large]} MB of memory. The system's cache holds
all of it, so no wait for a disk is measured."""
    return Section("Documents, long values and large tables", "PostgreSQL", "CPU ms", method, series)


def beside_duckdb(args: argparse.Namespace, part: Callable[[columns.Pair, argparse.Namespace], None]) -> list[Figure]:
    options = argparse.Namespace(**vars(args), rows=scaled(10_000_000, args))
    with scratch(args) as (folder, stack):
        pair = columns.Pair(folder / "pair", options, stack)
        part(pair, options)
        return pair.figures


def run_clickbench(pair: columns.Pair, args: argparse.Namespace) -> None:
    clickbench.load(pair, (args.clickbench / "create.sql").read_text(), scaled(1_000_000, args))
    queries = (args.clickbench / "queries.sql").read_text().strip().splitlines()
    pair.figures += [clickbench.measure(pair, f"query {position}", sql) for position, sql in enumerate(queries)]


def analysis(args: argparse.Namespace) -> Section:
    series = [Series(f"Scans of {scaled(10_000_000, args):,} rows", beside_duckdb(args, columns.scans))]
    method = """Both databases keep their data in a file, have it in memory, and run a query on one thread. A figure includes making
Python's objects of the rows. The first scans after an update run once. The time series are 2.6 million generated rows, which Orrery
keeps in a hypertable, with the 15 types of queries of TSBS's devops set. Orrery's executor was tuned on most of these queries."""
    series.append(Series("Time series", beside_duckdb(args, columns.devops), is_listed=False))
    if args.tpch:
        figures = beside_duckdb(args, lambda pair, options: columns.tpch(args.size, pair, options))
        series.append(Series(f"TPC-H at scale {args.size:g}", figures, is_listed=False))
        method += " TPC-H's tables have only their primary keys."
    if args.clickbench:
        series.append(Series("ClickBench", beside_duckdb(args, run_clickbench), is_listed=False))
        method += f"""
ClickBench's queries run on {scaled(1_000_000, args):,} generated rows, so its published results are not comparable. Under a LIMIT, only
the number of rows is compared."""
    return Section("Analysis", "DuckDB", "CPU ms", method, series)


def send_script(engine: meter.Engine, script: str) -> None:
    command = engine.server.client("psql", "-Xq", "-vON_ERROR_STOP=1")
    subprocess.run(command, input=script, text=True, stdout=subprocess.DEVNULL, check=True)


def days_of_workload(args: argparse.Namespace, schema: str) -> list[float]:
    """The milliseconds of a day on three servers: one that tunes itself, one with primary keys only, and one with hand-made indexes."""

    def part(names: str, *options: str) -> str:
        return run(args.orrery, "workload", schema, "--seed=7", f"--scale={args.size}", f"--part={names}", *options)

    # The stream of some days begins with the stream of fewer days, so each day is what its stream adds.
    streams = ["", *(part("statements", f"--statements={days * STATEMENTS_A_DAY}") for days in range(1, args.rounds + 2))]
    assert all(longer.startswith(shorter) for shorter, longer in pairwise(streams))
    first_day, *later_days = (longer.removeprefix(shorter) for shorter, longer in pairwise(streams))
    with scratch(args) as (folder, stack):
        servers = []
        for name, mode, parts in ("tuned", "auto", "schema,data"), ("bare", "off", "schema,data"), ("hand", "off", "schema,data,indexes"):
            engine = meter.Engine(folder / name, args.orrery, 1024, stack)
            engine.run(f"ALTER SYSTEM SET orrery.tuning = '{mode}'")
            send_script(engine, f"{part(parts)} ANALYZE; {first_day} {'TUNE;' if mode == 'auto' else ''} CHECKPOINT;")
            servers.append(engine)
        days = [[engine.measure([partial(send_script, script=day)]).cpu_seconds for engine in servers] for day in later_days]
    return [1000 * statistics.median(seconds) for seconds in zip(*days, strict=True)]


def self_tuning(args: argparse.Namespace) -> Section:
    beside_bare = []
    beside_hand = []
    for schema in WORKLOADS:
        tuned, bare, hand = days_of_workload(args, schema)
        beside_bare.append(Figure(schema, tuned, bare))
        beside_hand.append(Figure(schema, tuned, hand))
    method = f"""A server in the mode `auto` gets the tables of a [generated workload](guides/workloads.md), with only their primary keys.
It runs one day, which is {STATEMENTS_A_DAY:,} statements, and then `TUNE`. The figure is the median of the next days. It includes
logging the statements and keeping the indexes current, but not building them. The peers are servers with tuning off, and no answers are
compared. Self-tuning was developed on these workloads."""
    series = [Series("Beside primary keys only", beside_bare), Series("Beside hand-made indexes", beside_hand)]
    return Section("Self-tuning", "untuned Orrery", "CPU ms", method, series)


def cluster(args: argparse.Namespace) -> Section:
    figures = []
    with scale_out.plain_server() as plain:
        for count, is_sharded in (3, False), (6, True), (12, True):
            name = f"{count} nodes {'with' if is_sharded else 'without'} shards"
            with scale_out.cluster_of(count) as nodes:
                if is_sharded:
                    scale_out.shard_shop(nodes, "HASH", f"INTO {2 * count}")
                figures.append(Figure(name, *scale_out.in_turns(max, scale_out.on_all(nodes), scale_out.on_all([plain]))))
    method = f"""{scale_out.CLIENT_COUNT} clients on each node send what an ORM sends for one order: a transaction with a savepoint,
on tables that are colocated by user. All nodes share this machine, so their capacity is inferred. The figure is the CPU time of the
busiest node for one transaction of the cluster. The ratio is what the cluster could do on machines of its own, by what one server does.
There are {scale_out.ROUND_COUNT} rounds with the default settings and no comparison of answers,
and the ratios vary by a third between runs."""
    return Section("As a cluster", "one Orrery server", "CPU µs", method, [Series("Capacity", figures)])


SECTIONS = {measure.__name__: measure for measure in (embedded, served, rows_of_applications, analysis, self_tuning, cluster)}
