#!/usr/bin/env python3
"""Runs random prepared statements on Orrery and PostgreSQL, and compares the answers and the numbers of rows read.

    python3 tests/plans_on_postgres.py --orrery target/release/orrery [--from 1] [--seeds 20] [--only keyset,any] [--known FILE]

It needs psycopg and PostgreSQL 15's programs (found by `pg_config`), and starts both servers in a temporary folder. A seed is a
schema and one statement of each shape in `plan_generator/shapes.py`, executed with several values and rolled back. A finding is a
different answer or SQLSTATE, or Orrery reading more than 2,500 rows and more than 10 times PostgreSQL's. With one, the exit status is 1,
unless `--known` lists it. An entry of that list whose statement runs without the finding fails the run too.
"""

import argparse
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from itertools import zip_longest
from pathlib import Path

from plan_generator.known import FindingName, read_known, write_known
from plan_generator.schema import Schema
from plan_generator.sessions import Orrery, Outcome, Postgres, Session, StatementError
from plan_generator.shapes import SHAPES
from plan_generator.statements import Statement, Values, generate
from plan_generator.types import literal

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "bench"))
from server import Server

FACTOR = 10
MIN_ROWS = 2500
PLAN_LINES = 12
TIMED_OUT = "57014"


@dataclass
class Finding:
    kind: str
    summary: str
    details: tuple[str, ...] = ()


def compare(ours: Outcome, theirs: Outcome, values: Values) -> Finding | None:
    if ours.error[:5] != theirs.error[:5]:
        return Finding("error", f"Orrery: {ours.error or 'none'}; PostgreSQL: {theirs.error or 'none'}")
    for at, (given, expected) in enumerate(zip_longest(ours.rows, theirs.rows), 1):
        if given != expected:
            return Finding("answer", f"row {at}: Orrery {given} of {len(ours.rows)}; PostgreSQL {expected} of {len(theirs.rows)}")
    if ours.rows_read > max(MIN_ROWS, FACTOR * theirs.rows_read):
        # PostgreSQL folds most conditions on NULL to false. As a kind of its own, that does not hide a missed index.
        return Finding("rows read for NULL" if None in values else "rows read", f"Orrery {ours.rows_read}, PostgreSQL {theirs.rows_read}")
    return None


def details(statement: Statement, values: Values, *sessions: Session) -> Iterator[str]:
    yield f"values: {', '.join(map(literal, values))}"
    if any(statement.oids):
        yield f"declared type OIDs: {statement.oids}"
    for table in statement.tables:
        yield table.definition()
        yield from (f"  {index.definition}" for index in table.indexes)
    for session in sessions:
        plan = session.plan(statement, values)
        yield f"{session.name}:"
        yield from (f"  {line}" for line in plan[:PLAN_LINES])
        if len(plan) > PLAN_LINES:
            yield f"  … {len(plan) - PLAN_LINES} more lines"


def check(statement: Statement, orrery: Session, postgres: Session, counts: Counter[str]) -> Iterator[Finding]:
    """Yields the first finding of each kind, so that a slow plan does not hide a wrong answer."""
    for session in (postgres, orrery):
        try:
            session.prepare(statement)
        except StatementError as error:
            yield Finding("error", f"{session.name} cannot prepare it: {error}")
            return
    seen = set()
    for number, values in enumerate(statement.executions, 1):
        theirs = postgres.execute(statement, values)
        counts.update({"executions": 1, "errors on PostgreSQL": int(bool(theirs.error))})
        if theirs.error.startswith(TIMED_OUT):
            return
        ours = orrery.execute(statement, values)
        if (finding := compare(ours, theirs, values)) and finding.kind not in seen:
            seen.add(finding.kind)
            yield Finding(finding.kind, f"{finding.summary} (execution {number})", tuple(details(statement, values, orrery, postgres)))
        if ours.error.startswith(TIMED_OUT):
            return


@contextmanager
def loaded(server: Server, engine: type[Session], script: list[str]) -> Iterator[Session]:
    server.sql("create database plans")
    with closing(engine(server.port, "plans")) as session:
        for sql in [*script, "vacuum", "set statement_timeout = '10s'"]:
            session.run(sql)
        # A counter that stays at zero would let every plan pass.
        probe = Statement("probe", "select sum(id + tenant) from account", [], [], [])
        session.prepare(probe)
        if session.execute(probe, []).rows_read <= MIN_ROWS:
            raise SystemExit(f"{session.name} does not count the rows of a full scan")
        yield session
    server.sql("drop database plans with (force)")


def run_seed(args: argparse.Namespace, seed: int, ours: Server, theirs: Server, counts: Counter[str]) -> set[FindingName]:
    found = set()
    schema = Schema(seed)
    script = schema.script()
    with loaded(ours, Orrery, script) as orrery, loaded(theirs, Postgres, script) as postgres:
        for shape in args.shapes:
            statement = generate(schema, seed, shape)
            try:
                findings = list(check(statement, orrery, postgres, counts))
            except ConnectionError as error:
                raise SystemExit(f"seed {seed}, {shape}: {error}\n{statement.sql}\n{(ours.home / 'log').read_text()[-2000:]}") from error
            for finding in findings:
                counts.update(["findings", f"of kind '{finding.kind}'"])
                name = FindingName(seed, shape, finding.kind)
                found.add(name)
                print(f"{name}: {finding.summary}", flush=True)
                for line in [] if args.brief else [statement.sql, f"time zone: {schema.zone}", *finding.details]:
                    print(f"  {line}" if len(line) <= 360 else f"  {line[:240]} … {line[-110:]}")
    return found


def differs_from_known(args: argparse.Namespace, found: set[FindingName], known: set[FindingName]) -> bool:
    """Entries for statements that did not run are neither stale nor rewritten."""
    not_run = {name for name in known if name.shape not in args.shapes or not args.first <= name.seed < args.first + args.seeds}
    if args.write_known:
        write_known(args.known, found | not_run)
        known = read_known(args.known)
    unknown = found - known
    stale = known - not_run - found
    for name in sorted(unknown):
        print(f"not on the list: {name}")
    for name in sorted(stale):
        print(f"stale, remove it with --write-known: {name}")
    print(f"{args.known}: {len(found & known)} known, {len(unknown)} not on the list, {len(stale)} stale, {len(not_run)} not run")
    return bool(unknown or stale)


def print_script(seed: int, shapes: list[str]) -> None:
    schema = Schema(seed)
    names = {column.type.oid: column.type.base for table in schema.tables for column in table.columns} | {0: "unknown"}
    print(*schema.script(), "", sep=";\n")
    for shape in shapes:
        statement = generate(schema, seed, shape)
        types = f"({', '.join(names[oid] for oid in statement.oids)})" if any(statement.oids) else ""
        print(f'prepare "{shape}"{types} as {statement.sql};')
        for values in statement.executions:
            arguments = f"({', '.join(map(literal, values))})" if values else ""
            print(f'begin; execute "{shape}"{arguments}; rollback;')


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--orrery", type=Path, default="target/release/orrery")
    parser.add_argument("--from", dest="first", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--only", default="", help="run the shapes whose names start with one of these words")
    parser.add_argument("--skip", default="", help="leave out the shapes with exactly these names")
    parser.add_argument("--known", type=Path, help="the list of the findings about rows read that the run must have, and no others")
    parser.add_argument("--write-known", action="store_true", help="rewrite that list for the selected seeds and shapes")
    parser.add_argument("--brief", action="store_true", help="print one line for each finding")
    parser.add_argument("--print", action="store_true", help="print the first seed as a SQL script, and start no server")
    args = parser.parse_args()
    args.shapes = [it for it in SHAPES if it.startswith(tuple(args.only.split(","))) and it not in args.skip.split(",")]
    if not args.shapes:
        parser.error(f"no shape is selected; there are {', '.join(SHAPES)}")
    if args.write_known and not args.known:
        parser.error("--write-known needs --known")
    return args


def main() -> bool:
    args = parse_arguments()
    if args.print:
        print_script(args.first, args.shapes)
        return False
    counts = Counter({"seeds": args.seeds, "executions": 0, "errors on PostgreSQL": 0, "findings": 0})
    if args.write_known:
        args.known.touch()
    known = read_known(args.known) if args.known else set()
    found: set[FindingName] = set()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        folder.chmod(0o755)
        ours = Server(folder / "orrery", args.orrery.resolve())
        stack.callback(ours.stop)
        theirs = Server(folder / "postgres", None)
        stack.callback(theirs.stop)
        # Autovacuum would change plans at unpredictable moments.
        for sql in ("alter system set autovacuum = off", "alter system set fsync = off", "select pg_reload_conf()"):
            theirs.sql(sql)
        for seed in range(args.first, args.first + args.seeds):
            found |= run_seed(args, seed, ours, theirs, counts)
    print(", ".join(f"{count} {name}" for name, count in counts.items()))
    return differs_from_known(args, found, known) if args.known else bool(found)


if __name__ == "__main__":
    sys.exit(main())
