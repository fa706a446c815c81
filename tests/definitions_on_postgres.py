#!/usr/bin/env python3
"""Makes definitions, alters what they use at random, and compares Orrery's answers, refusals and exports with PostgreSQL's.

    python3 tests/definitions_on_postgres.py --orrery target/release/orrery [--port 5432] [--from 1] [--seeds 20]

It needs `psql`, and starts a scratch PostgreSQL 15 unless `--port` names a running one (see tests/README.md).
A seed is a script. Each statement must end with the same SQLSTATE
on both, and every so often all views, functions and tables must give the same rows, and the catalog the same texts. At the end
Orrery's export is loaded into PostgreSQL and into Orrery, and must give the same rows there. `--print` shows a seed's script;
`--slt` writes it with PostgreSQL's answers, as a test that needs no server. The exit status is 1 when there was a finding.
"""

import argparse
import random
import re
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from postgres_oracle.connection import Address, Connection, ServerError
from postgres_oracle.records import show, type_letters
from postgres_oracle.scratch import add_server_arguments, postgres_for

SETUP = [
    "create schema s",
    "create sequence q1",
    "create type mood as enum ('sad', 'fine')",
    "create domain pos as integer check (value > 0)",
    "create table t1 (a integer, b integer, n text)",
    "create table t2 (a integer, c bigint, m mood)",
    "create table s.t3 (b integer, d pos, n varchar(9))",
    "insert into t1 values (1, 2, 'One'), (2, null, 'two'), (3, 3, null)",
    "insert into t2 values (1, 10, 'sad'), (3, 30, 'fine'), (4, null, null)",
    "insert into s.t3 values (2, 5, 'two'), (3, 7, 'x')",
    "create function f1(bigint) returns bigint language sql immutable return $1 + 1",
    "create function f2(numeric) returns bigint language sql immutable as 'select 2::bigint'",
]
# What a letter after `$` is drawn from. There are few names, so that statements meet.
WORDS = {
    "t": ["t1", "t1", "t1", "t2", "t2", "s.t3", "t3", "s.t1", "t4"],
    "o": ["t1", "t2", "t3", "t4"],
    "v": ["v1", "v2", "v3", "v4", "s.v1"],
    "w": ["v1", "v2", "v3", "v4"],
    "r": ["$t", "$t", "$t", "$v"],
    "c": ["a", "a", "a", "b", "b", "c", "d", "e"],
    "a": ["$c", "$c", "n", "m"],
    "f": ["f1", "f1", "f2", "f3", "s.f1", "abs"],
    "g": ["f1", "f2", "f3"],
    "y": ["integer", "bigint", "numeric"],
    "n": ["1", "2", "3"],
    "e": ["$c", "$c + $n", "$f($c)", "$f($c) * 2", "coalesce($c, $n)", "length(n)", "case when $p then $c else 0 end"],
    "p": ["$c < 100", "$f($c) > 0", "$c is distinct from 99", "$c between 0 and 99", "$c not in (98, 99)", "n <> 'z'", "m >= 'sad'"],
    "x": ["", "", " cascade"],
    "q": [
        "select * from $r",
        "select $a from $r where $p",
        "select $e as e, $a as k from $r",
        "select * from $r x join $r y using ($c)",
        "select * from $r x natural left join $r y",
        "select x.*, y.$c as k from $r x full join $r y on x.$c = y.$c",
        "select $c, n from $r x, $r y",
        "select $c, (select max($c) from $r y) as k from $r x",
        "select x.$c from $r x where exists (select 1 from $r y where y.$c = $c)",
        "select $c, count(*) as k from $r group by $c",
        "select $c as a from $r union select $c from $r",
        "with t2 as (select * from $r) select t2.* from t2, $r z where z.$c = 1",
        "select * from (select * from $r) x, lateral (select x.$c + 1 as k) y",
        "select $c, sum($c) over (partition by $c) as k from $r",
        "select $c::pos as d, 'fine'::mood as m from $r",
    ],
}
DEFINITIONS = [
    *["create view $v as $q"] * 6,
    "create or replace view $v as $q",
    "create materialized view $v as $q",
    "alter table $t add constraint k$n check ($p)",
    "alter table $t alter $c set default $f($n)",
    "alter table $t alter $c set default nextval('q$n')",
    "alter table $t add e bigint generated always as ($e) stored",
    "create index i$n on $t (($e + 0))",
    "create index i$n on $t ($c) where $p",
    "create policy p$n on $t using ($c in (select $c from $r z))",
    "alter domain pos add constraint k$n check ($f(value) > 0)",
    "create function g$n() returns numeric language sql stable return (select sum($e) from $r)",
    "alter table $t alter $c set default g$n()",
]
CHANGES = [
    *["alter table $t add $c integer default $n"] * 2,
    "alter table $t add n text default 'new'",
    *["alter table $t rename $a to $c"] * 2,
    "alter table $t drop $a$x",
    "alter table $t alter $c type $y",
    "alter table $t rename to $o",
    "alter table $t set schema s",
    "alter table $t set schema public",
    "create table $t as select 7 as a, 8 as b",
    "drop table $t$x",
    "alter view $v rename $c to $c",
    "alter view $v rename to $w",
    "drop view $v$x",
    *["create function $f($y) returns bigint language sql immutable return 5$n"] * 2,
    "alter function $g($y) rename to $g",
    "alter function $g($y) set schema s",
    "drop function $g($y)$x",
    "drop function g$n()$x",
    "alter sequence q$n rename to q$n",
    "drop sequence q$n$x",
    "alter type mood rename to humor",
    "alter type humor rename to mood",
    "alter domain pos rename to positive",
    "drop type mood$x",
    "drop domain pos$x",
    "alter schema s rename to z",
    "alter schema z rename to s",
    "set search_path = s, public",
    "reset search_path",
]
MISSING = ("42P01", "42703", "42704", "42883", "3F000")
OWN = "(select oid from pg_namespace where nspname in ('public', 's', 'z'))"
RELATIONS = f"select relnamespace::regnamespace || '.' || relname from pg_class where relkind in ('r', 'v', 'm') and relnamespace in {OWN}"
FUNCTIONS = f"select pronamespace::regnamespace || '.' || proname || '()' from pg_proc where pronargs = 0 and pronamespace in {OWN}"
TEXTS = [
    f"select relname, pg_get_viewdef(oid), pg_get_viewdef(oid, true) from pg_class where relkind in ('v', 'm') and relnamespace in {OWN}",
    f"select conname, pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) from pg_constraint where connamespace in {OWN}",
    "select adrelid::regclass::text, pg_get_expr(adbin, adrelid) from pg_attrdef",
    "select indexdef from pg_indexes where schemaname in ('public', 's', 'z')",
    "select policyname, qual from pg_policies",
]


def script(seed, length):
    draw = random.Random(seed)

    def fill(text):
        return re.sub(r"\$([a-z])", lambda it: fill(draw.choice(WORDS[it[1]])), text)

    return SETUP + [fill(draw.choice(DEFINITIONS if draw.random() < 1 - at / length * 0.7 else CHANGES)) for at in range(length)]


def answer(connection, sql):
    """The types' letters and the sorted rows, or the SQLSTATE."""
    try:
        oids, rows, _ = connection.run(sql)
    except ServerError as error:
        return error.state
    return type_letters(connection, oids or []), sorted([show(it) for it in row] for row in rows)


def reads(postgres):
    """Queries of all that the script has made."""
    names = [row[0] for sql in (RELATIONS, FUNCTIONS) for row in answer(postgres, sql)[1]]
    return [RELATIONS, FUNCTIONS] + [f"select * from {name}" for name in names]


def record(sql, expected):
    if isinstance(expected, str):
        return f"statement error ({expected})\n{sql}\n"
    if not sql.startswith("select"):
        return f"statement ok\n{sql}\n"
    return f"query {expected[0]} rowsort\n{sql}\n----\n" + "".join(" ".join(row) + "\n" for row in expected[1])


def fresh(args, name):
    admin = Connection(args, "postgres")
    admin.run(f"drop database if exists {name} with (force)")
    admin.run(f"create database {name} template template0 locale 'C'")
    admin.close()
    return Connection(args, name)


def run(args, seed, orrery):
    """Yields the findings of one seed. With no `orrery` it prints the records of a test."""
    postgres = fresh(args.postgres, "definitions")
    for at, statement in enumerate(script(seed, args.statements)):
        is_stop = at % 25 == 24 or at + 1 == len(SETUP) + args.statements
        for step in range(1 + is_stop):
            for sql in reads(postgres) + TEXTS if step else [statement]:
                expected = answer(postgres, sql)
                if orrery is None and expected not in MISSING:
                    print(record(sql, expected))
                elif orrery and not is_alike(given := answer(orrery, sql), expected):
                    yield f"{sql}\n  PostgreSQL: {difference(expected, given)}\n  Orrery:     {difference(given, expected)}"
                    if not step and isinstance(given, str) != isinstance(expected, str):
                        return
    if orrery:
        yield from export(args, postgres)


def is_alike(given, expected):
    """Of two faults of a statement either may be reported. Orrery qualifies overloaded functions, and shows no cast of a domain."""
    if isinstance(given, str) and isinstance(expected, str):
        return given == expected or given != "XX000" and any(it in (*MISSING, "42P07", "42809") for it in (given, expected))

    def plain(row):
        return re.sub(r"\b(?:public|s|z|pg_catalog)\.(?=\w+\()|\(([\w.]+)\)::integer|::integer", r"\1", str(row))

    if isinstance(given, str) or isinstance(expected, str):
        return False
    return given[0] == expected[0] and sorted(map(plain, given[1])) == sorted(map(plain, expected[1]))


def difference(one, other):
    return one if isinstance(one, str) or isinstance(other, str) else (one[0], [it for it in one[1] if it not in other[1]])


def export(args, postgres):
    """Materialized views are refreshed by the script, so they are here too."""
    for (name,) in answer(postgres, "select oid::regclass::text from pg_class where relkind = 'm' order by oid")[1] * 4:
        postgres.run(f"refresh materialized view {name}")
    text = subprocess.run([args.orrery, "export", args.file], capture_output=True, text=True, check=True).stdout
    for where, server in (("PostgreSQL", args.postgres), ("Orrery", args.served)):
        copy = fresh(server, "restored")
        client = ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-h", server.host, "-p", str(server.port), "-U", server.user, "restored"]
        loaded = subprocess.run(client, input=text, capture_output=True, text=True, check=False)
        if loaded.returncode:
            yield f"the export does not load into {where}: {loaded.stderr}"
            continue
        for sql in reads(postgres):
            if (given := answer(copy, sql)) != (expected := answer(postgres, sql)):
                yield f"{sql}, after the export into {where}\n  before: {expected}\n  after:  {given}"
        copy.close()


def serve(args, folder):
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    args.file = str(Path(folder) / "definitions.db")
    args.served = Address(host="127.0.0.1", port=port, user="orrery")
    command = [args.orrery, "serve", "--data", folder, "--socket", folder, "--listen", f"127.0.0.1:{port}", "--trust"]
    server = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    for _ in range(300):
        try:
            Connection(args.served, "postgres").close()
            return server
        except OSError:
            time.sleep(0.1)
    server.kill()
    sys.exit("the server does not start")


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    add_server_arguments(parser)
    parser.add_argument("--orrery", default="target/release/orrery")
    parser.add_argument("--from", dest="first", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--statements", type=int, default=150)
    parser.add_argument("--print", action="store_true")
    parser.add_argument("--slt", action="store_true")
    args = parser.parse_args()
    if args.print:
        return print("".join(f"{sql};\n" for sql in script(args.first, args.statements)))
    if args.slt:
        print(f"# Written by tests/definitions_on_postgres.py --slt --from {args.first} --statements {args.statements}\n")
        with postgres_for(args) as args.postgres:
            return any(run(args, args.first, None))
    count = 0
    with postgres_for(args) as args.postgres, tempfile.TemporaryDirectory() as folder:
        server = serve(args, folder)
        try:
            for seed in range(args.first, args.first + args.seeds):
                for finding in dict.fromkeys(run(args, seed, fresh(args.served, "definitions"))):
                    count += 1
                    print(f"seed {seed}: {finding}", flush=True)
        finally:
            server.terminate()
            server.wait()
    print(f"{args.seeds} seeds, {count} findings")
    return count > 0


if __name__ == "__main__":
    sys.exit(main())
