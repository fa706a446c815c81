"""Runs your transactions as concurrent clients of a simulated database, and shrinks, explains and replays what fails.

    simulate(setup, [withdraw, withdraw], invariant, faults=["crash"])

The manual is docs/guides/testing-your-application.md.
"""

from ._actors import Result, connect, engine
from ._gateway import url
from ._replay import Replay
from ._simulate import FAULTS, SimulationFailure, Summary, simulate

__all__ = ["FAULTS", "Replay", "Result", "SimulationFailure", "Summary", "connect", "engine", "simulate", "url"]
