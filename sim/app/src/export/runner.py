"""Repeats a failure that Orrery's simulation found, on a real PostgreSQL server.

    pip install "psycopg[binary]"
    python THIS_FILE postgresql://USER@HOST/postgres

The steps run in a new database, which is dropped at the end, as are the roles that they create. They run with your rights, so use a
server for tests, and read the steps at the end of this file if it comes from somebody else.

The exit status is 0 if every answer is the one that the simulation got.
"""

import argparse
import secrets
import time
from collections.abc import Callable, Sequence
from typing import Any

import psycopg
from psycopg.pq import DiagnosticField, ExecStatus
from psycopg.sql import SQL, Identifier

# How long a statement may wait, and how much of a client's sleep is really slept.
WAIT_SECONDS = 30
SLEEP_SECONDS_MAX = 5
# Of a cycle, PostgreSQL fails the statement whose deadlock_timeout ends first. So waits begin this far apart, and well within that time.
WAIT_SPACING_SECONDS = 0.05

Row = list[str | None]


class Session:
    """One connection, and what it has been answered since the last comparison."""

    def __init__(self, connection: psycopg.Connection[Any]) -> None:
        self.connection = connection
        self.is_busy = False
        #: Whether the running statement is the script's own, so that only its error counts.
        self.is_control = False
        self.error: str | None = None
        self.rows: list[Row] = []
        self.count: int | None = None

    def poll(self) -> None:
        """Takes the results that have arrived."""
        wire = self.connection.pgconn
        wire.flush()
        wire.consume_input()
        while self.is_busy and not wire.is_busy():
            result = wire.get_result()
            if result is None or result.status == ExecStatus.COPY_IN:
                self.is_busy = False
            elif result.status == ExecStatus.COPY_OUT:
                while wire.get_copy_data(0)[0] > 0:
                    pass
            elif result.status == ExecStatus.FATAL_ERROR:
                self.error = self.error or (result.error_field(DiagnosticField.SQLSTATE) or b"08006").decode()
            elif not self.is_control:
                cells = [[result.get_value(row, column) for column in range(result.nfields)] for row in range(result.ntuples)]
                self.rows = [[None if cell is None else cell.decode() for cell in row] for row in cells]
                self.count = result.command_tuples


class Server:
    """The steps' view of PostgreSQL. Connections are known by their numbers."""

    def __init__(self, url: str, database: str, observer: psycopg.Connection[Any]) -> None:
        self.isolation = "READ COMMITTED"
        self.differences: list[str] = []
        self._url = url
        self._database = database
        self._observer = observer
        self._sessions: dict[int, Session] = {}
        self._earlier_roles = self._all_roles()

    def connect(self, number: int, startup: dict[str, str]) -> None:
        connection = psycopg.connect(self._url, dbname=self._database, options=startup.get("options"), autocommit=True)
        own = {name: value for name, value in startup.items() if name not in ("user", "database", "options", "client_encoding")}
        for name, value in {"TimeZone": "UTC", "default_transaction_isolation": self.isolation, **own}.items():
            connection.execute("SELECT set_config(%s, %s, false)", [name, value])
        connection.execute("SELECT set_config('deadlock_timeout', '1s', false) WHERE current_setting('is_superuser') = 'on'")
        # A user that the steps have not created is the superuser, as in the simulation.
        if startup.get("user") in self.new_roles():
            connection.execute(SQL("SET SESSION AUTHORIZATION {}").format(Identifier(startup["user"])))
        self._sessions[number] = Session(connection)

    def new_roles(self) -> set[str]:
        return self._all_roles() - self._earlier_roles

    def send(self, number: int, sql: str, values: Sequence[str | None] = (), types: Sequence[str | None] = ()) -> None:
        """Starts a statement, and returns when it has ended or waits for a lock."""
        self._start(number, sql, values, types, is_control=False)

    def control(self, number: int, sql: str) -> None:
        self._start(number, sql, (), (), is_control=True)

    def copy(self, number: int, data: bytes) -> None:
        session = self._sessions[number]
        session.connection.pgconn.put_copy_data(data)
        session.connection.pgconn.put_copy_end()
        session.is_busy = True
        self._wait(session, stops_at_lock=True)

    def abort(self, number: int, sqlstate: str) -> None:
        """Fails the transaction, as the simulation's fault did."""
        self.control(number, f"DO $$ BEGIN RAISE EXCEPTION USING ERRCODE = '{sqlstate}'; END $$")
        self._sessions[number].error = None

    def cancel(self, number: int) -> None:
        self._sessions[number].connection.cancel()

    def sleep(self, seconds: float) -> None:
        time.sleep(min(seconds, SLEEP_SECONDS_MAX))

    def finish(self, number: int) -> Session:
        if number not in self._sessions:
            self.connect(number, {})
        self._wait(self._sessions[number], stops_at_lock=False)
        return self._sessions[number]

    def expect(
        self,
        number: int,
        step: int,
        error: str | None = None,
        rows: list[Row] | None = None,
        some_rows: list[Row] | None = None,
        count: int | None = None,
    ) -> None:
        """Waits for the statement's end, and compares its answer with the simulation's. The order of rows does not count."""
        session = self.finish(number)
        if session.error != error:
            self._differ(step, session.error or "no error", error or "no error")
        elif rows is not None and sorted(session.rows, key=repr) != sorted(rows, key=repr):
            self._differ(step, session.rows, rows)
        elif some_rows is not None and any(row not in session.rows for row in some_rows):
            self._differ(step, session.rows, some_rows)
        elif count is not None and session.count != count:
            self._differ(step, f"{session.count} rows", f"{count} rows")
        session.error = None

    def disconnect(self, number: int) -> None:
        """Returns when the session has released its locks."""
        if session := self._sessions.pop(number, None):
            self._observer.execute("SELECT pg_terminate_backend(%s, 5000)", [session.connection.pgconn.backend_pid])
            session.connection.close()

    def disconnect_all(self) -> None:
        # Those that wait go first, or they would run when the others' locks are released.
        for number in sorted(self._sessions, key=lambda number: not self._sessions[number].is_busy):
            self.disconnect(number)

    def _all_roles(self) -> set[str]:
        return {name for (name,) in self._observer.execute("SELECT rolname FROM pg_roles")}

    def _start(self, number: int, sql: str, values: Sequence[str | None], types: Sequence[str | None], is_control: bool) -> None:
        session = self.finish(number)
        if values:
            encoded = [None if value is None else value.encode() for value in values]
            oids = [psycopg.adapters.types.get_oid(name) if name else 0 for name in types]
            session.connection.pgconn.send_query_params(sql.encode(), encoded, oids or None)
        else:
            session.connection.pgconn.send_query(sql.encode())
        session.is_busy = True
        session.is_control = is_control
        self._wait(session, stops_at_lock=True)

    def _wait(self, session: Session, stops_at_lock: bool) -> None:
        deadline = time.monotonic() + WAIT_SECONDS
        session.poll()
        while session.is_busy and not (stops_at_lock and self._is_blocked(session)):
            if time.monotonic() > deadline:
                raise TimeoutError(f"a statement that ended in the simulation is still waiting after {WAIT_SECONDS} s")
            time.sleep(0.001)
            session.poll()
        if session.is_busy:
            time.sleep(WAIT_SPACING_SECONDS)

    def _is_blocked(self, session: Session) -> bool:
        found = self._observer.execute("SELECT cardinality(pg_blocking_pids(%s))", [session.connection.pgconn.backend_pid])
        return found.fetchone() != (0,)

    def _differ(self, step: int, actual: object, expected: object) -> None:
        self.differences.append(f"{f'step {step}' if step else 'the set-up'}: PostgreSQL gave {actual}, and the simulation {expected}")


def main(steps: Callable[[Server], None], far_reaching: list[str], finding: str) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("url")
    parser.add_argument("--disposable-server", action="store_true", help="allow steps that may reach beyond the new database")
    arguments = parser.parse_args()
    if far_reaching and not arguments.disposable_server:
        listed = "".join(f"\n  {statement!r}" for statement in far_reaching)
        parser.error(f"these steps may change roles, files or other databases, and so need --disposable-server:{listed}")
    database = f"orrery_replay_{secrets.token_hex(4)}"
    with psycopg.connect(arguments.url, autocommit=True) as observer:
        observer.execute(f"CREATE DATABASE {database}".encode())
        server = Server(arguments.url, database, observer)
        try:
            steps(server)
        except TimeoutError as error:
            server.differences.append(str(error))
        finally:
            server.disconnect_all()
            observer.execute(f"DROP DATABASE {database} WITH (FORCE)".encode())
            # A role that no step names was created by somebody else meanwhile.
            for role in server.new_roles():
                if any(role.lower() in statement.lower() for statement in far_reaching):
                    observer.execute(SQL("DROP ROLE {}").format(Identifier(role)))
    print(f"\n{finding}\n")
    print("\n".join(server.differences) or "Reproduced: PostgreSQL gave the same answers.")
    return 1 if server.differences else 0
