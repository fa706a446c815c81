#!/usr/bin/env python3
"""Confirms both versions of each package on a scratch PostgreSQL. It needs psycopg 3 and pip.

    python py/tests/races/packages/on_postgres.py FOLDER [NAME...]

The versions are installed into FOLDER/NAME-racy and FOLDER/NAME-fixed, unless they are there already, and each runs in a process of its
own. Both must pass when their clients run one after another. With the clients on threads, behind a proxy that adds seeded pauses,
the racy version must fail at least once and the fixed one never.
"""

import argparse
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from types import ModuleType

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
from races.packages import PACKAGES
from races.proxy import proxy_to
from races.runs import ATTEMPTS, confirm, database_url, find_failure, run_clients, scratch_postgres, serial_orders

VERSIONS = ("racy", "fixed")


def install(requirements: list[str], target: Path) -> None:
    # The record is written last, so an interrupted installation is repeated.
    record = target / "installed.txt"
    if record.exists():
        if record.read_text().splitlines() == requirements:
            return
        shutil.rmtree(target)
    options = ["--quiet", "--disable-pip-version-check", "--no-compile", "--upgrade", f"--target={target}"]
    subprocess.run([sys.executable, "-m", "pip", "install", *options, *requirements], check=True)
    record.write_text("\n".join(requirements))


def confirm_version(name: str, package: ModuleType, version: str, port: int) -> bool:
    """Runs the version of the package that is on sys.path, in a new database."""
    database = f"{name}_{version}"
    with psycopg.connect(database_url(port), autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {database}")
    with proxy_to(port) as proxy:

        def run(clients: Sequence, seed: int | None = None) -> str | None:
            package.setup()
            with nullcontext() if seed is None else proxy.disturb(seed):
                results = run_clients(clients, concurrently=seed is not None)
            return find_failure(results, package.invariant)

        package.configure(database_url(proxy.port, database))
        package.migrate()
        serial = [run(order) for order in serial_orders(package.CLIENTS)]
        concurrent = [run(package.CLIENTS, seed) for seed in range(ATTEMPTS)]
    return confirm(name, version == "fixed", serial, concurrent)


def main() -> int:
    packages = {package.__name__.rpartition(".")[2]: package for package in PACKAGES}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path, metavar="FOLDER", help="where the versions are installed")
    parser.add_argument("names", nargs="*", metavar="NAME", help="the packages to confirm; all by default")
    # The script passes these two to the process that it starts for one version.
    parser.add_argument("--version", choices=VERSIONS, help=argparse.SUPPRESS)
    parser.add_argument("--port", type=int, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    names = arguments.names or list(packages)
    if unknown := set(names) - set(packages):
        parser.error(f"no package is named {', '.join(sorted(unknown))}; the packages are {', '.join(packages)}")
    if arguments.version:
        (name,) = names
        return 0 if confirm_version(name, packages[name], arguments.version, arguments.port) else 1

    statuses = []
    with scratch_postgres() as port:
        for name in names:
            for version in VERSIONS:
                target = arguments.folder.resolve() / f"{name}-{version}"
                install(packages[name].FIXED if version == "fixed" else packages[name].RACY, target)
                command = [sys.executable, __file__, str(arguments.folder), name, f"--version={version}", f"--port={port}"]
                statuses.append(subprocess.run(command, env={**os.environ, "PYTHONPATH": str(target)}, check=False).returncode)
    return 1 if any(statuses) else 0


if __name__ == "__main__":
    sys.exit(main())
