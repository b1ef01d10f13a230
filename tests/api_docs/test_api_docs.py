"""The references that `make api-docs` writes have a page or an anchor for each public name of the built SDKs."""

import html
import importlib
import json
import pkgutil
import re
import subprocess
from pathlib import Path

import pytest
import quorate

ROOT = Path(__file__).resolve().parents[2]
API = ROOT / "target/api"
NODE = ROOT / "bindings/node"
C = ROOT / "bindings/c"
PYTHON_ADAPTERS = [f"quorate.{each.name}" for each in pkgutil.iter_modules(quorate.__path__) if each.name[0] != "_"]
NODE_EXPORTS = json.loads((NODE / "package.json").read_text())["exports"].keys() - {"./package.json"}
#: Exported for the other adapters, and marked `@internal`.
NODE_INTERNALS = {"receiver"}


def words(text: str) -> str:
    return " ".join(re.findall(r"\w+", text))


def text_of(page: Path) -> str:
    return html.unescape(re.sub(r"<[^>]+>", " ", page.read_text()))


@pytest.mark.parametrize("name", ["quorate", *PYTHON_ADAPTERS])
def test_python_exports_and_their_members(name: str) -> None:
    module = importlib.import_module(name)
    names = set(module.__all__)
    for export in module.__all__:
        for base in getattr(getattr(module, export), "__mro__", ()):
            if base.__module__.startswith("quorate"):
                names |= {f"{export}.{member}" for member in vars(base) if member[0] != "_"}
    page = (API / "python" / f"{name.replace('.', '/')}.html").read_text()
    assert names
    assert names - set(re.findall(r'<(?:section|div) id="([\w.]+)"', page)) == set()


def test_python_field_comments_and_native_types_appear() -> None:
    shown = words(text_of(API / "python/quorate.html"))
    comments = re.findall(r"#: (.*)", Path(quorate.__file__).with_name("_values.py").read_text())
    assert comments
    assert [comment for comment in comments if words(comment) not in shown] == []
    assert "def report_refused self None" in shown


@pytest.mark.parametrize("name", sorted(f"quorate{path[1:]}" for path in NODE_EXPORTS))
def test_node_exports(name: str) -> None:
    script = f"Object.keys(require('{name}')).join(' ')"
    names = set(subprocess.check_output(["node", "-p", script], cwd=NODE, text=True).split())
    page = (API / f"node/modules/{name.replace('/', '_')}.html").read_text()
    listed = re.findall(r'<dt class="tsd-member-summary".*?</svg><(?:a|span)[^>]*>(\w+)', page.replace("<wbr/>", ""))
    assert names
    assert names - set(listed) - NODE_INTERNALS == set()


def test_c_symbols_types_and_constants() -> None:
    names = set((C / "quorate.symbols").read_text().split())
    header = (C / "include/quorate.h").read_text()
    names |= set(re.findall(r"(?:^#define|^enum|^typedef struct|^ ) ((?i:quorate)_\w+)(?: =| \S+$|$)", header, re.M))
    linked = re.findall(r'<a class="el" href="[^"]+">(\w+)</a>', (API / "c/quorate_8h.html").read_text())
    assert names - set(linked) == {"QUORATE_H"}


def test_the_c_headers_comments_appear() -> None:
    shown = words(" ".join(map(text_of, API.glob("c/*.html"))))
    comments = re.findall(r"^ */\*(.*?)\*/", (C / "include/quorate.h").read_text(), re.M | re.S)
    assert comments
    assert [comment for comment in comments if words(comment) not in shown] == []
