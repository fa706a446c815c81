#!/usr/bin/env python3
"""TPC-C's five transactions on Orrery embedded, Orrery served and PostgreSQL. `engines.py` describes the method.

    python3 bench/tpcc.py target/dist/orrery [--quick] [--warehouses 2] [--clients 4] [--no-secondary-indexes --tuning auto]

It counts transactions of all five kinds. There are no think times or foreign keys, and deliveries are not deferred, so the result is
not comparable with a published tpmC. At the end the consistency conditions must hold; with one client, the engines' checksums must agree.
"""

import argparse
from collections.abc import Callable
from decimal import Decimal
from random import Random

import engines
from tpcc_schema import CHECKSUM, CONSISTENCY, DISTRICTS, SECONDARY_INDEXES, Size, last_name, script

RETRYABLE = ("40001", "40P01")
CUSTOMER = "c_w_id = $1 AND c_d_id = $2 AND c_id = $3"
ORDER_LINES = "ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id = $3"


class UnknownItem(Exception):
    """One new order in a hundred names an item that does not exist, and rolls back."""


class Terminal:
    def __init__(self, session: engines.Session, number: int, size: Size) -> None:
        self.run, self.draw, self.size = session.run, Random(number), size
        self.w = 1 + number % size.warehouses
        self.deck: list[Callable[[int, int], None]] = []
        self.retries = self.checksum = 0

    def step(self) -> None:
        # A shuffled deck gives every round the same mix.
        if not self.deck:
            self.deck = [self.new_order] * 45 + [self.payment] * 43 + [self.order_status, self.delivery, self.stock_level] * 4
            self.draw.shuffle(self.deck)
        transaction = self.deck.pop()
        while not self.attempt(transaction):
            self.retries += 1

    def attempt(self, transaction: Callable[[int, int], None]) -> bool:
        self.run("BEGIN")
        try:
            transaction(self.w, self.draw.randint(1, DISTRICTS))
            self.run("COMMIT")
        except Exception as error:
            # After any error, since other terminals may be waiting for this one's locks.
            self.run("ROLLBACK")
            if isinstance(error, engines.SqlError) and error.state in RETRYABLE:
                return False
            if not isinstance(error, UnknownItem):
                raise
        return True

    def nurand(self, mask: int, low: int, high: int) -> int:
        return ((self.draw.randint(0, mask) | self.draw.randint(low, high)) + 101) % (high - low + 1) + low

    def warehouse(self, remote_share: float) -> int:
        if self.size.warehouses == 1 or self.draw.random() >= remote_share:
            return self.w
        return 1 + (self.w + self.draw.randrange(self.size.warehouses - 1)) % self.size.warehouses

    def customer(self, w: int, d: int) -> int:
        if self.draw.random() < 0.4:
            return self.nurand(1023, 1, self.size.customers)
        name = last_name(self.nurand(255, 0, self.size.last_names - 1))
        rows = self.run("SELECT c_id FROM customer WHERE c_w_id = $1 AND c_d_id = $2 AND c_last = $3 ORDER BY c_first", w, d, name)
        return int(rows[(len(rows) - 1) // 2][0])

    def new_order(self, w: int, d: int) -> None:
        c = self.nurand(1023, 1, self.size.customers)
        # Locking the stock in one order avoids deadlocks.
        lines = sorted((self.nurand(8191, 1, self.size.items), self.warehouse(0.01)) for _ in range(self.draw.randint(5, 15)))
        if self.draw.random() < 0.01:
            lines[-1] = (self.size.items + 1, w)
        self.run(f"SELECT c_discount, c_last, c_credit, w_tax FROM customer, warehouse WHERE w_id = c_w_id AND {CUSTOMER}", w, d, c)
        sql = "UPDATE district SET d_next_o_id = d_next_o_id + 1 WHERE d_w_id = $1 AND d_id = $2 RETURNING d_next_o_id - 1, d_tax"
        order = self.run(sql, w, d)[0][0]
        is_local = all(supplier == w for _, supplier in lines)
        self.run("INSERT INTO orders VALUES ($1, $2, $3, $4, localtimestamp, NULL, $5, $6)", w, d, order, c, len(lines), int(is_local))
        self.run("INSERT INTO new_order VALUES ($1, $2, $3)", w, d, order)
        for number, (item, supplier) in enumerate(lines, 1):
            found = self.run("SELECT i_price, i_name, i_data FROM item WHERE i_id = $1", item)
            if not found:
                raise UnknownItem
            quantity = self.draw.randint(1, 10)
            info = self.take_stock(supplier, item, d, quantity)
            sql = "INSERT INTO order_line VALUES ($1, $2, $3, $4, $5, $6, NULL, $7, $8, $9)"
            self.run(sql, w, d, order, number, item, supplier, quantity, quantity * Decimal(found[0][0]), info)

    def take_stock(self, supplier: int, item: int, d: int, quantity: int) -> str:
        sql = f"SELECT s_quantity, s_dist_{d:02}, s_data FROM stock WHERE s_w_id = $1 AND s_i_id = $2 FOR UPDATE"
        ((in_stock, info, _),) = self.run(sql, supplier, item)
        left = int(in_stock) - quantity
        sql = """UPDATE stock SET s_quantity = $3, s_ytd = s_ytd + $4, s_order_cnt = s_order_cnt + 1, s_remote_cnt = s_remote_cnt + $5
            WHERE s_w_id = $1 AND s_i_id = $2"""
        self.run(sql, supplier, item, left if left >= 10 else left + 91, quantity, int(supplier != self.w))
        return str(info)

    def payment(self, w: int, d: int) -> None:
        amount = Decimal(self.draw.randint(100, 500_000)).scaleb(-2)
        sql = "UPDATE warehouse SET w_ytd = w_ytd + $2 WHERE w_id = $1 RETURNING w_name, w_street_1, w_street_2, w_city, w_state, w_zip"
        w_name = self.run(sql, w, amount)[0][0]
        sql = """UPDATE district SET d_ytd = d_ytd + $3 WHERE d_w_id = $1 AND d_id = $2
            RETURNING d_name, d_street_1, d_street_2, d_city, d_state, d_zip"""
        d_name = self.run(sql, w, d, amount)[0][0]
        c_w = self.warehouse(0.15)
        c_d = d if c_w == w else self.draw.randint(1, DISTRICTS)
        key = (c_w, c_d, self.customer(c_w, c_d))
        sql = f"""UPDATE customer SET c_balance = c_balance - $4, c_ytd_payment = c_ytd_payment + $4, c_payment_cnt = c_payment_cnt + 1
            WHERE {CUSTOMER} RETURNING c_credit, c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state, c_zip, c_phone,
            c_since, c_credit_lim, c_discount, c_balance"""
        if self.run(sql, *key, amount)[0][0] == "BC":
            self.run(f"UPDATE customer SET c_data = left($4 || c_data, 500) WHERE {CUSTOMER}", *key, f"{key} {d} {w} {amount} ")
        self.run("INSERT INTO history VALUES ($1, $2, $3, $4, $5, localtimestamp, $6, $7)", *key, w, d, amount, f"{w_name}    {d_name}")

    def order_status(self, w: int, d: int) -> None:
        c = self.customer(w, d)
        self.run(f"SELECT c_balance, c_first, c_middle, c_last FROM customer WHERE {CUSTOMER}", w, d, c)
        sql = "SELECT o_id, o_entry_d, o_carrier_id FROM orders WHERE o_w_id = $1 AND o_d_id = $2 AND o_c_id = $3 ORDER BY 1 DESC LIMIT 1"
        order = self.run(sql, w, d, c)[0][0]
        sql = f"SELECT ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d FROM order_line WHERE {ORDER_LINES}"
        self.checksum += sum(int(line[0]) for line in self.run(sql, w, d, order))

    def delivery(self, w: int, _district: int) -> None:
        carrier = self.draw.randint(1, 10)
        for d in range(1, DISTRICTS + 1):
            oldest = self.run("SELECT no_o_id FROM new_order WHERE no_w_id = $1 AND no_d_id = $2 ORDER BY no_o_id LIMIT 1 FOR UPDATE", w, d)
            if not oldest:
                continue
            key = (w, d, oldest[0][0])
            self.run("DELETE FROM new_order WHERE no_w_id = $1 AND no_d_id = $2 AND no_o_id = $3", *key)
            sql = "UPDATE orders SET o_carrier_id = $4 WHERE o_w_id = $1 AND o_d_id = $2 AND o_id = $3 RETURNING o_c_id"
            ((c,),) = self.run(sql, *key, carrier)
            self.run(f"UPDATE order_line SET ol_delivery_d = localtimestamp WHERE {ORDER_LINES}", *key)
            ((total,),) = self.run(f"SELECT sum(ol_amount) FROM order_line WHERE {ORDER_LINES}", *key)
            sql = f"UPDATE customer SET c_balance = c_balance + $4, c_delivery_cnt = c_delivery_cnt + 1 WHERE {CUSTOMER}"
            self.run(sql, w, d, c, total)

    def stock_level(self, w: int, d: int) -> None:
        ((next_order,),) = self.run("SELECT d_next_o_id FROM district WHERE d_w_id = $1 AND d_id = $2", w, d)
        sql = """SELECT count(DISTINCT s_i_id) FROM order_line, stock WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id < $3
            AND ol_o_id >= $3 - 20 AND s_w_id = $1 AND s_i_id = ol_i_id AND s_quantity < $4"""
        self.checksum += int(self.run(sql, w, d, next_order, self.draw.randint(10, 20))[0][0])


def check_consistency(engine: engines.Engine) -> None:
    for name, (left, right) in CONSISTENCY.items():
        if rows := engine.admin.run(f"({left} EXCEPT {right}) UNION ALL ({right} EXCEPT {left}) LIMIT 5"):
            raise SystemExit(f"{engine.name} violates the condition '{name}': {rows}")


def parse_arguments() -> argparse.Namespace:
    parser = engines.argument_parser(__doc__)
    parser.add_argument("--warehouses", type=int, default=1)
    parser.add_argument("--scale", type=float, default=1, help="the fraction of the standard numbers of items and customers")
    parser.add_argument("--transactions", type=int, default=2000, help="in each round")
    parser.add_argument("--no-secondary-indexes", action="store_true", help="Orrery gets primary keys only; PostgreSQL keeps its indexes")
    parser.add_argument("--tuning", choices=["off", "advise", "auto"], default="advise")
    args = engines.parse(parser, scale=0.05, transactions=100)
    if not 0.01 <= args.scale <= 1:
        parser.error("--scale must be between 0.01 and 1")
    return args


def main() -> None:
    args = parse_arguments()
    size = Size(args.warehouses, round(100_000 * args.scale), round(3000 * args.scale))
    steps = max(1, args.transactions // args.clients)
    with engines.started(args, args.engines) as peers:
        for engine in peers:
            engine.load(script(size) + ("" if engine.is_orrery and args.no_secondary_indexes else SECONDARY_INDEXES))
            if engine.is_orrery:
                engine.admin.run(f"ALTER SYSTEM SET orrery.tuning = '{args.tuning}'")
        terminals = {it: [Terminal(it.connect(), n, size) for n in range(args.clients)] for it in peers}
        results = engines.interleave(peers, args.rounds, steps * args.clients, lambda it: engines.run_clients(terminals[it], steps))
        engines.print_header()
        engines.print_results("TPC-C", results)
        print()
        for engine in peers:
            # Read before the consistency checks, whose queries could lead to further indexes.
            sql = "SELECT action, state FROM orrery.decisions WHERE kind = 'create index' ORDER BY id"
            for action, state in engine.admin.run(sql) if engine.is_orrery else []:
                print(f"{engine.name}: {action} ({state})")
            check_consistency(engine)
            print(f"{engine.name}: consistent, {sum(it.retries for it in terminals[engine])} retries")
        if args.clients == 1:
            engines.require_equal("checksum", {it.name: [*it.admin.run(CHECKSUM), [terminals[it][0].checksum]] for it in peers})


if __name__ == "__main__":
    main()
