"""The list of findings that do not fail a run of `plans_on_postgres.py`. Only findings about rows read can be on it."""

import re
from pathlib import Path
from typing import NamedTuple

from .shapes import SHAPES

ROWS_READ_KINDS = ("rows read", "rows read for NULL")
HEAD = """\
# The generated statements for which Orrery reads far more rows than PostgreSQL: seed, shape, kind.
# `tests/plans_on_postgres.py --known FILE` fails on any other finding, and on an entry that is no longer found.
# `--write-known` rewrites the list. A new entry is a plan that has become worse, or a new statement.
"""


class FindingName(NamedTuple):
    seed: int
    shape: str
    kind: str

    def __str__(self) -> str:
        return f"seed {self.seed}, {self.shape}, {self.kind}"


def read_known(path: Path) -> set[FindingName]:
    names = set()
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if not line or line.startswith("#"):
            continue
        entry = re.fullmatch(r"seed (?P<seed>\d+), (?P<shape>.+), (?P<kind>.+)", line)
        if not entry or entry["shape"] not in SHAPES or entry["kind"] not in ROWS_READ_KINDS:
            raise SystemExit(f"{path}:{number}: this is not a finding about the rows read by an existing shape: {line}")
        names.add(FindingName(int(entry["seed"]), entry["shape"], entry["kind"]))
    return names


def write_known(path: Path, names: set[FindingName]) -> None:
    path.write_text(HEAD + "".join(f"{name}\n" for name in sorted(names) if name.kind in ROWS_READ_KINDS))
