"""Flight SQL and the advisor service: ADBC's driver, pyarrow's client and grpcurl."""

import datetime
import json
import os
from decimal import Decimal

import pyarrow as pa
import pytest
from adbc_driver_flightsql import dbapi
from harness import HOST, run, serve
from nodes import free_ports, until
from pyarrow import flight

SESSIONS = "SELECT pid FROM pg_stat_activity WHERE application_name = 'flight' AND datname = current_database()"
# Otherwise the clients of one process share their connection.
OWN_CONNECTION = [("grpc.use_local_subchannel_pool", 1)]


@pytest.fixture(scope="module")
def address():
    return f"{HOST}:{free_ports(1)[0]}"


@pytest.fixture(scope="module")
def server(tmp_path_factory, address):
    with serve(tmp_path_factory.mktemp("flight"), "--flight", address) as running:
        yield running


@pytest.fixture
def db(server, address, database):
    options = {
        "username": server.user,
        "password": server.password,
        "adbc.flight.sql.rpc.call_header.database": database,
        "adbc.flight.sql.client_option.tls_root_certs": server.certificate.read_text(),
    }
    with dbapi.connect(f"grpc+tls://{address}", db_kwargs=options) as opened:
        yield opened


@pytest.fixture
def client(server, address):
    with flight.connect(f"grpc+tls://{address}", tls_root_certs=server.certificate.read_bytes()) as opened:
        yield opened


@pytest.fixture
def session(client, server, database):
    where = flight.FlightCallOptions(headers=[(b"database", database.encode())])
    return flight.FlightCallOptions(headers=[client.authenticate_basic_token(server.user, server.password, where)])


def rows(db, sql, *values):
    with db.cursor() as cursor:
        return cursor.execute(sql, values or None).fetchall()


def command(name, fields):
    """Only for fields of less than 128 bytes."""
    def encode(fields):
        return "".join(chr(number << 3 | 2) + chr(len(it)) + it for number, it in fields.items())

    return flight.FlightDescriptor.for_command(encode({1: f"type.googleapis.com/arrow.flight.protocol.sql.{name}", 2: encode(fields)}))


def fetch(client, session, name, fields):
    return client.do_get(client.get_flight_info(command(name, fields), session).endpoints[0].ticket, session).read_all()


def test_ingest_keeps_types_and_obeys_its_mode(db):
    at = datetime.datetime(2024, 2, 29, 1, 2, 3, 4)
    values = [True, 1 << 60, 0.1, "é'", b"\0\xff", Decimal("1.50"), at, at.date(), at.time(), at.replace(tzinfo=datetime.timezone.utc)]
    table = pa.table({f'C"{place}': [it, None] for place, it in enumerate(values)})
    with db.cursor() as cursor:
        for mode, copies in [("create", 1), ("append", 2), ("create_append", 3), ("replace", 1)]:
            assert cursor.adbc_ingest('a"; b', table, mode) == 2
            assert cursor.execute('TABLE "a""; b"').fetch_arrow_table() == pa.concat_tables([table] * copies)
        db.commit()
        for name, data, mode, code in [
            ('a"; b', table, "create", "42P07"),
            ("missing", table, "append", "42P01"),
            ("far", pa.table({"a": pa.array([2**31 - 2], pa.date32())}), "create", "22008"),
            ("far", pa.table({"a": pa.array([[2**31 - 2]], pa.list_(pa.date32()))}), "create", "22008"),
            ("huge", pa.table({"a": pa.DictionaryArray.from_arrays([0] * 10000, ["x" * 100000])}), "create", "54000"),
        ]:
            with pytest.raises(dbapi.Error, match=code):
                cursor.adbc_ingest(name, data, mode)
            db.rollback()
        cursor.adbc_ingest("t", pa.table({"a": pa.array(["x"]).dictionary_encode(), "b": [[1, 2]], "c": [{"d": 1}]}), temporary=True)
        assert rows(db, "SELECT *, (1, a), 1.5::numeric FROM pg_temp.t") == [("x", [1, 2], '{"d": 1}', "(1,x)", Decimal("1.5"))]
        cursor.execute("CREATE TABLE lists (document jsonb, matrix int[])")
        cursor.adbc_ingest("lists", pa.table({"document": [[], [1]], "matrix": [[[1], [2]], None]}), "append")
        assert rows(db, "TABLE lists") == [("[]", "{{1},{2}}"), ("[1]", None)]
        assert cursor.execute("SELECT $1::jsonb", [[1, 2]]).fetchall() == [("[1, 2]",)]


def test_prepared_statements_and_transactions(db, connection):
    connection.execute("CREATE TABLE t (id int PRIMARY KEY, name text)")
    with db.cursor() as cursor:
        cursor.executemany("INSERT INTO t VALUES (?, ?)", [(1, "a"), (2, None)])
        assert cursor.rowcount == 2
        assert rows(db, "SELECT name FROM t WHERE id = $1", 1) == [("a",)]
        assert connection.execute("TABLE t").fetchall() == []
        db.commit()
        assert connection.execute(SESSIONS + " AND state = 'idle'").fetchall()
        cursor.executemany("DELETE FROM t WHERE id = ? RETURNING id", [(1,), (2,), (3,)])
        assert cursor.rowcount == 2
        db.rollback()
        assert cursor.adbc_execute_schema("TABLE t") == pa.schema({"id": pa.int32(), "name": pa.string()})
        cursor.executescript("DELETE FROM t WHERE id = 1")
        db.commit()
        cursor.execute("DELETE FROM t")
    with pytest.raises(dbapi.Error, match="22012"):
        rows(db, "SELECT 1 / 0")
    with pytest.raises(dbapi.Error, match="25P02"):
        db.commit()
    assert connection.execute("TABLE t").fetchall() == [(2, None)]


def test_an_unread_result_holds_up_nothing(db):
    with db.cursor() as cursor:
        cursor.execute("SELECT n, repeat('x', 10000) FROM generate_series(1, 6000) n")
        assert rows(db, "SELECT 1") == [(1,)]
        db.commit()
        assert cursor.fetch_arrow_table()["n"].to_pylist() == list(range(1, 6001))
        assert cursor.execute("SELECT * FROM generate_series(1, 3000000)").fetchone() == (1,)
    db.commit()


def test_metadata(db, client, session, connection, database):
    connection.execute("CREATE TABLE p (a int, b text, PRIMARY KEY (b, a))")
    connection.execute("CREATE TABLE f (x text, y int, FOREIGN KEY (x, y) REFERENCES p ON DELETE CASCADE)")
    assert db.adbc_get_info()["vendor_name"] == "Orrery"
    assert "VIEW" in db.adbc_get_table_types()
    assert db.adbc_get_table_schema("p") == pa.schema([("a", pa.int32(), False), ("b", pa.string(), False)])
    [catalog] = db.adbc_get_objects().read_all().to_pylist()
    [tables] = [it["db_schema_tables"] for it in catalog["catalog_db_schemas"] if it["db_schema_name"] == "public"]
    assert (catalog["catalog_name"], [it["column_name"] for table in tables for it in table["table_columns"]]) == (database, list("xyab"))
    assert fetch(client, session, "CommandGetPrimaryKeys", {3: "p"})["column_name"].to_pylist() == ["b", "a"]
    for name, fields in {"ImportedKeys": {3: "f"}, "ExportedKeys": {3: "p"}, "CrossReference": {3: "p", 6: "f"}}.items():
        keys = fetch(client, session, f"CommandGet{name}", fields).to_pydict()
        assert [keys[it][1] for it in ("pk_column_name", "fk_column_name", "update_rule", "delete_rule")] == ["a", "y", 3, 0]
    assert fetch(client, session, "CommandGetImportedKeys", {3: "p"}).num_rows == 0
    assert ["precision", "scale"] in fetch(client, session, "CommandGetXdbcTypeInfo", {})["create_params"].to_pylist()


def test_a_statement_runs_once_whatever_becomes_of_its_ticket(client, session, connection):
    connection.execute("CREATE TABLE t (a int)")
    [endpoint] = client.get_flight_info(command("CommandStatementQuery", {1: "INSERT INTO t VALUES (1) RETURNING a"}), session).endpoints
    assert connection.execute("TABLE t").fetchall() == [(1,)]
    assert client.do_get(endpoint.ticket, session).read_all().to_pydict() == {"a": [1]}
    with pytest.raises(pa.ArrowException, match="34000"):
        client.do_get(endpoint.ticket, session).read_all()
    with pytest.raises(pa.ArrowException, match="22008"):
        fetch(client, session, "CommandStatementQuery", {1: "DELETE FROM t RETURNING 'infinity'::date"})
    assert connection.execute("TABLE t").fetchall() == [(1,)]
    insert = "INSERT INTO t SELECT generate_series(1, 99000) RETURNING a"
    assert fetch(client, session, "CommandStatementQuery", {1: insert}).num_rows == 99000


def test_a_deadline_cancels_statements_and_uploads(client, session, connection):
    connection.execute("CREATE TABLE t (a int PRIMARY KEY)")
    hurried = flight.FlightCallOptions(headers=session.headers, timeout=2)
    with pytest.raises(flight.FlightError):
        fetch(client, hurried, "CommandStatementQuery", {1: "SELECT pg_sleep(1000)"})
    table, append = pa.table({"a": [1]}), command("CommandStatementIngest", {1: "\x10\x02", 2: "t"})
    with pytest.raises(pa.ArrowException, match="23505"), client.do_put(append, table.schema, session)[0] as writer:
        writer.write_table(pa.concat_tables([table, table]))
    writer, answers = client.do_put(append, table.schema, hurried)
    with pytest.raises(flight.FlightError), writer:
        writer.write_table(table)
        answers.read()
    until(lambda: connection.execute(SESSIONS + " AND state = 'idle'").fetchall())
    assert fetch(client, session, "CommandStatementQuery", {1: "TABLE t"}).num_rows == 0


def test_refusals(client, session, server, address, connection):
    with pytest.raises(flight.FlightUnauthenticatedError):
        client.authenticate_basic_token(server.user, "wrong")
    other = flight.connect(f"grpc+tls://{address}", tls_root_certs=server.certificate.read_bytes())
    for options in (None, flight.FlightCallOptions(headers=[(b"authorization", b"Bearer wrong")])):
        with pytest.raises(flight.FlightUnauthenticatedError):
            other.list_actions(options)
    with pytest.raises(pa.ArrowNotImplementedError, match="Substrait"):
        fetch(client, session, "CommandStatementSubstraitPlan", {})
    with pytest.raises(pa.ArrowException, match="54000"):
        client.get_flight_info(flight.FlightDescriptor.for_command(bytes(65 << 20)), session)
    assert "BeginTransaction" in [it.type for it in client.list_actions(session)]
    connection.execute(SESSIONS.replace("pid", "pg_terminate_backend(pid)"))
    with pytest.raises(flight.FlightUnavailableError, match="57P01"):
        client.list_actions(session)


@pytest.mark.parametrize(
    ("values", "kind", "expected"),
    [
        ("sum(9::bigint)", pa.decimal128(38, 0), [9]),
        ("unnest(ARRAY[1, NULL, 0.125, -1e20])", pa.decimal128(38, 3), [1, None, Decimal("0.125"), Decimal("-1e20")]),
        ("unnest(ARRAY[1e30, 1e-30])", pa.decimal256(76, 30), [Decimal("1e30"), Decimal("1e-30")]),
        ("unnest(ARRAY[1, 'NaN'::numeric])", pa.string(), ["1", "NaN"]),
        ("1e80", pa.string(), ["1" + "0" * 80]),
        ("ARRAY[1.5, NULL, 2]", pa.list_(pa.decimal128(38, 1)), [[Decimal("1.5"), None, 2]]),
        ("a FROM (VALUES ('{a,NULL}'::text[]), ('{}'), (NULL)) v (a)", pa.list_(pa.string()), [["a", None], [], None]),
        ("ARRAY[[1], [2]]", pa.string(), ["{{1},{2}}"]),
        ("'[0:0]={1}'::int[]", pa.string(), ["[0:0]={1}"]),
        ("ARRAY['infinity'::date]", pa.string(), ["{infinity}"]),
    ],
)
def test_numbers_and_lists_are_exact(db, values, kind, expected):
    with db.cursor() as cursor:
        [column] = cursor.execute(f"SELECT {values}").fetch_arrow_table().columns
    assert (column.type, column.to_pylist()) == (kind, expected)


def test_the_last_row_counts_for_the_type_and_a_header_gives_texts(client, session, connection):
    sql = "SELECT CASE n WHEN 300000 THEN 0.5 ELSE n END AS n, ARRAY[n] FROM generate_series(1, 300000) n"
    connection.execute(f"CREATE VIEW v AS {sql}")
    texts = flight.FlightCallOptions(headers=[*session.headers, (b"result-types", b"text")])
    for options, last in [(session, [Decimal("0.5"), [300000]]), (texts, ["0.5", "{300000}"])]:
        table = fetch(client, options, "CommandStatementQuery", {1: "TABLE v"})
        assert [column[-1].as_py() for column in table.columns] == last


def test_a_login_outlives_its_connection(server, address, database, connection):
    def connect():
        return flight.connect(f"grpc+tls://{address}", tls_root_certs=server.certificate.read_bytes(), generic_options=OWN_CONNECTION)

    def log_in(client):
        where = flight.FlightCallOptions(headers=[(b"database", database.encode())])
        return flight.FlightCallOptions(headers=[client.authenticate_basic_token(f"{database}_ann", "secret", where)])

    def query(client, session, sql):
        return [column[0].as_py() for column in fetch(client, session, "CommandStatementQuery", {1: sql}).columns]

    connection.execute(f"CREATE ROLE {database}_low; CREATE USER {database}_ann PASSWORD 'secret' IN ROLE {database}_low")
    with connect() as first, connect() as second:
        session, locker = log_in(first), log_in(first)
        query(first, session, f"SET ROLE {database}_low")
        query(first, locker, "SELECT pg_try_advisory_lock(1)")
        # A ticket is good on another connection, for the same credentials only.
        [endpoint] = first.get_flight_info(command("CommandStatementQuery", {1: "SELECT 7 AS a"}), session).endpoints
        where = flight.FlightCallOptions(headers=[(b"database", database.encode())])
        stranger = flight.FlightCallOptions(headers=[second.authenticate_basic_token(server.user, server.password, where)])
        with pytest.raises(pa.ArrowException, match="34000"):
            second.do_get(endpoint.ticket, stranger).read_all()
        assert second.do_get(endpoint.ticket, log_in(second)).read_all().to_pydict() == {"a": [7]}
        query(second, session, "SET app.tenant = 5")
    until(lambda: not connection.execute(SESSIONS).fetchall())
    with connect() as third:
        assert query(third, session, "SELECT current_user, current_setting('app.tenant')") == [f"{database}_low", "5"]
        with pytest.raises(flight.FlightUnauthenticatedError, match="advisory locks"):
            third.list_actions(locker)
    connection.execute(f"ALTER USER {database}_ann PASSWORD 'new'")
    with connect() as fourth, pytest.raises(flight.FlightUnauthenticatedError):
        fourth.list_actions(session)


def test_the_advisor_by_reflection(server, address, database, connection):
    def grpcurl(*words, token=server.token):
        headers = ["-H", f"authorization: Bearer {token}", "-H", f"database: {database}"]
        return run(os.path.join(os.environ["GRPC_TOOLS"], "grpcurl"), "-cacert", server.certificate, *headers, *words)

    connection.execute("CREATE TABLE t AS SELECT n AS a, n::text AS b FROM generate_series(1, 30000) n; ANALYZE t")
    for n in range(30):
        connection.execute(f"SELECT b FROM t WHERE a = {n}")
    assert grpcurl(address, "list") == "orrery.v1.Advisor\n"
    assert "repeated int64 helps" in grpcurl(address, "describe", "orrery.v1.Advice")
    assert "SELECT b FROM t WHERE a = ?".lower() in grpcurl(address, "orrery.v1.Advisor/ListStatements").lower()
    advice = json.loads(grpcurl("-d", '{"limit": 1}', address, "orrery.v1.Advisor/ListAdvice"))
    assert advice["statement"].startswith("CREATE INDEX ON public.t (a") and advice["speedup"] > 1 and advice["helps"]
    count = len(connection.execute("TABLE orrery.schema_advice").fetchall())
    assert grpcurl(address, "orrery.v1.Advisor/ListSchemaAdvice").count('"kind"') == count
    connection.execute("CREATE USER stranger")
    [(key,)] = connection.execute("CREATE API KEY k FOR stranger")
    assert grpcurl(address, "orrery.v1.Advisor/ListAdvice", token=key) == ""
    assert "from t" not in grpcurl(address, "orrery.v1.Advisor/ListStatements", token=key).lower()
