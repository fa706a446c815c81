"""Connections, transactions and results. SQL and reflection are those of SQLAlchemy's dialect for PostgreSQL."""

import collections
import json
import threading
from typing import Any

from sqlalchemy import event, pool, types, util
from sqlalchemy.dialects.postgresql.base import PGDialect, PGExecutionContext
from sqlalchemy.engine import URL, Engine
from sqlalchemy.engine.cursor import BufferedRowCursorFetchStrategy, FullyBufferedCursorFetchStrategy

import orrerydb
from orrerydb._orrerydb import split_statements

from .ddl import OrreryDDLCompiler
from .threaded import ThreadedConnection
from .types import COLSPECS, Processor
from .vectors import adapted

# A result of fewer rows is read at once, so that it outlives its transaction as with other drivers. A larger one streams.
BUFFERED_ROW_COUNT = 10_000

# The server ended the session, or the database was closed.
DISCONNECTED = {"08006", "57P01", "57P03"}


class OrreryExecutionContext(PGExecutionContext):
    def create_server_side_cursor(self) -> Any:
        return self._dbapi_connection.cursor(server_side=True) if self.dialect.is_async else self._dbapi_connection.cursor()

    def get_result_processor(self, type_: Any, colname: str, coltype: Any) -> Processor:
        if isinstance(type_, types.NullType) and coltype in ("json", "jsonb", "json[]", "jsonb[]"):
            # PostgreSQL's drivers decode these even where the query has no types, as one of `text()`.
            loads = getattr(self.dialect, "_json_deserializer", None) or json.loads

            def decode(value: Any) -> Any:
                if isinstance(value, list):
                    return [decode(item) for item in value]
                return None if value is None else loads(value)

            return decode
        return adapted(super().get_result_processor(type_, colname, coltype), type_, coltype)

    def post_exec(self) -> None:
        if self._is_server_side or self.dialect.is_async or self.executemany or self.is_crud or self.cursor.description is None:
            return
        rows = self.cursor.fetchmany(BUFFERED_ROW_COUNT)
        if len(rows) < BUFFERED_ROW_COUNT:
            self.cursor_fetch_strategy = FullyBufferedCursorFetchStrategy(self.cursor, initial_buffer=rows)
        else:
            buffer = collections.deque(rows)
            self.cursor_fetch_strategy = BufferedRowCursorFetchStrategy(self.cursor, self.execution_options, initial_buffer=buffer)


class OrreryDialect(PGDialect):
    """PostgreSQL's SQL over the DB-API module. Each connection is a session of its own."""

    name = "orrery"
    driver = "orrerydb"
    supports_statement_cache = True
    supports_native_decimal = True
    supports_sane_multi_rowcount = True
    supports_server_side_cursors = True
    execution_ctx_cls = OrreryExecutionContext
    ddl_compiler = OrreryDDLCompiler
    colspecs = COLSPECS

    def __init__(self, paramstyle: str | None = None, **options: Any) -> None:
        # With `?`, a value that is both in the select list and in GROUP BY would be two parameters.
        super().__init__(paramstyle=paramstyle or "numeric_dollar", **options)
        self._memory: orrerydb.Connection | None = None
        self._memory_lock = threading.Lock()

    @classmethod
    def import_dbapi(cls) -> Any:
        return orrerydb

    @classmethod
    def get_async_dialect_cls(cls, url: URL) -> type["OrreryDialect"]:
        return OrreryAsyncDialect

    @classmethod
    def get_pool_class(cls, url: URL) -> type[pool.Pool]:
        return pool.QueuePool

    @classmethod
    def engine_created(cls, engine: Engine) -> None:
        event.listen(engine, "engine_disposed", lambda disposed: disposed.dialect.let_go())

    def create_connect_args(self, url: URL) -> tuple[list[str], dict[str, Any]]:
        options: dict[str, Any] = dict(url.query)
        for name, kind in {"create": bool, "read_only": bool, "exclusive": bool, "seed": int, "now": int}.items():
            util.coerce_kw_type(options, name, kind)
        return [url.database or ":memory:"], options

    def connect(self, *arguments: Any, **options: Any) -> Any:
        (path,) = arguments
        options["autocommit"] = False
        if path != ":memory:":
            return orrerydb.connect(path, **options)
        with self._memory_lock:
            # The database must outlive the moments in which the pool has no connection.
            if self._memory is None or self._memory.closed:
                self._memory = orrerydb.connect(path, **options)
            return self._memory.connect()

    def do_execute(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        """As in PostgreSQL, a text without parameters may have several statements, which are one transaction."""
        parts = split_statements(statement) if not parameters and ";" in statement else []
        if len(parts) < 2 or context is None:
            cursor.execute(statement, parameters)
            return
        connection = context.root_connection.connection.dbapi_connection
        driver = self.get_driver_connection(connection)
        is_implicit = driver.autocommit and not driver.in_transaction
        if is_implicit:
            cursor.execute("BEGIN")
        try:
            for part in parts:
                # An error in a later row of a query must stop the statements after it.
                if cursor.description is not None:
                    cursor.fetchall()
                cursor.execute(part)
        except BaseException:
            if is_implicit:
                connection.rollback()
            raise
        if is_implicit:
            connection.commit()

    def do_execute_no_params(self, cursor: Any, statement: str, context: Any = None) -> None:
        self.do_execute(cursor, statement, None, context)

    def let_go(self) -> None:
        """The engine was disposed of: a database in memory ends with its last connection."""
        self._memory = None

    def get_multi_indexes(self, *arguments: Any, **options: Any) -> Any:
        # SQLAlchemy looks for included columns under the dialect's own name.
        def renamed(index: dict[str, Any]) -> dict[str, Any]:
            found = dict(index.get("dialect_options", {}))
            found["orrery_include"] = found.get("postgresql_include") or found.pop("postgresql_include", [])
            return {**index, "dialect_options": found}

        return [(table, [renamed(index) for index in indexes]) for table, indexes in super().get_multi_indexes(*arguments, **options)]

    def is_disconnect(self, e: Exception, connection: Any, cursor: Any) -> bool:
        return isinstance(e, orrerydb.Error) and (e.sqlstate in DISCONNECTED or (connection is not None and connection.closed))

    def do_ping(self, dbapi_connection: Any) -> bool:
        # Unlike a query, it begins no transaction.
        dbapi_connection.show("server_version")
        return True

    def get_isolation_level_values(self, dbapi_conn: Any) -> Any:
        return (*super().get_isolation_level_values(dbapi_conn), "AUTOCOMMIT")

    def get_isolation_level(self, dbapi_connection: Any) -> Any:
        return "AUTOCOMMIT" if dbapi_connection.autocommit else dbapi_connection.show("transaction_isolation").upper()

    def set_isolation_level(self, dbapi_connection: Any, level: str) -> None:
        dbapi_connection.autocommit = level == "AUTOCOMMIT"
        if level != "AUTOCOMMIT":
            super().set_isolation_level(dbapi_connection, level)

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        return bool(dbapi_conn.autocommit)

    def set_readonly(self, connection: Any, value: bool) -> None:
        connection.set("default_transaction_read_only", "on" if value else "off")

    def get_readonly(self, connection: Any) -> bool:
        return bool(connection.show("default_transaction_read_only") == "on")

    def set_deferrable(self, connection: Any, value: bool) -> None:
        connection.set("default_transaction_deferrable", "on" if value else "off")

    def get_deferrable(self, connection: Any) -> bool:
        return bool(connection.show("default_transaction_deferrable") == "on")


class OrreryAsyncDialect(OrreryDialect):
    """The same for `create_async_engine`: each connection works on a thread of its own."""

    driver = "asyncio"
    is_async = True
    has_terminate = True
    supports_statement_cache = True

    @classmethod
    def get_pool_class(cls, url: URL) -> type[pool.Pool]:
        return pool.AsyncAdaptedQueuePool

    def connect(self, *arguments: Any, **options: Any) -> Any:
        return ThreadedConnection(lambda: OrreryDialect.connect(self, *arguments, **options))

    def do_terminate(self, dbapi_connection: Any) -> None:
        dbapi_connection.terminate()

    def get_driver_connection(self, connection: Any) -> Any:
        return connection.driver_connection
