"""A user's memory limit holds on a server whose process may not grow much."""

import resource

import pytest
from psycopg.errors import BadCopyFileFormat, OutOfMemory, ProgramLimitExceeded
from sites import code, site_in, value


@pytest.fixture
def database():
    """These tests do not use the shared server."""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with site_in(tmp_path_factory.mktemp("memory"), "user_memory_mb = 32\noptions = 'memory=64MB'") as site:
        resource.prlimit(site.process.pid, resource.RLIMIT_DATA, (768 << 20, 768 << 20))
        yield site


@pytest.mark.parametrize(
    "step",
    [
        "PERFORM pg_notify('changed', repeat('x', 7000) || i)",
        "texts[i] := repeat('x', 1000000) || i",
    ],
)
def test_a_loop_that_keeps_memory_is_refused(site, step):
    with site.local("postgres") as connection:
        assert code(connection, f"DO $$DECLARE texts text[]; BEGIN FOR i IN 1..200000 LOOP {step}; END LOOP; END$$") == "53200"
        assert value(connection, "SELECT 1") == 1


@pytest.mark.slow
def test_a_large_document_is_read_without_its_tree(site):
    document = "[" + ",".join(["[0]"] * 3_000_000) + "]"
    with site.local("postgres") as connection:
        assert connection.execute("SELECT %s::jsonb IS NULL", [document]).fetchone() == (False,)


@pytest.mark.parametrize(
    ("expression", "first", "repeated", "last"),
    [
        ("{}::jsonb", "{", '"":0,', '"":0}'),
        ("{}::jsonpath", "$", ".a", ""),
        ("{}::tsvector", "", "a ", ""),
        ("{}::int4multirange", "{", "(,),", "(,)}"),
        ("{}::int4multirange[]", '{"{', "(,),", '(,)}"}'),
        ("to_char(now(), {})", "", "D-", ""),
        ("to_char(1, {})", "", "-", ""),
        ("set_config('search_path', {}, false)", "", "a,", "a"),
    ],
)
def test_a_text_of_many_small_parts_is_refused_before_it_is_read(site, expression, first, repeated, last):
    text = first + repeated * 1_000_000 + last
    with site.local("postgres") as connection:
        for operand, values in ("%s", [text]), ("(%s::text || '')", [text]), (f"'{text}'", None):
            with pytest.raises((OutOfMemory, ProgramLimitExceeded)):
                connection.execute(f"SELECT {expression.format(operand)}", values)


def test_long_templates_and_settings_within_the_limit_are_accepted(site):
    with site.local("postgres") as connection:
        assert value(connection, "SELECT length(to_char(now(), repeat('-', 300000)))") == 300_000
        assert value(connection, "SELECT length(set_config('search_path', repeat('a,', 150000) || 'a', true))") > 300_000


def copy(connection, column_type, pieces):
    connection.execute(f"CREATE TEMP TABLE copied (v {column_type})")
    with connection.cursor().copy("COPY copied FROM STDIN (FORMAT csv)") as copying:
        for piece in pieces:
            copying.write(piece)


@pytest.mark.parametrize(
    ("column_type", "pieces", "error"),
    [
        ("text", ["x" * 1_000_000] * 70, OutOfMemory),
        ("text", ["," * 1_000_000] * 30, BadCopyFileFormat),
        ("int[]", ['"{', "1," * 2_000_000, '1}"'], OutOfMemory),
    ],
)
def test_copy_refuses_a_row_beyond_the_limit(site, column_type, pieces, error):
    with site.local("postgres") as connection, pytest.raises(error):
        copy(connection, column_type, pieces)


def test_copy_keeps_nothing_after_the_end_marker(site):
    with site.local("postgres") as connection:
        copy(connection, "text", ["only\n\\.\n", *["x" * 1_000_000] * 800])
        assert value(connection, "TABLE copied") == "only"


def test_a_session_cannot_gather_memory_in_its_settings(site):
    with site.local("postgres") as connection:
        codes = [code(connection, f"SELECT length(set_config('my.n{n}', repeat('x', 9000000), false))") for n in range(4)]
        assert [bool(found) for found in codes] == [False, False, False, True] and codes[3] == "53200"
