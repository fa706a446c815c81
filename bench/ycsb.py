#!/usr/bin/env python3
"""YCSB's core workloads A to F on Orrery embedded, Orrery served and PostgreSQL. `engines.py` describes the method.

    python3 bench/ycsb.py target/dist/orrery [--quick] [--rows 200000] [--clients 4] [--only A C]

A row has a hashed text key and ten fields of 100 bytes. Keys follow a Zipfian distribution, which in D favours the latest rows.
Every statement commits by itself. With one client, the engines must read the same number of rows and end with the same data.
"""

import argparse
from bisect import bisect
from itertools import accumulate
from random import Random

import engines

# In YCSB's recommended order: the workloads that insert come last.
WORKLOADS = {
    "A": {"read": 50, "update": 50},
    "B": {"read": 95, "update": 5},
    "C": {"read": 100},
    "F": {"read": 50, "read_modify_write": 50},
    "D": {"read_latest": 95, "insert": 5},
    "E": {"scan": 95, "insert": 5},
}
ZIPF_EXPONENT = 0.99
# An odd multiplier permutes the 32-bit integers, which scatters popular and new keys without collisions.
MULTIPLIER = 2654435761
FIELDS = [f"field{n}" for n in range(10)]
UPDATES = [f"UPDATE usertable SET {field} = $2 WHERE ycsb_key = $1" for field in FIELDS]
INSERT = f"INSERT INTO usertable VALUES ({', '.join(f'${n + 1}' for n in range(1 + len(FIELDS)))})"
CHECKSUM = f"SELECT count(*), sum(ascii(md5(ycsb_key || {' || '.join(FIELDS)}))) FROM usertable"


def script(rows: int) -> str:
    values = ", ".join(f"left(repeat(md5(n || '{field}'), 4), 100)" for field in FIELDS)
    insert = f"INSERT INTO usertable SELECT 'user' || n::bigint * {MULTIPLIER} % {2**32}, {values} FROM generate_series"
    batches = [f"{insert}({first}, {min(first + 20000, rows) - 1}) n" for first in range(0, rows, 20000)]
    return ";".join([f"CREATE TABLE usertable (ycsb_key text PRIMARY KEY, {', '.join(f'{it} text' for it in FIELDS)})", *batches])


def key(number: int) -> str:
    return f"user{number * MULTIPLIER % 2**32}"


class Client:
    def __init__(self, session: engines.Session, number: int, clients: int, weights: list[float], committed: list[int]) -> None:
        self.run, self.draw = session.run, Random(number)
        self.weights, self.committed = weights, committed
        self.next_row, self.stride = len(weights) + number, clients
        self.rows_returned = 0

    def set_workload(self, name: str) -> None:
        self.operations = [getattr(self, operation) for operation, share in WORKLOADS[name].items() for _ in range(share)]

    def step(self) -> None:
        self.draw.choice(self.operations)(bisect(self.weights, self.draw.random() * self.weights[-1]))

    def field(self) -> str:
        return self.draw.randbytes(50).hex()

    def read(self, rank: int) -> None:
        wanted = key(rank)
        rows = self.run("SELECT * FROM usertable WHERE ycsb_key = $1", wanted)
        if len(rows) != 1 or rows[0][0] != wanted:
            raise SystemExit(f"reading {wanted} returned {rows}")

    def read_latest(self, rank: int) -> None:
        self.read(self.committed[-1 - rank])

    def update(self, rank: int) -> None:
        self.run(self.draw.choice(UPDATES), key(rank), self.field())

    def read_modify_write(self, rank: int) -> None:
        self.read(rank)
        self.update(rank)

    def scan(self, rank: int) -> None:
        rows = self.run("SELECT * FROM usertable WHERE ycsb_key >= $1 ORDER BY ycsb_key LIMIT $2", key(rank), self.draw.randint(1, 100))
        self.rows_returned += len(rows)

    def insert(self, _rank: int) -> None:
        self.run(INSERT, key(self.next_row), *(self.field() for _ in FIELDS))
        self.committed.append(self.next_row)
        self.next_row += self.stride


def measure(args: argparse.Namespace, workload: str, clients: dict[engines.Engine, list[Client]]) -> None:
    # A scan returns fifty rows on average.
    steps = max(1, args.operations // args.clients // (5 if workload == "E" else 1))

    def run(engine: engines.Engine) -> float:
        for client in clients[engine]:
            client.set_workload(workload)
        return engines.run_clients(clients[engine], steps)

    engines.print_results(f"YCSB {workload}", engines.interleave(list(clients), args.rounds, steps * args.clients, run))


def main() -> None:
    parser = engines.argument_parser(__doc__)
    parser.add_argument("--rows", type=int, default=200_000)
    parser.add_argument("--operations", type=int, default=10_000, help="in each round; E does a fifth of them")
    parser.add_argument("--only", nargs="+", choices=list(WORKLOADS), default=list(WORKLOADS))
    args = engines.parse(parser, rows=5000, operations=300)
    weights = list(accumulate(rank**-ZIPF_EXPONENT for rank in range(1, args.rows + 1)))
    with engines.started(args, args.engines) as peers:
        clients = {}
        for engine in peers:
            engine.load(script(args.rows))
            committed = list(range(args.rows))
            clients[engine] = [Client(engine.connect(), n, args.clients, weights, committed) for n in range(args.clients)]
        engines.print_header()
        for workload in args.only:
            measure(args, workload, clients)
        if args.clients == 1:
            engines.require_equal("checksum", {it.name: [*it.admin.run(CHECKSUM), [clients[it][0].rows_returned]] for it in peers})


if __name__ == "__main__":
    main()
