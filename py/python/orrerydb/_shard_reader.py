"""Reads a query over Arrow Flight SQL in one part for each shard. `orrerydb.spark` hands the parts to Spark's tasks."""

import base64
import datetime
import decimal
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import pyarrow as pa
from pyarrow import flight

QUERY_TYPE = b"type.googleapis.com/arrow.flight.protocol.sql.CommandStatementQuery"
OPTIONS = {"url", "database", "user", "password", "token", "tls_root_certs", "schema", "table", "query"}


@dataclass(frozen=True)
class Part:
    """The rows of one shard. Without a ticket, all rows of the query."""

    query: str
    ticket: bytes | None = None
    # The node that leads the shard.
    url: str | None = None


@dataclass(frozen=True)
class Server:
    """How to reach a cluster. It holds no connection, so it can be sent to other processes."""

    url: str
    database: str
    authorization: str = field(repr=False)
    tls_root_certs: bytes | None = field(repr=False)

    @classmethod
    def from_options(cls, options: Mapping[str, str]) -> "Server":
        if unknown := sorted({name.lower() for name in options} - OPTIONS):
            raise ValueError(f"unknown option {unknown[0]!r}: the options are {', '.join(sorted(OPTIONS))}")
        if "url" not in options:
            raise ValueError('the option "url" must name the Flight port of a node, as in grpc://HOST:32010')
        if "token" in options:
            authorization = f"Bearer {options['token']}"
        elif "user" in options:
            authorization = "Basic " + base64.b64encode(f"{options['user']}:{options.get('password', '')}".encode()).decode()
        else:
            raise ValueError('give the options "user" and "password", or "token"')
        certificates = Path(options["tls_root_certs"]).read_bytes() if "tls_root_certs" in options else None
        return cls(options["url"], options.get("database", "postgres"), authorization, certificates)

    def schema_of(self, query: str) -> pa.Schema:
        with self._connect(self.url) as client:
            return client.get_schema(_descriptor(query), self._call()).schema

    def divide(self, query: str) -> list[Part]:
        """All parts are of one snapshot."""
        with self._connect(self.url) as client:
            endpoints = client.get_flight_info(_descriptor(query), self._call(endpoints="shards-only")).endpoints
        return [Part(query, endpoint.ticket.ticket, self._location_of(endpoint)) for endpoint in endpoints] or [Part(query)]

    def read(self, part: Part) -> Iterator[pa.RecordBatch]:
        client = self._connect(part.url or self.url)
        try:
            try:
                stream = self._open(client, part)
            except flight.FlightUnavailableError:
                if part.url in (None, self.url):
                    raise
                # Any node can read the part, only with one more hop.
                client.close()
                client = self._connect(self.url)
                stream = self._open(client, part)
            for chunk in stream:
                yield chunk.data
        finally:
            client.close()

    def _open(self, client: flight.FlightClient, part: Part) -> flight.FlightStreamReader:
        if part.ticket is not None:
            return client.do_get(flight.Ticket(part.ticket), self._call())
        (endpoint,) = client.get_flight_info(_descriptor(part.query), self._call()).endpoints
        return client.do_get(endpoint.ticket, self._call())

    def _location_of(self, endpoint: flight.FlightEndpoint) -> str | None:
        """Credentials that came over TLS never go to a port without it."""
        schemes = ("grpc+tls://",) if self.url.startswith("grpc+tls://") else ("grpc+tls://", "grpc+tcp://")
        urls = (location.uri.decode() for location in endpoint.locations)
        return next((url for url in urls if url.startswith(schemes)), None)

    def _connect(self, url: str) -> flight.FlightClient:
        return flight.connect(url, tls_root_certs=self.tls_root_certs)

    def _call(self, endpoints: str = "one") -> flight.FlightCallOptions:
        # A type that depends on the values could differ from part to part.
        headers = {"authorization": self.authorization, "database": self.database, "result-types": "text", "endpoints": endpoints}
        return flight.FlightCallOptions(headers=[(name.encode(), value.encode()) for name, value in headers.items()])


def relation_of(options: Mapping[str, str]) -> str:
    """What follows FROM."""
    if ("table" in options) == ("query" in options):
        raise ValueError('give one of the options "table" and "query"')
    if "query" in options:
        # The line break ends a comment at the query's end.
        return f"({options['query'].rstrip().rstrip(';')}\n) AS source"
    return ".".join(quoted(options[name]) for name in ("schema", "table") if name in options)


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def is_plain_text(column: pa.Field) -> bool:
    """Other types are sent as text too, but compare in their own way."""
    return bool(pa.types.is_string(column.type)) and not column.metadata


def comparison(column: pa.Field, operator: str, values: Sequence[object]) -> str | None:
    """SQL that compares a column with constants as Arrow's types would, or None if there is none.

    Texts are only compared for equality, and the SQL may keep more rows than that.
    """
    subject = quoted(column.name)
    if is_plain_text(column):
        if operator not in ("=", "IN"):
            return None
        # The column may be an enum, which refuses other texts. The cast takes the padding off a `char(n)`.
        subject, operator = f"{subject}::text", "IN"
        values = [*values, *(value.rstrip(" ") for value in values if isinstance(value, str) and value.endswith(" "))]
    literals = [_literal(column, value) for value in values]
    constants = [literal for literal in literals if literal is not None]
    if not constants or len(constants) < len(literals):
        return None
    return f"{subject} {operator} ({', '.join(constants)})"


def _literal(column: pa.Field, value: object) -> str | None:
    types, kind = pa.types, column.type
    if isinstance(value, bool):
        return str(value) if types.is_boolean(kind) else None
    if isinstance(value, int):
        return str(value) if types.is_integer(kind) or types.is_decimal(kind) else None
    if isinstance(value, decimal.Decimal):
        return f"{value:f}" if types.is_decimal(kind) and value.is_finite() else None
    if isinstance(value, float):
        return f"'{value!r}'::float8" if types.is_floating(kind) and math.isfinite(value) else None
    if isinstance(value, datetime.datetime):
        if not types.is_timestamp(kind) or (kind.tz is None) != (value.tzinfo is None):
            return None
        return f"'{value.isoformat()}'::{'timestamp' if kind.tz is None else 'timestamptz'}"
    if isinstance(value, datetime.date):
        return f"'{value.isoformat()}'::date" if types.is_date32(kind) else None
    if isinstance(value, str) and is_plain_text(column) and "\0" not in value:
        return "E'" + value.replace("\\", "\\\\").replace("'", "''") + "'"
    return None


def _descriptor(query: str) -> flight.FlightDescriptor:
    """Flight SQL's `CommandStatementQuery`, packed in an `Any` of Protocol Buffers."""
    return flight.FlightDescriptor.for_command(_field(1, QUERY_TYPE) + _field(2, _field(1, query.encode())))


def _field(number: int, value: bytes) -> bytes:
    head, length = bytearray([number << 3 | 2]), len(value)
    while length >= 0x80:
        head.append(length & 0x7F | 0x80)
        length >>= 7
    return bytes(head) + bytes([length]) + value
