"""The races of public bug reports, in `races`, through psycopg. The simulation finds each, and passes its corrected form.

`cargo xtask test --full sim-applications` gives the corrected forms 1,000 seeds.
"""

import subprocess
import sys

import psycopg
import pytest
from orrerydb.testing import Replay, SimulationFailure, simulate, url
from races import RACES, locks
from races.runs import database_url, scratch_postgres

# PostgreSQL locks the parent again when a transaction updates a row a second time, although the foreign key is unchanged. Orrery does not.
MISSED = [locks.foreign_key_deadlock]
FOUND = [race for race in RACES if race not in MISSED]


def connect():
    return psycopg.connect(url(), autocommit=True)


def simulate_race(race, **options):
    return simulate(race.setup, race.clients, race.invariant, connect=connect, tolerate=race.tolerate, faults=race.faults, **options)


@pytest.fixture(scope="module")
def postgres_url():
    with scratch_postgres() as port:
        yield database_url(port)


@pytest.mark.parametrize("race", [*FOUND[:2], *(pytest.param(race, marks=pytest.mark.slow) for race in FOUND[2:])])
def test_the_race_is_found_and_its_export_repeats_it_on_postgresql(race, postgres_url, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(SimulationFailure) as caught:
        simulate_race(race(fixed=False))
    failure = caught.value
    print(failure)
    # Without a name, it would also fail when the clients run one after another.
    assert failure.seed < 200 and failure.anomaly is not None
    replay = Replay(failure.path)
    assert replay.trace_hash == failure.trace_hash
    exported = subprocess.run([sys.executable, "-", postgres_url], input=replay.export(), capture_output=True, text=True, check=False)
    assert exported.returncode == 0 and "Reproduced" in exported.stdout, exported.stdout + exported.stderr


@pytest.mark.slow
@pytest.mark.parametrize("race", RACES)
def test_the_corrected_form_passes(race):
    assert simulate_race(race(fixed=True), seeds=4).statements > 0
