"""A user's memory limit holds on a server whose process may not grow much."""

import resource

import pytest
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


def test_a_large_document_is_read_without_its_tree(site):
    document = "[" + ",".join(["[0]"] * 3_000_000) + "]"
    with site.local("postgres") as connection:
        assert connection.execute("SELECT %s::jsonb IS NULL", [document]).fetchone() == (False,)
