"""A row factory like `sqlite3.Row`."""

from collections.abc import Iterator, Sequence
from typing import Any


class Row(Sequence[Any]):
    """A row factory: values by position, or by column name in any case. `dict(row)` works."""

    __slots__ = ("_names", "_values")

    def __init__(self, cursor: Any, values: tuple[Any, ...]) -> None:
        self._names: list[str] = [column[0] for column in cursor.description]
        self._values = values

    def keys(self) -> list[str]:
        """The names of the columns."""
        return list(self._names)

    def __getitem__(self, key: Any) -> Any:
        if not isinstance(key, str):
            return self._values[key]
        if key in self._names:
            return self._values[self._names.index(key)]
        for name, value in zip(self._names, self._values, strict=True):
            if name.lower() == key.lower():
                return value
        raise IndexError(f"the row has no column {key!r}")

    def __iter__(self) -> Iterator[Any]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Row) and (self._names, self._values) == (other._names, other._values)

    def __hash__(self) -> int:
        return hash((*self._names, self._values))

    def __repr__(self) -> str:
        return "Row({})".format(", ".join(f"{name}={value!r}" for name, value in zip(self._names, self._values, strict=True)))
