"""Flight's endpoints for shards, through the reader of the Spark source. `spark/test_spark.py` runs Spark itself."""

import datetime
import decimal

import pyarrow as pa
import pytest
from nodes import HOST, NODES, cluster_in, free_ports
from orrerydb._shard_reader import Part, Server, _descriptor, comparison, relation_of
from pyarrow import flight

SCHEMA = """
CREATE ROLE reader LOGIN PASSWORD 'secret';
CREATE TABLE hashed (id int PRIMARY KEY, owner text, price numeric(6, 2), day date, at timestamptz, ratio real);
CREATE INDEX ON hashed (owner);
INSERT INTO hashed SELECT n, 'o''\\' || n % 7, n / 4.0, date '2027-01-01' + n, timestamptz '2027-01-01Z' + n * interval '1h', n / 10.0
    FROM generate_series(1, 300) n;
CREATE TABLE ranged AS SELECT id FROM hashed; ALTER TABLE ranged ADD PRIMARY KEY (id); CREATE TABLE plain AS TABLE ranged;
ALTER TABLE hashed SHARD BY HASH (id); ALTER TABLE hashed SPLIT INTO 3;
ALTER TABLE ranged SHARD BY RANGE (id); ALTER TABLE ranged SPLIT AT VALUES (100);
CREATE TYPE level AS ENUM ('low'); CREATE SEQUENCE numbers; GRANT USAGE ON numbers TO reader;
GRANT SELECT ON hashed, ranged, plain TO reader;
CREATE FUNCTION total() RETURNS bigint STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM ranged); END'"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("flight")) as made:
        made.urls = {}
        for node, port in zip(NODES, free_ports(3), strict=True):
            made.start(node, "--flight", f"{HOST}:{port}")
            made.urls[node] = f"grpc+tcp://{HOST}:{port}"
        made.found()
        made.value(SCHEMA)
        yield made


@pytest.fixture
def server(cluster):
    return Server.from_options({"url": cluster.urls[cluster.follower()], "user": "reader", "password": "secret"})


def values(server, part):
    return [value for batch in server.read(part) for value in batch.column(0).to_pylist()]


def all_values(server, query):
    return sorted(value for part in server.divide(query) for value in values(server, part))


def test_each_shard_is_a_part_on_the_node_of_its_leader(cluster, server):
    parts = server.divide("SELECT id FROM hashed")
    rows = [values(server, part) for part in parts]
    assert len(parts) == 3 and all(rows) and sorted(sum(rows, [])) == list(range(1, 301))
    assert {part.url for part in parts} <= set(cluster.urls.values())
    # A node that is gone is passed over.
    assert values(server, Part(parts[0].query, parts[0].ticket, f"grpc+tcp://{HOST}:{free_ports(1)[0]}")) == rows[0]


def test_parts_keep_their_snapshot_and_their_rows_over_writes_and_splits(cluster, server):
    parts = server.divide("SELECT id FROM ranged WHERE id % 50 = 0")
    cluster.value("UPDATE ranged SET id = 350 WHERE id = 50")
    cluster.value("ALTER TABLE ranged SPLIT AT VALUES (200)")
    assert [values(server, part) for part in parts] == [[50], [100, 150, 200, 250, 300]]
    assert len(server.divide("TABLE ranged")) == 3
    cluster.value("UPDATE ranged SET id = 50 WHERE id = 350")


@pytest.mark.parametrize(
    ("query", "is_divided"),
    [
        ("SELECT id FROM hashed WHERE owner = 'o''\\3'", True),
        ("SELECT id FROM hashed WHERE id = 5", True),
        ("SELECT id * 2 FROM (SELECT id FROM hashed WHERE id IN (1, 2, 3)) AS few", True),
        ("SELECT count(*) FROM hashed", False),
        ("SELECT id FROM ranged ORDER BY id", False),
        ("SELECT id FROM (TABLE ranged ORDER BY id LIMIT 3) AS first", False),
        ("SELECT id FROM ranged WHERE id > (SELECT max(id) - 2 FROM ranged)", False),
        ("SELECT total() FROM ranged WHERE id < 3", False),
        ("SELECT id FROM plain", False),
    ],
)
def test_a_query_is_divided_only_if_that_keeps_its_rows(cluster, server, query, is_divided):
    assert (len(server.divide(query)) > 1) == is_divided
    with cluster.connect() as connection:
        expected = sorted(value for (value,) in connection.execute(query.replace("%", "%%"), []))
    assert expected and all_values(server, query) == expected


def test_a_ticket_has_the_privileges_of_its_reader(cluster, server):
    part = server.divide("TABLE ranged")[0]
    cluster.value("CREATE ROLE stranger LOGIN PASSWORD 'secret'")
    stranger = Server.from_options({"url": server.url, "user": "stranger", "password": "secret"})
    with pytest.raises(flight.FlightUnauthorizedError, match="42501"):
        values(stranger, part)


@pytest.mark.parametrize(
    ("name", "operator", "constants", "expected"),
    [
        ("id", "IN", [2, -1, 1], [1, 2]),
        ("price", "<", [decimal.Decimal("0.51")], [1, 2]),
        ("day", "=", [datetime.date(2027, 1, 3)], [2]),
        ("at", "<=", [datetime.datetime(2027, 1, 1, 3, tzinfo=datetime.timezone(datetime.timedelta(hours=1)))], [1, 2]),
        ("ratio", "=", [pa.scalar(0.1, pa.float32()).as_py()], [1]),
        ("owner", "=", ["o'\\1"], list(range(1, 301, 7))),
        ("owner", "=", ["' OR true --"], []),
        ("at", "=", [datetime.datetime(2027, 1, 1)], None),  # noqa: DTZ001
        ("id", "IN", [1, None], None),
    ],
)
def test_comparisons(server, name, operator, constants, expected):
    condition = comparison(server.schema_of("TABLE hashed").field(name), operator, constants)
    assert expected == (condition and all_values(server, f"SELECT id FROM hashed WHERE {condition}"))


def test_texts_of_other_types_are_compared_as_they_are_sent(server):
    query = "SELECT 'low'::level AS level, 'plain'::regclass AS relation, 'a'::char(3) AS padded"
    for name, sent in [("level", "low"), ("relation", "plain"), ("padded", "a  ")]:
        condition = comparison(server.schema_of(query).field(name), "IN", [sent, "other"])
        assert all_values(server, f"SELECT {name} FROM ({query}) AS row WHERE {condition}") == [sent]


def test_a_query_runs_once_and_its_parts_have_one_time(server):
    assert all_values(server, "SELECT nextval('numbers')") == [1]
    assert len(set(all_values(server, "SELECT now() FROM hashed"))) == 1


@pytest.mark.parametrize(
    ("change", "part_count"), [("RESET ALL", 3), ("SET timezone = 'Asia/Tokyo'", 0), ("CREATE TEMP TABLE hashed (id int)", 0)]
)
def test_a_session_that_may_mean_other_rows_gets_no_parts(server, change, part_count):
    with flight.connect(server.url) as client:
        login = client.authenticate_basic_token("reader", "secret")
        client.get_flight_info(_descriptor(change), flight.FlightCallOptions(headers=[login]))
        dividing = flight.FlightCallOptions(headers=[login, (b"endpoints", b"shards-only")])
        assert len(client.get_flight_info(_descriptor("SELECT id FROM hashed"), dividing).endpoints) == part_count


def test_options_are_checked():
    assert relation_of({"schema": "a b", "table": 'c"d'}) == '"a b"."c""d"'
    with pytest.raises(ValueError, match="unknown option 'pasword'"):
        Server.from_options({"url": "grpc://localhost:1", "pasword": ""})
    with pytest.raises(ValueError, match="one of the options"):
        relation_of({})
