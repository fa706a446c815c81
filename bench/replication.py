"""The lag of a PostgreSQL subscriber under TPC-B.

`ORRERY=$PWD/target/release/orrery PYTHONPATH=tests/clients python3 bench/replication.py`.

Each transaction inserts its time into pgbench_history as its last statement, and a trigger on the subscriber adds the time at which it
applies that row. So the lag includes the publisher's commit. It needs psycopg and PostgreSQL's programs.
"""

import argparse
import re
import tempfile
from pathlib import Path

import psycopg
from harness import HOST, run, serve
from nodes import until
from subscriber import subscribed, wait_until_equal

STAMP = """
    ALTER TABLE pgbench_history ADD lag_ms float8;
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN NEW.lag_ms = 1000 * extract(epoch FROM clock_timestamp() - NEW.written); RETURN NEW; END';
    CREATE TRIGGER stamp BEFORE INSERT ON pgbench_history FOR EACH ROW EXECUTE FUNCTION stamp();
    ALTER TABLE pgbench_history ENABLE ALWAYS TRIGGER stamp"""
LAGS = "SELECT percentile_cont(ARRAY[0.5, 0.99, 1]) WITHIN GROUP (ORDER BY lag_ms) FROM pgbench_history"
COUNT = "SELECT count(*) FROM pgbench_history"


def measure(address: str, scale: int, clients: int, seconds: int, rates: list[int]) -> None:
    run("pgbench", "-i", f"-s{scale}", address)
    with psycopg.connect(address, autocommit=True) as publisher:
        publisher.execute("ALTER TABLE pgbench_history ADD written timestamptz DEFAULT clock_timestamp()")
        publisher.execute("CREATE PUBLICATION p FOR ALL TABLES")
        with subscribed(address, "p") as subscriber:
            subscriber.execute(STAMP)
            print("| transactions/s | lag p50, ms | p99 | max |\n|---|---|---|---|")
            for rate in rates:
                publisher.execute("TRUNCATE pgbench_history")
                report = run("pgbench", "-n", "-Mprepared", f"-c{clients}", f"-T{seconds}", *([f"-R{rate}"] if rate else []), address)
                until(lambda: subscriber.execute(COUNT).fetchall() == publisher.execute(COUNT).fetchall())
                wait_until_equal(publisher, subscriber, "pgbench_accounts")
                lags = [f"{it:.1f}" for it in subscriber.execute(LAGS).fetchall()[0][0]]
                print("|", " | ".join(re.findall(r"tps = (\d+)", report) + lags), "|")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", type=int, default=4)
    parser.add_argument("--clients", type=int, default=4)
    parser.add_argument("--seconds", type=int, default=15)
    parser.add_argument("--rates", type=int, nargs="+", default=[500, 0], help="transactions a second; 0: no limit")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, serve(Path(folder)) as server:
        address = f"host={HOST} port={server.port} user={server.user} password={server.password} dbname=postgres sslmode=disable"
        measure(address, **vars(arguments))


if __name__ == "__main__":
    main()
