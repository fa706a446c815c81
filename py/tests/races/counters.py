"""Balances, cached counts and running numbers that are computed from a stale read."""

from functools import partial

from .race import Race
from .support import column, returned, scalar


def wallet_balance(fixed: bool) -> Race:
    """Shadow read a wallet's balance and stored a value computed from it, so a concurrent purchase could be lost."""

    def change_balance(con, amount):
        if fixed:
            sql = "UPDATE wallets SET balance = balance + %s WHERE id = 1 AND balance + %s >= 0"
            return amount if con.execute(sql, [amount, amount]).rowcount else None
        balance = scalar(con, "SELECT balance FROM wallets WHERE id = 1")
        if balance + amount < 0:
            return None
        con.execute("UPDATE wallets SET balance = %s WHERE id = 1", [balance + amount])
        return amount

    def every_change_counts(con, results):
        balance = scalar(con, "SELECT balance FROM wallets")
        assert balance == 100 + sum(returned(results)) >= 0, f"the balance is {balance} after {returned(results)}"

    return Race(
        source="https://github.com/buggyblues/shadow/pull/157",
        setup="CREATE TABLE wallets (id int PRIMARY KEY, balance int NOT NULL); INSERT INTO wallets VALUES (1, 100)",
        clients=[partial(change_balance, amount=amount) for amount in (-70, -45, 20)],
        invariant=every_change_counts,
    )


def ledger_running_balance(fixed: bool) -> Race:
    """laravel-credits locked the newest row of an append-only ledger before it added the next.

    A writer that waited for that lock still got the old row, so an entry dropped out of the running balance.
    """

    def add_entry(con, amount):
        with con.transaction():
            if fixed:
                con.execute("SELECT id FROM customers WHERE id = 1 FOR UPDATE")
            balance = scalar(con, "SELECT balance_after FROM ledger WHERE customer_id = 1 ORDER BY id DESC LIMIT 1 FOR UPDATE")
            con.execute("INSERT INTO ledger (customer_id, amount, balance_after) VALUES (1, %s, %s)", [amount, balance + amount])

    def balance_is_sum_of_entries(con, results):
        balance = scalar(con, "SELECT balance_after FROM ledger ORDER BY id DESC LIMIT 1")
        total = scalar(con, "SELECT sum(amount) FROM ledger")
        assert balance == total, f"the running balance is {balance}, and the entries add up to {total}"

    return Race(
        source="https://github.com/Climactic/laravel-credits/pull/20",
        setup="""
            CREATE TABLE customers (id int PRIMARY KEY);
            CREATE TABLE ledger (id bigserial PRIMARY KEY, customer_id int NOT NULL, amount int NOT NULL, balance_after int NOT NULL);
            INSERT INTO customers VALUES (1);
            INSERT INTO ledger (customer_id, amount, balance_after) VALUES (1, 100, 100)""",
        clients=[partial(add_entry, amount=amount) for amount in (25, -40)],
        invariant=balance_is_sum_of_entries,
    )


def counter_cache_decrement(fixed: bool) -> Race:
    """counter_culture lowered a cached count for each request to delete a record, even if another request had deleted it first."""

    def delete_review(con, review_id):
        product_id = scalar(con, "SELECT product_id FROM reviews WHERE id = %s", review_id)
        if product_id is None:
            return
        with con.transaction():
            deleted = con.execute("DELETE FROM reviews WHERE id = %s", [review_id]).rowcount
            if deleted or not fixed:
                con.execute("UPDATE products SET review_count = review_count - 1 WHERE id = %s", [product_id])

    def add_review(con):
        with con.transaction():
            con.execute("INSERT INTO reviews (product_id) VALUES (1)")
            con.execute("UPDATE products SET review_count = review_count + 1 WHERE id = 1")

    def cached_count_is_right(con, results):
        cached = scalar(con, "SELECT review_count FROM products")
        actual = scalar(con, "SELECT count(*) FROM reviews")
        assert cached == actual, f"the product counts {cached} reviews, and has {actual}"

    return Race(
        source="https://github.com/magnusvk/counter_culture/pull/266",
        setup="""
            CREATE TABLE products (id int PRIMARY KEY, review_count int NOT NULL);
            CREATE TABLE reviews (id serial PRIMARY KEY, product_id int NOT NULL REFERENCES products);
            INSERT INTO products VALUES (1, 2);
            INSERT INTO reviews (product_id) VALUES (1), (1)""",
        clients=[partial(delete_review, review_id=1), partial(delete_review, review_id=1), add_review],
        invariant=cached_count_is_right,
    )


def invoice_number(fixed: bool) -> Race:
    """PrestaShop numbered an invoice with the highest number plus one, so orders placed at the same time shared a number."""

    def issue_invoice(con, order_id):
        invoice_id = scalar(con, "INSERT INTO invoices (order_id) VALUES (%s) RETURNING id", order_id)
        with con.transaction():
            if fixed:
                con.execute("SELECT id FROM shops WHERE id = 1 FOR UPDATE")
            number = scalar(con, "SELECT max(number) + 1 FROM invoices")
            con.execute("UPDATE invoices SET number = %s WHERE id = %s", [number, invoice_id])

    def numbers_are_distinct(con, results):
        numbers = column(con, "SELECT number FROM invoices WHERE number IS NOT NULL ORDER BY number")
        assert len(numbers) == len(set(numbers)), f"the invoices have the numbers {numbers}"

    return Race(
        source="https://github.com/PrestaShop/PrestaShop/issues/28757",
        setup="""
            CREATE TABLE shops (id int PRIMARY KEY);
            CREATE TABLE invoices (id serial PRIMARY KEY, order_id int NOT NULL, number int);
            INSERT INTO shops VALUES (1);
            INSERT INTO invoices (order_id, number) VALUES (10, 1)""",
        clients=[partial(issue_invoice, order_id=order_id) for order_id in (11, 12, 13)],
        invariant=numbers_are_distinct,
    )
