"""What pandas and polars need beyond Arrow's stream protocol. Neither is imported before a program uses it."""

import sys
from typing import Any

# Up to here a float holds every integer.
FLOAT_INTEGER_MAX = 2**53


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
    polars = sys.modules.get("polars")
    if polars is None or not isinstance(data, (polars.DataFrame, polars.LazyFrame)):
        return data
    frame = data.collect() if isinstance(data, polars.LazyFrame) else data
    casts = {name: typed for name, dtype in frame.schema.items() if (typed := _without_null(polars, dtype)) != dtype}
    return frame.cast(casts) if casts else frame


def _without_null(polars: Any, dtype: Any) -> Any:
    """polars exports its Null type with a buffer that Arrow's specification forbids. NULL texts fit any column, too."""
    if dtype == polars.Null:
        return polars.String
    if isinstance(dtype, polars.List):
        return polars.List(_without_null(polars, dtype.inner))
    if isinstance(dtype, polars.Struct):
        return polars.Struct({field.name: _without_null(polars, field.dtype) for field in dtype.fields})
    return dtype
