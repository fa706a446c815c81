"""MySQL's clients: PyMySQL, mysql2, the mariadb program and sysbench."""

import datetime
import json
import os
import random
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path

import pymysql
import pytest
from harness import HOST, run, serve
from nodes import free_ports, until
from pymysql.constants import CLIENT


@pytest.fixture(scope="module")
def port():
    return free_ports(1)[0]


@pytest.fixture(scope="module")
def server(tmp_path_factory, port):
    with serve(tmp_path_factory.mktemp("mysql"), "--mysql", str(port)) as running:
        yield running


@pytest.fixture
def login(server, port, database):
    return {"host": HOST, "port": port, "user": server.user, "password": server.password, "database": database}


@pytest.fixture
def db(login):
    opened = pymysql.connect(**login)
    rows(opened, "CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, name varchar(20) UNIQUE) ENGINE=InnoDB")
    return opened


def rows(db, sql, *values):
    with db.cursor() as cursor:
        cursor.execute(sql, values or None)
        return list(cursor.fetchall())


def refusal(action, *arguments, **named):
    with pytest.raises(pymysql.Error) as raised:
        action(*arguments, **named)
    return raised.value.args[0]


@pytest.mark.parametrize("tls", [False, True])
def test_logins(login, server, tls):
    login |= {"ssl_ca": server.certificate, "ssl_verify_cert": True} if tls else {"ssl_disabled": True}
    assert rows(pymysql.connect(**login), "SELECT ssl, user() FROM pg_stat_ssl WHERE pid = pg_backend_pid()") == [(tls, server.user)]
    wrong = [{"password": "wrong"}, {"password": ""}, {"user": "nobody"}, {"database": "missing"}, {"charset": "gbk"}]
    assert [refusal(pymysql.connect, **login | it) for it in wrong] == [1045, 1045, 1045, 1049, 1235]


def test_values_stay_values(db):
    draw = random.Random(1)
    pieces = [*"'\"`\\?;#%_\n\r\x1aé😀", "-- ", "/*", "*/", "/*!", "$$", "@@a", "e'"]
    for _ in range(300):
        values = ("".join(draw.choices(pieces, k=6)), draw.randbytes(6), -draw.randrange(9))
        assert rows(db, "SELECT %s, %s, 0--%s", *values) == [values]
    at = datetime.datetime(2024, 2, 29, 1, 2, 3, 4)
    values = (at, at.date(), Decimal("1.50"), 1e-7, None)
    assert rows(db, "SELECT %s::timestamp, %s::date, %s, %s::float8, %s, 'a'::char(3)", *values) == [(*values, "a")]
    assert rows(db, "SELECT ARRAY[1], (1, 2), 't'::regclass, interval '1 day'") == [("{1}", "(1,2)", "t", "1 day")]
    assert refusal(rows, db, "SELECT 'infinity'::timestamptz") == 1292


def test_long_packets(db, login):
    text = "x" * (17 << 20)
    assert rows(db, "SELECT %s", text) == [(text,)]
    assert refusal(rows, pymysql.connect(**login), "SELECT %s", text * 4) in (1153, 2006, 2013)
    assert rows(db, "SELECT generate_series(1, 20000)") == [(n + 1,) for n in range(20000)]


def test_an_error_undoes_only_its_statement(db, connection):
    rows(db, "INSERT INTO t VALUES (1, 'a')")
    rows(db, "SAVEPOINT s")
    rows(db, "INSERT INTO t VALUES (2, 'b')")
    for sql, number in {
        "INSERT INTO t VALUES (3, 'c'), (4, 'a')": 1062, "SELEC": 1064, "SELECT 1; SELECT 2": 1064, "INSERT INTO missing VALUES (1)": 1146,
        "SELECT other FROM t": 1054, "INSERT INTO t VALUES (NULL)": 1048, "REPLACE INTO t VALUES (1)": 1235, "COPY t TO STDOUT": 1235,
        "ROLLBACK TO other": 1305, "SELECT 1 / (n - 9000) FROM generate_series(1, 9000) n": 1365, "USE postgres": 1568,
    }.items():
        assert refusal(rows, db, sql) == number, sql
        assert rows(db, "SHOW ERRORS")[0][1] == number
        assert rows(db, "SELECT id FROM t ORDER BY id") == [(1,), (2,)]
    rows(db, "ROLLBACK TO s")
    assert connection.execute("TABLE t").fetchall() == []
    db.autocommit(True)
    assert refusal(rows, db, "DELETE FROM t RETURNING 'infinity'::date") == 1292
    assert connection.execute("TABLE t").fetchall() == [(1, "a")]


def test_a_conflict_undoes_the_transaction(db, connection):
    connection.execute("INSERT INTO t VALUES (1, 'a')")
    rows(db, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
    db.begin()
    rows(db, "INSERT INTO t VALUES (2, 'b')")
    connection.execute("UPDATE t SET name = 'c'")
    assert refusal(rows, db, "UPDATE t SET name = 'd' WHERE id = 1") == 1213
    assert rows(db, "SELECT *, current_setting('transaction_isolation') FROM t") == [(1, "c", "read committed")]


def test_last_insert_id(db, connection):
    cursor = db.cursor()
    assert (cursor.executemany("INSERT INTO t (name) VALUES (%s)", "abc"), cursor.lastrowid) == (3, 1)
    assert (cursor.execute("INSERT INTO t VALUES (50, 'd')"), cursor.lastrowid) == (1, 50)
    assert rows(db, "SELECT LAST_INSERT_ID()") == [(1,)]
    rows(db, "ALTER TABLE t RENAME id TO `Key`")
    assert (cursor.execute("INSERT INTO t (name) VALUES ('e')"), cursor.lastrowid) == (1, 4)
    rows(db, "CREATE VIEW v AS SELECT name FROM t")
    rows(db, "INSERT INTO v VALUES ('v')")
    assert rows(db, "SELECT LAST_INSERT_ID()") == [(0,)]
    db.commit()
    connection.execute("CREATE ROLE writer; GRANT INSERT ON t TO writer")
    rows(db, "SET ROLE writer")
    assert (cursor.execute("INSERT INTO t (name) VALUES ('f')"), cursor.lastrowid) == (1, 0)
    assert refusal(rows, db, "TABLE t") == 1142
    db.commit()
    db.select_db("postgres")
    assert rows(db, "SELECT current_user(), database()") == [("writer", "postgres")]


def test_variables_outlast_rollback_and_use(db):
    db.begin()
    rows(db, "SET time_zone = '+02:00', @@session.max_execution_time = 1000 * 60, sql_mode = concat(@@sql_mode, ',TRADITIONAL'), my.a = b")
    db.rollback()
    assert refusal(db.select_db, "missing") == 1049
    rows(db, "USE `postgres`")
    found = rows(db, "SELECT @@time_zone, @@max_execution_time, @@autocommit, @@my.a, to_timestamp(0)")
    assert found == [("+02:00", 60000, 0, "b", datetime.datetime(1970, 1, 1, 2))]


def test_show(db, database):
    assert rows(db, "SHOW DATABASES LIKE %s", database) == [(database,)]
    assert rows(db, f"SHOW FULL TABLES FROM {database} WHERE Table_type <> 'VIEW'") == [("t", "BASE TABLE")]
    described = [("id", "integer", "NO", "PRI", None, "auto_increment"), ("name", "character varying(20)", "YES", "UNI", None, "")]
    assert rows(db, "DESCRIBE t") == described
    assert [it[0] for it in rows(db, "SHOW FULL COLUMNS FROM t IN public WHERE `Key` = 'UNI'")] == ["name"]
    assert rows(db, "SHOW INDEX FROM t") == [("t", 0, "PRIMARY", 1, "id"), ("t", 0, "t_name_key", 1, "name")]
    assert rows(db, "SHOW VARIABLES LIKE 'tx_iso%'") == [("tx_isolation", "READ-COMMITTED")]
    assert rows(db, "SHOW datestyle") == [("ISO, MDY",)]
    assert rows(db, "SHOW WARNINGS") == []
    rows(db, "DROP TABLE IF EXISTS missing")
    assert rows(db, "SHOW WARNINGS")[0][0] == "Note"


def test_several_statements(login):
    cursor = pymysql.connect(**login, client_flag=CLIENT.MULTI_STATEMENTS).cursor()
    cursor.execute("SELECT ';'; DO $$ BEGIN NULL; END $$; SELECT 1 / 0; SELECT 3")
    assert (cursor.fetchall(), cursor.nextset(), refusal(cursor.nextset)) == (((";",),), True, 1365)


def test_kill_and_idle_timeout(db, login):
    other = pymysql.connect(**login, autocommit=True)
    with ThreadPoolExecutor() as pool:
        sleeping = pool.submit(refusal, rows, db, "SELECT pg_sleep(200)")
        until(lambda: rows(other, "SHOW PROCESSLIST WHERE Id = %s AND Info LIKE '%%sleep%%'", db.thread_id()))
        rows(other, "KILL QUERY %s", db.thread_id())
        assert sleeping.result() == 1317
    idle = pymysql.connect(**login, init_command="SET wait_timeout = 1")
    other.kill(db.thread_id())
    until(lambda: not rows(other, "SHOW PROCESSLIST WHERE Id IN %s", (db.thread_id(), idle.thread_id())))
    assert refusal(other.kill, db.thread_id()) == 1094


def test_mysql2(login, server, tmp_path):
    for name in ("mysql2.js", "package.json"):
        shutil.copy(Path(__file__).with_name(name), tmp_path)
    (tmp_path / "node_modules").symlink_to(os.environ["NODE_MODULES"])
    for more in ({"ssl": {"ca": server.certificate.read_text()}}, {"enableCleartextPlugin": True}):
        run("node", "mysql2.js", json.dumps(login | more), folder=tmp_path)
        rows(pymysql.connect(**login), "DROP TABLE t")


@pytest.mark.parametrize("tls", ["--ssl", "--skip-ssl"])
def test_mariadb(db, login, tls):
    script = 'INSERT INTO `t` (name) VALUES ("a;b"); # note\nSELECT * FROM t;\nUSE postgres\nSELECT DATABASE();'
    printed = run("mariadb", "--no-defaults", tls, *(f"--{name}={it}" for name, it in login.items()), given=script)
    assert printed == "id\tname\n1\ta;b\nDATABASE()\npostgres\n"


@pytest.mark.parametrize("prepared", ["auto", "disable"])
def test_sysbench(login, connection, prepared):
    options = [f"--mysql-{name.replace('database', 'db')}={it}" for name, it in login.items()]
    command = ["sysbench", "oltp_read_write", *options, "--table-size=1000", f"--db-ps-mode={prepared}"]
    run(*command, "prepare")
    assert re.search(r"transactions: +50 ", run(*command, "--events=50", "--time=0", "run"))
    assert connection.execute("SELECT count(*) FROM sbtest1").fetchall() == [(1000,)]


def test_constants_take_the_type_of_their_place(db):
    rows(db, "CREATE TABLE c (bytes bytea, body text, flag boolean, n int)")
    rows(db, r"INSERT INTO c VALUES ('\\x41', %s, %s, 1), ('\0', '\\', 0, 0)", b"hello", True)
    assert refusal(rows, db, "UPDATE c SET body = x'ff'") == 1366
    assert rows(db, "SELECT * FROM c WHERE flag = 1 OR n = 0 ORDER BY n") == [(b"\0", "\\", 0, 0), (rb"\x41", "hello", 1, 1)]


@pytest.mark.parametrize("row_count", [3, 20, 500])
def test_ids_count_up_from_the_reported_one(db, login, row_count):
    rows(db, "CREATE TABLE k (id int AUTO_INCREMENT PRIMARY KEY, who int)")

    def insert(who):
        with pymysql.connect(**login, autocommit=True) as client, client.cursor() as cursor:
            ids = []
            for _ in range(20):
                cursor.execute("INSERT INTO k (who) VALUES " + ", ".join([f"({who})"] * row_count))
                ids += [(cursor.lastrowid + it, who) for it in range(row_count)]
            return ids

    with ThreadPoolExecutor(4) as pool:
        claimed = sorted(it for ids in pool.map(insert, range(4)) for it in ids)
    assert rows(db, "SELECT * FROM k ORDER BY id") == claimed


def test_ids_with_a_gap_are_not_reported(db):
    cursor = db.cursor()
    for values in ("(name) VALUES ('a'), ('a'), ('b') ON CONFLICT DO NOTHING", "VALUES (60, 'c'), (DEFAULT, 'd')"):
        assert (cursor.execute(f"INSERT INTO t {values}"), cursor.lastrowid) == (2, 0)
        assert "not consecutive" in rows(db, "SHOW WARNINGS")[0][2]
        assert rows(db, "SELECT LAST_INSERT_ID()") == [(0,)]


def test_a_table_is_found_in_the_schema_of_the_database(db):
    assert rows(db, "SELECT table_name FROM information_schema.tables AS x WHERE x.TABLE_SCHEMA = DATABASE()") == [("t",)]


def test_a_chain_begins_a_transaction_and_with_keeps_the_insert_id(db):
    db.autocommit(True)
    for sql in ("COMMIT AND CHAIN", "WITH w AS (SELECT 'a') INSERT INTO t (name) TABLE w", "ROLLBACK"):
        rows(db, sql)
    assert rows(db, "SELECT count(*), LAST_INSERT_ID() FROM t") == [(0, 1)]
