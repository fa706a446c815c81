"""What the benchmark page is made of."""

import statistics
from dataclasses import dataclass

from figure import Figure


@dataclass(frozen=True)
class Series:
    """Measurements of one kind beside one peer. It is one line of the chart."""

    title: str
    figures: list[Figure]
    # A series with many measurements shows only its mean, its best and its worst.
    is_listed: bool = True

    def mean(self) -> Figure:
        orrery = statistics.geometric_mean(figure.orrery for figure in self.figures)
        peer = statistics.geometric_mean(figure.peer for figure in self.figures)
        return Figure(f"geometric mean of {len(self.figures)}", orrery, peer)


@dataclass(frozen=True)
class Section:
    """Series that share a peer, a method and a unit. It is one table of the page."""

    title: str
    peer: str
    unit: str
    method: str
    series: list[Series]
