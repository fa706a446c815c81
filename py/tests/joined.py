"""Python on a database that a server has open. The argument is its file."""

import os
import sys
from collections.abc import Callable
from decimal import Decimal

import orrerydb


def sqlstate_of(action: Callable[[], object]) -> str | None:
    try:
        action()
    except orrerydb.Error as error:
        return error.sqlstate
    return None


def main(path: str) -> None:
    one, other = orrerydb.connect(path), orrerydb.connect(path, autocommit=True)
    other.execute("create table stock (id integer primary key, price numeric(8,2))")
    one.executemany("insert into stock values (?, ?)", [(1, Decimal("19.9")), (2, None)])
    assert other.execute("select * from stock").fetchall() == []

    child = os.fork()
    if child == 0:
        os._exit(sqlstate_of(one.rollback) != "55000")
    assert os.waitpid(child, 0)[1] == 0

    one.commit()
    assert other.execute("select price from stock where id = ?", (1,)).fetchall() == [(Decimal("19.90"),)]
    assert sqlstate_of(lambda: other.execute("insert into stock values (2)")) == "23505"
    assert sqlstate_of(lambda: other.key_value().get(b"key")) == "0A000"
    other.executescript("create extension vector; alter table stock add v vector(2)")
    other.executemany("update stock set v = ? where id = ?", [([0.5, -1], 1), ([3, 4], 2)])
    assert other.execute("select v, array[v] from stock where id = ?", (1,)).fetchall() == [([0.5, -1], [[0.5, -1]])]
    assert other.execute("select v from stock order by v <-> ?", ([3, 3],)).fetchall() == [([3, 4],), ([0.5, -1],)]
    one.close()
    other.close()


if __name__ == "__main__":
    main(sys.argv[1])
