"""The dialect, in what SQLAlchemy's compliance suite (`sqlalchemy_suite`) leaves out: the ORM, Alembic, asyncio, pools and URLs."""

import asyncio
import datetime
import enum
import uuid
from decimal import Decimal

import pandas
import pytest
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

pytestmark = pytest.mark.filterwarnings("error::sqlalchemy.exc.SAWarning")


class Mood(enum.Enum):
    good = 1
    bad = 2


class Base(orm.DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"
    __table_args__ = (sa.Index("open_orders", "at", postgresql_where=sa.text("parent is null")), {"comment": "sold"})
    id = orm.mapped_column(sa.Integer, primary_key=True)
    parent = orm.mapped_column(sa.ForeignKey("orders.id", ondelete="CASCADE"))
    amount = orm.mapped_column(sa.Numeric(20, 8), server_default="0")
    at = orm.mapped_column(sa.DateTime)
    key = orm.mapped_column(sa.Uuid, unique=True)
    doc = orm.mapped_column(postgresql.JSONB)
    tags = orm.mapped_column(postgresql.ARRAY(sa.String(9)))
    mood = orm.mapped_column(sa.Enum(Mood))
    moods = orm.mapped_column(postgresql.ARRAY(sa.Enum(Mood)))


@pytest.fixture
def engine():
    engine = sa.create_engine("orrery://")
    Base.metadata.create_all(engine)
    yield engine
    engine.dispose()


def test_values_and_ordinary_queries(engine):
    at, amount = datetime.datetime(2024, 2, 29, 12), Decimal("123456789.12345678")
    values = {"amount": amount, "at": at, "key": uuid.uuid4(), "doc": {"a": [1]}, "tags": ["x y"], "mood": Mood.bad, "moods": [Mood.good]}
    with orm.Session(engine) as session:
        with session.begin_nested():
            session.add_all([Order(**values), Order(at=at, doc=[])])
        session.commit()
        assert {name: getattr(session.get(Order, 1), name) for name in values} == values
        assert session.scalar(sa.select(Order.amount * Decimal("1.19")).where(Order.doc.has_key("a"))) == amount * Decimal("1.19")
        month = sa.func.date_trunc("month", Order.at)
        assert session.execute(sa.select(month, sa.func.count()).group_by(month)).all() == [(datetime.datetime(2024, 2, 1), 2)]
        upsert = postgresql.insert(Order).values(id=2).on_conflict_do_update(index_elements=["id"], set_={"parent": 1})
        assert session.scalar(upsert.returning(Order.parent)) == 1
        assert session.connection().exec_driver_sql("select ? * ?", (200, 300)).scalar() == 60000


def test_a_result_outlives_its_connection_and_a_large_one_streams(engine):
    with engine.connect() as connection:
        assert next(connection.exec_driver_sql("select * from generate_series(1, 100000000000)")) == (1,)
    with engine.connect() as connection:
        result = connection.exec_driver_sql("select generate_series(1, 3)")
    assert result.scalars().all() == [1, 2, 3]


def test_alembic_finds_no_change_and_then_its_own(engine):
    with engine.begin() as connection:
        context = MigrationContext.configure(connection, opts={"compare_server_default": True})
        assert compare_metadata(context, Base.metadata) == []
        op = Operations(context)
        op.add_column("orders", sa.Column("note", sa.Text, comment="why"))
        op.alter_column("orders", "at", type_=sa.Date, postgresql_using="at::date")
        op.drop_index("open_orders")
        changes = [change[0] if isinstance(change, list) else change for change in compare_metadata(context, Base.metadata)]
        assert sorted(change[0] for change in changes) == ["add_index", "modify_type", "remove_column"]
        op.rename_table("orders", "sales")
        assert sa.inspect(connection).get_table_names() == ["sales"]


def test_pandas_in_a_schema(engine):
    with engine.begin() as connection:
        connection.execute(sa.schema.CreateSchema("stage"))
    frame = pandas.DataFrame({"n": [1, 2]})
    for mode in ("fail", "replace", "append"):
        frame.to_sql("orders", engine, schema="stage", index=False, if_exists=mode)
    assert pandas.read_sql_table("orders", engine, schema="stage").n.to_list() == [1, 2, 1, 2]


def test_read_only_by_url_and_by_option(tmp_path):
    writer = sa.create_engine(f"orrery:///{tmp_path}/a.db?create=true&memory=64MB", pool_pre_ping=True)
    Base.metadata.create_all(writer)
    reader = sa.create_engine(f"orrery:///{tmp_path}/a.db?read_only=true")
    for engine in (reader.execution_options(postgresql_readonly=True), reader, writer.execution_options(postgresql_readonly=True)):
        with engine.connect() as connection, pytest.raises(sa.exc.InternalError, match="read-only"):
            connection.execute(sa.delete(Order))
    with writer.begin() as connection:
        connection.execute(sa.delete(Order))


def test_asyncio_waits_for_locks_streams_and_cancels():
    async def main():
        engine = create_async_engine("orrery://")
        async with engine.begin() as connection:
            await connection.run_sync(Base.metadata.create_all)
            await connection.execute(sa.insert(Order), [{"amount": 0}, {"amount": 0}])

        async def add():
            async with AsyncSession(engine) as session, session.begin():
                order = await session.get(Order, 1, with_for_update=True)
                await asyncio.sleep(0)
                order.amount += 1

        await asyncio.gather(*(add() for _ in range(8)))
        async with engine.connect() as connection:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(connection.exec_driver_sql("select count(*) from generate_series(1, 100000000000)"), 0.05)
        async with engine.connect() as connection:
            amounts = [amount async for (amount,) in await connection.stream(sa.select(Order.amount).order_by(Order.id))]
        await engine.dispose()
        return amounts

    assert asyncio.run(main()) == [8, 0]
