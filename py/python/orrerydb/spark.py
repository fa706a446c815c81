"""A data source for PySpark, with one task for each shard of a table. `docs/guides/spark.md` is the manual."""

from collections.abc import Iterable, Iterator, Sequence

try:
    import pyarrow as pa
    from pyspark.sql import SparkSession, datasource
    from pyspark.sql.pandas.types import from_arrow_schema, to_arrow_schema
    from pyspark.sql.types import StructType
except ImportError as error:
    raise ImportError('the data source needs PySpark 4.3 and pyarrow: pip install "orrerydb[spark]"') from error

from ._shard_reader import Part, Server, comparison, is_plain_text, quoted, relation_of

__all__ = ["OrreryDataSource", "register"]

OPERATORS = {
    datasource.EqualTo: "=",
    datasource.GreaterThan: ">",
    datasource.GreaterThanOrEqual: ">=",
    datasource.LessThan: "<",
    datasource.LessThanOrEqual: "<=",
}
# Columns of other types are read as text.
SPARK_TYPES = (
    pa.types.is_boolean,
    pa.types.is_signed_integer,
    pa.types.is_floating,
    pa.types.is_decimal128,
    pa.types.is_string,
    pa.types.is_binary,
    pa.types.is_date32,
    pa.types.is_timestamp,
)


def register(spark: SparkSession) -> None:
    """Makes `spark.read.format("orrery")` available."""
    spark.conf.set("spark.sql.python.filterPushdown.enabled", "true")
    spark.dataSource.register(OrreryDataSource)


class OrreryDataSource(datasource.DataSource):
    @classmethod
    def name(cls) -> str:
        return "orrery"

    def schema(self) -> StructType:
        columns = [column if _has_spark_type(column) else pa.field(column.name, pa.string()) for column in self._columns()]
        return from_arrow_schema(pa.schema(column.remove_metadata() for column in columns), prefer_timestamp_ntz=True)

    def reader(self, schema: StructType) -> "OrreryReader":
        """`schema` may be the user's, with fewer columns."""
        known = {column.name: column for column in self._columns()}
        if missing := [name for name in schema.names if name not in known]:
            raise ValueError(f"the source has no column {missing[0]!r}")
        columns = [known[name] for name in schema.names]
        wanted = to_arrow_schema(schema, timezone="UTC")
        return OrreryReader(Server.from_options(self.options), relation_of(self.options), columns, wanted)

    def _columns(self) -> pa.Schema:
        return Server.from_options(self.options).schema_of(f"SELECT * FROM {relation_of(self.options)}")


class OrreryReader(datasource.DataSourceReader):
    def __init__(self, server: Server, relation: str, columns: list[pa.Field], wanted: pa.Schema) -> None:
        self.server = server
        self.relation = relation
        self.columns = columns
        self.wanted = wanted
        self.conditions: list[str] = []

    def pushFilters(self, filters: list[datasource.Filter]) -> Iterable[datasource.Filter]:  # noqa: N802
        """Returns those that Spark must still apply."""
        self.conditions, left = [], []
        for spark_filter in filters:
            condition, is_exact = self._condition(spark_filter)
            if condition is not None:
                self.conditions.append(condition)
            if not is_exact:
                left.append(spark_filter)
        return left

    def partitions(self) -> Sequence[datasource.InputPartition]:
        outputs = (quoted(column.name) + ("" if _has_spark_type(column) else "::text") for column in self.columns)
        query = f"SELECT {', '.join(outputs)} FROM {self.relation} WHERE {' AND '.join(self.conditions) or 'true'}"
        return [datasource.InputPartition(part) for part in self.server.divide(query)]

    def read(self, partition: datasource.InputPartition) -> Iterator[pa.RecordBatch]:
        part: Part = partition.value
        for batch in self.server.read(part):
            yield batch.rename_columns(self.wanted.names).cast(self.wanted)

    def _condition(self, spark_filter: datasource.Filter) -> tuple[str | None, bool]:
        """SQL that keeps at least the filter's rows, and whether it keeps no others."""
        if isinstance(spark_filter, datasource.Not):
            condition, is_exact = self._condition(spark_filter.child)
            return (f"NOT ({condition})", True) if is_exact else (None, False)
        column = next((column for column in self.columns if (column.name,) == spark_filter.attribute), None)
        if column is None:
            return None, False
        if isinstance(spark_filter, datasource.IsNull | datasource.IsNotNull):
            # A row of NULLs is NULL in SQL, but its text is not. So the test is on what Spark gets.
            shown = quoted(column.name) + ("::text" if pa.types.is_string(column.type) else "")
            return f"{shown} IS {'NULL' if isinstance(spark_filter, datasource.IsNull) else 'NOT NULL'}", True
        # A user's schema may give the column another type, which may compare in another way.
        if not _is_same_type(column.type, self.wanted.field(column.name).type):
            return None, False
        if isinstance(spark_filter, datasource.In):
            operator, values = "IN", list(spark_filter.value)
        elif type(spark_filter) in OPERATORS:
            operator, values = OPERATORS[type(spark_filter)], [spark_filter.value]
        else:
            return None, False
        condition = comparison(column, operator, values)
        # A collation may take more texts for equal than Spark does.
        return condition, condition is not None and not is_plain_text(column)


def _has_spark_type(column: pa.Field) -> bool:
    return any(is_such(column.type) for is_such in SPARK_TYPES)


def _is_same_type(sent: pa.DataType, wanted: pa.DataType) -> bool:
    if pa.types.is_timestamp(sent) and pa.types.is_timestamp(wanted):
        return (sent.tz is None) == (wanted.tz is None)
    return bool(sent == wanted)
