"""`--mysql-dialect mysql`: MariaDB's answer or an error, dumps, and two ORMs."""

import datetime
import json
import math
import os
import random
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path

import generator
import pymysql
import pytest
import sqlalchemy
from harness import HOST, run, serve
from nodes import free_ports, until
from pymysql.constants import CLIENT
from sqlalchemy import orm
from sqlalchemy.dialects import mysql


@pytest.fixture(scope="module")
def port():
    return free_ports(1)[0]


@pytest.fixture(scope="module")
def server(tmp_path_factory, port):
    with serve(tmp_path_factory.mktemp("dialect"), "--mysql", str(port), "--mysql-dialect", "mysql") as running:
        yield running


@pytest.fixture
def login(server, port, database):
    return {"host": HOST, "port": port, "user": server.user, "password": server.password, "database": database}


@pytest.fixture
def db(login):
    return pymysql.connect(**login, autocommit=True)


@pytest.fixture(scope="module")
def mariadb_port(tmp_path_factory):
    home, port = tmp_path_factory.mktemp("mariadb"), free_ports(1)[0]
    (home / "data").mkdir()
    options = [f"--datadir={home}/data", f"--socket={home}/socket", f"--bind-address={HOST}", f"--port={port}", "--skip-grant-tables"]
    options += ["--user=root", "--innodb-log-file-size=8M", "--innodb-flush-log-at-trx-commit=0", "--character-set-server=utf8mb4"]
    program = shutil.which("mariadbd", path=os.environ["PATH"] + ":/usr/sbin")
    with subprocess.Popen([program, "--no-defaults", *options], stderr=subprocess.DEVNULL) as process:
        try:
            until(lambda: (home / "socket").exists())
            yield port
        finally:
            process.kill()


@pytest.fixture
def mariadb(mariadb_port):
    opened = pymysql.connect(host=HOST, port=mariadb_port, user="root", autocommit=True, collation=generator.MARIADB_COLLATION)
    script(opened, "DROP DATABASE IF EXISTS shop", f"CREATE DATABASE shop COLLATE {generator.MARIADB_COLLATION}", "USE shop")
    script(opened, "SET time_zone = '+00:00'")
    return opened


def rows(db, sql, *values):
    with db.cursor() as cursor:
        cursor.execute(sql, values or None)
        return list(cursor.fetchall())


def script(db, *statements):
    for sql in statements:
        rows(db, sql)


def refusal(db, sql):
    with pytest.raises(pymysql.Error) as raised:
        rows(db, sql)
    return raised.value.args


def outcome(db, sql):
    """The names of the columns and the rows; for a change, its count and all rows after it. `None` after an error."""
    with db.cursor() as cursor:
        try:
            count = cursor.execute(sql)
        except pymysql.Error:
            return None
        if cursor.description:
            return [[column[0][:40] for column in cursor.description], *cursor.fetchall()]
    # InnoDB counts a row that REPLACE leaves as it was only once.
    return [[sql.startswith("REPLACE") or count], *rows(db, "SELECT * FROM t ORDER BY id"), *rows(db, "SELECT * FROM o ORDER BY id")]


def is_same(ours, theirs):
    if isinstance(ours, list | tuple):
        return len(ours) == len(theirs) and all(map(is_same, ours, theirs))
    if isinstance(ours, float) and isinstance(theirs, float):
        return math.isclose(ours, theirs, rel_tol=1e-14)
    return ours == theirs and isinstance(ours, float) == isinstance(theirs, float)


@pytest.mark.parametrize("count", [500, pytest.param(10_000, marks=pytest.mark.slow)])
def test_generated_statements_give_mariadbs_answer_or_an_error(db, mariadb, count):
    rng, differences, refused, valid_count = random.Random(int(os.environ.get("SEED", count))), [], [], 0
    for side in (db, mariadb):
        script(side, *generator.SCHEMA)
    is_stale = True
    for index in range(count):
        if is_stale or index % 50 == 0:
            filling = generator.fill(rng)
            for side in (db, mariadb):
                script(side, *filling)
        sql = generator.statement(rng)
        ours, theirs = outcome(db, sql), outcome(mariadb, sql)
        is_equal = ours == theirs or (None not in (ours, theirs) and is_same(ours, theirs))
        is_stale = not is_equal and not sql.startswith(("SELECT", "WITH"))
        valid_count += theirs is not None
        if ours is None and theirs is not None:
            refused.append(sql)
        elif theirs is not None and not is_equal:
            differences.append((sql, next((pair for pair in zip(ours, theirs, strict=False) if not is_same(*pair)), "the count of rows")))
    print(f"{valid_count} of {count} statements are valid; {len(refused)} are refused, and {len(differences)} differ")
    assert sorted(differences, key=lambda difference: len(difference[0]))[:5] == []
    assert len(refused) < valid_count / 10, sorted(refused, key=len)[:10]
    assert valid_count > count * 0.9


SHOP = [
    """CREATE TABLE users (id bigint unsigned NOT NULL AUTO_INCREMENT, email varchar(50) NOT NULL COMMENT 'it''s a login', code char(3),
       active tinyint(1) NOT NULL DEFAULT 1, role enum('user','admin') NOT NULL DEFAULT 'user', score double, born date, settings json,
       photo blob, since year, created timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP, seen datetime(3),
       note text, PRIMARY KEY (id), UNIQUE KEY email (email), KEY by_note (note(10)))
       AUTO_INCREMENT=100 COLLATE utf8mb4_general_ci COMMENT='people'""",
    """CREATE TABLE orders (id int AUTO_INCREMENT PRIMARY KEY, user_id bigint unsigned NOT NULL, price decimal(9,2) CHECK (price >= 0),
       KEY email (price), FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE CASCADE) COLLATE utf8mb4_general_ci""",
    r"""INSERT INTO users VALUES (NULL, 'Ann@example.org', 'de', 1, 'admin', 1.5e-7, '1990-02-03', '{"a": [1, 2]}', x'00ff275c0a', 2001,
       '2024-01-02 03:04:05', '2024-01-02 03:04:05.678', 'a ''quote'', a \\ and a\nline; 😀'),
       (NULL, 'bob@example.org', NULL, 0, 'user', NULL, NULL, NULL, '', NULL, '2020-01-01 00:00:00', NULL, '')""",
    "INSERT INTO orders (user_id, price) VALUES (100, 10.50), (101, 0), (100, NULL)",
]


def test_a_dump_loads_over_its_own_tables(db, login, mariadb, mariadb_port):
    script(mariadb, *SHOP)
    dump = subprocess.check_output(
        ["mariadb-dump", "--no-defaults", "-h", HOST, "-P", str(mariadb_port), "-u", "root", "--skip-triggers", "shop"]
    )
    for _ in range(2):
        subprocess.run(["mariadb", "--no-defaults", *(f"--{name}={value}" for name, value in login.items())], input=dump, check=True)
    for side in (db, mariadb):
        script(side, "SET time_zone = '+00:00'", "INSERT INTO orders (user_id) VALUES (101)")
    for table in ("users", "orders"):
        assert rows(db, f"SELECT * FROM {table} ORDER BY id") == rows(mariadb, f"SELECT * FROM {table} ORDER BY id")
    assert refusal(db, "INSERT INTO orders (user_id) VALUES (7)")[0] == 1452
    assert refusal(db, "INSERT INTO users (email) VALUES ('ANN@example.org')")[0] == 1062
    assert refusal(db, "UPDATE orders SET price = -1")[0] == 3819
    script(db, "UPDATE users SET active = 1", "DELETE FROM users WHERE created < '2025-01-01'")
    assert rows(db, "SELECT id FROM orders ORDER BY id") == [(2,), (4,)], "only the changed user has a new time"


def test_ids_and_counts_are_mariadbs(db, login, mariadb):
    def trace(side):
        seen, cursor = [], side.cursor()
        for sql in [
            "CREATE TABLE n (id int AUTO_INCREMENT PRIMARY KEY, name varchar(9) UNIQUE, hits int DEFAULT 0)",
            "INSERT INTO n (name) VALUES ('a'), ('b')",
            "INSERT INTO n VALUES (NULL, 'c', 1), (0, 'd', DEFAULT)",
            "INSERT INTO n (id, name) VALUES (50, 'e')",
            "INSERT INTO n () VALUES ()",
            "UPDATE n SET hits = 1",
            "UPDATE n SET name = 'A' WHERE id = 1",
            "INSERT INTO n (name) VALUES ('f') ON DUPLICATE KEY UPDATE hits = hits + 1",
            "INSERT INTO n (id, name) VALUES (2, 'x') ON DUPLICATE KEY UPDATE hits = 7",
            "INSERT INTO n (name) VALUES ('c') ON DUPLICATE KEY UPDATE id = LAST_INSERT_ID(id), hits = 8",
            "INSERT INTO n (name) VALUES ('c') ON DUPLICATE KEY UPDATE id = 90",
            "INSERT INTO n (id, name) SELECT NULL, 'h'",
            "INSERT INTO n (id, name) VALUES (IF(0, 5, NULL), 'j')",
            "INSERT INTO n (id, name) VALUES (100 + 1, 'k')",
            "INSERT INTO n (id, name) SELECT 200, 'l' UNION ALL SELECT NULL, 'm'",
            "INSERT INTO n (id, name) SELECT 301, 'n' UNION ALL SELECT 300, 'o'",
            "INSERT IGNORE INTO n (id, name) VALUES (300, 'p')",
            "INSERT INTO n (id, name) VALUES (300, 'o') ON DUPLICATE KEY UPDATE name = 'o'",
            "DELETE FROM n WHERE id > 2",
            "ALTER TABLE n AUTO_INCREMENT = 5",
            "INSERT INTO n (name) VALUES ('i')",
            "TRUNCATE n",
            "INSERT INTO n (name) SELECT 'g'",
        ]:
            seen.append((sql, cursor.execute(sql), cursor.lastrowid, rows(side, "SELECT * FROM n ORDER BY id")))
        return seen

    assert trace(db) == trace(mariadb)
    assert pymysql.connect(**login, client_flag=CLIENT.FOUND_ROWS).cursor().execute("UPDATE n SET hits = hits") == 1


def test_a_script_fails_as_a_whole(db):
    script(db, "CREATE TABLE n (id int PRIMARY KEY, hits tinyint)", "BEGIN", "INSERT INTO n VALUES (1, 1)")
    assert refusal(db, "REPLACE INTO n VALUES (1, 2), (2, 300)")[0] == 3819
    script(db, "COMMIT")
    assert refusal(db, "REPLACE INTO n VALUES (1, 2), (2, 300)")[0] == 3819
    assert refusal(db, "CREATE TABLE m (id int, FOREIGN KEY (id) REFERENCES missing (id))")[0] == 1146
    assert (rows(db, "SELECT * FROM n"), rows(db, "SHOW TABLES")) == ([(1, 1)], [("n",)])


def test_changed_definitions_and_views_are_mariadbs(db, mariadb):
    for side in (db, mariadb):
        script(
            side,
            "CREATE TABLE Item (Id int PRIMARY KEY, Name varchar(9), stock int unsigned, tag varchar(9) COLLATE utf8mb4_bin, "
            "KEY pair (tag, stock))",
            "INSERT INTO Item VALUES (1, 'Ann', 3, 'x'), (2, 'bob', 0, 'X')",
            "ALTER TABLE Item ADD price decimal(9,2) NOT NULL, ADD twice int AS (id * 2) STORED, ADD UNIQUE (name)",
            "ALTER TABLE Item CHANGE stock held smallint unsigned NOT NULL DEFAULT 5, MODIFY Name varchar(30)",
            "RENAME TABLE Item TO Goods",
            "CREATE TABLE Item (id int, KEY pair (id))",
            "DROP INDEX pair ON Goods",
            "INSERT INTO Goods (id, name, price) VALUES (3, 'Émil', 1.005)",
            "CREATE VIEW v AS SELECT name, tag, held / 4 AS part FROM Goods",
            "SET @wanted = 'ANN', @factor = 1.50",
        )
    for sql in [
        "SELECT * FROM Goods ORDER BY NAME",
        "SELECT 'Ann' IN (name, 'ANN'), 'a' BETWEEN name AND 'B', UNIX_TIMESTAMP('2024-01-02 03:04:05') FROM Goods ORDER BY id",
        "SELECT part / 3, @factor * 2 FROM v WHERE lower(name) = @wanted OR tag = 'X' ORDER BY name",
        "WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT n + 1 FROM r WHERE n < 4) SELECT SUM(n) / 4 FROM r",
        """SELECT JSON_UNQUOTE(JSON_EXTRACT('{"a": [1, {"b": "c"}]}', '$.a[1].b')), JSON_LENGTH('[1, 2]'), JSON_OBJECT('k', 1)""",
        "SELECT id, held + 1 AS more FROM Goods HAVING more > 1 ORDER BY id LOCK IN SHARE MODE",
    ]:
        assert rows(db, sql) == rows(mariadb, sql), sql
    assert refusal(db, "SELECT held - 1 FROM Goods")[0] == 1264


CASES = [
    "CREATE TABLE c (k varchar(5) COLLATE utf8mb4_bin); ALTER TABLE c ADD s varchar(5) DEFAULT 'Bob'; INSERT INTO c (k) VALUES ('a');"
    "SELECT s = 'bob', k = 'A' FROM c",
    "CREATE TABLE c (e enum('z','a')) COLLATE utf8mb4_bin; ALTER TABLE c ADD s varchar(5); INSERT INTO c VALUES ('a', 'a');"
    "SELECT s = 'A', e = 'A' FROM c",
    "CREATE TABLE c (g int AS (ID + 1), ID int PRIMARY KEY, p int, k char(5) DEFAULT 'a ', v varchar(5),"
    "FOREIGN KEY (p) REFERENCES c (id));"
    "INSERT INTO c (id, v) VALUES (1, 'b  '); ALTER TABLE c MODIFY v char(5), ADD e enum('x','y') NOT NULL; SELECT * FROM c",
    "CREATE TABLE c (id int, n int, m int); CREATE TABLE d (id int); INSERT INTO c VALUES (1, 1, 1); INSERT INTO d VALUES (1);"
    "UPDATE c JOIN d ON c.id = d.id SET n = m + 7, m = n; SELECT * FROM c",
    "CREATE TABLE c (id int PRIMARY KEY, a int, b int NOT NULL, UNIQUE (a), UNIQUE (b)); INSERT INTO c VALUES (1, 1, 1), (2, 2, 2);"
    "INSERT INTO c VALUES (3, 1, 2) ON DUPLICATE KEY UPDATE id = id + 10; SELECT id, -a AS a FROM c ORDER BY (a)",
    "SET foreign_key_checks = 0; CREATE TABLE c (p int, CONSTRAINT k FOREIGN KEY (p) REFERENCES d (id)); ALTER TABLE c DROP FOREIGN KEY k;"
    "SET foreign_key_checks = 1; INSERT INTO c VALUES (1); SELECT * FROM c",
    r"SELECT 'É' REGEXP 'é', 'é' REGEXP '^[[:alpha:]]$', 'a\nb' REGEXP '^[^x]+$', 'a\n' REGEXP 'a$', 'a\nb' REGEXP 'a.b',"
    "'.' REGEXP '[].$]'",
    r"SET @`q` = 4, @x = 1 / 3; SELECT UPPER('straße'), LOWER('ΟΔΟΣ'), @q, @x = 0.333333333, '\n1' + 0",
    "CREATE TABLE c (a varchar(5) UNIQUE, b varchar(5) COLLATE utf8mb4_bin, l varchar(5) CHARACTER SET latin1)"
    "COLLATE utf8mb4_unicode_ci;"
    "INSERT IGNORE INTO c VALUES ('a', 'a ', 'x'), ('A ', 'b', 'x'), ('b ', 'a', 'x '), ('c', 'A', NULL);"
    "SELECT a, a = 'B', a LIKE 'b', a LIKE 'B ', b = 'a', b LIKE 'a', l = 'X', INSTR(a, 'a '),"
    "(SELECT COUNT(DISTINCT b) FROM c) FROM c ORDER BY b, a",
    "SELECT 'Straße' LIKE 'strasse', 'æ' LIKE 'ae', 'Straße' LIKE 'STRA_E', 'Émil' LIKE '%emi%', 'a' LIKE '％', LOCATE('SS', 'Straße')",
    "CREATE TABLE c (id int unsigned AUTO_INCREMENT PRIMARY KEY, u int NOT NULL DEFAULT 4, k char(3), p decimal(5,2) DEFAULT 1.5);"
    "CREATE TABLE d SELECT c.id, c.u AS v, c.k, c.p, e.u FROM c LEFT JOIN (SELECT * FROM c) AS e ON e.id = c.id;"
    "INSERT INTO d (k, u) VALUES ('a ', NULL); SELECT * FROM d",
    "CREATE TABLE c (id int AUTO_INCREMENT PRIMARY KEY, k char(3) UNIQUE DEFAULT 'x'); INSERT INTO c VALUES (7, 'a');"
    "CREATE TABLE d LIKE c; ALTER TABLE d COMMENT = 'a copy'; ALTER TABLE d ENGINE = InnoDB; INSERT IGNORE INTO d (k) VALUES ('b '), ('B');"
    "SELECT id, k, index_name FROM d, information_schema.statistics WHERE table_name = 'd' AND seq_in_index = 1 ORDER BY index_name = 'k'",
    "CREATE TABLE c (a float(7,2), b double(8,2) unsigned, f float, k binary(3), t tinytext, l longblob, v varbinary(9));"
    "INSERT INTO c (a, b, f, k) VALUES (1.005, 0.125, 123456789, 'a'); SELECT a * 1e0 = 1, b * 1e0, f, k, column_type "
    "FROM c, information_schema.columns WHERE table_name = 'c' ORDER BY ordinal_position",
    "CREATE TABLE c (id int PRIMARY KEY, n int); INSERT INTO c VALUES (0, 1), (4, 2); ALTER TABLE c MODIFY id int AUTO_INCREMENT;"
    "SELECT id > 0 FROM c",
    "CREATE TABLE c (n int DEFAULT 4, s varchar(5) DEFAULT 'it''s', k int, at datetime ON UPDATE CURRENT_TIMESTAMP);"
    "INSERT INTO c (at) VALUES ('2020-01-01'); UPDATE c SET n = DEFAULT, s = DEFAULT, k = DEFAULT; SELECT * FROM c",
    "CREATE TABLE c (place int UNIQUE, s varchar(5)); INSERT INTO c VALUES (1, 'a'), (2, 'b'), (3, 'c');"
    "UPDATE c SET place = place + 1 WHERE place > 1 ORDER BY place DESC; SELECT * FROM c ORDER BY place",
    "CREATE TABLE c (k varchar(5) PRIMARY KEY, n int, b blob, at datetime(3)); CREATE TABLE d (k varchar(5), n int);"
    "INSERT INTO d WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT n + 1 FROM r WHERE n < 128)"
    "SELECT IF(n % 3, 'it''s', n % 2), n FROM r;"
    "INSERT INTO c SELECT k, n, x'00ff', '2024-01-02 03:04:05.678' FROM d ON DUPLICATE KEY UPDATE c.n = c.n + VALUES(n);"
    "REPLACE INTO c (k, n) SELECT k, n + 1 FROM c WHERE k = '0'; SELECT * FROM c ORDER BY k",
    "CREATE TABLE c (a int, s varchar(5)); INSERT INTO c VALUES (1, 'a'), (1, 'A'), (1, 'b'), (NULL, 'c');"
    "SELECT COUNT(DISTINCT a, s) FROM c",
    "CREATE TABLE c (id int unsigned); INSERT INTO c VALUES (0); CREATE VIEW v AS SELECT id FROM c; SELECT id + 1 FROM v",
    "CREATE TABLE c (id int PRIMARY KEY, n int, k int DEFAULT 4); INSERT INTO c VALUES (1, 5, 0);"
    "REPLACE INTO c (id, n) VALUES (1, (SELECT n + 1 FROM (SELECT * FROM c) AS d WHERE id = 1));"
    "INSERT INTO c SELECT 1, 2, 3 ON DUPLICATE KEY UPDATE k = k + 1; SELECT * FROM c",
    "CREATE TABLE c (id int AUTO_INCREMENT PRIMARY KEY, k varchar(5), d date, n int, UNIQUE (k, d));"
    + "".join(
        f"INSERT INTO c (k, d, n) VALUES {values} ON DUPLICATE KEY UPDATE n = n * 10 + VALUES(n);"
        for values in [
            "('a', '2024-01-02', 1), ('b', '2024-01-02', 2), (NULL, NULL, 3)",
            "('B', '2024-01-02', 4), ('c', '2024-01-02', 5)",
            "('a', '2024-01-02', 6), ('A', '2024-01-02 00:00:00', 7), ('d', DEFAULT, 8)",
        ]
    )
    + "SELECT k, d, n FROM c ORDER BY id",
    "CREATE TABLE c (id int UNIQUE, a datetime(6), b datetime(6) DEFAULT NOW(6), d datetime(6));"
    "REPLACE INTO c (id, a) VALUES (1, NOW(6)), (2, NOW(6)); UPDATE c SET id = id + 1, d = NOW(6) ORDER BY id DESC;"
    "SELECT COUNT(DISTINCT a), COUNT(DISTINCT d), MIN(a = b), MIN(d > a) FROM c",
    "CREATE TABLE c (id int, a varchar(5) COLLATE utf8mb4_unicode_ci, b varchar(5) COLLATE utf8mb4_bin);"
    r"INSERT INTO c (id, a) VALUES (1, 'a'), (2, 'a\t'), (3, 'a b'), (4, 'a \n'), (5, 'a  b'), (6, 'a '), (7, 'a!'); UPDATE c SET b = a;"
    "SELECT id, FIND_IN_SET(a, 'x,A'), RANK() OVER (ORDER BY a), RANK() OVER (ORDER BY b) FROM c ORDER BY id",
    "CREATE TABLE c (s varchar(5)); INSERT INTO c VALUES ('a'); SET NAMES utf8mb4 COLLATE utf8mb4_unicode_ci; DO 1 + 1;"
    "SELECT 'a' = 'A ', 'a ' IN ('b', 'a'), s = 'a ', s = LEAST('a ', 'b') FROM c",
    "CREATE TABLE c (n int); CREATE TABLE d (n int); CREATE VIEW v AS SELECT * FROM d; LOCK TABLES c WRITE, c AS e READ, v WRITE, d WRITE;"
    "INSERT INTO d VALUES (1); DROP TABLE c; ALTER TABLE d RENAME TO f; UNLOCK TABLES; SELECT * FROM f",
]


@pytest.mark.parametrize("number", range(len(CASES)))
def test_chosen_statements_give_mariadbs_answer(db, mariadb, number):
    *changes, query = CASES[number].split(";")
    for side in (db, mariadb):
        script(side, *changes)
    assert rows(db, query) == rows(mariadb, query)


def test_waiting_foreign_keys_are_not_lost_and_commit_nothing(db):
    script(db, "SET foreign_key_checks = 0", "CREATE TABLE c (p int, FOREIGN KEY (p) REFERENCES d (id))")
    assert refusal(db, "SET foreign_key_checks = 1")[0] == 1146
    script(db, "CREATE TABLE d (id int PRIMARY KEY)", "BEGIN", "INSERT INTO d VALUES (1)")
    assert refusal(db, "SET foreign_key_checks = 1")[0] == 1568
    script(db, "ROLLBACK", "SET foreign_key_checks = 1")
    assert refusal(db, "INSERT INTO c VALUES (1)")[0] == 1452


def test_replace_succeeds_beside_another(db, login):
    script(db, "CREATE TABLE n (id int PRIMARY KEY, hits int)")
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: script(pymysql.connect(**login, autocommit=True), *["REPLACE INTO n VALUES (1, 2)"] * 40), range(2)))
    assert rows(db, "SELECT * FROM n") == [(1, 2)]


def test_a_chain_within_the_limit_does_not_exhaust_the_stack(db):
    chain = " + ".join(["1"] * 4900)
    for sql in [f"SELECT ({chain}) IS DISTINCT FROM 1", f"VALUES ({chain})", f"SELECT sum(1) OVER (ORDER BY {chain}) + nothing"]:
        assert refusal(db, sql)[0] in (1235, 1054)
    assert refusal(db, "SELECT " + "(" * 60 + "1" + f" + {chain})" * 60)[0] == 1105
    assert rows(db, "SELECT " + " OR ".join(["(1 = 2 AND 3 = 3)"] * 3000)) == [(0,)]


def test_lock_tables_keeps_others_out_across_commits(db, login):
    script(db, "CREATE TABLE n (hits int)", "INSERT INTO n VALUES (0)")

    def add(_):
        own = pymysql.connect(**login, autocommit=True)
        for _ in range(10):
            script(own, "LOCK TABLES n WRITE")
            [(hits,)] = rows(own, "SELECT hits FROM n")
            script(own, "UPDATE n SET hits = -1", f"UPDATE n SET hits = {hits + 1}", "UNLOCK TABLES")

    with ThreadPoolExecutor() as pool:
        list(pool.map(add, range(3)))
    assert rows(db, "SELECT hits FROM n") == [(30,)]


def test_no_statement_gets_in_between_the_changes_of_a_locked_table(db, login):
    script(db, "CREATE TABLE n (hits int)", "CREATE VIEW v AS SELECT * FROM n", "INSERT INTO n VALUES (0)", "LOCK TABLES n WRITE")
    with ThreadPoolExecutor() as pool:
        readers = [pool.submit(rows, pymysql.connect(**login, autocommit=True), f"SELECT hits FROM {name}") for name in ("n", "v")]
        script(db, "SELECT SLEEP(0.2)", *(f"UPDATE n SET hits = {hits}" for hits in (1, 2, 3)), "UNLOCK TABLES")
        assert [reader.result() for reader in readers] == [[(3,)], [(3,)]]
        script(db, "BEGIN", "UPDATE n SET hits = 4")
        locker = pool.submit(script, pymysql.connect(**login, autocommit=True), "LOCK TABLES n WRITE", "UNLOCK TABLES")
        script(db, "SELECT SLEEP(0.2)", "UPDATE n SET hits = 5", "COMMIT")
        locker.result()
    script(db, "LOCK TABLES n READ")
    for sql in ["DELETE FROM n", "TRUNCATE n", "DROP TABLE n", "ALTER TABLE n ADD m int", "CREATE INDEX k ON n (hits)"]:
        assert "READ lock" in refusal(db, sql)[1], sql


@pytest.mark.parametrize("start", ["BEGIN", "SET autocommit = 0", "DO 1"])
def test_a_snapshot_is_taken_after_the_wait_for_a_locked_table(db, login, start):
    script(db, "CREATE TABLE n (hits int)", "INSERT INTO n VALUES (0)", "LOCK TABLES n WRITE", "UPDATE n SET hits = 1")
    reader, second = (pymysql.connect(**login, autocommit=True) for _ in range(2))
    script(reader, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ", start)
    with ThreadPoolExecutor() as pool:
        reading = pool.submit(rows, reader, "SELECT hits FROM n")
        script(db, "DO SLEEP(0.2)")
        locking = pool.submit(script, second, "LOCK TABLES n WRITE", "UNLOCK TABLES")
        script(db, "DO SLEEP(0.2)", "UPDATE n SET hits = 2", "UNLOCK TABLES")
        assert reading.result() == [(2,)]
        script(reader, "COMMIT")
        locking.result()


def test_named_locks(db, login):
    other = pymysql.connect(**login, autocommit=True)
    assert rows(db, "SELECT GET_LOCK('migrate', 0)") == [(1,)]
    assert rows(other, "SELECT GET_LOCK('migrate', 0.1), RELEASE_LOCK('migrate'), RELEASE_LOCK('none')") == [(0, 0, None)]
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(rows, other, "SELECT GET_LOCK('migrate', -1)")
        assert rows(db, "SELECT RELEASE_LOCK('migrate')") == waiting.result() == [(1,)]
    assert rows(other, "SELECT RELEASE_LOCK('migrate')") == rows(db, "SELECT GET_LOCK('migrate', 0)") == [(1,)]
    assert "GET_LOCK" in refusal(db, "USE postgres")[1]
    script(other, "DO GET_LOCK('other', 0)")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(rows, other, "SELECT GET_LOCK('migrate', -1)")
        script(db, "DO SLEEP(0.3)")
        assert refusal(db, "SELECT GET_LOCK('other', -1)")[0] == 1213
        assert rows(db, "SELECT RELEASE_LOCK('migrate')") == waiting.result() == [(1,)]
    script(db, "USE postgres")


def test_an_ordered_update_does_not_read_its_own_changes(db):
    script(db, "CREATE TABLE n (id int PRIMARY KEY)", "CREATE VIEW v AS SELECT MAX(id) AS id FROM n")
    assert refusal(db, "UPDATE n SET id = id + (SELECT id FROM v) ORDER BY id DESC")[0] == 1235


def test_a_failure_among_the_rows_of_a_query_leaves_the_transaction_usable(db):
    script(db, "CREATE TABLE n (id int PRIMARY KEY, hits tinyint, note tinytext)", "BEGIN", "INSERT INTO n (id, hits) VALUES (1, 1)")
    for _ in range(2):
        assert refusal(db, "REPLACE INTO n (id, hits) SELECT 1, 2 UNION ALL SELECT 2, 300")[0] == 3819
    assert refusal(db, "UPDATE n SET note = REPEAT('é', 128)")[0] == 3819
    script(db, "COMMIT")
    assert rows(db, "SELECT * FROM n") == [(1, 1, None)]


@pytest.mark.parametrize(
    ("sql", "number", "words"),
    [
        ("CREATE DEFINER=`root`@`localhost` PROCEDURE p() BEGIN SELECT 1", 1235, "stored PROCEDURE"),
        ("CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.a = 1", 1235, "stored TRIGGER"),
        ("CALL p()", 1235, "stored PROCEDURE"),
        ("SELECT GET_LOCK(n, 0) FROM (SELECT 'a' AS n) AS t", 1235, "named lock"),
        ("CREATE TABLE t (s text COLLATE utf8mb4_turkish_ci)", 1235, "utf8mb4_turkish_ci"),
        ("SELECT 1::int", 1064, "syntax error"),
        ("SELECT pg_backend_pid()", 1305, "pg_backend_pid"),
        ("SET sql_mode = 'ANSI_QUOTES'", 1235, "ANSI_QUOTES"),
        ("SELECT " + "(" * 100 + "1" + ")" * 100, 1105, "nested too deeply"),
        ("SELECT 1" + " + 1" * 100_000, 1105, "too many operators"),
        ("SELECT " + "SUBSTRING(" * 25 + "'a'" + ", -1)" * 25, 1105, "nested too deeply"),
    ],
    ids=range(11),
)
def test_what_has_no_translation_is_refused_by_name(db, sql, number, words):
    given_number, message = refusal(db, sql)
    assert (given_number, words in message) == (number, True), message


def test_sqlalchemy_creates_uses_and_reflects_its_tables(login):
    class Base(orm.DeclarativeBase):
        pass

    class Customer(Base):
        __tablename__ = "customer"
        id = orm.mapped_column(sqlalchemy.Integer, primary_key=True)
        name = orm.mapped_column(sqlalchemy.String(30), unique=True, comment="who")
        active = orm.mapped_column(sqlalchemy.Boolean, default=True)
        kind = orm.mapped_column(sqlalchemy.Enum("shop", "person"), server_default="person")
        details = orm.mapped_column(sqlalchemy.JSON)
        created = orm.mapped_column(sqlalchemy.DateTime, server_default=sqlalchemy.func.now())
        orders = orm.relationship("Order")

    class Order(Base):
        __tablename__ = "order"
        id = orm.mapped_column(sqlalchemy.BigInteger, primary_key=True)
        customer_id = orm.mapped_column(sqlalchemy.ForeignKey("customer.id", ondelete="CASCADE"), index=True)
        price = orm.mapped_column(sqlalchemy.Numeric(9, 2))

    engine = sqlalchemy.create_engine("mysql+pymysql://", connect_args=login)
    for _ in range(2):
        Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add(Customer(name="Ann", details={"city": "Bern"}, orders=[Order(price=Decimal("10.50")), Order(price=1)]))
        session.commit()
        upsert = mysql.insert(Customer).values(name="ANN", kind="shop")
        session.execute(upsert.on_duplicate_key_update(kind=upsert.inserted.kind))
        query = sqlalchemy.select(Customer, sqlalchemy.func.sum(Order.price * 90 / 100)).join(Order).group_by(Customer.id)
        customer, total = session.execute(query.where(Customer.active, Customer.details["city"].as_string() == "Bern")).one()
        assert (customer.name, customer.kind, type(customer.created), total) == ("Ann", "shop", datetime.datetime, Decimal("10.35"))
    inspector = sqlalchemy.inspect(engine)
    assert [str(column["type"]) for column in inspector.get_columns("customer")] == [
        "INTEGER",
        "VARCHAR(30)",
        "TINYINT",
        "ENUM",
        "JSON",
        "DATETIME",
    ]
    [key] = inspector.get_foreign_keys("order")
    assert (key["referred_table"], key["options"]) == ("customer", {"ondelete": "CASCADE"})
    assert [index["name"] for index in inspector.get_indexes("order")] == ["ix_order_customer_id"]
    Base.metadata.drop_all(engine)
    assert sqlalchemy.inspect(engine).get_table_names() == []


def test_knex_migrates_and_queries(login, tmp_path):
    for name in ("knex.js", "package.json"):
        shutil.copy(Path(__file__).with_name(name), tmp_path)
    (tmp_path / "node_modules").symlink_to(os.environ["NODE_MODULES"])
    run("node", "knex.js", json.dumps(login | {"enableCleartextPlugin": True}), folder=tmp_path)
