"""Debezium's PostgreSQL connector takes a snapshot, streams, and resumes after a restart."""

import json
import queue
import threading
from contextlib import contextmanager

from harness import HOST
from nodes import PATIENCE_SECONDS, until
from pydbzengine import BasePythonChangeHandler, DebeziumJsonEngine


class Events(BasePythonChangeHandler):
    def __init__(self):
        self.received = queue.Queue()

    def handleJsonBatch(self, records):
        for record in records:
            self.received.put(json.loads(str(record.value()))["payload"])

    def take(self, count):
        events = [self.received.get(timeout=PATIENCE_SECONDS) for _ in range(count)]
        return [(it["op"], *(it["after"] or it["before"] or {}).values()) for it in events]


@contextmanager
def debezium(properties):
    events = Events()
    engine = DebeziumJsonEngine(properties=properties, handler=events)
    # The JVM must start on the main thread, or the process cannot exit.
    assert engine.engine
    thread = threading.Thread(target=engine.run, daemon=True)
    thread.start()
    try:
        yield events
    finally:
        engine.close()
        thread.join()


def test_snapshot_stream_and_resume(server, database, connection, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    properties = {
        "name": "test",
        "topic.prefix": "test",
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "plugin.name": "pgoutput",
        "database.hostname": HOST,
        "database.port": server.port,
        "database.user": server.user,
        "database.password": server.password,
        "database.dbname": database,
        "offset.storage": "org.apache.kafka.connect.storage.FileOffsetBackingStore",
        "offset.storage.file.filename": str(tmp_path / "offsets"),
        "offset.flush.interval.ms": "0",
        "skipped.operations": "none",
        "tombstones.on.delete": "false",
    }
    connection.execute("CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TABLE t (id int PRIMARY KEY, m mood, tags text[])")
    connection.execute("INSERT INTO t VALUES (1, 'sad', '{a}')")
    with debezium(properties) as events:
        assert events.take(1) == [("r", 1, "sad", ["a"])]
        connection.execute("INSERT INTO t VALUES (2, 'ok', '{b,c}'); UPDATE t SET m = 'ok' WHERE id = 1")
        (end,) = connection.execute("SELECT pg_current_wal_lsn()").fetchone()
        connection.execute("DELETE FROM t WHERE id = 2")
        assert events.take(3) == [("c", 2, "ok", ["b", "c"]), ("u", 1, "ok", ["a"]), ("d", 2, None, None)]
        until(lambda: connection.execute("SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn >= %s", [end]).fetchall())
    connection.execute("ALTER TABLE t ADD n int; INSERT INTO t (id, n) VALUES (3, 4)")
    connection.execute("TRUNCATE t")
    with debezium(properties) as events:
        assert events.take(2) == [("c", 3, None, None, 4), ("t",)]
