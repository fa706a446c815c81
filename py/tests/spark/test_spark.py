"""The data source in a local Spark, on loopback. The slice `spark` runs it; `tests/clients` must be on PYTHONPATH."""

import datetime
import decimal
import os
import sys

import orrerydb.spark
import pytest
from nodes import HOST, NODES, cluster_in, free_ports
from pyspark.sql import SparkSession, functions

SCHEMA = """
CREATE ROLE reader LOGIN PASSWORD 'secret';
CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE users (id int PRIMARY KEY, name text COLLATE any_case);
CREATE TABLE "the orders" (
    user_id int, id bigint, total numeric(8, 2), exact numeric, paid bool, day date, at timestamptz, local timestamp, took interval,
    key uuid, tags text[], PRIMARY KEY (user_id, id));
INSERT INTO users SELECT n, CASE WHEN n % 2 = 0 THEN 'Ann' ELSE 'ann' END FROM generate_series(1, 100) n;
INSERT INTO "the orders" SELECT n % 100 + 1, n, n / 4.0, n, nullif(n % 3, 2) = 0, date '2027-01-01' + n % 50,
    timestamptz '2027-01-01Z' + n * interval '1min', timestamp '2027-01-01' + n * interval '1min',
    interval '1 day', md5(n::text)::uuid, '{a}'
    FROM generate_series(1, 2000) n;
ALTER TABLE users SHARD BY HASH (id); ALTER TABLE "the orders" SHARD BY HASH (user_id) COLOCATE WITH users; ALTER TABLE users SPLIT INTO 4;
GRANT SELECT ON users, "the orders" TO reader"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with cluster_in(tmp_path_factory.mktemp("spark"), "--election-timeout", "3s") as made:
        for node, port in zip(NODES, free_ports(3), strict=True):
            made.start(node, "--flight", f"{HOST}:{port}")
            made.url = f"grpc://{HOST}:{port}"
        made.found()
        made.value(SCHEMA)
        yield made


@pytest.fixture(scope="module")
def read(cluster, tmp_path_factory):
    os.environ.update(PYSPARK_PYTHON=sys.executable, SPARK_LOCAL_IP=HOST)
    settings = {
        "spark.ui.enabled": "false",
        "spark.driver.host": HOST,
        "spark.sql.shuffle.partitions": "2",
        "spark.sql.session.timeZone": "Asia/Tokyo",
        "spark.sql.warehouse.dir": str(tmp_path_factory.mktemp("warehouse")),
    }
    with SparkSession.builder.master("local[2]").config(map=settings).getOrCreate() as spark:
        orrerydb.spark.register(spark)
        yield lambda **options: spark.read.format("orrery").options(url=cluster.url, user="reader", password="secret", **options)


def test_one_task_reads_each_shard(cluster, read):
    orders, users = read(table="the orders").load(), read(schema="public", table="users").load()
    assert orders.select(functions.spark_partition_id()).distinct().count() == 4
    totals = orders.join(users, orders.user_id == users.id).groupBy("name").sum("total").collect()
    expected = 'SELECT sum(total) FROM "the orders" WHERE user_id % 2 = {}'
    assert dict(totals) == {"Ann": cluster.value(expected.format(0)), "ann": cluster.value(expected.format(1))}


def test_types(read):
    row = read(table="the orders").load().where("id = 1").withColumn("at", functions.unix_seconds("at")).first()
    local = datetime.datetime(2027, 1, 1, 0, 1)  # noqa: DTZ001
    assert tuple(row)[:8] == (2, 1, decimal.Decimal("0.25"), "1", False, datetime.date(2027, 1, 2), 1798761660, local)
    assert tuple(row)[8:] == ("1 day", "c4ca4238-a0b9-2382-0dcc-509a6f75849b", "{a}")


@pytest.mark.parametrize(
    ("table", "condition", "row_count", "sent_count"),
    [
        ("the orders", "total > 499.5 AND user_id IN (1, 2)", 1, 1),
        ("the orders", "day = DATE '2027-01-01' AND NOT paid", 13, 13),
        ("the orders", "paid IS NULL AND id != 2", 666, 666),
        ("the orders", "at < TIMESTAMP '2027-01-01 09:03:00' AND local > TIMESTAMP_NTZ '2027-01-01 00:01:00'", 1, 1),
        # Spark compares texts by their bytes, so it gets more rows than it keeps.
        ("the orders", "exact > '998'", 1, 2000),
        ("users", "name = 'Ann'", 50, 100),
        ("users", "name != 'Ann'", 50, 100),
    ],
)
def test_filters_are_pushed_down_where_they_mean_the_same(read, table, condition, row_count, sent_count):
    frame = read(table=table).load().where(condition)
    assert len(frame.collect()) == row_count
    scan = frame._jdf.queryExecution().executedPlan().collectLeaves().head()
    assert scan.metrics().apply("numOutputRows").value() == sent_count


def test_a_schema_names_the_columns_and_a_query_may_be_any(read):
    assert read(table="the orders").schema("id long").load().where("id < 3").orderBy("id").collect() == [(1,), (2,)]
    assert read(query="SELECT count(*) AS n FROM users -- all").load().collect() == [(100,)]
