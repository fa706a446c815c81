"""Words the benchmark page."""

import math
import os
import platform
import re
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path

from figure import Figure
from model import Section, Series

from server import PROGRAMS, run

INTRODUCTION = """# Benchmarks

This page compares Orrery with the database that you would otherwise use for the same work. Every ratio is the peer's time divided by
Orrery's, so **above 1 Orrery is faster**.

![Each measurement's ratio, with one line for each kind of work]({chart})

A dot is one measurement, and a bar is the geometric mean of its line.

`{command}` made this page in one run, from one build of {version}.
The machine has {machine}.
The peers are {peers}.

Orrery and its peer take turns. Unless a section says otherwise, a figure is the median of {rounds} rounds, the answers of queries are
compared, and Orrery's result cache is off. A difference of under 10 % may be noise.
"""
CLOSING = "The [other benchmarks](../bench/README.md) measure single features, and say where the time goes."


def machine() -> str:
    names = re.findall(r"model name\s*: (.+)", Path("/proc/cpuinfo").read_text())
    gigabytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return f"{len(os.sched_getaffinity(0))} cores ({names[0] if names else platform.machine()}), {gigabytes:.0f} GB of memory and Linux"


def peers() -> str:
    postgres = run(PROGRAMS / "postgres", "--version").split()[2]
    return f"PostgreSQL {postgres}, SQLite {import_module('apsw').sqlite_lib_version()} and DuckDB {import_module('duckdb').__version__}"


def rounded(value: float) -> str:
    """Three significant digits, without an exponent."""
    digits = 2 - math.floor(math.log10(value))
    return f"{round(value, digits):,.{max(digits, 0)}f}"


def table_row(name: str, figure: Figure) -> str:
    return f"| {name} | {rounded(figure.orrery)} | {rounded(figure.peer)} | {figure.speedup():.2f} |"


def table_rows(series: Series) -> Iterator[str]:
    mean = series.mean()
    yield table_row(f"**{series.title}**, {mean.name}", mean)
    if series.is_listed:
        yield from (table_row(figure.name, figure) for figure in series.figures)
    else:
        for word, figure in ("best", max(series.figures, key=Figure.speedup)), ("worst", min(series.figures, key=Figure.speedup)):
            yield table_row(f"the {word}: {figure.name}", figure)


def section_text(section: Section) -> str:
    head = [f"| work | Orrery, {section.unit} | {section.peer}, {section.unit} | ratio |", "|---|--:|--:|--:|"]
    table = "\n".join([*head, *(row for series in section.series for row in table_rows(series))])
    return f"## {section.title}\n\n{section.method}\n\n{table}\n"


def page(sections: list[Section], orrery: Path, command: str, chart: str, rounds: int) -> str:
    version = run(orrery, "--version").strip()
    introduction = INTRODUCTION.format(chart=chart, command=command, version=version, machine=machine(), peers=peers(), rounds=rounds)
    return "\n".join([introduction, *map(section_text, sections), CLOSING, ""])
