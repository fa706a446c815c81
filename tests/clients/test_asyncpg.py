"""asyncpg: all in binary, with codecs made from what Describe and the catalog say."""

import asyncio
from collections.abc import Awaitable, Callable
from decimal import Decimal

import asyncpg
import pytest


def with_pool(test: Callable[[asyncpg.Pool], Awaitable[None]]) -> Callable[[], None]:
    async def main() -> None:
        async with asyncpg.create_pool(min_size=1, max_size=1) as pool:
            await test(pool)

    return lambda: asyncio.run(main())


@with_pool
async def test_types_are_introspected(pool: asyncpg.Pool) -> None:
    await pool.execute("""
        CREATE TYPE mood AS ENUM ('sad', 'fine');
        CREATE TYPE entry AS (note varchar(9), moods mood[], price numeric(6,2));
        CREATE TYPE page AS (n int, entry entry);
        CREATE TABLE t (a mood, b mood[], c page, d entry[], e int8[], f int4range, g varchar(3), h oid)""")
    entry = ("a, b", ["fine"], Decimal("1.50"))
    values = ("sad", ["fine", None], (1, entry), [entry], [1, 2], asyncpg.Range(1, 5), "abc", 4_000_000_000)
    async with pool.acquire() as connection:
        insert = await connection.prepare("INSERT INTO t VALUES ($1, $2, $3, $4, $5, $6, $7, $8)")
        assert [it.name for it in insert.get_parameters()] == "mood mood[] page entry[] int8[] int4range varchar oid".split()
        await insert.fetch(*values)
        assert await connection.fetch("TABLE t") == [values]
        assert await connection.fetchval("SELECT count(*) FROM t WHERE a = ANY($1) AND c = $2::page", ["sad"], (1, entry)) == 1
        with pytest.raises(asyncpg.InvalidTextRepresentationError):
            await connection.fetch("SELECT $1::mood", "angry")


@with_pool
async def test_types_of_the_catalog(pool: asyncpg.Pool) -> None:
    query = "SELECT typtype, oid::regtype, $2::oid[] FROM pg_type WHERE oid = $1::regtype"
    assert await pool.fetch(query, "int4", [4_000_000_000]) == [(b"b", "integer", [4_000_000_000])]
    assert await pool.fetch("SELECT pg_sleep(0)") == [(None,)]


@with_pool
async def test_a_released_connection_is_reset(pool: asyncpg.Pool) -> None:
    await pool.execute("SET lock_timeout = 5000; LISTEN news; SELECT pg_advisory_lock(1)")
    assert await pool.fetch("SELECT current_setting('lock_timeout'), pg_advisory_unlock(1)") == [("0", False)]


@with_pool
async def test_copy_batches_and_portals(pool: asyncpg.Pool) -> None:
    await pool.execute("CREATE TABLE t (n int PRIMARY KEY, s text)")
    rows = [(n, str(n)) for n in range(300)]
    assert await pool.copy_records_to_table("t", records=rows[:200]) == "COPY 200"
    with pytest.raises(asyncpg.UniqueViolationError):
        await pool.executemany("INSERT INTO t VALUES ($1, $2)", rows[::-1])
    await pool.executemany("INSERT INTO t VALUES ($1, $2)", rows[200:])
    async with pool.acquire() as connection, connection.transaction():
        assert [row async for row in connection.cursor("TABLE t ORDER BY n", prefetch=70)] == rows


@with_pool
async def test_a_portal_that_failed_says_so(pool: asyncpg.Pool) -> None:
    async with pool.acquire() as connection, connection.transaction():
        cursor = await connection.cursor("SELECT 1 / n FROM generate_series(0, 1) AS n")
        for error in [asyncpg.DivisionByZeroError, asyncpg.InFailedSQLTransactionError]:
            with pytest.raises(error):
                await cursor.fetch(1)


@with_pool
async def test_a_stale_statement_is_prepared_anew(pool: asyncpg.Pool) -> None:
    await pool.execute("CREATE TABLE t AS SELECT 1 AS n")
    assert await pool.fetchval("TABLE t") == 1
    await pool.execute("ALTER TABLE t ALTER n TYPE text")
    assert await pool.fetchval("TABLE t") == "1"
