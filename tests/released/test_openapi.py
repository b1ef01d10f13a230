"""Today's OpenAPI document has every operation, parameter, field and type of the last release's."""

import json
from collections.abc import Iterator
from pathlib import Path

from servers import ROOT

from tests.released.test_manual import TREE

PROSE = ("description", "summary", "example", "examples")


def facts(node: object, path: str = "") -> Iterator[str]:
    if isinstance(node, dict):
        for key, value in node.items():
            if key not in PROSE or path.endswith(" properties"):
                yield from facts(value, f"{path} {key}")
    elif isinstance(node, list):
        for item in node:
            yield from facts(item, path)
    else:
        yield f"{path}: {node}"


def described(tree: Path) -> set[str]:
    return set(facts(json.loads((tree / "docs/reference/openapi.json").read_text())))


def test_nothing_is_lost():
    assert sorted(described(TREE) - described(ROOT)) == []
