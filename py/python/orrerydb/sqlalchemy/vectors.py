"""Results for the types of `pgvector.sqlalchemy`. They parse a text, as PostgreSQL's drivers give one, and the module gives a list."""

import re
from typing import Any

from sqlalchemy import types

from .types import Processor

DENSE = re.compile(r"(vector|halfvec)\b")


def adapted(processor: Processor, type_: Any, coltype: object) -> Processor:
    if processor is None or not DENSE.match(str(coltype)) or not _parses_text(type_):
        return processor
    return lambda value: processor(_as_text(value))


def _parses_text(type_: Any) -> bool:
    if isinstance(type_, types.TypeDecorator):
        return _parses_text(type_.impl_instance)
    return _parses_text(type_.item_type) if isinstance(type_, types.ARRAY) else isinstance(type_, types.UserDefinedType)


def _as_text(value: Any) -> Any:
    if not value:
        return value
    return str(value) if isinstance(value[0], float) else [_as_text(item) for item in value]
