"""Programs that `cargo xtask test` installs only for the tests marked `own_suite`."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

TOOLS = Path(os.environ.get("OPERATIONS_TOOLS", ""))
PROMETHEUS_TOOLS = Path(os.environ.get("PROMETHEUS_TOOLS", ""))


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
