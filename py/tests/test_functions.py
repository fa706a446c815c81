"""Python's functions in SQL, and notices."""

import decimal

import orrerydb
import pytest


@pytest.fixture
def con():
    con = orrerydb.connect(autocommit=True)
    yield con
    con.close()


def test_values_keep_their_types(con):
    con.create_function("twice(numeric) returns numeric strict", lambda x: x * 2)
    con.create_function("twice(text[]) returns text[]", lambda x: x * 2)
    row = con.execute("select twice(1.50), twice(null::numeric), twice(array['a'])").fetchone()
    assert row == (decimal.Decimal("3.00"), None, ["a", "a"])


def test_an_exception_fails_the_statement(con):
    con.create_function("broken() returns int", lambda: 1 // 0)
    with pytest.raises(orrerydb.DatabaseError, match="ZeroDivisionError") as error:
        con.execute("select broken()")
    assert error.value.sqlstate == "38000"


def test_a_function_cannot_use_its_connection(con):
    con.create_function("again() returns int", lambda: con.execute("select 1").fetchone()[0])
    with pytest.raises(orrerydb.DatabaseError, match="in use"):
        con.execute("select again()")


def test_keyboard_interrupt_passes_handlers(con):
    def interrupted():
        raise KeyboardInterrupt

    con.create_function("f() returns int", interrupted)
    with pytest.raises(KeyboardInterrupt):
        con.execute("do $$ begin perform f(); exception when others then null; end $$")


def test_notices_are_taken_once(con):
    con.execute("do $$ begin raise warning 'low' using hint = 'refill'; end $$")
    [notice] = con.take_notices()
    assert (notice.severity, notice.sqlstate, notice.message, notice.hint) == ("WARNING", "01000", "low", "refill")
    assert con.take_notices() == []
