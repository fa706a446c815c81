"""`serve`: a URL for PostgreSQL's drivers."""

import atexit
import contextlib
import os
from typing import Any


class Server(str):
    """A `postgresql://` URL. It works until `close`, the end of a `with` block, or the end of the program."""

    _resources: contextlib.ExitStack
    _process_id: int

    def close(self) -> None:
        atexit.unregister(self.close)
        # A forked child leaves the server to its parent.
        if os.getpid() == self._process_id:
            self._resources.close()

    def __enter__(self) -> "Server":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        # Settings are copied and pickled, and a copy owns nothing.
        return str, (str(self),)


def serve(database: str | os.PathLike[str] | None = None, *, port: int = 0, **options: Any) -> Server:
    """Serves a database to psycopg, asyncpg, Django or psql, and returns its URL.

    A file is served by the process that owns it, on a Unix socket, with the options of `connect`. A directory that exists is the
    data directory of a server in a child process, which listens on `port` of 127.0.0.1, or any free one. Without an argument, the
    directory is a temporary one.
    """
    # Most programs never serve, and importing this takes as long as the rest of the module.
    from . import _listeners

    with contextlib.ExitStack() as resources:
        if database is None or database == ":memory:":
            url = _listeners.serve_directory(None, port, options, resources)
        elif os.path.isdir(database):
            url = _listeners.serve_directory(os.fspath(database), port, options, resources)
        elif port:
            raise ValueError("a file is served on a Unix socket: only a directory has a port")
        else:
            url = _listeners.serve_file(database, options, resources)
        server = Server(url)
        server._resources = resources.pop_all()
    server._process_id = os.getpid()
    atexit.register(server.close)
    return server
