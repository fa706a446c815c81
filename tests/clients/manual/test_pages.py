"""The manual as a text: its links, its lists of pages, and two rules of its style."""

import os
import re
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote

import pytest
from harness import run
from pages import DOCS, PAGES, ROOT, anchors, inline_tokens, markdown_files, name_of, tokens

ERROR_NAMES = dict(re.findall(r"^\| (\w{5}) \| `(\w+)` \|", (DOCS / "reference/errors.md").read_text(), re.M))


def links(path):
    """The file and the fragment of each link or picture that stays in the repository."""
    for token in inline_tokens(path):
        target = token.attrs.get("href") or token.attrs.get("src")
        if target and not re.match("[a-z]+:", target):
            file, _, fragment = unquote(target).partition("#")
            yield (path.parent / file).resolve() if file else path, fragment


def test_links_lead_somewhere():
    broken = [
        f"{name_of(path)}: {file}#{fragment}"
        for path in markdown_files()
        for file, fragment in links(path)
        if not file.exists() or (fragment and fragment not in anchors(file))
    ]
    assert not broken, "\n".join(broken)


@pytest.mark.parametrize("listing", ["README.md", "SUMMARY.md"])
def test_every_page_is_listed(listing):
    assert set(PAGES) - {file for file, _ in links(DOCS / listing)} <= {DOCS / listing}


def test_every_column_has_a_label():
    unlabelled = {
        f"{name_of(path)}:{cell.map[0] + 1}"
        for path in [ROOT / "README.md", ROOT / "ARCHITECTURE.md", *PAGES]
        for opening, cell in zip(tokens(path), tokens(path)[1:], strict=False)
        if opening.type == "th_open" and not cell.content
    }
    assert not unlabelled, "\n".join(sorted(unlabelled))


def test_a_section_names_the_errors_whose_codes_it_gives():
    assert ERROR_NAMES["40001"] == "serialization_failure"
    unnamed = []
    for path in PAGES:
        for section in re.split(r"^## ", path.read_text(), flags=re.M):
            prose = re.sub(r"```.*?```|`[^`]*`", "", section, flags=re.S)
            codes = set(re.findall(r"\b\w{5}\b", prose)) & ERROR_NAMES.keys()
            unnamed += [f"{name_of(path)}: {code} is `{ERROR_NAMES[code]}`" for code in codes if ERROR_NAMES[code] not in section]
    assert not unnamed, "\n".join(unnamed)


class Html(HTMLParser):
    def __init__(self, path):
        super().__init__()
        self.ids, self.targets = set(), set()
        self.feed(path.read_text())

    def handle_starttag(self, tag, attributes):
        attributes = dict(attributes)
        self.ids.add(attributes.get("id"))
        if tag in ("a", "img"):
            self.targets.add(attributes.get("href") or attributes.get("src") or "")


def test_the_book_builds_and_its_links_lead_somewhere(tmp_path):
    run(Path(os.environ["MDBOOK_TOOLS"]) / "mdbook", "build", DOCS, "--dest-dir", tmp_path)
    book = {path: Html(path) for path in tmp_path.rglob("*.html") if path.name not in ("print.html", "404.html")}
    assert len(book) >= len(PAGES)
    broken = []
    for path, html in book.items():
        for target in html.targets:
            name, _, fragment = unquote(target).partition("#")
            file = (path.parent / name).resolve() if name else path
            if not re.match("[a-z]+:", target) and (not file.exists() or (fragment and fragment not in book[file].ids)):
                broken.append(f"{path.relative_to(tmp_path)}: {target}")
    assert not broken, "\n".join(broken)
