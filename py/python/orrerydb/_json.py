"""Python's values as JSON parameters."""

import json
from typing import Any


class Json:
    """Marks a parameter as JSON. A dictionary needs no mark, nor does a list where the statement asks for JSON."""

    def __init__(self, value: Any) -> None:
        self.value = value

    def __repr__(self) -> str:
        return f"Json({self.value!r})"


def to_json(value: Any) -> str:
    return json.dumps(value.value if isinstance(value, Json) else value, ensure_ascii=False, allow_nan=False, default=_from_numpy)


def _from_numpy(value: Any) -> Any:
    if hasattr(value, "dtype") and hasattr(value, "tolist"):
        return value.tolist()
    raise TypeError(f"a value of type {type(value).__name__} has no counterpart in JSON")
