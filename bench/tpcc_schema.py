"""TPC-C's tables, initial rows and consistency conditions. Rows are computed from their keys, so all engines get the same ones."""

from dataclasses import dataclass

DISTRICTS = 10
SYLLABLES = ["BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"]


@dataclass
class Size:
    warehouses: int
    items: int
    customers: int

    @property
    def last_names(self) -> int:
        return self.customers // 3

    @property
    def delivered(self) -> int:
        return self.customers * 7 // 10


def address(prefix: str) -> str:
    columns = ["street_1 varchar(20)", "street_2 varchar(20)", "city varchar(20)", "state char(2)", "zip char(9)"]
    return ", ".join(f"{prefix}_{it}" for it in columns)


TABLES = f"""
CREATE TABLE warehouse (w_id int PRIMARY KEY, w_name varchar(10), {address("w")}, w_tax numeric(4,4), w_ytd numeric(12,2));
CREATE TABLE district (d_w_id int, d_id int, d_name varchar(10), {address("d")}, d_tax numeric(4,4), d_ytd numeric(12,2),
    d_next_o_id int, PRIMARY KEY (d_w_id, d_id));
CREATE TABLE customer (c_w_id int, c_d_id int, c_id int, c_first varchar(16), c_middle char(2), c_last varchar(16), {address("c")},
    c_phone char(16), c_since timestamp, c_credit char(2), c_credit_lim numeric(12,2), c_discount numeric(4,4), c_balance numeric(12,2),
    c_ytd_payment numeric(12,2), c_payment_cnt int, c_delivery_cnt int, c_data varchar(500), PRIMARY KEY (c_w_id, c_d_id, c_id));
CREATE TABLE history (h_c_w_id int, h_c_d_id int, h_c_id int, h_w_id int, h_d_id int, h_date timestamp, h_amount numeric(6,2),
    h_data varchar(24));
CREATE TABLE orders (o_w_id int, o_d_id int, o_id int, o_c_id int, o_entry_d timestamp, o_carrier_id int, o_ol_cnt int,
    o_all_local int, PRIMARY KEY (o_w_id, o_d_id, o_id));
CREATE TABLE new_order (no_w_id int, no_d_id int, no_o_id int, PRIMARY KEY (no_w_id, no_d_id, no_o_id));
CREATE TABLE order_line (ol_w_id int, ol_d_id int, ol_o_id int, ol_number int, ol_i_id int, ol_supply_w_id int, ol_delivery_d timestamp,
    ol_quantity int, ol_amount numeric(6,2), ol_dist_info char(24), PRIMARY KEY (ol_w_id, ol_d_id, ol_o_id, ol_number));
CREATE TABLE item (i_id int PRIMARY KEY, i_im_id int, i_name varchar(24), i_price numeric(5,2), i_data varchar(50));
CREATE TABLE stock (s_w_id int, s_i_id int, s_quantity int, {", ".join(f"s_dist_{d + 1:02} char(24)" for d in range(DISTRICTS))},
    s_ytd int, s_order_cnt int, s_remote_cnt int, s_data varchar(50), PRIMARY KEY (s_w_id, s_i_id));
"""
SECONDARY_INDEXES = """
CREATE INDEX customer_name ON customer (c_w_id, c_d_id, c_last, c_first);
CREATE INDEX orders_customer ON orders (o_w_id, o_d_id, o_c_id, o_id);
"""
ADDRESS = "'1 Example Street', 'Second floor', 'Springfield', 'XY', '123411111'"
ITEM_DATA = "md5(i::text) || CASE WHEN i % 10 = 0 THEN 'ORIGINAL' ELSE '' END"
CHECKSUM = """
SELECT (SELECT sum(c_balance * c_id) FROM customer), (SELECT sum(s_quantity::bigint * s_i_id) FROM stock),
    (SELECT sum(ol_amount) FROM order_line), (SELECT sum(no_o_id) FROM new_order)"""


def last_name(number: int) -> str:
    return "".join(SYLLABLES[int(digit)] for digit in f"{number:03}")


def script(size: Size) -> str:
    items = f"""INSERT INTO item SELECT i, 1 + i % 10000, left(md5(i::text), 19), 1 + i * 7919 % 9901 * 0.01, {ITEM_DATA}
        FROM generate_series(1, {size.items}) i;"""
    return TABLES + items + "".join(warehouse_rows(size, w + 1) for w in range(size.warehouses))


def warehouse_rows(size: Size, w: int) -> str:
    districts = f"generate_series(1, {DISTRICTS}) d"
    customers = f"{districts}, generate_series(1, {size.customers}) c"
    # The first third of the customers have every last name once; the others follow NURand.
    name = f"CASE WHEN c <= {size.last_names} THEN c - 1 ELSE ((c * 7919 % 256) | (c * 104729 % 997)) % {size.last_names} END"
    syllables = " || ".join(f"(ARRAY{SYLLABLES})[1 + ({name}) / {unit} % 10]" for unit in (100, 10, 1))
    infos = ", ".join(f"left(md5(i || '-{d}'), 24)" for d in range(DISTRICTS))
    return f"""
    INSERT INTO warehouse VALUES ({w}, 'W{w}', {ADDRESS}, 0.1, {10 * size.customers * DISTRICTS});
    INSERT INTO district SELECT {w}, d, 'D' || d, {ADDRESS}, d * 0.02, {10 * size.customers}, {size.customers + 1} FROM {districts};
    INSERT INTO stock SELECT {w}, i, 10 + i * 7919 % 91, {infos}, 0, 0, 0, {ITEM_DATA} FROM generate_series(1, {size.items}) i;
    INSERT INTO customer SELECT {w}, d, c, left(md5(d || '-' || c), 12), 'OE', {syllables}, {ADDRESS}, '0123456789012345', localtimestamp,
        CASE WHEN c % 10 = 0 THEN 'BC' ELSE 'GC' END, 50000, c % 51 * 0.01, -10, 10, 1, 0, repeat(md5(c::text), 10 + c % 6)
        FROM {customers} ORDER BY d, c;
    INSERT INTO history SELECT {w}, d, c, {w}, d, localtimestamp, 10, 'initial payment' FROM {customers};
    INSERT INTO orders SELECT {w}, d, c, 1 + c * 7919 % {size.customers}, localtimestamp,
        CASE WHEN c <= {size.delivered} THEN 1 + c % 10 END, 5 + (c + d) % 11, 1 FROM {customers} ORDER BY d, c;
    INSERT INTO new_order SELECT {w}, d, c FROM {customers} WHERE c > {size.delivered} ORDER BY d, c;
    INSERT INTO order_line SELECT {w}, d, c, n, 1 + (c * 104729 + n * 7919 + d * 613) % {size.items}, {w},
        CASE WHEN c <= {size.delivered} THEN localtimestamp END, 5,
        CASE WHEN c <= {size.delivered} THEN 0 ELSE (1 + c * n * 7919 % 999999) * 0.01 END, left(md5(c::text), 24)
        FROM {customers}, generate_series(1, 15) n WHERE n <= 5 + (c + d) % 11 ORDER BY d, c, n;
    """


# Pairs of queries that must return the same set of rows.
CONSISTENCY = {
    "a warehouse's payments are its districts'": (
        "SELECT w_id, w_ytd FROM warehouse",
        "SELECT d_w_id, sum(d_ytd) FROM district GROUP BY 1",
    ),
    "a district's payments are in the history": (
        "SELECT d_w_id, d_id, d_ytd FROM district",
        "SELECT h_w_id, h_d_id, sum(h_amount) FROM history GROUP BY 1, 2",
    ),
    "order numbers have no gaps": (
        "SELECT d_w_id, d_id, d_next_o_id - 1, d_next_o_id - 1 FROM district",
        "SELECT o_w_id, o_d_id, max(o_id), count(*) FROM orders GROUP BY 1, 2",
    ),
    "new orders are the latest, without gaps": (
        "SELECT no_w_id, no_d_id, max(no_o_id) + 1, min(no_o_id) + count(*) FROM new_order GROUP BY 1, 2",
        "SELECT d_w_id, d_id, d_next_o_id, d_next_o_id FROM district WHERE (d_w_id, d_id) IN (SELECT no_w_id, no_d_id FROM new_order)",
    ),
    "new orders are those without a carrier": (
        "SELECT * FROM new_order",
        "SELECT o_w_id, o_d_id, o_id FROM orders WHERE o_carrier_id IS NULL",
    ),
    "an order has all its lines, and they are delivered with it": (
        "SELECT o_w_id, o_d_id, o_id, o_carrier_id IS NULL, o_ol_cnt FROM orders",
        "SELECT ol_w_id, ol_d_id, ol_o_id, ol_delivery_d IS NULL, count(*) FROM order_line GROUP BY 1, 2, 3, 4",
    ),
    "a customer's payments are in the history": (
        "SELECT c_w_id, c_d_id, c_id, c_ytd_payment, c_payment_cnt FROM customer",
        "SELECT h_c_w_id, h_c_d_id, h_c_id, sum(h_amount), count(*) FROM history GROUP BY 1, 2, 3",
    ),
    "a customer's balance is deliveries minus payments": (
        "SELECT c_w_id, c_d_id, c_id, c_balance + c_ytd_payment FROM customer",
        """SELECT o_w_id, o_d_id, o_c_id, sum(CASE WHEN ol_delivery_d IS NULL THEN 0 ELSE ol_amount END)
        FROM orders JOIN order_line ON ol_w_id = o_w_id AND ol_d_id = o_d_id AND ol_o_id = o_id GROUP BY 1, 2, 3""",
    ),
}
