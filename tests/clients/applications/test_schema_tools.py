"""Programs that change a schema step by step, and take the steps back."""

import os
from pathlib import Path

from harness import Connection
from home import ADDRESS, Home, url

CHANGELOG = """
databaseChangeLog:
- changeSet:
    id: tables
    author: test
    changes:
    - createSequence: {sequenceName: ticket, startValue: 7}
    - createTable:
        tableName: author
        remarks: who writes
        columns:
        - column: {name: id, type: int, autoIncrement: true, constraints: {primaryKey: true}}
        - column: {name: name, type: varchar(20), constraints: {nullable: false, unique: true}}
    - createTable:
        tableName: book
        columns:
        - column: {name: author, type: int, constraints: {foreignKeyName: written_by, references: author(id)}}
        - column: {name: price, type: "decimal(8,2)", defaultValueNumeric: 9.5}
    - createIndex: {tableName: book, indexName: by_author, columns: [column: {name: author}]}
    - createView: {viewName: names, selectQuery: SELECT name FROM author}
    - insert: {tableName: author, columns: [column: {name: name, value: Zoë}]}
- changeSet:
    id: birthday
    author: test
    preConditions: [tableExists: {tableName: author}, sequenceExists: {sequenceName: ticket}]
    changes:
    - addColumn: {tableName: author, columns: [column: {name: born, type: date}]}
"""


def test_liquibase(tmp_path: Path, connection: Connection) -> None:
    home = Home(tmp_path)
    home.write("changes.yaml", CHANGELOG)
    properties = f"url=jdbc:postgresql://{ADDRESS}\nusername={{PGUSER}}\npassword={{PGPASSWORD}}\n"
    home.write("liquibase.properties", properties.format_map(os.environ))
    script = Path(os.environ["NODE_MODULES"], "liquibase/dist/liquibase/liquibase")
    liquibase = ["LIQUIBASE_ANALYTICS_ENABLED=false", "JAVA_OPTS=-XX:TieredStopAtLevel=1", "bash", script]

    home.run(*liquibase, "update", "--changelog-file=changes.yaml")
    assert connection.execute("TABLE author").fetchall() == [(1, "Zoë", None)]
    home.run(*liquibase, "rollback-count", "1", "--changelog-file=changes.yaml")
    assert connection.execute("TABLE author").fetchall() == [(1, "Zoë")]

    home.run(*liquibase, "generate-changelog", "--changelog-file=found.postgresql.sql")
    found = (tmp_path / "found.postgresql.sql").read_text()
    for part in ["START WITH 7", "AS IDENTITY", "who writes", "DEFAULT 9.5", "written_by", "by_author", "author_name_key", 'VIEW "names"']:
        assert part in found
    assert "author_id_seq" not in found

    home.run(*liquibase, "drop-all")
    assert connection.execute("SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace").fetchall() == []


def test_sqitch(tmp_path: Path, connection: Connection) -> None:
    home = Home(tmp_path)
    sqitch = ["SQITCH_FULLNAME=Test", "SQITCH_EMAIL=test@example.invalid", "sqitch"]
    home.run(*sqitch, "init", "shop", "--engine=pg", f"--target={url('db:pg')}")
    for table, columns, options in [("author", "id int PRIMARY KEY", []), ("book", "author int REFERENCES author", ["--requires=author"])]:
        home.run(*sqitch, "add", table, f"--note=Adds {table}.", *options)
        home.write(f"deploy/{table}.sql", f"BEGIN; CREATE TABLE {table} ({columns}); COMMIT;")
        home.write(f"verify/{table}.sql", f"SELECT 1 / has_table_privilege('{table}', 'select')::int;")
        home.write(f"revert/{table}.sql", f"DROP TABLE {table};")
    home.run(*sqitch, "tag", "v1", "--note=First release.")

    home.run(*sqitch, "deploy")
    assert "Verify successful" in home.run(*sqitch, "verify")
    assert "@v1" in home.run(*sqitch, "status", "--show-changes", "--show-tags")
    home.run(*sqitch, "revert", "-y", "--to=author")
    assert connection.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'").fetchall() == [("author",)]
    assert home.run(*sqitch, "log", "--format=format:%e %n").splitlines()[1:] == ["revert book", "deploy book", "deploy author"]


def test_yoyo(tmp_path: Path, connection: Connection) -> None:
    home = Home(tmp_path)
    home.write("yoyo.ini", f"[DEFAULT]\nsources = steps\nbatch_mode = on\ndatabase = {url('postgresql+psycopg')}\n")
    home.write("steps/table.sql", "CREATE TABLE author (name text);")
    home.write("steps/index.sql", "-- depends: table\n-- transactional: false\nCREATE INDEX CONCURRENTLY by_name ON author (name);")
    home.write("steps/index.rollback.sql", "DROP INDEX CONCURRENTLY by_name;")
    indexes = "SELECT indexname FROM pg_indexes WHERE tablename = 'author'"

    home.run("yoyo", "apply")
    assert connection.execute(indexes).fetchall() == [("by_name",)]
    home.run("yoyo", "rollback", "--revision=index")
    assert connection.execute(indexes).fetchall() == []
    assert [line.split()[:2] for line in home.run("yoyo", "list").splitlines()[2:]] == [["A", "table"], ["U", "index"]]
