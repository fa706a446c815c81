"""The pytest plugin: options for seeds, a failure's report in place of a traceback, and a line of totals."""

import os
import traceback
from collections.abc import Generator
from typing import Any

import pytest

from ._simulate import SimulationFailure, overrides


def pytest_addoption(parser: "pytest.Parser") -> None:
    group = parser.getgroup("orrery", "simulations of orrerydb.testing")
    group.addoption("--orrery-seed", type=int, metavar="SEED", help="run only this seed")
    group.addoption("--orrery-seeds", type=int, metavar="COUNT", help="run so many seeds, whatever the tests say")
    group.addoption("--orrery-failures", metavar="DIRECTORY", help="where replay files go (default: orrery-failures)")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item: "pytest.Item") -> Generator[None, Any, None]:
    overrides.options = {name: item.config.getoption(f"orrery_{name}") for name in ("seed", "seeds", "failures")}
    overrides.test = os.path.relpath(item.path, item.config.invocation_params.dir) + "::" + item.nodeid.partition("::")[2]
    yield
    overrides.options, overrides.test = {}, None


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: "pytest.Item", call: "pytest.CallInfo[None]") -> Generator[None, Any, None]:
    report = (yield).get_result()
    if report.failed and call.excinfo and isinstance(call.excinfo.value, SimulationFailure) and not item.config.getoption("fulltrace"):
        cause = call.excinfo.value.__cause__
        frames = traceback.extract_tb(cause.__traceback__) if cause else []
        own = [it for it in frames if "site-packages" not in it.filename and not it.filename.startswith(os.path.dirname(__file__))]
        report.longrepr = call.excinfo.getrepr(style="value", chain=False)
        if own:
            report.sections.insert(0, ("Raised at", "".join(traceback.format_list(own))))


def pytest_terminal_summary(terminalreporter: Any) -> None:
    if passed := overrides.summaries:
        seeds, statements, faults = (sum(getattr(it, name) for it in passed) for name in ("seeds", "statements", "faults"))
        rate = seeds / max(sum(it.seconds for it in passed), 1e-6)
        terminalreporter.write_line(
            f"orrery: {seeds} seeds passed, with {statements} statements and {faults} faults; {rate:.0f} seeds a second"
        )
        passed.clear()
