"""psycopg 3, and libpq under it."""

from concurrent.futures import ThreadPoolExecutor, wait
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from ipaddress import ip_interface, ip_network
from uuid import UUID

import psycopg
import pytest
from harness import HERE, Connection
from psycopg import errors
from psycopg.types.composite import CompositeInfo, register_composite
from psycopg.types.enum import EnumInfo, register_enum
from psycopg.types.json import Json, Jsonb
from psycopg.types.multirange import Multirange
from psycopg.types.range import Range

MOMENT = datetime(2024, 2, 29, 1, 2, 3, 456000)
# A type, a value as SQL writes it, and as Python has it.
VALUES: list[tuple[str, str, object]] = [
    ("bool", "t", True),
    ("int2", "-2", -2),
    ("int4", "70000", 70000),
    ("int8", "-5000000000", -5_000_000_000),
    ("oid", "4000000000", 4_000_000_000),
    ("float4", "1.5", 1.5),
    ("float8", "-2.5e-300", -2.5e-300),
    ("numeric", "-12345.678900", Decimal("-12345.678900")),
    ("numeric(6,2)", "0.05", Decimal("0.05")),
    ("text", 'é "x", \\', 'é "x", \\'),
    ("varchar(3)", "", ""),
    ("char(3)", "a", "a  "),
    ("name", "n", "n"),
    ('"char"', "r", "r"),
    ("bytea", "\\x00ff", b"\0\xff"),
    ("date", "1999-12-31", date(1999, 12, 31)),
    ("time", "01:02:03.456", MOMENT.time()),
    ("timetz", "10:11-03:30", time(10, 11, tzinfo=timezone(-timedelta(hours=3.5)))),
    ("timestamp", "2024-02-29 01:02:03.456", MOMENT),
    ("timestamptz", "2024-02-29 02:02:03.456+01", MOMENT.replace(tzinfo=timezone.utc)),
    ("interval", "-2 days 3.5 seconds", timedelta(days=-2, seconds=3.5)),
    ("uuid", "00000000-0000-0000-0000-000000000107", UUID(int=263)),
    ("json", '{"a": [1, null]}', Json({"a": [1, None]})),
    ("jsonb", '{"a":"é"}', Jsonb({"a": "é"})),
    ("inet", "2001:db8::1/64", ip_interface("2001:db8::1/64")),
    ("cidr", "10.0.0.0/8", ip_network("10.0.0.0/8")),
    ("numrange", "(1.5,)", Range(Decimal("1.5"), None, "()")),
    ("tsrange", "[2024-02-29 01:02:03.456,)", Range(MOMENT, None)),
    ("datemultirange", "{[2024-02-29,)}", Multirange([Range(MOMENT.date(), None)])),
    ("int4[]", "{{1,NULL},{3,4}}", [[1, None], [3, 4]]),
]
both_formats = pytest.mark.parametrize("binary", [False, True], ids=["text", "binary"])


@both_formats
def test_values_come_and_go(connection: Connection, binary: bool) -> None:
    for name, literal, value in VALUES:
        given, written = f"%{'b' if binary else 't'}::{name}", f"'{literal}'::{name}"
        query = f"SELECT {written}, ARRAY[{written}], NULL::{name}, {given}::text = {written}::text"
        plain = value.obj if isinstance(value, Json | Jsonb) else value
        assert connection.execute(query, [value], binary=binary).fetchall() == [(plain, [plain], None, True)], name


def test_all_types_have_postgresqls_bytes(connection: Connection) -> None:
    for line in (HERE / "../../core/sql/src/binary/golden.tsv").read_text(encoding="utf-8").splitlines():
        oid, text, digits = line.split("\t")
        forms = [text.encode(), bytes.fromhex(digits)]
        for given, wanted in [(0, 1), (1, 0)]:
            result = connection.pgconn.exec_params(b"SELECT $1", [forms[given]], [int(oid)], [given], wanted)
            assert (result.error_message, result.ftype(0), result.get_value(0, 0)) == (b"", int(oid), forms[wanted]), line


@both_formats
def test_rows_of_tables_are_records(connection: Connection, binary: bool) -> None:
    connection.execute("CREATE DOMAIN amount AS int CHECK (VALUE > 0); CREATE TABLE item (n int, note varchar(9), size amount)")
    item = CompositeInfo.fetch(connection, "item")
    assert item
    register_composite(item, connection)
    assert item.python_type
    one = item.python_type(1, "a", None)
    connection.execute("INSERT INTO item SELECT (%t).*", [one])
    assert connection.execute("SELECT item, ARRAY[item] FROM item", binary=binary).fetchall() == [(one, [one])]


@both_formats
def test_types_of_users(connection: Connection, binary: bool) -> None:
    connection.execute("CREATE TYPE mood AS ENUM ('sad', 'fine'); CREATE TYPE entry AS (n int, note varchar(9), mood mood)")
    Mood = Enum("Mood", ["sad", "fine"])
    mood, entry = EnumInfo.fetch(connection, "mood"), CompositeInfo.fetch(connection, "entry")
    assert mood and entry
    register_enum(mood, connection, Mood)
    register_composite(entry, connection)
    assert entry.python_type
    one = entry.python_type(1, 'a "b"', Mood.fine)
    values = (Mood.sad, [Mood.fine, None], one, [one, one])
    marks = ", ".join(["%b" if binary else "%t"] * len(values))
    assert connection.execute(f"SELECT {marks}", values, binary=binary).fetchall() == [values]
    connection.execute("CREATE TABLE t (a mood, b mood[], c entry, d entry[])")
    connection.execute(f"INSERT INTO t VALUES ({marks})", values)
    assert connection.execute("TABLE t", binary=binary).fetchall() == [values]


def test_columns_say_where_they_come_from(connection: Connection) -> None:
    connection.execute("CREATE TABLE t (id int PRIMARY KEY, at time(3), price numeric(6,2))")
    [(table,)] = connection.execute("SELECT 't'::regclass::oid")
    items = "at, price, price * 1.5, id::varchar(4), 't'::regclass"
    expected = [(table, 2, 1083, 3), (table, 3, 1700, (6 << 16) + 6), (0, 0, 1700, -1), (0, 0, 1043, 8), (0, 0, 2205, -1)]
    for query in [f"SELECT {items} FROM t WHERE id = 1", f"SELECT {items} FROM t ORDER BY 1", f"DELETE FROM t RETURNING {items}"]:
        for prepare in [False, True]:
            result = connection.execute(query, prepare=prepare).pgresult
            assert result
            assert [(result.ftable(n), result.ftablecol(n), result.ftype(n), result.fmod(n)) for n in range(5)] == expected, query


def test_a_name_is_looked_up_at_each_run(connection: Connection) -> None:
    connection.pgconn.prepare(b"s", b"SELECT relname FROM pg_class WHERE oid = $1", [2205])
    connection.execute("CREATE TABLE later ()")
    [(oid,)] = connection.execute("SELECT 'later'::regclass::oid")
    assert connection.pgconn.exec_prepared(b"s", [b"public.later"]).get_value(0, 0) == b"later"
    assert connection.pgconn.exec_prepared(b"s", [oid.to_bytes(4, "big")], [1]).get_value(0, 0) == b"later"


def test_a_pipeline_skips_to_its_sync(connection: Connection) -> None:
    connection.execute("CREATE TABLE t (n int PRIMARY KEY)")
    with connection.pipeline() as pipeline:
        connection.cursor().executemany("INSERT INTO t VALUES (%s)", [[1], [2]])
        pipeline.sync()
    with pytest.raises(errors.UniqueViolation) as caught, connection.pipeline():
        connection.cursor().executemany("INSERT INTO t VALUES (%s)", [[3], [1], [4]])
    told = caught.value.diag
    assert (told.schema_name, told.table_name, told.constraint_name) == ("public", "t", "t_pkey")
    assert connection.execute("SELECT n FROM t ORDER BY n").fetchall() == [(1,), (2,)]


@pytest.mark.parametrize("form", ["text", "binary"])
def test_copy(connection: Connection, form: str) -> None:
    cursor = connection.execute("CREATE TABLE t (n int, s text, at timestamp)")
    rows, types = [(n, f"é\t{n}\n" if n % 7 else None, MOMENT) for n in range(5000)], ["int4", "text", "timestamp"]
    with cursor.copy(f"COPY t FROM STDIN (FORMAT {form})") as copy:
        copy.set_types(types)
        for row in rows:
            copy.write_row(row)
    with cursor.copy(f"COPY (TABLE t ORDER BY n) TO STDOUT (FORMAT {form})") as copy:
        copy.set_types(types)
        assert list(copy.rows()) == rows


def test_a_failed_copy_names_its_line(connection: Connection) -> None:
    cursor = connection.execute("CREATE TABLE t (n int)")
    with pytest.raises(errors.InvalidTextRepresentation) as caught, cursor.copy("COPY t FROM STDIN") as copy:
        copy.write("1\nx\n")
    assert (caught.value.diag.context, caught.value.diag.message_detail) == ('COPY t, line 2, column n: "x"', None)
    assert connection.execute("TABLE t").fetchall() == []


@both_formats
def test_server_cursors(connection: Connection, binary: bool) -> None:
    with connection.transaction(), connection.cursor("numbers", binary=binary, scrollable=True) as cursor:
        cursor.execute("SELECT n FROM generate_series(1, %s::int) AS n", [250])
        assert cursor.fetchmany(2) == [(1,), (2,)]
        cursor.scroll(-1)
        assert [n for (n,) in cursor] == list(range(2, 251))


def test_notifications_come_at_commit(connection: Connection) -> None:
    connection.execute("LISTEN news")
    with psycopg.connect() as sender:
        sender.execute("NOTIFY news, 'undone'")
        sender.rollback()
        sender.execute("SELECT pg_notify('news', %s)", ["done"])
        sender.commit()
        assert list(connection.notifies(stop_after=1)) == [("news", "done", sender.info.backend_pid)]


@pytest.mark.parametrize("sslmode", ["disable", "prefer"])
@pytest.mark.parametrize("version", ["3.0", "3.2"])
def test_cancel(version: str, sslmode: str) -> None:
    with psycopg.connect(autocommit=True, max_protocol_version=version, sslmode=sslmode) as connection, ThreadPoolExecutor() as pool:
        sleep = pool.submit(lambda: connection.execute("SELECT pg_sleep(200)"))
        # A request that comes before the statement does nothing.
        while not wait([sleep], timeout=0.1).done:
            connection.cancel_safe()
        assert isinstance(sleep.exception(), errors.QueryCanceled)
        assert connection.execute("SELECT 1").fetchall() == [(1,)]
