"""Frames of pandas and polars, out of results and into tables."""

import datetime
from decimal import Decimal

import orrerydb
import pandas
import polars
import pyarrow
import pytest


@pytest.fixture
def con():
    con = orrerydb.connect()
    con.executescript("create table people (id int primary key, name text, age int); create schema stage")
    yield con
    con.close()


def column(con, *values):
    """The values as a column of pandas and of polars."""
    sql = "values " + ", ".join(f"({value})" for value in values)
    return con.execute(sql).df().column1, con.execute(sql).pl()["column1"]


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        (["9::numeric", "9007199254740993"], [9, 9007199254740993]),
        (["10 / 4.0", "3"], [2.5, 3.0]),
        (["123456789012345678.91", "1"], [Decimal("123456789012345678.91"), Decimal(1)]),
        (["interval '1 day 2 seconds'"], [datetime.timedelta(1, 2)]),
        (["array[1, null]", "null", "'{}'"], [[1, None], None, []]),
        (["array[['a', 'b'], ['c', 'd']]", "'{}'"], [[["a", "b"], ["c", "d"]], []]),
        (["array[1.5, 2]"], [[1.5, 2.0]]),
        (["array[date '2024-01-31']"], [[datetime.date(2024, 1, 31)]]),
        ([f"array['{'0' * 32}'::uuid]"], [["00000000-0000-0000-0000-000000000000"]]),
        (["array[1]", "array[[1]]"], ["{1}", "{{1}}"]),
    ],
)
def test_values_keep_their_meaning_in_frames(con, values, expected):
    for found in column(con, *values):
        assert found.to_list() == expected and type(found.to_list()[0]) in (type(expected[0]), pandas.Timedelta)


def test_what_has_no_exact_counterpart_is_not_rounded(con):
    assert column(con, "9007199254740993::numeric", "null")[0][0] == 9007199254740993
    offsets, parts = column(con, "interval '1 month 2 days'")
    assert (offsets[0].months, parts[0]) == (1, {"months": 1, "days": 2, "microseconds": 0})


def test_a_type_is_chosen_by_all_batches_and_arrow_tables_keep_theirs(con):
    sql = "select case when n < 5000 then n else n + 0.5 end as x from generate_series(1, 5000) as s(n)"
    assert con.execute(sql).df().x.sum() == con.execute(sql).pl()["x"].sum() == 12502500.5
    assert con.execute(sql).fetch_arrow_table().schema.types == [pyarrow.string()]


def test_empty_results_equal_names_and_errors(con):
    for take in (orrerydb.Cursor.df, orrerydb.Cursor.pl):
        assert take(con.execute("select * from people where id = ?", (1,))).shape == (0, 3)
    assert con.execute("select 1 as a, 2 as a, 3 as a_1").pl().columns == ["a", "a_2", "a_1"]
    for take in (orrerydb.Cursor.df, orrerydb.Cursor.pl):
        rows = con.execute("select 1 / (n - 9000) from generate_series(1, 9000) as s(n)")
        with pytest.raises(orrerydb.DataError):
            take(rows)
        con.rollback()


def test_ordinary_frames_go_in(con):
    frame = pandas.DataFrame({"ID": [1, 2, 3, 4], "Name": list("abcd")}).iloc[[3, 0, 1]]
    unfinished = con.execute("select generate_series(1, 5000)")
    assert con.insert_arrow("People", frame) == con.register("stage.people", frame) == con.insert_arrow('stage."people"', frame) == 3
    assert con.insert_arrow("people", polars.LazyFrame({"id": [5], "age": [None]})) == 1
    assert con.execute("select * from people order by id").fetchall()[2:] == [(4, "d", None), (5, None, None)]
    assert con.execute("select * from stage.people").df().shape == (6, 2)
    assert len(unfinished.fetchall()) == 5000
    con.register("no.schema", frame)
    assert con.insert_arrow("no.schema", frame) == 3 and "no.schema" in con.describe()


def test_no_value_of_a_pandas_frame_is_lost_or_changed(con):
    def loaded(frame):
        con.register("f", frame)
        return con.execute("table f").fetchall()

    frame = pandas.DataFrame({"doc": [{"a": 1}, {"b": [2.5]}, None], "month": pandas.period_range("2024-01", periods=3, freq="M")})
    assert loaded(frame.rename_axis("id")) == [('{"a": 1}', "2024-01", 0), ('{"b": [2.5]}', "2024-02", 1), (None, "2024-03", 2)]
    assert con.execute("select doc -> 'a' from f").fetchone() == ("1",) and frame.doc[0] == {"a": 1}
    assert loaded(pandas.Series([7], index=["x"])) == [(7, "x")]
    assert loaded(polars.Series("n", [7], dtype=polars.Int128)) == [(7,)]


def test_structs_and_nested_lists(con):
    data = {"s": [{"a": 1, "b": ["x", None], "c": None}, None], "grid": [[[1, 2], [3, 4]], []], "l": [[1], None]}
    for frame in (polars.DataFrame(data), pyarrow.table(data)):
        con.register("f", frame)
        assert con.execute("table f").fetchall() == [('{"a": 1, "b": ["x", null], "c": null}', "[[1, 2], [3, 4]]", [1]), (None, "[]", None)]
    con.execute("create table typed (s json, grid int[], l jsonb)")
    con.insert_arrow("typed", polars.DataFrame(data))
    assert con.execute("select grid, l from typed").fetchall() == [([[1, 2], [3, 4]], "[1]"), ([], None)]


def test_register_replaces_only_its_own_tables_and_only_when_it_succeeds(con):
    def batches():
        yield pyarrow.record_batch({"id": [7]})
        raise OSError("the file is cut")

    con.register("f", pyarrow.table({"n": [1]}))
    for load, table in ((con.register, "f"), (con.insert_arrow, "people")):
        with pytest.raises(orrerydb.DataError):
            load(table, pyarrow.RecordBatchReader.from_batches(pyarrow.schema([("id", pyarrow.int64())]), batches()))
    con.commit()
    assert con.execute("select n, (select count(*) from people) from f").fetchall() == [(1, 0)]
    assert con.register("f", con.execute("select n + 1 as m from f")) == 1
    assert (con.unregister("people"), con.unregister("f"), con.unregister("f")) == (False, True, False)
    with pytest.raises(orrerydb.ProgrammingError, match="already exists"):
        con.register("people", pyarrow.table({"n": [1]}))


@pytest.mark.parametrize("value", ["time '24:00'", "array[time '24:00']"])
def test_the_end_of_a_day_does_not_become_null(con, value):
    with pytest.raises(orrerydb.DataError, match="24:00"):
        con.execute(f"select {value}").pl()


@pytest.mark.parametrize(
    ("values", "texts"),
    [
        ([datetime.date(2024, 1, 1), datetime.datetime(2024, 1, 1, 12)], ["2024-01-01 00:00:00", "2024-01-01 12:00:00"]),
        ([datetime.time(1, tzinfo=datetime.timezone(datetime.timedelta(hours=2)))], ["01:00:00+02:00"]),
        ([1, 2**70], ["1", str(2**70)]),
    ],
)
def test_objects_keep_their_values(con, values, texts):
    con.register("t", pandas.DataFrame({"x": [*values, None]}, dtype=object))
    assert [row[0] for row in con.execute("select x::text from t")] == [*texts, None]


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("date", pyarrow.array([2**31 - 2], pyarrow.date32())),
        ("time", pyarrow.array([-1], pyarrow.time64("us"))),
        ("timestamp", pyarrow.array([-(2**62)], pyarrow.timestamp("us"))),
        ("date[]", pyarrow.array([[2**31 - 2]], pyarrow.list_(pyarrow.date32()))),
    ],
)
def test_a_value_that_only_arrow_can_hold_is_refused(con, name, values):
    con.execute(f"create table far (a {name})")
    with pytest.raises(orrerydb.DataError, match="out of range"):
        con.insert_arrow("far", pyarrow.table({"a": values}))
