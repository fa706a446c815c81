"""Parquet, Arrow, xlsx and zstd, with files that DuckDB, pyarrow and openpyxl write and read. `cargo xtask test files` runs this.

ORRERY names the program.
"""

import csv
import datetime as dt
import gzip
import io
import os
import random
import re
import subprocess
import uuid
from decimal import Decimal
from pathlib import Path

import duckdb
import openpyxl
import pyarrow as pa
import pyarrow.feather as feather
import pyarrow.parquet as pq
import pytest

ORRERY = os.path.abspath(os.environ["ORRERY"])
FLIGHTS = Path(__file__).resolve().parents[2] / "cli/data/nycflights13/flights-2013-01.csv.gz"
UTC = dt.timezone.utc


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))


def orrery(*arguments, given=b""):
    done = subprocess.run([ORRERY, *arguments], input=given, capture_output=True, timeout=120)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


def sql(*statements, db=":memory:"):
    """The rows of the last statement, as texts."""
    setup = [word for it in statements[:-1] for word in ("-c", it)]
    status, out, err = orrery(db, "--csv", "-q", *setup, "-c", statements[-1])
    assert status == 0, err
    return list(csv.reader(io.StringIO(out)))[1:]


def error(*statements):
    status, _, err = orrery(":memory:", *[word for it in statements for word in ("-c", it)])
    assert status != 0
    return err


def duck(query):
    return duckdb.connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False}).execute(query).fetchall()


def explain(query):
    return "\n".join(row[0] for row in sql(f"EXPLAIN ANALYZE {query}"))


def rows_read(query):
    return int(re.search(r"Rows Read: (\d+)", explain(query))[1])


ARROW_VALUES = [
    (pa.bool_(), True, "boolean", "t"),
    (pa.int8(), -128, "smallint", "-128"),
    (pa.uint8(), 255, "smallint", "255"),
    (pa.uint16(), 65535, "integer", "65535"),
    (pa.uint32(), 2**32 - 1, "bigint", "4294967295"),
    (pa.uint64(), 2**64 - 1, "numeric", "18446744073709551615"),
    (pa.float32(), 0.1, "real", "0.1"),
    (pa.float64(), float("nan"), "double precision", "NaN"),
    (pa.decimal128(5, 2), Decimal("-123.45"), "numeric", "-123.45"),
    (pa.decimal128(38, 0), Decimal(10**38 - 1), "numeric", "9" * 38),
    (pa.decimal256(50, 3), Decimal("1" * 47 + ".250"), "numeric", "1" * 47 + ".250"),
    (pa.large_string(), "größer", "text", "größer"),
    (pa.string_view(), "more than twelve bytes", "text", "more than twelve bytes"),
    (pa.dictionary(pa.int8(), pa.string()), "red", "text", "red"),
    (pa.binary(), b"\0\xff", "bytea", r"\x00ff"),
    (pa.binary(16), b"a" * 16, "bytea", r"\x" + "61" * 16),
    (pa.uuid(), uuid.UUID(int=5).bytes, "uuid", str(uuid.UUID(int=5))),
    (pa.json_(), '{"a":  1}', "json", '{"a":  1}'),
    (pa.date32(), dt.date(1, 1, 1), "date", "0001-01-01"),
    (pa.date64(), dt.date(2024, 2, 29), "date", "2024-02-29"),
    (pa.time32("ms"), dt.time(1, 2, 3, 4000), "time without time zone", "01:02:03.004"),
    (pa.time64("ns"), dt.time(1, 2, 3, 4), "time without time zone", "01:02:03.000004"),
    (pa.timestamp("s"), dt.datetime(9999, 12, 31), "timestamp without time zone", "9999-12-31 00:00:00"),
    (pa.timestamp("ns"), dt.datetime(1969, 12, 31, 0, 0, 0, 1), "timestamp without time zone", "1969-12-31 00:00:00.000001"),
    (pa.timestamp("ms", "Asia/Tokyo"), dt.datetime(2024, 1, 1, tzinfo=UTC), "timestamp with time zone", "2024-01-01 00:00:00+00"),
    (pa.timestamp("us", "Asia/Tokyo"), dt.datetime(2024, 1, 1, tzinfo=UTC), "timestamp with time zone", "2024-01-01 00:00:00+00"),
    (pa.duration("ms"), dt.timedelta(hours=25), "interval", "25:00:00"),
    (pa.list_(pa.uint8()), [1, None], "smallint[]", "{1,NULL}"),
    (pa.large_list(pa.string()), ["a,b", ""], "text[]", '{"a,b",""}'),
    (pa.list_(pa.list_(pa.int32())), [[1], [2, 3]], "jsonb", "[[1], [2, 3]]"),
    (pa.struct({"a": pa.uint64(), "b": pa.date32()}), {"a": 2**63, "b": None}, "jsonb", '{"a": 9223372036854775808, "b": null}'),
    (pa.map_(pa.int32(), pa.string()), [(1, "x")], "jsonb", '{"1": "x"}'),
    (pa.null(), None, "text", ""),
]


def write_stream(table, path):
    with pa.ipc.new_stream(path, table.schema) as writer:
        writer.write_table(table)


@pytest.mark.parametrize("name, write", [("t.parquet", pq.write_table), ("t.arrow", feather.write_feather), ("t.arrows", write_stream)])
def test_types_of_pyarrow(name, write):
    write(pa.table({f"c{place}": pa.array([value, None], ty) for place, (ty, value, _, _) in enumerate(ARROW_VALUES)}), name)
    expected = [[it[3] for it in ARROW_VALUES], [""] * len(ARROW_VALUES)]
    types = ", ".join(f"pg_typeof(c{place})" for place in range(len(ARROW_VALUES)))
    assert sql(f"SELECT {types} FROM '{name}' LIMIT 1") == [[it[2] for it in ARROW_VALUES]]
    assert sql(f"SELECT * FROM '{name}'") == expected
    assert orrery("import", "a.db", "t", "-", "--create", given=Path(name).read_bytes())[0] == 0
    assert sql("SELECT * FROM t", db="a.db") == expected
    assert sql(f"SELECT {types} FROM t LIMIT 1", db="a.db") == [[it[2] for it in ARROW_VALUES]]


def test_types_of_duckdb():
    values = {
        "interval '14 months 3 days 4.5 seconds'": "1 year 2 mons 3 days 00:00:04.5",
        "'00000000-0000-0000-0000-000000000005'::uuid": "00000000-0000-0000-0000-000000000005",
        "['00000000-0000-0000-0000-000000000005'::uuid]": "{00000000-0000-0000-0000-000000000005}",
        "'b'::enum('a', 'b')": "b",
        "1.5::decimal(4, 1)": "1.5",
        "'-infinity'::date": "-infinity",
        "'-infinity'::timestamp": "-infinity",
        "'infinity'::timestamptz": "infinity",
        "{'a': [1, 2], 'b': {'c': date '2024-01-01'}}": '{"a": [1, 2], "b": {"c": "2024-01-01"}}',
    }
    duck(f"COPY (SELECT {', '.join(f'{it} AS c{place}' for place, it in enumerate(values))}) TO 't.parquet'")
    assert sql("SELECT * FROM 't.parquet'") == [list(values.values())]
    assert sql("SELECT count(*) FROM 't.parquet' WHERE c5 = '-infinity' AND c6 = '-infinity' AND c0 > '1 year'") == [["1"]]


def test_what_would_be_lost_is_refused_by_name():
    pq.write_table(pa.table({"at": pa.array([1001], pa.timestamp("ns")), "all": pa.array([[1]], pa.list_(pa.duration("ns")))}), "n.parquet")
    assert "n.parquet, row group 0, column at: a value has nanoseconds" in error("SELECT at FROM 'n.parquet'")
    assert "column all: a value has nanoseconds" in error("SELECT \"all\" FROM 'n.parquet'")
    assert sql("SELECT at FROM read_parquet('n.parquet', truncate_nanoseconds = true)") == [["1970-01-01 00:00:00.000001"]]
    assert "nanoseconds" in orrery("import", "a.db", "t", "n.parquet", "--create")[2]
    assert orrery("import", "a.db", "t", "n.parquet", "--create", "--truncate-nanoseconds")[0] == 0

    pq.write_table(pa.table({"s": ["a\0b"], "d": pa.array([2**31 - 2], pa.date32())}), "v.parquet")
    assert "column s: a text has a zero byte" in error("SELECT s FROM 'v.parquet'")
    assert "column d: date out of range" in error("SELECT d FROM 'v.parquet'")

    duck("COPY (SELECT 1 AS n, [interval '1 month'] AS spans) TO 'i.parquet'")
    assert re.search(r'column "spans" of type List.*interval.*0A000', error("SELECT * FROM 'i.parquet'"))
    assert sql("SELECT n FROM 'i.parquet'") == [["1"]]

    pq.write_table(pa.table({"at": [dt.datetime(9999, 1, 1)]}), "old.parquet", use_deprecated_int96_timestamps=True, store_schema=False)
    assert sql("SELECT at FROM 'old.parquet' WHERE at > '3000-01-01'") == [["9999-01-01 00:00:00"]]


WIDE = """CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE EXTENSION vector;
    CREATE TABLE t (b bool, s smallint, l bigint, f real, d numeric(20, 3), n numeric, v varchar(5), c char(3), y bytea, day date,
        clock time, ts timestamp(3), tz timestamptz, span interval, u uuid, j jsonb, a int[], na numeric[], ua uuid[], m mood, ip inet,
        e vector(2));
    INSERT INTO t VALUES (true, -1, 9223372036854775807, 1.5, 12345678901234567.891, 1e-50, 'é', 'a', '\\x00', '2024-02-29', '01:02:03',
        '2024-01-01 10:00:00.123', '2024-01-01 10:00+02', '1 mon -2 days 0.000001 s', '00000000-0000-0000-0000-000000000005', '{"a": [1]}',
        '{1,NULL}', '{1.50}', '{00000000-0000-0000-0000-000000000005}', 'ok', '10.0.0.1/8', '[1,2.5]');
    INSERT INTO t DEFAULT VALUES"""


@pytest.mark.parametrize("compression", ["snappy", "zstd", "gzip", "brotli", "lz4", "uncompressed"])
def test_written_files_come_back(compression):
    rows = sql(WIDE, f"COPY t TO 'x' (FORMAT parquet, COMPRESSION {compression})", "SELECT * FROM t", db="a.db")
    assert sql("TRUNCATE t", "COPY t FROM 'x' (FORMAT parquet)", "SELECT * FROM t", db="a.db") == rows
    assert orrery("import", "a.db", "t", "x")[0] == 0
    assert sql("SELECT * FROM t", db="a.db") == rows + rows
    types = sql("SELECT pg_typeof(n), pg_typeof(span), pg_typeof(j), pg_typeof(na), pg_typeof(ip) FROM read_parquet('x') LIMIT 1")
    assert types == [["numeric", "interval", "jsonb", "numeric[]", "inet"]]
    assert pq.ParquetFile("x").metadata.row_group(0).column(0).compression.lower().startswith(compression)

    five, moment = uuid.UUID(int=5), dt.datetime(2024, 1, 1, 8, tzinfo=UTC)
    first, nulls = pq.read_table("x").to_pylist()
    assert set(nulls.values()) == {None}
    assert [first[it] for it in ("l", "d", "tz", "a", "e")] == [2**63 - 1, Decimal("12345678901234567.891"), moment, [1, None], [1, 2.5]]
    assert duck("SELECT u, ua, typeof(j), epoch(tz) FROM read_parquet('x')")[0] == (five, [five], "JSON", moment.timestamp())
    assert duck("SELECT ts, clock FROM read_parquet('x')")[0] == (dt.datetime(2024, 1, 1, 10, 0, 0, 123000), dt.time(1, 2, 3))


def test_what_cannot_be_written():
    assert "0A000" in error("COPY (SELECT '{{1},{2}}'::int[] AS a) TO 'x.parquet'")
    assert "holds infinity" in error("COPY (SELECT 'infinity'::date AS d) TO 'x.parquet'")
    assert "42701" in error("COPY (SELECT 1 AS a, 2 AS a) TO 'x.parquet'")
    assert "no option header" in error("COPY (SELECT 1) TO 'x.parquet' (FORMAT parquet, HEADER)")
    assert "0A000" in error("COPY (SELECT 1) TO STDOUT (FORMAT parquet)")
    assert sql("COPY (SELECT 1 AS a WHERE false) TO 'x.parquet'", "SELECT count(a) FROM 'x.parquet'") == [["0"]]
    assert "55006" in error("COPY (SELECT * FROM '*.parquet') TO 'x.parquet'")
    assert duck("SELECT count(a) FROM 'x.parquet'") == [(0,)]


def test_copy_matches_columns_by_name_or_else_by_position():
    pq.write_table(pa.table({"B": ["x"], "extra": [0], "A": [1.0]}), "named.parquet")
    pq.write_table(pa.table({"p": [2], "q": ["y"]}), "placed.parquet")
    pq.write_table(pa.table({"b": [3], "q": ["z"]}), "unclear.parquet")
    pq.write_table(pa.table({"a": [1.5], "b": ["z"]}), "fraction.parquet")
    table = "CREATE TABLE t (a int CHECK (a > 0), b text, c int DEFAULT 7)"
    loads = [f"COPY t (a, b) FROM '{it}.parquet'" for it in ("named", "placed")]
    assert sql(table, *loads, loads[0] + " WHERE a > 1", "SELECT * FROM t") == [["1", "x", "7"], ["2", "y", "7"]]
    assert 'unclear.parquet has no column "a"' in error(table, "COPY t (a, b) FROM 'unclear.parquet'")
    assert "row group 0, column a: invalid input syntax for type integer" in error(table, "COPY t (a, b) FROM 'fraction.parquet'")


@pytest.mark.parametrize("writer", ["duckdb", "pyarrow", "orrery"])
def test_row_groups_are_skipped_and_no_row_is_lost(writer):
    query = """SELECT i::int AS i, (i / 8.0)::numeric(12, 3) AS d, 'k' || lpad(i::text, 5, '0') AS s, date '2000-01-01' + i::int AS day,
        CASE WHEN i = 7 THEN 'NaN'::float8 ELSE i END AS f, CASE WHEN i >= 2048 THEN i END AS n FROM generate_series(0, 8191) g (i)"""
    (sql if writer == "orrery" else duck)(f"COPY ({query}) TO 't.parquet' (ROW_GROUP_SIZE 2048)")
    if writer == "pyarrow":
        pq.write_table(pq.read_table("t.parquet"), "t.parquet", row_group_size=2048)
    for condition, group_count in [
        ("i = 2047", 1), ("i > 2047 AND i <= 4096", 2), ("i < 0", 0), ("3000000000 < i", 0), ("d < 255.9", 1), ("i IN (1, 8000)", 2),
        ("i = 1 OR d > 1000", 2), ("i = 1 OR i % 2 = 0", 4), ("s >= 'k08000'", 1), ("day < timestamp '2000-01-02 01:00'", 1),
        ("f > 1e6", 4), ("n IS NULL", 1), ("n IS NOT NULL", 3), ("n < 3000", 1), ("NOT i = 5", 4), ("i = ANY (ARRAY[5000])", 1),
    ]:  # fmt: skip
        counted = f"SELECT count(*) FROM 't.parquet' WHERE {condition}"
        assert sql(counted) == sql(f"SELECT count(*) FROM ({query}) q WHERE {condition}"), condition
        assert rows_read(counted) == 2048 * group_count, condition
    assert re.search(r"Parquet Scan on 't.parquet' .*rows=8192 .*\n +Columns: s\n", explain("SELECT s FROM 't.parquet'"))
    assert "Pushed Filter: (i = 5)\n" in explain("SELECT s FROM 't.parquet' WHERE i = 5 AND s LIKE '%5'")
    assert sql("PREPARE p (int) AS SELECT s FROM 't.parquet' WHERE i = $1", "EXECUTE p (8000)") == [["k08000"]]
    assert sql("SELECT (SELECT s FROM 't.parquet' WHERE i = k OFFSET 0) FROM (VALUES (1), (8000)) v (k)") == [["k00001"], ["k08000"]]


def test_unsigned_statistics():
    pq.write_table(pa.table({"u": pa.array([1, 2**32 - 1], pa.uint32()), "w": pa.array([1, 2**64 - 1], pa.uint64())}), "u.parquet")
    assert sql("SELECT count(*) FROM 'u.parquet' WHERE u > 4000000000 AND w > 1e19") == [["1"]]


def test_partitions_and_files_that_differ():
    table = pa.table({"year": [2023, 2024, 2024], "city": ["a/b", "Ulm", None], "n": [1, 2, 3]})
    pq.write_to_dataset(table, "data", partition_cols=["year", "city"])
    assert sql("SELECT * FROM 'data/**/*.parquet' ORDER BY n") == [["1", "a/b", "2023"], ["2", "Ulm", "2024"], ["3", "", "2024"]]
    assert rows_read("SELECT n FROM 'data/*/*/*.parquet' WHERE year = 2024 AND city IS NULL") == 1
    assert sql("CREATE TABLE t (n int, year int)", "COPY t FROM 'data/**/*.parquet'", "SELECT sum(n * year) FROM t") == [["12143"]]

    pq.write_table(pa.table({"a": pa.array([1], pa.int16()), "b": ["x"]}), "1.parquet")
    pq.write_table(pa.table({"c": [True], "a": [2**40]}), "2.parquet")
    pq.write_table(pa.table({"a": ["text"]}), "other.parquet")
    assert sql("SELECT * FROM read_parquet('?.parquet', union_by_name = true)") == [["1", "x", ""], [str(2**40), "", "t"]]
    assert '2.parquet has no column "b"' in error("SELECT * FROM '?.parquet'")
    assert 'column "a" is text in other.parquet, and bigint in the files before' in error("SELECT a FROM '*.parquet'")


def test_flights_as_duckdb_reads_them():
    duck(f"COPY (FROM read_csv('{FLIGHTS}', nullstr = 'NA')) TO 'duck.parquet' (COMPRESSION zstd, PARQUET_VERSION v2)")
    duck("COPY (FROM 'duck.parquet') TO 'duck.csv.zst'")
    duck("COPY (FROM 'duck.parquet') TO 'duck.jsonl.gz'")
    query = "SELECT carrier, count(*), count(tailnum), sum(dep_delay), max(dest) FROM {} WHERE day < 20 GROUP BY 1 ORDER BY 1"
    expected = [[str(it) for it in row] for row in duck(query.format("'duck.parquet'"))]
    for source in ["'duck.parquet'", "'duck.csv.zst'", "'duck.jsonl.gz'", f"read_csv('{FLIGHTS}', nullstr = 'NA')"]:
        assert sql(query.format(source)) == expected, source
    sql("COPY (SELECT * FROM 'duck.csv.zst') TO 'ours.parquet'")
    assert duck("SELECT count(*) FROM (FROM 'ours.parquet' EXCEPT ALL FROM 'duck.parquet')") == [(0,)]
    assert pq.read_table("ours.parquet").num_rows == 27004
    assert orrery("import", "a.db", "t", "duck.csv.zst", "--create")[0] == 0
    assert sql(query.format("t"), db="a.db") == expected


def test_damage_is_named_with_its_place():
    table = pa.table({"a": range(200), "b": [f"text {it}" for it in range(200)]})
    pq.write_table(table, "t.parquet", row_group_size=100, write_page_checksum=True, compression="none", use_dictionary=False)
    whole = Path("t.parquet").read_bytes()
    Path("t.parquet").write_bytes(whole.replace(b"text 150", b"text 15X"))
    assert re.search(r"t.parquet, row group 1, column b: .*22P04", error("SELECT * FROM 't.parquet'"))
    assert sql("SELECT count(a) FROM 't.parquet'") == [["200"]]
    Path("t.parquet").write_bytes(whole[:-20])
    assert re.search(r"t.parquet, footer: .*22P04", error("SELECT * FROM 't.parquet'"))
    lines = b"a,b\n" + b"".join(b"%d,%d\n" % (it, it * it) for it in range(90000))
    for name, packed in [("t.csv.gz", gzip.compress(lines)), ("t.csv.zst", pa.compress(lines, "zstd", asbytes=True))]:
        Path(name).write_bytes(packed[:-100])
        assert re.search(rf"{name}, line \d+: .*22P04", error(f"SELECT count(*) FROM '{name}'"))


@pytest.mark.parametrize("kind, compression", [("parquet", "none"), ("parquet", "zstd"), ("arrow", "uncompressed"), ("arrow", "lz4")])
def test_random_damage_gives_rows_or_an_error(kind, compression):
    table = pa.table({f"c{place}": pa.array([value, None] * 3, ty) for place, (ty, value, _, _) in enumerate(ARROW_VALUES)})
    if kind == "parquet":
        pq.write_table(table, "whole", compression=compression, store_schema=False)
    else:
        feather.write_feather(table, "whole", compression=compression)
    whole, draws, count = Path("whole").read_bytes(), random.Random(7), int(os.environ.get("DAMAGED_COUNT", 300))
    for number in range(count):
        damaged = bytearray(whole)
        for _ in range(draws.choice([1, 1, 4])):
            damaged[draws.randrange(len(whole))] = draws.choice([0, 1, 127, 255, draws.randrange(256)])
        Path(f"{number}.{kind}").write_bytes(damaged)
    script = "".join(f"SELECT count(t::text) FROM '{it}.{kind}' t;\n" for it in range(count)) + "SELECT 'alive';"
    _, out, err = orrery(":memory:", "--csv", "--keep-going", given=script.encode())
    assert out.endswith("alive\n") and "panicked" not in err and "XX000" not in err, err[-2000:]
    errors = [it for it in err.splitlines() if it.startswith("ERROR")]
    assert len(errors) > count // 10 and all(f".{kind}" in it for it in errors), errors


@pytest.mark.parametrize("depth, said", [(60, "(0 rows)"), (16000, "t.parquet, footer: the schema is nested more than 64 levels deep")])
def test_a_deep_schema_overflows_no_stack(depth, said):
    root, group, leaf = b"\x48\x01r\x15\x02\x00", b"\x35\x00\x18\x01g\x15\x02\x00", b"\x15\x02\x25\x00\x18\x01x\x00"
    count = bytes([(depth + 2) & 127 | 128, (depth + 2) >> 7])
    footer = b"\x15\x02\x19\xfc" + count + root + group * depth + leaf + b"\x16\x00\x19\x0c\x00"
    Path("t.parquet").write_bytes(b"PAR1" + footer + len(footer).to_bytes(4, "little") + b"PAR1")
    assert said in "".join(orrery(":memory:", "-c", "SELECT * FROM 't.parquet'")[1:])


def test_a_long_scan_can_be_cancelled():
    pq.write_table(pa.table({"a": range(100_000)}), "t.parquet")
    files = ", ".join(["'t.parquet'"] * 20_000)
    script = f"SET statement_timeout = 2000; SELECT count(a) FROM read_parquet([{files}])"
    assert "57014" in orrery(":memory:", given=script.encode())[2]


def test_workbooks():
    book = openpyxl.Workbook()
    sheet = book.active
    sheet.title = "Sales"
    sheet["B2"] = "Sales 2024"
    rows = [
        ["Id", "Name", "Day", "At", "Clock", "Price", "Zip", "Paid"],
        [1, 'A, "B"\nC', dt.date(2024, 2, 29), dt.datetime(2024, 1, 1, 10, 30), dt.time(9, 15), 0.1, "01234", True],
        [2, None, None, dt.datetime(2024, 1, 2), None, "#DIV/0!", "99999", False],
    ]
    for number, row in enumerate(rows):
        for column, value in enumerate(row):
            sheet.cell(4 + number, 2 + column, value)
    book.create_sheet("Other").append(["x", "y"])
    book["Other"].append([1, 2])
    book.save("b.xlsx")
    status, _, err = orrery("import", "a.db", "t", "b.xlsx", "--create")
    assert status == 0 and "--sheet" in err and "#DIV/0! in row 6" in err and "title" in err, err
    assert sql("SELECT id + 1, name, day + 1, at, clock, price * 2, zip, paid FROM t", db="a.db") == [
        ["2", 'A, "B"\nC', "2024-03-01", "2024-01-01 10:30:00", "09:15:00", "0.2", "01234", "t"],
        ["3", "", "", "2024-01-02 00:00:00", "", "", "99999", "f"],
    ]
    assert orrery("import", "a.db", "u", "b.xlsx", "--create", "--sheet", "other")[0] == 0
    assert sql("SELECT x + y FROM u", db="a.db") == [["3"]]
    assert "It has Sales, Other." in orrery("import", "a.db", "u", "b.xlsx", "--sheet", "nope")[2]
    Path("cut.xlsx").write_bytes(Path("b.xlsx").read_bytes()[:-300])
    assert re.search(r"cut.xlsx: .*22P04", orrery("import", "a.db", "u", "cut.xlsx")[2])
