#!/usr/bin/env python3
"""Runs the .slt files on PostgreSQL 15, and says where it differs from what they expect.

    python3 tests/verify_on_postgres.py [--port 5432] [--write] [FILE.slt ...]

Without files it runs every .slt below tests/slt, and fails if too few records were checked. Without `--port` it starts a
scratch server. Each file gets a fresh database with the C locale, unless it sets another.
`--write` replaces the expected results by the server's.
tests/README.md describes the marks that leave a record or a file out.
"""

import argparse
import os
import re
import shutil
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path

from postgres_oracle.connection import Address, Connection, ServerError
from postgres_oracle.records import Outcome, Record, records
from postgres_oracle.scratch import add_server_arguments, postgres_for

SLT = Path(__file__).resolve().parent / "slt"
# A whole run checks at least this many records, less those that its server lacks a requirement for.
CHECKED_COUNT_MIN = 12777


@dataclass(frozen=True)
class Requirement:
    """What the files at or below `path` need. The query gives a row on a server that has it."""

    path: Path
    name: str
    query: str


REQUIREMENTS = [
    Requirement(SLT / "postgres18", "version 18", "select where current_setting('server_version_num')::int >= 180000"),
    Requirement(SLT / "vectors", "pgvector 0.8", "select from pg_available_extensions where name = 'vector' and default_version ^@ '0.8.'"),
    Requirement(SLT / "replication/slots.slt", "wal_level = logical", "select where current_setting('wal_level') = 'logical'"),
    Requirement(
        SLT / "transactions/two_phase.slt", "prepared transactions", "select where current_setting('max_prepared_transactions') <> '0'"
    ),
]


@dataclass
class Counts:
    """Numbers of records."""

    checked: int = 0
    differing: int = 0
    known_differences: int = 0
    marked: int = 0
    in_marked_files: int = 0
    lacking: Counter[str] = field(default_factory=Counter)


def locale_clause(path: Path) -> str:
    """PostgreSQL ignores the statement by which a file sets the locale, so the database is created with it."""
    found = re.search(r"SET orrery.database_locale TO '(.*?)(-x-icu)?'", path.read_text())
    locale, is_icu = found.groups() if found else ("C", None)
    return f"locale 'C' locale_provider icu icu_locale '{locale}'" if is_icu else f"locale '{locale}'"


@contextmanager
def fresh_database(control: Connection, path: Path) -> Iterator[str]:
    name = f"slt_{os.getpid()}"
    control.run(f"create database {name} template template0 encoding 'UTF8' {locale_clause(path)}")
    try:
        yield name
    finally:
        control.run(f"drop database {name} with (force)")


def drop_new_roles(control: Connection, path: Path, before: set[str | None]) -> None:
    """Roles outlive a database. Only those that the file names are dropped, since others may use the server too."""
    words = set(re.findall(r'"[^"\n]+"', path.read_text()) + re.findall(r"\w+", path.read_text().lower()))
    for role in (roles(control) - before) & words:
        control.run(f"drop role {role}")


def roles(control: Connection) -> set[str | None]:
    return {name for (name,) in control.run("select quote_ident(rolname) from pg_roles").rows}


def differences(control: Connection, address: Address, path: Path, checked: list[Record]) -> dict[Record, Outcome]:
    found = {}
    with ExitStack() as stack:
        stack.callback(drop_new_roles, control, path, roles(control))
        database = stack.enter_context(fresh_database(control, path))
        # COPY reads and writes here as the server's user.
        temp = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        temp.chmod(0o777)
        for table in path.parent.glob("*.csv"):
            Path(shutil.copy(table, temp)).chmod(0o644)
        connections: dict[str, Connection] = {}
        for record in checked:
            if record.connection not in connections:
                connections[record.connection] = stack.enter_context(closing(Connection(address, database)))
            outcome = record.run(connections[record.connection], temp)
            if not record.accepts(outcome):
                found[record] = outcome
    return found


def select_records(path: Path, lacking: list[Requirement], counts: Counts) -> list[Record]:
    """Returns the records to check, and counts every other one by its reason."""
    text = path.read_text()
    try:
        parsed = list(records(text))
    except ValueError as error:
        raise SystemExit(f"{path}: {error}") from error
    if re.match(r"#.*Orrery only", text):
        print(f"{path}: skipped {len(parsed)} records, Orrery only")
        counts.in_marked_files += len(parsed)
        return []
    selected = [record for record in parsed if "postgresql" in record.engines]
    if not selected:
        raise SystemExit(f"{path} has no record for PostgreSQL, and its first line does not say 'Orrery only'")
    counts.marked += len(parsed) - len(selected)
    for requirement in lacking:
        if path.resolve().is_relative_to(requirement.path):
            print(f"{path}: skipped {len(selected)} records, the server lacks {requirement.name}")
            counts.lacking[requirement.name] += len(selected)
            return []
    counts.checked += len(selected)
    counts.known_differences += sum(is_known_difference(first, second) for first, second in pairwise(parsed))
    return selected


def is_known_difference(first: Record, second: Record) -> bool:
    return first.sql == second.sql and first.engines.isdisjoint(second.engines)


def report(path: Path, found: dict[Record, Outcome]) -> None:
    for record, outcome in found.items():
        print(f"{path}:{record.number}\n  expected: {' | '.join(record.lines)}\n  server:   {' | '.join(record.rendered(outcome))}")
        if isinstance(outcome, ServerError):
            print(f"  {outcome}")


def rewrite(path: Path, found: dict[Record, Outcome]) -> None:
    lines = path.read_text().split("\n")
    # Going backwards keeps the line numbers of the remaining records valid.
    for record, outcome in reversed(found.items()):
        start = record.number - 1
        lines[start : start + len(record.lines)] = record.rendered(outcome, with_position="errors" in path.parts)
    path.write_text("\n".join(lines))


def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_server_arguments(parser)
    parser.add_argument("--database", default="postgres", help="the database from which the others are created")
    parser.add_argument("--write", action="store_true", help="replace expected results by the server's")
    parser.add_argument("--strict", action="store_true", help="fail if the server lacks what some files need, such as pgvector")
    parser.add_argument("files", nargs="*", type=Path)
    args = parser.parse_args()
    files = args.files or sorted(Path(os.path.relpath(SLT)).rglob("*.slt"))
    counts = Counts()
    with postgres_for(args) as address, closing(Connection(address, args.database)) as control:
        lacking = [requirement for requirement in REQUIREMENTS if not control.run(requirement.query).rows]
        for path in files:
            selected = select_records(path, lacking, counts)
            if counts.lacking and args.strict:
                raise SystemExit(f"the server lacks {', '.join(counts.lacking)}, which {path} needs")
            if selected and (found := differences(control, address, path, selected)):
                counts.differing += len(found)
                (rewrite if args.write else report)(path, found)

    skipped = [f"{counts.in_marked_files} in files for Orrery only", f"{counts.marked} marked one by one"]
    skipped += [f"{count} for lack of {name}" for name, count in counts.lacking.items()]
    print(f"skipped records: {', '.join(skipped)}")
    verb = "rewritten" if args.write else "differ"
    print(f"{len(files)} files, {counts.checked} records checked ({counts.known_differences} known differences), {counts.differing} {verb}")
    floor = 1 if args.files else CHECKED_COUNT_MIN - counts.lacking.total()
    if counts.checked < floor:
        raise SystemExit(f"too few records were checked: the minimum is {floor}")
    return counts.differing > 0 and not args.write


if __name__ == "__main__":
    sys.exit(main())
