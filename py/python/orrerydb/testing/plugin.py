"""The pytest plugin: options for seeds, a failure's report in place of a traceback, and a summary of what passing tests covered."""

import collections
import os
import traceback
from collections.abc import Generator
from typing import Any

import pytest

from ._simulate import SimulationFailure, Summary, overrides


def pytest_addoption(parser: "pytest.Parser") -> None:
    group = parser.getgroup("orrery", "simulations of orrerydb.testing")
    group.addoption("--orrery-seed", type=int, metavar="SEED", help="run only this seed")
    group.addoption("--orrery-seeds", type=int, metavar="COUNT", help="run so many seeds, whatever the tests say")
    group.addoption("--orrery-seconds", type=float, metavar="SECONDS", help="give each simulation so much time")
    group.addoption("--orrery-failures", metavar="DIRECTORY", help="where replay files go (default: orrery-failures)")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item: "pytest.Item") -> Generator[None, Any, None]:
    overrides.options = {name: item.config.getoption(f"orrery_{name}") for name in ("seed", "seeds", "seconds", "failures")}
    overrides.config = item.config
    overrides.test = os.path.relpath(item.path, item.config.invocation_params.dir) + "::" + item.nodeid.partition("::")[2]
    yield
    overrides.options, overrides.test, overrides.config = {}, None, None


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: "pytest.Item", call: "pytest.CallInfo[None]") -> Generator[None, Any, None]:
    report = (yield).get_result()
    # As properties of the report, the figures reach JUnit files, and come back from the workers of pytest-xdist.
    properties = [pair for summary in overrides.summaries for pair in _properties(summary)]
    overrides.summaries.clear()
    item.user_properties.extend(properties)
    report.user_properties.extend(properties)
    report.orrery_properties = properties
    if report.failed and call.excinfo and isinstance(call.excinfo.value, SimulationFailure) and not item.config.getoption("fulltrace"):
        cause = call.excinfo.value.__cause__
        frames = traceback.extract_tb(cause.__traceback__) if cause else []
        own = [it for it in frames if "site-packages" not in it.filename and not it.filename.startswith(os.path.dirname(__file__))]
        report.longrepr = call.excinfo.getrepr(style="value", chain=False)
        if own:
            report.sections.insert(0, ("Raised at", "".join(traceback.format_list(own))))


def pytest_terminal_summary(terminalreporter: Any) -> None:
    totals: collections.Counter[str] = collections.Counter()
    warnings: dict[str, list[str]] = {}
    for report in (report for reports in terminalreporter.stats.values() for report in reports):
        for name, value in getattr(report, "orrery_properties", ()):
            if name == "orrery.warning":
                warnings.setdefault(value, []).append(report.nodeid)
            else:
                totals[name.removeprefix("orrery.")] += value
    if not totals:
        return
    kinds = ", ".join(f"{count} {name.removeprefix('faults.')}" for name, count in totals.items() if name.startswith("faults."))
    terminalreporter.write_line(
        f"orrery: {totals['seeds']} seeds passed, with {totals['statements']} statements and {totals['faults']} faults"
        f"{f' ({kinds})' if kinds else ''}; {totals['schedules']} distinct schedules; "
        f"{totals['seeds'] / max(totals['seconds'], 1e-6):.0f} seeds a second"
    )
    for warning, tests in warnings.items():
        terminalreporter.write_line(f"orrery: warning: {warning}", yellow=True)
        for test in dict.fromkeys(tests):
            terminalreporter.write_line(f"  in {test}")


def _properties(summary: Summary) -> list[tuple[str, object]]:
    return [
        *((f"orrery.{name}", getattr(summary, name)) for name in ("seeds", "schedules", "statements", "faults", "seconds")),
        *((f"orrery.faults.{kind}", count) for kind, count in summary.faults_by_kind.items()),
        *(("orrery.warning", warning) for warning in summary.warnings),
    ]
