"""sysbench's oltp_read_write over MySQL's port and over PostgreSQL's, on one table.

ORRERY=target/release/orrery python3 bench/protocols/mysql.py [ROWS [ROUNDS]]
"""

import re
import subprocess
import sys
from functools import partial

from two_ports import HOST, compare, serve


def main(row_count: int = 100_000, rounds: int = 5) -> None:
    with serve("--mysql") as (user, postgres_port, mysql_port):

        def sysbench(driver: str, *more: str) -> str:
            login = {"host": HOST, "port": mysql_port if driver == "mysql" else postgres_port, "user": user, "db": "postgres"}
            command = ["sysbench", "oltp_read_write", f"--db-driver={driver}", f"--table-size={row_count}", "--rand-type=uniform"]
            # Two threads that delete and insert one key can collide. The PostgreSQL driver retries that unasked.
            command += [*(f"--{driver}-{name}={it}" for name, it in login.items()), "--mysql-ignore-errors=1062,1213"]
            return subprocess.check_output([*command, *more], text=True)

        def rate(driver: str, threads: int) -> float:
            return float(re.findall(r"transactions: +\d+ +\((\S+)", sysbench(driver, f"--threads={threads}", "--time=2", "run"))[0])

        sysbench("mysql", "prepare")
        for threads in (1, 8):
            rates = {"MySQL's port": "mysql", "PostgreSQL's port": "pgsql"}
            compare(f"transactions a second, {threads} at a time", rounds, {name: partial(rate, it, threads) for name, it in rates.items()})


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
