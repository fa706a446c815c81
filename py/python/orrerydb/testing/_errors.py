"""What an exception says about the database, whichever driver raised it and whichever library wrapped it."""

from collections.abc import Iterator

# The DB-API's classes for a connection that is gone or closed, and asyncpg's. Each driver has its own, so only the names are common.
_CONNECTION_CLASSES = {"OperationalError", "InterfaceError", "PostgresConnectionError", "ConnectionError"}


def sqlstate(error: BaseException) -> str | None:
    """That of the database's error, also through `raise ... from`, as SQLAlchemy and Django wrap it."""
    for cause in _causes(error):
        # psycopg2 has the second name, and pg8000 passes on the fields of the message.
        fields = cause.args[0] if cause.args and isinstance(cause.args[0], dict) else {}
        code = getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None) or fields.get("C")
        if isinstance(code, str):
            return code
    return None


def is_disconnection(error: BaseException) -> bool:
    """Whether it may stand for a lost connection. Drivers report that without a SQLSTATE, or with one of their own choice."""
    names = {kind.__name__ for cause in _causes(error) for kind in type(cause).__mro__}
    # A pool's timeout is an OperationalError too.
    is_timeout = any("Timeout" in name for name in names)
    return bool(names & _CONNECTION_CLASSES) and not is_timeout and (sqlstate(error) or "08").startswith("08")


def members(error: BaseException) -> list[BaseException]:
    """The exceptions of a group, as `asyncio.TaskGroup` raises it; or the exception itself."""
    # Python 3.10 has the class only in a package.
    is_group = any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__)
    return [leaf for member in getattr(error, "exceptions", ()) for leaf in members(member)] if is_group else [error]


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    seen = set()
    while error is not None and id(error) not in seen:
        yield error
        seen.add(id(error))
        error = error.__cause__
