#!/usr/bin/env python3
"""Runs both versions of each package under the simulation. It needs orrerydb, time-machine, psycopg 3 and pip.

    python py/tests/races/packages/under_simulation.py FOLDER

The versions are installed as `on_postgres.py` installs them. The racy one must fail within 200 seeds, and the fixed one pass 1,000.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from types import ModuleType

from orrerydb.testing import SimulationFailure, simulate, url

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
from races.packages import PACKAGES
from races.packages.on_postgres import VERSIONS, install

SEED_COUNTS = {"racy": 200, "fixed": 1000}


def is_as_expected(name: str, package: ModuleType, version: str) -> bool:
    """Runs the version of the package that is on sys.path."""
    package.configure(url())
    try:
        summary = simulate(
            package.setup,
            package.CLIENTS,
            lambda _, results: package.invariant(results),
            migrate=package.migrate,
            seeds=SEED_COUNTS[version],
        )
    except SimulationFailure as failure:
        print(f"{name}, {version}: {failure}\n")
        # Without a name, it would also fail when the clients run one after another.
        return version == "racy" and failure.anomaly is not None and failure.clients > 1
    print(f"{name}, {version}: {summary}\n")
    return version == "fixed" and not summary.warnings


def main() -> int:
    packages = {package.__name__.rpartition(".")[2]: package for package in PACKAGES}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path, metavar="FOLDER", help="where the versions are installed")
    # The script passes this to the process that it starts for one version.
    parser.add_argument("--only", nargs=2, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.only:
        name, version = arguments.only
        return 0 if is_as_expected(name, packages[name], version) else 1

    statuses = []
    with tempfile.TemporaryDirectory() as failures:
        for name, package in packages.items():
            for version in VERSIONS:
                target = arguments.folder.resolve() / f"{name}-{version}"
                install(package.FIXED if version == "fixed" else package.RACY, target)
                command = [sys.executable, "-B", __file__, str(arguments.folder), "--only", name, version]
                environment = {**os.environ, "PYTHONPATH": str(target), "ORRERY_FAILURES": failures}
                statuses.append(subprocess.run(command, env=environment, check=False).returncode)
    return 1 if any(statuses) else 0


if __name__ == "__main__":
    sys.exit(main())
