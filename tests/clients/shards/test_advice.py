"""The shard-key advisor on TPC-C, and its statements applied."""

import sys

from harness import HERE
from nodes import cluster_in
from test_under_load import BY_WAREHOUSE, session

sys.path.append(str(HERE.parent.parent / "bench"))
from tpcc import Terminal  # noqa: E402
from tpcc_schema import SECONDARY_INDEXES, Size, script  # noqa: E402


def test_it_finds_the_warehouse(tmp_path):
    with cluster_in(tmp_path, "--election-timeout", "3s") as cluster:
        cluster.found()
        size, connection = Size(warehouses=4, items=1000, customers=60), cluster.connect()
        connection.execute(script(size) + SECONDARY_INDEXES + "ANALYZE")
        terminals = [Terminal(session(connection), it, size) for it in range(size.warehouses)]
        for terminal in terminals * 200:
            terminal.step()
        advice = connection.execute("TABLE orrery.shard_advice").fetchall()
        print(*advice, sep="\n")
        keys = {table: (f"{prefix}_w_id", "warehouse") for table, prefix in (BY_WAREHOUSE | {"history": "h"}).items()}
        found = {it[0]: (it[1] and it[1].replace("h_c_", "h_"), it[2]) for it in advice}
        assert found == keys | {"warehouse": ("w_id", None), "item": (None, None)}
        # 15 % of the payments and 9.5 % of the new orders are remote, which leaves 89 % of all transactions.
        assert 0.85 <= advice[0][3] <= 0.93
        column = next(it[1] for it in advice if it[0] == "history")
        connection.execute(f"ALTER TABLE history ADD id uuid DEFAULT gen_random_uuid(), ADD PRIMARY KEY ({column}, id)")
        for statement in filter(None, (it[-1] for it in advice)):
            connection.execute(statement)
        for terminal in terminals * 20:
            terminal.step()
        assert cluster.value("SELECT count(shard_key) = 8 AND count(statement) = 0 FROM orrery.shard_advice")
