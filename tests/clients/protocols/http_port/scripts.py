"""Runs the scripts of this folder beside the packages that NODE_MODULES names."""

import os
import shutil
from pathlib import Path

from harness import run


def node(script: str, folder: Path, *arguments: str) -> None:
    shutil.copy(Path(__file__).parent / script, folder / "script.mjs")
    (folder / "node_modules").symlink_to(os.environ["NODE_MODULES"])
    run("node", "script.mjs", *arguments, folder=folder)
