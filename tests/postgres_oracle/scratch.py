"""Gives a comparison its PostgreSQL: the server that `--port` names, or a scratch one that is removed afterwards."""

import argparse
import os
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from .connection import Address

MAJOR_VERSION = 15
SETTINGS = ["fsync=off", "autovacuum=off", "shared_buffers=64MB", "max_connections=50", "timezone=UTC"]
# The .slt files of two-phase commit and of replication slots need these.
SETTINGS += ["max_prepared_transactions=10", "wal_level=logical"]
# pgcrypto has the ciphers bf, cast5 and des only with OpenSSL's legacy provider.
OPENSSL_CONFIGURATION = """\
openssl_conf = init
[init]
providers = providers
[providers]
default = active
legacy = active
[active]
activate = 1
"""


def add_server_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--port", type=int, help="of a running PostgreSQL with `trust`; without it a scratch server is started")
    parser.add_argument("--host", default="127.0.0.1", help="of the server that --port names")
    parser.add_argument("--user", default="postgres", help="a superuser of the server that --port names")


@contextmanager
def postgres_for(args: argparse.Namespace) -> Iterator[Address]:
    """A scratch server runs the programs in the folder POSTGRES_BIN, of any version, or else those of `pg_config --bindir`."""
    if args.port is not None:
        yield Address(args.host, args.port, args.user)
        return
    if programs := os.environ.get("POSTGRES_BIN"):
        if not Path(programs, "pg_config").exists():
            raise SystemExit(f"POSTGRES_BIN must be the folder of PostgreSQL's programs, but {programs} has no pg_config")
        os.environ["PATH"] = f"{Path(programs).resolve()}{os.pathsep}{os.environ['PATH']}"

    # The module runs the pg_config on PATH when it is imported, and a run with --port needs none.
    sys.path.append(str(Path(__file__).resolve().parents[2] / "bench"))
    from server import Server

    with tempfile.TemporaryDirectory() as folder:
        # Under root the server runs as the user `postgres`, which must reach its data.
        Path(folder).chmod(0o755)
        server = Server(Path(folder, "postgres"), None)
        try:
            version = int(server.sql("show server_version_num")) // 10000
            if version != MAJOR_VERSION and not programs:
                raise SystemExit(f"this is PostgreSQL {version}: set POSTGRES_BIN to the programs of PostgreSQL {MAJOR_VERSION}")
            # It has started with the settings of a benchmark, some of which only a restart changes.
            server.stop()
            openssl = Path(folder, "openssl.cnf")
            openssl.write_text(OPENSSL_CONFIGURATION)
            openssl.chmod(0o644)
            server.command = ["env", f"OPENSSL_CONF={openssl}", *server.command, *(f"--{setting}" for setting in SETTINGS)]
            server.start()
            yield Address("127.0.0.1", server.port, "orrery")
        finally:
            server.stop()
