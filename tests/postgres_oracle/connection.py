"""A client of the simple query protocol, for servers with `trust`. It needs no package, and gives values as the server's texts."""

import socket
import struct
from typing import NamedTuple

Row = list[str | None]


class Address(NamedTuple):
    host: str
    port: int
    user: str


class Result(NamedTuple):
    """`oids` has the types of the columns, and is None for a statement that returns no rows."""

    oids: list[int] | None
    rows: list[Row]
    tag: str


class ServerError(Exception):
    """An error of a statement: `state`, `position` (None or 1-based), `message`."""

    def __init__(self, fields: dict[str, str]) -> None:
        self.state = fields.get("C", "")
        self.position = int(fields["P"]) if "P" in fields else None
        self.message = fields.get("M", "")
        place = f" at {self.position}" if self.position else ""
        super().__init__(f"{self.message}{place} (SQLSTATE {self.state})")


class Connection:
    """A session over the simple query protocol."""

    def __init__(self, address: Address, database: str) -> None:
        self.socket = socket.create_connection((address.host, address.port), timeout=60)
        self.file = self.socket.makefile("rb")
        startup = b"".join(word.encode() + b"\0" for word in ("user", address.user, "database", database)) + b"\0"
        self.socket.sendall(struct.pack("!ii", len(startup) + 8, 196608) + startup)
        self.until_ready()
        for setting in ("client_min_messages = error", "timezone = 'UTC'"):
            self.run("set " + setting)

    def message(self) -> tuple[bytes, bytes]:
        head = self.file.read(5)
        if len(head) < 5:
            raise EOFError("the server closed the connection")
        length = struct.unpack("!i", head[1:])[0] - 4
        return head[:1], self.file.read(length)

    def until_ready(self) -> Result:
        oids: list[int] | None = None
        rows: list[Row] = []
        tag = ""
        error = None
        while True:
            kind, body = self.message()
            if kind == b"T":
                oids = []
                offset = 2
                for _ in range(struct.unpack("!h", body[:2])[0]):
                    end = body.index(b"\0", offset)
                    oids.append(struct.unpack_from("!i", body, end + 7)[0])
                    offset = end + 19
            elif kind == b"D":
                row: Row = []
                offset = 2
                for _ in range(struct.unpack("!h", body[:2])[0]):
                    length = struct.unpack_from("!i", body, offset)[0]
                    offset += 4
                    row.append(None if length < 0 else body[offset:offset + length].decode())
                    offset += max(length, 0)
                rows.append(row)
            elif kind == b"C":
                tag = body[:-1].decode()
            elif kind == b"E":
                error = ServerError({field[:1].decode(): field[1:].decode() for field in body.split(b"\0") if field})
            elif kind == b"Z":
                self.is_in_block = body != b"I"
                if error:
                    raise error
                return Result(oids, rows, tag)

    def run(self, sql: str) -> Result:
        """Raises ServerError."""
        body = sql.encode() + b"\0"
        self.socket.sendall(b"Q" + struct.pack("!i", len(body) + 4) + body)
        return self.until_ready()

    def close(self) -> None:
        self.file.close()
        self.socket.close()
