#!/usr/bin/env python3
"""Runs each .slt file on Orrery, and restores what `pg_dump --schema-only` writes of it into PostgreSQL 15.

    python3 tests/dumps_on_postgres.py --orrery target/release/orrery [FILE.slt ...]

Records and files that are marked as Orrery's own are left out. So is an error that PostgreSQL's own dump of the file has too.
"""

import argparse
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from postgres_oracle.connection import Address, Connection
from postgres_oracle.records import Record, records
from postgres_oracle.scratch import add_server_arguments, postgres_for
from verify_on_postgres import REQUIREMENTS, SLT, drop_new_roles, fresh_database, roles

sys.path.append(str(SLT.parents[1] / "bench"))
from server import PROGRAMS, Server  # noqa: E402

# Faults of Orrery. The test fails when one of them is gone, so that its entry goes too.
KNOWN = {SLT / "types/vectors.slt": "a view does not depend on an index that it names in a regclass constant"}


@contextmanager
def orrery_server(program: Path) -> Iterator[Address]:
    with tempfile.TemporaryDirectory() as folder:
        server = Server(Path(folder, "orrery"), program)
        try:
            yield Address("127.0.0.1", server.port, "orrery")
        finally:
            server.stop()


def client(program: str, address: Address, database: str, *arguments: str, script: str = "") -> subprocess.CompletedProcess[str]:
    command = [str(PROGRAMS / program), "-h", address.host, "-p", str(address.port), "-U", address.user, *arguments, database]
    return subprocess.run(command, input=script, capture_output=True, text=True, check=False)


def dump_after(address: Address, path: Path, selected: list[Record]) -> str:
    """The script that makes the roles and the schema which the records leave."""
    with ExitStack() as stack:
        control = stack.enter_context(closing(Connection(address, "postgres")))
        before = roles(control)
        stack.callback(drop_new_roles, control, path, before)
        database = stack.enter_context(fresh_database(control, path))
        temp = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        temp.chmod(0o777)
        for table in path.parent.glob("*.csv"):
            Path(shutil.copy(table, temp)).chmod(0o644)
        connections = {name: Connection(address, database) for name in {record.connection for record in selected}}
        for record in selected:
            record.run(connections[record.connection], temp)
        for connection in connections.values():
            connection.close()
        dump = client("pg_dump", address, database, "--schema-only")
        if dump.returncode:
            raise SystemExit(f"{path}: {dump.stderr}")
        return "".join(f"create role {role};\n" for role in roles(control) - before) + dump.stdout


def errors_of_restore(postgres: Address, path: Path, script: str) -> list[str]:
    with closing(Connection(postgres, "postgres")) as control:
        before = roles(control)
        with fresh_database(control, path) as database:
            said = client("psql", postgres, database, "-Xq", script=script).stderr
        drop_new_roles(control, path, before)
    return re.findall(r"(?:ERROR|FATAL|error): +(.*)", said)


def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_server_arguments(parser)
    parser.add_argument("--orrery", type=Path, default=Path("target/release/orrery"))
    parser.add_argument("files", nargs="*", type=Path)
    args = parser.parse_args()
    restored_count = finding_count = 0
    with postgres_for(args) as postgres, orrery_server(args.orrery.resolve()) as orrery:
        with closing(Connection(postgres, "postgres")) as control:
            lacking = [requirement.path for requirement in REQUIREMENTS if not control.run(requirement.query).rows]
        for path in args.files or sorted(SLT.rglob("*.slt")):
            text = path.read_text()
            if re.match(r"#.*Orrery only", text) or "create " not in text.lower() or any(map(path.resolve().is_relative_to, lacking)):
                continue
            selected = [record for record in records(text) if record.engines == {"orrery", "postgresql"}]
            errors = errors_of_restore(postgres, path, dump_after(orrery, path, selected))
            excused = errors and errors_of_restore(postgres, path, dump_after(postgres, path, selected))
            findings = [error for error in errors if error not in excused]
            if fault := KNOWN.get(path.resolve()):
                print(f"{path}: known: {fault}")
                findings = [] if findings else ["that fault is gone"]
            for error in findings:
                print(f"{path}: {error}", flush=True)
                finding_count += 1
            restored_count += 1
    print(f"{restored_count} schemas restored, {finding_count} findings")
    return finding_count > 0 or restored_count == 0


if __name__ == "__main__":
    sys.exit(main())
