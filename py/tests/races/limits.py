"""Scarce things that are handed out after a check which another client has made stale."""

from datetime import datetime, timedelta
from functools import partial

from .race import Race
from .support import scalar


def double_booking(fixed: bool) -> Race:
    """Cal.com worked out from the stored bookings whether a slot was free and then inserted, so concurrent requests booked it twice."""

    def book_if_free(con, guest, starts):
        ends = starts + timedelta(hours=1)
        if not scalar(con, "SELECT count(*) FROM availability WHERE host_id = 1 AND starts <= %s AND ends >= %s", starts, ends):
            return
        busy = con.execute("SELECT starts, ends FROM bookings WHERE host_id = 1 ORDER BY starts").fetchall()
        if not any(busy_starts < ends and starts < busy_ends for busy_starts, busy_ends in busy):
            con.execute("INSERT INTO bookings (host_id, guest, starts, ends) VALUES (1, %s, %s, %s)", [guest, starts, ends])

    def book(con, guest, starts):
        if fixed:
            with con.transaction():
                con.execute("SELECT id FROM hosts WHERE id = 1 FOR UPDATE")
                book_if_free(con, guest, starts)
        else:
            book_if_free(con, guest, starts)

    def no_bookings_overlap(con, results):
        sql = "SELECT a.guest, b.guest FROM bookings a JOIN bookings b ON a.id < b.id AND a.starts < b.ends AND b.starts < a.ends"
        overlapping = con.execute(sql + " ORDER BY 1, 2").fetchall()
        assert not overlapping, f"these bookings overlap: {overlapping}"

    slots = {"ann": datetime(2025, 3, 3, 10), "bob": datetime(2025, 3, 3, 10), "eve": datetime(2025, 3, 3, 14)}
    return Race(
        source="https://github.com/calcom/cal.diy/issues/13397",
        setup="""
            CREATE TABLE hosts (id int PRIMARY KEY);
            CREATE TABLE availability (host_id int REFERENCES hosts, starts timestamp, ends timestamp);
            CREATE TABLE bookings (id serial PRIMARY KEY, host_id int REFERENCES hosts, guest text, starts timestamp, ends timestamp);
            INSERT INTO hosts VALUES (1);
            INSERT INTO availability VALUES (1, '2025-03-03 09:00', '2025-03-03 17:00')""",
        clients=[partial(book, guest=guest, starts=starts) for guest, starts in slots.items()],
        invariant=no_bookings_overlap,
    )


def oversold_stock(fixed: bool) -> Race:
    """Saleor let concurrent checkouts allocate more of a product than was in stock, though each basket alone fitted.

    Here any two baskets fit, so the bug needs all three clients.
    """

    def check_out(con, basket):
        with con.transaction():
            for product, quantity in sorted(basket.items()):
                sql = "SELECT quantity - allocated FROM stock WHERE product = %s" + (" FOR UPDATE" if fixed else "")
                if scalar(con, sql, product) < quantity:
                    return
            order_id = scalar(con, "INSERT INTO orders DEFAULT VALUES RETURNING id")
            for product, quantity in sorted(basket.items()):
                con.execute("INSERT INTO order_lines VALUES (%s, %s, %s)", [order_id, product, quantity])
                con.execute("UPDATE stock SET allocated = allocated + %s WHERE product = %s", [quantity, product])

    def allocations_fit_the_stock(con, results):
        oversold = con.execute("SELECT product, allocated, quantity FROM stock WHERE allocated > quantity").fetchall()
        assert not oversold, f"more is allocated than is in stock: {oversold}"

    baskets = [{"lamp": 2, "bulb": 4}, {"lamp": 2, "shade": 1}, {"lamp": 2, "bulb": 1}]
    return Race(
        source="https://github.com/saleor/saleor/issues/543",
        setup="""
            CREATE TABLE stock (product text PRIMARY KEY, quantity int NOT NULL, allocated int NOT NULL DEFAULT 0);
            CREATE TABLE orders (id serial PRIMARY KEY);
            CREATE TABLE order_lines (order_id int REFERENCES orders, product text REFERENCES stock, quantity int NOT NULL);
            INSERT INTO stock (product, quantity) VALUES ('bulb', 50), ('lamp', 5), ('shade', 10)""",
        clients=[partial(check_out, basket=basket) for basket in baskets],
        invariant=allocations_fit_the_stock,
    )


def authorization_code_used_twice(fixed: bool) -> Race:
    """Twenty checked that an OAuth authorization code was unused and later revoked it unconditionally, so it could be used twice."""

    def exchange(con):
        code_id, client_id, revoked_at = con.execute("SELECT id, client_id, revoked_at FROM codes WHERE secret = 'c0de'").fetchone()
        if revoked_at is not None or not scalar(con, "SELECT enabled FROM oauth_clients WHERE id = %s", client_id):
            return
        sql = "UPDATE codes SET revoked_at = now() WHERE id = %s" + (" AND revoked_at IS NULL" if fixed else "")
        if con.execute(sql, [code_id]).rowcount:
            con.execute("INSERT INTO tokens (code_id) VALUES (%s)", [code_id])

    def at_most_one_token(con, results):
        tokens = scalar(con, "SELECT count(*) FROM tokens")
        assert tokens <= 1, f"one code gave {tokens} tokens"

    return Race(
        source="https://github.com/twentyhq/twenty/pull/26025",
        setup="""
            CREATE TABLE oauth_clients (id int PRIMARY KEY, enabled bool NOT NULL);
            CREATE TABLE codes (id int PRIMARY KEY, client_id int REFERENCES oauth_clients, secret text UNIQUE, revoked_at timestamptz);
            CREATE TABLE tokens (id serial PRIMARY KEY, code_id int REFERENCES codes);
            INSERT INTO oauth_clients VALUES (1, true);
            INSERT INTO codes VALUES (1, 1, 'c0de', NULL)""",
        clients=[exchange] * 2,
        invariant=at_most_one_token,
    )
