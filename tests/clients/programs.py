"""Programs that only the slices `operations`, `operator` and `console` of `cargo xtask test --full` install."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

TOOLS = Path(os.environ.get("OPERATIONS_TOOLS", ""))
in_full_tier = pytest.mark.skipif("OPERATIONS_TOOLS" not in os.environ, reason="run by `cargo xtask test --full operations`")
PROMETHEUS_TOOLS = Path(os.environ.get("PROMETHEUS_TOOLS", ""))
in_console_slice = pytest.mark.skipif("PROMETHEUS_TOOLS" not in os.environ, reason="run by `cargo xtask test --full console`")


@contextmanager
def daemon(home: Path, command: str, tools: Path = TOOLS) -> Iterator[None]:
    """Runs it without the caller's environment, so that no setting leads it off this machine."""
    name, *arguments = command.split()
    environment = {"HOME": str(home), "AWS_EC2_METADATA_DISABLED": "true"}
    with (home / f"{name}.log").open("a") as log:
        process = subprocess.Popen([tools / name, *arguments], cwd=home, env=environment, stdout=log, stderr=log)
    try:
        yield
    finally:
        process.kill()
        process.wait()
