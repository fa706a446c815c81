#!/usr/bin/env python3
"""Confirms the races on a scratch PostgreSQL. It needs psycopg 3.

    python py/tests/races/on_postgres.py [NAME...]

Both forms of a race must pass when any subset of the clients runs one after another, in any order. With the clients on threads, behind
a proxy that adds seeded pauses and the race's faults, the racy form must fail at least once and the corrected form never.
A seed fixes the pauses but not the scheduling of threads, so the counts vary a little from run to run.
"""

import argparse
import sys
from collections.abc import Sequence
from contextlib import ExitStack, nullcontext
from functools import partial
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from races import RACES, Race
from races.proxy import Proxy, proxy_to
from races.runs import ATTEMPTS, confirm, database_url, find_failure, run_clients, scratch_postgres, serial_orders

# A pause between a write and its commit widens the window of a race between single statements in autocommit mode.
SLOW_COMMITS = """
    CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(0.008); RETURN NULL; END $$;
    DO $$ DECLARE name text; BEGIN
        FOR name IN SELECT tablename FROM pg_tables WHERE schemaname = 'public' LOOP
            EXECUTE format('CREATE CONSTRAINT TRIGGER pause AFTER INSERT OR UPDATE OR DELETE ON %I
                            DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pause()', name);
        END LOOP;
    END $$"""


def is_tolerated(race: Race, error: Exception) -> bool:
    if not isinstance(error, psycopg.Error):
        return False
    lost_connection = isinstance(error, psycopg.OperationalError) and error.sqlstate is None
    return error.sqlstate in race.tolerate or (lost_connection and bool(race.faults))


def run(race: Race, clients: Sequence, admin: psycopg.Connection, proxy: Proxy, seed: int | None = None) -> str | None:
    """Describes the failure of one run, if it has one. Without a seed the clients run one after another, undisturbed."""
    concurrently = seed is not None
    admin.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    admin.execute(race.setup)
    if concurrently and seed % 2:
        admin.execute(SLOW_COMMITS)
    with proxy.disturb(seed, race.faults) if concurrently else nullcontext(), ExitStack() as stack:
        # All connections are open before the first client starts.
        connections = [stack.enter_context(psycopg.connect(database_url(proxy.port), autocommit=True)) for _ in clients]
        results = run_clients([partial(client, con) for client, con in zip(clients, connections, strict=True)], concurrently)
    return find_failure(results, partial(race.invariant, admin), partial(is_tolerated, race))


def main() -> int:
    races = {make_race.__name__: make_race for make_race in RACES}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="the races to confirm; all by default")
    names = parser.parse_args().names or list(races)
    if unknown := set(names) - set(races):
        parser.error(f"no race is named {', '.join(sorted(unknown))}; the races are {', '.join(races)}")

    confirmed = []
    # The tables change from race to race, so the connection that outlives them prepares no statements.
    with (
        scratch_postgres() as port,
        proxy_to(port) as proxy,
        psycopg.connect(database_url(port), autocommit=True, prepare_threshold=None) as admin,
    ):
        for name in names:
            for fixed in (False, True):
                race = races[name](fixed)
                serial = [run(race, order, admin, proxy) for order in serial_orders(race.clients)]
                concurrent = [run(race, race.clients, admin, proxy, seed) for seed in range(ATTEMPTS)]
                confirmed.append(confirm(name, fixed, serial, concurrent))
    return 0 if all(confirmed) else 1


if __name__ == "__main__":
    sys.exit(main())
