"""Random schemas, and random queries over any schema whose references are known. `plan_samples.py` measures them."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from random import Random

from engines import Session

# A referring table, its column, and the table whose `id` that is.
Reference = tuple[str, str, str]
NUMBER_TYPES = ("smallint", "integer", "bigint", "numeric", "double precision")
# Each type, with a value made of an integer.
VALUES = [
    ("integer", "{}"),
    ("integer", "{}"),
    ("bigint", "{} * 1000::bigint"),
    ("numeric(12, 2)", "{} * 0.37"),
    ("numeric(12, 2)", "{} * 1.5"),
    ("double precision", "{} / 7.0::float8"),
    ("date", "date '2020-01-01' + {} % 3000"),
    ("timestamp", "timestamp '2020-01-01' + {} * interval '7 minutes'"),
    ("text", "left(md5({}::text), 8)"),
    ("varchar(80)", "'entry ' || md5({}::text)"),
]


def schema(random: Random, row_count: int) -> tuple[list[str], list[Reference]]:
    """Creates and fills eight tables of up to `row_count` rows. Each refers to some smaller ones."""
    sizes = sorted(int(row_count ** random.uniform(low, min(1, low + 0.25))) for low in (0.15, 0.3, 0.5, 0.6, 0.7, 0.8, 0.9, 1))
    width, statements, references = random.choice([3, 8, 24]), [], []

    def number(count: int, size: int) -> str:
        """Uniform, skewed, or in the order of the rows."""
        share = random.choice(["random()", "random()", "random() ^ 3", f"g / {size}::float8"])
        return f"floor({share} * {count})::int"

    for place, size in enumerate(sizes):
        columns = [("id integer", "g")]
        targets = random.sample(range(place), min(place, random.randint(place // 3, place * 2 // 3 + 1)))
        for target in targets:
            references.append((f"t{place}", f"r{target}", f"t{target}"))
            columns.append((f"r{target} integer", number(sizes[target], size)))
        for at in range(random.randint(2, width)):
            kind, value = random.choice(VALUES)
            value = value.format(number(2 + int(size ** random.random()), size))
            columns.append((f"c{at} {kind}", f"CASE WHEN random() > 0.1 THEN {value} END" if random.random() < 0.3 else value))
        key = f"r{targets[0]}, id" if place == len(sizes) - 1 and random.random() < 0.5 else "id"
        statements.append(f"CREATE TABLE t{place} ({', '.join(it[0] for it in columns)}, PRIMARY KEY ({key}))")
        statements.append(f"INSERT INTO t{place} SELECT {', '.join(it[1] for it in columns)} FROM generate_series(0, {size - 1}) g")
    return statements, references


@dataclass
class Column:
    name: str
    kind: str
    literals: list[str]
    """A sorted sample of its values."""


def read_columns(session: Session, table: str) -> Iterator[Column]:
    session.run(f"CREATE TABLE drawn AS SELECT * FROM {table} ORDER BY random() LIMIT 300")
    listed = "SELECT column_name, data_type FROM information_schema.columns WHERE table_name = $1 ORDER BY ordinal_position"
    for name, kind in session.run(listed, table):
        if rows := session.run(f"SELECT quote_literal({name}) FROM drawn WHERE {name} IS NOT NULL ORDER BY {name}"):
            yield Column(name, kind, [it[0] for it in rows])
    session.run("DROP TABLE drawn")


class Queries:
    def __init__(self, session: Session, references: list[Reference], random: Random) -> None:
        self.references, self.random = references, random
        tables = sorted({table for it in references for table in (it[0], it[2])})
        self.columns = {it: list(read_columns(session, it)) for it in tables}

    def indexes(self) -> list[str]:
        """On most references, and on some other columns."""
        keys = [(table, column) for table, column, _ in self.references if self.random.random() < 0.8]
        keys += [(table, self.random.choice(columns[1:]).name) for table, columns in self.columns.items() if self.random.random() < 0.5]
        return [f"CREATE INDEX ON {table} ({column})" for table, column in dict.fromkeys(keys)]

    def column(self, tables: list[str], is_number: bool = False) -> Column:
        table = self.random.choice(tables)
        column = self.random.choice([it for it in self.columns[table] if not is_number or it.kind in NUMBER_TYPES])
        return replace(column, name=f"{table}.{column.name}")

    def predicate(self, tables: list[str]) -> str:
        random, column = self.random, self.column(tables)
        name, values, at = column.name, column.literals, random.randrange(len(column.literals))
        if random.random() < 0.08:
            return f"({self.predicate(tables)} AND {self.predicate(tables)} OR {self.predicate(tables)})"
        if column.kind in ("text", "character varying") and random.random() < 0.3:
            return f"{name} LIKE '%{random.choice(['a', 'e1', 'an'])}%'"
        end = values[min(len(values) - 1, at + (len(values) >> random.randint(1, 7)))]
        listed = ", ".join(random.choices(values, k=random.randint(2, 8)))
        between = f"BETWEEN {values[at]} AND {end}"
        return f"{name} " + random.choice([f"= {values[at]}", f"<= {values[at]}", f">= {values[at]}", f"IN ({listed})", between, between])

    def neighbour(self, tables: list[str], may_fan_out: bool) -> tuple[str, str] | None:
        """A further table, and the condition that joins it."""
        found = [
            (target if table in tables else table, f"{table}.{column} = {target}.id")
            for table, column, target in self.references
            if (table in tables) != (target in tables) and (may_fan_out or table in tables)
        ]
        return self.random.choice(found) if found else None

    def source(self) -> tuple[list[str], str]:
        """Joined tables, and their FROM clause."""
        random = self.random
        tables = [random.choice(self.references)[random.choice([0, 0, 0, 2])]]
        text = f"FROM {tables[0]}"
        for _ in range(random.choice([0, 1, 1, 2, 2, 3, 4, 5])):
            if found := self.neighbour(tables, random.random() < (0.6 if len(tables) == 1 else 0.08)):
                tables.append(found[0])
                text += f" {random.choices(['', 'LEFT ', 'FULL '], [50, 6, 1])[0]}JOIN {found[0]} ON {found[1]}"
        return tables, text

    def where(self, tables: list[str]) -> str:
        random = self.random
        conditions = [self.predicate(tables) for _ in range(random.randint(random.random() < 0.8, 1 + min(3, len(tables))))]
        if random.random() < 0.15 and (found := self.neighbour(tables, True)):
            other, on = found
            own, theirs = self.column(tables, True).name, self.column([other], True).name
            inner = f"FROM {other} WHERE {self.predicate([other])}"
            forms = [f"EXISTS (SELECT {inner} AND {on})", f"NOT EXISTS (SELECT {inner} AND {on})", f"{own} IN (SELECT {theirs} {inner})"]
            forms += [f"{own} > (SELECT avg({theirs}) {inner})", f"{own} < (SELECT max({theirs}) {inner} AND {on})"]
            conditions.append(random.choice(forms))
        return f"WHERE {' AND '.join(conditions)}" if conditions else ""

    def aggregate(self, tables: list[str]) -> str:
        a, b = (self.column(tables[:2], True).name for _ in range(2))
        case = f"sum(CASE WHEN {self.predicate(tables)} THEN {a} ELSE 0 END)"
        forms = ["count(*)", f"sum({a})", f"avg({a})", f"max({a})", f"sum({a} - {b})", case, f"count(DISTINCT {a})"]
        return self.random.choices(forms, [4, 8, 3, 2, 2, 2, 1])[0]

    def query(self) -> str:
        random, (tables, source) = self.random, self.source()
        rows, others = (f"{source} {self.where(tables)}" for _ in range(2))
        keys = ", ".join(dict.fromkeys(self.column(tables[1:] or tables).name for _ in range(random.choice([1, 1, 2, 3, 5]))))
        sums = ", ".join(self.aggregate(tables) for _ in range(random.choice([1, 1, 2, 3, 6])))
        key, number, total = self.column(tables).name, self.column(tables, True).name, self.aggregate(tables)
        first, second = (f"(SELECT {key} AS k, {total} AS v {it} GROUP BY 1)" for it in (rows, others))
        limit = f"LIMIT {1 << random.randrange(9)}"
        window = f"{random.choice(['rank()', f'sum({number})', f'lag({number})'])} OVER (PARTITION BY {key} ORDER BY {number})"
        combine = random.choice(["UNION", "INTERSECT", "EXCEPT"])
        forms = {
            f"SELECT count(*) {rows}": 5,
            f"SELECT {sums} {rows}": 3,
            f"SELECT {keys}, {sums} {rows} GROUP BY {keys} ORDER BY {keys} {limit}": 3,
            f"SELECT {keys}, {sums} {rows} GROUP BY {keys} HAVING count(*) > 1 ORDER BY {total} DESC {limit}": 2,
            f"SELECT {keys}, {total} {rows} GROUP BY ROLLUP ({keys}) ORDER BY 1 {limit}": 1,
            f"SELECT {keys} {rows} ORDER BY {key} {limit}": 2,
            f"SELECT {keys}, {number} {rows} ORDER BY {key}": 1,
            f"SELECT {keys}, {number} {rows}": 1,
            f"SELECT {tables[0]}.* {rows} {limit}": 1,
            f"SELECT DISTINCT {keys} {rows}": 1,
            f"SELECT {key}, {window} {rows} ORDER BY 2 {limit}": 1,
            f"SELECT k, v, rank() OVER (ORDER BY v) FROM {first} a ORDER BY k {limit}": 1,
            f"SELECT count(*) FROM (SELECT {keys} {rows} {combine} SELECT {keys} {others}) a": 1,
            f"SELECT k, sum(v) FROM ({first} UNION ALL {second}) a GROUP BY k ORDER BY 2 {limit}": 1,
            f"SELECT k, a.v, b.v FROM {first} a JOIN {second} b USING (k) ORDER BY 2 {limit}": 1,
            f"WITH w AS {first} SELECT k FROM w WHERE v > (SELECT avg(v) FROM w) ORDER BY v {limit}": 1,
            f"SELECT * FROM (SELECT {total} {rows}) a, (SELECT {total} {others}) b": 1,
        }
        return random.choices(list(forms), list(forms.values()))[0]
