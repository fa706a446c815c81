"""Vectors as lists, NumPy arrays and Arrow columns, and under pgvector's types for SQLAlchemy."""

from collections.abc import Iterator
from typing import Any

import numpy
import orrerydb
import pgvector
import pyarrow
import pytest
import sqlalchemy
from pgvector.sqlalchemy import HALFVEC, SPARSEVEC, VECTOR, avg

ROWS = [[1.0, -2.0, 0.5], [0.0, 4.0, 3.0]]


@pytest.fixture
def con() -> Iterator[orrerydb.Connection]:
    con = orrerydb.connect(autocommit=True)
    con.executescript("create extension vector; create table t (id serial primary key, v vector(3), many halfvec[])")
    yield con
    con.close()


def column(con: orrerydb.Connection, sql: str, *params: Any) -> list[Any]:
    return [row[0] for row in con.execute(sql, params)]


@pytest.mark.parametrize("dtype", ["float16", "float32", "float64", ">f4"])
def test_numpy_arrays_are_vectors(con: orrerydb.Connection, dtype: str) -> None:
    matrix = numpy.array(ROWS, dtype=dtype, order="F")
    con.executemany("insert into t (v) values (?)", matrix)
    assert column(con, "select v from t order by v <-> ?", matrix[1]) == ROWS[::-1]
    assert column(con, "select v from t where id = ?", 1) == ROWS[:1]
    assert column(con, "select id from t where v = ?", matrix[1]) == [2]
    assert column(con, "select unnest(?::vector[])", matrix) == ROWS
    assert column(con, "select pg_typeof(?)::text", matrix) == ["double precision[]"]


def test_lists_and_objects_are_vectors(con: orrerydb.Connection) -> None:
    con.executemany("insert into t (v) values (?)", [([1, 2, 3],), ("[1,2,3]",), (pgvector.Vector([1, 2, 3]),)])
    assert column(con, "select distinct v::sparsevec from t") == ["{1:1,2:2,3:3}/3"]
    # The second parameter makes the statement be planned for its values' types.
    assert column(con, "select v <-> ? from t where id < ?", [1, 2, 5], 1.5) == [2]
    assert column(con, "select (v <-> ?) + ? / 2 from t limit 1", [1, 2, 5], 1.5) == [2.75]
    con.executemany("update t set many = ? where id = ?", [(list(numpy.array(ROWS)), 1), ([numpy.ones(1), None], 2)])
    assert column(con, "select many from t order by id") == [ROWS, [[1], None], None]


@pytest.mark.parametrize(
    ("value", "sqlstate"),
    [
        (numpy.ones(2), "22000"),
        (numpy.full(3, numpy.nan), "22000"),
        (numpy.ones((1, 3)), "22000"),
        ([1, None, 2], "22004"),
        (bytes(12), "42804"),
    ],
)
def test_bad_vectors_change_nothing(con: orrerydb.Connection, value: Any, sqlstate: str) -> None:
    with pytest.raises(orrerydb.Error) as raised:
        con.executemany("insert into t (v) values (?)", [(numpy.ones(3),), (value,)])
    assert (raised.value.sqlstate, column(con, "select v from t")) == (sqlstate, [])


@pytest.mark.parametrize(
    "of", [pyarrow.list_(pyarrow.float32(), 3), pyarrow.list_(pyarrow.float16()), pyarrow.large_list(pyarrow.float64())]
)
def test_arrow_lists_are_vectors(con: orrerydb.Connection, of: Any) -> None:
    con.insert_arrow("t", pyarrow.table({"v": pyarrow.array([*ROWS, None]).cast(of), "many": [ROWS, [], None]}))
    sql = "select v, v::halfvec as h, v::sparsevec as s, many from t order by id"
    table = con.execute(sql).fetch_arrow_table()
    assert table.schema.types[:2] == [pyarrow.list_(pyarrow.float32(), 3), pyarrow.list_(pyarrow.float32())]
    assert table["v"].to_pylist() == table["h"].to_pylist() == [*ROWS, None]
    assert numpy.stack(con.execute(sql).df().v[:2]).dtype == "float32"
    assert con.execute(sql).pl()["many"].to_list() == [ROWS, [], None]
    con.register("again", table)
    assert [it[1] for it in con.execute("table again").description] == ["vector(3)", "halfvec", "sparsevec", "halfvec[]"]


def test_functions_take_and_give_vectors(con: orrerydb.Connection) -> None:
    con.create_function("flipped(real[]) returns real[]", lambda v: numpy.array(v[::-1]))
    assert column(con, "select flipped('[1,2]'::vector)::vector") == [[2, 1]]


def test_pgvector_for_sqlalchemy() -> None:
    kinds = {"v": VECTOR(3), "h": HALFVEC(3), "s": SPARSEVEC(3), "many": sqlalchemy.ARRAY(VECTOR(3))}
    table = sqlalchemy.Table("t", sqlalchemy.MetaData(), *(sqlalchemy.Column(*it) for it in kinds.items()))
    with sqlalchemy.create_engine("orrery://").begin() as con:
        con.exec_driver_sql("create extension vector")
        table.create(con)
        con.execute(table.insert(), [{"v": row, "h": row, "s": pgvector.SparseVector(row), "many": [numpy.array(row)]} for row in ROWS])
        v, h, s, many = con.execute(table.select().order_by(table.c.v.cosine_distance([0, 1, 1])).limit(1)).one()
        assert v == h == s.to_list() == many[0] == ROWS[1]
        assert con.scalar(sqlalchemy.select(avg(table.c.v))) == [0.5, 1, 1.75]
        assert sqlalchemy.inspect(con).get_columns("t")[0]["type"].dim == 3
