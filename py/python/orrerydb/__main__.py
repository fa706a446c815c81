"""The command `orrery`, also as `python -m orrerydb`."""

import os
import signal
import sys
import threading

from ._orrerydb import run_command

COMMAND = [sys.executable, "-m", "orrerydb"]


def main() -> int:
    # Python's own handler would wait for the command to return.
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    return int(run_command(["orrery", *sys.argv[1:]], COMMAND))


def main_until_input_ends() -> int:
    """For a child of `serve`, which must not outlive a parent that is killed."""

    def stop_at_end() -> None:
        os.read(0, 1)
        os.kill(os.getpid(), signal.SIGTERM)

    threading.Thread(target=stop_at_end, daemon=True).start()
    return main()


if __name__ == "__main__":
    sys.exit(main())
