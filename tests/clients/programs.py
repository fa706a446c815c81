"""Programs from conda-forge, which only the slice `operations` of `cargo xtask test --full` installs."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

TOOLS = Path(os.environ.get("OPERATIONS_TOOLS", ""))
in_full_tier = pytest.mark.skipif("OPERATIONS_TOOLS" not in os.environ, reason="run by `cargo xtask test --full operations`")


@contextmanager
def daemon(home: Path, command: str) -> Iterator[None]:
    """Runs it without the caller's environment, so that no setting leads it off this machine."""
    name, *arguments = command.split()
    environment = {"HOME": str(home), "AWS_EC2_METADATA_DISABLED": "true"}
    with (home / f"{name}.log").open("a") as log:
        process = subprocess.Popen([TOOLS / name, *arguments], cwd=home, env=environment, stdout=log, stderr=log)
    try:
        yield
    finally:
        process.kill()
        process.wait()
