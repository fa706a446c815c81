"""Draws every ratio of the benchmark page in one chart."""

from pathlib import Path

from matplotlib import rc_context
from matplotlib.figure import Figure as Canvas
from matplotlib.ticker import FuncFormatter, LogLocator, NullLocator
from model import Section

WIN_COLOUR = "#2166ac"
LOSS_COLOUR = "#d6604d"
INCHES_A_LINE = 0.34
# Text stays text, and the same figures give the same file.
SVG_SETTINGS = {"svg.fonttype": "none", "svg.hashsalt": "orrery"}


def draw(sections: list[Section], path: Path) -> None:
    lines = [(f"{series.title}\n{section.title}, beside {section.peer}", series) for section in sections for series in section.series]
    canvas = Canvas(figsize=(9, 1 + INCHES_A_LINE * len(lines)), layout="constrained")
    axes = canvas.add_subplot()
    for line, (_, series) in enumerate(lines):
        ratios = [figure.speedup() for figure in series.figures]
        colours = [WIN_COLOUR if ratio >= 1 else LOSS_COLOUR for ratio in ratios]
        axes.scatter(ratios, [line] * len(ratios), c=colours, alpha=0.55, linewidths=0)
        axes.scatter([series.mean().speedup()], [line], c="black", marker="|", s=220)
    axes.axvline(1, color="black", linewidth=0.8)
    axes.set_xscale("log")
    axes.xaxis.set_major_locator(LogLocator(subs=(1, 3)))
    axes.xaxis.set_minor_locator(NullLocator())
    axes.xaxis.set_major_formatter(FuncFormatter(lambda ratio, _: f"{ratio:g}"))
    axes.set_xlabel("The peer's time divided by Orrery's. Right of 1, Orrery is faster.")
    axes.set_yticks(range(len(lines)), [label for label, _ in lines], fontsize=8)
    axes.set_ylim(len(lines) - 0.5, -0.5)
    axes.grid(color="#e4e4e4")
    axes.set_axisbelow(True)
    axes.spines[["top", "right", "left"]].set_visible(False)
    with rc_context(SVG_SETTINGS):
        canvas.savefig(path, metadata={"Date": None, "Creator": None})
