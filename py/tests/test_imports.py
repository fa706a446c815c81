"""Files as people save them, through a query and through `orrery import`."""

import contextlib
import datetime
import itertools
import sqlite3
import subprocess
import sys
from decimal import Decimal
from pathlib import Path

import openpyxl
import orrerydb
import pytest


@pytest.fixture
def con(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with contextlib.closing(orrerydb.connect("a.db", autocommit=True)) as con:
        yield con


def run_import(*arguments):
    command = [sys.executable, "-m", "orrerydb", "import", "a.db", *arguments]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout


def read_both_ways(con, options="", flags=()):
    rows = con.execute(f"select * from read_csv('t.csv'{options})").fetchall()
    notices = [notice.message for notice in con.take_notices()]
    report = run_import("t", "t.csv", "--create", *flags)
    assert con.execute("table t").fetchall() == rows, report
    for notice in notices:
        # The option that it names in parentheses is spelled differently.
        assert notice.split(": ", 1)[-1].split(" (")[0] in report
    return rows, notices


@pytest.mark.parametrize(
    ("encoding", "separator", "line_end", "date_format"),
    [
        (encoding, separator, ["\n", "\r\n", "\r"][number % 3], ["%Y-%m-%d", "%d.%m.%Y", "%m/%d/%Y", "%d/%m/%Y", "%Y/%m/%d"][number % 5])
        for number, (encoding, separator) in enumerate(itertools.product(["utf-8", "utf-8-sig", "utf-16", "cp1252"], ",;\t|"))
    ],
)
def test_dialects(con, encoding, separator, line_end, date_format):
    rows = [("Zoë", datetime.date(2024, 2, 1), 1), ("Åsa", datetime.date(2024, 3, 25), 2)]
    lines = [["name", "day", "n"], *([name, day.strftime(date_format), str(n)] for name, day, n in rows)]
    Path("t.csv").write_bytes(line_end.join(["# exported, by hand", *map(separator.join, lines), ""]).encode(encoding))
    options, flags = ", types = {'day': 'date'}", ["--type=day=date"]
    if encoding == "cp1252":
        assert "not UTF-8" in run_import("t", "t.csv", "--create")
        options, flags = f"{options}, encoding = 'windows-1252'", [*flags, "--encoding=windows-1252"]
    found, notices = read_both_ways(con, options, flags)
    assert found == rows
    assert notices


def test_a_lone_row_is_data(con):
    Path("t.csv").write_text("1,2,3\n")
    assert read_both_ways(con)[0] == [(1, 2, 3)]


@pytest.mark.parametrize("names", ["ab", "ba"])
@pytest.mark.parametrize(("telling", "meant"), [("25/03/2024", datetime.date(2024, 2, 1)), ("03/25/2024", datetime.date(2024, 1, 2))])
def test_a_set_of_files_has_one_order_of_day_and_month(con, names, telling, meant):
    for name, day in zip(names, ["01/02/2024", telling], strict=True):
        Path(f"{name}.csv").write_text(f"n,day\n1,{day}\n")
    days = con.execute("select day from read_csv('*.csv', types = {'day': 'date'}) order by 1").fetchall()
    assert days == [(meant,), (datetime.date(2024, 3, 25),)]


def test_cells_keep_their_types(con):
    book = openpyxl.Workbook()
    book.active.append(["hidden"])
    book.active.sheet_state = "hidden"
    sheet = book.create_sheet("shown")
    book.active = sheet
    sheet.append(["version", "code", "n", "day", "formula"])
    sheet.append(["1.10", "01/02/2024", 7, datetime.date(2024, 2, 1), "=C2*2"])
    book.save("t.xlsx")
    assert "formulas" in run_import("t", "t.xlsx", "--create")
    assert con.execute("table t").fetchall() == [("1.10", "01/02/2024", 7, datetime.date(2024, 2, 1), None)]


def test_a_sqlite_database_moves(con):
    with contextlib.closing(sqlite3.connect("old.sqlite")) as old:
        old.executescript("""
            create table book (id integer primary key, author integer references author on delete cascade,
                price decimal(6,2) check (price > 0), cover blob, sold boolean default 0, added datetime, pages integer);
            create table author (id integer primary key autoincrement, name text not null unique);
            create index dear on book (price desc) where price > 10;
            create trigger noisy after insert on book begin select 1; end;
            insert into author values (1, 'Zoë'), (9, 'gone');
            delete from author where id = 9;
            insert into book values (1, 1, 19.9, x'00ff', 1, '2024-02-01 10:00:00', 'many'), (2, 1, 5, null, 0, null, 12);
        """)
    report = run_import("old.sqlite")
    assert "noisy" in report
    assert "pages" in report
    assert con.execute("select * from book order by id").fetchall() == [
        (1, 1, Decimal("19.9"), b"\0\xff", True, datetime.datetime(2024, 2, 1, 10), "many"),
        (2, 1, 5, None, False, None, "12"),
    ]
    assert con.execute("insert into author (name) values ('new') returning id").fetchone() == (10,)
    assert con.execute("select count(*) from pg_indexes where indexname = 'dear'").fetchone() == (1,)
    for refused in ["insert into author (name) values ('new')", "insert into book (author) values (5)", "update book set price = 0"]:
        with pytest.raises(orrerydb.IntegrityError):
            con.execute(refused)
    con.execute("delete from author")
    assert con.execute("table book").fetchall() == []


def test_sqlites_constraints_keep_their_meaning(con):
    with contextlib.closing(sqlite3.connect("old.sqlite")) as old:
        old.executescript(r"""
            create table t (id integer primary key, xmin real, user text check (user <> '' and user not like '%\_%'),
                active boolean check (active in (0, 1)), seen datetime default current_timestamp);
            create unique index one_active on t (user) where active = 1;
            create table t_id_seq (n);
            insert into t values (1, 0.5, 'a_b', 1, 1700000000);
        """)
    assert run_import("old.sqlite").count("left out") == 1
    con.execute("insert into t values (2, 0.5, 'a_b', false)")
    assert con.execute("select sum(xmin_) from t").fetchone() == (1,)
    for user in ["", "a_b"]:
        with pytest.raises(orrerydb.IntegrityError):
            con.execute("insert into t values (3, 0, ?, true)", (user,))


@pytest.mark.parametrize(
    ("text", "options"),
    [
        ("id,n\n#1,5,\n#2,6,\n", ""),
        ("Report\n#id,n\n#1,2\n#2,3\n", ""),
        ('#,note\n#1,"a\nb"\n#2,c\n', ""),
        ("# of items,name\nfew,a\nmany,b\n", ""),
        ("# of items,price\nn/a,n/a\n1,2\n", ""),
        ("# lab 3, May, mg/l\nsite,Na,note\na,1,x\nb,2,y\n", ""),
        ("# 1,a,5\n2,b,6\n", ", header = false"),
        ("a,b,c\n1,x,y\n#2,x\n", ", null_padding = true"),
        ("# made by hand, once\nname,n\na,1\n# more\nb,2\n", ""),
    ],
)
def test_only_comments_are_left_out(con, text, options):
    Path("t.csv").write_text(text)
    assert len(con.execute(f"select * from read_csv('t.csv'{options})").fetchall()) == 2


def test_slashes_say_nothing_of_dates_with_points(con):
    Path("t.csv").write_text("d,e\n04/25/2024,03.04.2024\n")
    rows, _ = read_both_ways(con, ", types = {'d': 'date', 'e': 'date'}", ["--type=d=date", "--type=e=date"])
    assert rows == [(datetime.date(2024, 4, 25), datetime.date(2024, 4, 3))]


def test_names_in_a_later_file_are_no_row(con):
    Path("a.csv").write_text("x,1\ny,2\n")
    Path("b.csv").write_text("name,n\nz,3\n")
    with pytest.raises(orrerydb.Error, match=r"b\.csv"):
        con.execute("select * from '*.csv'").fetchall()


def test_a_point_has_one_meaning_in_a_file(con):
    Path("a.csv").write_text("a;b\n1;1,5\n")
    Path("b.csv").write_text("a;b\n2;1.500\n3;0.125\n")
    with pytest.raises(orrerydb.DataError, match=r"b\.csv.*1\.500"):
        con.execute("select * from '*.csv'").fetchall()


def test_a_point_has_one_meaning_in_a_set(con):
    for name, number in enumerate(["1,5", "1.500", "0.125"]):
        Path(f"{name}.csv").write_text(f"a;b\n1;{number}\n")
    with pytest.raises(orrerydb.DataError, match="unlike in another file"):
        con.execute("select * from '*.csv'").fetchall()


def test_each_separator_has_its_order_in_a_set(con):
    for name, day in enumerate(["13.01.2024", "01/14/2024", "02.01.2024", "01/03/2024"]):
        Path(f"{name}.csv").write_text(f"n,day\n1,{day}\n")
    days = con.execute("select day from read_csv('*.csv', types = {'day': 'date'}) order by 1").fetchall()
    assert days == [(datetime.date(2024, 1, day),) for day in [2, 3, 13, 14]]


def test_iso_dates_say_nothing_of_later_files(con):
    for name, day in enumerate(["2024-01-01", "13/01/2024", "03/04/2024"]):
        Path(f"{name}.csv").write_text(f"n,day\n1,{day}\n")
    query = "select max(day) from read_csv('*.csv', types = {'day': 'date'}%s)"
    assert con.execute(query % "").fetchall() == [(datetime.date(2024, 4, 3),)]
    with pytest.raises(orrerydb.DataError, match="unlike in another file"):
        con.execute(query % ", sample_size = 1").fetchall()


def test_sqlites_rounding_is_kept_and_a_computed_pattern_is_reported(con):
    with contextlib.closing(sqlite3.connect("old.sqlite")) as old:
        old.execute("create table t (r real check (round(r) = 3 and round(r + 0, 1) > 0), x text check (x like '%' || x))")
    assert run_import("old.sqlite").count("left out") == 1
    con.execute("insert into t values (2.5)")
    with pytest.raises(orrerydb.IntegrityError):
        con.execute("insert into t values (3.5)")
