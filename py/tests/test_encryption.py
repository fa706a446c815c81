"""Client-side encrypted columns: the envelope, the manual's examples, and the types for SQLAlchemy."""

import json
import re
from pathlib import Path

import pytest
import sqlalchemy as sa
from orrerydb.encryption import DecryptionError, Keyring, UnknownKeyError, generate_key
from orrerydb.sqlalchemy.encryption import EncryptedBytes, EncryptedText, search_token
from sqlalchemy import orm

ROOT = Path(__file__).parents[2]
KEYS = {1: generate_key(), 2: generate_key()}


@pytest.mark.parametrize("it", json.loads((ROOT / "tests/conformance/encrypted_columns.json").read_text()))
def test_the_vectors_that_javascript_shares(it, monkeypatch):
    column = Keyring({it["key_id"]: bytes.fromhex(it["key"])}).column(it["column"], searchable=it["searchable"])
    monkeypatch.setattr("os.urandom", lambda _: bytes.fromhex(it["nonce"]))
    assert column.encrypt(it["text"], it["context"]).hex() == it["envelope"]
    assert column.decrypt_text(memoryview(bytes.fromhex(it["envelope"])), it["context"]) == it["text"]


def test_a_value_that_was_changed_or_moved_is_refused():
    column = Keyring(KEYS).column("t.a", searchable=True)
    envelope = column.encrypt("secret", "row 1")
    assert column.encrypt("secret", "row 1") != envelope
    changed = [envelope[:at] + end for at, byte in enumerate(envelope) for end in (b"", bytes([byte ^ 3]) + envelope[at + 1 :])]
    for bad in [*changed, column.encrypt("secret", "row 2"), Keyring(KEYS).column("t.b").encrypt("secret", "row 1")]:
        with pytest.raises(DecryptionError):
            column.decrypt(bad, "row 1")
    with pytest.raises(UnknownKeyError, match="key 2"):
        Keyring({1: KEYS[1]}).column("t.a").decrypt(envelope)


def test_bad_arguments():
    for keys in [{}, {1: b"short"}, {-1: KEYS[1]}]:
        with pytest.raises(ValueError):
            Keyring(keys)
    column = Keyring(KEYS).column("t.a")
    for call in [lambda: Keyring({1: 32}), lambda: column.encrypt(5), lambda: column.search_tokens("a")]:
        with pytest.raises(TypeError):
            call()


def test_the_manual():
    names = {}
    for example in re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/encrypted-columns.md").read_text(), re.S):
        exec(example, names)
    [(stored,)] = names["con"].execute("SELECT email FROM customer").fetchall()
    assert Keyring({2: names["new_key"]}).column("customer.email").decrypt_text(stored) == "ann@example.com"


def test_sqlalchemy_sends_no_plaintext():
    class Person(orm.declarative_base()):
        __tablename__ = "person"
        id = sa.Column(sa.Integer, primary_key=True)
        name = sa.Column(EncryptedText(Keyring(KEYS).column("person.name", searchable=True)))
        photo = sa.Column(EncryptedBytes(Keyring(KEYS).column("person.photo")))

    sa.Index("by_name", search_token(Person.name), unique=True)
    engine, sent = sa.create_engine("orrery://"), []
    sa.event.listen(engine, "before_cursor_execute", lambda *call: sent.append(call[2:4]))
    Person.metadata.create_all(engine)
    with orm.Session(engine) as session:

        def ids(condition):
            return session.scalars(sa.select(Person.id).where(condition).order_by(Person.id)).all()

        session.add_all([Person(id=1, name="secret a", photo=b"secret"), Person(id=2, name="x"), Person(id=3)])
        old = Keyring(KEYS, current=1).column("person.name", searchable=True).encrypt("secret a")
        session.execute(sa.text("INSERT INTO person VALUES (4, :old)"), {"old": old})
        session.get(Person, 2).name = "secret b"
        session.commit()
        assert (session.get(Person, 1).photo, session.get(Person, 4).name) == (b"secret", "secret a")
        assert ids(Person.name == "secret a") == ids(Person.name != "secret b") == [1, 4]
        assert ids(Person.name == "secret b") == ids(Person.name.in_(["secret b", "c"])) == ids(Person.name.not_in(["secret a"])) == [2]
        assert ids(Person.name.is_(None)) == [3]
        for refused in [lambda: Person.name.like("secret%"), lambda: Person.photo == b"", lambda: Person.name == sa.bindparam("a", "b")]:
            with pytest.raises(TypeError):
                ids(refused())
        with pytest.raises(sa.exc.IntegrityError):
            session.execute(sa.insert(Person).values(id=5, name="secret b"))
    assert "secret" not in repr(sent)
