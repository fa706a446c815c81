"""Large objects through libpq, which calls their functions by the FunctionCall message."""

from pathlib import Path

from harness import Connection, run


def test_a_large_object_survives_a_dump(connection: Connection, database: str, tmp_path: Path) -> None:
    content = bytes(range(256)) * 200
    (tmp_path / "given").write_bytes(content)
    number = run("psql", "-X", "-c", r"\lo_import given", folder=tmp_path).split()[-1]
    script = run("pg_dump")
    assert "pg_large_objects" not in script
    run("pg_dump", "--format=custom", "--file=archive", folder=tmp_path)

    for restore in (["psql", "-X", "--set=ON_ERROR_STOP=1"], ["pg_restore", f"--dbname={database}", "archive"]):
        connection.execute("SELECT lo_unlink(oid) FROM pg_largeobject_metadata")
        run(*restore, folder=tmp_path, given=script)
        run("psql", "-X", "-c", rf"\lo_export {number} taken", folder=tmp_path)
        assert (tmp_path / "taken").read_bytes() == content
