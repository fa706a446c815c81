#!/usr/bin/env python3
"""Scores forecasts and anomaly detection on the Numenta Anomaly Benchmark, whose data and scorer it reads from a clone.

    cargo build --release -p orrery-bench --example series
    python3 bench/nab.py target/release/examples/series NAB_FOLDER

In the order of their names, the first, third, … series were used for tuning, and the others were held out. Forecasts are scored from the
third week on, on hourly means of the series that cover nine tenths of four weeks or more.
"""

import argparse
import json
import runpy
import subprocess
from collections import defaultdict
from datetime import datetime
from pathlib import Path
from statistics import fmean

WEEK = 168


def read(path: Path) -> tuple[list[str], list[float]]:
    rows = [line.split(",") for line in path.read_text().splitlines()[1:]]
    values = [float(row[1]) for row in rows]
    # The database's metrics are large integers, and never negative.
    least = min(0, *values)
    return [row[0] for row in rows], [(it - least) * 10_000 for it in values]


def run(program: Path, mode: str, values: list[float]) -> list[list[int]]:
    output = subprocess.check_output([program, mode], input="\n".join(str(round(it)) for it in values), text=True)
    return [list(map(int, line.split())) for line in output.splitlines()]


def hourly(times: list[str], values: list[float]) -> list[float]:
    hours = defaultdict(list)
    for time, value in zip(times, values, strict=True):
        hours[int(datetime.fromisoformat(f"{time}+00:00").timestamp()) // 3600].append(value)
    means: list[float] = []
    for hour in range(min(hours), max(hours) + 1):
        means.append(fmean(hours[hour]) if hour in hours else means[-1])
    return means if len(means) >= 4 * WEEK and len(hours) >= 0.9 * len(means) else []


def forecast_errors(program: Path, values: list[float]) -> list[float]:
    """An hour and a day ahead, by the error of "same hour last week"."""
    made, scored = {seen: rest for seen, *rest in run(program, "forecast", values)}, range(2 * WEEK, len(values))
    naive = sum(abs(values[at] - values[at - WEEK]) for at in scored)
    return [sum(abs(values[at] - made[at + 1 - hours][place]) for at in scored) / naive for place, hours in enumerate((1, 24))]


def anomaly_score(program: Path, folder: Path, files: list[Path]) -> str:
    costs = json.loads((folder / "config/profiles.json").read_text())["standard"]["CostMatrix"]
    scorer = runpy.run_path(str(folder / "nab/sweeper.py"))["Sweeper"](costMatrix=costs)
    labels = json.loads((folder / "labels/combined_windows.json").read_text())
    score = window_count = false_count = 0
    for file in files:
        times, values = read(file)
        windows = [(start[:19], end[:19]) for start, end in labels[f"{file.parent.name}/{file.name}"]]
        alerts = {place for (place,) in run(program, "anomaly", values)}
        _, row = scorer.scoreDataSet(times, [float(it in alerts) for it in range(len(times))], windows, file.name, 0.5)
        score, window_count, false_count = score + row.score, window_count + len(windows), false_count + row.fp
    return f"{50 * (score + window_count) / window_count:.1f} on {len(files)} series, {false_count} false alarms"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("folder", type=Path)
    args = parser.parse_args()
    every = sorted(args.folder.glob("data/*/*.csv"))
    for name, files in (("tuned on", every[0::2]), ("held out", every[1::2])):
        errors = [forecast_errors(args.program, values) for file in files if (values := hourly(*read(file)))]
        hour, day = map(fmean, zip(*errors, strict=True))
        print(f"| {name} | {hour:.2f}, {day:.2f} on {len(errors)} series | {anomaly_score(args.program, args.folder, files)} |")


if __name__ == "__main__":
    main()
