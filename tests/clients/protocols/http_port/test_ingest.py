"""InfluxDB's client, and a real Prometheus."""

import gzip
import hashlib
import json
import os
import re
import ssl
import struct
import subprocess
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest
from influxdb_client import InfluxDBClient, Point
from influxdb_client.client.write_api import SYNCHRONOUS
from nodes import HOST, free_ports, until
from sites import value


@pytest.fixture
def post(server, database):
    tls, token = ssl.create_default_context(cafile=server.certificate), {"Authorization": f"Token {server.token}"}
    with httpx.Client(base_url=server.url, verify=tls, params={"db": database}, headers=token, trust_env=False, timeout=None) as http:
        yield lambda body, path="/write", **more: http.post(path, content=body, **more)


def test_influxdb_client(server, database, connection):
    odd = 'a "b", c=é\\d'
    point = Point("my weather").tag("the city", odd).field('x"; --', odd + "\n").field("n", -2).field("f", 0.5).field("ok", True)
    with InfluxDBClient(
        server.url, server.token, org="any", ssl_ca_cert=str(server.certificate), enable_gzip=True, timeout=100_000
    ) as client:
        assert client.ping()
        for time, unit in [(1, "s"), (1000, "ms"), (10**9, "ns"), (10**9 + 1, "ns")]:
            client.write_api(SYNCHRONOUS).write(database, record=point.time(time, unit))
    rows = connection.execute('SELECT _nanos, extract(epoch FROM time), "the city", "x""; --", n, f, ok FROM "my weather" ORDER BY 1')
    assert rows.fetchall() == [(nanos, 1, odd, odd + "\n", -2, 0.5, True) for nanos in (0, 1)]
    assert value(connection, "SELECT hypertable_name FROM timescaledb_information.hypertables") == "my weather"


def test_points_merge(post, connection):
    for body in ["# note\r\nm a=1,b=1 -1\r\n\nm a=2 -1", f"m u={2**64 - 1}u -1\nm,t=x a=3 -1"]:
        assert post(body).text == ""
    assert connection.execute("SELECT t, a, b, u FROM m ORDER BY a").fetchall() == [(None, 2, 1, 2**64 - 1), ("x", 3, None, None)]


@pytest.mark.parametrize("width", [64, 65, pytest.param(1000, marks=pytest.mark.slow)])
def test_wide_points(post, connection, width):
    wide = f'm s="é\\"",ok=t,x={0.1 + 0.2},' + ",".join(f"f{n}=1i" for n in range(width - 6))
    assert post(f"{wide} 1001" + "".join(f"\nm f1=1i {n}" for n in range(150))).text == ""
    rows = connection.execute("SELECT extract(epoch FROM time) * 1e9 + _nanos, s, ok, x FROM m WHERE f0 = 1")
    assert rows.fetchall() == [(1001, 'é"', True, 0.1 + 0.2)]
    assert value(connection, "SELECT sum(f1) FROM m") == 151
    assert post(f"{wide},more=1").status_code == (413 if width == 1000 else 204)


def skipped_counts(server):
    tls, token = ssl.create_default_context(cafile=server.certificate), {"Authorization": f"Bearer {server.token}"}
    metrics = httpx.get(f"{server.url}api/v1/metrics", verify=tls, headers=token, trust_env=False, timeout=None).text
    return Counter({reason: int(count) for reason, count in re.findall(r'skipped_points_total\{reason="(\w+)"\} (\d+)', metrics)})


def test_a_bad_line_costs_only_its_point(server, post, connection):
    assert post("m v=1 1").status_code == 204
    connection.execute("CREATE VIEW taken AS SELECT 1")
    bad_tags = ["m,a=1,a=2 v=1", "m,a= v=1", r"m,a=C:\,b=1 v=1", "m,b=1 b=1", ",a=1 v=1"]
    bad_fields = ["m v=NaN", "m v=1i", "m new=1,new=1i", "m time=1", "m xmin=1"]
    # The lines of a refused point's text must not become points.
    bad_fields += [f'm s="a\nm v=666 666\nb"{ending}' for ending in (",v=true", " soon")]
    lines = [*map(str.encode, ["m", 'm s="open', "m v=1 soon", "taken v=1", *bad_tags, *bad_fields]), b'm s="\xff"', b'm s="\0"']
    before = skipped_counts(server)
    for number, line in enumerate(lines, 1):
        response = post(b'm v=2 %d\n%s\nm v=3,s="x" %d' % (number * 10, line, number * 10 + 1))
        place = "" if line.startswith(b"taken") else "line 2: "
        assert response.status_code == 400 and re.fullmatch(f"partial write: {place}.* dropped=1", response.json()["message"]), line
    assert connection.execute("SELECT v, count(*) FROM m GROUP BY v ORDER BY v").fetchall() == [(1, 1), (2, len(lines)), (3, len(lines))]
    assert [column.name for column in connection.execute("TABLE m").description] == ["time", "_series", "_nanos", "v", "s"]
    assert skipped_counts(server) - before == {"invalid": len(lines)}
    # The table decides which type is the wrong one, and not the first line.
    assert post("m v=true 500\nm v=4 501").json()["message"].startswith("partial write: line 1: field type conflict")
    assert post("m v=true").json()["code"] == "42804"


def test_a_damaged_or_too_large_request_stores_nothing(post, connection):
    assert post(gzip.compress(b"m v=1" + b"\n" * (33 << 20)), headers={"Content-Encoding": "gzip"}).status_code == 413
    assert post(b"\xff\xff\xff\x07", "/prometheus/write").status_code == 400
    assert value(connection, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'") == 0


def test_long_names_stay_apart(post, connection):
    names = ["é" * 35 + ending for ending in "ab"]
    assert post(f"{names[0]} {names[0]}=1,{names[1]}=2 1").status_code == 204
    first, second = ["é" * 23 + "_" + hashlib.sha256(name.encode()).hexdigest()[:16] for name in names]
    assert connection.execute(f'SELECT "{first}", "{second}" FROM "{first}"').fetchall() == [(1, 2)]


def test_constraints_and_privileges_cost_only_their_points(post, connection, database):
    assert post("m v=1 0\nprivate v=1 0").status_code == 204
    connection.execute(f"ALTER TABLE m ADD CHECK (v > 0); CREATE USER {database} PASSWORD 'secret'; GRANT ALL ON m TO {database}")
    lines = [f"m v={-1 if number % 100 == 7 else 1} {number}" for number in range(1, 1001)]
    response = post("\n".join([*lines, "private v=2 1", "private v=2 2", "unknown v=1"]), auth=(database, "secret"))
    assert response.status_code == 400 and response.json()["message"].endswith("dropped=13")
    assert value(connection, "SELECT array[(SELECT count(*) FROM m), (SELECT count(*) FROM private)]") == [991, 1]


def test_writers_race_for_the_type_of_a_column(post, connection):
    bodies = [f"m v=1{suffix} {number}\nm other=1 {100 + number}" for number, suffix in enumerate(["", "i"] * 4)]
    with ThreadPoolExecutor(8) as pool:
        assert sorted(response.status_code for response in pool.map(post, bodies)) == [204] * 4 + [400] * 4
    assert value(connection, "SELECT array[count(v), count(other)] FROM m") == [4, 8]


def test_remote_write_keeps_the_samples_beside_what_it_cannot_store(server, post, connection):
    def field(number, body):
        return bytes([number << 3 | 2, len(body)]) + body

    def series(label, name, more=b""):
        sample = b"\x09" + struct.pack("<d", 1.5) + b"\x10\x01"
        return field(1, field(1, field(1, label) + field(2, name)) + field(2, sample) + more)

    def write(*all_series):
        # Snappy's format allows a block of literals alone.
        message = b"".join(all_series)
        assert len(message) < 128
        return post(bytes([len(message), 60 << 2, len(message) - 1]) + message, "/prometheus/write")

    before = skipped_counts(server)
    assert write(series(b"__name__", b"a", field(3, b"") + field(4, b"")), series(b"__name__", b"b")).status_code == 204
    response = write(series(b"job", b"nameless"), series(b"__name__", b"\xff"), series(b"__name__", b"c"))
    assert response.status_code == 400 and response.json()["message"] == "partial write: a series has no label __name__ dropped=2"
    assert value(connection, "SELECT array_agg(name ORDER BY name) FROM prometheus WHERE value = 1.5") == ["a", "b", "c"]
    assert skipped_counts(server) - before == {"exemplar": 1, "native_histogram": 1, "invalid": 2}


def test_writers_race_for_tables_and_columns(post, connection):
    bodies = ["\n".join(f"{table},host=h{n % 2} f{n}=1 {day * 86400 * 10**9}" for table in "ab" for day in range(20)) for n in range(8)]
    with ThreadPoolExecutor(8) as pool:
        assert [it.text for it in pool.map(post, bodies)] == [""] * 8
    assert value(connection, "SELECT array[count(*), count(f0 + f2 + f4 + f6), count(f1 + f3 + f5 + f7)] FROM b") == [40, 20, 20]


def test_the_role_needs_its_privileges(post, connection, database):
    connection.execute(f"CREATE USER {database} PASSWORD 'secret'")
    assert post("m v=1", auth=(database, "secret")).status_code == 403
    connection.execute(f"ALTER DATABASE {database} OWNER TO {database}")
    assert post("m v=1", auth=(database, "secret")).text == ""


def test_prometheus_sends_everything_twice(server, database, connection, tmp_path):
    address = f"{HOST}:{free_ports(1)[0]}"
    remote = {
        "url": f"{server.url}prometheus/write?database={database}",
        "authorization": {"credentials": server.token},
        "tls_config": {"ca_file": str(server.certificate)},
        "queue_config": {"batch_send_deadline": "200ms"},
        "metadata_config": {"send_interval": "1s"},
    }
    scrape = {"job_name": "self", "scrape_interval": "1s", "static_configs": [{"targets": [address]}]}
    (tmp_path / "prometheus.yml").write_text(
        json.dumps({"scrape_configs": [scrape], "remote_write": [{**remote, "name": it} for it in "ab"]})
    )
    flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={address}"]
    name = "go_memstats_alloc_bytes_total"
    samples = (
        f"SELECT extract(epoch FROM time)::float8, value FROM prometheus WHERE name = '{name}' AND labels ->> 'job' = 'self' ORDER BY 1"
    )
    with subprocess.Popen([Path(os.environ["PROMETHEUS_TOOLS"]) / "prometheus", *flags], cwd=tmp_path) as process:
        try:
            until(lambda: value(connection, "SELECT to_regclass('prometheus')") and connection.execute(samples).rowcount >= 3)
            own = httpx.get(f"http://{address}/api/v1/query?query={name}[1h]", trust_env=False, timeout=None).json()
        finally:
            process.terminate()
    assert connection.execute(samples).fetchmany(3) == [(time, float(text)) for time, text in own["data"]["result"][0]["values"][:3]]
    assert value(connection, "SELECT max(value) FROM prometheus WHERE name ~ 'remote_storage_(samples|metadata)_failed_total'") == 0
