"""One measurement of Orrery beside a peer."""

from typing import NamedTuple


class Figure(NamedTuple):
    """What the same work costs each side, in one unit."""

    name: str
    orrery: float
    peer: float

    def speedup(self) -> float:
        """Above 1, Orrery is faster."""
        return self.peer / self.orrery
