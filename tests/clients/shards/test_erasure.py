"""Erasure in sharded tables."""

from nodes import cluster_in

CHANGES = "SELECT data FROM pg_logical_slot_peek_binary_changes('copy', NULL, NULL, 'proto_version', '1', 'publication_names', 'people')"


def test_a_row_that_was_logged_before_a_rewrite_leaves_the_log(tmp_path):
    with cluster_in(tmp_path, "--election-timeout", "3s") as cluster:
        cluster.found()
        connection = cluster.connect()
        for statement in [
            "CREATE TABLE people (id int PRIMARY KEY, name text, age int)",
            "ALTER TABLE people SHARD BY HASH (id)",
            "CREATE PUBLICATION people FOR TABLE people",
            "SELECT pg_create_logical_replication_slot('copy', 'pgoutput')",
            "INSERT INTO people VALUES (1, 'erased', 30), (2, 'remains', 40)",
            "ALTER TABLE people ALTER age TYPE bigint USING age + 0",
            "ERASE FROM people WHERE id = 1",
        ]:
            connection.execute(statement)
        log = b"".join(data for (data,) in connection.execute(CHANGES))
        assert b"remains" in log
        assert b"erased" not in log
