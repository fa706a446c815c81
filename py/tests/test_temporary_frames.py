"""`register(..., temporary=True)`, and what else programs bring from DuckDB."""

import contextlib
from decimal import Decimal

import duckdb
import orrerydb
import pandas
import polars
import pyarrow
import pyarrow.parquet
import pytest

DATA = {"city": ["Ulm", "Bonn", None, "Ulm", "Ulm"], "n": [1, 2, 3, 8, 4], "price": [0.5, None, 1.5, 2.0, 4.0]}


@pytest.fixture
def con():
    with contextlib.closing(orrerydb.connect(autocommit=True)) as con:
        yield con


def sqlstate_of(connection, sql):
    with pytest.raises(orrerydb.Error) as raised:
        connection.execute(sql).fetchall()
    return raised.value.sqlstate


@pytest.mark.parametrize("library", [pandas.DataFrame, polars.DataFrame, pyarrow.table])
@pytest.mark.parametrize(
    "sql",
    [
        "select city, sum(n), median(price), median(n) from f group by all order by 1",
        "select n % 2 as odd, 'x', count(*) + 1 from f group by all order by 1",
        "select * exclude (price) from f qualify row_number() over (partition by city order by n desc) = 1 order by n",
        "select city, rank() over (order by sum(n)) as place from f group by city qualify place > 1 order by place",
        "select a.* exclude city, b.n from f a join f b on a.n = 2 * b.n where a.price is not null order by 1",
        "select 1 from f group by all",
        "select count(*) from f",
    ],
)
def test_answers_are_duckdbs(con, library, sql):
    peer = duckdb.connect()
    peer.register("f", library(DATA))
    assert con.register("f", library(DATA), temporary=True) == 5
    assert con.execute(sql).fetchall() == peer.execute(sql).fetchall()


def test_the_summary_is_duckdbs(con):
    peer = duckdb.connect()
    peer.register("f", pyarrow.table(DATA))
    con.register("f", pyarrow.table(DATA), temporary=True)
    ours, theirs = (connection.execute("summarize select city, n from f").df() for connection in (con, peer))
    assert list(ours.columns) == list(theirs.columns)
    exact = ["column_name", "min", "max", "approx_unique", "count", "null_percentage"]
    assert ours[exact].to_numpy().tolist() == theirs[exact].to_numpy().tolist()


def test_a_frame_belongs_to_one_connection_and_to_no_transaction(con):
    other = con.connect()
    con.execute("begin")
    con.register("f", pyarrow.table({"n": [1]}), temporary=True)
    con.rollback()
    assert con.execute("select * from f").fetchall() == [(1,)]
    assert sqlstate_of(other, "select * from f") == "42P01"
    other.register("f", pyarrow.table({"n": [2]}), temporary=True)
    con.register("f", pyarrow.table({"word": ["a"]}), temporary=True)
    assert [connection.execute("select * from f").fetchall() for connection in (con, other)] == [[("a",)], [(2,)]]
    assert sqlstate_of(con, "delete from f") == "42809"
    assert sqlstate_of(con, "create view v as select * from f") == "0A000"
    assert con.unregister("f")
    assert sqlstate_of(con, "select * from f") == "42P01"


def test_a_large_frame_joins_a_read_only_database(tmp_path):
    with contextlib.closing(orrerydb.connect(tmp_path / "a.db", autocommit=True)) as writer:
        writer.execute("create table t as select 299999 as n")
    with contextlib.closing(orrerydb.connect(tmp_path / "a.db", read_only=True)) as reader:
        reader.register("f", pyarrow.table({"n": range(300_000)}), temporary=True)
        assert reader.execute("select count(t.n), sum(f.n) from f left join t using (n)").fetchone() == (1, sum(range(300_000)))


@pytest.mark.parametrize(
    ("texts", "is_decimal"),
    [
        (["1", "2.50"], True),
        (["1e20", "1e-10"], True),
        (["1e25", "1.5000000000000000"], True),
        (["1e80"], False),
        (["1", "Infinity"], False),
    ],
)
def test_numbers_go_to_parquet_exactly(con, tmp_path, texts, is_decimal):
    path = tmp_path / "totals.parquet"
    con.execute(f"copy (select unnest(array{texts}::numeric[]) as total) to '{path}'")
    column = pyarrow.parquet.read_table(path)["total"]
    assert pyarrow.types.is_decimal(column.type) == is_decimal
    assert bool(con.take_notices()) != is_decimal
    assert list(map(Decimal, column.to_pylist())) == list(map(Decimal, texts))
    assert [Decimal(total) for (total,) in con.execute("select * from read_parquet(?)", (str(path),))] == list(map(Decimal, texts))


@pytest.mark.parametrize("texts", [["1.5", "2.25", "3"], ["0", "1.50"], ["0"], ["1.5000000000000000", "0.33333333333333333333"]])
def test_numbers_come_back_from_parquet_with_their_scales(con, tmp_path, texts):
    path = tmp_path / "totals.parquet"
    con.execute(f"copy (select unnest(array{texts}::numeric[]) as total) to '{path}'")
    assert [text for (text,) in con.execute(f"select total::text from '{path}'")] == texts


def test_one_statement_reads_files_of_different_shapes(con, tmp_path):
    for name, value in [("a", 1), ("b", "text")]:
        pyarrow.parquet.write_table(pyarrow.table({name: [value]}), tmp_path / name)
        cursor = con.execute("select * from read_parquet(?)", (str(tmp_path / name),))
        assert (cursor.description[0][0], cursor.fetchall()) == (name, [(value,)])
    assert con.execute("select * from read_parquet(?)", ([tmp_path / "a"] * 2,)).fetchall() == [(1,), (1,)]


def test_an_empty_total_does_not_round_the_next_file(con, tmp_path):
    for day, total in enumerate(["0", "1.49"]):
        con.execute(f"copy (select {total}::numeric) to '{tmp_path}/{day}.parquet'")
    assert duckdb.sql(f"from '{tmp_path}/*.parquet' order by 1").fetchall() == [(0,), (Decimal("1.49"),)]


def test_a_hidden_table_is_left_alone(con, tmp_path):
    con.executescript("""create table f as select 1 as n;
        create function guarded() returns int language plpgsql set search_path = public, pg_temp as 'begin return (table f); end'""")
    con.register("f", pyarrow.table({"n": [99]}), temporary=True)
    assert [sqlstate_of(con, sql) for sql in ["drop table f", "alter table f add m int"]] == ["42809", "42809"]
    assert con.execute("select guarded(), n from f").fetchall() == [(1, 99)]
    con.execute("set search_path = pg_catalog, pg_temp, public")
    con.execute(f"copy f to '{tmp_path}/f.txt'")
    assert (tmp_path / "f.txt").read_text() == "99\n"


def test_a_frame_stays_as_it_was_registered(con):
    frame = pandas.DataFrame({"x": [1.0, None]})
    con.register("f", frame, temporary=True)
    frame.loc[0, "x"] = 50.0
    assert con.execute("table f").fetchall() == [(1.0,), (None,)]
