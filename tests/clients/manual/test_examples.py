"""Runs the shell commands and the SQL of each page, as a reader who pastes them one after another would.

The pages use fixed ports and the socket in /tmp. So each runs with a network, processes and a /tmp of its own, which end with it.
"""

import os
import re
import subprocess
from pathlib import Path
from subprocess import DEVNULL

import pytest
from pages import PAGES, Step, name_of, steps

pytestmark = pytest.mark.timeout(360)

NAMESPACES = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
MARK = "=== the example at line "
PRELUDE = """set -e
ip link set lo up
mkdir bin page && touch bin/orrery && mount --bind "$1" bin/orrery && mount --rbind . /tmp
cd /tmp/page
export PATH=/tmp/bin:$PATH HOME=/tmp/page
to_server() {
    if [ ! -d /tmp/served ]; then
        orrery serve --data /tmp/served --listen none --socket /tmp/bin 2> /tmp/served.log &
        until psql -h /tmp/bin postgres -c '' 2> /dev/null; do sleep 0.1; done
    fi
    psql -h /tmp/bin postgres -X -v ON_ERROR_STOP=1
}
"""


def script(step):
    command = step.text if step.language == "sh" else f"{step.receiver or 'to_server'} <<'END_OF_SQL'\n{step.text}END_OF_SQL\n"
    return f"echo '{MARK}{step.line}'\n{command}"


def plain(line):
    """A line without the borders and the padding of tables, which psql and the shell draw differently."""
    return " ".join(re.sub("[|│┆]", " ", line).split())


def run_page(page_steps, folder):
    (folder / "page.sh").write_text(PRELUDE + "".join(map(script, page_steps)))
    environment = {name: text for name, text in os.environ.items() if not name.startswith("PG") and "proxy" not in name.lower()}
    command = [*NAMESPACES, "bash", "page.sh", Path(os.environ["ORRERY"]).resolve()]
    with (folder / "output").open("w") as output:
        try:
            status = subprocess.call(command, cwd=folder, env=environment, stdin=DEVNULL, stdout=output, stderr=output, timeout=300)
        except subprocess.TimeoutExpired:
            status = "a timeout"
    outputs = (folder / "output").read_text().split(MARK)
    assert status == 0, f"{status} after {MARK}{outputs[-1][-2000:]}"
    for step, printed in zip(page_steps, outputs[1:], strict=True):
        lines = [plain(line) for line in printed.splitlines()[1:]]
        for expected in step.expected.splitlines():
            pattern = ".*".join(re.escape(part) for part in plain(expected).split("…"))
            is_printed = any(re.search(rf"(^| ){pattern}( |$)", line) for line in lines)
            assert is_printed, f"no {expected!r} after {MARK}{printed[:2000]}"


@pytest.mark.parametrize("page", [page for page in PAGES if steps(page)], ids=name_of)
def test_the_examples_run(page, tmp_path):
    run_page(steps(page), tmp_path)


@pytest.mark.parametrize(
    "wrong",
    [Step(1, "sql", "SELECT missing;\n", None), Step(1, "sh", "false\ntrue\n", None), Step(1, "sql", "SELECT 142;\n", None, "42")],
    ids=["an error", "a failing command", "another result"],
)
def test_a_wrong_example_is_noticed(wrong, tmp_path):
    with pytest.raises(AssertionError, match=f"after {MARK}1"):
        run_page([wrong], tmp_path)
