"""An empty home folder in which a program runs, so that it reads none of the caller's configuration."""

import os
import sys
import textwrap
from pathlib import Path

from harness import run

ADDRESS = "{PGHOST}:{PGPORT}/{PGDATABASE}"


def url(scheme: str) -> str:
    """The address of the test's database, with its login."""
    login = "{PGUSER}:{PGPASSWORD}" if os.environ["PGPASSWORD"] else "{PGUSER}"
    return f"{scheme}://{login}@{ADDRESS}".format_map(os.environ)


class Home:
    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def write(self, name: str, text: str) -> None:
        path = self.folder / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(textwrap.dedent(text).lstrip())

    def run(self, *command: str | Path, given: str = "") -> str:
        """The command may begin with variables, as in a shell. Programs from pip are on its PATH."""
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        login = [f"{name}={value}" for name, value in os.environ.items() if name.startswith("PG")]
        return run("env", "-i", f"HOME={self.folder}", f"PATH={path}", "LANG=C.UTF-8", *login, *command, folder=self.folder, given=given)
