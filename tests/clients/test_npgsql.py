"""What npgsql needs at start-up. npgsql is not run and this is no recording: the exchange is rebuilt after its `PostgresDatabaseInfo`.

It sends one Query of four statements: the version, all types, the fields of composite types, the labels of enums. It knows an array
by the name of its receive function, and drops a type whose element it was not told of.
"""

from harness import Connection

START_UP = """
SELECT version();
-- Comments stand between the statements.
SELECT t.typname, CASE receiver.proname WHEN 'array_recv' THEN 'a' ELSE t.typtype END, part.typname
FROM pg_type t LEFT JOIN pg_proc receiver ON receiver.oid = t.typreceive
    LEFT JOIN pg_range r ON t.oid IN (r.rngtypid, r.rngmultitypid)
    LEFT JOIN pg_type part
        ON part.oid = CASE t.typtype WHEN 'd' THEN t.typbasetype WHEN 'r' THEN r.rngsubtype WHEN 'm' THEN r.rngtypid ELSE t.typelem END;
SELECT typname, attname, atttypid FROM pg_class c JOIN pg_type ON typrelid = c.oid JOIN pg_attribute ON attrelid = c.oid
WHERE relkind = 'c' AND attnum > 0 AND NOT attisdropped ORDER BY attnum;
SELECT typname, enumlabel FROM pg_type t JOIN pg_enum ON enumtypid = t.oid ORDER BY enumsortorder;
"""


def test_start_up(connection: Connection) -> None:
    connection.execute("CREATE TYPE mood AS ENUM ('sad', 'fine'); CREATE TYPE pair AS (n int, s text); CREATE DOMAIN age AS int2")
    assert connection.info.parameter_status("integer_datetimes") == "on"
    [(version,)], types, fields, labels = (result.fetchall() for result in connection.execute(START_UP).results())
    assert version.startswith("PostgreSQL 15.")
    assert all(part for _, kind, part in types if kind in "adrm")
    assert set(types) >= {
        ("int4", "b", None),
        ("_int4", "a", "int4"),
        ("int4range", "r", "int4"),
        ("int4multirange", "m", "int4range"),
        ("void", "p", None),
        ("_record", "a", "record"),
        ("_mood", "a", "mood"),
        ("pair", "c", None),
        ("age", "d", "int2"),
    }
    assert fields == [("pair", "n", 23), ("pair", "s", 25)]
    assert labels == [("mood", "sad"), ("mood", "fine")]
    # When a connection goes back to its pool.
    assert connection.execute("DISCARD ALL").statusmessage == "DISCARD ALL"
