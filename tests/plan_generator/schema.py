"""Random tables, rows and indexes. Every table has `id`, a reference `ref`, a skewed `tenant`, and a column of each type family."""

from dataclasses import dataclass, field
from random import Random

from .types import BIGINT, INTEGER, STATES, TYPES, Type, literal

ACCOUNTS = 3500
ZONES = ["UTC", "America/New_York", "America/New_York", "Asia/Kolkata", "Pacific/Auckland"]


@dataclass
class Column:
    name: str
    type: Type
    ordinals: list[int | None]

    def value(self, row: int, offset: int = 0) -> str | None:
        ordinal = self.ordinals[row]
        return None if ordinal is None else self.type.value(ordinal + offset)


@dataclass
class Index:
    definition: str
    columns: list[Column]
    # The first key and the predicate are templates (see `shapes`), so that statements can match them.
    key: str = "{a}"
    predicate: str = "true"

    @property
    def is_plain(self) -> bool:
        return self.key == "{a}" and self.predicate == "true"


@dataclass
class Table:
    name: str
    size: int
    columns: list[Column]
    partitioning: str = ""
    partitions: list[str] = field(default_factory=list)
    indexes: list[Index] = field(default_factory=list)

    def definition(self) -> str:
        columns = ", ".join(f"{it.name} {it.type.name}{'' if None in it.ordinals else ' not null'}" for it in self.columns)
        return f"create table {self.name} ({columns}, primary key (id)){self.partitioning}"

    def script(self) -> list[str]:
        name = self.name
        rows = ["(" + ",".join(literal(it.value(row)) for it in self.columns) + ")" for row in range(self.size)]
        return [
            self.definition(),
            *(f"create table {name}_{n} partition of {name} {bounds}" for n, bounds in enumerate(self.partitions)),
            *(f"insert into {name} values {','.join(rows[at : at + 500])}" for at in range(0, self.size, 500)),
            *(index.definition for index in self.indexes),
            f"create view {name}_totals as select ref, count(*) as n, max(id) as latest from {name} group by ref",
            f"analyze {name}",
        ]


class Schema:
    def __init__(self, seed: int) -> None:
        draw = Random(seed)
        self.zone = draw.choice(ZONES)
        sizes = {"account": ACCOUNTS, "item": draw.randint(5000, 9000), "event": draw.randint(3500, 6000)}
        self.tables = [random_table(draw, name, size) for name, size in sizes.items()]
        partition(draw, self.tables[-1])

    def script(self) -> list[str]:
        start = [f"set timezone = '{self.zone}'", f"create type state as enum ({', '.join(map(literal, STATES))})"]
        return start + [sql for table in self.tables for sql in table.script()]


def random_table(draw: Random, name: str, size: int) -> Table:
    columns = [
        Column("id", draw.choice([INTEGER, BIGINT]), list(range(size))),
        Column("ref", draw.choice([INTEGER, BIGINT]), with_nulls(draw, [draw.randrange(ACCOUNTS) for _ in range(size)], [0, 0.01])),
        Column("tenant", INTEGER, [skewed(draw) for _ in range(size)]),
    ]
    types = [draw.choice([it for it in TYPES if it.family == family]) for family in ("number", "text", "time", "other")]
    for n, ty in enumerate(types + draw.sample(TYPES, 2)):
        columns.append(Column(f"c{n}", ty, with_nulls(draw, distribution(draw, size), [0, 0, 0, 0.003, 0.1, 0.9])))
    table = Table(name, size, columns)
    # Without a plain index on `ref`, correlated subqueries are quadratic on both engines.
    second = draw.choice(columns[2:])
    table.indexes.append(Index(f"create index {name}_ref on {name} (ref{draw.choice(['', ', ' + second.name])})", [columns[1], second]))
    for first in draw.sample(columns[2:], draw.randint(4, 6)):
        table.indexes.append(random_index(draw, table, first))
    return table


def skewed(draw: Random) -> int:
    return int(draw.paretovariate(0.8) - 1) % 1000


def distribution(draw: Random, size: int) -> list[int]:
    match draw.choice(["unique", "ascending", "uniform", "uniform", "skewed"]):
        case "unique":
            return draw.sample(range(size), size)
        case "ascending":
            return [row // 3 for row in range(size)]
        case "uniform":
            return draw.choices(range(draw.choice([60, 500, 3000])), k=size)
    return [skewed(draw) for _ in range(size)]


def with_nulls(draw: Random, ordinals: list[int], shares: list[float]) -> list[int | None]:
    share = draw.choice(shares)
    return [None if draw.random() < share else it for it in ordinals]


def random_index(draw: Random, table: Table, first: Column) -> Index:
    others = [it for it in table.columns if it is not first]
    index = Index("", [first, *draw.sample(others, draw.choice([0, 0, 1, 1, 2]))])
    keys = [it.name for it in index.columns]
    function = {"text": "lower", "number": "abs"}.get(first.type.family)
    if function and draw.random() < 0.25:
        keys[0], index.key = f"{function}({first.name})", f"{function}({{a}})"
    unique = "unique " if draw.random() < 0.25 else ""
    values = [it for it in map(first.value, range(table.size)) if it is not None]
    # A unique index of the partitioned table must contain its partition key.
    if unique and "id" not in keys and (table.name == "event" or index.key != "{a}" or len(set(values)) < len(values)):
        keys.append("id")
    orders = ["", "", "", "", " desc", " desc nulls last", " nulls first"]
    ordered = ", ".join(key + draw.choice(orders) for key in keys)
    index.definition = f"create {unique}index {table.name}_{first.name} on {table.name} ({ordered})"
    if draw.random() < 0.25:
        column = draw.choice(others[1:])
        test = draw.choice(["is null", "is not null", "= {}", "= {}", "> {}"])
        index.definition += f" where {column.name} {test.format(literal(column.type.value(1)))}"
        index.predicate = f"t.{column.name} {test.format(f'{{constant {column.name}}}')}"
    return index


def partition(draw: Random, table: Table) -> None:
    count = draw.choice([3, 6, 12])
    if draw.random() < 0.3:
        table.partitioning = " partition by hash (id)"
        table.partitions = [f"for values with (modulus {count}, remainder {n})" for n in range(count)]
    else:
        width = table.size // count
        table.partitioning = " partition by range (id)"
        table.partitions = [f"for values from ({n * width}) to ({(n + 1) * width})" for n in range(count - 1)]
        table.partitions.append(draw.choice(["default", f"for values from ({(count - 1) * width}) to (maxvalue)"]))
