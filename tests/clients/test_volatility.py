"""Each built-in overload has the volatility that PostgreSQL's `pg_proc` gives it."""

import psycopg
from migration import postgres_source

OVERLOADS = """
    SELECT proname || '(' || array_to_string(proargtypes::regtype[], ', ') || ')', provolatile::text
    FROM pg_proc WHERE pronamespace = 'pg_catalog'::regnamespace AND prokind = 'f'
        AND oid NOT IN (SELECT typoutput::oid FROM pg_type UNION SELECT typsend::oid FROM pg_type)
"""
# Orrery's letter, then PostgreSQL's. What a release has accepted in an index stays immutable.
KNOWN_DIFFERENCES = {
    "date_trunc(text, timestamp with time zone, text)": "is",
    "make_timestamptz(integer, integer, integer, integer, integer, double precision, text)": "is",
    "format(text)": "is",
    "json_build_array()": "is",
    "json_build_object()": "is",
    "jsonb_build_array()": "is",
    "jsonb_build_object()": "is",
    "row_to_json(record)": "is",
    "row_to_json(record, boolean)": "is",
    # Its result depends on the time zone, in PostgreSQL too.
    "age(timestamp with time zone, timestamp with time zone)": "si",
    # It does not change within a statement.
    "pg_is_in_recovery()": "sv",
}


def test_overloads_have_postgresqls_volatility(connection):
    with postgres_source() as source, psycopg.connect(source.url("postgres")) as postgres:
        expected = dict(postgres.execute(OVERLOADS))
    common = {name: volatility for name, volatility in connection.execute(OVERLOADS) if name in expected}
    differing = {name: volatility + expected[name] for name, volatility in common.items() if volatility != expected[name]}
    assert differing == KNOWN_DIFFERENCES
    assert len(common) > 400
