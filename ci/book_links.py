"""The mdBook preprocessor of `docs/book.toml`. It makes the links that work in the repository work in the book too.

A link to a file outside `docs` becomes one into the repository, and one to the manual's README becomes one to the book's index.
"""

import json
import posixpath
import re
import sys
from typing import Any

LINK = re.compile(r"\]\((?![a-z]+:|#)([^)#\s]+)")


def in_book(page: str, target: str, repository: str) -> str:
    from_root = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page), target))
    if not from_root.startswith("docs/"):
        return f"{repository}/blob/main/{from_root}"
    return target.replace("README.md", "index.md")


def rewrite(items: list[Any], repository: str) -> None:
    # The other items are the titles of parts.
    for chapter in (item["Chapter"] for item in items if "Chapter" in item):
        pieces = LINK.split(chapter["content"])
        pieces[1::2] = [f"]({in_book(chapter['path'], target, repository)}" for target in pieces[1::2]]
        chapter["content"] = "".join(pieces)
        rewrite(chapter["sub_items"], repository)


def main() -> None:
    # mdBook first asks whether a renderer is supported, and takes success for yes.
    if sys.argv[1:2] == ["supports"]:
        return
    context, book = json.load(sys.stdin)
    rewrite(book["items"], context["config"]["output"]["html"]["git-repository-url"])
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
