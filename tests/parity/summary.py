"""The README's table of what each SDK lacks: operations of `operations.py`, and the features around them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from operations import GROUPS
from spelling import Lacks

ROOT = Path(__file__).resolve().parents[2]
README = ROOT / "README.md"
BLOCK = re.compile(r"(?<=<!-- parity: gaps -->\n).*?(?=<!-- /parity -->)", re.DOTALL)

#: The directory of each SDK's source, in the table's order.
SOURCES = {
    "Python": "bindings/python/python",
    "Node.js": "bindings/node/lib",
    "Java": "bindings/jvm",
    "Go": "bindings/go",
    "C": "bindings/c/include",
    "Rust": "core/client/src",
}
SUFFIXES = {".py", ".ts", ".java", ".go", ".h", ".rs"}

#: The features that are no operations of a client. Each SDK that has one names a text of its source that shows it.
FEATURES = {
    "an HTTP adapter": {
        "Python": "class Adapter",
        "Node.js": "axios",
        "Java": "class BlockingInterceptor",
        "Go": "type Transport",
        "C": "curl_easy_perform",
        "Rust": "use reqwest::",
    },
    "hedging in its adapters": {"Python": "hedge", "Node.js": "hedge", "Rust": "fn hedged"},
    "gRPC adapters": {
        "Python": "import grpc",
        "Node.js": "@grpc/grpc-js",
        "Java": "class QuorateChannel",
        "Go": "package quorategrpc",
        "Rust": "pub fn channel",
    },
    "middleware for servers": {
        "Python": "wsgi",
        "Node.js": "middleware",
        "Java": "class ServletAdmission",
        "Go": "func Middleware",
        "Rust": "struct AdmitLayer",
    },
    "a server's drain": {
        "Python": ".drain(",
        "Node.js": ".drain(",
        "Java": "class Serving",
        "Go": "quorate_serving_",
        "C": "quorate_serving_",
    },
    "a throwaway server for tests": {
        "Python": "sandbox",
        "Node.js": "sandbox",
        "Java": "class QuorateExtension",
        "Go": "package quoratetest",
    },
    "a sandbox that redirects clients": {"Python": "sandbox", "Node.js": "sandbox"},
}


def unproven() -> Iterable[str]:
    """The features that `FEATURES` claims for an SDK whose source does not have them."""
    for language, directory in SOURCES.items():
        paths = (ROOT / directory).rglob("*")
        source = "".join(
            path.read_text()
            for path in paths
            if path.suffix in SUFFIXES and "target" not in path.relative_to(ROOT).parts
        )
        for feature, names in FEATURES.items():
            if names.get(language, "") not in source:
                yield f"{language} lacks {feature}: there is no {names[language]!r}"


def gaps(language: str) -> list[str]:
    spellings = (row.spelled[language] for rows in GROUPS.values() for row in rows)
    operations = [spelled.gap for spelled in spellings if isinstance(spelled, Lacks) and spelled.gap]
    return [*dict.fromkeys(operations), *(feature for feature, names in FEATURES.items() if language not in names)]


def readme() -> str:
    """The README with today's table."""
    rows = "".join(f"| {language} | {', '.join(gaps(language)) or 'nothing'} |\n" for language in SOURCES)
    text, count = BLOCK.subn(f"| SDK | lacks |\n|---|---|\n{rows}", README.read_text())
    assert count == 1, "README.md needs one block between <!-- parity: gaps --> and <!-- /parity -->"
    return text
