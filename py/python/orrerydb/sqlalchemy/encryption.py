"""Column types that encrypt in the client. They work with this dialect and with those of PostgreSQL."""

from collections.abc import Iterable
from typing import Any

from sqlalchemy import ColumnElement, Dialect, LargeBinary, TypeDecorator, func, literal_column
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql import operators

from ..encryption import TOKEN_BYTES, Binary, ColumnCipher

__all__ = ["EncryptedBytes", "EncryptedText", "search_token"]


def search_token(column: Any) -> ColumnElement[bytes]:
    """The expression that searches compare, for an `Index` or a GROUP BY."""
    return func.substr(column, literal_column("1"), literal_column(str(TOKEN_BYTES)), type_=LargeBinary)


class EncryptedBytes(TypeDecorator[Any]):
    """`bytes` in Python, an envelope in `bytea`. If the cipher is searchable, `==`, `!=`, `in_` and `not_in` compare with values."""

    impl = LargeBinary
    cache_ok = True

    def __init__(self, cipher: ColumnCipher) -> None:
        super().__init__()
        self.cipher = cipher

    def process_bind_param(self, value: Any, dialect: Dialect) -> bytes | None:
        return None if value is None else self.cipher.encrypt(value)

    def process_result_value(self, value: Any, dialect: Dialect) -> Any:
        return None if value is None else self.cipher.decrypt(value)

    class comparator_factory(TypeDecorator.Comparator[Any]):
        """Any other operator would compare random bytes and give a wrong answer, so it is refused."""

        type: "EncryptedBytes"

        def operate(self, op: Any, *other: Any, **options: Any) -> Any:
            if op in (operators.eq, operators.ne, operators.is_, operators.is_not) and other[0] is None:
                return super().operate(op, *other, **options)
            if op in (operators.eq, operators.ne):
                return self._search(other, op is operators.eq)
            if op in (operators.in_op, operators.not_in_op) and isinstance(other[0], list | tuple | set | frozenset):
                return self._search(other[0], op is operators.in_op)
            raise TypeError("an encrypted column can only be compared for equality")

        def reverse_operate(self, op: Any, other: Any, **options: Any) -> Any:
            return self.operate(op, other, **options)

        def _search(self, values: Iterable[Any], is_wanted: bool) -> Any:
            if not all(isinstance(value, str | Binary) for value in values):
                return _Refused(self.expr, values, is_wanted)
            tokens = [token for value in values for token in self.type.cipher.search_tokens(value)]
            found = search_token(self.expr).in_(tokens)
            return found if is_wanted else ~found


class EncryptedText(EncryptedBytes):
    """The same for `str`."""

    cache_ok = True

    def process_result_value(self, value: Any, dialect: Dialect) -> str | None:
        return None if value is None else self.cipher.decrypt_text(value)


class _Refused(ColumnElement[bool]):
    """A comparison with an expression. SQLAlchemy itself uses `==` to find columns in lists, so only compiling it fails."""

    inherit_cache = False

    def __init__(self, column: Any, others: Iterable[Any], is_wanted: bool) -> None:
        self._truth = any(hash(other) == hash(column) for other in others) == is_wanted

    def __bool__(self) -> bool:
        return self._truth


@compiles(_Refused)
def _refuse(*_: Any, **__: Any) -> str:
    raise TypeError("an encrypted column can only be compared with str or bytes")
