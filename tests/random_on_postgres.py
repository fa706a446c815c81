#!/usr/bin/env python3
"""Runs random statements on Orrery and on PostgreSQL, and says where their rows differ.

    python3 tests/random_on_postgres.py [--port 5432] [--from 1] [--seeds 20] [--statements 150] [--reduce]

It needs the Python module `orrerydb` (docs/clients/python.md), and starts a scratch PostgreSQL 15 unless `--port` names one. A
seed is a few tables with rows, then queries, and writes whose tables are compared after each. A finding is printed with its
seed; `--print` shows a seed's script and runs nothing, `--reduce` looks for a smaller statement that shows the same. The exit
status is 1 when there was a finding.

The differential test in Rust (`tests/src/differential`) compares with SQLite, so it leaves out whatever SQLite says in another
way. That is what this one is made of: arrays, jsonb, intervals, numeric scales, grouping sets, frames, LATERAL, FULL JOIN,
MERGE, generated columns, enums, short columns beside longer literals, functions in FROM by the names of their aliases, arms that
would fail and are not reached, relations of one name in several schemas, temporary ones, and parameters.

What counts as equal: the same rows in any order, and 2 for 2.00 where one of equal values stays. Not findings: statements
that only PostgreSQL refuses (it computes constants of rows that never come, and wants equalities in FULL JOIN),
constraints that only one of them finds broken on the way (rows change one after the other, and no order is promised), stated limits, and
the length that CREATE TABLE AS gives a text of which PostgreSQL knew beforehand which arm it comes from.
"""

import argparse
import datetime
import random
import re
import struct
import sys
import time
from collections.abc import Iterator
from contextlib import nullcontext
from decimal import Decimal
from typing import Any, NamedTuple

from postgres_oracle.connection import Address, Connection, ServerError
from postgres_oracle.scratch import add_server_arguments, postgres_for

try:
    import orrerydb
except ImportError:
    sys.exit("the Python module orrerydb is not installed: docs/clients/python.md says how")

# Columns by table: the name and its kind.
TABLES = {
    "a": [("id", "int"), ("i", "int"), ("n", "num"), ("s", "text"), ("d", "date"), ("f", "bool")],
    "b": [("id", "int"), ("i", "int"), ("s", "text"), ("t", "time"), ("v", "span"), ("r", "ints")],
    "c": [("id", "int"), ("i", "int"), ("j", "json"), ("w", "texts"), ("n", "num")],
    "e": [("id", "int"), ("c", "char"), ("u", "short"), ("z", "small"), ("k", "fee"), ("m", "mood"), ("l", "moods")],
    "o": [("id", "int"), ("m", "mood"), ("s", "text")],
    "v": [("i", "int"), ("n", "num"), ("s", "text")],
}
# Tables of this name are in both schemas of the path; `o` is in the second alone.
TWICE = ["a", "e"]
# Written to; `w` has keys and checks, `p` has partitions, `m` has an enum in its key.
WRITTEN = {
    "w": [("id", "int"), ("i", "int"), ("n", "num"), ("s", "text"), ("d", "date"), ("r", "ints")],
    "p": [("id", "int"), ("i", "int"), ("s", "text")],
    "m": [("id", "int"), ("m", "mood"), ("c", "char"), ("z", "small"), ("k", "fee")],
}
TYPES = {"int": "int", "num": "numeric(8,2)", "text": "text", "date": "date", "bool": "bool", "time": "timestamp",
         "span": "interval", "ints": "int[]", "texts": "text[]", "json": "jsonb",
         "char": "char(3)", "short": "varchar(3)", "small": "smallint", "fee": "numeric(3,1)", "mood": "mood", "moods": "mood[]"}
LITERALS = {
    "int": ["-2", "0", "1", "2", "3", "5", "8"],
    "num": ["0.5", "1.50", "2", "-3.1", "100.01"],
    "text": ["'a'", "'ab'", "'b'", "''", "'B%'", "'_b%'", "'10'", "'x y'"],
    "date": ["date '2024-01-15'", "date '2024-02-29'", "date '2024-04-01'"],
    "bool": ["true", "false"],
    "time": ["timestamp '2024-01-15 12:00'", "timestamp '2024-03-31 23:30'"],
    "span": ["interval '1 day'", "interval '5 hours'", "interval '1 month'", "interval '-3 days'"],
    "ints": ["array[1,2]", "'{3}'::int[]", "array[]::int[]", "array[1,null]"],
    "texts": ["array['a','z']", "array['x',null,'y']"],
    "json": ["""'{"a": 2}'::jsonb""", "'[1, 2]'::jsonb", "'null'::jsonb", """'{"b": {"c": "x"}, "a": null}'::jsonb"""],
    # What a column of the type has no room for may still stand beside it.
    "char": ["'a'", "'ab '", "'abcd'", "'b'::char(3)", "'ab'::char(3)"],
    "short": ["'a'", "'ab '", "'abcd'", "'10'", "'ab'::varchar(3)"],
    "small": ["0", "-3", "40000", "'2'", "2::smallint", "7::smallint"],
    "fee": ["2.45", "'2.5'", "99.95", "100", "-0.05", "2.5::numeric(3,1)", "7::numeric(3,1)"],
    "mood": ["'ok'", "'sad'", "'ok'::mood", "'sad'::mood", "'glad'::mood"],
    "moods": ["'{ok,sad}'::mood[]", "array['ok','glad']::mood[]", "array['sad'::mood, null]", "'{}'::mood[]"],
}
# In `public`, for all seeds: Orrery stores definitions without the schema of a type only there.
MOOD = "create type public.mood as enum ('sad', 'ok', 'glad')"
# What columns hold, where that is less than what stands beside them.
HELD = {"char": ["'a'", "'ab '", "'b'", "'abc'"], "short": ["'a'", "'ab '", "'ab'", "'10'"], "small": ["0", "-3", "2", "7"],
        "fee": ["2.5", "2.45", "-0.1", "99.9", "7"], "mood": ["'ok'", "'sad'", "'glad'"]}
# Parameters.
VALUES = {
    "int": [-2, 0, 1, 3, 40000], "num": [Decimal("0.5"), Decimal("2.00"), Decimal(3)], "text": ["a", "ab", "", "10"],
    "date": [datetime.date(2024, 1, 15), datetime.date(2024, 2, 29)], "bool": [True, False], "time": [datetime.datetime(2024, 1, 15, 12)],
    "ints": [[1, 2, 70000], [3, 70000]], "char": ["a", "ab ", "abcd"], "short": ["a", "ab", "abcd"], "small": [2, 7, 40000],
    "fee": [Decimal("2.5"), Decimal("2.45"), 7], "mood": ["ok", "sad"],
}
# What a value of a kind may be: {kind} is another expression, {=kind} a literal, {@kind} one expression that stands in several places.
EXPRESSIONS = {
    "any": ["case when {bool} then {same} end", "case when {bool} then {same} when {bool} then {same} else {same} end",
            "coalesce({same}, {same})", "nullif({same}, {same})", "greatest({same}, {same})", "least({same}, {same})",
            "coalesce({same}, {=same})", "case when {@int} = 0 then {same} when 6 / {@int} > 1 then {same} else {=same} end"],
    "int": ["({int} + {int})", "({int} - {int})", "({int} * {int})", "({int} / nullif({int}, 0))", "mod({int}, nullif({int}, 0))",
            "abs({int})", "({int} & {int})", "length({text})", "position({text} in {text})", "({date} - {date})",
            "extract(month from {date})::int", "extract(dow from {time})::int", "extract(week from {date})::int",
            "cardinality({ints})", "({ints})[1]", "array_position({ints}, {int})", "({num})::int", "({bool})::int",
            "width_bucket({int}, 0, 10, 4)", "cardinality({texts})", "({small})::int", "({small} + {int})", "length({char})",
            "octet_length({short})", "array_position({moods}, {mood})", "cardinality({moods})",
            "(case when {@int} <> 0 then 12 / {@int} else {int} end)", "coalesce({=int}, 1 / ({int} - {int}))",
            "(case when {@text} ~ '^[0-9]+$' then ({@text})::int end)"],
    "num": ["({num} + {num})", "({num} - {int})", "({num} * {num})", "({num} / nullif({num}, 0))", "round({num}, 1)", "trunc({num})",
            "floor({num})", "abs({num})", "({int})::numeric", "mod({num}, 3)", "(extract(epoch from {span}) / 1000000)",
            "({fee} + {num})", "({fee})::numeric"],
    "text": ["({text} || {text})", "({text} || {int})", "upper({text})", "substr({text}, 1, 2)", "left({text}, -1)", "({int})::text",
             "({num})::text", "({date})::text", "concat({text}, {int}, {num})", "replace({text}, {text}, {text})",
             "lpad({text}, 3, {text})", "split_part({text}, {=text}, 1)", "reverse({text})", "initcap({text})",
             "regexp_replace({text}, '[ab]+', 'X', 'g')", "to_char({time}, 'YYYY-MM Dy HH24')", "to_char({num}, 'FM990.00')",
             "array_to_string({ints}, ',', '*')", "({texts})[1]", "({json} ->> 'a')", "({json} #>> '{{b,c}}')", "jsonb_typeof({json})",
             "({mood})::text", "({char})::text", "({char} || {short})", "({short} || {int})", "upper({char})",
             "concat({char}, {mood}, {fee})",
             "pg_typeof({small})::text", "pg_typeof({fee})::text", "pg_typeof({char})::text", "pg_typeof({mood})::text"],
    "date": ["({date} + 30)", "({date} - 1)", "({time})::date", "make_date(2024, 2, 28)"],
    "bool": ["({int} = {int})", "({int} < {int})", "({num} >= {num})", "({text} = {text})", "({text} < {text})", "({date} > {date})",
             "({time} <= {time})", "({span} = {span})", "({span} < {span})", "({ints} = {ints})", "({ints} < {ints})", "({ints} @> {ints})",
             "({ints} && {ints})", "({int} = any ({ints}))", "({int} > all ({ints}))", "({bool} and {bool})", "({bool} or {bool})",
             "(not {bool})", "({bool} is not true)", "({bool} is unknown)", "({int} is null)", "({text} is not null)",
             "({int} is distinct from {int})", "({int} in ({int}, {=int}, {=int}))", "({int} not in ({=int}, {int}))",
             "({int} between {int} and {int})", "({int} between symmetric {int} and {int})", "({text} like {=text})",
             "({text} ~ '^[ab]')", "(({int}, {text}) = ({int}, {text}))", "(({int}, {text}) < ({int}, {text}))",
             "({json} @> {json})", "jsonb_exists({json}, 'a')", "({json} = {json})", "({text} = any ({texts}))",
             "jsonb_path_exists({json}, '$.a ? (@ == 2)')", "({char} = {=char})", "({char} < {char})", "({char} = {text})",
             "({char} in ({=char}, {char}, {=char}))", "({char} like {=text})", "({short} = {=short})", "({short} = {char})",
             "({short} > {=short})", "({short} in ({=short}, {=short}))", "({small} = {=small})", "({small} < {=small})",
             "({small} in ({=small}, {=small}, {small}))", "({small} between {=small} and {int})", "({fee} = {=fee})", "({fee} <= {=fee})",
             "({fee} in ({=fee}, {num}))", "({mood} = {=mood})", "({mood} < {=mood})", "({mood} >= {mood})",
             "({mood} in ({=mood}, {mood}))",
             "({mood} not in ({=mood}, {=mood}))", "({mood} between {=mood} and {mood})", "({mood} is distinct from {=mood})",
             "({char} = any ({texts}))", "({text} = any (array[{char}, {char}]))", "({short} = any (array[{char}, {=char}]))",
             "({fee} = any (array[{num}, {=fee}]))", "({small} <> all ({ints}))", "({mood} = any ({moods}))", "({mood} <= all ({moods}))",
             "({moods} @> {moods})", "({moods} < {moods})", "({moods} > '{{ok}}')", "({moods} = {=moods})",
             "(({mood}, {int}) < ({=mood}, {int}))", "({@int} is null or {int} = {@int})", "({@text} is null or {text} >= {@text})",
             "({@mood} is not null and {mood} < {@mood})", "({@int} <> 0 and 12 / {@int} > {int})", "({@int} = 0 or 12 / {@int} < {int})"],
    "time": ["({time} + {span})", "({date} - {span})", "date_trunc('month', {time})", "date_trunc('week', {time})", "({date})::timestamp",
             "date_bin('7 days', {time}, timestamp '2024-01-01')"],
    "span": ["({span} + {span})", "({span} * 2)", "({time} - {time})", "justify_days({span})", "age({time}, {time})"],
    "ints": ["({ints} || {ints})", "({ints} || {int})", "array_remove({ints}, {int})", "array[{int}, {int}]", "({ints})[1:2]",
             "array_replace({ints}, 1, {int})"],
    "texts": ["array_append({texts}, {text})", "string_to_array({text}, {=text})", "regexp_split_to_array({text}, '[ab]')"],
    "json": ["({json} -> 'a')", "({json} -> 0)", "({json} #> '{{b,c}}')", "to_jsonb({text}::text)", "to_jsonb({ints})",
             "jsonb_build_object('k', {int}, 'l', {text})", "jsonb_strip_nulls({json})", "jsonb_path_query_first({json}, '$.b.c')"],
    "char": ["({char})::char(2)", "({text})::char(3)", "({short})::char(5)", "({mood})::char(3)"],
    "short": ["({char})::varchar(2)", "({text})::varchar(3)", "({int})::varchar(2)"],
    "small": ["({small} + {small})", "({small} * 2::smallint)", "({small} / nullif({small}, 0))", "abs({small})",
              "({small} & {small})"],
    "fee": ["({fee} + {fee})", "({fee} * {small})", "({small})::numeric(7,1)", "round({fee})"],
    "mood": ["enum_first({mood}::mood)", "enum_last({mood}::mood)", "({moods})[1]", "(({mood})::text)::mood"],
    "moods": ["array[{mood}, {mood}]", "array_append({moods}, {mood})", "({moods} || {moods})", "enum_range(null::mood, 'ok')",
              "array_remove({moods}, {mood})", "({moods})[2:]"],
}
AGGREGATES = {
    "int": ["count(*)::int", "count({int})::int", "count(distinct {text})::int", "max({int})", "min({int})", "sum({int})::int",
            "rank({=int}) within group (order by {int})::int", "count(distinct {mood})::int"],
    "num": ["sum({num})", "avg({num})::numeric(20,4)", "avg(distinct {int})::numeric(20,4)", "max({num})",
            "(percentile_cont(0.5) within group (order by {int}))::numeric(20,4)"],
    "text": ["min({text})", "string_agg({text}, ',' order by {int}, id)", "percentile_disc(0.3) within group (order by {text})",
             "string_agg({text}, ',' order by {mood} desc, id)"],
    "bool": ["bool_and({bool})", "bool_or({bool})"],
    "ints": ["array_agg({int} order by id)"],
    "date": ["max({date})"],
    "char": ["max({char})", "min({char})"],
    "small": ["max({small})", "min({small})", "bit_or({small})"],
    "fee": ["max({fee})", "sum({fee})"],
    "mood": ["max({mood})", "min({mood})", "percentile_disc(0.5) within group (order by {mood}::mood)",
             "mode() within group (order by {mood}::mood)"],
    "moods": ["max({moods})", "min({moods})", "array_agg(distinct {mood}::mood)", "array_agg({mood}::mood order by {mood}, id)"],
}
# Kinds that can be compared, though a column of one cannot hold the other.
PAIRS = [("char", "text"), ("text", "char"), ("short", "char"), ("fee", "num"), ("num", "small"), ("small", "int"), ("mood", "mood")]
# Functions in FROM, and the kinds of their columns.
FUNCTIONS = [
    ("generate_series({=int}, 3)", ["int"]), ("generate_series({date}, {date} + 2, interval '1 day')", ["time"]),
    ("unnest({ints})", ["int"]), ("unnest({texts})", ["text"]), ("unnest({moods})", ["mood"]), ("unnest(enum_range(null::mood))", ["mood"]),
    ("string_to_table({text}, {=text})", ["text"]), ("jsonb_path_query({json}, '$.*')", ["json"]),
    ("unnest({ints}, {moods})", ["int", "mood"]),
    ("rows from (generate_series(1, 2), unnest({texts}))", ["int", "text"]),
    ("jsonb_each_text(case jsonb_typeof({@json}) when 'object' then {@json} end)", ["text", "text"]),
]
# Ways to ask for a query's rows as texts.
ASKED = [
    "select x::text from ({query}) x", "select x::text from ({query}) x", "select x::text from ({query}) x({names}) where x is not null",
    "select row_to_json(x)::text from ({query}) x({names})", "with x({names}) as materialized ({query}) select x::text from x",
    "select x::text from (values (1), (2)) y(i) left join ({query}) x on i = 1", "select count(x)::text from ({query}) x",
    "select x::text from (values (1)) y(i), lateral ({query}) x",
    "select x::text from ({query}) x({names}) where {condition}", "select x::text from ({query}) x({names}) where {condition}",
    "with x({names}) as ({query}) select x::text from x where {condition}",
    "select x::text from ({query}) x({names}) order by k0 desc nulls last, x::text limit {count} offset {count}",
    "select string_agg(x::text, ' ' order by k0, x::text) from ({query}) x({names})",
    "select x::text from ({query}) x({names}) order by k0 fetch first {count} rows with ties",
]
COLUMN_TYPES = ("select string_agg(format_type(atttypid, atttypmod), ', ' order by attnum) from pg_attribute "
                "where attrelid = '{table}'::regclass and attnum > 0")
FRAMES = ["", "", "rows between 2 preceding and current row", "rows between 1 preceding and 1 following exclude current row",
          "groups between 1 preceding and 1 following", "range between 1 preceding and 2 following",
          "range between unbounded preceding and 1 preceding", "groups between current row and unbounded following exclude ties"]


class Statement(NamedTuple):
    """A statement that answers one column of text, or nothing."""

    sql: str
    values: tuple[Any, ...] = ()
    # What it changes.
    table: str | None = None

    def __str__(self) -> str:
        return f"{self.sql};{f' -- {self.values}' if self.values else ''}"

    def numbered(self) -> "Statement":
        """With those of its parameters alone that are in the text."""
        used = sorted({int(number) for number in re.findall(r"\$(\d+)", self.sql)})
        sql = re.sub(r"\$(\d+)", lambda match: f"${used.index(int(match[1])) + 1}", self.sql)
        return Statement(sql, tuple(self.values[number - 1] for number in used), self.table)


class Script:
    """The statements of a seed."""

    def __init__(self, seed):
        self.draw = random.Random(seed)
        self.name_count = 0
        self.relations = dict(TABLES)
        self.schemas = f"random_{seed}", f"other_{seed}"
        # One may not read two tables of one name.
        self.is_view = False
        # Of the statement in work, where it has any: each with its kind.
        self.values: list[tuple[str, Any]] | None = None

    def chance(self, share):
        return self.draw.random() < share

    def name(self):
        self.name_count += 1
        return f"q{self.name_count}"

    def literal(self, kind: str) -> str:
        if self.values is not None and kind in VALUES and self.chance(0.5):
            known = [number for number, (its, _) in enumerate(self.values, 1) if its == kind]
            if known and self.chance(0.4):
                return f"${self.draw.choice(known)}"
            self.values.append((kind, self.draw.choice(VALUES[kind])))
            return f"${len(self.values)}"
        return self.draw.choice(LITERALS[kind])

    def expression(self, scope, kind, depth=0):
        """`scope`: (text, kind) of each column that can be named."""
        columns = [text for text, its in scope if its == kind]
        if depth > 2 or self.chance(0.45):
            return self.draw.choice(columns) if columns and self.chance(0.8) else self.literal(kind)
        if kind == "bool" and depth < 2 and self.chance(0.1):
            return self.subquery(scope)
        template = self.draw.choice(EXPRESSIONS["any" if self.chance(0.12) else kind])
        return self.filled(template, scope, kind, depth)

    def filled(self, template, scope, kind=None, depth=0):
        repeated = {}

        def part(match):
            how, wanted = match.groups()
            wanted = kind if wanted == "same" else wanted
            if how == "=":
                return self.literal(wanted)
            if how == "@":
                if wanted not in repeated:
                    repeated[wanted] = self.expression(scope, wanted, depth + 1)
                return repeated[wanted]
            return self.expression(scope, wanted, depth + 1)

        return re.sub(r"(?<!\{)\{([=@]?)(\w+)\}", part, template).replace("{{", "{").replace("}}", "}")

    def subquery(self, scope):
        name = self.name()
        table = self.draw.choice(list(self.relations))
        own = [(f"{name}.{column}", kind) for column, kind in self.relations[table]]
        body = f"from {table} {name} where {self.expression(own + scope, 'bool', 1)}"
        outside = [text for text, kind in scope if kind == "int"]
        inside = [text for text, kind in own if kind == "int"]
        if inside and outside and self.chance(0.7):
            body += f" and {self.draw.choice(inside)} = {self.draw.choice(outside)}"
        kind, other = self.draw.choice([("int", "int"), ("int", "int"), *PAIRS])
        value, inner = self.expression(scope, kind, 2), self.expression(own, other, 2)
        return self.draw.choice([
            f"exists (select {body})", f"(not exists (select {body}))", f"({value} in (select {inner} {body}))",
            f"({value} not in (select {inner} {body}))", f"({value} > all (select {inner} {body}))",
            f"((select count(*) {body}) = {self.expression(scope, 'int', 2)})", f"((select max({inner}) {body}) < {value})"])

    def table(self, depth):
        """A table or subquery for FROM, and its columns."""
        name = self.name()
        if depth < 2 and self.chance(0.2):
            kinds, query = self.query(depth + 1)
            names = [f"k{place}" for place in range(len(kinds))]
            return f"({query}) {name}({', '.join(names)})", [(f"{name}.{it}", kind) for it, kind in zip(names, kinds)]
        if self.chance(0.12):
            return self.function([])
        if self.chance(0.06):
            kinds = [self.draw.choice(list(TYPES)) for _ in range(2)]
            rows = ", ".join(f"({', '.join(self.expression([], kind, 2) for kind in kinds)})" for _ in range(self.draw.randint(1, 3)))
            return f"(values {rows}) {name}(k0, k1)", [(f"{name}.k{place}", kind) for place, kind in enumerate(kinds)]
        table = self.draw.choice(list(self.relations))
        scope = [(f"{name}.{column}", kind) for column, kind in self.relations[table]]
        if self.chance(0.1):
            # The row as a value.
            scope.append(self.draw.choice([(f"{name}::text", "text"), (f"to_jsonb({name})", "json"), (f"({name} is null)", "bool")]))
        if table in TWICE and not self.is_view and self.chance(0.2):
            table = f"{self.draw.choice(self.schemas)}.{table}"
        return f"{table} {name}", scope

    def function(self, scope: list[tuple[str, str]]) -> tuple[str, list[tuple[str, str]]]:
        """A function in FROM that may read `scope`, and its columns."""
        name = self.name()
        template, kinds = self.draw.choice(FUNCTIONS)
        call = self.filled(template, scope, depth=1)
        if len(kinds) == 1 and self.chance(0.5):
            # Its alias is the name of the column, too.
            return f"{call} {name}", [(name, kinds[0]), (f"{name}.{name}", kinds[0])]
        columns = [(f"{name}.k{place}", kind) for place, kind in enumerate(kinds)]
        names = ", ".join(f"k{place}" for place in range(len(kinds)))
        if self.chance(0.3):
            return f"{call} with ordinality {name}({names}, n)", [*columns, (f"{name}.n::int", "int"), (f"{name}::text", "text")]
        # The row of a function that gives single values is that value.
        return f"{call} {name}({names})", [*columns, (name, kinds[0]) if len(kinds) == 1 else (f"{name}::text", "text")]

    def joined(self, depth):
        text, scope = self.table(depth)
        for _ in range(self.draw.choice([0, 0, 1, 1, 2])):
            if depth < 2 and self.chance(0.1):
                kinds, query = self.query(depth + 1, scope)
                name = self.name()
                names = [f"k{place}" for place in range(len(kinds))]
                text += f" left join lateral ({query}) {name}({', '.join(names)}) on true"
                scope = scope + [(f"{name}.{it}", kind) for it, kind in zip(names, kinds)]
                continue
            if self.chance(0.08):
                call, columns = self.function(scope)
                text += f" cross join {call}" if self.chance(0.5) else f" left join {call} on true"
                scope = scope + columns
                continue
            other, columns = self.table(depth)
            left = [it for it, kind in scope if kind == "int"]
            right = [it for it, kind in columns if kind == "int"]
            how = self.draw.choice(["join", "left join", "left join", "right join", "full join"])
            if not left or not right:
                text += f" cross join {other}"
            else:
                text += f" {how} {other} on {self.draw.choice(left)} = {self.draw.choice(right)}"
                if how != "full join" and self.chance(0.4):
                    text += f" and {self.expression(scope + columns, 'bool', 1)}"
            scope = scope + columns
        return text, scope

    def query(self, depth=0, outside=()):
        """The kinds of a query's columns, and the query."""
        source, scope = self.joined(depth)
        seen = scope + list(outside)
        condition = f" where {self.expression(seen, 'bool')}" if self.chance(0.7) else ""
        draw = self.draw.random()
        if draw < 0.3:
            return self.grouped(source, scope, condition)
        if draw < 0.4 and depth == 0:
            return self.over_windows()
        kinds = [self.draw.choice(list(EXPRESSIONS)[1:]) for _ in range(self.draw.randint(1, 3))]
        items = ", ".join(self.expression(seen, kind) for kind in kinds)
        if self.chance(0.05):
            several, kind = self.draw.choice([("generate_series(1, 2)", "int"), ("unnest({ints})", "int"), ("unnest({moods})", "mood")])
            items, kinds = f"{items}, {self.filled(several, seen, depth=1)}", [*kinds, kind]
        distinct = "distinct " if self.chance(0.15) else ""
        query = f"select {distinct}{items} from {source}{condition}"
        if depth < 2 and self.chance(0.2):
            other, its = self.joined(depth + 1)
            how = self.draw.choice(["union", "union all", "intersect", "intersect all", "except", "except all"])
            query += f" {how} select {', '.join(self.expression(its, kind, 1) for kind in kinds)} from {other}"
        if depth == 0 and self.chance(0.1):
            names = ", ".join(f"k{place}" for place in range(len(kinds)))
            query = f"with x({names}) as ({query}) select {names} from x union all select {names} from x"
        return kinds, query

    def grouped(self, source, scope, condition):
        # The order inside an aggregate needs a tie-breaker: one table's rows, numbered.
        table = self.draw.choice(["a", "b", "c", "e"])
        if self.chance(0.5):
            source, scope = table, TABLES[table]
            condition = f" where {self.expression(scope, 'bool')}" if condition else ""
        can_order = source == table
        keys = [it for it in scope if it[1] in ("int", "text", "bool", "date", "char", "short", "small", "fee", "mood")]
        keys = self.draw.sample(keys, min(len(keys), self.draw.randint(0, 2)))
        kinds = [kind for _, kind in keys]
        items = [text for text, _ in keys]
        for _ in range(self.draw.randint(1, 2)):
            kind = self.draw.choice(list(AGGREGATES))
            choices = [it for it in AGGREGATES[kind] if can_order or "id" not in it] or ["null::int[]"]
            call = self.filled(self.draw.choice(choices), scope, depth=1)
            if self.chance(0.2) and call.startswith(("max(", "min(", "bool")):
                call += f" filter (where {self.expression(scope, 'bool', 1)})"
            items.append(call)
            kinds.append(kind)
        names = ", ".join(text for text, _ in keys)
        forms = [names, names, f"rollup({names})", f"cube({names})", f"grouping sets (({names}), ())"]
        group = f" group by {self.draw.choice(forms)}" if keys else ""
        having = " having count(*) > 1" if self.chance(0.2) else ""
        return kinds, f"select {', '.join(items)} from {source}{condition}{group}{having}"

    def over_windows(self):
        table = self.draw.choice(["a", "b", "c", "e"])
        scope = TABLES[table]
        kinds, items = ["int"], ["id"]
        for _ in range(self.draw.randint(1, 2)):
            frame = self.draw.choice(FRAMES)
            # Rows that are equal in the order come in any: only a key gives ROWS and its kin one answer.
            key = "id" if frame.startswith("rows") or not frame else f"{self.expression(scope, 'int', 1)} + 0"
            call = self.filled(self.draw.choice(["sum({int})", "count(*)", "max({int})", "min({int})", "max({mood})"]), scope, depth=1)
            if key == "id":
                functions = ["lag({int}, 2)", "last_value({int})", "nth_value({int}, 2)", "row_number()", "ntile(3)"]
                call = self.draw.choice([call, self.filled(self.draw.choice(functions), scope, depth=1)])
            partition = f"partition by {self.expression(scope, self.draw.choice(['text', 'mood']), 1)} " if self.chance(0.5) else ""
            items.append(f"{call} over ({partition}order by {key} {frame})")
            kinds.append("num")
        return kinds, f"select {', '.join(items)} from {table} where {self.expression(scope, 'bool')}"

    def asked(self):
        """A query whose rows are one text each."""
        kinds, query = self.query()
        names = [f"k{place}" for place in range(len(kinds))]
        condition = self.expression(list(zip(names, kinds)), "bool")
        count = self.literal("int").lstrip("-")
        return self.draw.choice(ASKED).format(query=query, names=", ".join(names), condition=condition, count=count)

    def statements(self, count: int) -> Iterator[Statement]:
        for _ in range(count):
            draw = self.draw.random()
            if draw < 0.01:
                path = ", ".join(self.draw.sample(self.schemas, 2))
                yield Statement(f"select set_config('search_path', '{path}, public', false)")
            elif draw < 0.03:
                yield self.temporary()
            elif draw < 0.05:
                name = self.name()
                yield Statement(f"create temp table {name} as {self.query()[1]}", table=name)
                yield Statement(f"drop table if exists {name}")
            else:
                self.values = [] if self.chance(0.2) else None
                table, sql = self.write() if self.chance(0.3) else (None, self.asked())
                yield Statement(sql, tuple(value for _, value in self.values or ()), table).numbered()
                self.values = None

    def temporary(self) -> Statement:
        """A temporary table comes or goes before the one that has its name."""
        table = self.draw.choice(["a", "b", "e"])
        source = table if self.chance(0.2) else f"{self.schemas[0]}.{table}"
        made = f"create temp table {table} as select * from {source} {table} where {self.expression(TABLES[table], 'bool')}"
        return Statement(self.draw.choice([made, f"drop table if exists pg_temp.{table}"]), table=table)

    def views(self):
        """Views of queries, which others then read."""
        for name in ("r", "q"):
            self.is_view = True
            kinds, query = self.query(1)
            self.is_view = False
            columns = [(f"k{place}", kind) for place, kind in enumerate(kinds)]
            yield Statement(f"create view {name}({', '.join(it for it, _ in columns)}) as {query}", table=name)
            self.relations[name] = columns

    def write(self):
        """A statement that changes a table, and the table."""
        table = self.draw.choice(["w", "w", "p", "m"])
        columns = WRITTEN[table]
        own = [(f"{table}.{name}", kind) for name, kind in columns]
        name, kind = self.draw.choice(columns)
        other = [(f"a.{it}", its) for it, its in TABLES["a"]]
        names = ", ".join(it for it, _ in columns)
        values = lambda scope: ", ".join(self.expression(scope, its, 1) for _, its in columns[1:])
        draw = self.draw.random()
        if draw < 0.35:
            rows = ", ".join(f"({self.draw.randint(0, 14)}, {values([])})" for _ in range(self.draw.randint(1, 4)))
            conflict = ""
            if table == "w":
                excluded = own + [(f"excluded.{it}", its) for it, its in columns]
                update = f"do update set {name} = {self.expression(excluded, kind, 1)}"
                conflict = " on conflict " + self.draw.choice(["do nothing", "(id) " + update])
            elif table == "m" and self.chance(0.5):
                conflict = " on conflict (m, id) do update set z = excluded.z, c = m.c"
            return table, f"insert into {table}({names}) values {rows}{conflict}"
        if draw < 0.6:
            return table, f"update {table} set {name} = {self.expression(own, kind)} where {self.expression(own, 'bool')}"
        if draw < 0.7:
            value, condition = self.expression(own + other, kind), self.expression(own + other, "bool")
            return table, f"update {table} set {name} = {value} from a where a.id = {table}.id and {condition}"
        if draw < 0.8:
            return table, f"delete from {table} where {self.expression(own, 'bool')} and {table}.id > {self.draw.randint(0, 9)}"
        matched = self.draw.choice(["delete", f"update set {name} = {self.expression(own + other, kind, 1)}"])
        return table, (f"merge into {table} using a on a.id = {table}.id "
                       f"when matched and {self.expression(own + other, 'bool', 1)} then {matched} "
                       f"when not matched and {self.expression(other, 'bool', 1)} then insert ({names}) values (a.id, {values(other)})")

    def tables(self):
        first, second = self.schemas
        tables = [(f"{first}.{table}", columns) for table, columns in TABLES.items() if table not in "ov"]
        for table, columns in tables + [(f"{second}.{table}", TABLES[table]) for table in [*TWICE, "o"]]:
            yield f"create table {table} ({', '.join(f'{name} {TYPES[kind]}' for name, kind in columns)}, primary key (id))"
            rows = []
            for number in range(self.draw.randint(5, 25)):
                values = [self.draw.choice(HELD.get(kind, LITERALS[kind]) + ["null"]) for _, kind in columns[1:]]
                rows.append(f"({number - 2}, {', '.join(values)})")
            yield f"insert into {table} values {', '.join(rows)}"
        yield "create view v as select i, max(n) as n, min(s) as s from a group by i"
        indexes = ["a (i)", "a (s) where i > 1", "b (i, s)", "b (lower(s))", "c ((j ->> 'a'))", "c (i desc)", "e (m, z)", "e (c)", "e (u)",
                   "e (k desc)", "e (m desc) where m > 'sad'"]
        for index in self.draw.sample(indexes, 5):
            yield f"create index on {index}"
        yield ("create table w (id int primary key, i int check (i < 50), n numeric(8,2), s text default 'dd', d date, r int[], "
               "g int generated always as (i * 2 + id) stored)")
        yield "create table p (id int, i int, s text) partition by range (id)"
        yield "create table p1 partition of p for values from (minvalue) to (4)"
        yield "create table p2 partition of p default"
        yield "create table m (id int, m mood default 'ok', c char(3), z smallint, k numeric(3,1), primary key (m, id))"
        yield from self.draw.sample(["create unique index on w (s, i)", "create index on w (n) where i > 2", "create index on p (id)"], 2)


class Server(Connection):
    """PostgreSQL, with parameters of the types that psycopg declares them with."""

    def run(self, sql: str, values: tuple[Any, ...] = ()) -> tuple[list[int] | None, list[list[str | None]], str]:
        if not values:
            return super().run(sql)
        oids, texts = zip(*(self.sent(value) for value in values))
        count = len(values)
        bound = b"".join(struct.pack("!i", len(text)) + text for text in texts)
        messages = [
            (b"P", b"\0" + sql.encode() + b"\0" + struct.pack(f"!h{count}i", count, *oids)),
            (b"B", b"\0\0" + struct.pack("!hh", 0, count) + bound + struct.pack("!h", 0)),
            (b"D", b"P\0"), (b"E", b"\0" + struct.pack("!i", 0)), (b"S", b""),
        ]
        self.socket.sendall(b"".join(kind + struct.pack("!i", len(body) + 4) + body for kind, body in messages))
        return self.until_ready()

    def sent(self, value: Any) -> tuple[int, bytes]:
        """The type that a value is declared with, and its text."""
        if isinstance(value, list):
            return 1007, f"{{{','.join(map(str, value))}}}".encode()
        if isinstance(value, int) and not isinstance(value, bool):
            return (21 if -2**15 <= value < 2**15 else 23), str(value).encode()
        oids = {str: 0, bool: 16, Decimal: 1700, datetime.date: 1082, datetime.datetime: 1114}
        return oids[type(value)], str(value).encode()


class Embedded:
    """Orrery in this process, with the face of a `Connection`."""

    def __init__(self):
        self.connection = orrerydb.connect(":memory:", autocommit=True)
        # Whether the last rows can be compared: a text each.
        self.gave_text = True
        self.run("set timezone = 'UTC'")
        self.run("set statement_timeout = '30s'")

    def run(self, sql, values=()):
        cursor = self.connection.execute(sql, values)
        rows = cursor.fetchall() if cursor.description else []
        if cursor.description:
            self.gave_text = all(isinstance(row[0], (str, type(None))) for row in rows)
        return None, rows, ""

    def close(self):
        self.connection.close()


def answer(connection, sql, values=()):
    """Sorted rows, or the error's SQLSTATE and message."""
    try:
        rows = connection.run(sql, values)[1]
        return (sorted(str(row[0]) for row in rows), None) if all(rows) else (None, ("42601", "rows without columns"))
    except ServerError as error:
        return None, (error.state, error.message)
    except orrerydb.Error as error:
        return None, (error.sqlstate, str(error))
    except BaseException as error:
        if type(error).__name__ != "PanicException":
            raise
        return None, ("XX000", f"panicked: {error}")


def is_same(sql, expected, given):
    if expected is None or given is None or not re.search("distinct|union|intersect|except|max|min", sql):
        return expected == given
    # Of equal values any may stay, and with it its scale and, of char, its blanks.
    scales = lambda row: re.sub(r"(\.\d*?)0+(?!\d)", r"\1", row).replace(".,", ",").replace(".)", ")").replace(".}", "}")
    bare = lambda rows: sorted(re.sub(r'"(\w+) *"', r"\1", scales(row)).rstrip(" ") for row in rows)
    return bare(expected) == bare(given)


class Comparison:
    """One seed on both servers."""

    def __init__(self, seed, postgres, orrery):
        self.seed, self.both = seed, (postgres, orrery)
        self.counts = dict.fromkeys(("equal", "finding", "refused"), 0)

    def judged(self, sql: str, values: tuple[Any, ...] = ()) -> tuple[str, list[str]]:
        """One of `counts`, and what to say about it."""
        (expected, theirs), (given, ours) = answer(self.both[0], sql, values), answer(self.both[1], sql, values)
        if ours and ours[0].startswith("XX"):
            return "finding", [f"refused: {ours}"]
        if theirs or (ours and ours[0].startswith(("23", "54"))):
            return "refused", []
        if ours:
            return "finding", [f"refused: {ours}"]
        if is_same(sql, expected, given):
            return "equal", []
        missing, extra = ([row for row in these if row not in those][:3] for these, those in ((expected, given), (given, expected)))
        return "finding", [f"missing: {missing}", f"too many: {extra}"]

    def run(self, statement: Statement, is_kept: bool = True) -> tuple[str, list[str]]:
        """A change is kept only where both did it, and have the same rows then."""
        sql, values, table = statement
        if not table and is_kept:
            return self.judged(sql, values)
        for connection in self.both:
            connection.run("begin")
        outcome = self.judged(sql, values)
        if table and outcome[0] == "equal":
            outcome = self.judged(f"select {table}::text from {table}")
        if sql.startswith("create temp") and outcome[0] == "equal" and not re.search(r"\b(coalesce|case|nullif|union)\b", sql):
            outcome = self.judged(COLUMN_TYPES.format(table=table))
        for connection in self.both:
            connection.run("commit" if is_kept and outcome[0] == "equal" else "rollback")
        return outcome

    def compare(self, statement: Statement, is_reducing: bool) -> None:
        outcome, lines = self.run(statement)
        self.counts[outcome] += 1
        if outcome != "finding":
            return
        if is_reducing:
            kind = lines[0].split(" ")[:2]
            statement = self.reduced(statement, kind if kind[0] == "refused:" else ["missing:"])
            lines = self.run(statement, is_kept=False)[1]
        print(f"seed {self.seed}: {statement}")
        for line in lines:
            print(f"    {line}")

    def reduced(self, statement: Statement, kind: list[str]) -> Statement:
        """A smaller statement with a finding that begins as `kind` does."""
        words = re.findall(r"'[^']*'|\$\d+|\w+(?:\.\w+)*|[()\[\],]|[^\w\s'()\[\],]+", statement.sql)
        ends_at = time.monotonic() + 20

        def shows_it(shorter: list[str]) -> bool:
            if time.monotonic() > ends_at:
                return False
            outcome, lines = self.run(statement._replace(sql=" ".join(shorter)).numbered(), is_kept=False)
            return outcome == "finding" and self.both[1].gave_text and lines[0].split(" ")[:len(kind)] == kind

        before = None
        while words != before:
            before, size = words, len(words) // 2
            while size:
                at = 0
                while at + size <= len(words):
                    shorter = words[:at] + words[at + size:]
                    words, at = (shorter, at) if is_closed(words[at:at + size]) and shows_it(shorter) else (words, at + 1)
                size = size * 2 // 3
            # One of its parts for a bracket, and for the call that it belongs to.
            for at in range(len(words) - 1, 0, -1):
                for start, end in arguments(words, at):
                    close = next(place for place in range(end, len(words)) if is_closed(words[at:place + 1]))
                    part, rest = words[start:end], words[close + 1:]
                    shorter = next((it for it in (words[:at - 1] + part + rest, words[:at] + part + rest) if shows_it(it)), None)
                    if shorter:
                        words = shorter
                        break
        return statement._replace(sql=" ".join(words)).numbered()


def is_closed(words: list[str]) -> bool:
    """Whether all brackets in it have their other one in it."""
    depth = 0
    for word in words:
        depth += (word in "([") - (word in ")]")
        if depth < 0:
            return False
    return depth == 0


def arguments(words: list[str], at: int) -> Iterator[tuple[int, int]]:
    """Where the parts lie that commas keep apart, in the bracket that opens at `at`."""
    if at >= len(words) or words[at] != "(":
        return
    start = at + 1
    for end in range(start, len(words)):
        if words[end] in (",", ")") and is_closed(words[start:end]):
            yield start, end
            if words[end] == ")":
                return
            start = end + 1


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_server_arguments(parser)
    parser.add_argument("--from", dest="first", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--statements", type=int, default=150)
    parser.add_argument("--reduce", action="store_true", help="print a smaller statement for each finding")
    parser.add_argument("--print", action="store_true", help="print the first seed's script")
    args = parser.parse_args()
    with nullcontext() if args.print else postgres_for(args) as postgres:
        return run_seeds(args, postgres)


def run_seeds(args: argparse.Namespace, postgres: Address | None) -> int:
    """Returns the exit status. Without a server it prints the first seed's script."""
    counts = dict.fromkeys(("equal", "finding", "refused"), 0)
    for seed in range(args.first, args.first + args.seeds):
        script = Script(seed)
        tables = list(script.tables())
        views = list(script.views())
        statements = list(script.statements(args.statements))
        path = ", ".join(script.schemas)
        schemas = [f"drop schema if exists {path} cascade", *(f"create schema {schema}" for schema in script.schemas),
                   f"set search_path = {path}, public"]
        if postgres is None:
            print("".join(f"{sql};\n" for sql in [MOOD, *schemas, *tables]), end="")
            print("".join(f"{statement}\n" for statement in views + statements), end="")
            return 0
        both = Server(postgres, "postgres"), Embedded()
        for connection in both:
            answer(connection, MOOD)
            for sql in schemas + tables:
                connection.run(sql)
        both[0].run("set statement_timeout = '3s'")
        comparison = Comparison(seed, *both)
        for statement in views + statements:
            comparison.compare(statement, args.reduce)
        both[0].run(f"set statement_timeout = 0; drop schema {path} cascade")
        for connection in both:
            connection.close()
        for outcome, count in comparison.counts.items():
            counts[outcome] += count
    print(f"{args.seeds} seeds: {counts['equal']} equal, {counts['finding']} findings, {counts['refused']} refused by one or both")
    return 1 if counts["finding"] or not counts["equal"] else 0


if __name__ == "__main__":
    sys.exit(main())
