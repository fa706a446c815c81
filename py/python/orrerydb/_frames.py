"""What pandas and polars need beyond Arrow's stream protocol. Neither is imported before a program uses it."""

import datetime
import decimal
import sys
from typing import Any

from ._json import to_json

# Up to here a float holds every integer.
FLOAT_INTEGER_MAX = 2**53

# Values of a column of objects that are searched for a dictionary.
DICTIONARY_SAMPLE_COUNT = 1000


def to_pandas(result: Any) -> Any:
    import pandas
    import pyarrow
    import pyarrow.compute

    table = pyarrow.table(result)
    frame = table.to_pandas()
    for index, column in enumerate(table.columns):
        if pyarrow.types.is_large_list(column.type):
            # pyarrow would make numpy arrays, in which a NULL turns integers into floats.
            frame.isetitem(index, pandas.Series(column.to_pylist(), dtype=object))
        elif pyarrow.types.is_int64(column.type) and 0 < column.null_count < len(column):
            if any(abs(limit) > FLOAT_INTEGER_MAX for limit in pyarrow.compute.min_max(column).as_py().values()):
                frame.isetitem(index, pandas.array(column.to_pylist(), dtype="Int64"))
    return frame


def as_stream(data: Any) -> Any:
    """Returns `data` in a form whose Arrow stream can be read."""
    pandas, polars = sys.modules.get("pandas"), sys.modules.get("polars")
    if pandas is not None and isinstance(data, (pandas.DataFrame, pandas.Series)):
        return _from_pandas(pandas, pandas.DataFrame(data))
    if polars is not None and isinstance(data, (polars.DataFrame, polars.LazyFrame, polars.Series)):
        frame = data.collect() if isinstance(data, polars.LazyFrame) else polars.DataFrame(data)
        casts = {name: typed for name, dtype in frame.schema.items() if (typed := _readable(polars, dtype)) != dtype}
        return frame.cast(casts) if casts else frame
    return data


def snapshot(data: Any) -> Any:
    """Returns `data` in a form that later changes leave alone. Only pandas writes into buffers that it has exported."""
    pandas = sys.modules.get("pandas")
    if pandas is None or not isinstance(data, (pandas.DataFrame, pandas.Series)):
        return data
    if int(pandas.__version__.split(".")[0]) < 3:
        return data.copy()
    # From version 3 on, pandas copies before it writes as long as another frame has the same arrays.
    shared = pandas.DataFrame(data).copy(deep=False)
    table = as_stream(shared)
    import pyarrow

    def holding_shared(chunk: Any) -> Any:
        if pyarrow.types.is_dictionary(chunk.type):
            return pyarrow.DictionaryArray.from_arrays(holding_shared(chunk.indices), chunk.dictionary, ordered=chunk.type.ordered)
        if not pyarrow.types.is_primitive(chunk.type):
            return chunk
        buffers = [buffer and pyarrow.foreign_buffer(buffer.address, buffer.size, (buffer, shared)) for buffer in chunk.buffers()]
        return pyarrow.Array.from_buffers(chunk.type, len(chunk), buffers, chunk.null_count, chunk.offset)

    columns = [pyarrow.chunked_array([holding_shared(chunk) for chunk in column.chunks], column.type) for column in table.columns]
    return pyarrow.Table.from_arrays(columns, schema=table.schema)


def _from_pandas(pandas: Any, frame: Any) -> Any:
    import pyarrow

    frame = frame.copy(deep=False)
    json_places = []
    for index, dtype in enumerate(frame.dtypes):
        column = frame.iloc[:, index]
        values = getattr(dtype, "categories", column)
        if isinstance(values.dtype, (pandas.PeriodDtype, pandas.IntervalDtype)):
            # Arrow would give the numbers by which pandas stores them.
            frame.isetitem(index, column.astype("string"))
        elif dtype == "float16":
            frame.isetitem(index, column.astype("float32"))
        elif dtype == "object" and _has_dictionary(column.dropna().head(DICTIONARY_SAMPLE_COUNT).to_list()):
            # As Arrow's structs, each dictionary would get the keys and types of all the others.
            frame.isetitem(index, column.map(to_json, na_action="ignore"))
            json_places.append(index)
        elif dtype == "object":
            frame.isetitem(index, _lossless(pandas, column))
    # pyarrow would leave a named index out if it happens to be a range.
    is_named = any(name is not None for name in frame.index.names)
    table = pyarrow.Table.from_pandas(frame, preserve_index=True if is_named else None)
    for index in json_places:
        field = pyarrow.field(table.field(index).name, pyarrow.string(), metadata={"orrery.type": "jsonb"})
        table = table.set_column(index, field, table.column(index).cast(pyarrow.string()))
    return table


def _lossless(pandas: Any, column: Any) -> Any:
    """Converts the objects that pyarrow, which goes by a column's first value, would change or refuse."""
    kind = pandas.api.types.infer_dtype(column, skipna=True)
    values = column.dropna() if kind in ("date", "time", "integer") else ()
    if kind == "date" and any(isinstance(value, datetime.datetime) for value in values):
        return column.map(pandas.Timestamp, na_action="ignore")
    if kind == "time" and any(value.tzinfo is not None for value in values):
        return column.map(datetime.time.isoformat, na_action="ignore")
    if kind == "integer" and any(not -(2**63) <= value < 2**63 for value in values):
        return column.map(lambda value: decimal.Decimal(int(value)), na_action="ignore")
    return column


def _has_dictionary(values: list[Any]) -> bool:
    return any(isinstance(value, dict) or (isinstance(value, list) and _has_dictionary(value)) for value in values)


def _readable(polars: Any, dtype: Any) -> Any:
    """Replaces the types that polars exports in forms outside of Arrow's specification."""
    if dtype == polars.Null:
        # NULL texts fit any column, too.
        return polars.String
    if str(dtype) in ("Int128", "UInt128"):
        return polars.Decimal(38, 0)
    if isinstance(dtype, polars.List):
        return polars.List(_readable(polars, dtype.inner))
    if isinstance(dtype, polars.Struct):
        return polars.Struct({field.name: _readable(polars, field.dtype) for field in dtype.fields})
    return dtype
