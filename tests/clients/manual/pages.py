"""The manual's pages, parsed as GitHub and mdBook parse them."""

import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from markdown_it import MarkdownIt
from markdown_it.token import Token

ROOT = Path(__file__).parents[3]
DOCS = ROOT / "docs"
PAGES = sorted(path for path in DOCS.rglob("*.md") if path.name != "SUMMARY.md")
DIRECTIVE = re.compile(r"<!-- (not run|setup|before|SQL goes to): (.*?) -->", re.S)


@dataclass
class Step:
    """Something to run: a block of the page, or what a comment asks for."""

    line: int
    language: str
    text: str
    # The command that SQL is piped into. Without one, it goes to the page's server.
    receiver: str | None
    expected: str = ""


def name_of(path: Path) -> str:
    return str(path.relative_to(ROOT))


def markdown_files() -> list[Path]:
    """The pages, and all other Markdown of the repository."""
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "*.md"]
    return [ROOT / name for name in subprocess.check_output(command, cwd=ROOT, text=True).splitlines()]


@cache
def tokens(path: Path) -> list[Token]:
    return MarkdownIt("commonmark").enable("table").parse(path.read_text())


def inline_tokens(path: Path) -> Iterator[Token]:
    for token in tokens(path):
        yield from token.children or []


def anchors(path: Path) -> set[str]:
    """The fragments that GitHub gives the headings. A repeated one gets a number."""
    headings = [inline for opening, inline in zip(tokens(path), tokens(path)[1:], strict=False) if opening.type == "heading_open"]
    texts = ["".join(child.content for child in heading.children or []) for heading in headings]
    slugs = Counter(re.sub(r"[^\w\- ]", "", text.lower()).replace(" ", "-") for text in texts)
    return {f"{slug}-{repeat}" if repeat else slug for slug, count in slugs.items() for repeat in range(count)}


def steps(path: Path) -> list[Step]:
    """What there is to run on a page. CONTRIBUTING.md describes the comments that steer this."""
    found: list[Step] = []
    receiver = None
    skips_next = False
    follows_example = False
    for token in tokens(path):
        line = token.map[0] + 1 if token.map else 0
        is_example = token.type == "fence" and token.info in ("sh", "sql")
        if is_example and not skips_next:
            found.append(Step(line, token.info, token.content, receiver))
        elif follows_example and token.type == "fence" and token.info == "text":
            found[-1].expected = token.content
        follows_example = is_example and not skips_next
        skips_next = skips_next and token.type != "fence"
        for directive, argument in DIRECTIVE.findall(token.content if token.type == "html_block" else ""):
            if directive == "not run":
                skips_next = True
            elif directive == "SQL goes to":
                receiver = argument
            else:
                found.append(Step(line, "sql" if directive == "setup" else "sh", f"{argument}\n", receiver))
    return found
