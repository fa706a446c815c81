"""The two ways to PostgreSQL's protocol: the socket of a file's owner, and a server in a child process."""

import contextlib
import os
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import threading
from pathlib import Path
from typing import Any
from urllib.parse import quote

import orrerydb

if sys.platform == "win32":
    raise orrerydb.NotSupportedError("Orrery does not serve PostgreSQL's protocol on Windows")

# A socket's address holds 103 bytes on macOS. Drivers take commas in a host for a list, and some stumble over other signs.
PLAIN_FOLDER = re.compile(r"[\w./-]{1,88}", re.ASCII)
OWNER_CHECK_SECONDS = 0.25
STOP_SECONDS = 0.5
CHILD = "import sys, orrerydb.__main__ as command; sys.exit(command.main_until_input_ends())"


class FileListener:
    """Keeps a file open until `resources` are closed, and knows where its owner listens."""

    def __init__(self, path: str | os.PathLike[str], options: dict[str, Any], resources: contextlib.ExitStack) -> None:
        if options.get("read_only"):
            raise orrerydb.NotSupportedError("a file cannot be served read-only: connect as a role that may only read")
        self.connection = orrerydb.connect(path, autocommit=True, **options)
        resources.callback(self.connection.close)
        folder, self.password = self.connection._postgres_address()
        self.host = os.fspath(folder)
        if not PLAIN_FOLDER.fullmatch(self.host):
            self.host = os.path.join(_short_folder(resources), "socket")
            os.symlink(folder, self.host)

    def ensure_owner(self) -> None:
        """Takes the file over if its owner has gone, which PostgreSQL's drivers cannot do."""
        _, self.password = self.connection._postgres_address()

    @property
    def url(self) -> str:
        password = f":{self.password}" if self.password else ""
        return f"postgresql://orrery{password}@/orrery?host={self.host}&port=5432"


def serve_file(path: str | os.PathLike[str], options: dict[str, Any], resources: contextlib.ExitStack) -> str:
    listener = FileListener(path, options, resources)
    closed = threading.Event()

    def keep_owned() -> None:
        while not closed.wait(OWNER_CHECK_SECONDS):
            # Clients fail meanwhile, and the next round tries again.
            with contextlib.suppress(orrerydb.Error):
                listener.ensure_owner()

    keeper = threading.Thread(target=keep_owned, name="orrery-keeper", daemon=True)
    keeper.start()
    resources.callback(keeper.join)
    resources.callback(closed.set)
    return listener.url


def serve_directory(data: str | None, port: int, options: dict[str, Any], resources: contextlib.ExitStack) -> str:
    home = Path(_short_folder(resources))
    if data is None:
        data = _folder(None, resources)
        options = {"durability": "none", **options}
    arguments = ["serve", "--data", os.path.abspath(data), "--socket", str(home), "--listen", f"127.0.0.1:{port}"]
    arguments += [f"--option={name}={value}" for name, value in options.items()]
    # The child must find this very module, and Ctrl-C in a notebook is not meant for it.
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(map(os.path.abspath, sys.path))}
    with open(home / "log", "wb") as log:
        child = subprocess.Popen(
            [sys.executable, "-c", CHILD, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=log,
            env=environment,
            start_new_session=True,
            text=True,
        )
    resources.callback(_stop, child)
    assert child.stdout is not None
    if not any(line.startswith("Ready.") for line in child.stdout):
        raise orrerydb.OperationalError(f"the server did not start: {(home / 'log').read_text(errors='replace')[-2000:].strip()}")
    (socket,) = home.glob(".s.PGSQL.*[0-9]")
    port = int(socket.suffix[1:])
    # Any user of the machine can reach the port. The role is this function's own, so no other password is replaced.
    password = secrets.token_hex(16)
    admin_url = f"postgresql://orrery@{quote(str(home), safe='')}:{port}/postgres"
    with contextlib.closing(orrerydb.connect(admin_url, autocommit=True)) as admin:
        exists = admin.execute("SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = 'orrery_serve'").fetchone()
        admin.execute(f"{'ALTER' if exists else 'CREATE'} ROLE orrery_serve SUPERUSER LOGIN PASSWORD '{password}'")
    return f"postgresql://orrery_serve:{password}@127.0.0.1:{port}/postgres"


def _stop(child: "subprocess.Popen[str]") -> None:
    with child:
        child.terminate()
        try:
            child.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            # The second signal ends the wait for open transactions.
            child.terminate()


def _short_folder(resources: contextlib.ExitStack) -> str:
    is_short = PLAIN_FOLDER.fullmatch(os.path.join(tempfile.gettempdir(), "orrery-12345678", "socket"))
    return _folder(None if is_short else "/tmp", resources)


def _folder(parent: str | None, resources: contextlib.ExitStack) -> str:
    # A TemporaryDirectory would also be removed when a forked child exits.
    folder = tempfile.mkdtemp(prefix="orrery-", dir=parent)
    resources.callback(shutil.rmtree, folder, ignore_errors=True)
    return folder
