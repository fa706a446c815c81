"""A million rows into Python, over Flight SQL and over PostgreSQL's port.

It needs psycopg, and the packages of tests/clients/protocols/mysql_flight/requirements.txt.
ORRERY=target/release/orrery python3 bench/protocols/flight.py [ROWS [ROUNDS]]
"""

import sys
import time
from collections.abc import Callable, Sized

import psycopg
from adbc_driver_flightsql import dbapi as flight_sql
from adbc_driver_postgresql import dbapi as postgres
from two_ports import HOST, compare, serve

QUERY = "SELECT * FROM trips"


def main(row_count: int = 1_000_000, rounds: int = 5) -> None:
    def rate(fetch: Callable[[], Sized]) -> float:
        start = time.perf_counter()
        result = fetch()
        assert len(result) == row_count
        return row_count / (time.perf_counter() - start)

    with serve("--flight") as (user, postgres_port, flight_port):
        url = f"postgresql://{user}@{HOST}:{postgres_port}/postgres"
        with (
            psycopg.connect(url, autocommit=True) as plain,
            postgres.connect(url, autocommit=True) as copying,
            flight_sql.connect(f"grpc://{HOST}:{flight_port}", db_kwargs={"username": user, "password": "-"}, autocommit=True) as flight,
            copying.cursor() as by_copy,
            flight.cursor() as by_flight,
        ):
            plain.execute("CREATE TABLE trips (id bigint PRIMARY KEY, zone int, fare float8, at timestamptz, rider text)")
            values = "n, mod(n, 265), n / 7::float8, to_timestamp(n), 'rider ' || n"
            plain.execute(f"INSERT INTO trips SELECT {values} FROM generate_series(1, {row_count}) n")
            plain.execute("CHECKPOINT")
            compare("rows a second", rounds, {
                "Flight SQL, ADBC": lambda: rate(lambda: by_flight.execute(QUERY).fetch_arrow_table()),
                "PostgreSQL's port, ADBC": lambda: rate(lambda: by_copy.execute(QUERY).fetch_arrow_table()),
                "PostgreSQL's port, psycopg": lambda: rate(lambda: plain.execute(QUERY, binary=True).fetchall()),
            })


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
