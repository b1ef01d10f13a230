"""Relative links in Markdown lead to a file, and to a heading if they name one."""

import re
from urllib.parse import unquote

import pytest
from pages import FENCE, ROOT, TOKENS, manual

PATTERNS = ["*.md", "tests/*/*.md"]
PAGES = sorted({*manual(), *(page for pattern in PATTERNS for page in ROOT.glob(pattern))})


def anchors(page):
    """The anchors that GitHub gives the headings."""
    found = set()
    for token in TOKENS.finditer(page.read_text()):
        if token["heading"]:
            title = re.sub(r"\]\(.*?\)", "", token["heading"]).strip().lower()
            anchor = slug = re.sub(r"[^\w\- ]", "", title).replace(" ", "-")
            repeats = 0
            while anchor in found:
                repeats += 1
                anchor = f"{slug}-{repeats}"
            found.add(anchor)
    return found


def broken_links(page):
    prose = re.sub(FENCE, "", page.read_text(), flags=re.MULTILINE | re.DOTALL)
    prose = re.sub(r"`[^`\n]*`", "", prose)
    for inline, reference in re.findall(r"\]\(([^)\s]+)|^\[[^]]+\]: +(\S+)", prose, re.MULTILINE):
        link = inline or reference
        if re.match(r"\w+:", link):
            continue
        path, _, anchor = unquote(link).partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors(target)):
            yield link


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links(page):
    assert list(broken_links(page)) == []


def test_broken_links_are_found(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("# A `b`, c\n[1](#a-b-c) [2](page.md#d) [3](gone.md) `[4](code)`\n")
    assert list(broken_links(page)) == ["page.md#d", "gone.md"]
