"""Reads the records of .slt files, and judges outcomes by the rules of the Rust runner (`tests/src/adapter.rs`)."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, get_args

from .connection import Connection, Row, ServerError

Engine = Literal["orrery", "postgresql"]
# The type OIDs of each letter, as in `Letter::of`. Any other type is R if it is one of ARRAY_TYPES, or else T.
OIDS_BY_LETTER = {
    "B": [16], "S": [21], "I": [23], "L": [20, 26], "F": [700], "D": [701], "N": [1700], "T": [18, 19, 25, 1042, 1043],
    "X": [17], "A": [1082], "C": [1083], "M": [1114], "Z": [1184], "V": [1186], "U": [2950], "J": [114, 3802],
}  # fmt: skip
TYPE_LETTERS = {oid: letter for letter, oids in OIDS_BY_LETTER.items() for oid in oids}
# The Rust API returns regclass and the other names of objects as text, and so too arrays of those, of enums
# and of rows. `Letter::of` also gives T to arrays of vectors.
ARRAY_TYPES = """
    select 1 from pg_catalog.pg_type whole join pg_catalog.pg_type element on element.oid = whole.typelem
    where whole.typlen = -1 and element.typcategory not in ('C', 'E', 'P')
        and element.typname !~ '^(reg(class|type|namespace|proc|procedure|role|operator)|vector|halfvec|sparsevec)$'"""


def type_letters(connection: Connection, oids: list[int]) -> str:
    """Asks the session that gave the columns, because their types may not be committed."""
    return "".join(TYPE_LETTERS.get(oid) or ("R" if connection.run(f"{ARRAY_TYPES} and whole.oid = {oid}").rows else "T") for oid in oids)


def show(value: str | None) -> str:
    """A value as the .slt files write it."""
    if value is None:
        return "NULL"
    if value == "":
        return "(empty)"
    return value.replace("\n", "\\n").replace("\r", "\\r").replace("\t", "\\t")


@dataclass(frozen=True)
class Rows:
    letters: str
    rows: list[Row]


@dataclass(frozen=True)
class Done:
    row_count: int | None


Outcome = Rows | Done | ServerError


class Record:
    """One record: its lines as they stand, what it runs, what it expects."""

    def __init__(self, lines: list[str], number: int) -> None:
        self.lines = lines
        self.number = number
        self.connection = "default"
        self.engines: set[Engine] = set(get_args(Engine))
        head_at = next((at for at, line in enumerate(lines) if line.startswith(("statement ", "query "))), None)
        if head_at is None:
            raise ValueError(f"line {number}: {lines[0]!r} begins no statement or query")
        self.marks = lines[:head_at]
        for mark in self.marks:
            match mark.split():
                case ["connection", name]:
                    self.connection = name
                case ["onlyif", engine] if engine in self.engines:
                    self.engines &= {engine}
                case ["skipif", engine] if self.engines > {engine}:
                    self.engines = {other for other in self.engines if other != engine}
                case _:
                    raise ValueError(f"line {number}: the mark {mark!r} is unknown, or leaves no engine to run the record")
        self.head = lines[head_at].split()
        body = lines[head_at + 1 :]
        cut = body.index("----") if "----" in body else len(body)
        self.sql = "\n".join(body[:cut])
        self.expected = [line.rstrip() for line in body[cut + 1 :]]

    def run(self, connection: Connection, temp: Path) -> Outcome:
        try:
            result = connection.run(self.sql.replace("__TEMP__", str(temp)))
        except ServerError as error:
            return error
        if result.oids is not None:
            return Rows(type_letters(connection, result.oids), result.rows)
        counted = re.search(r" (\d+)$", result.tag)
        return Done(int(counted[1]) if counted else None)

    def accepts(self, outcome: Outcome) -> bool:
        match self.head, outcome:
            case [_, "error", *words], ServerError() as error:
                pattern = " ".join(words)
                if re.fullmatch(r"\([0-9A-Z]{5}\)", pattern):
                    return pattern == f"({error.state})"
                return re.search(pattern, str(error)) is not None
            case [_, "error", *_], _:
                return False
            case ["statement", "ok"], Rows() | Done():
                return True
            case ["statement", "count", count], Done(row_count):
                return int(count) == (row_count or 0)
            case ["statement", "count", count], Rows(_, rows):
                return int(count) == len(rows)
            case ["query", wanted, *_], Rows(letters, rows):
                return re.fullmatch(wanted.replace("?", "."), letters) is not None and self.shown(rows) == self.expected
        return False

    def rendered(self, outcome: Outcome, with_position: bool = False) -> list[str]:
        """The lines that the record would have if it expected `outcome`."""
        results = []
        if isinstance(outcome, Rows):
            head = " ".join(["query", outcome.letters or "?", *(word for word in self.head[2:] if word.endswith("sort"))])
            results = ["----", *self.shown(outcome.rows)]
        elif isinstance(outcome, Done):
            head = "statement ok" if outcome.row_count is None else f"statement count {outcome.row_count}"
        elif with_position and outcome.position:
            head = f"statement error at {outcome.position} \\(SQLSTATE {outcome.state}\\)"
        else:
            head = f"statement error ({outcome.state})"
        return [*self.marks, head, *self.sql.split("\n"), *results]

    def shown(self, rows: list[Row]) -> list[str]:
        texts = [[show(value) for value in row] for row in rows]
        if "valuesort" in self.head:
            texts = sorted([value] for row in texts for value in row)
        elif "rowsort" in self.head:
            texts.sort()
        return [" ".join(row).rstrip() for row in texts]


def records(text: str) -> Iterator[Record]:
    """Only comments and blank lines are passed over. Any other line that is in no record raises ValueError."""
    lines = [*text.split("\n"), ""]
    at = 0
    while at < len(lines):
        if lines[at].strip() and not lines[at].startswith("#"):
            end = lines.index("", at)
            yield Record(lines[at:end], at + 1)
            at = end
        at += 1
