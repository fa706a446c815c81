"""A wall clock that a test sets for the processes it starts, by libfaketime."""

from pathlib import Path

LIBFAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)


class Clock:
    def __init__(self, file: Path) -> None:
        self.file = file
        self.set(0)
        assert LIBFAKETIME, "it needs Debian's libfaketime"
        self.environment = {
            "LD_PRELOAD": str(LIBFAKETIME),
            "FAKETIME_TIMESTAMP_FILE": str(file),
            "FAKETIME_CACHE_DURATION": "0",
            # Neither NTP nor an administrator steps that one.
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            # A killed process would leave it behind.
            "FAKETIME_DISABLE_SHM": "1",
        }

    def set(self, offset_seconds: float) -> None:
        """The processes notice within a second."""
        draft = self.file.with_suffix(".new")
        draft.write_text(f"{offset_seconds:+f}\n")
        draft.replace(self.file)
