"""Fills a template of `shapes` with names and parameters, and draws the parameters' values."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from .schema import Column, Schema, Table
from .shapes import CHOICES, CONDITIONS, SHAPES
from .types import COMPARABLE, converted

# PostgreSQL considers a generic plan from the sixth execution on.
EXECUTIONS = 7
Values = list[str | None]


@dataclass
class Statement:
    shape: str
    sql: str
    oids: list[int]
    executions: list[Values]
    tables: list[Table]

    @property
    def is_ordered(self) -> bool:
        before, found, _ = self.sql.rpartition("order by")
        return bool(found) and before.count("(") == before.count(")")


def generate(schema: Schema, seed: int, shape: str) -> Statement:
    # Orrery refuses row locks on a partitioned table (docs/reference/sql-support.md).
    tables = [it for it in schema.tables if not (it.partitions and "for update" in SHAPES[shape])]
    # Each shape has its own generator, so that `--only` and new shapes do not change a statement.
    builder = Builder(Random(f"{seed} {shape}"), tables, wants_plain_index="{predicate}" not in SHAPES[shape])
    sql = builder.fill(SHAPES[shape])
    executions = [builder.values() for _ in range(EXECUTIONS if builder.oids else 1)]
    return Statement(shape, sql, builder.oids, executions, [it for it in schema.tables if it.name in sql])


class Builder:
    def __init__(self, draw: Random, tables: list[Table], wants_plain_index: bool) -> None:
        self.draw = draw
        self.table, other = draw.sample(tables, 2)
        self.oids: list[int] = []
        self.sources: list[Callable[[int], str | None]] = []
        # Where PostgreSQL has no usable index either, only the answers are tested.
        (index,) = draw.choices(self.table.indexes, [6 if it.is_plain == wants_plain_index else 1 for it in self.table.indexes])
        columns, leading = self.table.columns, [it.columns[0] for it in self.table.indexes]
        a, b, *_ = *index.columns, draw.choice([it for it in columns if it is not index.columns[0]])
        self.columns = {it.name: it for it in columns} | {"a": a, "b": b}
        for family in COMPARABLE:
            self.columns[family] = next(it for it in [*leading[1:], *columns[3:]] if it.type.family == family)
        self.words = {word: draw.choice(choices) for word, choices in CHOICES.items()}
        self.words |= {role: f"t.{column.name}" for role, column in self.columns.items()}
        self.words |= {"t": self.table.name, "u": other.name, "key": index.key, "predicate": index.predicate}

    def fill(self, template: str) -> str:
        def expand(match: re.Match[str]) -> str:
            word, *roles = match[1].split()
            return self.fill(self.words[word] if word in self.words else getattr(self, word)(*(self.columns[it] for it in roles)))

        return re.sub(r"\{(.+?)\}", expand, template)

    def values(self) -> Values:
        """The values come from one row, so that conditions on several columns match something."""
        row = self.any_row()
        values = [source(row) for source in self.sources]
        if values and self.draw.random() < 0.12:
            values[self.draw.randrange(len(values))] = None
        return values

    def any_row(self) -> int:
        return self.draw.randrange(self.table.size)

    def parameter(self, source: Callable[[int], str | None], oid: int = 0) -> str:
        self.sources.append(source)
        self.oids.append(oid)
        return self.last()

    def last(self) -> str:
        return f"${len(self.oids)}"

    def where(self) -> str:
        return self.draw.choice(list(CONDITIONS.values()))

    def value(self, column: Column) -> str:
        """Some drivers declare a parameter's type, and others let the server infer it."""
        return self.parameter(column.value, self.draw.choice([0, column.type.oid]))

    def typed(self, column: Column) -> str:
        return f"{self.parameter(column.value)}::{column.type.base}"

    def above(self, column: Column) -> str:
        return self.parameter(lambda row: column.value(row, self.draw.choice([0, 1, 5, 20])))

    def constant(self, column: Column) -> str:
        """Mostly the constant of a partial index's predicate. With the other values, a plan on that index would lose rows."""
        return self.parameter(lambda _: column.type.value(self.draw.choice([1, 1, 1, 0, 2])))

    def other(self, column: Column) -> str:
        """A value of any type that can be compared with the column's."""
        if column.type.family not in COMPARABLE:
            return self.typed(column)
        target = self.draw.choice(COMPARABLE[column.type.family])
        return self.parameter(lambda row: converted(self.draw, column.value(row) or column.type.value(0), target)) + f"::{target}"

    def array(self, column: Column) -> str:
        def source(row: int) -> str:
            values = [column.value(self.any_row()) for _ in range(self.draw.choice([0, 1, 3, 12, 60]))]
            values += self.draw.choice([[], [None], [column.value(row)] * 2])
            return "{" + ",".join("NULL" if it is None else f'"{it}"' for it in values) + "}"

        base = column.type.base
        return f"{self.parameter(source)}::{self.draw.choice([base, 'bigint']) if 'int' in base else base}[]"

    def items(self, column: Column) -> str:
        return ", ".join(self.shifted(column, n) for n in range(self.draw.choice([2, 5, 9, 30, 120])))

    def rows(self, *columns: Column) -> str:
        return ", ".join("(" + ", ".join(self.shifted(it, n) for it in columns) + ")" for n in range(self.draw.choice([2, 12, 30])))

    def shifted(self, column: Column, n: int) -> str:
        return self.parameter(lambda row: column.value((row + n * 977) % self.table.size))

    def pattern(self, column: Column) -> str:
        def source(row: int) -> str:
            raw = column.value(row) or column.type.value(0)
            text = re.sub("[%_]", r"\\\g<0>", raw)
            return self.draw.choice([text[:-1] + "%", text + "%", text[:-2] + "_1%", text, raw + "%", "%" + raw[-3:], "é%", "%"])

        return self.parameter(source)

    def limit(self) -> str:
        return "20" if self.draw.random() < 0.4 else self.parameter(lambda _: str(self.draw.choice([0, 1, 10, 20, 50])))
