"""The keys of an encrypted database."""

import orrerydb
import pytest


def refusal(path, **key):
    with pytest.raises(orrerydb.Error) as raised:
        orrerydb.connect(path, **key)
    return raised.value.sqlstate


def test_every_connection_needs_a_key(tmp_path):
    path, key = tmp_path / "x.db", bytes(range(32))
    db = orrerydb.connect(path, key=key, autocommit=True)
    db.execute("CREATE TABLE t AS SELECT 'a marker' AS v")
    assert [refusal(path), refusal(path, key=bytes(32)), refusal(path, key=b"short")] == ["28K01", "28K02", "22023"]
    db.add_key("words", passphrase="correct horse")
    db.remove_key("default")
    db.rotate_key()
    db.close()
    assert b"a marker" not in path.read_bytes()
    assert refusal(path, key=key) == "28K02"
    assert orrerydb.connect(path, key_command="echo correct horse").execute("TABLE t").fetchall() == [("a marker",)]
