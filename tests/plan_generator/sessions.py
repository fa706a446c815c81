"""A session on each engine, which runs a prepared statement and counts the rows that it read."""

from abc import ABC, abstractmethod
from dataclasses import dataclass, field, replace
from typing import Any

from psycopg import pq

from .statements import Statement, Values
from .types import literal

Row = tuple[str | None, ...]


class StatementError(Exception):
    """Its text starts with the SQLSTATE."""


@dataclass
class Outcome:
    rows: list[Row] = field(default_factory=list)
    rows_read: int = 0
    error: str = ""


def rows_of(result: pq.abc.PGresult) -> list[Row]:
    if result.status == pq.ExecStatus.FATAL_ERROR:
        state = result.error_field(pq.DiagnosticField.SQLSTATE)
        if not state:
            raise ConnectionError(result.get_error_message())
        raise StatementError(f"{state.decode()} {result.get_error_message().splitlines()[0]}")
    fields = range(result.nfields)
    return [tuple(None if (it := result.get_value(row, at)) is None else it.decode() for at in fields) for row in range(result.ntuples)]


class Session(ABC):
    name: str
    settings: list[str]

    def __init__(self, port: int, database: str) -> None:
        self.connection = pq.PGconn.connect(f"host=127.0.0.1 port={port} user=orrery dbname={database} client_encoding=UTF8".encode())
        for setting in self.settings:
            self.run(f"set {setting}")

    def close(self) -> None:
        self.connection.finish()

    def run(self, sql: str) -> list[Row]:
        return rows_of(self.connection.exec_(sql.encode()))

    def prepare(self, statement: Statement) -> None:
        rows_of(self.connection.prepare(statement.shape.encode(), statement.sql.encode(), statement.oids))

    def execute(self, statement: Statement, values: Values) -> Outcome:
        # libpq takes None for NULL, which psycopg's annotation leaves out.
        encoded: list[Any] = [None if it is None else it.encode() for it in values]
        self.run("begin")
        try:
            self.start_counting()
            rows = rows_of(self.connection.exec_prepared(statement.shape.encode(), encoded))
            rows_written = len(rows) if " returning " in statement.sql else 0
            outcome = Outcome(rows if statement.is_ordered else sorted(rows, key=repr), self.rows_read(rows_written))
        except StatementError as error:
            outcome = Outcome(error=str(error))
        self.run("rollback")
        return outcome

    def plan(self, statement: Statement, values: Values) -> list[str]:
        arguments = f"({', '.join(map(literal, values))})" if values else ""
        try:
            return [str(row[0]) for row in self.run(f'explain (costs off) execute "{statement.shape}"{arguments}')]
        except StatementError as error:
            return [str(error)]

    @abstractmethod
    def start_counting(self) -> None: ...

    @abstractmethod
    def rows_read(self, rows_written: int) -> int: ...


class Orrery(Session):
    name = "Orrery"
    # The plan guard, the network and `auto` depend on measured times, so a seed would not replay with them.
    settings = ["orrery.tuning = advise", "orrery.tuning_guard = off", "orrery.tuning_network = off"]
    # How far parallel scans read ahead depends on the cores and on timing.
    settings += ["max_parallel_workers_per_gather = 0"]

    def total(self) -> int:
        return int(self.run("select sum(rows_scanned) from orrery.statements where statement not like '%rows_scanned%'")[0][0] or 0)

    def start_counting(self) -> None:
        self.before = self.total()

    def rows_read(self, rows_written: int) -> int:
        return self.total() - self.before


class Postgres(Session):
    name = "PostgreSQL"
    # The transaction's counters do not include what parallel workers read.
    settings = ["max_parallel_workers_per_gather = 0", "jit = off"]
    # After an asynchronous commit, the WAL writer's timing would decide which pages VACUUM marks all-visible, and so the plans.
    settings += ["synchronous_commit = on"]
    # ANALYZE samples 300 rows for each unit of this target. That is more than any table has, so nothing is left to chance.
    settings += ["default_statistics_target = 100"]
    COUNTERS = """
        select oid, pg_stat_get_xact_tuples_returned(oid), pg_stat_get_xact_numscans(oid),
            case when relkind = 'i' and relnatts > 1 then pg_stat_get_xact_blocks_fetched(oid) else 0 end
        from pg_class where oid >= 16384 and pg_stat_get_xact_blocks_fetched(oid) > 0"""
    PAGES_PER_DESCENT = 3
    ENTRIES_PER_PAGE = 150

    def plan(self, statement: Statement, values: Values) -> list[str]:
        """EXPLAIN EXECUTE counts as an execution and can switch to the generic plan, so a copy is explained in the mode that ran."""
        ((generic_plans,),) = self.run(f"select generic_plans from pg_prepared_statements where name = '{statement.shape}'")
        copy = replace(statement, shape="explained")
        self.prepare(copy)
        self.run(f"set plan_cache_mode = force_{'custom' if generic_plans == '0' else 'generic'}_plan")
        plan = super().plan(copy, values)
        self.run("deallocate explained; reset plan_cache_mode")
        return plan

    def counters(self) -> dict[str | None, list[int]]:
        return {oid: [int(it or 0) for it in counts] for oid, *counts in self.run(self.COUNTERS)}

    def start_counting(self) -> None:
        self.before = self.counters()

    def rows_read(self, rows_written: int) -> int:
        total = 0
        for oid, after in self.counters().items():
            rows, scans, pages = (new - old for new, old in zip(after, self.before.get(oid, [0, 0, 0]), strict=True))
            # A condition on an index's second column can read all entries and count only the matches. Its pages reveal that.
            leaf_pages = pages - self.PAGES_PER_DESCENT * (scans + rows_written) if scans else 0
            total += max(rows, leaf_pages * self.ENTRIES_PER_PAGE)
        return total
