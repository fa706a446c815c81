"""A cursor's next rows as a table of text or HTML. Showing them does not take them."""

import html
import unicodedata
from typing import Any, NamedTuple

import orrerydb

ROW_COUNT = 20
CELL_LENGTH_MAX = 60


class _Table(NamedTuple):
    names: list[str]
    is_number: list[bool]
    rows: list[list[str]]
    footer: str


def show(cursor: Any, row_count: int) -> None:
    print(_text(_peek(cursor, row_count)))


def as_text(cursor: Any) -> str:
    # Debuggers and loggers call repr(), so it raises nothing; fetching meets the error again.
    try:
        if cursor.description is None:
            return f"<orrerydb.Cursor rowcount={cursor.rowcount}>"
        return _text(_peek(cursor, ROW_COUNT))
    except orrerydb.Error as error:
        return f"<orrerydb.Cursor {error.sqlstate}: {error}>"


def as_html(cursor: Any) -> str | None:
    """None has the notebook show the text."""
    try:
        table = _peek(cursor, ROW_COUNT)
    except orrerydb.Error:
        return None

    def line(tag: str, cells: list[str]) -> str:
        sides = ("right" if is_number else "left" for is_number in table.is_number)
        pairs = zip(sides, cells, strict=True)
        return "<tr>" + "".join(f'<{tag} style="text-align: {side}">{html.escape(cell)}</{tag}>' for side, cell in pairs) + "</tr>"

    body = "".join(line("td", row) for row in table.rows)
    return f"<table><thead>{line('th', table.names)}</thead><tbody>{body}</tbody></table><p>{table.footer}</p>"


def _peek(cursor: Any, row_count: int) -> _Table:
    rows = cursor._peek(row_count + 1)
    footer = f"(first {row_count} rows)" if len(rows) > row_count else "(1 row)" if len(rows) == 1 else f"({len(rows)} rows)"
    names = [_cell(column[0]) for column in cursor.description]
    is_number = [orrerydb.NUMBER == column[1] for column in cursor.description]
    return _Table(names, is_number, [[_cell(value) for value in row] for row in rows[:row_count]], footer)


def _cell(value: str | None) -> str:
    if value is None:
        return "NULL"
    short = value if len(value) <= CELL_LENGTH_MAX else value[: CELL_LENGTH_MAX - 1] + "…"
    return "".join(repr(it)[1:-1] if unicodedata.category(it) == "Cc" else it for it in short)


def _text(table: _Table) -> str:
    widths = [max(map(_width, column)) for column in zip(table.names, *table.rows, strict=True)]

    def line(cells: list[str]) -> str:
        blanks = (" " * (width - _width(cell)) for cell, width in zip(cells, widths, strict=True))
        parts = zip(cells, blanks, table.is_number, strict=True)
        return " | ".join(blank + cell if is_number else cell + blank for cell, blank, is_number in parts).rstrip()

    return "\n".join([line(table.names), "-+-".join("-" * width for width in widths), *map(line, table.rows), table.footer])


def _width(text: str) -> int:
    return sum(0 if unicodedata.combining(it) else 2 if unicodedata.east_asian_width(it) in "WF" else 1 for it in text)
