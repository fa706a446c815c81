"""`python -m orrerydb.testing FILE`: replays a failure where the program `orrery` is not installed."""

import argparse
import sys

import orrerydb

from ._replay import Replay


def main() -> str | None:
    """Returns what went wrong."""
    parser = argparse.ArgumentParser(prog="python -m orrerydb.testing", description="Replay the file of a failed simulation.")
    parser.add_argument("file")
    parser.add_argument("--step", type=int, metavar="N", help="stop after this step; 0 is the end of the set-up")
    parser.add_argument("-c", "--command", action="append", default=[], metavar="SQL", help="run a query there, and print only its rows")
    parser.add_argument("--client", metavar="NAME", help="run queries in this client's open transaction")
    parser.add_argument("--export", action="store_true", help="print a script that takes the same steps on a real PostgreSQL")
    given = parser.parse_args()
    try:
        replay = Replay(given.file)
        if not 0 <= (given.step or 0) <= len(replay.steps):
            return f"ERROR:  there is no step {given.step}: the last is {len(replay.steps)}"
        if given.export:
            sys.stdout.buffer.write(replay.export().encode())
        elif not given.command:
            print(replay if given.step is None else "\n".join(replay.steps[: given.step]))
        for sql in given.command:
            for row in replay.query(sql, step=given.step, client=given.client):
                print(*("NULL" if it is None else it for it in row), sep="\t")
    except TimeoutError as error:
        return f"ERROR:  {error}"
    except orrerydb.Error as error:
        return f"ERROR:  {error.sqlstate}: {error}"
    return None if replay.trace_hash == replay.recorded_hash else "ERROR:  the trace hash is not the recorded one"


if __name__ == "__main__":
    sys.exit(main())
