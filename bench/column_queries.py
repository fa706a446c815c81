"""The tables and queries of `columns.py`."""

SCANS = {
    "sum": "SELECT sum(a) FROM t",
    "filter and count": "SELECT count(*) FROM t WHERE a % 7 = 3",
    "a range, and a sum": "SELECT sum(c) FROM t WHERE a BETWEEN 100 AND 199",
    "1,000 groups": "SELECT max(s) FROM (SELECT sum(c) AS s FROM t GROUP BY a) g",
}
FLIGHTS = """CREATE TABLE flights (year int, month int, day int, dep_time int, sched_dep_time int, dep_delay int, arr_time int,
    sched_arr_time int, arr_delay int, carrier text, flight int, tailnum text, origin text, dest text, air_time int, distance int,
    hour int, minute int, time_hour timestamp)"""
# Of the kinds that ClickBench has.
FLIGHT_QUERIES = [
    "count(*) FROM flights",
    "count(*) FROM flights WHERE dep_delay <> 0",
    "sum(distance), count(*), avg(air_time) FROM flights",
    "count(DISTINCT flight) FROM flights",
    "count(DISTINCT tailnum) FROM flights",
    "min(time_hour), max(time_hour) FROM flights",
    "hour, count(*) FROM flights WHERE arr_delay > 60 GROUP BY 1 ORDER BY 2 DESC, 1",
    "carrier, count(DISTINCT flight) FROM flights GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10",
    "dest, sum(distance), count(*), avg(arr_delay) FROM flights GROUP BY 1 ORDER BY 3 DESC, 1 LIMIT 10",
    "tailnum, count(*) FROM flights WHERE tailnum <> '' GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10",
    "origin, dest, carrier, count(*) FROM flights GROUP BY 1, 2, 3 ORDER BY 4 DESC, 1, 2, 3 LIMIT 10",
    "flight, tailnum, count(*) FROM flights GROUP BY 1, 2 ORDER BY 3 DESC, 1, 2 LIMIT 10",
    "count(*) FROM flights WHERE flight = 1545",
    "count(*) FROM flights WHERE tailnum LIKE '%28%'",
    "dest, min(tailnum), count(*) FROM flights WHERE tailnum LIKE 'N5%' GROUP BY 1 ORDER BY 3 DESC, 1 LIMIT 10",
    "dep_delay, tailnum FROM flights WHERE dep_delay IS NOT NULL ORDER BY 1 DESC, 2 LIMIT 10",
    "carrier, avg(length(tailnum)) FROM flights GROUP BY 1 HAVING count(*) > 100000 ORDER BY 1",
    "sum(distance), sum(distance + 1), sum(distance + 2), sum(distance + 3) FROM flights",
    "flight, flight - 1, count(*) FROM flights GROUP BY 1, 2 ORDER BY 3 DESC, 1 LIMIT 10",
    "date_trunc('day', time_hour), count(*) FROM flights WHERE month = 7 AND origin = 'JFK' GROUP BY 1 ORDER BY 1",
]

# The cpu-only table of TSBS's devops use case: 100 hosts that report ten percentages every ten seconds.
# The values are not TSBS's random walks.
METRICS = [f"usage_{it}" for it in ["user", "system", "idle", "nice", "iowait", "irq", "softirq", "steal", "guest", "guest_nice"]]
DEVOPS_TABLES = f"""CREATE TABLE tags (id int PRIMARY KEY, hostname text);
INSERT INTO tags SELECT n, 'host_' || n FROM generate_series(0, 99) AS hosts (n);
CREATE TABLE cpu (time timestamp, tags_id int, {", ".join(f"{it} float8" for it in METRICS)}, PRIMARY KEY (time, tags_id))"""
DEVOPS_ROWS = f"""INSERT INTO cpu SELECT timestamp '2016-01-01' + (n - n % 100) * interval '100 milliseconds', n % 100,
    {", ".join(f"n::bigint * (n + {at}) % 1000003 % 101" for at in range(len(METRICS)))} FROM generate_series(0, 2591999) AS readings (n)"""


def devops_queries() -> dict[str, str]:
    """The 15 query types of that use case, under its names."""

    def where(hosts: int, hours: int) -> str:
        names = ", ".join(f"'host_{11 * it + 3}'" for it in range(hosts))
        of_hosts = f" AND tags_id IN (SELECT id FROM tags WHERE hostname IN ({names}))" if hosts else ""
        return f"WHERE time >= '2016-01-02 04:17:00' AND time < '2016-01-02 {4 + hours:02}:17:00'{of_hosts}"

    def rollup(width: str, function: str, metrics: int) -> str:
        calls = ", ".join(f"{function}({it}) AS {function}_{it}" for it in METRICS[:metrics])
        return f"SELECT time_bucket(interval '1 {width}', time) AS bucket, {calls}"

    queries = {}
    for metrics, hosts, hours in [(1, 1, 1), (1, 1, 12), (1, 8, 1), (5, 1, 1), (5, 1, 12), (5, 8, 1)]:
        sql = f"{rollup('minute', 'max', metrics)} FROM cpu {where(hosts, hours)} GROUP BY 1 ORDER BY 1"
        queries[f"single-groupby-{metrics}-{hosts}-{hours}"] = sql
    for hosts in (1, 8):
        queries[f"cpu-max-all-{hosts}"] = f"{rollup('hour', 'max', 10)} FROM cpu {where(hosts, 8)} GROUP BY 1 ORDER BY 1"
    for name, metrics in [("1", 1), ("5", 5), ("all", 10)]:
        means = f"{rollup('hour', 'avg', metrics)}, tags_id FROM cpu {where(0, 12)} GROUP BY 1, tags_id"
        queries[f"double-groupby-{name}"] = f"SELECT m.*, hostname FROM ({means}) m JOIN tags ON tags_id = id ORDER BY bucket, hostname"
    for name, hosts in [("all", 0), ("1", 1)]:
        queries[f"high-cpu-{name}"] = f"SELECT * FROM cpu {where(hosts, 12)} AND usage_user > 90 ORDER BY time, tags_id"
    newest = "SELECT * FROM cpu WHERE tags_id = t.id ORDER BY time DESC LIMIT 1"
    queries["lastpoint"] = f"SELECT * FROM tags t JOIN LATERAL ({newest}) c ON true ORDER BY hostname"
    before = "WHERE time < '2016-01-02 16:17:00'"
    queries["groupby-orderby-limit"] = f"{rollup('minute', 'max', 1)} FROM cpu {before} GROUP BY 1 ORDER BY 1 DESC LIMIT 5"
    return queries


# Reports over TPC-C's tables, of the kinds that the CH-benCHmark has.
REPORTS = [
    "SELECT ol_number, sum(ol_quantity), avg(ol_amount), count(*) FROM order_line WHERE ol_delivery_d IS NOT NULL GROUP BY 1",
    "SELECT sum(ol_amount) FROM order_line JOIN item ON ol_i_id = i_id WHERE i_price > 50",
    """SELECT o_ol_cnt, count(*) FROM orders JOIN order_line ON (ol_w_id, ol_d_id, ol_o_id) = (o_w_id, o_d_id, o_id)
        WHERE o_entry_d <= ol_delivery_d GROUP BY 1""",
    "SELECT s_i_id, s_order_cnt FROM stock ORDER BY 2 DESC, 1 LIMIT 10",
]
