"""Measures Orrery beside SQLite, PostgreSQL and DuckDB, and writes the benchmark page with its chart.

`cargo xtask bench-page` builds the program and the Python module, installs the peers, and runs this. Linux only.
"""

import argparse
import os
import sys
from pathlib import Path

import chart
import text
from measurements import SECTIONS

PAGE = Path(__file__).resolve().parents[2] / "docs/benchmarks.md"


def absolute(path: str) -> Path:
    return Path(path).resolve()


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("orrery", type=absolute, help="the program; the embedded database is the installed module `orrerydb`")
    parser.add_argument("--tpch", type=absolute, help="a folder with TPC-H's queries as q01.sql to q22.sql, which this repository lacks")
    parser.add_argument("--clickbench", type=absolute, help="the folder `postgresql` of a clone of ClickBench")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--size", type=float, default=1, help="multiplies the numbers of rows and calls")
    parser.add_argument("--only", nargs="+", choices=list(SECTIONS), default=list(SECTIONS))
    parser.add_argument("--folder", type=absolute, default="/var/tmp", help="the databases are in temporary folders under this one")
    parser.add_argument("--page", type=absolute, default=PAGE, help="the file to write; the chart is written beside it")
    args = parser.parse_args()
    # A wrong path must not show itself after half an hour of measuring.
    needed = [args.orrery, args.page.parent, args.tpch and args.tpch / "q22.sql", args.clickbench and args.clickbench / "queries.sql"]
    for path in needed:
        if path and not path.exists():
            parser.error(f"{path} does not exist")
    if args.rounds < 1 or args.size <= 0:
        parser.error("--rounds and --size must be positive")
    if args.page == PAGE and (args.size != 1 or args.only != list(SECTIONS)):
        parser.error("the manual's page comes from a whole run, so name another file with --page")
    return args


def main() -> None:
    args = arguments()
    # The cluster's nodes take their program from the environment, and keep their files below the working folder.
    os.chdir(args.folder)
    os.environ["ORRERY"] = str(args.orrery)
    # pip has put `tpchgen-cli` beside the interpreter.
    os.environ["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    sections = [SECTIONS[name](args) for name in args.only]
    picture = args.page.with_suffix(".svg")
    chart.draw(sections, picture)
    corpora = [option for option, folder in (("--tpch FOLDER", args.tpch), ("--clickbench FOLDER", args.clickbench)) if folder]
    args.page.write_text(text.page(sections, args.orrery, " ".join(["cargo xtask bench-page", *corpora]), picture.name, args.rounds))
    print(f"\nWrote {args.page} and {picture}.")


if __name__ == "__main__":
    main()
