"""The types whose values the module gives or takes in another form than SQLAlchemy's dialect for PostgreSQL assumes."""

import datetime
import decimal
from collections.abc import Callable
from typing import Any

from sqlalchemy import types
from sqlalchemy.dialects import postgresql
from sqlalchemy.dialects.postgresql import pg_catalog
from sqlalchemy.dialects.postgresql.base import PGDialect
from sqlalchemy.engine import Dialect

Processor = Callable[[Any], Any] | None


def _number_result(type_: Any) -> Processor:
    """An expression's SQL type need not be its declared one, so each value is looked at."""
    if not type_.asdecimal:
        return lambda value: value if value is None else float(value)
    scale = type_._effective_decimal_return_scale

    def to_decimal(value: Any) -> Any:
        if isinstance(value, float):
            return decimal.Decimal(f"{value:.{scale}f}")
        return decimal.Decimal(value) if isinstance(value, int) else value

    return to_decimal


class _Numeric(types.Numeric[Any]):
    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        return _number_result(self)


class _Float(types.Float[Any]):
    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        return _number_result(self)


class _Time(types.Time):
    # One with a zone arrives as a text.
    render_bind_cast = True

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        return _parse_time if coltype == "time with time zone" else None


def _parse_time(text: str | None) -> datetime.time | None:
    if text is None:
        return None
    # An offset of whole hours has no minutes, which strptime wants.
    text += ":00" if text[-3] in "+-" else ""
    return datetime.datetime.strptime(text, "%H:%M:%S.%f%z" if "." in text else "%H:%M:%S%z").timetz()


# These arrive as texts, which have no type of their own.
class _JSON(postgresql.JSON):
    render_bind_cast = True


class _JSONB(postgresql.JSONB):
    render_bind_cast = True


class _ARRAY(postgresql.ARRAY[Any]):
    render_bind_cast = True


def _parse_vector(value: Any) -> Any:
    return [int(item) for item in value.split()] if isinstance(value, str) else value


class _INT2VECTOR(pg_catalog.INT2VECTOR):
    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        return _parse_vector


class _OIDVECTOR(pg_catalog.OIDVECTOR):
    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        return _parse_vector


COLSPECS: dict[Any, Any] = {
    **PGDialect.colspecs,
    types.Numeric: _Numeric,
    types.Float: _Float,
    types.Time: _Time,
    types.JSON: _JSON,
    postgresql.JSONB: _JSONB,
    types.ARRAY: _ARRAY,
    pg_catalog.INT2VECTOR: _INT2VECTOR,
    pg_catalog.OIDVECTOR: _OIDVECTOR,
}
